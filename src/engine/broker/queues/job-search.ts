// Finds the jobs of a work queue that are in one state, by partition and offset, in steps of
// bounded work. It changes nothing.
//
// No table lists the jobs by state, so the state of an offset is derived from several sources:
//
// - Below the queue's position, a job is tracked, counted in its key's backlog, dead or settled.
// - From the position on, jobs are unread. The leader's `UnreadIndex` knows which of them are
//   delayed, and a cancel mark shows that one is settled.
// - With a dead-letter topic, the dead jobs are the waiting letters that the queue owns
//   (`letter-owners.ts`).
//
// `unsettled` and `dead` do one step of a listing, and return where the next one starts. A step can
// find no job, because its budget has ended. `lens` gives the same knowledge as a filter to a
// caller that reads the topic itself. A damaged record counts as missing, so it hides no other job.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import type { DeadJob } from "../../../base/model/dead-job.ts";
import { type PackedHeaders, packedHeadersOf } from "../../../base/model/packed-headers.ts";
import type { TrackedJob } from "../../../base/model/queue.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Replica } from "../../replica/mod.ts";
import { type Budget, newestFirst, type Queue, type Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { RecordBatch } from "../record-batch.ts";
import type { BrokerTuning } from "../tuning.ts";
import { failureOf, type Origin, originOf } from "./letter-headers.ts";
import { firstLetterOf, isMarked, ownerOf } from "./letter-owners.ts";
import { copiesOf, type ReadRecords, type RecordRange, type TimedRecord } from "./record-range.ts";
import type { UnreadIndex } from "./unread-index.ts";
import { describeAll, describe as describeRecord, type UnreadRecord } from "./unread-record.ts";

/** The states of a job, as the counts of its queue name them. */
export type JobState = "ready" | "leased" | "delayed" | "dead";

/** A job that is none of those is settled. */
export type SearchedState = JobState | "settled";

/** What a queue knows of a job. */
interface JobMetadata extends PartitionOffset {
  readonly attempts: number;
  /** Set while a cancelled job is still with its worker. */
  readonly isCancelled?: true;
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
export type Job = JobMetadata & { readonly record: TimedRecord | undefined };

/** The result of one step. `next` is where the search continues; undefined at its end. */
export interface FoundJobs {
  readonly jobs: readonly Job[];
  readonly next: PartitionOffset | undefined;
}

/** One step through the waiting letters of a dead-letter topic: those that have a queue. */
export interface WaitingLetters {
  readonly letters: readonly {
    readonly queue: Queue;
    readonly letter: PartitionOffset;
    readonly origin: Origin;
    readonly record: TimedRecord;
  }[];
  readonly next: PartitionOffset | undefined;
  /** Number of letters that the step has passed because they are damaged, or were just deleted. */
  readonly unreadable: number;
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

/** Tells a reader of a topic which of its records are one queue's jobs in one state. */
export interface JobLens {
  /** The topic to read: the queue's own, or that of its dead letters. */
  readonly topic: string;
  readonly queueTopic: string;
  /** Passes offsets that have no such job, with bounded work. */
  seek(partition: number, from: number): number;
  /** There is no such job from this offset on. */
  endOffset?(partition: number): number | undefined;
  metadataOf(cursor: RecordCursor, partition: number): JobMetadata | undefined;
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
    for (let { partition, offset } = from; partition < topic.partitions; partition++, offset = 0) {
      const found = this.#seek(topic, index, { state, from: { partition, offset } }, budget);
      if (typeof found === "number") {
        if (found >= (topic.nextOffset[partition] ?? 0)) continue;
        return Promise.resolve({ jobs: [], next: { partition, offset: found } });
      }
      const place = { partition, offset: found.offset };
      const mergedFrom = queue.mergedFrom(partition, found.offset);
      return this.#records(topic, place, 1).then(({ records: [record], to }) =>
        record === undefined && to > found.offset
          ? { jobs: [], next: { partition, offset: to } }
          : {
              jobs: [{ ...found, mergedFrom, record }],
              next: { partition, offset: found.offset + 1 },
            },
      );
    }
    return Promise.resolve({ jobs: [], next: undefined });
  }

  /** The next unsettled job of a partition in a state, or else the offset at which the budget or the partition ends. */
  #seek(
    topic: Topic,
    index: UnreadIndex,
    { state, from }: JobRequest,
    budget: Budget,
  ): JobMetadata | number {
    const [{ queue }, { partition }] = [index, from];
    const nowMs = this.#replica.writes.entryMs;
    const startOffset = topic.startOffset[partition] ?? 0;
    const position = Math.max(queue.nextOf(partition), startOffset);
    const nextOffset = topic.nextOffset[partition] ?? 0;
    const end = state === "leased" ? position : nextOffset;
    const tracked = queue.tracked.offsetsOf(partition);
    let offset = Math.max(from.offset, startOffset, Math.min(tracked.oldest(budget), position));
    for (; ; offset++, budget.left--) {
      if (offset < position) offset = Math.min(tracked.seek(offset, position, budget), position);
      if (offset >= position && state === "delayed")
        offset = index.seek(partition, offset, end, budget);
      if (offset >= end) return nextOffset;
      const job =
        offset < position
          ? describe(queue.tracked.find(partition, offset), queue.tracked, nowMs)
          : describe(index.jobAt(partition, offset), index, nowMs);
      if (job?.state === state) return job;
      if (budget.left <= 0) return offset + 1;
    }
  }

  /** Undefined for the dead jobs of a queue without a dead-letter topic. */
  lens(queue: Queue, topic: Topic, index: UnreadIndex, state: SearchedState): JobLens | undefined {
    const queueTopic = topic.name;
    if (state === "dead") {
      const letters = this.#replica.state.byName(queue.settings.deadLetter);
      if (letters?.mode !== "sealed") return undefined;
      return {
        topic: letters.name,
        queueTopic,
        seek: (partition, from) => Math.max(from, this.#firstLetter(letters, partition)),
        metadataOf: (cursor, partition) =>
          this.#letterMetadata(
            queue,
            letters,
            { partition, offset: cursor.offset },
            packedHeadersOf(cursor),
          ),
      };
    }
    return {
      topic: queueTopic,
      queueTopic,
      endOffset: (partition) => (state === "settled" ? settledEndOf(queue, partition) : undefined),
      seek: (partition, offset) => {
        const budget = { left: this.#tuning.queueCountedPerStep };
        const request = { from: { partition, offset } };
        const found =
          state === "settled"
            ? seekSettled(queue, topic, request.from, budget)
            : this.#seek(topic, index, { ...request, state }, budget);
        return typeof found === "number" ? found : found.offset;
      },
      metadataOf: (cursor, partition) => {
        const unread = describeRecord(cursor, queue, partition);
        const job = this.#metadataAt(index, { partition, offset: cursor.offset }, unread);
        return job.state === state && !unread.isForeign ? job : undefined;
      },
    };
  }

  /** Finds the next dead jobs of a queue that are letters. */
  dead(queue: Queue, from: PartitionOffset): Promise<FoundJobs> {
    const topic = this.#replica.state.byName(queue.settings.deadLetter);
    if (topic?.mode !== "sealed") return Promise.resolve({ jobs: [], next: undefined });
    return this.waiting(topic, from).then(({ letters, next }) => ({
      jobs: letters
        .filter((one) => one.queue === queue)
        .map(({ letter, origin, record }) => ({
          ...deadJobOf(letter, origin, record.headers),
          record,
        })),
      next,
    }));
  }

  /** Finds the next waiting letters of a dead-letter topic. */
  waiting(topic: Topic, from: PartitionOffset): Promise<WaitingLetters> {
    for (let { partition, offset } = from; partition < topic.partitions; partition++, offset = 0) {
      const first = Math.max(offset, this.#firstLetter(topic, partition));
      if (first < (topic.nextOffset[partition] ?? 0))
        return this.#letters(topic, { partition, offset: first });
    }
    return Promise.resolve({ letters: [], next: undefined, unreadable: 0 });
  }

  /** The job at a place, in any state. */
  at(
    queue: Queue,
    topic: Topic,
    index: UnreadIndex,
    place: PartitionOffset,
  ): Promise<Job & { readonly state: JobState | "settled" }> {
    const { partition, offset } = place;
    const jobOf = (
      record?: TimedRecord,
      metadata?: UnreadRecord,
    ): Job & { readonly state: SearchedState } => {
      const job = this.#metadataAt(index, place, metadata);
      if (job.state !== "settled") return { ...job, record };
      const nowMs = this.#replica.writes.entryMs;
      return {
        ...job,
        record,
        successor: this.#successor(queue, place, metadata?.keyHash ?? 0, nowMs),
      };
    };
    const take = (batch: RecordBatch): ReturnType<typeof jobOf> => {
      const [record] = copiesOf(batch, offset, 1).records;
      return jobOf(record, record && describeAll(queue, partition, offset, batch).records[0]);
    };
    return this.#readIntact(topic, place, 1, take, jobOf);
  }

  /** @param metadata Undefined if the record cannot be read. */
  #metadataAt(
    index: UnreadIndex,
    place: PartitionOffset,
    metadata: UnreadRecord | undefined,
  ): JobMetadata & { readonly state: SearchedState } {
    const [{ queue }, { partition, offset }] = [index, place];
    const nowMs = this.#replica.writes.entryMs;
    const tracked = describe(queue.tracked.find(partition, offset), queue.tracked, nowMs);
    const dead = metadata && queue.dead.find(partition, offset);
    if (tracked !== undefined)
      return { ...tracked, mergedFrom: queue.mergedFrom(partition, offset) };
    if (dead !== undefined) return { ...dead, state: "dead" };
    const job = { partition, offset, attempts: 0 };
    const { keyHash = 0, notBeforeMs = 0, isForeign = false } = metadata ?? { isForeign: true };
    const isFollower = offset > (queue.tracked.backlogHeadOf(partition, keyHash)?.offset ?? offset);
    const isSettled =
      isForeign ||
      queue.cancelMarks.has(partition, offset) ||
      (offset < queue.nextOf(partition) && !isFollower);
    if (isSettled) return { ...job, state: "settled" };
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
    return firstLetterOf(this.#replica.state, topic, partition);
  }

  #deadJob(
    queue: Queue,
    topic: Topic,
    letter: PartitionOffset,
    record: TimedRecord,
  ): Job | undefined {
    const metadata = this.#letterMetadata(queue, topic, letter, record.headers);
    return metadata && { ...metadata, record };
  }

  #letterMetadata(
    queue: Queue,
    topic: Topic,
    letter: PartitionOffset,
    headers: PackedHeaders,
  ): JobMetadata | undefined {
    const owned = this.#owned(topic, letter, headers);
    return owned?.queue === queue ? deadJobOf(letter, owned.origin, headers) : undefined;
  }

  /** Undefined unless a record is a letter that waits, and has a queue. */
  #owned(
    topic: Topic,
    letter: PartitionOffset,
    headers: PackedHeaders,
  ): { readonly queue: Queue; readonly origin: Origin } | undefined {
    const { state } = this.#replica;
    const origin = originOf(headers);
    if (origin === undefined || isMarked(state, topic, letter)) return undefined;
    const queue = ownerOf(state, topic, origin);
    return queue && { queue, origin };
  }

  #letters(topic: Topic, from: PartitionOffset): Promise<WaitingLetters> {
    const { partition } = from;
    return this.#records(topic, from, this.#tuning.queueStepJobsMax).then(
      ({ offsets, records, to }) => {
        const letters = records.flatMap((record, i) => {
          const letter = { partition, offset: offsets[i] ?? 0 };
          const owned = this.#owned(topic, letter, record.headers);
          return owned === undefined ? [] : { ...owned, letter, record };
        });
        const offset = Math.max(from.offset + 1, to);
        return { letters, next: { partition, offset }, unreadable: offset - to };
      },
    );
  }

  /** Copies the next records. */
  #records(
    topic: Topic,
    place: PartitionOffset,
    maxRecords: number,
  ): Promise<RecordRange<TimedRecord>> {
    const { offset } = place;
    const take = (batch: RecordBatch) => copiesOf(batch, offset, maxRecords);
    const none = () => ({ from: offset, to: offset, offsets: [], records: [] });
    return this.#readIntact(topic, place, maxRecords, take, none);
  }

  /**
   * Records that are damaged on the disk must not hide the other jobs, so they count as missing. It is not `async`, so that a
   * wait for the bucket stays a `ColdWait`.
   */
  #readIntact<T>(
    topic: Topic,
    { partition, offset }: PartitionOffset,
    maxRecords: number,
    take: (batch: RecordBatch) => T,
    missing: () => T,
  ): Promise<T> {
    const maxBytes = this.#tuning.queueReadAheadBytes;
    const batch = this.#read({ topicId: topic.id, partition, offset, maxRecords, maxBytes });
    const taken = batch instanceof Promise ? batch.then(take) : Promise.try(take, batch);
    return taken.catch((error: unknown) => {
      if (error instanceof DamagedRecords && !(error instanceof ColdFailure)) return missing();
      throw error;
    });
  }
}

const deadJobOf = (
  letter: PartitionOffset,
  { partition, offset }: Origin,
  headers: PackedHeaders,
): JobMetadata => ({ partition, offset, ...failureOf(headers), letter });

const settledEndOf = (queue: Queue, partition: number): number =>
  queue.cancelMarks
    .unreadIn(partition, 0, Number.MAX_SAFE_INTEGER)
    .reduce((end, offset) => Math.max(end, offset + 1), queue.nextOf(partition));

/** Among the records that a queue has not read, only the cancelled ones are settled. */
function seekSettled(queue: Queue, topic: Topic, from: PartitionOffset, { left }: Budget): number {
  let { partition, offset } = from;
  if (offset < queue.nextOf(partition)) return offset;
  const end = topic.nextOffset[partition] ?? 0;
  if (queue.cancelMarks.size === 0) return end;
  while (offset < end && left-- > 0 && !queue.cancelMarks.has(partition, offset)) offset += 1;
  return offset;
}

/** The state of a tracked or indexed job. */
function describe(
  found: TrackedJob | undefined,
  keys: { waitsForKey(job: TrackedJob): boolean },
  nowMs: number,
): (JobMetadata & { readonly state: JobState }) | undefined {
  if (found === undefined) return undefined;
  const { partition, offset, attempts, followers, leasedUntilMs, readyMs } = found;
  const job = { partition, offset, attempts, ...(followers !== undefined && { followers }) };
  if (leasedUntilMs > nowMs)
    return {
      ...job,
      state: "leased",
      untilMs: leasedUntilMs,
      ...(found.isCancelled && { isCancelled: true }),
    };
  if (keys.waitsForKey(found)) return { ...job, state: "delayed", reason: "key" };
  if (readyMs <= nowMs) return { ...job, state: "ready" };
  const reason = job.attempts === 0 ? "delay" : "backoff";
  return { ...job, state: "delayed", reason, untilMs: readyMs };
}
