// Counts the key-value store against this node's limits, and gives back what deletions leave: tombstones and empty
// namespaces. These remnants may take a share of the limit while keys do not need it. The limits bind only what this node
// accepts as the leader. What another leader has accepted, it stores, and reports if that is too much.

import type { Namespace } from "../../kv/mod.ts";
import { FEATURE } from "../../model/features.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Namespaces } from "./namespaces.ts";

/** Size limits of a node's key-value store. */
export interface KvLimits {
  /** Maximum number of live keys in the key-value store; tombstones do not count. */
  readonly keysMax: number;
  /** Maximum bytes of keys and values in the key-value store, including a fixed overhead per key. */
  readonly bytesMax: number;
  readonly namespacesMax: number;
}

/** Bytes that a key or a tombstone counts towards the size limit, besides its name and its value. */
export const KEY_OVERHEAD_BYTES = 48;
/** Bytes that an empty namespace, including its name, counts towards the size limit. */
export const EMPTY_NAMESPACE_BYTES = 512;

/** The use of the limits of the key-value store by the applied state. */
export class KeyBudget {
  readonly limits: KvLimits;
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #namespaces: Namespaces;
  /** Where the search for removable namespaces continues, so that those that must stay do not hide the others. */
  #empty: Iterator<Namespace> | undefined;
  #wasOver = false;

  constructor(replica: Replica, limits: KvLimits, tuning: BrokerTuning, namespaces: Namespaces) {
    this.limits = limits;
    this.#replica = replica;
    this.#tuning = tuning;
    this.#namespaces = namespaces;
  }

  /** The bytes that count against `bytesMax`. Remnants within their share do not: they make way for keys. */
  get countedBytes(): number {
    const remnants = this.#tombstoneBytes + this.#emptyCount * EMPTY_NAMESPACE_BYTES;
    return this.#keyBytes + Math.max(0, remnants - this.#shareBytes);
  }

  /** Whether the keys with a value exceed a limit of this node, because they were accepted under a higher one. */
  get isOver(): boolean {
    const { keysMax, bytesMax } = this.limits;
    return this.#keyBytes > bytesMax || this.#replica.kv.liveCount > keysMax;
  }

  get #keyBytes(): number {
    const { kv } = this.#replica;
    return kv.liveBytes + kv.liveCount * KEY_OVERHEAD_BYTES;
  }

  get #tombstoneBytes(): number {
    const { kv } = this.#replica;
    return kv.tombstoneBytes + kv.tombstoneCount * KEY_OVERHEAD_BYTES;
  }

  get #emptyCount(): number {
    return this.#replica.kv.empty.size;
  }

  get #shareBytes(): number {
    return Math.floor(this.limits.bytesMax / this.#tuning.tombstoneBytesShare);
  }

  /** Logs a warning each time that the keys come to exceed a limit. */
  warnIfOver(): void {
    const { isOver, limits } = this;
    if (isOver && !this.#wasOver)
      this.#replica.logger.warn("keys_over_budget", {
        bytes: this.#keyBytes,
        max_bytes: limits.bytesMax,
        keys: this.#replica.kv.liveCount,
        max_keys: limits.keysMax,
      });
    this.#wasOver = isOver;
  }

  /**
   * On the leader, removes the oldest remnants while there are too many, or while keys need their space.
   * @param isInUse Whether an empty namespace must stay.
   */
  release(isInUse: (namespace: Namespace) => boolean): void {
    const free = Math.max(0, this.limits.bytesMax - this.#keyBytes);
    const roomBytes = Math.min(this.#shareBytes, free);
    const keptMax = Math.min(this.#tuning.tombstonesMin, roomBytes / 2 / EMPTY_NAMESPACE_BYTES);
    if (this.#replica.state.featureLevel >= FEATURE.namespaceRemoval)
      this.#removeEmpty(keptMax, isInUse);
    const kept = Math.min(this.#emptyCount, keptMax);
    this.#forgetTombstones(roomBytes - kept * EMPTY_NAMESPACE_BYTES);
  }

  #removeEmpty(keptMax: number, isInUse: (namespace: Namespace) => boolean): void {
    const namespaces = this.#namespaces;
    const { expiredPerLookMax, sweptPerTickMax } = this.#tuning;
    for (let left = expiredPerLookMax; left > 0; left--) {
      this.#empty ??= this.#replica.kv.empty.values();
      const isEnough = this.#emptyCount - namespaces.removedCount <= keptMax;
      const namespace: Namespace | undefined = isEnough ? undefined : this.#empty.next().value;
      if (namespace === undefined) {
        this.#empty = undefined;
        return;
      }
      if (namespaces.idOf(namespace.name) !== namespace.id || isInUse(namespace)) continue;
      // A removal frees its tombstones in one turn. Many of them are swept in steps first.
      if (namespace.tombstones > sweptPerTickMax) namespaces.forgetTombstones(namespace);
      else {
        namespaces.remove(namespace);
        left -= namespace.tombstones >>> 4;
      }
    }
  }

  #forgetTombstones(bytesMax: number): void {
    const { kv } = this.#replica;
    const tuning = this.#tuning;
    const countMax = Math.max(tuning.tombstonesMin, kv.liveCount / tuning.tombstonesShare);
    let count = kv.rememberedCount;
    let bytes = this.#tombstoneBytes;
    let floors = 0;
    for (const namespace of kv.remembering()) {
      if ((count <= countMax && bytes <= bytesMax) || floors === tuning.floorsPerLookMax) return;
      floors += 1;
      count -= namespace.tombstones;
      bytes -= (namespace.tombstones / kv.tombstoneCount) * bytes;
      this.#namespaces.forgetTombstones(namespace);
    }
  }
}
