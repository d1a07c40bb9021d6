// A transaction, as the HTTP API passes it on: conditions and changes. Either all changes are made, in one entry, or none.

import type { Ack } from "./produce.ts";

/** A condition that must hold before anything is changed. */
export type Expectation =
  | {
      readonly kind: "key";
      readonly namespace: string;
      readonly key: Uint8Array;
      /** The `cas` that the key must have; 0: it must have no value. */
      readonly cas: number;
    }
  | {
      readonly kind: "group";
      readonly topic: string;
      readonly group: string;
      readonly partition: number;
      /** The offset that the group must have committed; -1: none. */
      readonly committedOffset: number;
    };

/** A record to write. */
export interface TransactionRecord {
  readonly topic: string;
  /** The target partition. -1: chosen by the record's key if there is one, else records are spread evenly. */
  readonly partition: number;
  readonly key: Uint8Array | undefined;
  /** The record's headers, encoded by `encodeHeaders`. */
  readonly headers: Uint8Array | undefined;
  readonly value: Uint8Array;
}

/** An offset that a group commits. */
export interface TransactionCommit {
  readonly topic: string;
  readonly group: string;
  readonly partition: number;
  readonly offset: number;
}

/** A message of a work queue that the transaction settles. The worker must still hold its lease. */
export interface TransactionAck {
  readonly topic: string;
  readonly group: string;
  readonly lease: string;
}

/** A key to change. */
export interface TransactionKey {
  readonly namespace: string;
  readonly key: Uint8Array;
  /** The new value. Undefined: delete the key. */
  readonly value: Uint8Array | undefined;
  readonly ttlMs: number;
}

/** A whole transaction. */
export interface Transaction {
  readonly idempotencyKey: Uint8Array | undefined;
  readonly expect: readonly Expectation[];
  readonly produce: readonly TransactionRecord[];
  readonly commit: readonly TransactionCommit[];
  readonly kv: readonly TransactionKey[];
  readonly settle: readonly TransactionAck[];
  readonly ack: Ack;
}

/** The outcome of a transaction, part by part in the order of the request. */
export interface TransactionOutcome {
  /** Index of the transaction's log entry. */
  readonly raftIndex: number;
  readonly produced: readonly { readonly partition: number; readonly offset: number }[];
  /** The new `cas` of each key; 0: there was nothing to delete. */
  readonly cas: readonly number[];
}

/** Limit of the parts of one transaction: the leader checks all of them in one turn of the event loop. */
export const TRANSACTION_PARTS_MAX = 1000;
