// Keeps the dead jobs of a work queue that has no dead-letter topic.
//
// Such a job is a row of the replicated state, with its failure, and its record stays in the topic.
// `keep` adds the row in the entry that settles the job. A row is removed in three ways:
//
// - `take` discards it, or gives the job back to its queue (a redrive).
// - `sweep` removes it when its record has been deleted.
// - `tick` removes a queue's oldest rows when all queues together exceed the limit. `dead-limit.ts`
//   chooses the queues.
//
// A job never waits for space to die, so the limit can be exceeded until the next tick. When the
// stored reasons reach their own limit, new ones are cut shorter. Each removal lowers the queue's
// count of dead jobs in the same entry, and `#removed` hides the row until that entry is applied,
// so that no row is removed twice.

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
import { FEATURE_LEVEL_MIN } from "../../../base/model/features.ts";
import { type JobFailure, REASON_CHARS_MAX, type TrackedJob } from "../../../base/model/queue.ts";
import {
  MESSAGE_HELD_BYTES,
  MESSAGE_SETTLED_BYTES,
  QUEUE_ADVANCED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import { RESERVED_PART, type SharedLimit, type Shares } from "../../../base/model/shares.ts";
import type { Pending, Replica, Term } from "../../replica/mod.ts";
import { type Budget, newestFirst, type Queue } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import { partsByName } from "../owned.ts";
import type { BrokerTuning } from "../tuning.ts";
import { firstToForget, takeSurplus, useByTenant } from "./dead-limit.ts";
import type { Unwanted } from "./discard.ts";
import { QUEUES_FULL, type QueueChanges } from "./queue-changes.ts";
import { type ReadRecords, readRecord } from "./record-range.ts";
import { keyHashOf } from "./unread-record.ts";
import { noSuchQueue } from "./waiting-workers.ts";

interface Dependencies {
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

/** How many dead jobs all queues keep, and how many they may. */
export interface DeadLimit {
  /** Set if other owners of the memory may soon lower the limit. */
  readonly isExposed?: boolean;
  readonly used: number;
  readonly max: number;
}

const REMOVAL_RESERVED_BYTES = DEAD_JOB_BYTES + QUEUE_ADVANCED_BYTES;

/** The dead jobs that queues keep, on the leader. */
export class KeptJobs {
  /** Number of redrives that are running. */
  reviving = 0;
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  readonly #limit: SharedLimit;
  /** The characters of the dead jobs that unapplied entries add, as weights. */
  readonly #addedChars: Pending<true>;
  /** The dead jobs that unapplied entries remove, each with its queue. */
  readonly #removed: Pending<Queue>;
  /** Set until this node's first tick as the leader, if it has opened the log of an early release. */
  #needsRecount: boolean;
  /** The most dead jobs that may stay. A log of 0.6.0 can have the tenants' reserves on top of the limit, and loses none by an upgrade. */
  #allowed = 0;
  #firstToForget: { readonly index: number; readonly queues: ReadonlySet<Queue> } | undefined;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    const { replica, shares } = deps;
    const { state, leadership } = replica;
    this.#deps = deps;
    this.#tuning = tuning;
    this.#needsRecount = state.featureLevel < FEATURE_LEVEL_MIN;
    leadership.onBegin(() => {
      const reserves = Math.floor(tuning.deadJobsMax * RESERVED_PART);
      this.#allowed = Math.min(state.queues.dead.size, tuning.deadJobsMax + reserves);
    });
    this.#addedChars = leadership.pending();
    this.#removed = leadership.pending();
    this.#limit = shares.limit({
      name: "dead_jobs",
      max: tuning.deadJobsMax,
      total: () => state.queues.dead.size,
      bytes: () => state.queues.deadBytes,
      parts: partsByName(
        shares,
        () => replica.appliedIndex,
        () => Array.from(state.queues.all(), ({ topicName, dead }) => [topicName, dead.size]),
      ),
    });
  }

  /** Settles a job as dead, and keeps it in the same entry. */
  keep(queue: Queue, job: TrackedJob, whole: JobFailure): void {
    const { replica, changes } = this.#deps;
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
    const bytes = MESSAGE_SETTLED_BYTES + 2 * QUEUE_ADVANCED_BYTES + DEAD_JOB_BYTES + 3 * chars;
    writes.together(bytes, () => {
      changes.settle(queue, job, SETTLED.dead);
      const dead = { ...job, timeMs: batcher.timestampMs, reason, stackTrace };
      batcher.addCommand((writer) => putCommand(writer, deadJobKept(queue, dead)));
      this.#addedChars.set("", true, writes.openIndex, chars);
    });
  }

  /** The limit, if it is near and this queue would be the first of its tenant to forget jobs. Every node knows it. */
  limitNear(queue: Queue): DeadLimit | undefined {
    const { replica, shares } = this.#deps;
    const { state, appliedIndex: index } = replica;
    const [used, max] = [state.queues.dead.size, this.#limit.max];
    // Other owners can take the last memory at once, and leave only the reserve.
    const isExposed = shares.pool.isFilling && used >= this.#limit.allowance.unit;
    const isNear = isExposed || used >= max * this.#tuning.deadJobsWarnedPart;
    if (queue.dead.size === 0 || !isNear) return undefined;
    if (this.#firstToForget?.index !== index) {
      const tenants = useByTenant(state.queues.all(), shares, ({ dead }) => dead.size);
      this.#firstToForget = { index, queues: firstToForget(tenants, this.#limit.reserve) };
    }
    return this.#firstToForget.queues.has(queue)
      ? { used, max, ...(isExposed && { isExposed }) }
      : undefined;
  }

  /** Forgets the jobs beyond the limit, and corrects the counts that an older version has left. */
  tick(): void {
    if (this.#deps.replica.gate.refusal !== undefined) return;
    this.#forgetSurplus();
    if (this.#needsRecount)
      for (const queue of this.#deps.replica.state.queues.all()) this.#recount(queue);
    this.#needsRecount = false;
  }

  /** It has no budget, so that it keeps up with any rate of deaths. The surplus is what has died since the last tick. */
  #forgetSurplus(): void {
    const { replica, shares } = this.#deps;
    const { queues } = replica.state;
    const total = queues.dead.size - this.#removed.size;
    this.#allowed = Math.max(this.#tuning.deadJobsMax, Math.min(this.#allowed, total));
    const surplus = total - Math.min(this.#allowed, this.#limit.allowance.max);
    if (surplus <= 0) return;
    const removed = Map.groupBy(this.#removed.keys(), (name) => this.#removed.get(name));
    const sizeOf = (queue: Queue): number => queue.dead.size - (removed.get(queue)?.length ?? 0);
    const tenants = useByTenant(queues.all(), shares, sizeOf);
    for (const [queue, count] of takeSurplus(tenants, surplus, this.#limit.reserve)) {
      const jobs = queue.dead.oldestFirst().filter((job) => this.#find(queue, job) === job);
      for (const job of jobs.take(count).toArray()) this.#forget(queue, job);
    }
  }

  /**
   * Without a dead-letter topic, only kept jobs count as dead. The stored count may include jobs that an older version has
   * forgotten, which would count again once the queue gets such a topic.
   */
  #recount(queue: Queue): void {
    const { state, writes } = this.#deps.replica;
    if (queue.settings.deadLetter !== "") return;
    const partitions = state.byId(queue.topicId)?.partitions ?? 0;
    for (let partition = 0; partition < partitions; partition++) {
      const { deadCount, redrivenCount } = queue.positionOf(partition);
      const excess = deadCount - redrivenCount - queue.dead.sizeOf(partition);
      if (excess <= 0) continue;
      writes.together(QUEUE_ADVANCED_BYTES, () => this.#uncount(queue, partition, excess));
    }
  }

  #find(queue: Queue, { partition, offset }: PartitionOffset): DeadJob | undefined {
    const isRemoved = this.#removed.get(`${queue.id} ${partition} ${offset}`);
    return isRemoved ? undefined : queue.dead.find(partition, offset);
  }

  /** Removes a job, and takes it out of its queue's count of dead jobs. */
  #release(queue: Queue, place: PartitionOffset): void {
    const { batcher, openIndex } = this.#deps.replica.writes;
    batcher.addCommand((writer) => putCommand(writer, deadJobRemoved(queue, place)));
    this.#removed.set(`${queue.id} ${place.partition} ${place.offset}`, queue, openIndex);
    this.#uncount(queue, place.partition, 1);
  }

  /** Lowers a partition's count of dead jobs, but not below 0. */
  #uncount(queue: Queue, partition: number, by: number): void {
    const { changes } = this.#deps;
    const { deadCount, redrivenCount } = changes.positionOf(queue, partition);
    changes.count(queue, partition, "redrivenCount", Math.min(by, deadCount - redrivenCount));
  }

  #forget(queue: Queue, job: DeadJob): void {
    this.#deps.replica.writes.together(REMOVAL_RESERVED_BYTES, () => this.#release(queue, job));
    this.#deps.changes.totals.of(queue).forgotten += 1;
  }

  /** Removes the jobs of a partition whose records are deleted, and with them their reasons. Returns whether none is left. */
  sweep(queue: Queue, partition: number, floor: number, budget: Budget): boolean {
    if (queue.dead.size === 0) return true;
    const offsets = queue.dead.offsetsOf(partition);
    const oldest = offsets.oldest(budget);
    for (let at = oldest; at < floor && budget.left > 0; at = offsets.seek(at + 1, floor, budget)) {
      const job = this.#find(queue, { partition, offset: at });
      budget.left -= 8;
      if (job !== undefined) this.#forget(queue, job);
    }
    return oldest >= floor;
  }

  /** Discards dead jobs, or gives them back to their queue. If it fails, the earlier ones stay taken. */
  take(queue: Queue, wanted: Unwanted, isReviving: boolean): Promise<Result<Taken, Refusal>> {
    const term = this.#deps.replica.leadership.term();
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
    const { replica, changes, read } = this.#deps;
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
      if (isReviving && changes.capacityFor(queue) === 0) return fail(QUEUES_FULL);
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
