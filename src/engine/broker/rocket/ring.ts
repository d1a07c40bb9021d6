// Holds the records of rocket (in-memory) topics in memory pages, taken from one memory budget. When a partition exceeds its limit, its oldest
// records are evicted. When the budget is used up, the oldest page of the scope that has most is evicted. There is no
// object per record.

import { assert } from "../../../base/lib/assert.ts";
import { type RecordSlice, type RecordTraits, recordSize } from "../../../base/model/record.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import { type SharedLimit, Shares } from "../../../base/model/shares.ts";
import { BROKER_TUNING, type BrokerTuning } from "../tuning.ts";
import { RocketPage } from "./page.ts";

/** Memory limits of rocket (in-memory) topics. */
export interface RocketLimits {
  /** Maximum bytes of all memory pages of rocket (in-memory) topics, including spare pages. */
  readonly bytesMax: number;
  /** Maximum bytes of records in one partition of a rocket (in-memory) topic. */
  readonly partitionBytesMax: number;
}

/** The default memory limits of rocket (in-memory) topics. */
export const ROCKET_LIMITS: RocketLimits = {
  bytesMax: 256 << 20,
  partitionBytesMax: 64 << 20,
};

/** The pages of one scope, in the order of eviction. */
class PageList {
  oldest: RocketPage | undefined;
  #newest: RocketPage | undefined;
  bytes = 0;

  link(page: RocketPage): void {
    page.before = this.#newest;
    page.after = undefined;
    if (this.#newest === undefined) this.oldest = page;
    else this.#newest.after = page;
    this.#newest = page;
    this.bytes += page.bytes.length;
  }

  unlink(page: RocketPage): void {
    if (page.before === undefined) this.oldest = page.after;
    else page.before.after = page.after;
    if (page.after === undefined) this.#newest = page.before;
    else page.after.before = page.before;
    page.before = undefined;
    page.after = undefined;
    this.bytes -= page.bytes.length;
  }
}

/** The in-memory records of one partition of a rocket topic. */
export class RocketPartition {
  readonly key: number;
  readonly topic: string;
  nextOffset: number;
  storedBytes = 0;
  oldest: RocketPage | undefined;
  newest: RocketPage | undefined;

  constructor(key: number, nextOffset: number, topic: string) {
    this.topic = topic;
    this.key = key;
    this.nextOffset = nextOffset;
  }

  get startOffset(): number {
    return this.oldest?.firstOffset ?? this.nextOffset;
  }
}

/** The parts of a produce request that a rocket (in-memory) topic stores. */
export interface RocketRecords {
  readonly key: Uint8Array | undefined;
  readonly headers: Uint8Array | undefined;
  readonly traits?: RecordTraits | undefined;
  readonly body: Uint8Array;
  /** Start and end position of each record in the request body, as in `ProduceRequest`. */
  readonly ranges: Int32Array | undefined;
  readonly count: number;
}

/** The memory store for the records of all rocket (in-memory) topics on this node. */
export class RocketRing {
  readonly #limits: RocketLimits;
  /** Limits of the page size. Each new memory page of a partition is twice as large as the last, so few records take little memory. */
  readonly #pageBytesMin: number;
  readonly #pageBytesMax: number;
  readonly #partitions = new Map<number, RocketPartition>();
  /** Unused memory pages that are kept for reuse, by size. */
  readonly #spare = new Map<number, RocketPage[]>();
  readonly #shares: Shares;
  readonly #limit: SharedLimit;
  /** The pages in use by scope, and the scopes among which they are divided. */
  #lists = new Map<Scope, PageList>();
  #scopes: readonly Scope[] = [];
  /** Bytes of all allocated memory pages, including spare pages. */
  bytes = 0;
  /** Number of records that were evicted from rocket (in-memory) topics for lack of space, since the node started. */
  evicted = 0;

  constructor(limits: RocketLimits, tuning: BrokerTuning = BROKER_TUNING, shares = new Shares()) {
    assert(
      limits.partitionBytesMax <= limits.bytesMax,
      "The limit of one partition must be within the limit of all",
    );
    this.#limits = limits;
    this.#pageBytesMin = tuning.rocketPageBytesMin;
    this.#pageBytesMax = tuning.rocketPageBytesMax;
    this.#shares = shares;
    this.#limit = shares.limit({
      name: "rocket_bytes",
      max: limits.bytesMax,
      setting: "RF_ROCKET_BYTES",
      isRolling: true,
      total: () => this.bytes,
      parts: () => Array.from(this.#currentLists(), ([scope, { bytes }]) => [scope, bytes]),
    });
  }

  /** Divides the pages again if the scopes have changed. */
  #currentLists(): Map<Scope, PageList> {
    if (this.#scopes === this.#shares.scopes) return this.#lists;
    this.#scopes = this.#shares.scopes;
    const former = this.#lists;
    this.#lists = new Map(this.#scopes.map((scope) => [scope, new PageList()]));
    for (const list of former.values())
      for (let page = list.oldest; page !== undefined; page = list.oldest) {
        list.unlink(page);
        this.#listOf(this.#partitions.get(page.owner) as RocketPartition).link(page);
      }
    return this.#lists;
  }

  #listOf({ topic }: RocketPartition): PageList {
    return this.#currentLists().get(this.#shares.ownerOfName(topic)) as PageList;
  }

  /** Maximum bytes of records in one produce request to a rocket (in-memory) topic: half of what a partition may hold. */
  get requestBytesMax(): number {
    return this.#limits.partitionBytesMax / 2;
  }

  /** Returns an in-memory partition, or undefined if it never had a record. */
  find(key: number): RocketPartition | undefined {
    return this.#partitions.get(key);
  }

  /** Returns an in-memory partition, and creates it if needed. A new partition begins at `nextOffset`. */
  partition(key: number, nextOffset: number, topic = ""): RocketPartition {
    const known = this.#partitions.get(key);
    if (known !== undefined) return known;
    const partition = new RocketPartition(key, nextOffset, topic);
    this.#partitions.set(key, partition);
    return partition;
  }

  /** All partitions that this node holds in memory. */
  partitions(): Iterable<RocketPartition> {
    return this.#partitions.values();
  }

  /** Appends records to an in-memory partition. Returns the offset of the first record. */
  append(partition: RocketPartition, records: RocketRecords, timestampMs: number): number {
    const { body, ranges, count } = records;
    const firstOffset = partition.nextOffset;
    if (ranges === undefined) this.#put(partition, timestampMs, records, 0, body.length);
    else
      for (let i = 0; i < count; i++)
        this.#put(
          partition,
          timestampMs,
          records,
          ranges[2 * i] as number,
          ranges[2 * i + 1] as number,
        );
    if (partition.storedBytes > this.#limits.partitionBytesMax)
      this.evicted += this.#dropToBytes(partition, this.#limits.partitionBytesMax);
    return firstOffset;
  }

  #put(
    partition: RocketPartition,
    timestampMs: number,
    { key, headers, traits, body }: RocketRecords,
    from: number,
    to: number,
  ): void {
    const bare = recordSize(key?.length ?? -1, headers?.length ?? -1, to - from, traits);
    let page = partition.newest;
    if (page === undefined || page.end + page.sizeOf(bare, timestampMs) > page.bytes.length)
      page = this.#another(partition, bare, timestampMs);
    const before = page.end;
    page.put(timestampMs, key, headers, body, from, to, traits);
    partition.storedBytes += page.end - before;
    partition.nextOffset += 1;
  }

  /** Adds a memory page to a partition, with space for a record of `bytes`. */
  #another(partition: RocketPartition, bytes: number, timestampMs: number): RocketPage {
    const last = partition.newest?.bytes.length ?? 0;
    const usual = Math.min(Math.max(2 * last, this.#pageBytesMin), this.#pageBytesMax);
    let size = usual;
    while (size < bytes && size < this.#pageBytesMax) size *= 2;
    const page = this.#take(Math.max(size, bytes));
    page.begin(partition.key, partition.nextOffset, timestampMs);
    // The partition may have no pages left: allocating the new page may have evicted even its newest page.
    if (partition.newest === undefined) partition.oldest = page;
    else partition.newest.newer = page;
    partition.newest = page;
    this.#listOf(partition).link(page);
    return page;
  }

  /** Returns a memory page of exactly `bytes`. Frees or evicts other pages to stay within the memory budget. */
  #take(bytes: number): RocketPage {
    for (;;) {
      const spare = this.#spare.get(bytes)?.pop();
      if (spare !== undefined) return spare;
      if (this.bytes === 0 || this.bytes + bytes <= this.#limit.max) {
        this.bytes += bytes;
        return new RocketPage(bytes);
      }
      if (!this.#dropSpare()) this.#evict();
    }
  }

  /** Frees one spare memory page of any size. Returns false if there is none. */
  #dropSpare(): boolean {
    for (const pages of this.#spare.values()) {
      const page = pages.pop();
      if (page === undefined) continue;
      this.bytes -= page.bytes.length;
      return true;
    }
    return false;
  }

  /** Evicts the oldest page of the scope that has most. A page that its partition has written to since the last check gets a second chance. */
  #evict(): void {
    const list = this.#currentLists().get(this.#limit.heaviest());
    let page = list?.oldest;
    assert(list !== undefined && page !== undefined, "There must be a page to drop");
    while (page.isFresh && page.newer === undefined) {
      page.isFresh = false;
      list.unlink(page);
      list.link(page);
      page = list.oldest as RocketPage;
    }
    const partition = this.#partitions.get(page.owner);
    assert(partition?.oldest !== undefined, "A page must belong to a partition");
    this.evicted += partition.oldest.nextOffset - partition.oldest.firstOffset;
    this.#dropOldest(partition);
  }

  #dropOldest(partition: RocketPartition): void {
    const page = partition.oldest;
    assert(page !== undefined, "A partition must have a page to drop");
    partition.storedBytes -= page.storedBytes;
    partition.oldest = page.newer;
    if (page.newer === undefined) partition.newest = undefined;
    page.newer = undefined;
    this.#listOf(partition).unlink(page);
    const size = page.bytes.length;
    const isUsual = size <= this.#pageBytesMax && (size & (size - 1)) === 0;
    const pages = isUsual ? this.#spare.getOrInsert(size, []) : undefined;
    // One spare page serves a steady flow. More would keep the memory of deleted records from other owners.
    if (pages?.length === 0) pages.push(page);
    else this.bytes -= size;
  }

  /**
   * Reads records of an in-memory partition from `offset` on, which must be within its readable range. Returns as many
   * records as requested, or a few more. The result is valid until the next append.
   */
  read(
    partition: RocketPartition,
    offset: number,
    maxRecords: number,
    maxBytes: number,
  ): RecordSlice[] {
    const slices: RecordSlice[] = [];
    const { newest } = partition;
    // Most consumers read recent records, so try the partition's newest page first.
    const isNear = newest !== undefined && newest.firstOffset <= offset;
    let page = isNear ? newest : partition.oldest;
    let records = 0;
    let bytes = 0;
    for (; page !== undefined && records < maxRecords && bytes < maxBytes; page = page.newer) {
      if (page.nextOffset <= offset) continue;
      const slice = page.slice(offset);
      slices.push(slice);
      records += page.nextOffset - Math.max(offset, slice.baseOffset);
      bytes += slice.end - slice.start;
    }
    return slices;
  }

  /** Drops the records of an in-memory partition below `offset`. */
  dropBefore(
    partition: RocketPartition,
    offset: number,
  ): { readonly records: number; readonly bytes: number } {
    const { startOffset, storedBytes } = partition;
    this.#drop(
      partition,
      (page) => page.nextOffset <= offset,
      (first) => first < offset,
    );
    return {
      records: partition.startOffset - startOffset,
      bytes: storedBytes - partition.storedBytes,
    };
  }

  /** Drops the records of an in-memory partition that were appended at or before `timestampMs`. */
  dropUntil(partition: RocketPartition, timestampMs: number): void {
    this.#drop(
      partition,
      (page) => page.lastTimestampMs <= timestampMs,
      (_offset, at) => at <= timestampMs,
    );
  }

  /** Drops the oldest records while an in-memory partition has more than `bytes`. Always keeps the newest record. */
  dropToBytes(partition: RocketPartition, bytes: number): void {
    this.#dropToBytes(partition, bytes);
  }

  #dropToBytes(partition: RocketPartition, bytes: number): number {
    const { startOffset, nextOffset } = partition;
    let surplus = partition.storedBytes - bytes;
    if (surplus <= 0) return 0;
    while (partition.oldest !== partition.newest) {
      const stored = partition.oldest?.storedBytes ?? 0;
      if (stored > surplus) break;
      surplus -= stored;
      this.#dropOldest(partition);
    }
    const whole = partition.oldest?.storedBytes ?? 0;
    this.#drop(
      partition,
      () => false,
      (offset, _at, stored) => offset + 1 < nextOffset && whole - stored < surplus,
    );
    return partition.startOffset - startOffset;
  }

  /** Drops a partition's oldest records: first whole memory pages, then single records of the oldest remaining page. */
  #drop(
    partition: RocketPartition,
    isWhole: (page: RocketPage) => boolean,
    isOver: (offset: number, timestampMs: number, storedBytes: number) => boolean,
  ): void {
    while (partition.oldest !== undefined && isWhole(partition.oldest)) this.#dropOldest(partition);
    const { oldest } = partition;
    if (oldest === undefined) return;
    const before = oldest.storedBytes;
    oldest.dropWhile(isOver);
    partition.storedBytes -= before - oldest.storedBytes;
  }

  /** Removes an in-memory partition with all its records. */
  forget(key: number): void {
    const partition = this.#partitions.get(key);
    if (partition === undefined) return;
    while (partition.oldest !== undefined) this.#dropOldest(partition);
    this.#partitions.delete(key);
  }

  /** Removes all in-memory partitions and frees their memory. */
  clear(): void {
    this.#partitions.clear();
    this.#spare.clear();
    this.#lists.clear();
    this.#scopes = [];
    this.bytes = 0;
  }
}
