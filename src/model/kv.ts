// Requests to change keys, as the HTTP API passes them on: only numbers and bytes.

import type { Ack } from "./produce.ts";

/** A change of one key. The receiver reads it at once and keeps no reference to it. */
export interface KvWrite {
  readonly namespace: string;
  readonly key: Uint8Array;
  /** The new value. Undefined: delete the key. */
  readonly value: Uint8Array | undefined;
  /** The `cas` that the key must have: 0 if it must have no value, -1 for any. */
  readonly expectedCas: number;
  /** For a put: milliseconds until the key expires; 0: never. */
  readonly ttlMs: number;
  /** Gives the key another deadline, and leaves its value and `cas` as they are. */
  readonly isRenewal?: boolean;
  readonly idempotencyKey: Uint8Array | undefined;
  readonly ack: Ack;
}

/** Limit of a key in bytes. Keys appear in URLs, and every step of a search compares one. */
export const KV_KEY_BYTES_MAX = 1024;
/** Limit of a key's time to live in milliseconds, 31,000 years: larger deadlines would not be exact. */
export const KV_TTL_MS_MAX = 1e15;
