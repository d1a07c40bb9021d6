// Remembers the rows that the node has refused, so that rounds leave them out, and paces their next attempts.
// The order of a key does not depend on this: a relay that does not know of a refused row meets it first.

import type { Row } from "./batches.ts";

/** The pauses after a failure that may pass, and after a refusal. */
export const RETRY_MS = 1000;
export const REFUSED_MS = 5000;
/** Each poll sends all their ids to the database. */
const ROWS_MAX = 10_000;

/** The refused rows of one relay. A sweep tries them again by `id`, in one round a second, so that the others keep moving. */
export class Refusals {
  /** By `id`. */
  readonly versions = new Map<string, string>();
  #sweptId = 0;
  #sweepMs = 0;

  /** Whether the next round belongs to the sweep. */
  get isDue(): boolean {
    return this.versions.size > 0 && this.#sweepMs <= performance.now();
  }

  /** The ids that a round leaves out. */
  skipped(isSweep: boolean): string[] {
    return [...this.versions.keys()].filter((id) => !isSweep || Number(id) <= this.#sweptId);
  }

  /** False if there is no room for the row. */
  add({ id, version }: Row): boolean {
    if (this.versions.size === ROWS_MAX && !this.versions.has(id)) return false;
    if (this.versions.size === 0) this.swept([], false);
    this.versions.set(id, version);
    return true;
  }

  /** Forgets the rows that were updated or deleted. */
  keep(present: ReadonlySet<string>): void {
    for (const [id, version] of this.versions) if (!present.has(version)) this.versions.delete(id);
  }

  /** Moves the sweep beyond these rows. It does not pause while the node takes rows that it had refused. */
  swept(rows: readonly Row[], hasFreed: boolean): void {
    const lastId = Math.max(this.#sweptId, Number(rows.at(-1)?.id ?? Infinity));
    const isOver = [...this.versions.keys()].every((id) => Number(id) <= lastId);
    this.#sweptId = isOver ? 0 : lastId;
    if (!hasFreed) this.#sweepMs = performance.now() + (isOver ? REFUSED_MS : RETRY_MS);
  }
}
