// Long polls: a request waits until there is data, the wait times out, the client disconnects, or the node stops.

import { type Config, limits } from "../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { Alarms } from "./alarms.ts";
import { Budget, overloaded } from "./budget.ts";
import type { Lifecycle } from "./lifecycle.ts";
import {
  IDLE_CLASSES,
  type PollClass,
  type PollScheduler,
  type ReaderClass,
} from "./poll-scheduler.ts";

/** Tells when a client has disconnected. An `AbortSignal` does, but is slow to create. */
export interface ClientSignal {
  readonly aborted: boolean;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
}

/** Asks the broker to call `wake` once, asynchronously, and returns a function that cancels the call. */
export type Subscribe = (wake: () => void) => () => void;

interface Dependencies {
  readonly alarms: Alarms;
  readonly lifecycle: Lifecycle;
  readonly shares: Shares;
  readonly pollScheduler: PollScheduler;
}

const SETTING = "RF_WAITING_READERS_MAX";

/** Counts and limits the readers that wait for records: long polls and streams. */
export class LongPolls {
  /** Whether the node has few connections left. Set when it can count them. */
  isCrowded: () => boolean = () => false;
  readonly #readers: Budget;
  /** Streams count here too. They get half of the places, so that workers and consumers always have room. */
  readonly #streams: Budget;
  readonly #deps: Dependencies;

  constructor(deps: Dependencies, { waitingReadersMax: max }: Pick<Config, "waitingReadersMax">) {
    this.#deps = deps;
    this.#readers = new Budget(deps.shares, { name: "waiting_readers", max, setting: SETTING });
    const streams = { name: "streams", max: Math.ceil(max / 2), setting: SETTING };
    this.#streams = new Budget(deps.shares, streams);
    deps.shares.pool.count({
      waiting_readers: () => this.#readers.total * limits.WAITING_READER_BYTES,
    });
  }

  /** Number of open tails and watches. */
  get streams(): number {
    return this.#streams.total;
  }

  /** Number of waiting long polls. */
  get polls(): number {
    return this.#readers.total - this.streams;
  }

  /** Whether another request of a scope may wait. */
  hasRoom(scope: Scope): boolean {
    return this.#readers.limit.fits(scope);
  }

  /** The refusal when too many requests already wait for records; undefined when another of the scope may. */
  refusalOf(scope: Scope): Refusal | undefined {
    if (this.hasRoom(scope)) return undefined;
    const { limit } = this.#readers;
    return overloaded(limit, scope, `More than ${limit.table.max} readers wait for records`);
  }

  /** Like `refusalOf`, for a tail or a watch. Open it in the same turn. */
  streamRefusalOf(scope: Scope): Refusal | undefined {
    const { limit } = this.#streams;
    if (this.isCrowded())
      return overloaded(limit, scope, "The node keeps its last connections for other requests");
    const readers = this.#readers.limit;
    if (readers.max < readers.table.max && !readers.fits(scope, 1 + this.streams / 8))
      return overloaded(
        readers,
        scope,
        `${this.streams} tails and watches are open, and the last of ${readers.table.max} places are for other readers`,
      );
    if (limit.fits(scope)) return this.refusalOf(scope);
    return overloaded(limit, scope, `More than ${limit.table.max} tails and watches are open`);
  }

  /** Counts a stream that opens (1) or ends (-1). */
  countStream(scope: Scope, change: 1 | -1): void {
    this.#streams.add(scope, change);
    this.#readers.add(scope, change);
  }

  /** Counts a long poll that begins (1) or ends (-1) its wait in the broker. */
  countPoll(scope: Scope, change: 1 | -1): void {
    this.#readers.add(scope, change);
  }

  /**
   * Long poll: waits until there may be new data, the wait times out, the client disconnects, or the node stops. Resolves in a turn.
   * @param hasRecords Whether it has some already, and waits for more.
   */
  wait(
    scope: Scope,
    signal: ClientSignal,
    waitMs: number,
    subscribe: Subscribe,
    readerClass: ReaderClass = "narrow",
    hasRecords = false,
  ): Promise<Result<undefined, Refusal>> {
    const refusal = this.refusalOf(scope);
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    const { lifecycle, pollScheduler } = this.#deps;
    if (lifecycle.isStopping) return Promise.resolve(succeed(undefined));
    const { promise, resolve } = Promise.withResolvers<Result<undefined, Refusal>>();
    const ends: (() => void)[] = [() => this.countPoll(scope, -1)];
    const leave = (isInTurn: boolean): void => {
      if (ends.length === 0) return;
      for (const end of ends.splice(0)) end();
      if (isInTurn) resolve(succeed(undefined));
      else pollScheduler.enter(readerClass, () => resolve(succeed(undefined)));
    };
    this.countPoll(scope, 1);
    ends.push(
      this.begin(signal, waitMs, leave, hasRecords ? readerClass : IDLE_CLASSES[readerClass]),
      subscribe(() => leave(false)),
    );
    return promise;
  }

  /** Like `wait`, for a request that is no reader, such as one for the leader. It is not counted or refused, and takes no turn. */
  pause(signal: ClientSignal, waitMs: number, subscribe?: Subscribe): Promise<void> {
    if (this.#deps.lifecycle.isStopping) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    const ends: (() => void)[] = [];
    const wake = (): void => {
      for (const end of ends.splice(0)) end();
      resolve();
    };
    // `begin` takes 0 for no limit.
    ends.push(this.begin(signal, Math.max(1, waitMs), wake));
    if (subscribe !== undefined) ends.push(subscribe(wake));
    return promise;
  }

  /**
   * Calls `leave` when a wait times out, its client disconnects, or the node stops.
   * @param readerClass Where a timeout takes its turn, if it does. Thousands can fall into one tick.
   * @returns a function that must be called once, when the wait is over.
   */
  begin(
    signal: ClientSignal,
    waitMs: number,
    leave: (isInTurn: boolean) => void,
    readerClass?: PollClass,
  ): () => void {
    const { alarms, lifecycle, pollScheduler } = this.#deps;
    const leaveNow = (): void => leave(false);
    const expire = (): void => {
      if (readerClass === undefined) leave(false);
      else ends.push(pollScheduler.enter(readerClass, () => leave(true)));
    };
    const ends = waitMs > 0 ? [alarms.after(waitMs, expire), lifecycle.onStop(leaveNow)] : [];
    if (signal.aborted) queueMicrotask(leaveNow);
    signal.addEventListener("abort", leaveNow);
    return () => {
      // The signal can outlive the request: Kafka's belongs to the connection.
      signal.removeEventListener("abort", leaveNow);
      for (const end of ends) end();
    };
  }
}
