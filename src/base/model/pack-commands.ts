// The keyed commands that record which records are in packs in the bucket.
//
//   packStored    key: first number u64    value: last number u64 | writer 8 | cluster id 16
//   packedUpTo    no key                   value: next offset u64 | stored bytes below it u64 | time of the last batch u64
//                                                 | records bound u64 (optional)
//   packsDropped  no key                   value: first number kept u64

import { ByteWriter, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_TABLE, type KeyedAddress, type KeyedCommand, NO_KEY } from "./keyed-commands.ts";

/** Packs of a topic with consecutive numbers, which one writer has uploaded to the folder of one cluster. */
export interface PackSeries {
  readonly first: number;
  readonly last: number;
  readonly writer: string;
  readonly clusterId: string;
}

/** Where the packed records of a partition end. */
export interface PackedEnd {
  readonly nextOffset: number;
  /** Stored bytes of all records that the partition ever had below `nextOffset`. */
  readonly bytesEnd: number;
  /** Append time of the last packed record batch. */
  readonly lastMs: number;
  /**
   * No packed record is at or above this offset, and the state has the ranges of the aborted offsets just below it. It needs
   * `FEATURE.packedRecordsBound`. Without it, the packs may end with aborted offsets whose ranges an older version has removed.
   */
  readonly recordsBound?: number | undefined;
}

const seriesAddress = (topicId: number, first: number): KeyedAddress => ({
  table: KEYED_TABLE.packStored,
  topicId,
  partition: 0,
  key: new ByteWriter(8).u64(first).written(),
});

/** The command that starts or extends a series. */
export const packStored = (topicId: number, series: PackSeries): KeyedCommand => ({
  kind: "keyedSet",
  ...seriesAddress(topicId, series.first),
  value: new ByteWriter(32)
    .u64(series.last)
    .raw(Uint8Array.fromHex(series.writer + series.clusterId))
    .written(),
});

/** The command that forgets a series whose packs are all dropped. */
export const seriesForgotten = (topicId: number, { first }: PackSeries): KeyedCommand => ({
  kind: "keyedRemoved",
  ...seriesAddress(topicId, first),
});

/** Where the end of a partition's packs is stored. */
export const packedEndAddress = (topicId: number, partition: number): KeyedAddress => ({
  table: KEYED_TABLE.packedUpTo,
  topicId,
  partition,
  key: NO_KEY,
});

/** The command after which no disk needs the records of a partition below `end.nextOffset`. */
export function packedUpTo(topicId: number, partition: number, end: PackedEnd): KeyedCommand {
  const value = new ByteWriter(32).u64(end.nextOffset).u64(end.bytesEnd).u64(end.lastMs);
  if (end.recordsBound !== undefined) value.u64(end.recordsBound);
  return { kind: "keyedSet", ...packedEndAddress(topicId, partition), value: value.written() };
}

/** The command that says that the packs below a number have only deleted records. */
export const packsDropped = (topicId: number, firstKept: number): KeyedCommand => ({
  kind: "keyedSet",
  table: KEYED_TABLE.packsDropped,
  topicId,
  partition: 0,
  key: NO_KEY,
  value: new ByteWriter(8).u64(firstKept).written(),
});

/** The first field of a value of these tables: the last number, the next offset, or the first number kept. */
export const markOf = (value: Uint8Array): number => getU64(viewOf(value), 0);

/** Decodes a `packStored` command. */
export const decodeSeries = (key: Uint8Array, value: Uint8Array): PackSeries => ({
  first: markOf(key),
  last: markOf(value),
  writer: value.subarray(8, 16).toHex(),
  clusterId: value.subarray(16, 32).toHex(),
});

/** Decodes the value of a `packedUpTo` command. */
export const decodePackedEnd = (value: Uint8Array): PackedEnd => ({
  nextOffset: markOf(value),
  bytesEnd: getU64(viewOf(value), 8),
  lastMs: getU64(viewOf(value), 16),
  recordsBound: value.length > 24 ? getU64(viewOf(value), 24) : undefined,
});
