// Reads ahead the records that a work queue has not processed yet: to deliver a record, the queue must know its key and its
// earliest delivery time. Only the leader reads ahead, and it drops this cache when it loses leadership.

import { encodeText } from "../../../base/lib/bytes.ts";
import { hash32 } from "../../../base/lib/checksum.ts";
import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { DELAY_HEADER, NOT_BEFORE_HEADER } from "../../../base/model/queue.ts";
import { numberHeader, type RecordCursor } from "../../../base/model/record.ts";
import type { Queue } from "../../topics/mod.ts";
import type { RecordBatch, RecordSet } from "../record-batch.ts";
import type { RecordReads } from "../record-reads.ts";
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

/** The first unseen offset of each partition that has such records. */
type Unseen = () => Iterable<readonly [partition: number, offset: number]>;

/** The leader's cache of records that were read ahead for work queues, by queue and partition. */
export class UnseenRecords {
  readonly #records: RecordReads;
  readonly #tuning: BrokerTuning;
  readonly #stretches = new Map<string, Stretch<UnseenRecord> | Promise<void>>();
  /** Resolves when the disk read of a queue has ended, which may bring the records of all its partitions. */
  readonly #reading = new WeakMap<Queue, Promise<void>>();
  /** The queues whose last read of several partitions has passed much else. */
  readonly #scattered = new WeakSet<Queue>();
  /** One partition that this read has not reached. It is read alone, so that none starves. They take turns. */
  readonly #stragglers = new WeakMap<Queue, { readonly partition: number; isDue: boolean }>();

  constructor(records: RecordReads, tuning: BrokerTuning) {
    this.#records = records;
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
   * The records that a queue should hand out before it reads more; 0 unless they are scattered. They lie close together in the
   * log, whereas as many of one partition would each need a long pass.
   */
  countScattered(queue: Queue, all: Unseen): number {
    let count = 0;
    if (this.#scattered.has(queue))
      for (const [partition, offset] of all())
        if (this.known(queue, partition, offset) !== undefined)
          count += Math.max(1, this.countFrom(queue, partition, offset));
    return count;
  }

  /** Whether a partition may be read even then. */
  isStraggler(queue: Queue, partition: number): boolean {
    const straggler = this.#stragglers.get(queue);
    return straggler?.partition === partition && straggler.isDue;
  }

  /**
   * Returns the delivery properties of a work queue's record, whose offset must be readable. Returns a promise when the
   * record must be read from the disk first: ask again when it resolves. The promise rejects when the record is damaged.
   * @param others The same pass over the log reads ahead in them too.
   */
  at(
    queue: Queue,
    partition: number,
    offset: number,
    others: Unseen,
  ): UnseenRecord | Promise<void> {
    const name = `${queue.id} ${partition}`;
    for (;;) {
      const known = this.#stretches.get(name);
      if (known instanceof Promise) return known;
      const record = recordIn(known, offset);
      if (record !== undefined) return record;
      const isCold = this.#records.isCold(queue.topicId, partition, offset);
      const running = isCold ? undefined : this.#reading.get(queue);
      if (running !== undefined) return running;
      const wanted = [
        { partition, offset },
        ...(isCold || this.isStraggler(queue, partition)
          ? []
          : this.#toExtend(queue, partition, others)),
      ];
      const set = this.#read(queue, wanted, isCold);
      if (set instanceof Promise) return this.#await(queue, wanted, set, isCold);
      const outcome = this.#take(queue, wanted, set);
      if (outcome instanceof DamagedRecords) return rejected(outcome);
      // No record was read if it has just been deleted. The work queue detects that when it delivers the message.
      if (outcome === "read") return this.known(queue, partition, offset) ?? PLAIN;
    }
  }

  #read(queue: Queue, wanted: readonly Place[], isCold: boolean): RecordSet | Promise<RecordSet> {
    const { queueReadAheadMax: maxRecords, queueReadAheadBytes: maxBytes } = this.#tuning;
    const requests = wanted.map((place) => ({
      topicId: queue.topicId,
      ...place,
      maxRecords,
      maxBytes,
    }));
    if (!isCold) return this.#records.readSet(requests, { maxRecords: 4 * maxRecords, maxBytes });
    const setOf = (batch: RecordBatch): RecordSet => ({ batches: [batch], passedBytes: 0 });
    const batch = this.#records.read(requests[0] as (typeof requests)[number]);
    return batch instanceof Promise ? batch.then(setOf) : setOf(batch);
  }

  /** Where the other partitions go on that have little read ahead. */
  #toExtend(queue: Queue, own: number, others: Unseen): Place[] {
    const places: Place[] = [];
    for (const [partition, unseen] of others()) {
      const known = this.#stretches.get(`${queue.id} ${partition}`);
      if (partition === own || known instanceof Promise) continue;
      const hasSome = recordIn(known, unseen) !== undefined;
      const offset = hasSome ? (known?.to ?? 0) : unseen;
      const count = hasSome ? this.countFrom(queue, partition, unseen) : 0;
      const isWanted =
        2 * count < this.#tuning.queueReadAheadMax &&
        offset < this.#records.range(queue.topicId, partition).nextOffset;
      if (isWanted) places.push({ partition, offset, keptFrom: unseen });
    }
    return places;
  }

  #await(
    queue: Queue,
    wanted: readonly Place[],
    set: Promise<RecordSet>,
    isCold: boolean,
  ): Promise<void> {
    const name = `${queue.id} ${wanted[0]?.partition}`;
    const isWanted = (): boolean => {
      if (!isCold) this.#reading.delete(queue);
      return this.#stretches.get(name) === reading && this.#stretches.delete(name);
    };
    const reading: Promise<void> = set.then(
      (found) => {
        const outcome = isWanted() ? this.#take(queue, wanted, found) : undefined;
        if (outcome instanceof DamagedRecords) throw outcome;
      },
      (error: unknown) => {
        isWanted();
        throw error;
      },
    );
    // Nobody waits for the read if other partitions have messages.
    const ended = reading.catch(() => undefined);
    if (!isCold) this.#reading.set(queue, ended);
    this.#stretches.set(name, reading);
    return reading;
  }

  /** Keeps what a read has found. Returns what it has found of the first partition. */
  #take(
    queue: Queue,
    wanted: readonly Place[],
    { batches, passedBytes }: RecordSet,
  ): "read" | DamagedRecords | undefined {
    const last = this.#stragglers.get(queue);
    if (wanted.length > 1) {
      if (passedBytes > 2 * this.#tuning.queueReadAheadBytes) this.#scattered.add(queue);
      else this.#scattered.delete(queue);
      const unreached = wanted.flatMap(({ partition }, i) =>
        batches[i] === undefined ? partition : [],
      );
      const later = unreached.filter((partition) => partition > (last?.partition ?? -1));
      const partition = Math.min(...(later.length > 0 ? later : unreached));
      if (unreached.length > 0) this.#stragglers.set(queue, { partition, isDue: true });
    } else if (last !== undefined && last.partition === wanted[0]?.partition) last.isDue = false;
    let outcome: "read" | DamagedRecords | undefined;
    for (const [i, { partition, offset, keptFrom = offset }] of wanted.entries()) {
      const name = `${queue.id} ${partition}`;
      const [batch, known] = [batches[i], this.#stretches.get(name)];
      if (batch === undefined || known instanceof Promise) continue;
      const more =
        batch instanceof DamagedRecords
          ? batch
          : orDamage(() => describeAll(queue, partition, offset, batch));
      if (i === 0) outcome = more instanceof DamagedRecords ? more : "read";
      if (more instanceof DamagedRecords) continue;
      if (keptFrom === offset) this.#stretches.set(name, more);
      else if (known?.to === offset) this.#stretches.set(name, extended(known, keptFrom, more));
    }
    return outcome;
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

/** Where a read of a partition begins, and from where the records before that are kept. */
interface Place {
  readonly partition: number;
  readonly offset: number;
  readonly keptFrom?: number;
}

/** Nobody may wait for it. */
function rejected(error: DamagedRecords): Promise<void> {
  const promise = Promise.reject(error);
  promise.catch(() => undefined);
  return promise;
}

/** A stretch from an offset on, with the one that follows it. */
function extended<T>(known: Stretch<T>, from: number, more: Stretch<T>): Stretch<T> {
  const at = indexIn(known, from);
  const offsets = [...known.offsets.slice(at), ...more.offsets];
  const records = [...known.records.slice(at), ...more.records];
  return { from: Math.max(from, known.from), to: more.to, offsets, records };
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
