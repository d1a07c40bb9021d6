// Long polls: a request waits until there is data, the wait times out, the client disconnects, or the node stops.

import { limits } from "../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { Alarms } from "./alarms.ts";
import { Budget, overloaded } from "./budget.ts";
import type { Lifecycle } from "./lifecycle.ts";

/** Tells when a client has disconnected. An `AbortSignal` does, but is slow to create. */
export interface ClientSignal {
  readonly aborted: boolean;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
}

/** Counts and limits the readers that wait for records: long polls and streams. */
export class LongPolls {
  /** Number of open tails (streaming reads). */
  streams = 0;
  readonly #budget: Budget;
  readonly #alarms: Alarms;
  readonly #lifecycle: Lifecycle;

  constructor(alarms: Alarms, lifecycle: Lifecycle, shares: Shares) {
    this.#budget = new Budget(shares, { name: "waiting_readers", max: limits.TAIL_READERS_MAX });
    this.#alarms = alarms;
    this.#lifecycle = lifecycle;
  }

  /** Number of waiting long polls. */
  get polls(): number {
    return this.#budget.total - this.streams;
  }

  /** The refusal when too many requests already wait for records; undefined when another of the scope may. */
  refusalOf(scope: Scope): Refusal | undefined {
    const { limit } = this.#budget;
    if (limit.fits(scope)) return undefined;
    return overloaded(limit, scope, `More than ${limit.table.max} readers wait for records`);
  }

  /** Counts a stream that opens (1) or ends (-1). */
  countStream(scope: Scope, change: 1 | -1): void {
    this.streams += change;
    this.#budget.add(scope, change);
  }

  /**
   * Long poll: waits until there may be new data, the wait times out, the client disconnects, or the node stops.
   * @param subscribe Asks the broker to call `wake`, and returns a function that cancels the call.
   */
  wait(
    scope: Scope,
    signal: AbortSignal,
    waitMs: number,
    subscribe: (wake: () => void) => () => void,
  ): Promise<Result<undefined, Refusal>> {
    const refusal = this.refusalOf(scope);
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    if (this.#lifecycle.isStopping) return Promise.resolve(succeed(undefined));
    const { promise, resolve } = Promise.withResolvers<Result<undefined, Refusal>>();
    const ends: (() => void)[] = [];
    const wake = (): void => {
      for (const end of ends.splice(0)) end();
      resolve(succeed(undefined));
    };
    ends.push(this.begin(scope, signal, waitMs, wake), subscribe(wake));
    return promise;
  }

  /**
   * Counts a long poll whose waiting the broker does. Calls `leave` when the wait times out, the client disconnects, or the node stops.
   * @returns a function that must be called once, when the poll is over.
   */
  begin(scope: Scope, signal: ClientSignal, waitMs: number, leave: () => void): () => void {
    const ends =
      waitMs > 0 ? [this.#alarms.after(waitMs, leave), this.#lifecycle.onStop(leave)] : [];
    if (signal.aborted) queueMicrotask(leave);
    signal.addEventListener("abort", leave);
    this.#budget.add(scope, 1);
    return () => {
      this.#budget.add(scope, -1);
      // The signal can outlive the request: Kafka's belongs to the connection.
      signal.removeEventListener("abort", leave);
      for (const end of ends) end();
    };
  }
}
