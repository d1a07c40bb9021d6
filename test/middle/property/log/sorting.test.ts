// Two nodes get the same drawn history in a wide topic, and one of them sorts its segments from time to time. Every reader must get
// the same records with the same times from it before and after, and from the other node.

import { expect, test } from "bun:test";
import type { Topic } from "../../../../src/engine/topics/mod.ts";
import { watchSorts } from "../../../sim/sorting.ts";
import { type BatchOptions, encodeBatch } from "../../../support/kafka-batch.ts";
import { CODECS, portablePack } from "../../../support/kafka-codecs.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, SEED } from "../../../support/seeded.ts";
import { type HttpNode, startHttpNode } from "../../../support/sim/http-node.ts";
import { KafkaNode } from "../../../support/sim/kafka-node.ts";
import { Readers } from "../../../support/sim/readers.ts";

const SEEDS = Array.from({ length: runs(8) }, (_, i) => 1000 * SEED + i);
const ROUNDS = 2;
const STEPS = 24;
const TRANSACTIONAL = 16;
const EVENT_MS = 1e12;

class Twins {
  readonly #random: Prng;
  readonly #url: string;
  readonly #partitions: number;
  readonly #plain: KafkaNode;
  readonly #sorting: KafkaNode;
  /** The limits of the node that sorts. A restart reads them again. */
  readonly #limits: { sorts: boolean; archiveEntryBytes: number };
  readonly #startMs: number;
  #writtenMs = 0;
  #producerIds = 0;
  #isCompacted = false;
  sorts = 0;

  constructor(random: Prng, { serving, url }: HttpNode) {
    this.#random = random;
    this.#url = url;
    this.#partitions = this.#pick(8, 24, 40);
    const limits = {
      ...{ segmentBytes: 1 << 15, slabBytes: 1 << 14, tailBytes: 1 << 14, segmentsKept: 0 },
      ...{
        sorts: false,
        sortCheckMs: 0,
        sortGrowthMax: this.#pick(0, 9),
        scatteredChunkBytes: 1 << 20,
      },
      ...{ compresses: random.chance(0.75), compressAgeMs: 0, compressBlockBytes: 4096 },
      archiveEntryBytes: this.#pick(1, 100, 1000, 16_384),
      rewriteWindowBytes: this.#pick(3000, 1 << 20),
      readBudgetBytes: this.#pick(1, 3000, 1 << 20),
      readPieceBytes: this.#pick(500, 16_384),
      sparsePieceBytes: this.#pick(120, 500),
      chunkBlockBytes: this.#pick(100, 65_536),
      pointSpacingBytes: this.#pick(1, 4096, 1 << 18),
    };
    const sideOf = (own: typeof limits): KafkaNode => {
      const tuning = { broker: { retentionPassMs: 0, wholeBytesMin: 200 } };
      const side = new KafkaNode(serving, { limits: own, tuning }, this.#partitions);
      side.set("compression.type", "producer");
      return side;
    };
    this.#limits = limits;
    this.#plain = sideOf({ ...limits });
    this.#sorting = sideOf(limits);
    this.#startMs = this.#plain.node.clock.wall;
  }

  get wholeBatches(): number {
    return this.#sorting.stats.forms.get("whole") ?? 0;
  }

  #pick<T>(...choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  /** Does the same on both nodes at the same time of their clocks, and demands the same result. */
  async #both<T>(what: string, act: (side: KafkaNode) => T | Promise<T>): Promise<T> {
    const sides = [this.#plain, this.#sorting];
    const nowMs =
      Math.max(...sides.map(({ node }) => node.clock.wall)) + this.#pick(1, 1, 70, 9000);
    const results: T[] = [];
    for (const side of sides) {
      side.node.clock.pass(nowMs - side.node.clock.wall);
      results.push(await act(side));
    }
    expect(results[1], what).toEqual(results[0]);
    return results[0] as T;
  }

  #batch(options: BatchOptions = {}): Buffer {
    const random = this.#random;
    const records = Array.from({ length: this.#pick(1, 1, 2, 3, 12) }, () => ({
      key: `key ${random.below(this.#pick(3, 1000))}`,
      value: `${random.below(100)} ${"an event ".repeat(this.#pick(1, 4, 20))}`,
      timeMs: EVENT_MS + random.below(100_000),
    }));
    const { attributes } = this.#pick<(typeof CODECS)[number]>(...CODECS);
    return encodeBatch(records, {
      ...options,
      attributes: attributes | (options.attributes ?? 0),
      pack: (bytes) => portablePack(attributes, bytes),
    });
  }

  /** Batches and single records for many partitions, which share entries. */
  async #write(): Promise<void> {
    const writes = Array.from({ length: this.#pick(1, 5, 16) }, () => ({
      partition: this.#random.below(this.#partitions),
      key: `key ${this.#random.below(5)}`,
      batch: this.#random.chance(0.6) ? this.#batch() : undefined,
    }));
    await this.#both("write", async (side) => {
      const waiters: number[] = [];
      for (const { partition, key, batch } of writes)
        if (batch !== undefined) await side.send(partition, batch);
        else waiters.push(side.node.send(side.topicId, "from HTTP", { partition, key }));
      side.commit();
      for (const waiter of waiters) expect(side.node.outcome(waiter)).not.toHaveProperty("refused");
    });
  }

  /** A transaction in several partitions, with other writes between its own. */
  async #transact(isCommit: boolean): Promise<void> {
    const own = { id: "p", scope: "", scopeName: "", connectedMs: 0, isVersionTwo: true };
    const [first, next] = [++this.#producerIds, ++this.#producerIds];
    const { producerId, epoch } = await this.#both("begin", ({ node }) => {
      const sender = { ...own, producerId: -1, epoch: -1 };
      const given = node.wait(node.broker.kafkaTransactions.init(sender, 900_000, first));
      if (!given.ok) throw new Error(`Refused: ${given.error}`);
      return given.value;
    });
    const sequences: number[] = [];
    for (let i = 0; i < 6; i++) {
      const partition = this.#random.below(this.#pick(2, this.#partitions));
      const sequence = sequences[partition] ?? 0;
      const batch = this.#batch({ producerId, epoch, sequence, attributes: TRANSACTIONAL });
      sequences[partition] = sequence + batch.readInt32BE(57);
      await this.#both("transactional write", async (side) => {
        await side.send(partition, batch, "p");
        side.commit();
      });
      if (this.#random.chance(0.3)) await this.#write();
    }
    const ended = await this.#both("end", ({ node }) =>
      node.wait(node.broker.kafkaTransactions.end({ ...own, producerId, epoch }, isCommit, next)),
    );
    expect(ended.ok).toBeTrue();
  }

  /** Its offset may lie inside a chunk. */
  async #delete(): Promise<void> {
    const partition = this.#random.below(this.#partitions);
    const { node, topicId } = this.#plain;
    const beforeOffset = this.#random.below(
      node.broker.records.range(topicId, partition).nextOffset + 2,
    );
    const request = { topic: "t", partition, beforeOffset };
    await this.#both(
      "deletion",
      (side) => side.node.good(side.node.broker.deletions.deleteBefore(request)).deletedCount,
    );
  }

  /** The policy holds only for one pass, so that none runs beside the readers. */
  async compact(): Promise<void> {
    this.#isCompacted = true;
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
      return probe.records;
    });
  }

  async writeHistory(): Promise<void> {
    for (let i = 0; i < STEPS; i++) {
      await this.#write();
      if (i % 8 === 0) await this.#transact(i % 16 !== 0);
      if (this.#random.chance(0.2)) await this.#delete();
    }
    this.#writtenMs = this.#plain.node.clock.wall;
  }

  /** Retention goes by chunks, by their sizes and their times. */
  async retain(): Promise<void> {
    // The leader measures what compaction has removed some time later.
    let ranges = await this.#both("sizes", (side) => {
      const { node, topicId } = side;
      const topic = node.replica.state.byId(topicId) as Topic;
      for (let partition = 0; partition < this.#partitions; partition++)
        node.until(() => node.replica.compaction.isSizeKnown(topic, partition));
      return new Readers(side, this.#url).ranges();
    });
    const keptMs = this.#startMs + this.#pick(0.3, 0.6) * (this.#writtenMs - this.#startMs);
    for (const maxBytes of [0, this.#pick(300, 800)]) {
      const before = ranges;
      ranges = await this.#both(`retention by ${maxBytes > 0 ? "size" : "age"}`, (side) => {
        const { node } = side;
        const maxAgeMs = maxBytes > 0 ? 0 : Math.ceil(node.clock.wall - keptMs);
        node.good(node.broker.deletions.collect({ maxAgeMs, maxBytes }));
        return new Readers(side, this.#url).ranges();
      });
      expect(ranges).not.toEqual(before);
    }
  }

  /** Returns a function that asks every reader of a node, each time with the same limits. */
  #drawCheck(): (side: KafkaNode) => Promise<unknown> {
    const limit = this.#pick(13, 100, 1000);
    const small = [this.#pick(1000, 5000), this.#pick(1, 300, 1 << 20)] as const;
    const appendMs =
      this.#startMs + this.#random.below(this.#plain.node.clock.wall - this.#startMs);
    const eventMs = EVENT_MS + this.#random.below(100_000);
    return async (side) => {
      side.node.rest();
      const readers = new Readers(side, this.#url);
      const records = await readers.consume(limit);
      expect(await readers.tail(records.length), "tail").toEqual(records);
      expect(await readers.browse(10 * limit), "browse").toEqual(records);
      expect(await readers.sql(), "SQL").toEqual(records);
      expect(readers.salvage("t"), "export of the topic").toEqual(records);
      expect(readers.salvage(undefined), "export").toEqual(records);
      // A compacted topic cannot have a queue.
      if (!this.#isCompacted) expect(await readers.lease(100), "leases").toEqual(records);
      const fetched = await readers.fetch(1 << 24, 1 << 20);
      expect(fetched).toHaveLength(records.length);
      expect(await readers.fetch(...small), "small fetches").toEqual(fetched);
      const found = await readers.lookUp(appendMs, eventMs);
      return { ranges: readers.ranges(), records, fetched, found };
    };
  }

  async sort(): Promise<void> {
    const look = this.#drawCheck();
    const before = await this.#both("before sorting", look);
    this.#limits.sorts = true;
    this.#sorting.restart();
    const { node } = this.#sorting;
    // It also demands that no archive is larger than its segment.
    watchSorts(node.replica, { limits: this.#limits });
    node.rest();
    node.until(() => node.replica.log.reclaimer.sorter.probe.scatteredBytes === 0);
    // The first sort can begin during the start, before it is watched.
    this.sorts += node.replica.log.reclaimer.sorter.probe.segments;
    expect(await look(this.#sorting), "after sorting").toEqual(before);
    this.#limits.sorts = false;
    await this.#both("restart", (side) => side.restart());
  }

  async compareAll(): Promise<void> {
    await this.#both("at the end", this.#drawCheck());
  }
}

test.each(SEEDS)(
  "every reader gets the same before and after sorting, seed %d",
  async (seed) => {
    await using http = await startHttpNode();
    const twins = new Twins(new Prng(seed), http);
    for (let round = 0; round < ROUNDS; round++) {
      await twins.writeHistory();
      await twins.sort();
      // The next round then has sorted archives with holes, beside new segments.
      if (round === 0 && seed % 4 !== 3) await twins.compact();
    }
    await twins.retain();
    await twins.compareAll();

    expect(twins.sorts).toBeGreaterThanOrEqual(ROUNDS);
    expect(twins.wholeBatches).toBePositive();
  },
  180_000,
);
