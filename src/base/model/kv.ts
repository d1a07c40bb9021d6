// Write requests for the key-value store, as the HTTP API passes them to the broker: only numbers and bytes.

import type { Ack } from "./produce.ts";

/** A request to change one key of the key-value store. The receiver reads the request at once and keeps no reference to it. */
export interface KvWrite {
  readonly namespace: string;
  readonly key: Uint8Array;
  /** The key's new value; undefined to delete the key. */
  readonly value: Uint8Array | undefined;
  /** The compare-and-set version that the key must have: 0 if it must have no value, -1 for any version. */
  readonly expectedCas: number;
  /** For a put: milliseconds until the key expires; 0: never. */
  readonly ttlMs: number;
  /** If true, the write only renews the key's expiry time, and keeps its value and `cas` version. */
  readonly isRenewal?: boolean;
  /** Makes the write an addition to a counter, which ignores `value`. `note` gets the sum before the outcome is reported. */
  readonly addition?: { readonly by: number; note(sum: number): void } | undefined;
  readonly idempotencyKey: Uint8Array | undefined;
  readonly ack: Ack;
}

/** Maximum size in bytes of a key in the key-value store. Keys appear in URLs, and every step of a lookup compares a key. */
export const KV_KEY_BYTES_MAX = 1024;
/** Maximum time to live of a key in milliseconds, 31,000 years: later expiry times would not be exact numbers. */
export const KV_TTL_MS_MAX = 1e15;
