// The pause after failed requests to a bucket, and the report of work that keeps failing.

import type { BucketParts, BucketWork } from "./parts.ts";
import { BucketError } from "./port.ts";

/** Work is reported as failing after this many failures in a row. */
const FAILURES_REPORTED = 3;

type Parts = Pick<BucketParts, "replica" | "tuning" | "random" | "status">;

/** A pause that doubles with each failure, with jitter. */
export class Backoff {
  readonly #parts: Parts;
  readonly #work: BucketWork | undefined;
  #failures = 0;
  #untilMs = 0;

  constructor(parts: Parts, work?: BucketWork) {
    this.#work = work;
    this.#parts = parts;
  }

  /** Whether the next attempt may begin. */
  get isOver(): boolean {
    return this.#failures === 0 || this.#parts.replica.clock.monotonicMs() >= this.#untilMs;
  }

  /** Whether the failures are more than a passing fault. */
  get isFailing(): boolean {
    return this.#failures >= FAILURES_REPORTED;
  }

  /** @param error What to report. */
  failed(error?: Error): void {
    const { replica, tuning, random, status } = this.#parts;
    const pauseMs = Math.min(tuning.backoffMsMax, tuning.backoffMsMin * 2 ** this.#failures++);
    this.#untilMs = replica.clock.monotonicMs() + (pauseMs * (1 + random())) / 2;
    if (this.#work === undefined || error === undefined || !this.isFailing) return;
    const code = error instanceof BucketError ? error.code : "";
    status.failures.set(this.#work, { message: error.message, code });
  }

  succeeded(): void {
    this.#failures = 0;
    if (this.#work !== undefined) this.#parts.status.failures.delete(this.#work);
  }
}
