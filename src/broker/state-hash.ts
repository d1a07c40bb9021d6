// One hash of all state that is derived from the log, as sixteen hexadecimal digits: it serves to compare nodes. The hash is
// that of a single moment, although the state changes between the steps of its computation. A million keys take a second.

import { KvHash, type KvState } from "../kv/mod.ts";
import { PrintSum } from "../lib/checksum.ts";
import { TopicsHash, type TopicsState } from "../topics/mod.ts";

/** Computes the hash of the state as it is at construction. */
export class StateHash {
  readonly #sum = new PrintSum();
  readonly #broker: TopicsHash;
  readonly #kv: KvHash;
  readonly #stepItems: number;

  /**
   * Starts the computation. It must run to its end, or be stopped by `end`: until then, each change of a key is kept in memory.
   * @param stepItems Approximate number of keys, groups and partitions that one step covers.
   */
  constructor(state: TopicsState, kv: KvState, stepItems: number) {
    this.#stepItems = stepItems;
    this.#broker = new TopicsHash(state, this.#sum);
    this.#kv = new KvHash(kv, this.#sum);
  }

  /** Hashes the next part of the state. Returns the hash after the last part. */
  step(): string | undefined {
    const left = this.#broker.step(this.#stepItems);
    if (left === 0 || this.#kv.step(left) === 0) return undefined;
    this.end();
    return this.#sum.text();
  }

  /** Stops computing the state hash. */
  end(): void {
    this.#broker.end();
    this.#kv.end();
  }
}

/**
 * Computes the hash in one step. All nodes that have applied the same entries have the same hash. Other states have a different
 * one, except with a chance of 2^-64.
 */
export function hashState(state: TopicsState, kv: KvState): string {
  const hash = new StateHash(state, kv, Number.MAX_SAFE_INTEGER);
  for (;;) {
    const text = hash.step();
    if (text !== undefined) return text;
  }
}
