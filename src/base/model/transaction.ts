// A transaction, as the HTTP API passes it to the broker: conditions and changes. Either all changes are made, in one log entry, or none.

import type { Refusal } from "./errors.ts";
import type { Ack, PlainRecord } from "./produce.ts";
import type { ScheduleChange, ScheduleOutcome } from "./schedule.ts";

/** A precondition of a transaction, which must hold before anything is changed. */
export type Expectation =
  | {
      readonly kind: "key";
      readonly namespace: string;
      readonly key: Uint8Array;
      /** The compare-and-set version that the key must have for the transaction to apply; 0 if it must have no value. */
      readonly cas: number;
    }
  | {
      readonly kind: "group";
      readonly topic: string;
      readonly group: string;
      readonly partition: number;
      /** The offset that the consumer group must have committed for the transaction to apply; -1 for no committed offset. */
      readonly committedOffset: number;
    };

/** A record that a transaction writes to a topic. */
export interface TransactionRecord extends PlainRecord {
  readonly topic: string;
  /** The target partition. -1: chosen by the record's key if there is one, else records are spread evenly. */
  readonly partition: number;
}

/** Consecutive records that a transaction writes to one partition. They count as one part, and have one place in the outcome. */
export interface TransactionRun {
  readonly topic: string;
  readonly partition: number;
  /** The offset that the first record must get. */
  readonly expectedOffset: number | undefined;
  readonly records: readonly PlainRecord[];
  /** The same records, in the encoding of the log. */
  readonly encoded: Uint8Array;
}

/** A part of a transaction that writes records. */
export type ProducePart = TransactionRecord | TransactionRun;

/** The records that a part writes. */
export const recordsOf = (part: ProducePart): readonly PlainRecord[] =>
  "records" in part ? part.records : [part];

/** Adds to a refusal which record of a run has caused it. */
export const namingRecord = (refusal: Refusal, part: ProducePart, at: number): Refusal =>
  "records" in part ? { ...refusal, fields: { ...refusal.fields, failed_record: at } } : refusal;

/** A consumer group's offset that a transaction commits. */
export interface TransactionCommit {
  /** The index by which a refusal names this commit, if the request has several partitions in one part. */
  readonly part?: number;
  readonly topic: string;
  readonly group: string;
  readonly partition: number;
  readonly offset: number;
  /** The member of the group that commits, and the generation of its page. */
  readonly member?: string | undefined;
  readonly generation?: number | undefined;
}

/** A message of a work queue that the transaction settles. The worker must still hold its lease. */
export interface TransactionAck {
  readonly topic: string;
  readonly group: string;
  readonly lease: string;
}

/** A key of the key-value store that a transaction sets, deletes or adds to. */
export interface TransactionKey {
  readonly namespace: string;
  readonly key: Uint8Array;
  /** The key's new value; undefined to delete the key. */
  readonly value: Uint8Array | undefined;
  readonly ttlMs: number;
  /** What to add to the counter in the key. Then `value` is empty, and `ttlMs` applies only to a new key. */
  readonly by?: number;
}

/** A transaction: preconditions, and the changes that are applied atomically if all of them hold. */
export interface Transaction {
  readonly idempotencyKey: Uint8Array | undefined;
  readonly expect: readonly Expectation[];
  readonly produce: readonly ProducePart[];
  readonly commit: readonly TransactionCommit[];
  readonly kv: readonly TransactionKey[];
  readonly settle: readonly TransactionAck[];
  /** Each names another schedule. */
  readonly schedules?: readonly ScheduleChange[];
  /** The topics that are closed after their records. */
  readonly close?: readonly string[];
  readonly ack: Ack;
}

/** A transaction without parts, for the caller to fill in. */
export const EMPTY_TRANSACTION: Transaction = {
  idempotencyKey: undefined,
  expect: [],
  produce: [],
  commit: [],
  kv: [],
  settle: [],
  ack: "configured",
};

/** The outcome of a transaction, part by part in the order of the request. */
export interface TransactionOutcome {
  /** Index of the transaction's log entry. */
  readonly raftIndex: number;
  readonly produced: readonly { readonly partition: number; readonly offset: number }[];
  /** The new compare-and-set version of each key that the transaction changed; 0 if there was nothing to delete. */
  readonly cas: readonly number[];
  /** The sum of each addition to a counter. */
  readonly sums?: readonly number[];
  /** For each schedule that was set or cancelled. A repeat by idempotency key has none. */
  readonly scheduled?: readonly ScheduleOutcome[];
}

/** Maximum number of parts of one transaction: the leader checks all of them in one turn of the event loop. */
export const TRANSACTION_PARTS_MAX = 1000;

/** Maximum number of records in all runs of one transaction. They take the leader less time than the most parts do. */
export const RUN_RECORDS_MAX = 5000;
