// Finds the jobs of a work queue that are in one state, by partition and offset, in steps of bounded work. It changes nothing.

import { encodeText } from "../../../base/lib/bytes.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import type { DeadJob } from "../../../base/model/dead-job.ts";
import { REDRIVE_GROUP, REDRIVEN_QUEUE, type TrackedJob } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import { newestFirst, type Queue, type Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { BrokerTuning } from "../tuning.ts";
import { failureOf, originOf } from "./letter-headers.ts";
import { copiesOf, type ReadRecords, type RecordRange, type TimedRecord } from "./record-range.ts";
import type { UnreadIndex } from "./unread-index.ts";
import { describeAll } from "./unread-record.ts";

/** The states of a job, as the counts of its queue name them. */
export type JobState = "ready" | "leased" | "delayed" | "dead";

/** What a queue knows of a job. */
interface JobFacts extends PartitionOffset {
  readonly attempts: number;
  readonly mergedFrom?: number | undefined;
  /** Of a delayed job: `delay`, `backoff` or `key`. Of a dead one: what its letter says. */
  readonly reason?: string;
  readonly stackTrace?: string | undefined;
  /** When its lease or its wait ends. */
  readonly untilMs?: number;
  /** Number of later jobs of its key that the queue does not track. */
  readonly followers?: number;
  /** Of a settled job: the next one of its key that the queue tracks, such as the one into which it was merged. */
  readonly successor?:
    | { readonly offset: number; readonly state: JobState; readonly attempts: number }
    | undefined;
  /** When a job that its queue keeps was given up. */
  readonly timeMs?: number;
  /** The place of a dead job's letter in the dead-letter topic. */
  readonly letter?: PartitionOffset;
}

/** A job with its record, or its letter if it is dead. The record is missing if it is damaged or was just deleted. */
export type Job = JobFacts & { readonly record: TimedRecord | undefined };

/** The result of one step. `next` is where the search continues; undefined at its end. */
export interface FoundJobs {
  readonly jobs: readonly Job[];
  readonly next: PartitionOffset | undefined;
}

/** One step of a search. The places of dead jobs are those of their letters. */
export interface JobRequest {
  readonly state: JobState;
  readonly from: PartitionOffset;
}

/** Tells which records of a dead-letter topic are the dead jobs of one queue. */
export interface Letters {
  readonly topic: string;
  /** A redrive or retention has passed all letters before this offset. */
  firstOffset(partition: number): number;
  /** Undefined for the letter of another queue, and for one that was brought back or discarded. */
  jobOf(letter: PartitionOffset, record: TimedRecord): Job | undefined;
}

/** Where a page of kept dead jobs ends. */
export type KeptMark = Pick<DeadJob, "timeMs" | "partition" | "offset">;

/** The dead jobs that a queue keeps, after a mark. Those whose records are deleted are about to be removed. */
export function keptJobsOf(
  queue: Queue,
  { startOffset }: Topic,
  isByTime: boolean,
  after: KeptMark | undefined,
): DeadJob[] {
  const compare = isByTime
    ? newestFirst
    : (one: KeptMark, other: KeptMark) =>
        one.partition - other.partition || one.offset - other.offset;
  const isListed = (job: DeadJob): boolean =>
    job.offset >= (startOffset[job.partition] ?? 0) && (!after || compare(after, job) < 0);
  return queue.dead.all().filter(isListed).sort(compare);
}

const REDRIVE = encodeText(REDRIVE_GROUP);

/** Searches the jobs of work queues on the leader. */
export class JobSearch {
  readonly #replica: Replica;
  readonly #read: ReadRecords;
  readonly #tuning: BrokerTuning;

  constructor(replica: Replica, read: ReadRecords, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#read = read;
    this.#tuning = tuning;
  }

  /** Finds the next job that is not settled. */
  unsettled(
    queue: Queue,
    topic: Topic,
    index: UnreadIndex,
    { state, from }: JobRequest,
  ): Promise<FoundJobs> {
    const budget = { left: this.#tuning.queueCountedPerStep };
    const nowMs = this.#replica.writes.entryMs;
    for (let { partition, offset } = from; partition < topic.partitions; partition++, offset = 0) {
      const startOffset = topic.startOffset[partition] ?? 0;
      const position = Math.max(queue.nextOf(partition), startOffset);
      const end = state === "leased" ? position : (topic.nextOffset[partition] ?? 0);
      const tracked = queue.tracked.offsetsOf(partition);
      offset = Math.max(offset, startOffset, Math.min(tracked.oldest(budget), position));
      for (; ; offset++, budget.left--) {
        if (offset < position) offset = Math.min(tracked.seek(offset, position, budget), position);
        if (offset >= position && state === "delayed")
          offset = index.seek(partition, offset, end, budget);
        if (offset >= end) break;
        const place = { partition, offset };
        const job =
          offset < position
            ? describe(queue.tracked.find(partition, offset), queue.tracked, nowMs)
            : describe(index.jobAt(partition, offset), index, nowMs);
        const next = { partition, offset: offset + 1 };
        if (job?.state === state) {
          const mergedFrom = queue.mergedFrom(partition, offset);
          return this.#records(topic, place, 1).then(({ records: [record], to }) =>
            record === undefined && to > offset
              ? { jobs: [], next: { partition, offset: to } }
              : { jobs: [{ ...job, mergedFrom, record }], next },
          );
        }
        if (budget.left <= 0) return Promise.resolve({ jobs: [], next });
      }
    }
    return Promise.resolve({ jobs: [], next: undefined });
  }

  /** Finds the next letters of a queue that a redrive has neither brought back nor skipped. */
  dead(queue: Queue, from: PartitionOffset): Promise<FoundJobs> {
    const { state } = this.#replica;
    const topic = state.byName(queue.settings.deadLetter);
    const partitions = topic?.mode === "sealed" ? topic.partitions : 0;
    for (
      let { partition, offset } = from;
      topic && partition < partitions;
      partition++, offset = 0
    ) {
      const first = Math.max(offset, this.#firstLetter(topic, partition));
      if (first < (topic.nextOffset[partition] ?? 0))
        return this.#letters(queue, topic, { partition, offset: first });
    }
    return Promise.resolve({ jobs: [], next: undefined });
  }

  /** The job at a place, in any state. */
  async at(
    queue: Queue,
    topic: Topic,
    index: UnreadIndex,
    place: PartitionOffset,
  ): Promise<Job & { readonly state: JobState | "settled" }> {
    const { partition, offset } = place;
    const record = await this.record(topic, place);
    const batch = record && this.#read({ topicId: topic.id, ...place, maxRecords: 1, maxBytes: 1 });
    const found = batch instanceof Promise ? await batch : batch;
    const [facts] = found ? describeAll(queue, partition, offset, found).records : [];
    const nowMs = this.#replica.writes.entryMs;
    const tracked = describe(queue.tracked.find(partition, offset), queue.tracked, nowMs);
    const dead = record && queue.dead.find(partition, offset);
    if (tracked !== undefined)
      return { ...tracked, mergedFrom: queue.mergedFrom(partition, offset), record };
    if (dead !== undefined) return { ...dead, state: "dead", record };
    const job = { ...place, attempts: 0, record };
    const { keyHash = 0, notBeforeMs = 0, isForeign = false } = facts ?? { isForeign: true };
    const isFollower = offset > (queue.tracked.backlogHeadOf(partition, keyHash)?.offset ?? offset);
    const isSettled =
      isForeign ||
      queue.cancelMarks.has(partition, offset) ||
      (offset < queue.nextOf(partition) && !isFollower);
    if (isSettled)
      return { ...job, state: "settled", successor: this.#successor(queue, place, keyHash, nowMs) };
    if (
      queue.tracked.hasKey(partition, keyHash) ||
      describe(index.jobAt(partition, offset), index, nowMs)?.reason === "key"
    )
      return { ...job, state: "delayed", reason: "key" };
    if (notBeforeMs <= nowMs) return { ...job, state: "ready" };
    return { ...job, state: "delayed", reason: "delay", untilMs: notBeforeMs };
  }

  /** Goes by the hash of the key, because the queue stores no keys. */
  #successor(
    queue: Queue,
    { partition, offset }: PartitionOffset,
    keyHash: number,
    nowMs: number,
  ): Job["successor"] {
    const chain =
      keyHash === 0 ? [] : queue.tracked.ofKey(partition, keyHash, this.#tuning.queueChainMax + 1);
    const later = chain.find((one) => one.offset > offset);
    const job = describe(later, queue.tracked, nowMs);
    return job && { offset: job.offset, state: job.state, attempts: job.attempts };
  }

  /** The record of a job; undefined if it is damaged or deleted. */
  record(topic: Topic, place: PartitionOffset): Promise<TimedRecord | undefined> {
    return this.#records(topic, place, 1).then(({ records }) => records[0]);
  }

  /** For a reader of the queue's dead-letter topic; undefined if it has none. */
  lettersOf(queue: Queue): Letters | undefined {
    const topic = this.#replica.state.byName(queue.settings.deadLetter);
    if (topic?.mode !== "sealed") return undefined;
    return {
      topic: topic.name,
      firstOffset: (partition) => this.#firstLetter(topic, partition),
      jobOf: (letter, record) => this.#deadJob(queue, topic, letter, record),
    };
  }

  #firstLetter(topic: Topic, partition: number): number {
    const passed = this.#replica.state.groups.get(topic.id, partition, REDRIVE) + 1;
    return Math.max(passed, topic.startOffset[partition] ?? 0);
  }

  #deadJob(
    queue: Queue,
    topic: Topic,
    letter: PartitionOffset,
    record: TimedRecord,
  ): Job | undefined {
    const origin = originOf(record.headers);
    if (origin?.topic !== queue.topicName || origin.group !== queue.group) return undefined;
    const marks = this.#replica.state.queues.byName(topic.id, REDRIVEN_QUEUE)?.tracked;
    if (marks?.find(letter.partition, letter.offset) !== undefined) return undefined;
    return { ...origin, ...failureOf(record.headers), letter, record };
  }

  #letters(queue: Queue, topic: Topic, from: PartitionOffset): Promise<FoundJobs> {
    const { partition } = from;
    return this.#records(topic, from, this.#tuning.queueStepJobsMax).then(
      ({ offsets, records, to }) => {
        const jobs = records.flatMap(
          (record, i) =>
            this.#deadJob(queue, topic, { partition, offset: offsets[i] ?? 0 }, record) ?? [],
        );
        return { jobs, next: { partition, offset: Math.max(from.offset + 1, to) } };
      },
    );
  }

  /** Copies the next records. Those damaged on the disk must not hide the other jobs, so they count as missing. */
  async #records(
    topic: Topic,
    place: PartitionOffset,
    maxRecords: number,
  ): Promise<RecordRange<TimedRecord>> {
    const { offset } = place;
    const maxBytes = this.#tuning.queueReadAheadBytes;
    const batch = this.#read({ topicId: topic.id, ...place, maxRecords, maxBytes });
    try {
      return copiesOf(batch instanceof Promise ? await batch : batch, offset, maxRecords);
    } catch (error) {
      if (error instanceof DamagedRecords && !(error instanceof ColdFailure))
        return { from: offset, to: offset, offsets: [], records: [] };
      throw error;
    }
  }
}

/** The state of a tracked or indexed job. */
function describe(
  found: TrackedJob | undefined,
  keys: { waitsForKey(job: TrackedJob): boolean },
  nowMs: number,
): (JobFacts & { readonly state: JobState }) | undefined {
  if (found === undefined) return undefined;
  const { partition, offset, attempts, followers, leasedUntilMs, readyMs } = found;
  const job = { partition, offset, attempts, ...(followers !== undefined && { followers }) };
  if (leasedUntilMs > nowMs) return { ...job, state: "leased", untilMs: leasedUntilMs };
  if (keys.waitsForKey(found)) return { ...job, state: "delayed", reason: "key" };
  if (readyMs <= nowMs) return { ...job, state: "ready" };
  const reason = job.attempts === 0 ? "delay" : "backoff";
  return { ...job, state: "delayed", reason, untilMs: readyMs };
}
