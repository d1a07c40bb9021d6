// Pages through the records of several partitions in the order of their append times, in either direction, and searches them.
// A position is an offset in each partition, so no record is missed or repeated whatever is appended or deleted between pages.
//
// A page merges the partitions. For example, backwards from the end, with a limit of 3 (offset@time):
//
//   partition 0   0@10  1@40  2@50     from {0: 3, 1: 2}
//   partition 1   0@20  1@45           the page has the times 50, 45 and 40, and the next begins at {0: 1, 1: 1}
//
// Records are read in *windows*, which are ranges of offsets. A window's size, its *span*, adapts to what the last one has cost.
// An ordinary page reads one window at a time, of the partition whose record may come next (`advance`).
//
// A search by key discards nearly all that it reads, and the partitions share the blocks of the log. So it reads a large window of
// every partition together (`search`). Each covers the same share of what is left of its partition, and thus about the same blocks.

import { limits } from "../../base/config/mod.ts";
import { replyBytesOf } from "../../base/model/header-list.ts";
import { RecordCursor } from "../../base/model/record.ts";
import type { ReadLimits, RecordBatch } from "../../engine/broker/mod.ts";
import type { PinnedRead, PinnedSet, PinnedTopic } from "./pinned-topic.ts";
import type { ReadScheduler } from "./read-scheduler.ts";

/** What a page is read from. */
export interface Source {
  readonly topic: Pick<PinnedTopic, "name" | "partition" | "read">;
  readonly reading: ReadScheduler;
}

/** A position between records, by partition: the records below its offset are older, the others newer. */
export type Position = ReadonlyMap<number, number>;

/** A search for the records of one key. */
export interface KeySearch {
  readonly key: Uint8Array;
  /** `PinnedTopic.readSet` for the topic of the page. */
  readSet(reads: readonly PinnedRead[], most: ReadLimits): PinnedSet | Promise<PinnedSet>;
}

/** What to read. */
export interface Browse<T> {
  /** Where the page begins. Only the partitions that it names are read. */
  readonly from: Position;
  readonly isBackward: boolean;
  readonly limit: number;
  /** Set if passing offsets without records is work too, after which a page may end. */
  readonly areHolesCostly?: boolean;
  /** If set, `keep` sees only the records of its key. */
  readonly search?: KeySearch | undefined;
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
  /** Whether this page has done work here. It does not end early before that. */
  hasAdvanced: boolean;
  isDone: boolean;
}

/** The offsets `[from, to)` of a partition, while they are read. */
interface Window<T> {
  readonly scan: PartitionScan<T>;
  readonly from: number;
  readonly to: number;
  /** The first offset that has not been read. */
  next: number;
  records: number;
  bytes: number;
  firstMs?: number;
  lastMs?: number;
  readonly found: Found<T>[];
}

/** A *load* is the share of its budget that a read has used. Below this one, a window of twice the span still fits. */
const LIGHT_LOAD = 0.5;
/** A window before the position is wasted unless it is completed, so it may overdraw its budget so many times. */
const BACKWARD_LOAD_MAX = 4;
/** The spans of a search aim at one budget, by an estimate. This leaves room for its error. */
const SEARCH_LOAD_MAX = 2;

const cursor = new RecordCursor();

/** Reads a page. Rejects with `DamagedRecords` or `Overtaken`. */
export async function browse<T>(source: Source, request: Browse<T>): Promise<Browsed<T>> {
  const { from, isBackward, limit } = request;
  const scans = [...from].map(([partition, offset]) =>
    startScan(source, request, partition, offset),
  );
  if (request.search !== undefined) spreadSpans(source, scans, isBackward);
  const items: T[] = [];
  let records = 0;
  let bytes = 0;
  let scan = firstOf(scans, isBackward);
  for (; scan !== undefined && items.length < limit; scan = firstOf(scans, isBackward)) {
    const found = scan.found.pop();
    if (found !== undefined) {
      items.push(found.item);
      continue;
    }
    const isSpent = request.isSpent(records, bytes);
    if (scan.hasAdvanced && isSpent) break;
    const idle = (one: PartitionScan<T>): boolean =>
      !one.isDone && one.found.length === 0 && !(isSpent && one.hasAdvanced);
    const windows = request.search
      ? await search(source, request, request.search, scans.filter(idle))
      : [await advance(source, request, scan)];
    for (const window of windows) {
      records += window.records;
      bytes += window.bytes;
    }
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

/** The scan of a partition from an offset. Its first span is its share of the page, or of one read if records are large. */
function startScan<T>(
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
    // The lowest rank is next in the page's direction. A partition without a known time comes first, so that it is read.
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

/** Gives the partitions of a search the spans with which one round fills the budget of a page. */
function spreadSpans<T>(
  { topic }: Source,
  scans: readonly PartitionScan<T>[],
  isBackward: boolean,
): void {
  let records = 0;
  let bytes = 0;
  for (const scan of scans) {
    const range = topic.partition(scan.partition);
    const at = Math.max(scan.at, range.startOffset);
    scan.span = Math.max(0, isBackward ? at - range.startOffset : scan.end - at);
    records += scan.span;
    bytes += (scan.span * range.bytes) / Math.max(1, scan.end - range.startOffset);
  }
  const rounds = Math.max(1, records / limits.KEY_PAGE_RECORDS, bytes / limits.KEY_PAGE_BYTES);
  for (const scan of scans) scan.span = Math.max(1, Math.ceil(scan.span / rounds));
}

function windowOf<T>({ topic }: Source, scan: PartitionScan<T>, isBackward: boolean): Window<T> {
  const { startOffset } = topic.partition(scan.partition);
  const from = Math.max(startOffset, isBackward ? scan.at - scan.span : scan.at);
  const to = isBackward ? scan.at : Math.min(from + scan.span, scan.end);
  return { scan, from, to, next: from, records: 0, bytes: 0, found: [] };
}

/**
 * Moves a partition past its window. The log is read only forwards, so a window before the position counts only when it is
 * complete. @param load The share of its budget that the read has used.
 */
function conclude<T>({ topic }: Source, request: Browse<T>, window: Window<T>, load: number): void {
  const { isBackward } = request;
  const { scan, from, to } = window;
  // An incomplete window was too large. Backwards all its work is lost, so the span shrinks faster.
  if (window.next < to) scan.span = Math.ceil(scan.span / (isBackward ? 4 : 2));
  else if (load < LIGHT_LOAD) scan.span *= 2;
  if (isBackward && window.next < to) return;
  scan.at = isBackward ? Math.min(from, to) : window.next;
  scan.reachedMs = (isBackward ? window.firstMs : window.lastMs) ?? scan.reachedMs;
  scan.found = isBackward ? window.found : window.found.reverse();
  // Empty windows are cheap and double in size, so a page crosses a hole of any length.
  scan.hasAdvanced ||= window.records > 0 || request.areHolesCostly === true;
  scan.isDone = isBackward
    ? scan.at <= topic.partition(scan.partition).startOffset
    : scan.at >= scan.end;
}

/** Reads the next window of a partition. */
async function advance<T>(
  source: Source,
  request: Browse<T>,
  scan: PartitionScan<T>,
): Promise<Window<T>> {
  const window = windowOf(source, scan, request.isBackward);
  const load = (): number =>
    Math.max(window.records / limits.BROWSE_STEP_RECORDS, window.bytes / limits.CONSUME_STEP_BYTES);
  do await source.reading.run(() => readStep(source, request, window));
  while (request.isBackward && window.next < window.to && load() < BACKWARD_LOAD_MAX);
  conclude(source, request, window, load());
  return window;
}

function readStep<T>(
  source: Source,
  request: Browse<T>,
  window: Window<T>,
): undefined | Promise<undefined> {
  const read = readOf(source, window, limits.BROWSE_STEP_RECORDS, limits.CONSUME_STEP_BYTES);
  if (read === undefined) return undefined;
  const batch = source.topic.read(read);
  const take = (records: RecordBatch): undefined => void fill(request, window, records, Infinity);
  return batch instanceof Promise
    ? batch.then((records) => source.reading.count(() => take(records)))
    : take(batch);
}

/** Reads the next windows of several partitions in the order of the log. It stops early where the key is frequent. */
async function search<T>(
  source: Source,
  request: Browse<T>,
  { readSet }: KeySearch,
  scans: readonly PartitionScan<T>[],
): Promise<Window<T>[]> {
  const { KEY_PAGE_RECORDS, KEY_PAGE_BYTES } = limits;
  const windows = scans.map((scan) => windowOf(source, scan, request.isBackward));
  // Room for one more record per partition: windows that have shrunk to one offset are then all completed, so the search advances.
  const foundMax = request.limit + scans.length;
  let records = 0;
  let bytes = 0;
  let found = 0;
  const load = (): number => Math.max(records / KEY_PAGE_RECORDS, bytes / KEY_PAGE_BYTES);
  let open = windows;
  const step = (): undefined | Promise<undefined> => {
    const most = source.reading.searchStep();
    const reads = open.flatMap((window) => readOf(source, window, Infinity, most.maxBytes) ?? []);
    open = open.filter(({ next, to }) => next < to);
    if (reads.length === 0) return undefined;
    const take = ({ batches }: PinnedSet): undefined => {
      for (const [i, window] of open.entries()) {
        const batch = batches[i];
        if (batch instanceof Error) throw batch;
        if (batch === undefined || found >= foundMax) continue;
        // A window counts all its reads, so the totals swap its old figures for the new ones.
        records -= window.records;
        bytes -= window.bytes;
        found += fill(request, window, batch, foundMax - found);
        records += window.records;
        bytes += window.bytes;
      }
    };
    const set = readSet(reads, most);
    return set instanceof Promise
      ? set.then((one) => source.reading.count(() => take(one)))
      : take(set);
  };
  while (open.length > 0 && found < foundMax && load() < SEARCH_LOAD_MAX)
    await source.reading.run(step);
  for (const window of windows)
    conclude(source, request, window, Math.max(load(), found / foundMax));
  return windows;
}

/** The read that continues a window. Undefined if it has no readable offset left, and is thus complete. */
function readOf<T>(
  { topic }: Source,
  window: Window<T>,
  recordsMax: number,
  maxBytes: number,
): PinnedRead | undefined {
  const { partition } = window.scan;
  const range = topic.partition(partition);
  const offset = Math.max(window.next, range.startOffset);
  const end = Math.min(window.to, range.nextOffset);
  window.next = offset < end ? offset : Math.max(offset, window.to);
  if (offset >= end) return undefined;
  return { partition, offset, maxRecords: Math.min(end - offset, recordsMax), maxBytes };
}

/** Adds the result of a read to its window, up to `foundMax` kept records. Returns their number. Not every offset has a record. */
function fill<T>(
  { keep, search }: Browse<T>,
  window: Window<T>,
  { slices, startOffset }: RecordBatch,
  foundMax: number,
): number {
  const { next: offset, to } = window;
  const key = search?.key;
  let found = 0;
  window.next = Math.max(offset, startOffset);
  for (const slice of slices) {
    const { next } = window;
    for (cursor.open(slice); cursor.next() && cursor.offset < to; ) {
      if (cursor.offset < next) continue;
      const { timestampMs: timeMs } = cursor;
      window.records += 1;
      window.bytes += replyBytesOf(cursor);
      window.firstMs ??= timeMs;
      window.lastMs = timeMs;
      if (key !== undefined && !cursor.hasKey(key)) continue;
      const item = keep(cursor, window.scan.partition);
      if (item === undefined) continue;
      window.found.push({ offset: cursor.offset, timeMs, item });
      if (++found === foundMax) break;
    }
    window.next = Math.max(next, Math.min(cursor.offset + 1, to));
    if (found === foundMax) break;
  }
  // A read that finds nothing means that the rest of the window has no records.
  if (window.next === offset) window.next = Math.max(offset, to);
  return found;
}
