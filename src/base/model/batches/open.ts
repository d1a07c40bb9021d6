// The one place that opens a whole batch into the records that the log would have stored for it.

import { gunzipSync, zstdDecompressSync } from "node:zlib";
import { assert, InvariantError } from "../../lib/assert.ts";
import { free } from "../../lib/bytes.ts";
import { unpackLz4 } from "../../lib/lz4.ts";
import { unpackSnappy } from "../../lib/snappy.ts";
import { type UnpackErrors, Unpacked } from "../../lib/unpacked.ts";
import { CODEC, RecordCursor, type RecordSlice } from "../record.ts";
import { convertRecords } from "./convert.ts";
import { AT, memoryOf } from "./layout.ts";
import { type ChunkData, factsOf, isBatch, packedCodecOf, plainBytesOf } from "./whole.ts";

const ERRORS: UnpackErrors = {
  damaged: (why) => new InvariantError(`A verified batch must be readable, but ${why}`),
  tooLarge: () => new InvariantError("A verified batch must have the size that it names"),
};

/** Returns verified data as records: a whole batch in new memory, anything else as it is. */
export function opened<Data extends ChunkData>(data: Data): Data {
  if (!isBatch(data)) return data;
  const { codec, unpackedBytes, plainBytes } = factsOf(data);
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
  assert(end === plainBytes, "A verified batch must open to the size that it names");
  if (unpacked !== undefined) free(unpacked);
  return { ...data, bytes, start: 0, end };
}

/** Like `opened`, for all bytes of an array. */
export function openedBytes(data: Uint8Array): Uint8Array {
  const { bytes, end } = opened({ bytes: data, start: 0, end: data.length });
  return bytes.subarray(0, end);
}

/** The plain bytes of a slice's records below an offset. */
export function plainBytesBelow(slice: RecordSlice, offset: number): number {
  if (offset <= slice.baseOffset) return 0;
  if (offset >= slice.baseOffset + slice.count) return plainBytesOf(slice);
  const records = opened(slice);
  return new RecordCursor().open(records).skipTo(offset).position - records.start;
}

function unpack(codec: number, input: Uint8Array, bytes: number): Uint8Array {
  // Output in one chunk is not copied again.
  const options = { chunkSize: bytes + 64 };
  if (codec === CODEC.gzip) return gunzipSync(input, options);
  if (codec === CODEC.zstd) return zstdDecompressSync(input, options);
  const output = new Unpacked(ERRORS, input, bytes, bytes);
  return codec === CODEC.lz4 ? unpackLz4(input, output) : unpackSnappy(input, output);
}
