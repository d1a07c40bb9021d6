// Thresholds of the key-value store: sizes at which it changes its behaviour. Production uses `KV_TUNING`. The simulators choose
// small values at random, so that ten keys are enough to reach code that production reaches with a million.

import type { ArenaTuning } from "../../base/lib/collections/slot-arena.ts";

/** Thresholds for the memory management of the key-value store. */
export interface KvTuning extends ArenaTuning {
  /** Maximum number of keys in one block of a namespace's sorted key list. At least 2. */
  readonly blockAddressesMax: number;
  /** Initial capacity of the heap that orders keys by expiry time. The heap grows as needed. At least 1. */
  readonly deadlinesCapacityMin: number;
  /**
   * Number of keys that each key-value write moves out of a memory page that is mostly empty, so that the page can be
   * freed. At least 4: such a page may be three quarters full.
   */
  readonly movedPerChange: number;
  /** Number of expired tombstones whose memory each key-value write frees. At least 2, or they would pile up. */
  readonly sweptPerChange: number;
}

/** The key-value store's thresholds in production. */
export const KV_TUNING: KvTuning = Object.freeze({
  // Keys of mixed sizes begin a page in each of some seventy size classes.
  pageBytes: 1 << 17,
  sharedSlotBytesMax: 1 << 14,
  blockAddressesMax: 256,
  deadlinesCapacityMin: 1024,
  movedPerChange: 4,
  sweptPerChange: 2,
});
