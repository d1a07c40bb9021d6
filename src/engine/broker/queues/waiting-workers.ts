// The workers that ask a work queue for jobs, on the leader. They wait in FIFO order, and only
// `serve` gives them jobs. A worker that names several queues waits at each.
//
// A request never takes jobs by itself. `join` puts it in line and wakes the queue, so that a new
// request cannot overtake a waiting one. For each worker, `serve` then takes these steps:
//
// 1. It asks the worker's queues in their order, up to what the rate and the limit of leases allow.
// 2. It stops at a queue that is about to have a job (`blocking`), as during a disk read, because a
//    queue of lower priority must not overtake it.
// 3. If any job was leased, it takes the worker out of all lines, and answers when the entry is
//    applied.
// 4. Otherwise it arranges the next wake-up: a time, or the end of a read. A request that does not
//    wait gets its empty reply only when all its queues are `empty`.
//
// A worker is answered once, since each answer first takes it out of all its lines.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { LeasedMessage } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { HandOut } from "./hand-out.ts";
import type { Stop } from "./job-choice.ts";
import type { LeaseGrace } from "./lease-grace.ts";
import { type MergeSearch, mergeSearch } from "./merging.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { Rates } from "./rates.ts";
import type { Wakeups } from "./wakeups.ts";

/** Names a work queue. */
export interface QueueName {
  readonly topic: string;
  readonly group: string;
}

/** A worker's request to lease jobs from a work queue. */
export interface LeaseRequest extends QueueName {
  /** Other queues, which fill the rest of the reply in this order. */
  readonly later?: readonly QueueName[] | undefined;
  readonly limit: number;
  /** Duration of the lease in milliseconds. If undefined, the queue's default applies. */
  readonly leaseMs: number | undefined;
  /** Whether the lease request waits for a job (long poll) when the work queue has none. */
  readonly isWaiting: boolean;
}

/** What a worker gets from one queue. */
export interface Portion {
  readonly topicId: number;
  readonly messages: readonly LeasedMessage[];
  /** How many more the queue's rate allows now; undefined without a rate, and in a pause. */
  readonly rateLeft?: number | undefined;
}

/** The result of a lease request, with a portion for each of its queues. */
export type Leased = Result<Portion & { readonly later: readonly Portion[] }, Refusal>;

/** A worker whose lease request waits for jobs. */
interface Worker {
  readonly request: LeaseRequest;
  readonly queues: readonly Queue[];
  readonly resolve: (leased: Leased) => void;
  readonly reject: (error: unknown) => void;
  /** Number of disk reads for which the request may still wait although it could get some jobs at once. */
  readsLeft: number;
  /** Whether all its queues were empty when it last asked, so that only their own events concern it. */
  isIdle?: boolean;
  /** Set while it waits for a merge in a queue. */
  merge?: { readonly queue: Queue; readonly search: MergeSearch } | undefined;
}

/**
 * Why a queue has no job for a worker. It is `empty`, or `changing` and may have one after that, or `blocking`: about to find one,
 * which later queues must not overtake. In the last two cases an event follows.
 */
type Lack = "empty" | "changing" | "blocking";

const LACKS: Readonly<Record<Stop["kind"], Lack>> = {
  preparing: "blocking",
  tracking: "blocking",
  reading: "blocking",
  scanning: "blocking",
  downloading: "changing",
  changed: "changing",
  stalled: "empty",
  empty: "empty",
};

interface Dependencies {
  readonly replica: Replica;
  readonly wakeups: Wakeups;
  readonly handOut: HandOut;
  readonly changes: QueueChanges;
  readonly grace: LeaseGrace;
  /** See `rereading.ts`. */
  readonly rereading: { holds(queue: Queue): boolean };
}

/** The waiting workers of all work queues. */
export class WaitingWorkers {
  readonly #replica: Replica;
  readonly #wakeups: Wakeups;
  readonly #handOut: HandOut;
  readonly #changes: QueueChanges;
  readonly #grace: LeaseGrace;
  readonly #rereading: Dependencies["rereading"];
  readonly #tuning: BrokerTuning;
  readonly #rates: Rates;
  /** The workers of each queue that has any, the first to come first. */
  readonly #workers = new Map<Queue, Set<Worker>>();

  constructor(
    { replica, wakeups, handOut, changes, grace, rereading }: Dependencies,
    tuning: BrokerTuning,
  ) {
    this.#rereading = rereading;
    this.#changes = changes;
    this.#grace = grace;
    this.#replica = replica;
    this.#wakeups = wakeups;
    this.#handOut = handOut;
    this.#rates = new Rates(replica);
    this.#tuning = tuning;
  }

  /** Number of jobs that a queue's rate, pause and limit of leases let it lease now. */
  allowed(queue: Queue): number {
    return Math.min(this.#rates.allowed(queue), this.#changes.leasesLeft(queue));
  }

  get isAnyWaiting(): boolean {
    return this.#workers.size > 0;
  }

  /** Number of workers that wait for jobs of a queue. */
  sizeOf(queue: Queue): number {
    return this.#workers.get(queue)?.size ?? 0;
  }

  /** Puts a worker behind the others at each of its queues. `leave` ends its wait with no job. */
  join(
    queues: readonly [Queue, ...Queue[]],
    request: LeaseRequest,
  ): { readonly leased: Promise<Leased>; readonly leave: () => void } {
    const { promise: leased, resolve, reject } = Promise.withResolvers<Leased>();
    const worker = { request, queues, resolve, reject, readsLeft: this.#tuning.queueReadsMax };
    for (const queue of queues)
      this.#workers.getOrInsertComputed(queue, () => new Set()).add(worker);
    this.#wakeups.wake(queues[0]);
    const leave = (): void => {
      if (this.#remove(worker)) resolve(this.#reply(worker, []));
    };
    return { leased, leave };
  }

  /** Leases jobs to a queue's workers, and arranges the event after which the others may get some. */
  serve(queue: Queue): void {
    const waiting = this.#workers.get(queue);
    if (waiting === undefined) return;
    /** A queue that had nothing for one worker is not asked for the next. */
    const lacks = new Map<Queue, Lack>();
    for (const worker of waiting)
      if (!worker.isIdle || !lacks.has(queue)) this.#serve(worker, lacks);
  }

  #serve(worker: Worker, lacks: Map<Queue, Lack>): void {
    const { state, gate } = this.#replica;
    const portions: (readonly LeasedMessage[])[] = [];
    const gone = worker.queues.find(
      (one) =>
        state.queues.byId(one.id) !== one || state.byId(one.topicId)?.isBeingDeleted !== false,
    );
    const refusal = gate.refusal ?? (gone && noSuchQueue(gone.topicName, gone.group));
    if (refusal !== undefined) {
      if (this.#remove(worker)) worker.resolve(fail(refusal));
      return;
    }
    let left = worker.request.limit;
    let isEmpty = true;
    for (const queue of worker.queues) {
      const got = lacks.get(queue) ?? this.#ask(worker, queue, left);
      if (typeof got === "string") lacks.set(queue, got);
      portions.push(typeof got === "string" ? [] : got.messages);
      left -= portions.at(-1)?.length ?? 0;
      isEmpty &&= got === "empty";
      if (got === "blocking" || left === 0 || (typeof got !== "string" && got.blocksLater)) break;
    }
    worker.isIdle = isEmpty;
    if (left < worker.request.limit) this.#grant(worker, portions);
    else if (isEmpty && !worker.request.isWaiting && this.#remove(worker))
      worker.resolve(this.#reply(worker, []));
  }

  #ask(
    worker: Worker,
    queue: Queue,
    wanted: number,
  ): Lack | { readonly messages: readonly LeasedMessage[]; readonly blocksLater: boolean } {
    if (this.#grace.isOwed(queue)) return "blocking";
    const { state, writes } = this.#replica;
    const topic = state.byId(queue.topicId) as Topic;
    const { leaseMs = queue.settings.leaseMs } = worker.request;
    const limit = Math.min(wanted, this.allowed(queue));
    const known = worker.merge?.queue === queue ? worker.merge.search : undefined;
    if (known !== undefined) worker.merge = undefined;
    if (limit === 0) {
      // The rate goes by the monotonic clock, and the log's clock may run at half its speed.
      const waitMs = this.#rates.allowed(queue) === 0 ? this.#rates.waitMs(queue) / 2 : Infinity;
      this.#wakeups.wakeAt(queue, Math.min(writes.entryMs + waitMs, queue.tracked.nextMoveMs));
      return "empty";
    }
    if (this.#rereading.holds(queue)) return "changing";
    // Most queues that a worker of tasks names have no job at all.
    const isBare = queue.tracked.size === 0 && !this.#changes.isFreeing(queue);
    if (isBare && topic.reservedOffset.every((end, partition) => queue.nextOf(partition) >= end))
      return "empty";
    if (known === undefined && this.#prefetch(queue, topic, worker)) return "blocking";
    const merge = queue.settings.isCoalescing && (known ?? mergeSearch(topic));
    const attempt = this.#handOut.lease(queue, topic, { limit, merge }, leaseMs);
    const { kind } = attempt.kind === "leased" ? attempt.stop : attempt;
    const lack = this.#changes.isFreeing(queue) ? "blocking" : LACKS[kind];
    if (attempt.kind === "leased") {
      this.#rates.count(queue, attempt.messages.length);
      return { messages: attempt.messages, blocksLater: lack === "blocking" };
    }
    if (merge && (kind === "preparing" || kind === "tracking"))
      worker.merge = { queue, search: merge };
    this.#wakeAfter(attempt, queue, worker);
    return lack;
  }

  /** Arranges the event after which a queue that had no job is asked again. An entry of the queue is such an event by itself. */
  #wakeAfter(stop: Stop, queue: Queue, worker: Worker): void {
    const wakeups = this.#wakeups;
    const reading = "reading" in stop ? stop.reading : undefined;
    // A job that waits for its own read is due already, and would wake the queue without end.
    if (stop.kind !== "preparing" || reading === undefined)
      wakeups.wakeAt(queue, queue.tracked.nextReadyMs);
    if (stop.kind === "empty" || stop.kind === "changed") return;
    if (stop.kind === "tracking") wakeups.wake(queue);
    wakeups.retryLater(queue);
    if (reading !== undefined) this.#await(queue, worker, reading);
  }

  /** Refuses all workers if this node takes no writes now. */
  refuseIfClosed(): void {
    const refusal = this.#workers.size > 0 ? this.#replica.gate.refusal : undefined;
    if (refusal !== undefined) for (const queue of this.#workers.keys()) this.serve(queue);
  }

  /** Answers a worker once the entry with its leases is applied. */
  #grant(worker: Worker, portions: readonly (readonly LeasedMessage[])[]): void {
    const { callbacks, writes } = this.#replica;
    this.#remove(worker);
    const reply = this.#reply(worker, portions);
    callbacks.add(
      writes.openIndex,
      () => worker.resolve(reply),
      (lost) => worker.resolve(fail(lost)),
    );
  }

  /** Starts a disk read that fills a worker's request, one partition at a time, and wakes the queue after it. Returns whether it did. */
  #prefetch(queue: Queue, topic: Topic, worker: Worker): boolean {
    const { limit } = worker.request;
    const reading =
      worker.readsLeft > 0 && limit > 1 ? this.#handOut.prefetch(queue, topic, limit) : undefined;
    if (reading === undefined) return false;
    worker.readsLeft -= 1;
    // Other partitions may have jobs. The worker gets the error only if they have none.
    const failed = (): void => {
      worker.readsLeft = 0;
    };
    void reading.catch(failed).then(() => this.#wakeups.wake(queue));
    return true;
  }

  /** Wakes a queue after the read for which its first worker waits. If the read fails, that worker gets the error. */
  #await(queue: Queue, first: Worker, reading: Promise<void>): void {
    const failed = (error: unknown): void => {
      // The workers behind the first would each wait for the bucket as long again.
      for (const worker of error instanceof ColdFailure
        ? (this.#workers.get(queue) ?? [])
        : [first])
        if (this.#remove(worker)) worker.reject(error);
    };
    void reading.catch(failed).then(() => this.#wakeups.wake(queue));
  }

  #reply({ queues }: Worker, portions: readonly (readonly LeasedMessage[])[]): Leased {
    const [first, ...later] = queues.map((queue, i) => ({
      topicId: queue.topicId,
      messages: portions[i] ?? [],
      rateLeft: this.#rates.left(queue),
    }));
    return succeed({ ...(first as Portion), later });
  }

  /** Returns false if the worker has been answered already. */
  #remove(worker: Worker): boolean {
    for (const queue of worker.queues) {
      const waiting = this.#workers.get(queue);
      if (waiting?.delete(worker) !== true) return false;
      if (waiting.size === 0) this.#workers.delete(queue);
    }
    return true;
  }
}

/** The refusal of a request for a group that is not a work queue. */
export const noSuchQueue = (topic: string, group: string): Refusal =>
  refuse(
    "not_found",
    `Group ${group} of topic ${topic} is not a work queue: create one with PUT /broker/groups/${topic}/${group}`,
  );
