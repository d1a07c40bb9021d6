// The workers that ask a work queue for messages, on the leader. They wait in FIFO order, and only `serve` gives them messages.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { LeasedMessage } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { HandOut } from "./hand-out.ts";
import { Rates } from "./rates.ts";
import type { Wakeups } from "./wakeups.ts";

/** A worker's request to lease messages from a work queue. */
export interface LeaseRequest {
  readonly topic: string;
  readonly group: string;
  readonly limit: number;
  /** Duration of the lease in milliseconds. If undefined, the queue's default applies. */
  readonly leaseMs: number | undefined;
  /** Whether the lease request waits for a message (long poll) when the work queue has none. */
  readonly isWaiting: boolean;
}

/** The result of a lease request: the messages that the worker gets, or the reason why it gets none. */
export type Leased = Result<
  {
    readonly topicId: number;
    readonly messages: readonly LeasedMessage[];
    /** How many more the queue's rate allows now; undefined without a rate, and in a pause. */
    readonly rateLeft?: number | undefined;
  },
  Refusal
>;

/** A worker whose lease request waits for messages. */
interface Worker {
  readonly request: LeaseRequest;
  readonly resolve: (leased: Leased) => void;
  readonly reject: (error: unknown) => void;
  /** Number of disk reads for which the request may still wait although it could get some messages at once. */
  readsLeft: number;
}

/** The waiting workers of all work queues. */
export class WorkerLines {
  readonly #replica: Replica;
  readonly #wakeups: Wakeups;
  readonly #handOut: HandOut;
  readonly #tuning: BrokerTuning;
  readonly #rates: Rates;
  /** The workers of each queue that has any, the first to come first. */
  readonly #lines = new Map<Queue, Set<Worker>>();

  constructor(replica: Replica, wakeups: Wakeups, handOut: HandOut, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#wakeups = wakeups;
    this.#handOut = handOut;
    this.#rates = new Rates(replica);
    this.#tuning = tuning;
  }

  /** Number of messages that a queue's rate and pause let it lease now. */
  allowed(queue: Queue): number {
    return this.#rates.allowed(queue);
  }

  /** Number of workers that wait for messages of a queue. */
  sizeOf(queue: Queue): number {
    return this.#lines.get(queue)?.size ?? 0;
  }

  /** Puts a worker at the end of a queue's line. `leave` ends its wait with no message. */
  join(
    queue: Queue,
    request: LeaseRequest,
  ): { readonly leased: Promise<Leased>; readonly leave: () => void } {
    const { promise: leased, resolve, reject } = Promise.withResolvers<Leased>();
    const worker = { request, resolve, reject, readsLeft: this.#tuning.queueReadsMax };
    this.#lines.getOrInsertComputed(queue, () => new Set()).add(worker);
    this.#wakeups.wake(queue);
    const leave = (): void => {
      if (this.#remove(queue, worker)) resolve(this.#reply(queue, []));
    };
    return { leased, leave };
  }

  /** Leases messages to a queue's workers until one gets none, and arranges the event after which that one may get some. */
  serve(queue: Queue): void {
    const line = this.#lines.get(queue);
    if (line === undefined) return;
    const { state, gate, writes } = this.#replica;
    const topic = state.queues.byId(queue.id) === queue ? state.byId(queue.topicId) : undefined;
    if (gate.refusal !== undefined || topic === undefined || topic.isBeingDeleted) {
      this.#refuse(queue, gate.refusal ?? noSuchQueue(queue.topicName, queue.group));
      return;
    }
    for (const worker of line) {
      const { leaseMs = queue.settings.leaseMs, limit: wanted } = worker.request;
      const limit = Math.min(wanted, this.#rates.allowed(queue));
      if (limit === 0) {
        // The rate goes by the monotonic clock, and the log's clock may run at half its speed.
        this.#wakeups.wakeAt(queue, writes.entryMs + this.#rates.waitMs(queue) / 2);
        this.#answerImpatient(queue, line);
        return;
      }
      if (this.#readsFirst(queue, topic, worker)) return;
      const handed = this.#handOut.lease(queue, topic, limit, leaseMs);
      if (handed.messages.length > 0) {
        this.#grant(queue, worker, handed.messages);
        continue;
      }
      this.#wakeups.wakeAt(queue, queue.messages.nextReadyMs);
      if (handed.isBehind) this.#wakeups.retryLater(queue);
      if (handed.reading !== undefined) this.#await(queue, worker, handed.reading);
      // Otherwise the change wakes the queue when it is applied, and may leave a message for this worker.
      else if (!handed.isChanged) this.#answerImpatient(queue, line);
      return;
    }
  }

  /** Refuses all workers if this node takes no writes now. */
  refuseIfClosed(): void {
    const refusal = this.#lines.size > 0 ? this.#replica.gate.refusal : undefined;
    if (refusal !== undefined) for (const queue of this.#lines.keys()) this.#refuse(queue, refusal);
  }

  /** Answers a worker once the entry with its leases is applied. */
  #grant(queue: Queue, worker: Worker, messages: readonly LeasedMessage[]): void {
    const { callbacks, writes } = this.#replica;
    this.#rates.count(queue, messages.length);
    this.#remove(queue, worker);
    const reply = this.#reply(queue, messages);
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
        if (this.#remove(queue, worker)) worker.reject(error);
    };
    void reading.catch(failed).then(() => this.#wakeups.wake(queue));
  }

  /** Gives an empty reply to the workers that do not wait. */
  #answerImpatient(queue: Queue, line: ReadonlySet<Worker>): void {
    for (const worker of line)
      if (!worker.request.isWaiting && this.#remove(queue, worker))
        worker.resolve(this.#reply(queue, []));
  }

  #refuse(queue: Queue, refusal: Refusal): void {
    for (const worker of this.#lines.get(queue) ?? [])
      if (this.#remove(queue, worker)) worker.resolve(fail(refusal));
  }

  #reply(queue: Queue, messages: readonly LeasedMessage[]): Leased {
    return succeed({ topicId: queue.topicId, messages, rateLeft: this.#rates.left(queue) });
  }

  /** Returns false if the worker has been answered already. */
  #remove(queue: Queue, worker: Worker): boolean {
    const line = this.#lines.get(queue);
    if (line?.delete(worker) !== true) return false;
    if (line.size === 0) this.#lines.delete(queue);
    return true;
  }
}

/** The refusal of a request for a group that is not a work queue. */
export const noSuchQueue = (topic: string, group: string): Refusal =>
  refuse(
    "not_found",
    `Group ${group} of topic ${topic} is not a work queue: create one with PUT /broker/groups/${topic}/${group}`,
  );
