// The workers that ask a work queue for messages, on the leader. They wait in FIFO order; a new message wakes only the first one.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { ColdFailure, isColdWait } from "../../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { LeasedMessage } from "../../../base/model/queue.ts";
import { type Replica, topicRecordsKey } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { HandOut } from "./hand-out.ts";
import { Rates } from "./rates.ts";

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

/** The workers that wait for messages of one work queue, in FIFO order. */
interface Line {
  readonly workers: Set<Worker>;
  /** Cancels the work queue's wait for new records in its topic. */
  unwatch: (() => void) | undefined;
}

/** The waiting workers of all work queues. */
export class WorkerLines {
  readonly #replica: Replica;
  readonly #handOut: HandOut;
  readonly #tuning: BrokerTuning;
  readonly #rates: Rates;
  readonly #lines = new Map<number, Line>();

  constructor(replica: Replica, handOut: HandOut, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#handOut = handOut;
    this.#rates = new Rates(replica);
    this.#tuning = tuning;
  }

  /** Number of messages that a queue's rate and pause let it lease now. */
  allowed(queue: Queue): number {
    return this.#rates.allowed(queue);
  }

  /** Number of workers that wait for messages of a queue. */
  sizeOf({ id }: Queue): number {
    return this.#lines.get(id)?.workers.size ?? 0;
  }

  /** Puts a worker at the end of a queue's line. `leave` ends its wait with no message. */
  join(
    queue: Queue,
    request: LeaseRequest,
  ): { readonly leased: Promise<Leased>; readonly leave: () => void } {
    const { id } = queue;
    const { promise: leased, resolve, reject } = Promise.withResolvers<Leased>();
    const worker = { request, resolve, reject, readsLeft: this.#tuning.queueReadsMax };
    const line = this.#lines.get(id) ?? { workers: new Set(), unwatch: undefined };
    this.#lines.set(id, line);
    line.workers.add(worker);
    this.serve(id);
    const leave = (): void => {
      if (!line.workers.delete(worker)) return;
      resolve(succeed({ topicId: 0, messages: [], rateLeft: this.#rates.left(queue) }));
      this.#close(id, line);
    };
    return { leased, leave };
  }

  /** Serves the waiting workers of every queue. */
  serveAll(): void {
    for (const queueId of [...this.#lines.keys()]) this.serve(queueId);
  }

  /** Leases available messages to a queue's waiting workers, in FIFO order. */
  serve(queueId: number): void {
    const line = this.#lines.get(queueId);
    if (line === undefined) return;
    const { state, callbacks } = this.#replica;
    const queue = state.queues.byId(queueId);
    const topic = queue === undefined ? undefined : state.byId(queue.topicId);
    const gate = this.#replica.gate.refusal;
    for (const worker of line.workers) {
      const { request, resolve } = worker;
      const refusal =
        gate ??
        (queue === undefined || topic === undefined || topic.isBeingDeleted
          ? noSuchQueue(request.topic, request.group)
          : undefined);
      if (refusal !== undefined || queue === undefined || topic === undefined) {
        line.workers.delete(worker);
        resolve(fail(refusal ?? noSuchQueue(request.topic, request.group)));
        continue;
      }
      const limit = Math.min(request.limit, this.#rates.allowed(queue));
      // The workers that wait are served again at each tick.
      if (limit === 0) this.#answerImpatient(queue, line);
      if (limit === 0 || this.#readsFirst(queue, topic, worker)) break;
      const leaseMs = request.leaseMs ?? queue.settings.leaseMs;
      const handed = this.#handOut.lease(queue, topic, limit, leaseMs);
      const { messages, isChanged, reading } = handed;
      if (messages.length > 0) {
        this.#rates.count(queue, messages.length);
        line.workers.delete(worker);
        const answer = succeed({ topicId: topic.id, messages, rateLeft: this.#rates.left(queue) });
        callbacks.add(
          this.#replica.writes.openIndex,
          () => resolve(answer),
          (lost) => resolve(fail(lost)),
        );
        continue;
      }
      const again = (): void => this.serve(queueId);
      // The work queue may have more messages to lease. Try again once its next records are read from disk, or its delayed messages are logged.
      if (reading !== undefined) {
        if (isColdWait(reading)) this.#watch(queue, line);
        reading.then(again, (error: unknown) => {
          // The workers behind the first would each wait for the bucket as long again.
          for (const failed of error instanceof ColdFailure ? line.workers : [worker])
            if (line.workers.delete(failed)) failed.reject(error);
          again();
        });
        // The entry may make messages of other partitions available.
        if (isChanged && isColdWait(reading))
          callbacks.add(this.#replica.writes.openIndex, again, again);
      } else if (isChanged) callbacks.add(this.#replica.writes.openIndex, again, again);
      else this.#wait(queue, line);
      break;
    }
    this.#close(queueId, line);
  }

  /** Starts a disk read that fills a worker's request, one partition at a time, and serves the queue after it. Returns whether it did. */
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
    void reading.catch(failed).then(() => this.serve(queue.id));
    return true;
  }

  /** Handles a work queue without available messages: long-polling workers wait for new records, and the others get an empty reply. */
  #wait(queue: Queue, line: Line): void {
    this.#answerImpatient(queue, line);
    if (line.workers.size > 0) this.#watch(queue, line);
  }

  #answerImpatient(queue: Queue, line: Line): void {
    for (const worker of line.workers) {
      if (worker.request.isWaiting) continue;
      line.workers.delete(worker);
      worker.resolve(
        succeed({ topicId: queue.topicId, messages: [], rateLeft: this.#rates.left(queue) }),
      );
    }
  }

  /** Watches a work queue's topic, and leases messages to the waiting workers when new records arrive. */
  #watch(queue: Queue, line: Line): void {
    if (line.unwatch !== undefined) return;
    line.unwatch = this.#replica.readers.add(topicRecordsKey(queue.topicId), 0, () => {
      line.unwatch = undefined;
      this.serve(queue.id);
    });
  }

  #close(queueId: number, line: Line): void {
    if (line.workers.size > 0) return;
    line.unwatch?.();
    this.#lines.delete(queueId);
  }
}

/** The refusal of a request for a group that is not a work queue. */
export const noSuchQueue = (topic: string, group: string): Refusal =>
  refuse(
    "not_found",
    `Group ${group} of topic ${topic} is not a work queue: create one with PUT /broker/groups/${topic}/${group}`,
  );
