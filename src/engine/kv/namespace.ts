// A namespace of the key-value store, and the views of its keys that readers get.

import type { OrderedAddresses } from "../../base/lib/collections/ordered-addresses.ts";

/** The null pointer among the memory addresses of keys and tombstones. */
export const NONE = -1;

/** A namespace of the key-value store: keys that are grouped under one name. */
export interface Namespace {
  readonly id: number;
  readonly name: string;
  readonly keys: OrderedAddresses;
  /** Tombstones with a `cas` (version) up to this value have expired. The `cas` of a new key begins above it. */
  floor: number;
  /** Number of keys in the namespace that have a value, which excludes tombstones. */
  live: number;
  /** Bytes of those keys and their values. */
  liveBytes: number;
  /** Number of the namespace's tombstones in memory, including expired ones that are not freed yet. */
  tombstones: number;
  /** Addresses of the oldest and the newest tombstone in the namespace's list; -1 if there are none. */
  oldestTombstone: number;
  newestTombstone: number;
  /** Number of the namespace's oldest tombstones still to be checked for expiry: they existed when its tombstone expiry threshold last rose. */
  unswept: number;
  /** The highest `cas` version that any tombstone of the namespace ever had. */
  tombstoneCasMax: number;
  /** Index of the log entry that created the namespace; 0 if it comes from saved state. */
  readonly createdIndex: number;
  /** Index of the last log entry applied since startup that changed a key of this namespace. */
  changedIndex: number;
}

/** The metadata of one key in the key-value store: version, expiry time and size. */
export interface KeyView {
  /** The key's version for compare-and-set. The next change of the key must have this value plus 1. */
  cas: number;
  isLive: boolean;
  /** The time at which the key expires, in milliseconds; 0 if it never expires. */
  deadlineMs: number;
  /** Combined size in bytes of the key and its value; 0 if the key has no value. */
  bytes: number;
}

/** A key of the key-value store with its value. The bytes are valid until the next command is applied. */
export interface KeyEntry extends KeyView {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** A key of the key-value store as it is held in memory: either with a value, or as a tombstone without one. */
export type KeyItem =
  | (KeyEntry & { readonly isLive: true })
  | {
      readonly isLive: false;
      readonly key: Uint8Array;
      readonly value: undefined;
      readonly cas: number;
      readonly deadlineMs: 0;
    };

/** A scan of the key-value store that must see all keys as they were when it began. The store notifies it before every change. */
export interface KeyWalk {
  /** Called before a key changes. @param item The key's state before the change; undefined if the key is new. */
  beforeChange(namespaceId: number, key: Uint8Array, item: KeyItem | undefined): void;
  /** Called before a namespace's `floor` rises, which expires the tombstones up to that `cas`. */
  beforeFloor(namespace: Namespace): void;
}

/** Returns a namespace without keys. */
export const newNamespace = (
  id: number,
  name: string,
  keys: OrderedAddresses,
  createdIndex: number,
): Namespace => ({
  id,
  name,
  keys,
  floor: 0,
  live: 0,
  liveBytes: 0,
  tombstones: 0,
  oldestTombstone: NONE,
  newestTombstone: NONE,
  unswept: 0,
  tombstoneCasMax: 0,
  createdIndex,
  changedIndex: 0,
});
