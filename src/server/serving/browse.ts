// Pages through the records of several partitions in the order of their append times, in either direction, and searches them.
// A position is an offset in each partition, so no record is missed or repeated whatever is appended or deleted between pages.

import { limits } from "../../base/config/mod.ts";
import { replyBytesOf } from "../../base/model/header-list.ts";
import { RecordCursor } from "../../base/model/record.ts";
import type { RecordBatch } from "../../engine/broker/mod.ts";
import type { PinnedTopic } from "./pinned-topic.ts";
import type { ReadScheduler } from "./read-scheduler.ts";

/** What a page is read from. */
export interface Source {
  readonly topic: Pick<PinnedTopic, "name" | "partition" | "read">;
  readonly reading: ReadScheduler;
}

/** A position between records, by partition: the records below its offset are older, the others newer. */
export type Position = ReadonlyMap<number, number>;

/** What to read. */
export interface Browse<T> {
  /** Where the page begins. Only the partitions that it names are read. */
  readonly from: Position;
  readonly isBackward: boolean;
  readonly limit: number;
  /** Set if passing offsets without records is work too, after which a page may end. */
  readonly areHolesCostly?: boolean;
  /** Copies what the page needs of a record, which must be small; undefined leaves the record out. */
  keep(cursor: RecordCursor, partition: number): T | undefined;
  /** Whether the page should end early, given how much it has read. It reads each partition at least once, so it always advances. */
  isSpent(records: number, bytes: number): boolean;
}

/** A page, ordered by time, partition and offset. */
export interface Browsed<T> {
  readonly items: readonly T[];
  /** Where the next page in the same direction begins. */
  readonly to: Position;
  /** The time up to which all partitions are searched; undefined if that is not known, or no record is left. */
  readonly reachedMs: number | undefined;
}

interface Found<T> {
  readonly offset: number;
  readonly timeMs: number;
  readonly item: T;
}

/** The state of one partition while a page is read. */
interface PartitionScan<T> {
  readonly partition: number;
  /** The end of the partition when the page began. */
  readonly end: number;
  /** The position up to which records were looked at. */
  at: number;
  /** The time of the last of these records. */
  reachedMs: number | undefined;
  /** Kept records that are not in the page yet. The next one is last. */
  found: Found<T>[];
  /** Number of offsets in the next window. */
  span: number;
  hasAdvanced: boolean;
  isDone: boolean;
}

/** The offsets `[from, to)` of a partition, while they are read. */
interface Window<T> {
  readonly from: number;
  readonly to: number;
  next: number;
  records: number;
  bytes: number;
  firstMs?: number;
  lastMs?: number;
  readonly found: Found<T>[];
}

const cursor = new RecordCursor();

/** Reads a page. Rejects with `DamagedRecords` or `Overtaken`. */
export async function browse<T>(source: Source, request: Browse<T>): Promise<Browsed<T>> {
  const { from, isBackward, limit } = request;
  const scans = [...from].map(([partition, offset]) =>
    readerClassOf(source, request, partition, offset),
  );
  const items: T[] = [];
  let [records, bytes] = [0, 0];
  let scan = firstOf(scans, isBackward);
  for (; scan !== undefined && items.length < limit; scan = firstOf(scans, isBackward)) {
    const found = scan.found.pop();
    if (found !== undefined) {
      items.push(found.item);
      continue;
    }
    if (scan.hasAdvanced && request.isSpent(records, bytes)) break;
    const window = await advance(source, request, scan);
    records += window.records;
    bytes += window.bytes;
  }
  const placeOf = ({ found, at }: PartitionScan<T>): number => {
    const next = found.at(-1);
    return next === undefined ? at : next.offset + (isBackward ? 1 : 0);
  };
  const to = new Map(scans.map((one) => [one.partition, placeOf(one)]));
  return { items, to, reachedMs: scan && timeOf(scan) };
}

/** The position after the newest record of each partition. */
export const endOf = (topic: Pick<PinnedTopic, "partitions" | "partition">): Position =>
  new Map(
    Array.from({ length: topic.partitions }, (_, at) => [at, topic.partition(at).nextOffset]),
  );

/** Whether no record is older than a position. */
export const isAtStart = ({ topic }: Source, position: Position): boolean =>
  position.entries().every(([at, offset]) => offset <= topic.partition(at).startOffset);

function readerClassOf<T>(
  { topic }: Source,
  { from, isBackward, limit }: Browse<T>,
  partition: number,
  offset: number,
): PartitionScan<T> {
  const { startOffset, nextOffset: end, bytes } = topic.partition(partition);
  const recordBytes = 1 + bytes / Math.max(1, end - startOffset);
  const span = Math.ceil(Math.min(limit, limits.CONSUME_STEP_BYTES / recordBytes) / from.size);
  const at = isBackward ? Math.min(offset, end) : offset;
  const isDone = isBackward ? at <= startOffset : at >= end;
  return { partition, end, at, reachedMs: undefined, found: [], span, hasAdvanced: false, isDone };
}

/** The time of a partition's next record for the page, or a bound of it: times never go back within a partition. */
const timeOf = <T>(scan: PartitionScan<T>): number | undefined =>
  scan.found.at(-1)?.timeMs ?? scan.reachedMs;

/** The partition that has the next record of the page, or that must be read further before that is known. */
function firstOf<T>(
  scans: readonly PartitionScan<T>[],
  isBackward: boolean,
): PartitionScan<T> | undefined {
  const sign = isBackward ? -1 : 1;
  let first: PartitionScan<T> | undefined;
  let firstRank = Infinity;
  for (const scan of scans) {
    if (scan.isDone && scan.found.length === 0) continue;
    const rank = sign * (timeOf(scan) ?? -sign * Infinity);
    if (
      rank < firstRank ||
      (rank === firstRank && sign * (scan.partition - (first?.partition ?? 0)) < 0)
    ) {
      first = scan;
      firstRank = rank;
    }
  }
  return first;
}

/** Reads the next window of a partition. The log is read only forwards, so a window before the position counts only when it is complete. */
async function advance<T>(
  source: Source,
  request: Browse<T>,
  scan: PartitionScan<T>,
): Promise<Window<T>> {
  const { isBackward } = request;
  const startOf = (): number => source.topic.partition(scan.partition).startOffset;
  const from = Math.max(startOf(), isBackward ? scan.at - scan.span : scan.at);
  const to = isBackward ? scan.at : Math.min(from + scan.span, scan.end);
  const window: Window<T> = { from, to, next: from, records: 0, bytes: 0, found: [] };
  const load = (): number =>
    Math.max(window.records / limits.BROWSE_STEP_RECORDS, window.bytes / limits.CONSUME_STEP_BYTES);
  do await source.reading.run(() => readStep(source, request, scan.partition, window));
  while (isBackward && window.next < to && load() < 4);
  if (window.next < to) scan.span = Math.ceil(scan.span / (isBackward ? 4 : 2));
  else if (load() < 0.5) scan.span *= 2;
  if (isBackward && window.next < to) return window;
  scan.at = isBackward ? Math.min(from, to) : window.next;
  scan.reachedMs = (isBackward ? window.firstMs : window.lastMs) ?? scan.reachedMs;
  scan.found = isBackward ? window.found : window.found.reverse();
  // Empty windows are cheap and double in size, so a page crosses a hole of any length.
  scan.hasAdvanced ||= window.records > 0 || request.areHolesCostly === true;
  scan.isDone = isBackward ? scan.at <= startOf() : scan.at >= scan.end;
  return window;
}

/** Reads on in a window. Not every offset needs to have a record. */
function readStep<T>(
  { topic, reading }: Source,
  { keep }: Browse<T>,
  partition: number,
  window: Window<T>,
): undefined | Promise<undefined> {
  const range = topic.partition(partition);
  const offset = Math.max(window.next, range.startOffset);
  const end = Math.min(window.to, range.nextOffset);
  const take = ({ slices, startOffset }: RecordBatch): undefined => {
    window.next = Math.max(offset, startOffset);
    for (const slice of slices) {
      for (cursor.open(slice); cursor.next() && cursor.offset < window.to; ) {
        if (cursor.offset < window.next) continue;
        const { timestampMs: timeMs } = cursor;
        window.records += 1;
        window.bytes += replyBytesOf(cursor);
        window.firstMs ??= timeMs;
        window.lastMs = timeMs;
        const item = keep(cursor, partition);
        if (item !== undefined) window.found.push({ offset: cursor.offset, timeMs, item });
      }
      window.next = Math.max(window.next, Math.min(cursor.offset + 1, window.to));
    }
    // A read that finds nothing means that the rest of the window has no records.
    if (window.next === offset) window.next = Math.max(offset, window.to);
  };
  if (offset >= end) return take({ slices: [], ...range });
  const maxRecords = Math.min(end - offset, limits.BROWSE_STEP_RECORDS);
  const batch = topic.read({
    partition,
    offset,
    maxRecords,
    maxBytes: limits.CONSUME_STEP_BYTES,
  });
  return batch instanceof Promise
    ? batch.then((records) => reading.count(() => take(records)))
    : take(batch);
}
