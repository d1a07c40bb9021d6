// Reads ahead the records that a work queue has not processed yet: to deliver a record, the queue must know its key and its
// earliest delivery time. Only the leader reads ahead, and it drops this cache when it loses leadership.

import { encodeText } from "../../../base/lib/bytes.ts";
import { hash32 } from "../../../base/lib/checksum.ts";
import { DELAY_HEADER, NOT_BEFORE_HEADER } from "../../../base/model/queue.ts";
import { numberHeader, type RecordCursor } from "../../../base/model/record.ts";
import type { Queue } from "../../topics/mod.ts";
import type { RecordBatch } from "../record-batch.ts";
import type { BrokerTuning } from "../tuning.ts";
import { indexIn, type Stretch, stretchOf } from "./batch-records.ts";
import { groupOfCopy } from "./letter-headers.ts";

/** The properties of a record that decide when a work queue may deliver it. */
export interface UnseenRecord {
  /** Hash of the record's key; 0 if the record has no key, or the work queue is not ordered by key. */
  readonly keyHash: number;
  /** The earliest time at which a work queue may deliver the record; 0: no delay. */
  readonly notBeforeMs: number;
  /** Set if a redrive has appended the record for another queue. */
  readonly isForeign?: true;
  /** Set if the offset has no record: the offset after the hole. */
  readonly holeEnd?: number;
}

/** Reads records of a partition. See `Broker.read`. */
export type ReadRecords = (request: {
  readonly topicId: number;
  readonly partition: number;
  readonly offset: number;
  readonly maxRecords: number;
  readonly maxBytes: number;
}) => RecordBatch | Promise<RecordBatch>;

/** The leader's cache of records that were read ahead for work queues, by queue and partition. */
export class UnseenRecords {
  readonly #read: ReadRecords;
  readonly #tuning: BrokerTuning;
  readonly #stretches = new Map<string, Stretch<UnseenRecord> | Promise<void>>();

  constructor(read: ReadRecords, tuning: BrokerTuning) {
    this.#read = read;
    this.#tuning = tuning;
  }

  /** The delivery properties of a work queue's record, if they were read ahead. */
  known(queue: Queue, partition: number, offset: number): UnseenRecord | undefined {
    const known = this.#stretches.get(`${queue.id} ${partition}`);
    return known instanceof Promise ? undefined : recordIn(known, offset);
  }

  /** Number of records that were read ahead in a partition, from `offset` on. */
  countFrom(queue: Queue, partition: number, offset: number): number {
    const known = this.#stretches.get(`${queue.id} ${partition}`);
    return known === undefined || known instanceof Promise
      ? 0
      : known.records.length - indexIn(known, offset);
  }

  /**
   * Returns the delivery properties of a work queue's record, whose offset must be readable. Returns a promise when the
   * record must be read from the disk first: ask again when it resolves. The promise rejects when the record is damaged.
   */
  at(queue: Queue, partition: number, offset: number): UnseenRecord | Promise<void> {
    const name = `${queue.id} ${partition}`;
    const known = this.#stretches.get(name);
    if (known instanceof Promise) return known;
    const record = recordIn(known, offset);
    if (record !== undefined) return record;
    const batch = this.#read({
      topicId: queue.topicId,
      partition,
      offset,
      maxRecords: this.#tuning.queueReadAheadMax,
      maxBytes: this.#tuning.queueReadAheadBytes,
    });
    if (!(batch instanceof Promise)) return this.#take(name, queue, partition, offset, batch);
    const reading = batch.then(
      (found) => {
        if (this.#stretches.get(name) === reading)
          this.#take(name, queue, partition, offset, found);
      },
      (error: unknown) => {
        if (this.#stretches.get(name) === reading) this.#stretches.delete(name);
        throw error;
      },
    );
    // Nobody waits for the read if other partitions have messages.
    reading.catch(() => undefined);
    this.#stretches.set(name, reading);
    return reading;
  }

  #take(
    name: string,
    queue: Queue,
    partition: number,
    from: number,
    batch: RecordBatch,
  ): UnseenRecord {
    const stretch = describeAll(queue, partition, from, batch);
    this.#stretches.set(name, stretch);
    // No record was read if it has just been deleted. Return default properties: the work queue detects the deletion when it delivers the message.
    return recordIn(stretch, from) ?? PLAIN;
  }

  /** Drops what was read ahead in a partition, because the queue has passed it or was deleted. */
  forget(queueId: number, partition: number): void {
    this.#stretches.delete(`${queueId} ${partition}`);
  }

  /** Clears the read-ahead cache: this node is no longer the leader. */
  clear(): void {
    this.#stretches.clear();
  }
}

const DELAY = encodeText(DELAY_HEADER);
const NOT_BEFORE = encodeText(NOT_BEFORE_HEADER);

const PLAIN: UnseenRecord = { keyHash: 0, notBeforeMs: 0 };

function recordIn(
  stretch: Stretch<UnseenRecord> | undefined,
  offset: number,
): UnseenRecord | undefined {
  if (stretch === undefined || offset < stretch.from || offset >= stretch.to) return undefined;
  const index = indexIn(stretch, offset);
  const next = stretch.offsets[index] ?? stretch.to;
  return next === offset ? stretch.records[index] : { ...PLAIN, holeEnd: next };
}

/** The delivery properties of the records of a read, from the offset `from` on. */
export const describeAll = (
  queue: Queue,
  partition: number,
  from: number,
  batch: RecordBatch,
): Stretch<UnseenRecord> =>
  stretchOf(batch, from, Infinity, (cursor) => describe(cursor, queue, partition));

/** The hash by which a queue orders the records of a key; 0 for a record without a key, and in a queue that is not ordered. */
export const keyHashOf = ({ settings }: Queue, key: Uint8Array | undefined): number =>
  settings.isOrderedByKey && key !== undefined ? hash32(key) || 1 : 0;

function describe(cursor: RecordCursor, queue: Queue, partition: number): UnseenRecord {
  const { bytes, offset, keyStart, keyEnd, headersStart, headersEnd, flags } = cursor;
  const isKeyed = queue.settings.isOrderedByKey && keyStart >= 0;
  if (!isKeyed && headersStart < 0) return PLAIN;
  const keyHash = isKeyed ? keyHashOf(queue, bytes.subarray(keyStart, keyEnd)) : 0;
  const copiedFor = groupOfCopy(cursor, queue, partition, offset);
  // A redriven job has waited for its delay before.
  if (copiedFor !== undefined)
    return copiedFor === queue.group ? { keyHash, notBeforeMs: 0 } : { ...PLAIN, isForeign: true };
  const delayMs = numberHeader(bytes, headersStart, headersEnd, DELAY, flags);
  // A producer can write any delay into the header, and the log cannot hold a time beyond the safe integers.
  const notBeforeMs =
    delayMs === undefined
      ? (numberHeader(bytes, headersStart, headersEnd, NOT_BEFORE, flags) ?? 0)
      : Math.min(cursor.timestampMs + delayMs, Number.MAX_SAFE_INTEGER);
  return { keyHash, notBeforeMs };
}
