// Holds each work queue to its rate: at most `max` leases in any `perMs`. Only the leader counts, so a new one begins with a
// whole `max`.

import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";

/** Leases within this part of the period are counted together, as of the last one. That bounds the memory of a queue. */
const GRAIN = 1 / 64;

/** The leases that were granted from `firstMs` to `lastMs`. */
interface Granted {
  readonly firstMs: number;
  lastMs: number;
  count: number;
}

/** The recent leases of the queues that have a rate. */
export class Rates {
  readonly #replica: Replica;
  /** Oldest first. */
  readonly #granted = new WeakMap<Queue, Granted[]>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Number of jobs that a queue may lease now. */
  allowed(queue: Queue): number {
    const { rate, isPaused } = queue.settings;
    if (isPaused === true) return 0;
    if (rate === undefined) return Infinity;
    const sinceMs = this.#replica.clock.monotonicMs() - rate.perMs;
    const recent = this.#granted.get(queue)?.filter(({ lastMs }) => lastMs > sinceMs) ?? [];
    this.#granted.set(queue, recent);
    return this.left(queue) ?? 0;
  }

  /** Milliseconds until `allowed` may rise from 0 by itself; infinite in a pause. */
  waitMs(queue: Queue): number {
    const { rate, isPaused } = queue.settings;
    const [oldest] = this.#granted.get(queue) ?? [];
    if (isPaused === true || rate === undefined || oldest === undefined) return Infinity;
    return oldest.lastMs + rate.perMs - this.#replica.clock.monotonicMs();
  }

  /** What is left of the last `allowed`; undefined without a rate, and in a pause. */
  left(queue: Queue): number | undefined {
    const { rate, isPaused } = queue.settings;
    if (rate === undefined || isPaused === true) return undefined;
    const recent = this.#granted.get(queue) ?? [];
    return Math.max(0, rate.max - recent.reduce((sum, { count }) => sum + count, 0));
  }

  /** Counts leases that `allowed` has just allowed. */
  count(queue: Queue, count: number): void {
    const { rate } = queue.settings;
    const recent = rate && this.#granted.get(queue);
    if (rate === undefined || recent === undefined) return;
    const nowMs = this.#replica.clock.monotonicMs();
    const last = recent.at(-1);
    if (last !== undefined && nowMs - last.firstMs < GRAIN * rate.perMs)
      Object.assign(last, { lastMs: nowMs, count: last.count + count });
    else recent.push({ firstMs: nowMs, lastMs: nowMs, count });
  }
}
