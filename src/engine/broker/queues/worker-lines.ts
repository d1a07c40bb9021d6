// The workers that ask a work queue for messages, on the leader. They wait in FIFO order, and only `serve` gives them messages.
// A worker that names several queues stands in the line of each.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { ColdFailure, isColdWait } from "../../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { LeasedMessage } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { HandOut } from "./hand-out.ts";
import type { Turn } from "./merging.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { Rates } from "./rates.ts";
import type { Wakeups } from "./wakeups.ts";

/** Names a work queue. */
export interface QueueName {
  readonly topic: string;
  readonly group: string;
}

/** A worker's request to lease messages from a work queue. */
export interface LeaseRequest extends QueueName {
  /** Other queues, which fill the rest of the reply in this order. */
  readonly later?: readonly QueueName[] | undefined;
  readonly limit: number;
  /** Duration of the lease in milliseconds. If undefined, the queue's default applies. */
  readonly leaseMs: number | undefined;
  /** Whether the lease request waits for a message (long poll) when the work queue has none. */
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

/** A worker whose lease request waits for messages. */
interface Worker {
  readonly request: LeaseRequest;
  readonly queues: readonly Queue[];
  readonly resolve: (leased: Leased) => void;
  readonly reject: (error: unknown) => void;
  /** Number of disk reads for which the request may still wait although it could get some messages at once. */
  readsLeft: number;
  /** Whether all its queues were empty when it last asked, so that only their own events concern it. */
  isIdle?: boolean;
  /** Set while it waits for a merge in a queue. */
  merge?: { readonly queue: Queue; readonly turn: Turn } | undefined;
}

/**
 * Why a queue has no message for a worker. It is `empty`, or `changing` and may have one after that, or `busy` finding one, which
 * later queues must not overtake. In the last two cases an event follows.
 */
type Lack = "empty" | "changing" | "busy";

interface Parts {
  readonly replica: Replica;
  readonly wakeups: Wakeups;
  readonly handOut: HandOut;
  readonly changes: QueueChanges;
}

/** The waiting workers of all work queues. */
export class WorkerLines {
  readonly #replica: Replica;
  readonly #wakeups: Wakeups;
  readonly #handOut: HandOut;
  readonly #changes: QueueChanges;
  readonly #tuning: BrokerTuning;
  readonly #rates: Rates;
  /** The workers of each queue that has any, the first to come first. */
  readonly #lines = new Map<Queue, Set<Worker>>();

  constructor({ replica, wakeups, handOut, changes }: Parts, tuning: BrokerTuning) {
    this.#changes = changes;
    this.#replica = replica;
    this.#wakeups = wakeups;
    this.#handOut = handOut;
    this.#rates = new Rates(replica);
    this.#tuning = tuning;
  }

  /** Number of messages that a queue's rate, pause and limit of leases let it lease now. */
  allowed(queue: Queue): number {
    return Math.min(this.#rates.allowed(queue), this.#changes.leasesLeft(queue));
  }

  /** Number of workers that wait for messages of a queue. */
  sizeOf(queue: Queue): number {
    return this.#lines.get(queue)?.size ?? 0;
  }

  /** Puts a worker at the end of the line of each of its queues. `leave` ends its wait with no message. */
  join(
    queues: readonly [Queue, ...Queue[]],
    request: LeaseRequest,
  ): { readonly leased: Promise<Leased>; readonly leave: () => void } {
    const { promise: leased, resolve, reject } = Promise.withResolvers<Leased>();
    const worker = { request, queues, resolve, reject, readsLeft: this.#tuning.queueReadsMax };
    for (const queue of queues) this.#lines.getOrInsertComputed(queue, () => new Set()).add(worker);
    this.#wakeups.wake(queues[0]);
    const leave = (): void => {
      if (this.#remove(worker)) resolve(this.#reply(worker, []));
    };
    return { leased, leave };
  }

  /** Leases messages to a queue's workers, and arranges the event after which the others may get some. */
  serve(queue: Queue): void {
    const line = this.#lines.get(queue);
    if (line === undefined) return;
    /** A queue that had nothing for one worker is not asked for the next. */
    const lacks = new Map<Queue, Lack>();
    for (const worker of line) if (!worker.isIdle || !lacks.has(queue)) this.#serve(worker, lacks);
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
    let [left, isEmpty] = [worker.request.limit, true];
    for (const queue of worker.queues) {
      const got = lacks.get(queue) ?? this.#ask(worker, queue, left);
      if (typeof got === "string") lacks.set(queue, got);
      portions.push(typeof got === "string" ? [] : got.messages);
      left -= portions.at(-1)?.length ?? 0;
      isEmpty &&= got === "empty";
      if (got === "busy" || left === 0 || (typeof got !== "string" && got.isBusy)) break;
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
  ): Lack | { readonly messages: readonly LeasedMessage[]; readonly isBusy: boolean } {
    const { state, writes } = this.#replica;
    const topic = state.byId(queue.topicId) as Topic;
    const { leaseMs = queue.settings.leaseMs } = worker.request;
    const limit = Math.min(wanted, this.allowed(queue));
    const known = worker.merge?.queue === queue ? worker.merge.turn : undefined;
    if (known !== undefined) worker.merge = undefined;
    if (limit === 0) {
      // The rate goes by the monotonic clock, and the log's clock may run at half its speed.
      const waitMs = this.#rates.allowed(queue) === 0 ? this.#rates.waitMs(queue) / 2 : Infinity;
      this.#wakeups.wakeAt(queue, Math.min(writes.entryMs + waitMs, queue.messages.nextMoveMs));
      return "empty";
    }
    if (known === undefined && this.#readsFirst(queue, topic, worker)) return "busy";
    const turn =
      queue.settings.isCoalescing && (known ?? { ends: [...topic.nextOffset], keys: new Map() });
    const handed = this.#handOut.lease(queue, topic, limit, leaseMs, turn);
    const { messages, reading, isChanged, isBehind, isMerging } = handed;
    const isReading = reading !== undefined && !isColdWait(reading);
    const isBusy =
      isReading || isMerging || (isChanged && isBehind) || this.#changes.isFreeing(queue);
    if (messages.length > 0) {
      this.#rates.count(queue, messages.length);
      return { messages, isBusy };
    }
    if (isMerging && turn) worker.merge = { queue, turn };
    if (!isMerging) this.#wakeups.wakeAt(queue, queue.messages.nextReadyMs);
    // Holding the jobs ahead need not wait for each entry.
    else if (isChanged && reading === undefined) this.#wakeups.wake(queue);
    if (isBehind || isMerging) this.#wakeups.retryLater(queue);
    if (reading !== undefined) this.#await(queue, worker, reading);
    if (isBusy) return "busy";
    return isChanged || reading !== undefined ? "changing" : "empty";
  }

  /** Refuses all workers if this node takes no writes now. */
  refuseIfClosed(): void {
    const refusal = this.#lines.size > 0 ? this.#replica.gate.refusal : undefined;
    if (refusal !== undefined) for (const queue of this.#lines.keys()) this.serve(queue);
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
  #readsFirst(queue: Queue, topic: Topic, worker: Worker): boolean {
    const { limit } = worker.request;
    const reading =
      worker.readsLeft > 0 && limit > 1 ? this.#handOut.readAhead(queue, topic, limit) : undefined;
    if (reading === undefined) return false;
    worker.readsLeft -= 1;
    // Other partitions may have messages. The worker gets the error only if they have none.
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
      for (const worker of error instanceof ColdFailure ? (this.#lines.get(queue) ?? []) : [first])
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
      const line = this.#lines.get(queue);
      if (line?.delete(worker) !== true) return false;
      if (line.size === 0) this.#lines.delete(queue);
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
