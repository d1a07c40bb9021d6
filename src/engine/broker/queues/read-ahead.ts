// Reads ahead the records that a work queue has not processed yet: to deliver a record, the queue must know its key and its
// earliest delivery time. Only the leader reads ahead, and it drops this cache when it loses leadership.

import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { RecordBatch, RecordSet } from "../record-batch.ts";
import type { RecordReads } from "../record-reads.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { indexIn, type RecordRange } from "./record-range.ts";
import { describeAll, PLAIN, type UnreadRecord } from "./unread-record.ts";

/** The leader's cache of records that were read ahead for work queues, by queue and partition. */
export class ReadAhead {
  readonly #records: RecordReads;
  readonly #changes: QueueChanges;
  readonly #tuning: BrokerTuning;
  readonly #ranges = new Map<string, RecordRange<UnreadRecord> | Promise<void>>();
  /** Resolves when the disk read of a queue has ended, which may bring the records of all its partitions. */
  readonly #reading = new WeakMap<Queue, Promise<void>>();
  /** The queues whose records are scattered: their last read of several partitions scanned many unrelated bytes. */
  readonly #scattered = new WeakSet<Queue>();
  /** One partition for which that read found nothing. It gets a read of its own, so that none starves. They take turns. */
  readonly #stragglers = new WeakMap<Queue, { readonly partition: number; isDue: boolean }>();

  constructor(records: RecordReads, changes: QueueChanges, tuning: BrokerTuning) {
    this.#changes = changes;
    this.#records = records;
    this.#tuning = tuning;
  }

  /** The delivery properties of a work queue's record, if they were read ahead. */
  known(queue: Queue, partition: number, offset: number): UnreadRecord | undefined {
    const known = this.#ranges.get(`${queue.id} ${partition}`);
    return known instanceof Promise ? undefined : recordIn(known, offset);
  }

  /** Number of records that were read ahead in a partition, from `offset` on. */
  countFrom(queue: Queue, partition: number, offset: number): number {
    const known = this.#ranges.get(`${queue.id} ${partition}`);
    return known === undefined || known instanceof Promise
      ? 0
      : known.records.length - indexIn(known, offset);
  }

  /**
   * Number of cached records that a queue should hand out before it reads more; 0 unless its records are scattered. Reading
   * further in one partition would then scan the same bytes again for each of the others.
   */
  countScattered(queue: Queue, topic: Topic): number {
    let count = 0;
    if (this.#scattered.has(queue))
      for (const [partition, offset] of this.#positions(queue, topic))
        if (
          queue.tracked.freshCount(partition) === 0 &&
          this.known(queue, partition, offset) !== undefined
        )
          count += Math.max(1, this.countFrom(queue, partition, offset));
    return count;
  }

  /** The first unread offset of each partition that has unread records. */
  *#positions(queue: Queue, topic: Topic): Generator<readonly [partition: number, offset: number]> {
    for (let partition = 0; partition < topic.partitions; partition++) {
      const offset = this.#changes.unreadOffset(queue, topic, partition);
      if (offset < (topic.nextOffset[partition] ?? 0)) yield [partition, offset];
    }
  }

  /** Whether a partition may be read although `countScattered` is above 0. */
  isStraggler(queue: Queue, partition: number): boolean {
    const straggler = this.#stragglers.get(queue);
    return straggler?.partition === partition && straggler.isDue;
  }

  /**
   * Returns the delivery properties of a work queue's record, whose offset must be readable. Returns a promise when the
   * record must be read from the disk first: ask again when it resolves. The promise rejects when the record is damaged.
   * The same pass over the log reads ahead in the topic's other partitions.
   */
  at(queue: Queue, topic: Topic, partition: number, offset: number): UnreadRecord | Promise<void> {
    const name = `${queue.id} ${partition}`;
    for (;;) {
      const known = this.#ranges.get(name);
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
          : this.#toExtend(queue, topic, partition)),
      ];
      const set = this.#read(queue, wanted, isCold);
      if (set instanceof Promise) return this.#await(queue, wanted, set, isCold);
      const outcome = this.#take(queue, wanted, set);
      if (outcome instanceof DamagedRecords) return rejected(outcome);
      // No record was read if it has just been deleted. The work queue detects that when it delivers the job.
      if (outcome === "read") return this.known(queue, partition, offset) ?? PLAIN;
    }
  }

  #read(
    queue: Queue,
    wanted: readonly ReadPosition[],
    isCold: boolean,
  ): RecordSet | Promise<RecordSet> {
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

  /** Where to continue reading in the other partitions that have few cached records. */
  #toExtend(queue: Queue, topic: Topic, own: number): ReadPosition[] {
    const places: ReadPosition[] = [];
    for (const [partition, position] of this.#positions(queue, topic)) {
      const known = this.#ranges.get(`${queue.id} ${partition}`);
      if (partition === own || known instanceof Promise) continue;
      const hasSome = recordIn(known, position) !== undefined;
      const offset = hasSome ? (known?.to ?? 0) : position;
      const count = hasSome ? this.countFrom(queue, partition, position) : 0;
      const isWanted =
        2 * count < this.#tuning.queueReadAheadMax &&
        offset < this.#records.range(queue.topicId, partition).nextOffset;
      if (isWanted) places.push({ partition, offset, keptFrom: position });
    }
    return places;
  }

  #await(
    queue: Queue,
    wanted: readonly ReadPosition[],
    set: Promise<RecordSet>,
    isCold: boolean,
  ): Promise<void> {
    const name = `${queue.id} ${wanted[0]?.partition}`;
    const isWanted = (): boolean => {
      if (!isCold) this.#reading.delete(queue);
      return this.#ranges.get(name) === reading && this.#ranges.delete(name);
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
    // Nobody waits for the read if other partitions have jobs.
    const ended = reading.catch(() => undefined);
    if (!isCold) this.#reading.set(queue, ended);
    this.#ranges.set(name, reading);
    return reading;
  }

  /** Keeps what a read has found. Returns what it has found of the first partition. */
  #take(
    queue: Queue,
    wanted: readonly ReadPosition[],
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
      const [batch, known] = [batches[i], this.#ranges.get(name)];
      if (batch === undefined || known instanceof Promise) continue;
      const more =
        batch instanceof DamagedRecords
          ? batch
          : orDamage(() => describeAll(queue, partition, offset, batch));
      if (i === 0) outcome = more instanceof DamagedRecords ? more : "read";
      if (more instanceof DamagedRecords) continue;
      if (keptFrom === offset) this.#ranges.set(name, more);
      else if (known?.to === offset) this.#ranges.set(name, extended(known, keptFrom, more));
    }
    return outcome;
  }

  /** Drops what was read ahead in a partition, because the queue has passed it or was deleted. */
  forget(queueId: number, partition: number): void {
    this.#ranges.delete(`${queueId} ${partition}`);
  }

  /** Clears the read-ahead cache: this node is no longer the leader. */
  clear(): void {
    this.#ranges.clear();
  }
}

/** Where a read of a partition begins, and from where the records before that are kept. */
interface ReadPosition {
  readonly partition: number;
  readonly offset: number;
  readonly keptFrom?: number;
}

/** A rejected promise that is no error if nobody awaits it. */
function rejected(error: DamagedRecords): Promise<void> {
  const promise = Promise.reject(error);
  promise.catch(() => undefined);
  return promise;
}

/** A range from an offset on, with the one that follows it. */
function extended<T>(known: RecordRange<T>, from: number, more: RecordRange<T>): RecordRange<T> {
  const at = indexIn(known, from);
  const offsets = [...known.offsets.slice(at), ...more.offsets];
  const records = [...known.records.slice(at), ...more.records];
  return { from: Math.max(from, known.from), to: more.to, offsets, records };
}

function recordIn(
  range: RecordRange<UnreadRecord> | undefined,
  offset: number,
): UnreadRecord | undefined {
  if (range === undefined || offset < range.from || offset >= range.to) return undefined;
  const index = indexIn(range, offset);
  const next = range.offsets[index] ?? range.to;
  return next === offset ? range.records[index] : { ...PLAIN, holeEnd: next };
}
