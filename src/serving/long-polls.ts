// Long polls: a request waits until there is data, the wait times out, the client disconnects, or the node stops.

import { limits } from "../config/mod.ts";
import { fail, type Result, succeed } from "../lib/result.ts";
import { type Refusal, refuse } from "../model/errors.ts";
import type { Alarms } from "./alarms.ts";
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
  /** Number of waiting long polls. */
  polls = 0;
  readonly #alarms: Alarms;
  readonly #lifecycle: Lifecycle;

  constructor(alarms: Alarms, lifecycle: Lifecycle) {
    this.#alarms = alarms;
    this.#lifecycle = lifecycle;
  }

  /** The refusal when too many requests already wait for records; undefined when another may. */
  get refusal(): Refusal | undefined {
    if (this.streams + this.polls < limits.TAIL_READERS_MAX) return undefined;
    return refuse("overloaded", `More than ${limits.TAIL_READERS_MAX} readers wait for records`);
  }

  /**
   * Long poll: waits until there may be new data, the wait times out, the client disconnects, or the node stops.
   * @param subscribe Asks the broker to call `wake`, and returns a function that cancels the call.
   */
  wait(
    signal: AbortSignal,
    waitMs: number,
    subscribe: (wake: () => void) => () => void,
  ): Promise<Result<undefined, Refusal>> {
    const { refusal } = this;
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    if (this.#lifecycle.isStopping) return Promise.resolve(succeed(undefined));
    const { promise, resolve } = Promise.withResolvers<Result<undefined, Refusal>>();
    const ends: (() => void)[] = [];
    const wake = (): void => {
      for (const end of ends.splice(0)) end();
      resolve(succeed(undefined));
    };
    ends.push(this.begin(signal, waitMs, wake), subscribe(wake));
    return promise;
  }

  /**
   * Counts a long poll whose waiting the broker does. Calls `leave` when the wait times out, the client disconnects, or the node stops.
   * @returns a function that must be called once, when the poll is over.
   */
  begin(signal: ClientSignal, waitMs: number, leave: () => void): () => void {
    const ends =
      waitMs > 0 ? [this.#alarms.after(waitMs, leave), this.#lifecycle.onStop(leave)] : [];
    if (signal.aborted) queueMicrotask(leave);
    signal.addEventListener("abort", leave);
    this.polls += 1;
    return () => {
      this.polls -= 1;
      // The signal can outlive the request: Kafka's belongs to the connection.
      signal.removeEventListener("abort", leave);
      for (const end of ends) end();
    };
  }
}
