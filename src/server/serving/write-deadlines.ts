// Enforces the timeout of writes that do not use the `Waiters` table: changes of topics, offset commits, retention rules,
// cluster changes. Without a quorum, the leader may accept such a write and never commit it; the client then gets a
// `timeout` with an unknown outcome. All waits share one timer.

import { fail, type Result } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Alarms } from "./alarms.ts";

/** The refusal of a write that was submitted and not committed in time. */
export const notConfirmed = (): Refusal =>
  refuse("timeout", "Write was not committed in time: it may still be stored later", {
    outcome: "unknown",
  });

/** Times out writes that are not committed in time. */
export class WriteDeadlines {
  readonly #alarms: Alarms;
  readonly #timeoutMs: number;
  /** One callback per waiting write, which makes it time out. */
  readonly #waits = new Set<() => void>();

  /** @param timeoutMs The default timeout of a write. */
  constructor(alarms: Alarms, timeoutMs: number) {
    this.#alarms = alarms;
    this.#timeoutMs = timeoutMs;
  }

  /** Number of writes whose timeout is running while they wait to be committed. */
  get size(): number {
    return this.#waits.size;
  }

  /** Returns the outcome of `write`, or the error `timeout` with an unknown outcome if `write` takes too long. Rejects when `write` does. */
  bound<T>(
    write: Promise<Result<T, Refusal>>,
    timeoutMs = this.#timeoutMs,
  ): Promise<Result<T, Refusal>> {
    const { promise, resolve, reject } = Promise.withResolvers<Result<T, Refusal>>();
    const giveUp = (): void => {
      end();
      resolve(fail(notConfirmed()));
    };
    const cancel = this.#alarms.after(timeoutMs, giveUp);
    const end = (): void => {
      cancel();
      this.#waits.delete(giveUp);
    };
    this.#waits.add(giveUp);
    write.then(
      (outcome) => {
        end();
        resolve(outcome);
      },
      (error: unknown) => {
        end();
        reject(error);
      },
    );
    return promise;
  }

  /** Times out all waiting writes now, because the node is stopping. */
  endAll(): void {
    for (const giveUp of [...this.#waits]) giveUp();
  }
}
