// Hashes all state that is derived from the log into sixteen hexadecimal digits, so that nodes can be compared. The hash
// describes a single moment, although the state changes between the steps of the computation. Hashing a million keys takes
// a second.

import { PrintSum } from "../../base/lib/codecs/checksum.ts";
import { KvHash, type KvState } from "../kv/mod.ts";
import type { Replica } from "../replica/mod.ts";
import { TopicsHash, type TopicsState } from "../topics/mod.ts";

/** Computes, step by step, the hash of the state that a node had applied when this object was created. */
export class StateHash {
  readonly #sum = new PrintSum();
  readonly #broker: TopicsHash;
  readonly #kv: KvHash;
  readonly #stepItems: number;

  /**
   * Starts computing the state hash. The computation must run to its end, or be stopped by `end`: until then, each change
   * of a key is kept in memory.
   * @param stepItems Approximate number of keys, groups and partitions that one step covers.
   */
  constructor(state: TopicsState, kv: KvState, stepItems: number) {
    this.#stepItems = stepItems;
    this.#broker = new TopicsHash(state, this.#sum);
    this.#kv = new KvHash(kv, this.#sum);
  }

  /** Hashes the next part of the node's applied state. Returns the state hash after the last part. */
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
 * Computes the hash of a node's applied state in one step. All nodes that have applied the same log entries have the same
 * hash. Different states have different hashes, except with a chance of 2^-64.
 */
export function hashState(state: TopicsState, kv: KvState): string {
  const hash = new StateHash(state, kv, Number.MAX_SAFE_INTEGER);
  for (;;) {
    const text = hash.step();
    if (text !== undefined) return text;
  }
}

/**
 * Starts a hash of the node's applied state, which the caller then computes step by step. All nodes with the same
 * applied index get the same hash.
 */
export function beginStateHash(
  { appliedIndex, appliedChain, kv, state }: Replica,
  stepItems: number,
): {
  readonly appliedIndex: number;
  /** Checksum of the whole log up to `appliedIndex`. */
  readonly logChecksum: number;
  readonly hash: Pick<StateHash, "step" | "end">;
} {
  const hash = new StateHash(state, kv, stepItems);
  return { appliedIndex, logChecksum: appliedChain.checksum, hash };
}
