// Reads a page of records from one or several partitions of a topic. Each partition with records gets an equal share of the
// page, and unused space is shared out again. In a backlog, equal shares let many partitions drift apart, until each needs its
// own pass over the log. So a page that has passed too much in vain gives its rest to the oldest records, and finally ends.

import { limits } from "../../base/config/mod.ts";
import { DamagedRecords } from "../../base/lib/fatal.ts";
import { replyBytesOf } from "../../base/model/header-list.ts";
import { RecordCursor } from "../../base/model/record.ts";
import type { RecordBatch } from "../../engine/broker/mod.ts";
import { ColdPartitions } from "./cold-partitions.ts";
import type { ServingDependencies } from "./dependencies.ts";
import type { PinnedSet, PinnedTopic } from "./pinned-topic.ts";

/** The read position in one of the partitions from which a page of records is built. */
export interface PagePart {
  readonly partition: number;
  /** The next offset to read from this partition. */
  nextOffset: number;
  /** The partition's end offset at the time of the last read. */
  endOffset: number;
  /** Whether the page may pass records that are deleted while it is read. Otherwise it ends before them, for the next read to judge. */
  maySkip: boolean;
  /** The append time of the last record that the page has of this partition. */
  lastMs?: number | undefined;
}

/** What a page may have. */
export interface PageBounds {
  readonly records: number;
  readonly bytes: number;
  /** If set, the page passes over the records of other keys. It then has no shares, and reads in the order of the log. */
  readonly key?: Uint8Array | undefined;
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

/** What a partition may still add to the page in this round. */
interface Quota {
  readonly part: PagePart;
  records: number;
  bytes: number;
  isBegun: boolean;
}

const cursor = new RecordCursor();

/** Reads one page of records. */
export class FairPage<T> {
  readonly parts: readonly PagePart[];
  readonly #services: ServingDependencies;
  readonly #topic: PinnedTopic;
  readonly #recordsMax: number;
  readonly #bytesMax: number;
  readonly #visitor: PageVisitor<T>;
  readonly #key: Uint8Array | undefined;
  /** Bytes of the records that were read for a key. */
  #searchedBytes = 0;
  #count = 0;
  /** What the records count towards `#bytesMax`. */
  #bytes = 0;
  #valueBytes = 0;
  #isFull = false;
  /** The shares of this round that are not used up. */
  #round: Quota[] = [];
  /** Bytes of the log that the reads have looked at in vain. */
  #passedBytes = 0;
  /** Up to so many of them the shares are equal. */
  readonly #fairBytes: number;
  #isFair: boolean;
  /** Partitions whose next records cannot be read, and that the page of records therefore skips. */
  readonly #stuck = new Set<PagePart>();
  readonly #cold = new ColdPartitions();
  #damage: { readonly part: PagePart; readonly error: DamagedRecords } | undefined;

  constructor(
    services: ServingDependencies,
    topic: PinnedTopic,
    parts: readonly PagePart[],
    max: PageBounds,
    visitor: PageVisitor<T>,
  ) {
    this.#services = services;
    this.#topic = topic;
    this.parts = parts;
    this.#recordsMax = max.records;
    this.#bytesMax = max.bytes;
    this.#visitor = visitor;
    this.#key = max.key;
    this.#isFair = max.key === undefined;
    const isWide = parts.length > limits.PAGE_SHARES_MAX;
    this.#fairBytes = isWide ? limits.PAGE_FAIR_BYTES : limits.PAGE_PASSED_BYTES;
  }

  /** Reads the page, and returns what the visitor makes of it. Returns no promise when the page is small and its records are in memory. Rejects with `Overtaken`. */
  read(): T | Promise<T> {
    for (;;) {
      const quotas = this.#nextShares();
      if (quotas.length === 0) return this.#waitForBucket() ?? this.#finish();
      const step = this.#services.reading.run(() => this.#readSome(quotas));
      if (step instanceof Promise)
        return step.then(
          () => this.read(),
          (error: unknown) => {
            this.#visitor.drop();
            throw error;
          },
        );
    }
  }

  /** A page waits for the bucket only while it is empty, and only until any partition has records. */
  #waitForBucket(): Promise<T> | undefined {
    const topic = this.#topic;
    if (this.#count > 0 || this.#isFull || !this.#cold.isExpecting) return undefined;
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

  /** The partitions of the next read; none when the page is complete. */
  #nextShares(): readonly Quota[] {
    if (this.#isFull || this.#count >= this.#recordsMax || this.#bytes >= this.#bytesMax) return [];
    this.#round = this.#round.filter(
      ({ part, records, bytes }) => records > 0 && bytes > 0 && this.#isReadable(part),
    );
    if (this.#isFair && this.#count > 0 && this.#passedBytes >= this.#fairBytes) {
      const straggler = stragglerOf(this.#round);
      [this.#isFair, this.#round] = [false, []];
      if (straggler !== undefined) return [straggler];
    }
    if (this.#count > 0 && this.#passedBytes >= limits.PAGE_PASSED_BYTES) return [];
    if (this.#round.length === 0) this.#round = this.#shareOut();
    return this.#round;
  }

  #isReadable(part: PagePart): boolean {
    return (
      !this.#cold.isWaiting(this.#topic, part.partition, part.nextOffset) &&
      part.nextOffset < part.endOffset &&
      !this.#stuck.has(part)
    );
  }

  #shareOut(): Quota[] {
    const recordsLeft = this.#recordsMax - this.#count;
    const all = this.parts.filter((part) => this.#isReadable(part));
    const quotas = this.#isFair ? all.length : 1;
    const records = Math.ceil(recordsLeft / quotas);
    const bytes = Math.ceil((this.#bytesMax - this.#bytes) / quotas);
    const count = this.#isFair ? Math.ceil(recordsLeft / records) : all.length;
    // If the page has no room for a share of every partition, start at a random partition, so that none starves.
    const parts = count < all.length ? fromAnywhere(all).slice(0, count) : all;
    return parts.map((part) => ({ part, records, bytes, isBegun: false }));
  }

  /** Reads the next records of some partitions into the page. */
  #readSome(quotas: readonly Quota[]): undefined | Promise<undefined> {
    const topic = this.#topic;
    const search = this.#key && this.#services.reading.searchStep();
    const reads = quotas.map(({ part, records, bytes }) => ({
      topic,
      partition: part.partition,
      offset: part.nextOffset,
      maxRecords: search?.maxRecords ?? records,
      maxBytes: search?.maxBytes ?? Math.min(limits.CONSUME_STEP_BYTES, bytes),
    }));
    const take = ({ batches, passedBytes }: PinnedSet): undefined | Promise<undefined> => {
      this.#passedBytes += passedBytes;
      for (const [i, quota] of quotas.entries()) {
        const batch = batches[i];
        if (batch === undefined || this.#isFull) continue;
        if (batch instanceof DamagedRecords) this.#failed(quota.part, batch);
        else if (batch instanceof Error) return Promise.reject(batch);
        else this.#take(quota, batch);
      }
      return undefined;
    };
    const step = search ?? {
      maxRecords: this.#isFair ? Infinity : this.#recordsMax - this.#count,
      maxBytes: limits.CONSUME_STEP_BYTES,
      maxPassedBytes: this.#isFair ? this.#fairBytes : Infinity,
    };
    const set = this.#cold.read(reads, step);
    return set instanceof Promise
      ? set.then((found) => this.#services.reading.count(() => take(found)))
      : take(set);
  }

  #take(quota: Quota, batch: RecordBatch): void {
    const { part } = quota;
    const before = part.nextOffset;
    this.#visitor.partition(part.partition);
    try {
      // The partition's next record does not fit into its share or into the page, or its records were deleted.
      if (this.#append(quota, batch)) {
        this.#isFull ||= !quota.isBegun;
        quota.records = 0;
      } else if (part.nextOffset === before) this.#stuck.add(part);
    } catch (error) {
      if (!(error instanceof DamagedRecords)) throw error;
      this.#failed(part, error);
    }
    if (!this.#visitor.hasRoom() || this.#searchedBytes >= limits.KEY_PAGE_BYTES)
      this.#isFull = true;
  }

  /** Writes a batch of records to the page. Returns true when the next record does not fit into the partition's share of the page. */
  #append(quota: Quota, batch: RecordBatch): boolean {
    const { part } = quota;
    part.endOffset = batch.nextOffset;
    if (part.nextOffset < batch.startOffset && !part.maySkip) return false;
    part.maySkip = false;
    part.nextOffset = Math.max(part.nextOffset, batch.startOffset);
    const key = this.#key;
    for (const slice of batch.slices) {
      if (key !== undefined) this.#searchedBytes += slice.end - slice.start;
      cursor.open(slice).skipTo(part.nextOffset);
      while (cursor.next()) {
        if (key !== undefined && !cursor.hasKey(key)) continue;
        const bytes = replyBytesOf(cursor);
        // Each partition's first record may exceed its share of the bytes, and the very first may exceed the total limit.
        const room = Math.min(this.#bytesMax - this.#bytes, quota.isBegun ? quota.bytes : Infinity);
        const isUsedUp = quota.records === 0 || this.#count === this.#recordsMax;
        if (isUsedUp || (this.#count > 0 && bytes > room)) return true;
        this.#visitor.record(cursor, this.#count);
        this.#count += 1;
        this.#bytes += bytes;
        this.#valueBytes += cursor.valueEnd - cursor.valueStart;
        quota.isBegun = true;
        quota.records -= 1;
        quota.bytes -= bytes;
        part.nextOffset = cursor.offset + 1;
        part.lastMs = slice.timestampMs;
      }
      part.nextOffset = Math.max(part.nextOffset, slice.baseOffset + slice.count);
    }
    return false;
  }

  /** The page skips a damaged partition, and reports the damage only when there are no other records to return. */
  #failed(part: PagePart, error: DamagedRecords): void {
    this.#damage ??= { part, error };
    this.#stuck.add(part);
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

/**
 * Reads begin with the oldest records, so one partition that they have not reached gets a read of its own. It is the one that
 * is nearest to its end, or any, so that none starves.
 */
function stragglerOf(round: readonly Quota[]): Quota | undefined {
  const unreached = fromAnywhere(round.filter(({ isBegun }) => !isBegun));
  const lagOf = ({ part }: Quota): number => part.endOffset - part.nextOffset;
  if (Math.random() < 0.5) unreached.sort((left, right) => lagOf(left) - lagOf(right));
  return unreached[0];
}

/** A list that begins at a random one of its items, and wraps around. */
function fromAnywhere<Item>(items: readonly Item[]): Item[] {
  const first = Math.floor(Math.random() * items.length);
  return [...items.slice(first), ...items.slice(0, first)];
}
