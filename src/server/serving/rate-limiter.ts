// The rate limit of one token. Its state is in shared memory, so the limit is exact over all threads.
//
//   bytes 0-3: lock    8-15: requests in the bucket    16-23: time of the latest request    24-31: requests on that day

import type { RateLimit } from "../../base/config/mod.ts";

const DAY_MS = 86_400_000;
const STATE_BYTES = 32;
const [BUCKET, LATEST_MS, USED_TODAY] = [1, 2, 3];
/** A thread reads the clock before it gets the lock, so its time may be this much older than the latest. More means that the clock was set back. */
const LATE_MS_MAX = 5000;
/** Attempts to get the lock before a thread sleeps. The lock is held for nanoseconds, unless the kernel has preempted its holder. */
const SPINS_MAX = 200;
const SLEEP_MS = 0.05;

/** A token bucket for requests per second, and a daily count that restarts at midnight UTC. */
export class RateLimiter {
  /** The state, which limiters on other threads can share. */
  readonly memory: SharedArrayBuffer;
  readonly #rate: RateLimit;
  readonly #capacity: number;
  readonly #lock: Int32Array;
  readonly #state: Float64Array;

  /** @param memory The state of another limiter with the same rate. Undefined: the limiter starts with a full bucket. */
  constructor(rate: RateLimit, memory?: SharedArrayBuffer) {
    this.memory = memory ?? new SharedArrayBuffer(STATE_BYTES);
    this.#rate = rate;
    // Without a configured burst, the bucket must still hold one request, or no request would ever pass.
    this.#capacity = Math.max(1, rate.burst === 0 ? rate.perSecond : rate.burst);
    this.#lock = new Int32Array(this.memory, 0, 1);
    this.#state = new Float64Array(this.memory);
    if (memory === undefined) this.#state[BUCKET] = this.#capacity;
  }

  /**
   * Counts one request against the rate limit.
   * @returns 0 when the request may pass, else the seconds until it may.
   */
  take(nowMs: number): number {
    const lock = this.#lock;
    for (let spins = 0; Atomics.compareExchange(lock, 0, 0, 1) !== 0; spins++)
      if (spins >= SPINS_MAX) Atomics.wait(lock, 0, 1, SLEEP_MS);
    const seconds = this.#take(nowMs);
    Atomics.store(lock, 0, 0);
    return seconds;
  }

  #take(readMs: number): number {
    const { perSecond, perDay } = this.#rate;
    const state = this.#state;
    const latestMs = state[LATEST_MS] as number;
    const nowMs = latestMs - readMs > LATE_MS_MAX ? readMs : Math.max(readMs, latestMs);
    const day = Math.floor(nowMs / DAY_MS);
    const used = day === Math.floor(latestMs / DAY_MS) ? (state[USED_TODAY] as number) : 0;
    // If the clock goes back, the bucket is not refilled.
    const refill = (Math.max(0, nowMs - latestMs) * perSecond) / 1000;
    const bucket = Math.min(this.#capacity, (state[BUCKET] as number) + refill);
    state[LATEST_MS] = nowMs;
    state[USED_TODAY] = used;
    state[BUCKET] = bucket;
    if (perDay > 0 && used >= perDay) return Math.ceil(((day + 1) * DAY_MS - nowMs) / 1000);
    if (perSecond > 0) {
      if (bucket < 1) return Math.max(1, Math.ceil((1 - bucket) / perSecond));
      state[BUCKET] = bucket - 1;
    }
    state[USED_TODAY] = used + 1;
    return 0;
  }
}
