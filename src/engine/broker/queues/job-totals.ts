// Counts what this node has done with the jobs of each work queue since its start.

import type { Queue } from "../../topics/mod.ts";

/** The counters of one queue. */
export interface Totals {
  done: number;
  /** Attempts that have failed or expired, and are followed by another. */
  retried: number;
  merged: number;
  discarded: number;
  /** Dead jobs that are kept nowhere. */
  forgotten: number;
  /** Attempts that a worker has ended with a result, and their time since the lease. Those of an earlier leader are left out. */
  runs: number;
  runMs: number;
}

const NONE: Totals = {
  done: 0,
  retried: 0,
  merged: 0,
  discarded: 0,
  forgotten: 0,
  runs: 0,
  runMs: 0,
};

/** The counters of all queues. */
export class JobTotals {
  readonly #totals = new WeakMap<Queue, Totals>();
  /** By tag, when an entry has granted leases, and how many of them have not ended. */
  readonly #starts = new Map<number, { readonly atMs: number; left: number }>();
  readonly #startsMax: number;

  constructor(startsMax: number) {
    this.#startsMax = startsMax;
  }

  of(queue: Queue): Totals {
    return this.#totals.getOrInsertComputed(queue, () => ({ ...NONE }));
  }

  leased(tag: number, count: number, atMs: number): void {
    this.#starts.getOrInsert(tag, { atMs, left: 0 }).left += count;
    if (this.#starts.size > this.#startsMax)
      this.#starts.delete(this.#starts.keys().next().value ?? tag);
  }

  /** Notes the end of a lease. @param atMs Undefined if the job has not run to a result. */
  ended(queue: Queue, tag: number, atMs?: number): void {
    const start = this.#starts.get(tag);
    if (start === undefined) return;
    if (--start.left === 0) this.#starts.delete(tag);
    if (atMs === undefined) return;
    const totals = this.of(queue);
    totals.runs += 1;
    totals.runMs += Math.max(0, atMs - start.atMs);
  }
}
