// A Kafka batch as the data of a chunk (docs/design/decisions.md). Its base offset and leader epoch, which a fetch writes and its checksum does
// not cover, hold what the log knows of it:
//
//   65 u8 | codec of the opened records u8 | bytes of the values u24 | bytes after decompression u24
//   | length, as in Kafka | bytes of the opened records u32 | the rest of the batch

import { RECORD_HOLE, type RecordSlice } from "../record.ts";
import { AT, ATTRIBUTE } from "./layout.ts";

/** `RecordCursor` takes this byte for damage, so no reader can mistake a batch for records. */
const MARK = RECORD_HOLE | 1;
const FACT = { codec: 1, valueBytes: 2, unpackedBytes: 5, plainBytes: AT.leaderEpoch } as const;

/** The most bytes of a whole batch after decompression. The format has room for four times as many. */
export const WHOLE_BYTES_MAX = 4 << 20;

/** The data of a chunk, or a part of one. */
export type ChunkData = Pick<RecordSlice, "bytes" | "start" | "end">;

/** What the log knows of a whole batch. */
export interface BatchMetadata {
  /** The codec that is stored with its opened records; 0 for none. */
  readonly codec: number;
  readonly valueBytes: number;
  readonly unpackedBytes: number;
  readonly plainBytes: number;
}

const u24 = (bytes: Uint8Array, at: number): number =>
  (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16);

/** Makes a batch of up to `WHOLE_BYTES_MAX`, whose header is that of a fetch, the data of a chunk. */
export function putMetadata(view: DataView, metadata: BatchMetadata): void {
  view.setUint32(0, MARK | (metadata.codec << 8), true);
  view.setUint32(FACT.valueBytes, metadata.valueBytes, true);
  view.setUint16(FACT.unpackedBytes, metadata.unpackedBytes, true);
  view.setUint8(FACT.unpackedBytes + 2, metadata.unpackedBytes >> 16);
  view.setUint32(FACT.plainBytes, metadata.plainBytes, true);
}

/** Whether verified data is a whole batch. */
export const isBatch = ({ bytes, start, end }: ChunkData): boolean =>
  start < end && bytes[start] === MARK;

/** The `keepsBatch` of a read that needs only the time of an append. Unlike any other, it also keeps a batch that the read enters in the middle. */
export const keepsEveryBatch = (): boolean => true;

/** The size of the opened records of the verified batch that begins at `start`; 0 if records begin there. */
export const batchBytesAt = (bytes: Uint8Array, start: number): number =>
  bytes[start] === MARK
    ? u24(bytes, start + FACT.plainBytes) + (bytes[start + FACT.plainBytes + 3] as number) * 2 ** 24
    : 0;

/** The size of verified data as records, in which retention and all limits of users count. */
export const plainBytesOf = (data: ChunkData): number =>
  isBatch(data) ? batchBytesAt(data.bytes, data.start) : data.end - data.start;

/** The metadata of a whole batch. */
export const metadataOf = ({ bytes, start }: ChunkData): BatchMetadata => ({
  codec: bytes[start + FACT.codec] as number,
  valueBytes: u24(bytes, start + FACT.valueBytes),
  unpackedBytes: u24(bytes, start + FACT.unpackedBytes),
  plainBytes: batchBytesAt(bytes, start),
});

/** The codec in which the records of a whole batch are compressed. */
export const packedCodecOf = ({ bytes, start }: ChunkData): number =>
  (bytes[start + AT.attributes + 1] as number) & ATTRIBUTE.codec;
