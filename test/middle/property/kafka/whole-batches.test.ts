// Two nodes get the same drawn history. One stores records, the other whole batches. No reader may see a difference.

import { expect, test } from "bun:test";
import { CODEC, RecordCursor, type RecordSlice } from "../../../../src/base/model/record.ts";
import type { RecordSet } from "../../../../src/engine/broker/mod.ts";
import { Salvage } from "../../../../src/engine/log/mod.ts";
import type { Topic } from "../../../../src/engine/topics/mod.ts";
import { unpack } from "../../../../src/server/kafka/batches/unpack.ts";
import {
  type BatchOptions,
  batchesIn,
  checksum,
  decodeBatches,
  encodeBatch,
  type KafkaRecord,
  type ReadRecord,
  seal,
} from "../../../support/kafka-batch.ts";
import { CODECS, portablePack } from "../../../support/kafka-codecs.ts";
import { Prng } from "../../../support/prng.ts";
import { runs } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";
import { KafkaNode } from "../../../support/sim/kafka-node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";

const { SEED = "1", HISTORIES = runs(4) } = process.env;
const SEEDS = Array.from({ length: Number(HISTORIES) }, (_, i) => 1001 * Number(SEED) + i);
const PARTITIONS = 3;
const STEPS = 50;
const TRANSACTIONAL = 16;
const LATEST = -3;
const HOLE_BYTES_MAX = 3;
const LIMITS = { segmentBytes: 1 << 16, slabBytes: 1 << 13, tailBytes: 1 << 15, mergeDeltasMax: 3 };

interface Shown {
  readonly offset: number;
  readonly text: string;
}

/** Everything that a reader can learn of the records of a slice. */
function shownIn(slice: RecordSlice, from = slice.baseOffset): Shown[] {
  const records: Shown[] = [];
  const cursor = new RecordCursor().open(slice).skipTo(from);
  const hex = (start: number, end: number) =>
    start >= 0 && slice.bytes.subarray(start, end).toHex();
  while (cursor.next()) {
    const { offset, flags, codec, eventTimeMs, timestampMs } = cursor;
    const key = hex(cursor.keyStart, cursor.keyEnd);
    const headers = hex(cursor.headersStart, cursor.headersEnd);
    const value = hex(cursor.valueStart, cursor.valueEnd);
    records.push({
      offset,
      text: [flags, codec, eventTimeMs, timestampMs, key, headers, value].join(),
    });
  }
  return records;
}

/** Reads as HTTP, queues and SQL do. Each page ends where the reader's own limit does. */
function read({ node, topicId }: KafkaNode, partition: number, from: number, limit: Limit) {
  const records: Shown[] = [];
  const end = Math.min(
    from + limit.offsets,
    node.broker.records.range(topicId, partition).nextOffset,
  );
  for (let offset = from; offset < end; ) {
    const before = offset;
    const take = ({ slices }: { slices: readonly RecordSlice[] }): void => {
      for (const slice of slices) {
        expect(slice.baseOffset).toBeLessThanOrEqual(offset);
        const next = Math.min(end, before + limit.maxRecords, slice.baseOffset + slice.count);
        records.push(...shownIn(slice, offset).filter((record) => record.offset < next));
        offset = Math.max(offset, next);
        if (next < slice.baseOffset + slice.count) return;
      }
    };
    const found = node.broker.records.read({ ...limit, topicId, partition, offset });
    if (found instanceof Promise) node.wait(found.then(take));
    else take(found);
    expect(offset).toBeGreaterThan(before);
  }
  return records;
}

/** What one read of all partitions returns of those that it reaches. Its limit cuts at chunks, which differ between the forms. */
function readSet({ node, topicId }: KafkaNode, limit: Limit): [number, Shown][] {
  const reads = Array.from({ length: PARTITIONS }, (_, partition) => {
    const { startOffset: offset } = node.broker.records.range(topicId, partition);
    return { ...limit, topicId, partition, offset };
  });
  const take = ({ batches }: RecordSet): [number, Shown][] =>
    reads.flatMap(({ partition, offset }) => {
      const batch = batches[partition];
      if (batch instanceof Error) throw batch;
      const records = (batch?.slices ?? []).flatMap((slice) => shownIn(slice, offset));
      return records.map((record): [number, Shown] => [partition, record]);
    });
  const set = node.broker.records.readSet(reads, limit);
  return set instanceof Promise ? node.wait(set.then(take)) : take(set);
}

interface Limit {
  readonly offsets: number;
  readonly maxRecords: number;
  readonly maxBytes: number;
}

const ALL: Limit = { offsets: Infinity, maxRecords: 1e6, maxBytes: 1 << 20 };

const textOf = ({ offset, timeMs, key, value, headers }: ReadRecord, timeType: number): string =>
  [
    offset,
    timeMs,
    timeType,
    ...[key, value, ...headers.flat()].map((part) => part?.toHex() ?? "null"),
  ].join();

/** Fetches as a consumer does. Each record comes with the codec of its batch. */
async function fetched(
  side: KafkaNode,
  index: number,
  from: number,
  limit: Limit,
  version: number,
) {
  const records = [];
  const { nextOffset } = side.node.broker.records.range(side.topicId, index);
  const end = Math.min(from + limit.offsets, nextOffset);
  for (let offset = from; offset < end; ) {
    const part = await side.fetch(index, offset, limit.maxBytes, version);
    const batches = batchesIn(part.records ?? null);
    expect([part.error, batches.length > 0]).toEqual([0, true]);
    let count = 0;
    for (const { codec, bytes } of batches) {
      const head = Buffer.from(bytes.subarray(0, 61));
      const attributes = head.readInt16BE(21);
      expect(head.readInt32BE(17)).toBe(checksum(bytes.subarray(21)));
      expect(Number(head.readBigInt64BE(0))).toBeGreaterThanOrEqual(offset);
      offset = Number(head.readBigInt64BE(0)) + head.readInt32BE(23) + 1;
      const body = codec === 0 ? bytes.subarray(61) : await unpack(codec, bytes.subarray(61), 1e7);
      head.writeInt16BE(attributes & ~7, 21);
      const own = decodeBatches(seal(Buffer.concat([head, body])));
      if (own.length === 0) continue;
      count += own.length;
      expect([attributes & ~15, head.toString("hex", 43, 57)]).toEqual([0, "ff".repeat(14)]);
      expect(Number(head.readBigInt64BE(35))).toBe(Math.max(...own.map(({ timeMs }) => timeMs)));
      for (const record of own)
        if (record.offset < end)
          records.push({ text: textOf(record, attributes & 8), ...record, codec });
    }
    if (count > 1) expect(part.records?.length).toBeLessThanOrEqual(limit.maxBytes);
  }
  return records;
}

function exported({ node }: KafkaNode, topic: string | undefined): Shown[][] {
  const partitions = Array.from({ length: PARTITIONS }, (): Shown[] => []);
  const salvage = new Salvage(node.disk.files, { topic });
  for (const slice of salvage.records())
    partitions[slice.partition]?.push(...shownIn(slice, slice.firstOffset));
  expect(salvage.damagedPlaces).toBe(0);
  return partitions;
}

class Twins {
  readonly #random: Prng;
  readonly #sides: readonly [KafkaNode, KafkaNode];
  /** The transactional producer, and its sequence numbers while a transaction is open. */
  #producer = { producerId: -1, epoch: -1 };
  #sequences: number[] | undefined;
  #producerIds = 0;
  #hasBucket = false;
  #writes = 0;
  /** A hole that compaction leaves ends with its chunk, so the sizes may then differ by one hole for each write. */
  #holeBytesMax = 0;
  /** A pack holds no aborted records, so their bytes are freed with the first record of their block, which differs between the forms. */
  #abortedBytesMax = 0;
  #bytesBeforeTransaction = 0;

  constructor(random: Prng, sides: readonly [KafkaNode, KafkaNode]) {
    this.#random = random;
    this.#sides = sides;
  }

  #pick<T>(...choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  /** Does the same on both nodes at the same time of their clocks, and demands the same result. */
  async #both<T>(what: string, act: (side: KafkaNode) => T | Promise<T>): Promise<T> {
    const nowMs = Math.max(...this.#sides.map(({ node }) => node.clock.wall)) + 1;
    const results: T[] = [];
    for (const side of this.#sides) {
      side.node.clock.pass(nowMs - side.node.clock.wall);
      results.push(await act(side));
    }
    expect(results[1], what).toEqual(results[0]);
    return results[0] as T;
  }

  #batch(options: BatchOptions = {}): Buffer {
    const random = this.#random;
    const text = () => `${random.below(100)} ${"an event ".repeat(this.#pick(1, 4, 4, 20))}`;
    const part = () => (random.chance(0.15) ? this.#pick(null, "") : text());
    const keys = this.#pick(5, 100, 1e6);
    const isTimed = random.chance(0.95);
    const records = Array.from(
      { length: this.#pick(1, 3, 8, 12, 20, 20, 70) },
      (): KafkaRecord => ({
        key: random.chance(0.05) ? this.#pick(null, "") : `key ${random.below(keys)}`,
        value: part(),
        headers: Array.from({ length: this.#pick(0, 0, 0, 1, 3) }, () => [
          this.#pick("", "trace"),
          part(),
        ]),
        timeMs: isTimed ? 1e12 + random.below(100_000) : this.#pick(-1, -5, 0),
      }),
    );
    const { attributes, pack } = this.#pick<(typeof CODECS)[number]>(...CODECS);
    const isPortable = random.chance(0.85);
    return encodeBatch(records, {
      ...options,
      attributes: attributes | (options.attributes ?? 0),
      pack: (bytes) => (isPortable ? portablePack(attributes, bytes) : pack(bytes, random)),
    });
  }

  /** Batches and single records, which share entries. */
  async #write(): Promise<void> {
    const writes = Array.from({ length: this.#pick(1, 2, 6) }, () => {
      const partition = this.#pick(0, this.#random.below(PARTITIONS));
      const kind = this.#pick("plain", "idempotent", "batch", "batch", "in transaction");
      const key = `key ${this.#random.below(5)}`;
      if (kind === "plain") return { partition, key };
      if (kind === "idempotent")
        return { partition, batch: this.#batch({ producerId: 1e6 + ++this.#producerIds }) };
      if (kind === "batch" || this.#sequences === undefined)
        return { partition, batch: this.#batch() };
      const sequence = this.#sequences[partition] ?? 0;
      const batch = this.#batch({ ...this.#producer, sequence, attributes: TRANSACTIONAL });
      this.#sequences[partition] = sequence + batch.readInt32BE(57);
      return { partition, batch, id: "p" };
    });
    this.#writes += writes.length;
    await this.#both("write", async (side) => {
      const waiters: number[] = [];
      for (const { partition, key = "", batch, id } of writes)
        if (batch !== undefined) await side.send(partition, batch, id);
        else waiters.push(side.node.send(side.topicId, "from HTTP", { partition, key }));
      side.commit();
      for (const waiter of waiters) expect(side.node.outcome(waiter)).not.toHaveProperty("refused");
    });
  }

  /** Begins a transaction with some writes, or ends the open one. */
  async #transact(): Promise<void> {
    const isOpen = this.#sequences !== undefined;
    const isCommit = this.#random.chance(0.5);
    const newId = ++this.#producerIds;
    const own = { id: "p", scope: "", scopeName: "", connectedMs: 0, isVersionTwo: true };
    const sender = { ...own, ...this.#producer };
    const given = await this.#both("transaction", ({ node }) => {
      const { kafkaTransactions } = node.broker;
      return node.wait(
        isOpen && this.#sequences?.length
          ? kafkaTransactions.end(sender, isCommit, newId)
          : kafkaTransactions.init({ ...sender, producerId: -1, epoch: -1 }, 900_000, newId),
      );
    });
    if (!given.ok) throw new Error(`Refused: ${given.error}`);
    this.#producer = { producerId: given.value.producerId, epoch: given.value.epoch };
    const [side] = this.#sides;
    const { bytesTotal } = side.node.replica.state.byId(side.topicId) as Topic;
    const bytes = bytesTotal.reduce((sum, own) => sum + own);
    if (isOpen && !isCommit) this.#abortedBytesMax += bytes - this.#bytesBeforeTransaction;
    this.#bytesBeforeTransaction = bytes;
    this.#sequences = isOpen ? undefined : [];
    for (let i = 0; i < (isOpen ? 0 : 3); i++) await this.#write();
  }

  #expectSame(what: string, [converted = 0, whole = 0]: readonly number[]): void {
    const bound = this.#hasBucket ? this.#abortedBytesMax : this.#holeBytesMax;
    expect(Math.abs(converted - whole), what).toBeLessThanOrEqual(bound);
  }

  async #place(): Promise<{ partition: number; offset: number }> {
    const partition = this.#pick(0, this.#random.below(PARTITIONS));
    const sizes: number[] = [];
    const { startOffset, nextOffset } = await this.#both("range", ({ node, topicId }) => {
      // The leader measures what compaction has removed some time later.
      const topic = node.replica.state.byId(topicId) as Topic;
      node.until(() => node.replica.compaction.isSizeKnown(topic, partition));
      const { bytes, ...range } = node.broker.records.range(topicId, partition);
      sizes.push(bytes);
      return range;
    });
    this.#expectSame("bytes", sizes);
    return { partition, offset: startOffset + this.#random.below(nextOffset - startOffset + 1) };
  }

  async #delete(): Promise<void> {
    const { partition, offset } = await this.#place();
    const beforeOffset = this.#pick(offset >> 1, offset >> 1, offset, offset, 1e9);
    const isReclaimed = this.#random.chance(0.5);
    const sizes: number[] = [];
    await this.#both("deletion", ({ node, topicId }) => {
      const freed = node.good(
        node.broker.deletions.deleteBefore({ topic: "t", partition, beforeOffset }),
      );
      if (isReclaimed) node.replica.log.reclaimer.hurry();
      node.rest();
      sizes.push(freed.freedBytes);
      // Only at the level of whole batches does compaction free aborted ranges, whose offsets then count again.
      const count = this.#holeBytesMax > 0 ? undefined : freed.deletedCount;
      return [node.broker.records.range(topicId, partition).startOffset, count];
    });
    this.#expectSame("freed bytes", sizes);
  }

  /** The policy holds only for one pass, because a pass in the background begins when a segment is full. */
  async #compact(): Promise<void> {
    // A pass leaves out a chunk that reaches into an open transaction, and the two forms have other chunks.
    if (this.#sequences !== undefined) await this.#transact();
    this.#holeBytesMax = HOLE_BYTES_MAX * this.#writes;
    await this.#both("compaction", (side) => {
      const { node } = side;
      const { probe } = node.replica.log.keys;
      side.set("cleanup.policy", "compact");
      node.rest();
      // The first pass to end may have begun before the request.
      for (const passes of [probe.passes + 1, probe.passes + 2]) {
        node.broker.compact();
        node.until(() => probe.passes >= passes);
      }
      node.rest();
      side.set("cleanup.policy", "delete");
      return this.#all(side);
    });
  }

  async #configure(): Promise<void> {
    const [name, value] = this.#pick<[string, string]>(
      ["compression.type", this.#pick(...Object.keys(CODEC))],
      ["message.timestamp.type", "LogAppendTime"],
    );
    await this.#both(name, (side) => side.set(name, value));
    await this.#write();
    await this.#look();
    await this.#both("defaults", (side) => {
      side.set("compression.type", "producer");
      side.set("message.timestamp.type", "CreateTime");
    });
  }

  /** Compares what readers get from a drawn place on. */
  async #look(): Promise<void> {
    const { partition, offset } = await this.#place();
    const limit = {
      offsets: this.#pick(5, 40, 150),
      maxRecords: this.#pick(1, 7, 1000),
      maxBytes: this.#pick(1, 300, 3000, 1 << 20),
    };
    await this.#both("read", (side) => read(side, partition, offset, limit));
    const inSets = this.#sides.flatMap((side) => readSet(side, limit));
    if (inSets.length > 0) {
      const all = this.#all(this.#sides[0]).map((own) => new Map(own.map((r) => [r.offset, r])));
      expect(inSets.map(([other, { offset: at }]) => [other, all[other]?.get(at)])).toEqual(inSets);
    }
    await this.#fetch(partition, offset, limit, this.#pick(4, 9, 10, 12));
    const timeMs = this.#pick(LATEST, 0, 1e12 + this.#random.below(110_000), 1e12 + 99_000);
    await this.#both("search by time", (side) => side.search(partition, timeMs));
  }

  async #fetch(partition: number, offset: number, limit: Limit, version: number): Promise<void> {
    const codecs: number[][] = [];
    await this.#both("fetch", async (side) => {
      const records = await fetched(side, partition, offset, limit, version);
      codecs.push(records.map(({ codec }) => codec));
      return records.map(({ text }) => text);
    });
    // A fetch leaves records uncompressed that are too few to shrink, which depends on where its batches end.
    const [converted = [], whole = []] = codecs;
    expect(
      whole.filter((codec, i) => codec * (converted[i] ?? 0) > 0 && codec !== converted[i]),
    ).toEqual([]);
    if (version < 10) expect(whole).not.toContain(CODEC.zstd);
    this.codecs.all += whole.length;
    this.codecs.same += whole.filter((codec, i) => codec === converted[i]).length;
  }

  /** Fetched records, and those of them that both nodes served in the same codec. */
  readonly codecs = { all: 0, same: 0 };

  #all(side: KafkaNode): Shown[][] {
    return Array.from({ length: PARTITIONS }, (_, partition) => {
      const { startOffset } = side.node.broker.records.range(side.topicId, partition);
      return read(side, partition, startOffset, ALL);
    });
  }

  async step(mayCompact: boolean): Promise<void> {
    const restart = () => this.#both("restart", (side) => this.#hasBucket || side.restart());
    const removal = mayCompact ? this.#compact : this.#delete;
    const rare = [this.#delete, removal, this.#configure, this.#transact, this.#transact];
    const act = this.#random.chance(0.3)
      ? this.#pick<() => unknown>(...rare, restart)
      : this.#write;
    await act.call(this);
    await this.#look();
  }

  async compareAll(): Promise<void> {
    if (this.#sequences !== undefined) await this.#transact();
    await this.#both("rest", ({ node }) => node.rest());
    const all = await this.#both("all records", (side) => this.#all(side));
    for (const [partition, records] of all.entries())
      if (records[0] !== undefined) await this.#fetch(partition, records[0].offset, ALL, 12);
    if (this.#hasBucket) return;
    for (const topic of ["t", undefined])
      expect(await this.#both("export", (side) => exported(side, topic))).toEqual(all);
  }

  async pack(): Promise<void> {
    for (let i = 0; i < 5; i++) await this.#write();
    const packBlockBytes = this.#pick(500, 5000);
    this.#hasBucket = true;
    // Only sealed segments are packed, and whole batches fill them later.
    await this.#both("filler", ({ node }) => {
      const filler = node.topic("filler");
      for (let i = 0; i < 6; i++) node.produce(filler, "x".repeat(LIMITS.segmentBytes / 3));
    });
    await this.#both("packing", (side) => {
      startTiering(side.node, {}, { packBlockBytes });
      side.isTicking = true;
      runFor(side.node, 30_000);
      expect(
        Math.max(...(side.node.replica.state.byId(side.topicId)?.packedEnd ?? [])),
      ).toBePositive();
    });
  }
}

test.each(SEEDS)(
  "every reader gets the same from whole batches as from records, seed %d",
  async (seed) => {
    await using http = await startHttpNode();
    const random = new Prng(seed);
    const log = {
      chunkBlockBytes: [1, 500, 65_536][random.below(3)] as number,
      openedBytesMax: [0, 5000, 1 << 24][random.below(3)] as number,
      pointSpacingBytes: [1, 4096, 1 << 18][random.below(3)] as number,
    };
    const sideOf = (wholeBytesMin: number): KafkaNode => {
      const tuning = { log, broker: { retentionPassMs: 0, wholeBytesMin } };
      const side = new KafkaNode(http.serving, { limits: LIMITS, tuning }, PARTITIONS);
      side.set("compression.type", "producer");
      return side;
    };
    const [converted, whole] = [sideOf(Infinity), sideOf(200)];
    const twins = new Twins(random, [converted, whole]);

    // A topic that was compacted never moves to packs.
    const mayCompact = seed % 2 === 1;
    for (let i = 0; i < STEPS; i++) await twins.step(mayCompact);
    await twins.compareAll();
    if (!mayCompact) {
      await twins.pack();
      for (let i = 0; i < STEPS / 2; i++) await twins.step(false);
      await twins.compareAll();
    }

    expect(converted.stats.forms.get("whole")).toBe(0);
    expect(whole.stats.forms.get("whole")).toBeGreaterThan(whole.stats.forms.get("converted") ?? 0);
    expect(twins.codecs.same).toBeGreaterThan(0.7 * twins.codecs.all);
  },
  60_000,
);
