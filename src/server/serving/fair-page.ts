// Reads a page of records from one or several partitions of a topic. Each partition with records gets an equal share of the
// page, and unused space is shared out again. So a busy partition cannot starve the other partitions.

import { limits } from "../../base/config/mod.ts";
import { assert } from "../../base/lib/assert.ts";
import { DamagedRecords } from "../../base/lib/fatal.ts";
import { replyBytesOf } from "../../base/model/header-list.ts";
import { RecordCursor } from "../../base/model/record.ts";
import type { RecordBatch } from "../../engine/broker/mod.ts";
import { ColdPartitions } from "./cold-partitions.ts";
import type { HeldTopic } from "./held-topic.ts";
import type { ServingParts } from "./parts.ts";

/** The read position in one of the partitions from which a page of records is built. */
export interface PagePart {
  readonly partition: number;
  /** The next offset to read from this partition. */
  nextOffset: number;
  /** The partition's end offset at the time of the last read. */
  endOffset: number;
}

/** Encodes the records of a page for one protocol. */
export interface PageVisitor<T> {
  /** The following records are of this partition. */
  partition(partition: number): void;
  /** @param cursor At the record, whose bytes are valid only during the call. @param index Its place in the page. */
  record(cursor: RecordCursor, index: number): void;
  /** Called after each batch of records. False ends the page. */
  hasRoom(): boolean;
  /** The page is complete. */
  finish(count: number): T;
  /** The page has no record, because the next ones of this partition are damaged. */
  damaged(error: DamagedRecords, partition: number): T;
  /** The read has failed, and nothing else will be called. */
  drop(): void;
}

const cursor = new RecordCursor();

/** Reads one page of records. */
export class FairPage<T> {
  readonly parts: readonly PagePart[];
  readonly #services: ServingParts;
  readonly #topic: HeldTopic;
  readonly #recordsMax: number;
  readonly #bytesMax: number;
  readonly #visitor: PageVisitor<T>;
  #count = 0;
  /** What the records count towards `#bytesMax`. */
  #bytes = 0;
  #valueBytes = 0;
  #isFull = false;
  /** Partitions that have not contributed to the page of records yet in this round-robin cycle. */
  #round: PagePart[] = [];
  #recordsEach = 0;
  #bytesEach = 0;
  /** The partition being read into a consume reply, and the reply's record and byte counts at which this partition's share starts and ends. */
  #part: PagePart | undefined;
  #countBefore = 0;
  #countEnd = 0;
  #bytesEnd = 0;
  /** Partitions whose next records cannot be read, and that the page of records therefore skips. */
  readonly #stuck = new Set<PagePart>();
  /** Set once the page meets records that are only in the bucket. */
  #cold: ColdPartitions | undefined;
  #damage: { readonly part: PagePart; readonly error: DamagedRecords } | undefined;

  constructor(
    services: ServingParts,
    topic: HeldTopic,
    parts: readonly PagePart[],
    max: { readonly records: number; readonly bytes: number },
    visitor: PageVisitor<T>,
  ) {
    this.#services = services;
    this.#topic = topic;
    this.parts = parts;
    this.#recordsMax = max.records;
    this.#bytesMax = max.bytes;
    this.#visitor = visitor;
  }

  /** Reads the page, and returns what the visitor makes of it. Returns no promise when the page is small and its records are in memory. Rejects with `Overtaken`. */
  read(): T | Promise<T> {
    for (;;) {
      const part = this.#part ?? this.#nextPart();
      if (part === undefined) return this.#waitForBucket() ?? this.#finish();
      const step = this.#services.reading.run(() => this.#readSome(part));
      if (step instanceof Promise)
        return step.then(
          () => this.read(),
          (error: unknown) => {
            this.#failed(part, error);
            return this.read();
          },
        );
    }
  }

  /** A page waits for the bucket only while it is empty, and only until any partition has records. */
  #waitForBucket(): Promise<T> | undefined {
    const topic = this.#topic;
    if (this.#count > 0 || this.#isFull || this.#cold?.isExpecting !== true) return undefined;
    // One passing failure answers for all: the partitions that wait behind it would each take as long.
    if (this.#damage?.error.isRepairing === true) return undefined;
    const ends = this.parts
      .filter(({ nextOffset, endOffset }) => nextOffset >= endOffset)
      .map(({ partition, nextOffset }) => ({ topic, partition, offset: nextOffset }));
    return this.#cold.next(ends).then(() => {
      for (const part of this.parts) part.endOffset = topic.partition(part.partition).nextOffset;
      return this.read();
    });
  }

  /** Selects the next partition to read and sets its share of the page of records; undefined when the page is complete. */
  #nextPart(): PagePart | undefined {
    const recordsLeft = this.#recordsMax - this.#count;
    const bytesLeft = this.#bytesMax - this.#bytes;
    if (this.#isFull || recordsLeft <= 0 || bytesLeft <= 0) return undefined;
    if (this.#round.length === 0) {
      const round = this.parts.filter(
        (part) =>
          this.#cold?.isWaiting(this.#topic, part.partition, part.nextOffset) !== true &&
          part.nextOffset < part.endOffset &&
          !this.#stuck.has(part),
      );
      // If the page has room for fewer records than there are partitions, start at a random partition, so that none starves.
      const first = round.length > recordsLeft ? Math.floor(Math.random() * round.length) : 0;
      this.#round = [...round.slice(first), ...round.slice(0, first)].reverse();
      this.#recordsEach = Math.ceil(recordsLeft / round.length);
      this.#bytesEach = Math.ceil(bytesLeft / round.length);
    }
    const part = this.#round.pop();
    if (part === undefined) return undefined;
    this.#part = part;
    this.#countBefore = this.#count;
    this.#countEnd = Math.min(this.#count + this.#recordsEach, this.#recordsMax);
    this.#bytesEnd = Math.min(this.#bytes + this.#bytesEach, this.#bytesMax);
    this.#visitor.partition(part.partition);
    return part;
  }

  /** Reads the next batch of a partition's records into the page. */
  #readSome(part: PagePart): undefined | Promise<undefined> {
    const { reading } = this.#services;
    const topic = this.#topic;
    const before = part.nextOffset;
    const take = (batch: RecordBatch): undefined => {
      const isOver = this.#append(part, batch);
      if (!this.#visitor.hasRoom()) this.#isFull = true;
      // The partition's next record does not fit into the page, or its records were deleted.
      if (isOver) this.#isFull ||= this.#count === this.#countBefore;
      else if (part.nextOffset === before) this.#stuck.add(part);
      const isUsedUp = this.#count === this.#countEnd || this.#bytes >= this.#bytesEnd;
      const isAtEnd = part.nextOffset >= part.endOffset || part.nextOffset === before;
      if (isOver || isUsedUp || isAtEnd || this.#isFull) this.#part = undefined;
    };
    if (topic.isCold(part.partition, before)) this.#cold ??= new ColdPartitions();
    const request = {
      partition: part.partition,
      offset: before,
      maxRecords: this.#countEnd - this.#count,
      maxBytes: Math.min(limits.CONSUME_STEP_BYTES, this.#bytesEnd - this.#bytes),
    };
    const batch = this.#cold === undefined ? topic.read(request) : this.#cold.read(topic, request);
    if (batch === undefined) {
      this.#part = undefined;
      return undefined;
    }
    return batch instanceof Promise
      ? batch.then((records) => reading.count(() => take(records)))
      : take(batch);
  }

  /** Writes a batch of records to the page. Returns true when the next record does not fit into the partition's share of the page. */
  #append(part: PagePart, batch: RecordBatch): boolean {
    part.endOffset = batch.nextOffset;
    // Skip records that retention has deleted since the previous read.
    part.nextOffset = Math.max(part.nextOffset, batch.startOffset);
    for (const slice of batch.slices) {
      cursor.open(slice).skipTo(part.nextOffset);
      while (cursor.next()) {
        const bytes = this.#bytes + replyBytesOf(cursor);
        // In a consume reply, each partition's first record may exceed the partition's share of the bytes, and the very
        // first may exceed the total limit.
        const bytesEnd = this.#count === this.#countBefore ? this.#bytesMax : this.#bytesEnd;
        if (this.#count === this.#countEnd || (this.#count > 0 && bytes > bytesEnd)) return true;
        this.#visitor.record(cursor, this.#count);
        this.#count += 1;
        this.#bytes = bytes;
        this.#valueBytes += cursor.valueEnd - cursor.valueStart;
        part.nextOffset = cursor.offset + 1;
      }
      assert(
        !cursor.isBroken,
        `Records at ${slice.baseOffset} of ${this.#topic.name} must be readable`,
      );
      part.nextOffset = Math.max(part.nextOffset, slice.baseOffset + slice.count);
    }
    return false;
  }

  /** Handles a failed read: the page skips a damaged partition, and the damage is reported only when there are no other records to return. */
  #failed(part: PagePart, error: unknown): void {
    if (!(error instanceof DamagedRecords)) {
      this.#visitor.drop();
      throw error;
    }
    this.#damage ??= { part, error };
    this.#stuck.add(part);
    this.#part = undefined;
  }

  #finish(): T {
    if (this.#damage !== undefined && this.#count === 0)
      return this.#visitor.damaged(this.#damage.error, this.#damage.part.partition);
    const traffic = this.#services.traffic.of(this.#topic.id);
    traffic.recordsOut += this.#count;
    traffic.bytesOut += this.#valueBytes;
    return this.#visitor.finish(this.#count);
  }
}
