// The pause after failed requests to a bucket, and the report of work that keeps failing.

import type { BucketDependencies, BucketWork } from "./dependencies.ts";
import { BucketError } from "./port.ts";

/** Work is reported as failing after this many failures in a row. */
const FAILURES_REPORTED = 3;

type Dependencies = Pick<BucketDependencies, "replica" | "tuning" | "random" | "status">;

/** A pause that doubles with each failure, with jitter. */
export class Backoff {
  readonly #deps: Dependencies;
  readonly #work: BucketWork | undefined;
  #failures = 0;
  #untilMs = 0;

  constructor(deps: Dependencies, work?: BucketWork) {
    this.#work = work;
    this.#deps = deps;
  }

  /** Whether the next attempt may begin. */
  get isOver(): boolean {
    return this.#failures === 0 || this.#deps.replica.clock.monotonicMs() >= this.#untilMs;
  }

  /** Whether the failures are more than a passing fault. */
  get isFailing(): boolean {
    return this.#failures >= FAILURES_REPORTED;
  }

  /** @param error What to report. */
  failed(error?: Error): void {
    const { replica, tuning, random, status } = this.#deps;
    const pauseMs = Math.min(tuning.backoffMsMax, tuning.backoffMsMin * 2 ** this.#failures++);
    this.#untilMs = replica.clock.monotonicMs() + (pauseMs * (1 + random())) / 2;
    if (this.#work === undefined || error === undefined || !this.isFailing) return;
    const code = error instanceof BucketError ? error.code : "";
    status.failures.set(this.#work, { message: error.message, code });
  }

  succeeded(): void {
    this.#failures = 0;
    if (this.#work !== undefined) this.#deps.status.failures.delete(this.#work);
  }
}
