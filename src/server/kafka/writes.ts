// The batches of Kafka's producers that wait for the log.

import { limits } from "../../base/config/mod.ts";
import { assert } from "../../base/lib/assert.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { type EncodedBatch, isRepeat, SYNCED } from "../../base/model/produce.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { Budget, type ServingDependencies, type WriteOwner } from "../serving/mod.ts";
import { CODE, codeOf } from "./codes.ts";
import { SubmitQueue } from "./submit-queue.ts";

/** A batch that waits for its outcome. */
export interface WaitingWrite {
  /** When the client gets an answer at the latest, as `performance.now()`. */
  readonly deadlineMs: number;
  /** The first offset once the batch is committed; -1 before. */
  offset: number;
  /** Called once. @param isNew False if an earlier request has stored the batch. */
  end(error: number, isNew: boolean): void;
}

/** Matches the outcomes that the broker reports with the batches that wait for them. */
export class Writes implements WriteOwner {
  readonly submitQueue: SubmitQueue;
  submittedMs = 0;
  readonly #budget: Budget;
  readonly #scopes: Scope[] = [];
  /** By id. `null`: the client has its answer, but the id is free only when the broker has reported on it. */
  readonly #waiting: (WaitingWrite | null | undefined)[] = [];
  readonly #free: number[] = [];
  readonly #ownerBits: number;
  readonly #serving: ServingDependencies;

  /** @param admitWaiting Begins the requests that wait until the log is not behind. */
  constructor(serving: ServingDependencies, admitWaiting: () => void) {
    this.#serving = serving;
    this.#ownerBits = serving.completions.register(this);
    this.#budget = new Budget(serving.shares, {
      name: "kafka_waiting_writes",
      max: limits.WAITERS_MAX,
    });
    this.submitQueue = new SubmitQueue((scope) => this.isBehindFor(scope), admitWaiting);
  }

  get waitingWrites(): number {
    return this.#budget.total;
  }

  /** Whether a scope's producers should wait for the log. A node that does not lead refuses them at once. */
  isBehindFor(scope: Scope): boolean {
    const { liveBroker: broker } = this.#serving;
    if (broker === undefined) return false;
    const isFull = !this.#budget.limit.fits(scope) || broker.isBacklogged;
    return isFull && broker.leaderGate() === undefined;
  }

  /** Passes a write to the broker. Returns its refusal; `end` is then not called. */
  submit(
    scope: Scope,
    write: WaitingWrite,
    broker: Broker,
    batch: EncodedBatch,
  ): Refusal | undefined {
    const id = this.#free.pop() ?? this.#waiting.length;
    this.#waiting[id] = write;
    this.#scopes[id] = scope;
    this.#budget.add(scope, 1);
    const refusal = broker.encoded.produce(this.#ownerBits | id, batch);
    if (refusal === undefined) return undefined;
    this.#take(id);
    this.#release(id);
    return refusal;
  }

  /** Kafka's clients look for the next leader only after an error, and their sequence numbers make a retry safe. */
  isImpatient(): boolean {
    return true;
  }

  produced(
    id: number,
    firstOffset: number,
    _count: number,
    _partition: number,
    _raftIndex: number,
    synced: number,
    duplicate: number,
  ): void {
    const write = this.#waiting[id];
    if (write) write.offset = firstOffset;
    if (synced === SYNCED.later) return;
    this.#end(id, CODE.none, !isRepeat(duplicate));
    this.#release(id);
  }

  refused(id: number, refusal: Refusal): void {
    this.#end(id, codeOf(refusal));
    this.#release(id);
  }

  /** Answers the writes whose deadline is before a time. */
  expire(nowMs: number): void {
    for (let id = 0; id < this.#waiting.length && this.waitingWrites > 0; id++)
      if ((this.#waiting[id]?.deadlineMs ?? Number.NaN) <= nowMs)
        this.#end(id, CODE.requestTimedOut);
  }

  #take(id: number): WaitingWrite | null {
    const write = this.#waiting[id];
    assert(write !== undefined, "A write must be completed only once");
    this.#waiting[id] = null;
    if (write !== null) this.#budget.add(this.#scopes[id] as Scope, -1);
    return write;
  }

  #release(id: number): void {
    this.#waiting[id] = undefined;
    this.#free.push(id);
    this.submitQueue.check();
  }

  #end(id: number, error: number, isNew = true): void {
    const write = this.#take(id);
    // A committed batch is a success, even if fewer nodes have it than the write concern asks for: a retry would double it.
    write?.end(write.offset < 0 ? error : CODE.none, isNew);
  }
}
