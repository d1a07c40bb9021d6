// Walks over the records of partitions in steps, each of which waits for its turn to read.

import { limits } from "../../base/config/mod.ts";
import { DamagedRecords } from "../../base/lib/fatal.ts";
import { isBatch } from "../../base/model/batches/whole.ts";
import {
  PARTITIONS_PER_TOPIC_MAX,
  RecordCursor,
  type RecordSlice,
} from "../../base/model/record.ts";
import type { RecordBatch } from "../../engine/broker/mod.ts";
import {
  type ColdPartitions,
  Overtaken,
  type PinnedSet,
  PinnedTopic,
  type SetRead,
} from "../serving/mod.ts";
import type { Call } from "./api.ts";
import { SCAN_PLAN_FACTOR, SCAN_PLAN_MIN, SCAN_STEP_BYTES } from "./tuning.ts";

/** What to read of one partition, and who takes it. */
export interface Scan {
  readonly topic: PinnedTopic;
  readonly partition: number;
  readonly from: number;
  readonly to: number;
  /** See `RecordRead`. */
  readonly includesOpen?: boolean;
  /** Takes a record, whose bytes are valid only during the call. False ends the scan. */
  visit(cursor: RecordCursor): boolean;
  /** For a scan that can take whole batches: which it `wants`, and their `visit`. All others are opened. */
  readonly batches?: Readonly<Record<"wants" | "visit", (batch: RecordSlice) => boolean>>;
  /** Called with the records that are about to be visited. */
  expect?(slices: readonly RecordSlice[]): void;
  /** Called before each step: about how many more bytes are wanted. 0 ends the scan. */
  bytesWanted(): number;
}

/** What the scans of one reply share. */
export interface ScanPage {
  /** A scan ends where it would have to wait for the bucket. */
  readonly cold: ColdPartitions;
  /** Bytes of the log that the scans have looked at in vain. */
  passedBytes: number;
  /** The bytes that the next step may read; 0 ends the scans. */
  bytesLeft(): number;
  /** A step that has found a record ends when it has passed so many. */
  readonly maxPassedBytes?: number;
}

/** How far a scan has come: no record is left below `offset`. */
export interface Scanned {
  offset: number;
  /** `DamagedRecords` or `Overtaken`, if that has ended it. */
  error?: Error;
}

interface Running extends Scanned {
  readonly scan: Scan;
  /** Its place in the order of an archive. */
  readonly rank: number;
  isOver: boolean;
}

const cursor = new RecordCursor();

/** `scanSet` for one partition. Resolves to its offset, and rejects with its error. It waits for the bucket. */
export async function scanRecords(call: Call, scan: Scan): Promise<number> {
  const [{ offset, error }] = (await scanSet(call, [scan])) as [Scanned];
  if (error !== undefined) throw error;
  return offset;
}

/** Reads different partitions in one pass over the log: each until `to`, until retention overtakes it, or until the client leaves. */
export async function scanSet(
  call: Call,
  scans: readonly Scan[],
  page?: ScanPage,
): Promise<readonly Scanned[]> {
  const { reading } = call.serving;
  const all = scans.map((scan): Running => {
    const rank = scan.topic.id * PARTITIONS_PER_TOPIC_MAX + scan.partition;
    return { scan, rank, offset: scan.from, isOver: false };
  });
  let open = all;
  // The first step plans for all, so every reply has the oldest records and no partition is left behind.
  let likely: readonly Running[] | undefined;
  const step = (): undefined | Promise<undefined> => {
    const maxBytes = Math.min(SCAN_STEP_BYTES, page?.bytesLeft() ?? Infinity);
    const reads: SetRead[] = [];
    const planned = (likely ?? open).filter((one) => {
      const read = maxBytes > 0 ? nextRead(one, page?.cold) : undefined;
      one.isOver = read === undefined;
      return read !== undefined && reads.push(read) > 0;
    });
    const take = ({ batches, passedBytes }: PinnedSet): undefined => {
      if (page !== undefined) page.passedBytes += passedBytes;
      const reached = planned.filter((one, i) => {
        const batch = batches[i];
        if (batch instanceof Error) [one.error, one.isOver] = [batch, true];
        else if (batch !== undefined) one.isOver = !visitBatch(one, batch);
        return batch !== undefined;
      });
      open = open.filter(({ isOver, offset, scan }) => !isOver && offset < scan.to);
      // Where partitions are mixed in the log, those that are left out would need another pass over it.
      likely = passedBytes < maxBytes ? likelyNext(open, reached) : undefined;
    };
    if (planned.length === 0) return take({ batches: [], passedBytes: 0 });
    const maxPassedBytes = page?.maxPassedBytes ?? Infinity;
    const most = { maxRecords: Number.MAX_SAFE_INTEGER, maxBytes, maxPassedBytes };
    const set = page?.cold.read(reads, most) ?? PinnedTopic.readSet(reads, most);
    if (!(set instanceof Promise)) return take(set);
    return set.then((found) => reading.count(() => take(found)));
  };
  while (open.length > 0 && !call.signal.aborted) await reading.run(step);
  for (const one of all) one.offset = Math.min(one.offset, one.scan.to);
  return all;
}

/**
 * The partitions that the next step will probably reach; undefined for all. An archive is sorted by partition, so they follow
 * those that the last step has reached, and the next archive begins with the first again.
 */
function likelyNext(open: readonly Running[], reached: readonly Running[]): Running[] | undefined {
  const width = Math.max(SCAN_PLAN_MIN, SCAN_PLAN_FACTOR * reached.length);
  if (reached.length === 0 || width >= open.length) return undefined;
  const last = reached.reduce((most, { rank }) => Math.max(most, rank), 0);
  const sorted = open.toSorted((a, b) => a.rank - b.rank);
  const next = sorted.filter(({ rank }) => rank >= last).slice(0, width);
  return next.concat(sorted.slice(0, width - next.length));
}

/** Whether a page's reads have passed so much of the log that it ends, once it has a record. */
export const isSpent = ({ passedBytes }: ScanPage): boolean =>
  passedBytes >= limits.PAGE_PASSED_BYTES;

/** Undefined if the scan is over. */
function nextRead(one: Running, cold: ColdPartitions | undefined): SetRead | undefined {
  const { offset, scan } = one;
  const { topic, partition, to, includesOpen } = scan;
  const maxBytes = Math.min(SCAN_STEP_BYTES, scan.bytesWanted());
  try {
    const { startOffset, nextOffset } = topic.partition(partition);
    const end = includesOpen === true ? topic.writtenOffset(partition) : nextOffset;
    if (maxBytes <= 0 || offset < startOffset || offset >= Math.min(end, to)) return undefined;
  } catch (error) {
    if (!(error instanceof Overtaken)) throw error;
    one.error = error;
    return undefined;
  }
  if (cold?.isWaiting(topic, partition, offset) === true) return undefined;
  const [maxRecords, keepsBatch] = [to - offset, scan.batches?.wants];
  return { topic, partition, offset, maxRecords, maxBytes, includesOpen, keepsBatch };
}

/** Returns whether the scan goes on. */
function visitBatch(one: Running, { slices, startOffset }: RecordBatch): boolean {
  const { offset: before, scan } = one;
  const { to, batches } = scan;
  if (startOffset > before) return false;
  scan.expect?.(slices);
  try {
    for (const slice of slices) {
      if (batches !== undefined && isBatch(slice)) {
        if (slice.baseOffset >= to || !batches.visit(slice)) return false;
      } else
        for (cursor.open(slice).skipTo(one.offset); cursor.next(); )
          if (cursor.offset >= to || !scan.visit(cursor)) return false;
      one.offset = Math.max(one.offset, slice.baseOffset + slice.count);
    }
  } catch (error) {
    if (!(error instanceof DamagedRecords)) throw error;
    one.error = error;
    return false;
  }
  return one.offset > before;
}
