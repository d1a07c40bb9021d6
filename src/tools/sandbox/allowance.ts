// A token bucket for the rate limits of the sandbox.

/** A token bucket that limits the rate of requests or visits. Times are in milliseconds of a monotonic clock. */
export class Allowance {
  readonly #burst: number;
  readonly #perMs: number;
  #left: number;
  #atMs: number;

  /** @param perSecond Tokens that are added to the rate limiter's bucket per second, up to `burst`. */
  constructor(burst: number, perSecond: number, nowMs: number) {
    this.#burst = burst;
    this.#perMs = perSecond / 1000;
    this.#left = burst;
    this.#atMs = nowMs;
  }

  /** Takes one token from the rate limiter's bucket. Returns false if the bucket is empty. */
  take(nowMs: number): boolean {
    this.#left = Math.min(this.#burst, this.#left + (nowMs - this.#atMs) * this.#perMs);
    this.#atMs = nowMs;
    if (this.#left < 1) return false;
    this.#left -= 1;
    return true;
  }
}
