// A produce request, as the HTTP API passes it on: only numbers and bytes, so that both sides can run on separate threads.

import type { Refusal } from "./errors.ts";

/** Which nodes must have synced a write before it is answered. `configured` stands for the node's own setting. */
export type Ack = "configured" | "leader" | "majority" | "all";

/**
 * A request to write one record or a batch. The receiver reads it at once and keeps no reference, so one object can be
 * reused.
 */
export interface ProduceRequest {
  topicId: number;
  /** The target partition. -1: chosen by the record's key if there is one, else records are spread evenly. */
  partition: number;
  key: Uint8Array | undefined;
  idempotencyKey: Uint8Array | undefined;
  /** The offset that the first record must get; -1: any offset. */
  expectedOffset: number;
  ack: Ack;
  /** Record headers, encoded by `encodeHeaders`; stored with every record of the request. */
  headers: Uint8Array | undefined;
  /** For one record its value; for several the request body that `ranges` refers to. */
  body: Uint8Array;
  /** Positions of the records in the body, as `[start, end, start, end, …]`. Undefined: the whole body is one record. */
  ranges: Int32Array | undefined;
  /** Number of records: only so many pairs of `ranges` are valid. */
  count: number;
}

/** Returns a blank produce request for the caller to fill in: no topic, any partition, one empty record. */
export const emptyRequest = (): ProduceRequest => ({
  topicId: 0,
  partition: -1,
  key: undefined,
  idempotencyKey: undefined,
  expectedOffset: -1,
  ack: "configured",
  headers: undefined,
  body: new Uint8Array(0),
  ranges: undefined,
  count: 1,
});

/** A record that the node encodes itself: part of a transaction, or a copy of a stored record. */
export interface PlainRecord {
  readonly key: Uint8Array | undefined;
  readonly headers: Uint8Array | undefined;
  readonly value: Uint8Array;
}

/** The request to write one record to a partition, without an idempotency key and without conditions. */
export const requestFor = (
  topicId: number,
  partition: number,
  { key, headers, value }: PlainRecord,
): ProduceRequest => ({
  topicId,
  partition,
  key,
  idempotencyKey: undefined,
  expectedOffset: -1,
  ack: "configured",
  headers,
  body: value,
  ranges: undefined,
  count: 1,
});

/** Receives the outcome of produce requests. It takes numbers only, so that the hot path creates no object. */
export interface ProduceSink {
  /** When the completed write was handed to the disk, in milliseconds of the monotonic clock. */
  submittedMs: number;
  /**
   * The records are stored, now or by an earlier request with the same idempotency key.
   * @param waiter As given with the request.
   * @param raftIndex Index of the entry that holds them; 0 for duplicates.
   * @param synced 1 true, 0 false, -1 null. 2: committed, but not yet synced on as many nodes as the request asks for. The
   *   outcome is known, and a second call follows when these nodes have synced.
   * @param duplicate -1: no idempotency key was given; 0: first write; 1: duplicate; 2: the key was used with other content.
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
  /** The request was refused, or its outcome is unknown (`timeout`). */
  refused(waiter: number, refusal: Refusal): void;
}

/** How many voters must have synced a write before it is answered: a number, or a name. */
export type WriteConcern = number | "majority" | "all";
