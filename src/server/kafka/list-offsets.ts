// ListOffsets: the first and the next offset of partitions, and the search by the time that Kafka's clients see.

import { viewOf } from "../../base/lib/codecs/bytes.ts";
import { DamagedRecords } from "../../base/lib/fatal.ts";
import { AT } from "../../base/model/batches/layout.ts";
import { opened } from "../../base/model/batches/open.ts";
import { ColdFailure } from "../../base/model/cold-reads.ts";
import { RecordCursor, type RecordSlice } from "../../base/model/record.ts";
import { Overtaken, type PinnedTopic } from "../serving/mod.ts";
import { api, type Call } from "./api.ts";
import { timeOf } from "./batches/batch-writer.ts";
import { CODE, codeOf } from "./codes.ts";
import { leaderEpochOf, NO_EPOCH } from "./epochs.ts";
import { confirmLead, NamedTopic } from "./locate.ts";
import { READ_COMMITTED } from "./markers.ts";
import { scanRecords } from "./scan.ts";
import { Pace } from "./steps.ts";
import { SEARCH_FIRST_BYTES } from "./tuning.ts";
import {
  int8,
  int16,
  int32,
  int64,
  listOf,
  since,
  string,
  struct,
  withDefault,
} from "./wire/fields.ts";

/** What a negative time asks for. */
const ASKS = { next: -1, first: -2, latestTime: -3, firstLocal: -4 } as const;

interface Found {
  readonly error?: number;
  readonly offset?: number;
  readonly timeMs?: number;
}

/** Of the records below `endOffset`, the first whose time is at least `timeMs`, or the first with the highest time. */
async function search(
  call: Call,
  topic: PinnedTopic,
  partition: number,
  timeMs: number,
  endOffset: number,
): Promise<Found> {
  const { broker, id: topicId } = topic;
  const at = topic.partition(partition);
  // No event time is further ahead of its append time than the lead, so earlier records cannot match.
  const appendedMs = timeMs - broker.producer.leads.of(topicId, partition);
  let from = at.startOffset;
  if (appendedMs > 0) from = (await topic.offsetsSince([partition], appendedMs))[0] ?? from;
  let found = { offset: -1, timeMs: -1 };
  const isLatest = timeMs === ASKS.latestTime;
  const isDone = (): boolean => found.offset >= 0 && !isLatest;
  /** What has been read of the current stretch, and of the earlier ones without a mark. */
  let read = { first: 0, next: 0, timeMs: -1 };
  const learned: (typeof read)[] = [];
  /** A copy of the whole batch that has the answer. Until the search ends, `found` has its first offset and its latest time. */
  let holder: RecordSlice | undefined;
  /** Notes records by their latest time. Returns whether they have the best answer so far. */
  const note = (offset: number, count: number, own: number): boolean => {
    read.next = offset + count;
    read.timeMs = Math.max(read.timeMs, own);
    const isBetter = own > found.timeMs || (own === found.timeMs && offset < found.offset);
    if (own < timeMs || !isBetter) return false;
    found = { offset, timeMs: own };
    return true;
  };
  const visit = (cursor: RecordCursor): boolean => {
    if (note(cursor.offset, 1, timeOf(cursor))) holder = undefined;
    return !isDone();
  };
  const visitBatch = (batch: RecordSlice): boolean => {
    const { bytes, start, end, baseOffset, count } = batch;
    if (note(baseOffset, count, headerTime(batch, AT.maxTime)))
      holder = {
        ...batch,
        bytes: Buffer.from(bytes.subarray(start, end)),
        start: 0,
        end: end - start,
      };
    return !isDone();
  };
  // The answer is usually among the first records, so the reads start small.
  let reads = 0;
  const bytesWanted = (): number => (isLatest ? Infinity : SEARCH_FIRST_BYTES * 4 ** reads++);
  const stretches = broker.encoded.marks.stretches(topicId, partition, from, endOffset);
  if (isLatest) stretches.sort((left, right) => Math.sign(right.timeMs - left.timeMs) || 0);
  for (const stretch of stretches) {
    if (stretch.timeMs < Math.max(timeMs, found.timeMs)) continue;
    if (stretch.timeMs === found.timeMs && stretch.first > found.offset) continue;
    read = { first: stretch.first, next: stretch.first, timeMs: -1 };
    const wants = ({ baseOffset, count }: RecordSlice) => baseOffset + count <= stretch.next;
    const batches = { wants, visit: visitBatch };
    // A scan ends when retention overtakes it, and the search goes on from the new start.
    for (let first = -1, next = stretch.first; !isDone() && next > first; ) {
      first = next;
      const range = { from: first, to: stretch.next, includesOpen: true };
      const scan = { topic, partition, ...range, visit, batches, bytesWanted };
      const end = await scanRecords(call, scan);
      read.next = Math.max(read.next, end);
      next = Math.max(next, topic.partition(partition).startOffset);
    }
    if (isDone() || call.signal.aborted) break;
    // The last stretch is short and grows: a mark for it would make each search a write.
    if (stretch.timeMs === Infinity && stretch.next < at.nextOffset) learned.push(read);
  }
  topic.broker.encoded.marks.learn(topicId, partition, learned);
  return holder === undefined ? found : firstIn(holder, isLatest ? found.timeMs : timeMs);
}

const headerTime = ({ bytes, start }: RecordSlice, at: number): number =>
  Number(viewOf(bytes).getBigInt64(start + at));

/** The first record of a whole batch whose time is at least `timeMs`. The header has the time of the very first. */
function firstIn(batch: RecordSlice, timeMs: number): Found {
  const firstMs = headerTime(batch, AT.baseTime);
  if (firstMs >= timeMs) return { offset: batch.baseOffset, timeMs: firstMs };
  const cursor = new RecordCursor().open(opened(batch));
  while (cursor.next() && timeOf(cursor) < timeMs);
  return { offset: cursor.offset, timeMs: timeOf(cursor) };
}

/** @param bucket Whether a search of this request has found the bucket unavailable. Each further one would wait as long. */
async function find(
  call: Call,
  bucket: { isDown: boolean },
  name: string,
  {
    index: partition,
    leaderEpoch,
    timeMs,
  }: Readonly<Record<"index" | "leaderEpoch" | "timeMs", number>>,
  isolation: number,
): Promise<Found> {
  const at = new NamedTopic(call, name).locate(partition, leaderEpoch);
  if (at.topic === undefined) return { error: at.error };
  // Kafka Streams restores its state up to the end for `read_uncommitted`, so that must be the true one.
  const endOffset = isolation === READ_COMMITTED ? at.nextOffset : at.writtenOffset;
  if (timeMs === ASKS.next) return { offset: endOffset };
  if (timeMs === ASKS.first) return { offset: at.startOffset };
  if (timeMs === ASKS.firstLocal && call.version >= 8)
    return { offset: at.topic.localStart(partition) };
  if (timeMs < ASKS.latestTime) return { error: CODE.unsupportedVersion };
  if (bucket.isDown && at.topic.isCold(partition, at.startOffset))
    return { error: CODE.storageError };
  try {
    return await search(call, at.topic, partition, timeMs, endOffset);
  } catch (error) {
    if (error instanceof Overtaken) return { error: codeOf(error.refusal) };
    bucket.isDown ||= error instanceof ColdFailure && error.isRepairing;
    if (error instanceof DamagedRecords) return { error: CODE.storageError };
    throw error;
  }
}

/** Finds offsets. A consumer moves to them, so the node first confirms that it still leads. */
export const LIST_OFFSETS = api({
  name: "ListOffsets",
  key: 2,
  versions: [1, 8],
  flexibleFrom: 6,
  request: struct({
    replicaId: int32,
    isolation: since(2, int8),
    topics: listOf({
      name: string,
      partitions: listOf({ index: int32, leaderEpoch: since(4, int32), timeMs: int64 }),
    }),
  }),
  reply: struct({
    throttleMs: since(2, int32),
    topics: listOf({
      name: string,
      partitions: listOf({
        index: int32,
        error: int16,
        timeMs: withDefault(-1, int64),
        offset: withDefault(-1, int64),
        leaderEpoch: since(4, withDefault(-1, int32)),
      }),
    }),
  }),
  handle: async (request, call) => {
    const isLeading = await confirmLead(call);
    const topics = [];
    const pace = new Pace();
    const bucket = { isDown: false };
    for (const { name, partitions: asked } of request.topics) {
      const partitions = [];
      for (const one of asked) {
        if (pace.isOver()) await pace.rest();
        const found: Found = isLeading
          ? await find(call, bucket, name, one, request.isolation)
          : { error: CODE.notLeader };
        const leaderEpoch = (found.offset ?? -1) < 0 ? NO_EPOCH : leaderEpochOf(call.broker);
        partitions.push({ index: one.index, leaderEpoch, ...found });
      }
      topics.push({ name, partitions });
    }
    return { topics };
  },
});
