// Remembers from where the watches of each namespace have read lately, so that the log keeps the changes that they lack. A
// position outlasts its connection: a client that reconnects needs the events that were in flight, too.

import type { BrokerTuning } from "../tuning.ts";

/** The positions of the last one to two periods. An idle watch reads at each keep-alive. */
export class WatchPositions {
  readonly #periodMs: number;
  readonly #namespacesMax: number;
  #endMs = Number.NEGATIVE_INFINITY;
  /** The lowest log index that was asked for, by namespace. */
  #current = new Map<string, number>();
  #previous = new Map<string, number>();

  constructor({ watchHoldMs, watchHoldsMax }: BrokerTuning) {
    this.#periodMs = watchHoldMs;
    this.#namespacesMax = watchHoldsMax;
  }

  /** Notes that a watch has read a namespace from `index` on. */
  note(namespace: string, index: number, nowMs: number): void {
    this.#rotate(nowMs);
    const known = this.#current.get(namespace);
    if (known === undefined && this.#current.size >= this.#namespacesMax) return;
    this.#current.set(namespace, Math.min(index, known ?? Infinity));
  }

  /** Pairs of namespace and log index. A namespace can occur twice. */
  *all(nowMs: number): Generator<readonly [string, number]> {
    this.#rotate(nowMs);
    yield* this.#previous;
    yield* this.#current;
  }

  #rotate(nowMs: number): void {
    if (nowMs < this.#endMs) return;
    this.#previous = nowMs < this.#endMs + this.#periodMs ? this.#current : new Map();
    this.#current = new Map();
    this.#endMs = nowMs + this.#periodMs;
  }
}
