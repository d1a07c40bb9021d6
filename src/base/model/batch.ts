// A batch of records that each have their own key, headers and partition, as the HTTP API passes it to the broker.

import { type Refusal, refuse } from "./errors.ts";
import type { Ack, PlainRecord } from "./produce.ts";

/** Maximum number of records in a batch: the leader places all of them in one turn of the event loop. */
export const BATCH_RECORDS_MAX = 10_000;

/** One record of a batch. */
export interface BatchRecord extends PlainRecord {
  /** The target partition. -1: chosen by the record's key if there is one, else records are spread evenly. */
  readonly partition: number;
  readonly idempotencyKey: Uint8Array | undefined;
}

/** A request to write records to one topic. The receiver keeps it until it has answered. */
export interface BatchRequest {
  readonly topicId: number;
  /** The records in order, with a refusal in the place of each that could not be read. */
  readonly records: readonly (BatchRecord | Refusal)[];
  /** The bytes from which the records were read. They tell a repeated request from another with the same idempotency key. */
  readonly source: Uint8Array;
  readonly valueBytesMax: number;
  readonly idempotencyKey: Uint8Array | undefined;
  readonly ack: Ack;
  /** Whether a refused record refuses the batch. Otherwise it has its own result, and the others are stored. */
  readonly isWhole?: boolean;
}

/** Where a record of a batch is stored. */
export interface RecordLocation {
  readonly partition: number;
  readonly offset: number;
  /** A value of `DUPLICATE`; never `unchecked`. */
  readonly duplicate: number;
}

/** The result of one record of a batch. */
export type BatchResult = RecordLocation | Refusal;

/** The codes with the status 400 or 413, at which a client that has joined several calls sends them apart. */
const OF_BODY = ["invalid_parameter", "missing_fields", "payload_too_large"];

/** The refusal of a whole batch of `count` records, for that of its record at `at`. A batch of one record keeps its code. */
export const batchRefusal = (
  { code, message, fields }: Refusal,
  at: number,
  count: number,
): Refusal =>
  refuse(
    count === 1 || OF_BODY.includes(code) ? code : "invalid_parameter",
    `Nothing is stored, because of record ${at}: ${message ?? code}`,
    { ...fields, failed_record: at },
  );
