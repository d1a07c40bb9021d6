// Keeps the dead jobs of a work queue that has no dead-letter topic, and removes them: for a redrive, a discard, or with their records.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { putCommand } from "../../../base/model/command-codec.ts";
import {
  charsOf,
  DEAD_JOB_BYTES,
  type DeadJob,
  deadJobKept,
  deadJobRemoved,
} from "../../../base/model/dead-job.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { type JobFailure, REASON_CHARS_MAX, type TrackedJob } from "../../../base/model/queue.ts";
import {
  MESSAGE_HELD_BYTES,
  MESSAGE_SETTLED_BYTES,
  QUEUE_ADVANCED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Pending, Replica, Term } from "../../replica/mod.ts";
import { type Budget, newestFirst, type Queue } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import { partsByName } from "../owned.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Unwanted } from "./discard.ts";
import { QUEUES_FULL, type QueueChanges } from "./queue-changes.ts";
import { type ReadRecords, readRecord } from "./record-range.ts";
import { keyHashOf } from "./unread-record.ts";
import { noSuchQueue } from "./waiting-workers.ts";

interface Parts {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly read: ReadRecords;
  readonly shares: Shares;
}

/** How many dead jobs a request has taken, and whether it has stopped at its limit. */
export interface Taken {
  count: number;
  more: boolean;
}

const REMOVAL_RESERVED_BYTES = DEAD_JOB_BYTES + QUEUE_ADVANCED_BYTES;

/** The dead jobs that queues keep, on the leader. */
export class KeptJobs {
  /** Number of redrives that are running. */
  reviving = 0;
  readonly #parts: Parts;
  readonly #tuning: BrokerTuning;
  readonly #limit: SharedLimit;
  /** What unapplied entries add, weighed by count and by characters, and what they remove. */
  readonly #added: Pending<true>;
  readonly #addedChars: Pending<true>;
  readonly #removed: Pending<true>;

  constructor(parts: Parts, tuning: BrokerTuning) {
    const { replica, shares } = parts;
    const { state, leadership } = replica;
    this.#parts = parts;
    this.#tuning = tuning;
    this.#added = leadership.pending();
    this.#addedChars = leadership.pending();
    this.#removed = leadership.pending();
    this.#limit = shares.limit({
      name: "dead_jobs",
      max: tuning.deadJobsMax,
      total: () => state.queues.dead.size + this.#added.weight,
      parts: partsByName(
        shares,
        () => replica.appliedIndex,
        () => Array.from(state.queues.all(), ({ topicName, dead }) => [topicName, dead.size]),
      ),
    });
  }

  /**
   * Settles a job as dead, and keeps it in the same entry. A queue keeps as many as remain free for the others. Beyond that it
   * forgets the partition's oldest.
   */
  keep(queue: Queue, job: TrackedJob, whole: JobFailure): void {
    const { replica, changes, shares } = this.#parts;
    const { state, writes, batcher } = replica;
    const { deadReasonCharsMax, deadReasonCharsMin } = this.#tuning;
    const isShort = state.queues.dead.chars + this.#addedChars.weight >= deadReasonCharsMax;
    // The texts must also fit into an entry.
    const charsMax = Math.min(
      replica.log.writeBytesMax >> 3,
      isShort ? deadReasonCharsMin : Infinity,
    );
    const reason = whole.reason.slice(0, Math.min(REASON_CHARS_MAX, charsMax));
    const stackTrace = whole.stackTrace?.slice(
      0,
      Math.min(REASON_CHARS_MAX, charsMax - reason.length),
    );
    const chars = charsOf({ reason, stackTrace });
    const hasRoom =
      this.#limit.room(shares.ownerOfName(queue.topicName)) > queue.dead.size + this.#added.weight;
    const oldest = hasRoom ? undefined : this.#oldest(queue, job.partition);
    const bytes = MESSAGE_SETTLED_BYTES + DEAD_JOB_BYTES + REMOVAL_RESERVED_BYTES + 3 * chars;
    writes.together(bytes, () => {
      changes.settle(queue, job, SETTLED.dead);
      if (!hasRoom || !changes.hasVerbs) changes.totals.of(queue).forgotten += 1;
      if (!changes.hasVerbs || (!hasRoom && oldest === undefined)) return;
      if (oldest !== undefined) this.#remove(queue, oldest);
      const dead = { ...job, timeMs: batcher.timestampMs, reason, stackTrace };
      batcher.addCommand((writer) => putCommand(writer, deadJobKept(queue, dead)));
      this.#added.set("", true, writes.openIndex, hasRoom ? 1 : 0);
      this.#addedChars.set("", true, writes.openIndex, chars);
    });
  }

  #oldest(queue: Queue, partition: number): DeadJob | undefined {
    const [offsets, budget] = [queue.dead.offsetsOf(partition), this.#budget];
    for (let at = offsets.oldest(budget); at < Infinity && budget.left-- > 0; ) {
      const job = this.#find(queue, { partition, offset: at });
      if (job !== undefined) return job;
      at = offsets.seek(at + 1, queue.nextOf(partition), budget);
    }
    return undefined;
  }

  get #budget(): Budget {
    return { left: this.#tuning.queueCountedPerStep };
  }

  #find(queue: Queue, { partition, offset }: PartitionOffset): DeadJob | undefined {
    const isRemoved = this.#removed.get(`${queue.id} ${partition} ${offset}`);
    return isRemoved ? undefined : queue.dead.find(partition, offset);
  }

  #remove(queue: Queue, place: PartitionOffset): void {
    const { batcher, openIndex } = this.#parts.replica.writes;
    batcher.addCommand((writer) => putCommand(writer, deadJobRemoved(queue, place)));
    this.#removed.set(`${queue.id} ${place.partition} ${place.offset}`, true, openIndex);
  }

  /** Removes a job, and takes it out of its queue's count of dead jobs. */
  #release(queue: Queue, place: PartitionOffset): void {
    this.#remove(queue, place);
    this.#parts.changes.count(queue, place.partition, "redrivenCount", 1);
  }

  /** Removes the jobs of a partition whose records are deleted, and with them their reasons. Returns whether none is left. */
  sweep(queue: Queue, partition: number, floor: number, budget: Budget): boolean {
    if (queue.dead.size === 0) return true;
    const offsets = queue.dead.offsetsOf(partition);
    const oldest = offsets.oldest(budget);
    for (let at = oldest; at < floor && budget.left > 0; at = offsets.seek(at + 1, floor, budget)) {
      const job = this.#find(queue, { partition, offset: at });
      budget.left -= 8;
      if (job === undefined) continue;
      this.#parts.replica.writes.together(REMOVAL_RESERVED_BYTES, () => this.#release(queue, job));
      this.#parts.changes.totals.of(queue).forgotten += 1;
    }
    return oldest >= floor;
  }

  /** Discards dead jobs, or gives them back to their queue. If it fails, the earlier ones stay taken. */
  take(queue: Queue, wanted: Unwanted, isReviving: boolean): Promise<Result<Taken, Refusal>> {
    const term = this.#parts.replica.leadership.term();
    this.reviving += Number(isReviving);
    return term.outcomeOf(this.#take(queue, wanted, isReviving, term)).finally(() => {
      this.reviving -= Number(isReviving);
    });
  }

  async #take(
    queue: Queue,
    { key, place, max }: Unwanted,
    isReviving: boolean,
    term: Term,
  ): Promise<Result<Taken, Refusal>> {
    const { replica, changes, read } = this.#parts;
    const { state, gate, writes } = replica;
    const taken = { count: 0, more: false };
    // Jobs that die from now on stay, and come last for the next request, so that those which still fail starve no others.
    const jobs = place
      ? [queue.dead.find(place.partition, place.offset)].filter((job) => job !== undefined)
      : queue.dead.all().sort((one, other) => newestFirst(other, one));
    // Those that one request takes keep the order of their keys.
    const first = jobs
      .splice(0, key ? Infinity : max)
      .sort((one, other) => one.offset - other.offset);
    const needsKey = key !== undefined || (isReviving && queue.settings.isOrderedByKey);
    for (const [i, job] of [...first, ...jobs].entries()) {
      const { partition, offset } = job;
      if (i % this.#tuning.queueStepJobsMax === 0) await term.settled();
      const record = needsKey
        ? await term.after(readRecord(read, queue.topicId, partition, offset))
        : { key: undefined };
      const topic = state.queues.byId(queue.id) === queue ? state.byId(queue.topicId) : undefined;
      if (gate.refusal !== undefined || topic === undefined || topic.isBeingDeleted)
        return fail(gate.refusal ?? noSuchQueue(queue.topicName, queue.group));
      if (record === undefined || offset < (topic.startOffset[partition] ?? 0)) continue;
      const isWanted = !key || (record.key !== undefined && Buffer.compare(key, record.key) === 0);
      if (!isWanted || this.#find(queue, job) !== job) continue;
      taken.more = taken.count === max;
      if (taken.more) break;
      if (isReviving && changes.roomFor(queue) === 0) return fail(QUEUES_FULL);
      writes.together(REMOVAL_RESERVED_BYTES + MESSAGE_HELD_BYTES, () => {
        this.#release(queue, job);
        if (isReviving) changes.revive(queue, job, keyHashOf(queue, record.key));
        else changes.totals.of(queue).discarded += 1;
      });
      taken.count += 1;
    }
    await term.settled();
    return succeed(taken);
  }
}
