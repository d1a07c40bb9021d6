// Counts the key-value store against this node's limits, and gives back what deletions leave: tombstones and empty
// namespaces. These remnants may take a share of the limit while keys do not need it. The limits bind only what this node
// accepts as the leader. What another leader has accepted, it stores, and reports if that is too much.

import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { SharedLimit, SharedTable, Shares } from "../../../base/model/shares.ts";
import type { Namespace } from "../../kv/mod.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import { partsByName } from "../owned.ts";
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

/** By how much some writes grow the key-value store. */
interface Growth {
  readonly namespaces?: number;
  readonly keys?: number;
  readonly bytes: number;
}

/** The use of the limits of the key-value store. */
export class KeyBudget {
  readonly limits: KvLimits;
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #namespaces: Namespaces;
  /** Where the search for removable namespaces continues, so that those that must stay do not hide the others. */
  #empty: Iterator<Namespace> | undefined;
  #wasOver = false;
  readonly #shares: Shares;
  readonly #shared: Readonly<Record<keyof Growth, SharedLimit>>;
  /** Their weights are the keys and the bytes that unapplied puts add. */
  readonly #newKeys: Pending<undefined>;
  readonly #newBytes: Pending<undefined>;

  constructor(
    replica: Replica,
    limits: KvLimits,
    tuning: BrokerTuning,
    namespaces: Namespaces,
    shares: Shares,
  ) {
    this.limits = limits;
    this.#replica = replica;
    this.#tuning = tuning;
    this.#namespaces = namespaces;
    this.#shares = shares;
    this.#newKeys = replica.leadership.pending();
    this.#newBytes = replica.leadership.pending();
    const { kv } = replica;
    const limit = (table: Omit<SharedTable, "parts">, amount: (one: Namespace) => number) => {
      const amounts = () => Array.from(kv.namespaces(), (one) => [one.name, amount(one)] as const);
      const parts = partsByName(shares, () => replica.appliedIndex, amounts);
      return shares.limit({ ...table, parts });
    };
    const { namespacesMax, keysMax, bytesMax } = limits;
    const occupied = () => kv.occupiedCount + namespaces.createdCount;
    const keys = () => kv.liveCount + this.#newKeys.weight;
    const bytes = () => this.countedBytes + this.#newBytes.weight;
    this.#shared = {
      namespaces: limit({ name: "namespaces", max: namespacesMax, total: occupied }, ({ live }) =>
        Math.min(live, 1),
      ),
      keys: limit(
        { name: "keys", max: keysMax, setting: "RF_SHARED_ENTRIES", total: keys },
        ({ live }) => live,
      ),
      bytes: limit(
        { name: "key_bytes", max: bytesMax, setting: "RF_KV_BYTES", total: bytes },
        ({ live, liveBytes }) => liveBytes + live * KEY_OVERHEAD_BYTES,
      ),
    };
  }

  /** Counts a put in the log entry being built, until that is applied. */
  grow(isNew: boolean, bytes: number): void {
    const { openIndex } = this.#replica.writes;
    if (isNew) this.#newKeys.set("", undefined, openIndex, 1);
    if (bytes > 0) this.#newBytes.set("", undefined, openIndex, bytes);
  }

  /** Why the scope of a namespace has no room to grow; undefined if it has. */
  refusal(namespace: string, { namespaces = 0, keys = 0, bytes }: Growth): Refusal | undefined {
    const owner = this.#shares.ownerOfName(namespace);
    const shared = this.#shared;
    if (namespaces > 0 && !shared.namespaces.fits(owner, namespaces)) {
      const { fields, sentence } = shared.namespaces.refused(owner);
      const message = `Cannot create another namespace: the limit is ${fields.max}${sentence}`;
      return refuse("limit_exceeded", message, { ...fields, limit: fields.max });
    }
    if (keys > 0 && !shared.keys.fits(owner, keys)) {
      const { fields, sentence } = shared.keys.refused(owner);
      const message = `Cannot store another key: the limit is ${fields.max} (RF_SHARED_ENTRIES)`;
      return refuse("overloaded", message + sentence, { ...fields, limit: fields.max });
    }
    if (bytes <= 0 || shared.bytes.fits(owner, bytes)) return undefined;
    const { fields, sentence } = shared.bytes.refused(owner);
    const message = `Cannot store ${bytes} more bytes of keys and values: the limit is ${fields.max} (RF_KV_BYTES)`;
    return refuse("overloaded", message + sentence, { ...fields, max_bytes: fields.max });
  }

  /** The bytes that count against `bytesMax`. Remnants within their share do not: they make way for keys. */
  get countedBytes(): number {
    const remnants = this.#tombstoneBytes + this.#emptyCount * EMPTY_NAMESPACE_BYTES;
    return this.#keyBytes + Math.max(0, remnants - this.#shareBytes);
  }

  /** Whether the keys with a value exceed a limit of this node and its reserves, because they were accepted under a higher one. */
  get isOver(): boolean {
    const { keys, bytes } = this.#shared;
    const most = ({ table, reserve }: SharedLimit) =>
      table.max + reserve * this.#shares.scopes.length;
    return this.#keyBytes > most(bytes) || this.#replica.kv.liveCount > most(keys);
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
    const free = Math.max(0, this.#shared.bytes.max - this.#keyBytes);
    const remnantBytesMax = Math.min(this.#shareBytes, free);
    const keptMax = Math.min(
      this.#tuning.tombstonesMin,
      remnantBytesMax / 2 / EMPTY_NAMESPACE_BYTES,
    );
    this.#removeEmpty(keptMax, isInUse);
    const kept = Math.min(this.#emptyCount, keptMax);
    this.#forgetTombstones(remnantBytesMax - kept * EMPTY_NAMESPACE_BYTES);
  }

  #removeEmpty(keptMax: number, isInUse: (namespace: Namespace) => boolean): void {
    const namespaces = this.#namespaces;
    const { expiredPerCheckMax, sweptPerTickMax } = this.#tuning;
    for (let left = expiredPerCheckMax; left > 0; left--) {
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
      if ((count <= countMax && bytes <= bytesMax) || floors === tuning.floorsPerCheckMax) return;
      floors += 1;
      count -= namespace.tombstones;
      bytes -= (namespace.tombstones / kv.tombstoneCount) * bytes;
      this.#namespaces.forgetTombstones(namespace);
    }
  }
}
