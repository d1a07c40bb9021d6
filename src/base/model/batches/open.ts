// The one place that opens a whole batch into the records that the log would have stored for it.

import { gunzipSync, zstdDecompressSync } from "node:zlib";
import { free } from "../../lib/codecs/bytes.ts";
import { unpackLz4 } from "../../lib/codecs/lz4.ts";
import { unpackSnappy } from "../../lib/codecs/snappy.ts";
import { type UnpackErrors, Unpacked } from "../../lib/codecs/unpacked.ts";
import { DamagedRecords, orDamage } from "../../lib/fatal.ts";
import { CODEC, RecordCursor, type RecordSlice } from "../record.ts";
import { convertRecords } from "./convert.ts";
import { AT, memoryOf } from "./layout.ts";
import { type ChunkData, isBatch, metadataOf, packedCodecOf, plainBytesOf } from "./whole.ts";

/** Up to this output, setting up a stream of `node:zlib` costs more than the decompression. */
const SMALL_BYTES = 4096;

const ERRORS: UnpackErrors = {
  damaged: (why) => new Error(why),
  tooLarge: () => new Error("it is larger than it states"),
};

/**
 * Returns verified data as records: a whole batch in new memory, anything else as it is. Throws `DamagedRecords` if the batch
 * does not open; for a slice, with the offset after it.
 */
export function opened<Data extends ChunkData & Partial<RecordSlice>>(data: Data): Data {
  if (!isBatch(data)) return data;
  try {
    const bytes = recordsOf(data);
    return { ...data, bytes, start: 0, end: bytes.length };
  } catch (error) {
    // Each decoder has errors of its own, and a wrong length can lead outside an array.
    const { baseOffset, count = 0 } = data;
    const where = baseOffset === undefined ? "a batch" : `the batch at offset ${baseOffset}`;
    const nextOffset = baseOffset === undefined ? undefined : baseOffset + count;
    throw new DamagedRecords(
      `Cannot open ${where}: ${(error as Error).message}`,
      false,
      nextOffset,
    );
  }
}

/** Like `opened`, for all bytes of an array. */
export function openedBytes(data: Uint8Array): Uint8Array {
  const { bytes, end } = opened({ bytes: data, start: 0, end: data.length });
  return bytes.subarray(0, end);
}

/** The plain bytes of a slice's records below an offset. Those of a damaged slice are estimated, so that it can be deleted. */
export function plainBytesBelow(slice: RecordSlice, offset: number): number {
  if (offset <= slice.baseOffset) return 0;
  if (offset >= slice.baseOffset + slice.count) return plainBytesOf(slice);
  const bytes = orDamage(() => {
    const records = opened(slice);
    return new RecordCursor().open(records).skipTo(offset).position - records.start;
  });
  return bytes instanceof DamagedRecords
    ? Math.floor((plainBytesOf(slice) * (offset - slice.baseOffset)) / slice.count)
    : bytes;
}

/** Opens a slice and passes all its records. Throws `DamagedRecords` unless they are valid, and span its offsets. */
export function verified<Slice extends RecordSlice>(slice: Slice): Slice {
  const { baseOffset, count } = slice;
  const records = opened(slice);
  const { offset } = new RecordCursor().open(records).skipTo(Infinity);
  if (offset + 1 === baseOffset + count) return records;
  const message = `The ${count} records at offset ${baseOffset} end at offset ${offset}`;
  throw new DamagedRecords(message, false, baseOffset + count);
}

function recordsOf(data: ChunkData): Uint8Array {
  const { codec, unpackedBytes, plainBytes } = metadataOf(data);
  const batch = memoryOf(data.bytes.subarray(data.start, data.end));
  const packedCodec = packedCodecOf(data);
  const unpacked =
    packedCodec === CODEC.uncompressed
      ? undefined
      : unpack(packedCodec, batch.bytes.subarray(AT.records), unpackedBytes);
  const bytes = Buffer.allocUnsafe(plainBytes);
  const conversion = {
    input: unpacked === undefined ? batch : memoryOf(unpacked),
    start: unpacked === undefined ? AT.records : 0,
    count: batch.view.getInt32(AT.count),
    baseTimeMs: Number(batch.view.getBigInt64(AT.baseTime)),
    keepsEventTime: true,
    codec,
  };
  const end = convertRecords(conversion, memoryOf(bytes));
  if (end !== plainBytes) throw new Error("its records are invalid");
  if (unpacked !== undefined) free(unpacked);
  return bytes;
}

function unpack(codec: number, input: Uint8Array, bytes: number): Uint8Array {
  if (bytes <= SMALL_BYTES && codec === CODEC.gzip)
    return Bun.gunzipSync(input as Uint8Array<ArrayBuffer>);
  if (bytes <= SMALL_BYTES && codec === CODEC.zstd) return Bun.zstdDecompressSync(input);
  // Output in one chunk is not copied again.
  const options = { chunkSize: bytes + 64, maxOutputLength: bytes };
  if (codec === CODEC.gzip) return gunzipSync(input, options);
  if (codec === CODEC.zstd) return zstdDecompressSync(input, options);
  if (codec > CODEC.zstd) throw new Error(`it has the unknown codec ${codec}`);
  const output = new Unpacked(ERRORS, input, bytes, bytes);
  return codec === CODEC.lz4 ? unpackLz4(input, output) : unpackSnappy(input, output);
}
