// Discards the waiting jobs of a work queue, and cancels leased ones: all, or those with a key or a
// place. It reads their records and compares whole keys. Each step decides by the queue's state at
// that moment, so any number of discards can interleave.
//
// A run passes each partition in the order of offsets, up to the end that it had at the call. What
// happens to a matching job depends on where it is:
//
// - A tracked job without a lease is settled as discarded.
// - A leased job is flagged as cancelled. It stays tracked until its lease ends, so the next job of
//   its key does not start while the handler may still run.
// - An untracked job gets a cancel mark if the request names a key or an offset. Otherwise, or if
//   no mark is allowed, the queue first tracks the jobs up to it, and the run comes back to it.
//
// After each step the run waits until its changes are applied. It is not atomic: if it fails, or
// the leader changes, the earlier jobs stay discarded.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { JobLocation } from "../../../base/model/job-key.ts";
import type { TrackedJob } from "../../../base/model/queue.ts";
import { HELD, MESSAGE_HELD_BYTES, SETTLED } from "../../../base/model/queue-codec.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Replica, Term } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { RecordBatch } from "../record-batch.ts";
import { TOO_MANY } from "../settled.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Cancellations } from "./cancellations.ts";
import type { HandOut } from "./hand-out.ts";
import type { KeyBacklogs } from "./key-backlog.ts";
import type { LeaseGrace } from "./lease-grace.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { QueueCounts } from "./queue-counts.ts";
import { type ReadRecords, type RecordRange, rangeOf } from "./record-range.ts";
import { describe, keyHashOf } from "./unread-record.ts";
import { noSuchQueue } from "./waiting-workers.ts";

/** Which jobs to discard: those that have the key and the place, as far as these are given. */
export interface Unwanted {
  readonly key: Uint8Array | undefined;
  readonly place: JobLocation | undefined;
  /** Of each partition, the first offset that stays. Not for dead jobs. */
  readonly endOffsets?: readonly number[] | undefined;
  readonly max: number;
}

/** Which of the unsettled jobs a discard takes. */
export type Unsettled = "waiting" | "leased" | "unsettled";

/** What a discard has done. */
export interface Discarded {
  discarded: number;
  /** Number of such jobs that stay, because a worker has them. */
  leased: number;
  /** Number of leased jobs that are discarded when their lease ends. */
  cancelled: number;
  /** Whether it has stopped at its limit. */
  more: boolean;
}

interface Dependencies {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly grace: LeaseGrace;
  readonly handOut: HandOut;
  readonly backlogs: KeyBacklogs;
  readonly cancellations: Cancellations;
  readonly counts: QueueCounts;
  readonly read: ReadRecords;
}

/** A discard in progress. */
interface Run extends Unwanted {
  readonly queue: Queue;
  readonly topic: Topic;
  readonly term: Term;
  readonly result: Discarded;
  readonly state: Unsettled;
}

/** The record of an unwanted job. */
interface Match extends JobLocation {
  readonly keyHash: number;
}

/** Resolves when the search can come back to a job, or with the refusal that ends it. */
type Wait = Promise<Refusal | undefined>;

/** Runs the discards of all queues. */
export class Discard {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  #running = 0;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
  }

  /** Takes no job that is written after the call. If it fails, the earlier jobs stay discarded. */
  run(
    queue: Queue,
    topic: Topic,
    unwanted: Unwanted,
    state: Unsettled,
  ): Promise<Result<Discarded, Refusal>> {
    if (this.#running >= this.#tuning.queueRunsMax) return Promise.resolve(fail(TOO_MANY));
    this.#running += 1;
    const term = this.#deps.replica.leadership.term();
    const result = { discarded: 0, leased: 0, cancelled: 0, more: false };
    const task = this.#run({ ...unwanted, queue, topic, term, result, state });
    return term.outcomeOf(task).finally(() => {
      this.#running -= 1;
    });
  }

  async #run(run: Run): Promise<Result<Discarded, Refusal>> {
    const { term, queue, topic, place, result } = run;
    const ends = Array.from(topic.nextOffset, (end, at) =>
      run.state === "leased" ? queue.nextOf(at) : end,
    );
    await term.settled();
    for (const [partition, written] of ends.entries()) {
      if ((place?.partition ?? partition) !== partition) continue;
      const bound = run.endOffsets ? (run.endOffsets[partition] ?? 0) : Infinity;
      const end = Math.min(written, bound, (place?.offset ?? Infinity) + 1);
      for (let offset = place?.offset ?? 0; offset < end && !result.more; ) {
        const refusal = this.#refusal(run);
        if (refusal !== undefined) return fail(refusal);
        offset = this.#nextCandidate(run, partition, offset);
        if (offset >= end) break;
        const step = await term.after(this.#step(run, partition, offset, end));
        await term.settled();
        if (!step.ok) return step;
        offset = step.value;
      }
    }
    return succeed(result);
  }

  #refusal({ queue, topic }: Run): Refusal | undefined {
    const { gate, state } = this.#deps.replica;
    const isGone = state.queues.byId(queue.id) !== queue || topic.isBeingDeleted;
    return gate.refusal ?? (isGone ? noSuchQueue(topic.name, queue.group) : undefined);
  }

  /** The first offset from `from` on that may have an unwanted job, as far as the leader knows without reading. */
  #nextCandidate(run: Run, partition: number, from: number): number {
    const { queue, topic, key, place } = run;
    const start = topic.startOffset[partition] ?? 0;
    const offset = Math.max(from, start);
    const next = queue.nextOf(partition);
    if (place !== undefined) return offset;
    const keyHash = keyHashOf(queue, key);
    if (keyHash !== 0) return this.#nextOfHash(run, partition, keyHash, offset);
    if (offset >= next) return offset;
    // The followers of a backlog are skipped: their head comes first, and opening it tracks them.
    const budget = { left: this.#tuning.queueCountedPerStep };
    const tracked = queue.tracked.offsetsOf(partition);
    return Math.min(next, tracked.seek(Math.max(offset, tracked.oldest(budget)), next, budget));
  }

  #nextOfHash(
    { queue, topic, state }: Run,
    partition: number,
    keyHash: number,
    from: number,
  ): number {
    const head = state === "leased" ? undefined : queue.tracked.backlogHeadOf(partition, keyHash);
    // The head may belong to another key with this hash, and only the records tell its followers.
    if (head !== undefined && head.offset < from && from < queue.nextOf(partition)) return from;
    let first = this.#deps.counts.indexOf(queue).nextOfKey(topic, partition, keyHash, from);
    for (const offset of queue.tracked.offsetsOfKey(partition, keyHash))
      if (offset >= from) first = Math.min(first, offset);
    return first;
  }

  /** Handles the records of one read. Returns the offset at which the search goes on. */
  async #step(
    run: Run,
    partition: number,
    from: number,
    end: number,
  ): Promise<Result<number, Refusal>> {
    const { term } = run;
    const { records, to } = await term.after(this.#read(run, partition, from, end));
    const refusal = this.#refusal(run);
    if (refusal !== undefined) return fail(refusal);
    const matches = records.filter((match) => match !== undefined);
    const matchesEnd = (matches.at(-1)?.offset ?? 0) + 1;
    for (const match of matches) {
      const wait = this.#take(run, match, matchesEnd);
      if (wait !== undefined)
        return wait.then((refused) => (refused ? fail(refused) : succeed(match.offset)));
      if (run.result.more) break;
    }
    return succeed(to);
  }

  #read(
    { queue, key }: Run,
    partition: number,
    offset: number,
    end: number,
  ): Promise<RecordRange<Match | undefined>> {
    const matchOf = (cursor: RecordCursor): Match | undefined => {
      if (key !== undefined && !hasKey(cursor, key)) return undefined;
      const { keyHash, isForeign } = describe(cursor, queue, partition);
      return isForeign ? undefined : { partition, offset: cursor.offset, keyHash };
    };
    const take = (batch: RecordBatch): RecordRange<Match | undefined> =>
      rangeOf(batch, offset, end, matchOf);
    const maxRecords = Math.min(this.#tuning.queueReadAheadMax, end - offset);
    const maxBytes = this.#tuning.queueReadAheadBytes;
    const batch = this.#deps.read({
      topicId: queue.topicId,
      partition,
      offset,
      maxRecords,
      maxBytes,
    });
    return batch instanceof Promise ? batch.then(take) : Promise.resolve(take(batch));
  }

  /** Takes a job, unless it is settled or something else must happen first. */
  #take(run: Run, match: Match, matchesEnd: number): Wait | undefined {
    const { changes, backlogs } = this.#deps;
    const { queue, topic } = run;
    const { partition, offset, keyHash } = match;
    // Retention may have deleted the record during the read.
    if (offset < (topic.startOffset[partition] ?? 0) || changes.isMarked(queue, partition, offset))
      return undefined;
    if (offset >= changes.positionOf(queue, partition).nextOffset)
      return this.#mark(run, match) ? undefined : this.#trackUpTo(run, match, matchesEnd);
    const head =
      run.state === "leased" ? undefined : changes.backlogHeadOf(queue, partition, keyHash);
    if (head?.offset === offset) return after(backlogs.open(queue, head));
    // An unapplied entry changes the job.
    if (offset >= queue.nextOf(partition) || changes.isBusy(queue, match)) return after(undefined);
    const job = queue.tracked.find(partition, offset);
    if (job !== undefined) this.#takeTracked(run, job);
    else if (head !== undefined && head.offset < offset && !this.#mark(run, match))
      return changes.capacityFor(queue) > 0
        ? after(backlogs.open(queue, head))
        : Promise.resolve(TOO_FAR);
    return undefined;
  }

  /** Cancels an untracked job by a mark. Returns false if it must be tracked instead, as when all jobs before it go too. */
  #mark(run: Run, match: Match): boolean {
    const { cancellations } = this.#deps;
    if ((run.key ?? run.place) === undefined || !cancellations.mayMark(run.queue)) return false;
    if (count(run, "discarded")) cancellations.mark(run.queue, match, match.keyHash);
    return true;
  }

  #trackUpTo({ queue, topic }: Run, { partition, offset }: Match, end: number): Wait {
    const { changes, handOut } = this.#deps;
    const fits =
      changes.capacityFor(queue) > offset - changes.unreadOffset(queue, topic, partition);
    return fits
      ? after(handOut.trackAhead(queue, topic, partition, end))
      : Promise.resolve(TOO_FAR);
  }

  #takeTracked(run: Run, tracked: TrackedJob): void {
    const { replica, changes, grace } = this.#deps;
    const job = grace.withGrace(run.queue, tracked);
    const isLeased = job.leasedUntilMs > replica.writes.entryMs;
    if (isLeased && run.state === "waiting") run.result.leased += 1;
    const isWanted = !job.isCancelled && run.state !== (isLeased ? "waiting" : "leased");
    if (!isWanted || !count(run, isLeased ? "cancelled" : "discarded")) return;
    replica.writes.together(MESSAGE_HELD_BYTES, () => {
      if (isLeased)
        changes.track(
          run.queue,
          { ...job, isCancelled: true, readyMs: job.leasedUntilMs },
          HELD.again,
        );
      // Without its tag, a worker whose lease has expired is not told that its acknowledgement counted.
      else changes.settle(run.queue, { ...job, tag: 0 }, SETTLED.discarded);
    });
  }
}

/** Counts a job in a run's result. Returns false if the run has reached its limit. */
function count({ result, max }: Run, outcome: "discarded" | "cancelled"): boolean {
  result.more = result.discarded + result.cancelled === max;
  if (!result.more) result[outcome] += 1;
  return !result.more;
}

function hasKey({ bytes, keyStart, keyEnd }: RecordCursor, key: Uint8Array): boolean {
  if (keyStart < 0 || keyEnd - keyStart !== key.length) return false;
  for (let i = key.length - 1; i >= 0; i--) if (bytes[keyStart + i] !== key[i]) return false;
  return true;
}

const after = (work: Promise<void> | undefined): Wait =>
  Promise.resolve(work).then(() => undefined);

const TOO_FAR = refuse(
  "limit_exceeded",
  "More jobs wait before the next such job than the queue can hold: repeat the request when workers have settled some",
  { limit: "queue_messages" },
);
