// Lets a long task of the leader wait for ticks, so that it never holds the main thread, and ends it when the leadership ends.

import type { Term } from "../../replica/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";

/** The pace of a task in one term. */
export class Pace {
  readonly #deps: Pick<BucketDependencies, "replica" | "tuning">;
  readonly term: Term;
  #waiting: (() => void)[] = [];
  #spentBytes = 0;

  constructor(deps: Pick<BucketDependencies, "replica" | "tuning">) {
    this.#deps = deps;
    this.term = deps.replica.leadership.term();
  }

  tick(): void {
    this.#spentBytes = 0;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const wake of waiting) wake();
  }

  /** Waits for a result. Rejects with `Deposed` if the term is over by then, like all other methods. */
  after<T>(result: T | Promise<T>): Promise<T> {
    return this.term.after(result);
  }

  /** Counts work of the main thread as bytes, and waits for the next tick once there was enough of it. */
  spend(bytes: number): Promise<void> {
    this.#spentBytes += bytes;
    const isEnough = this.#spentBytes >= this.#deps.tuning.packStepBytes;
    return this.after(isEnough ? this.#nextTick() : undefined);
  }

  /** Waits until a time of the monotonic clock. */
  async until(timeMs: number): Promise<void> {
    while (this.#deps.replica.clock.monotonicMs() < timeMs) await this.after(this.#nextTick());
  }

  #nextTick(): Promise<void> | undefined {
    return this.term.isOver ? undefined : new Promise((wake) => this.#waiting.push(wake));
  }
}
