// A produce request, as the HTTP API passes it to the broker: only numbers and bytes, so that the two can run on separate threads.

import type { Refusal } from "./errors.ts";
import type { RecordTraits } from "./record.ts";

/** Which nodes must have synced a write before it is answered. `configured` stands for the node's own setting. */
export type Ack = "configured" | "leader" | "majority" | "all";

/** A request to write one record or a batch to a topic. The receiver reads it at once and keeps no reference, so one request object can be reused. */
export interface ProduceRequest {
  topicId: number;
  /** The target partition. -1: chosen by the record's key if there is one, else records are spread evenly. */
  partition: number;
  key: Uint8Array | undefined;
  idempotencyKey: Uint8Array | undefined;
  /** Whether other content under a known idempotency key is refused, instead of answered as a repeat that differs. */
  refusesReuse?: boolean;
  /** The offset that the request's first record must get for the write to succeed; -1 for any offset. */
  expectedOffset: number;
  ack: Ack;
  /** Record headers, encoded by `encodeHeaders`; stored with every record of the request. */
  headers: Uint8Array | undefined;
  /** The traits of every record of the request. */
  traits?: RecordTraits | undefined;
  /** The value of a single record, or, for a batch, the request body in which `ranges` locates the records. */
  body: Uint8Array;
  /** Positions of the records in the body, as `[start, end, start, end, …]`. Undefined: the whole body is one record. */
  ranges: Int32Array | undefined;
  /** Number of records in the produce request. Only this many pairs of `ranges` are valid. */
  count: number;
  /** Whether `body` holds `count` records that are encoded already, without timestamp deltas, or a whole batch. `key` then only chooses the partition. */
  isEncoded?: boolean;
  /** Whether the client may create the topic again, if an HTTP thread has missed its deletion. */
  mayCreate?: boolean;
  /** Whether the topic is closed in the same entry. */
  closes?: boolean;
}

/** Returns a blank produce request for the caller to fill in: no topic, any partition, one empty record. */
export const emptyRequest = (): ProduceRequest => ({
  topicId: 0,
  partition: -1,
  key: undefined,
  idempotencyKey: undefined,
  refusesReuse: false,
  expectedOffset: -1,
  ack: "configured",
  headers: undefined,
  traits: undefined,
  body: new Uint8Array(0),
  ranges: undefined,
  count: 1,
  isEncoded: false,
  mayCreate: false,
  closes: false,
});

/** Records for one partition that are encoded already, without timestamp deltas, or a whole batch. The broker keeps no reference, so one object can be reused. */
export interface EncodedBatch {
  topicId: number;
  partition: number;
  body: Uint8Array;
  count: number;
  /** The latest event time of the records; -1 if none has one. */
  eventMsMax: number;
  /** The earliest event time; -1 if no record has one. */
  eventMsMin: number;
  /** Whether every record has an event time. */
  isTimed: boolean;
  /** The id of an idempotent producer; -1 for other producers, whose `epoch` and `sequence` are ignored. */
  producerId: number;
  epoch: number;
  /** The sequence number of the first record. */
  sequence: number;
  /** The number of the batch's transaction, and whether its sequence number may lie ahead. `KafkaTransactions.admit` sets them. */
  transaction: number;
  mayLeaveGap: boolean;
  /** Set by the broker when it accepts the batch: the append time of the records; -1 if it stores nothing, as for a repeated batch. */
  appendMs: number;
}

/** Returns a blank batch of encoded records for the caller to fill in. */
export const emptyEncodedBatch = (): EncodedBatch => ({
  topicId: 0,
  partition: 0,
  body: new Uint8Array(0),
  count: 0,
  eventMsMax: -1,
  eventMsMin: -1,
  isTimed: false,
  producerId: -1,
  epoch: 0,
  sequence: 0,
  transaction: 0,
  mayLeaveGap: false,
  appendMs: -1,
});

/** A record that the node encodes itself: part of a transaction, or a copy of a stored record. */
export interface PlainRecord {
  readonly key: Uint8Array | undefined;
  readonly headers: Uint8Array | undefined;
  readonly value: Uint8Array;
  readonly traits?: RecordTraits | undefined;
}

/** The request to write one record to a partition, without an idempotency key and without conditions. */
export const requestFor = (
  topicId: number,
  partition: number,
  { key, headers, value, traits }: PlainRecord,
): ProduceRequest => ({
  topicId,
  partition,
  key,
  idempotencyKey: undefined,
  expectedOffset: -1,
  ack: "configured",
  headers,
  traits,
  body: value,
  ranges: undefined,
  count: 1,
  isEncoded: false,
});

/** How far a write is synced: `no`, `yes` and `unknown` are `false`, `true` and `null` in the reply's `synced` field. */
export const SYNCED = {
  /** The request wrote no entry of its own: it was a repeat, changed nothing, or went to a rocket topic. */
  unknown: -1,
  /** Synced on fewer nodes than the request asks for, and no further report follows. */
  no: 0,
  yes: 1,
  /** Committed, but not yet synced on as many nodes as the request asks for. A second report follows. */
  later: 2,
} as const;

/** Whether a write repeats an earlier one. The results of a batch store these numbers in the log. */
export const DUPLICATE = {
  /** The request has no idempotency key. */
  unchecked: -1,
  no: 0,
  yes: 1,
  /** The idempotency key was used with other content. */
  differs: 2,
} as const;

/** The `raftIndex` of a request that wrote no log entry of its own. */
export const NO_ENTRY = 0;

/** Whether a `DUPLICATE` value says that an earlier request stored the write. */
export const isRepeat = (duplicate: number): boolean => duplicate > DUPLICATE.no;

/** The `DUPLICATE` value of a write that is stored for the first time. */
export const firstWrite = (idempotencyKey: Uint8Array | undefined): number =>
  idempotencyKey === undefined ? DUPLICATE.unchecked : DUPLICATE.no;

/** Receives the outcome of produce requests. It takes numbers only, so that the hot path creates no object. */
export interface ProduceSink {
  /** When the disk write that holds the request's records was submitted, in milliseconds of the monotonic clock. */
  submittedMs: number;
  /**
   * Reports that a produce request's records are stored, now or by an earlier request with the same idempotency key.
   * @param waiter The id that the caller passed with the request.
   * @param firstOffset The offset of the first record; for a write to the key-value store, the key's version.
   * @param raftIndex Index of the log entry that holds the records, or `NO_ENTRY`.
   * @param synced A value of `SYNCED`.
   * @param duplicate A value of `DUPLICATE`.
   */
  produced(
    waiter: number,
    firstOffset: number,
    count: number,
    partition: number,
    raftIndex: number,
    synced: number,
    duplicate: number,
  ): void;
  /** Reports that a produce request was refused, or that its outcome is unknown (`timeout`). */
  refused(waiter: number, refusal: Refusal): void;
  /** Whether a request's client would rather hear at once that this node has lost the lead than wait for its outcome. */
  isImpatient?(waiter: number): boolean;
}

/** How many voters must have synced a write before it is answered: a number, a majority, or all. */
export type WriteConcern = number | "majority" | "all";
