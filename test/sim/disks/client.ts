// The client of a cluster with small disks. Each of its topics compresses by another ratio. It remembers what was acknowledged.

import { type Result, succeed } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import { emptyEncodedBatch } from "../../../src/base/model/produce.ts";
import { CODEC, RecordCursor } from "../../../src/base/model/record.ts";
import type { RecordBatch } from "../../../src/engine/broker/record-batch.ts";
import type { KafkaRecord } from "../../support/kafka-batch.ts";
import type { Prng } from "../../support/prng.ts";
import { storedBatch } from "../../support/sim/batches.ts";
import type { SimCluster } from "../../support/sim/cluster.ts";
import { type SimMember, type Stored, TICK_MS } from "../../support/sim/member.ts";
import { pickByWeight } from "../features.ts";
import { claim, contentOf } from "../shadow.ts";
import { type DiskPlan, pick } from "./plan.ts";

const ANSWER_MS = 5000;
const KEYS = 8;

interface Topic {
  readonly id: number;
  readonly name: string;
  /** The share of each value that does not compress. */
  readonly noise: number;
  /** For each partition, the acknowledged values by offset. */
  readonly partitions: readonly Map<number, Uint8Array>[];
  /** The bytes of the acknowledged values. */
  bytes: number;
}

export class Client {
  writes = 0;
  readonly #cluster: SimCluster;
  readonly #prng: Prng;
  readonly #topics = new Map<string, Topic>();
  readonly #weights: Record<string, number>;
  /** The topics that are written as compressed batches. */
  readonly #batched: readonly string[];
  /** The offset of each key's last record in the compacted topic. */
  readonly #latest = new Map<string, number>();

  constructor(cluster: SimCluster, prng: Prng, { features }: DiskPlan) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#batched = features.batches ? ["a", "c", "table"] : [];
    this.#weights = { a: pick(prng, [2, 4, 12]), b: 3, c: pick(prng, [1, 3]), noise: 0 };
    if (features.compaction) this.#weights["table"] = 2;
    const noises = features.tiering ? [0.3, 0.5, 1] : [0.05, 0.2, 0.2, 0.5, 1];
    for (const name of Object.keys(this.#weights)) {
      const count = features.partitions && name !== "table" ? 16 : 1;
      const partitions = Array.from({ length: count }, () => new Map());
      const noise = name === "noise" ? 1 : pick(prng, noises);
      this.#topics.set(name, { id: cluster.topic(name, count), name, noise, partitions, bytes: 0 });
    }
    const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
    if (features.compaction)
      this.#insist(({ broker }) => broker.topicChanges.configure([{ name: "table", changesOf }]));
    if (features.keys) this.#weights["keys"] = 2;
  }

  /** The bytes of the acknowledged values that no compression saves. */
  get noiseBytes(): number {
    return this.#topics.values().reduce((sum, { bytes, noise }) => sum + bytes * noise, 0);
  }

  /** Writes a record or a key. Returns whether it was acknowledged. */
  write(name = pickByWeight(this.#prng, this.#weights)): boolean {
    const prng = this.#prng;
    const leader = this.#cluster.leader();
    const topic = this.#topics.get(name);
    const key = `k${prng.below(KEYS)}`;
    this.writes += 1;
    if (topic === undefined) return this.#put(leader, key);
    const value = contentOf(this.writes, 0, 1000 + prng.below(13_000), topic.noise);
    const partition = prng.below(topic.partitions.length);
    const values = topic.partitions[partition];
    const stored = this.#batched.includes(name)
      ? this.#sendBatch(leader, topic.id, partition, { key, value })
      : this.#outcome(leader, leader.send(topic.id, value, { partition, key }));
    // A write without an acknowledgement may replace the key's record too.
    if (topic.name === "table") values?.delete(this.#latest.get(key) ?? -1);
    if (stored === undefined) return false;
    if (topic.name === "table") this.#latest.set(key, stored.firstOffset);
    else topic.bytes += value.length;
    values?.set(stored.firstOffset, value);
    return true;
  }

  #sendBatch(
    leader: SimMember,
    topicId: number,
    partition: number,
    record: KafkaRecord,
  ): Stored | undefined {
    const codec = this.writes % 2 === 0 ? CODEC.zstd : CODEC.gzip;
    const body = storedBatch([{ ...record, timeMs: this.writes }], codec, codec);
    const waiter = this.#cluster.nextWaiter();
    const batch = { ...emptyEncodedBatch(), topicId, partition, ...body };
    const refused = leader.broker.encoded.produce(waiter, batch);
    return refused === undefined ? this.#outcome(leader, waiter) : undefined;
  }

  #put(leader: SimMember, key: string): boolean {
    const waiter = this.#cluster.nextWaiter();
    const refused = leader.broker.writeKey(waiter, {
      ...{ namespace: "n", key: Buffer.from(key), value: contentOf(this.writes, 0, 100) },
      ...{ expectedCas: -1, ttlMs: 0, idempotencyKey: undefined, ack: "configured" },
    });
    return refused === undefined && this.#outcome(leader, waiter) !== undefined;
  }

  #outcome(leader: SimMember, waiter: number): Stored | undefined {
    this.#await(() => leader.isAnswered(waiter), "A write gets no answer");
    const [outcome] = leader.outcomes.get(waiter) ?? [];
    return outcome === undefined || "refused" in outcome ? undefined : outcome;
  }

  #await(isMet: () => boolean, complaint: string): void {
    const endMs = this.#cluster.nowMs + ANSWER_MS;
    this.#cluster.until(() => isMet() || this.#cluster.nowMs > endMs);
    claim(isMet(), complaint);
  }

  /** Repeats a request until a leader has carried it out. */
  #insist(ask: (leader: SimMember) => Promise<Result<unknown, Refusal>>): void {
    const cluster = this.#cluster;
    for (const endMs = cluster.nowMs + ANSWER_MS; ; cluster.pass(TICK_MS)) {
      const code = cluster.refusal(ask(cluster.leader()));
      if (code === "none" || code === "topic_not_found") return;
      claim(cluster.nowMs < endMs, `A request is refused with ${code}`);
    }
  }

  /** Deletes the oldest records of all partitions. */
  deleteOldest(share: number): void {
    for (const known of this.#topics.values()) {
      const { name: topic, partitions } = known;
      if (topic === "table") continue;
      for (const [partition, values] of partitions.entries()) {
        const gone = [...values.keys()].slice(0, Math.ceil(share * values.size));
        if (gone.length === 0) continue;
        const beforeOffset = (gone.at(-1) ?? -1) + 1;
        this.#insist(({ broker }) =>
          broker.deletions.deleteBefore({ topic, partition, beforeOffset }),
        );
        for (const offset of gone) {
          known.bytes -= values.get(offset)?.length ?? 0;
          values.delete(offset);
        }
      }
    }
  }

  /** Deletes topics until `noiseBytes` has fallen by so much. */
  deleteTopics(bytes: number): void {
    const leftMax = Math.max(0, this.noiseBytes - bytes);
    for (const topic of this.#topics.values()) {
      if (this.noiseBytes <= leftMax) return;
      this.#insist(({ broker }) => broker.deletions.deleteTopic(topic));
      this.#topics.delete(topic.name);
    }
  }

  /** Checks that a node serves every acknowledged record that was not deleted or replaced. */
  verify(node: SimMember): void {
    const cursor = new RecordCursor();
    for (const { id: topicId, name, partitions } of this.#topics.values())
      for (const [partition, values] of partitions.entries()) {
        const missing = new Map(values);
        const take = ({ slices }: RecordBatch): void => {
          for (const slice of slices)
            for (cursor.open(slice); cursor.next(); ) {
              const value = slice.bytes.subarray(cursor.valueStart, cursor.valueEnd);
              const wanted = missing.get(cursor.offset);
              if (wanted && Buffer.compare(value, wanted) === 0) missing.delete(cursor.offset);
            }
        };
        for (const offset of missing.keys()) {
          const request = { topicId, partition, offset, maxRecords: 1000, maxBytes: 1 << 20 };
          const batch = node.broker.records.read(request);
          if (batch instanceof Promise) this.#cluster.wait(batch.then(take));
          else take(batch);
          claim(!missing.has(offset), `${node.id} has lost ${name}/${partition} at ${offset}`);
        }
      }
  }
}
