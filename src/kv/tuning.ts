// Thresholds of the key-value store: sizes at which it changes its behaviour. Production uses `KV_TUNING`. The simulators choose
// small values at random, so that ten keys are enough to reach code that production reaches with a million.

import type { ArenaTuning } from "../lib/slot-arena.ts";

/** Thresholds of the key-value store's memory. */
export interface KvTuning extends ArenaTuning {
  /** A namespace lists its keys in order, in blocks: the most keys that one block lists. At least 2. */
  readonly blockAddressesMax: number;
  /** Initial capacity of the heap of expiry times, which grows as needed. At least 1. */
  readonly deadlinesCapacityMin: number;
  /**
   * Keys that each write moves out of a memory page that is mostly empty, so that the page can be freed. At least 4: such a page
   * may be three quarters full.
   */
  readonly movedPerChange: number;
  /** Number of expired tombstones whose memory each write frees. At least 2, or they would pile up. */
  readonly sweptPerChange: number;
}

/** The key-value store's thresholds in production. */
export const KV_TUNING: KvTuning = Object.freeze({
  pageBytes: 1 << 20,
  sharedSlotBytesMax: 1 << 16,
  blockAddressesMax: 256,
  deadlinesCapacityMin: 1024,
  movedPerChange: 4,
  sweptPerChange: 2,
});
