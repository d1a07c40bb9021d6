// The one owner of "is this still my topic, and my log?". While a request waits, a re-sync can replace the broker, and the topic
// can be deleted and created again. Both make the topic look empty, so listeners read only through a handle that fails instead.

import { DamagedRecords } from "../../base/lib/fatal.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type {
  Broker,
  ReadLimits,
  RecordBatch,
  RecordRead,
  RecordSet,
  TopicView,
} from "../../engine/broker/mod.ts";
import type { ServingDependencies } from "./dependencies.ts";

/** What a handle needs of its node. */
export type Holder = Pick<ServingDependencies, "liveBroker" | "broker" | "reading">;

/** A read of one of the pinned topic's partitions. */
export type PinnedRead = Omit<RecordRead, "topicId">;

/** A partition of a read of several. */
export type SetRead = PinnedRead & { readonly topic: PinnedTopic };

/** Like `RecordSet`. A partition can also have the end of its topic. */
export interface PinnedSet extends Omit<RecordSet, "batches"> {
  readonly batches: readonly (RecordSet["batches"][number] | Overtaken)[];
}

/** The result of a read that has come to the first of its partitions only. */
export const setOf = (first: PinnedSet["batches"][number]): PinnedSet => ({
  batches: [first],
  passedBytes: 0,
});

/** Ends a request whose topic or log was replaced while it waited, or that needs a log which is not open. */
export class Overtaken extends Error {
  readonly refusal: Refusal;

  constructor(refusal: Refusal) {
    super(refusal.message);
    this.refusal = refusal;
  }
}

/** The result of a task that uses handles, or the refusal of the handle that has ended it. */
export const outcomeOf = <T>(task: Promise<T>): Promise<Result<T, Refusal>> =>
  task.then(succeed, (error: unknown) => {
    if (error instanceof Overtaken) return fail(error.refusal);
    throw error;
  });

/** Like `outcomeOf`, for a task that has refusals of its own. */
export const resultOf = <T>(
  task: () => Result<T, Refusal> | Promise<Result<T, Refusal>>,
): Promise<Result<T, Refusal>> =>
  outcomeOf(Promise.try(task)).then((outcome) => (outcome.ok ? outcome.value : outcome));

/** A topic, bound to the broker in which it was found. A request may keep it across any wait. */
export class PinnedTopic implements TopicView {
  readonly id: number;
  readonly name: string;
  readonly mode: TopicView["mode"];
  /** Whether its reads make a page from a group's position. Any other read may serve any group: see `GivenPages`. */
  isGroupPage = false;
  readonly #node: Holder;
  readonly #broker: Broker;
  readonly #topic: TopicView;
  /** Whether this node has the records only as long as it leads. */
  readonly #needsLead: boolean;

  /** @param topic Found in the node's broker since the last wait. */
  constructor(node: Holder, topic: TopicView) {
    this.id = topic.id;
    this.name = topic.name;
    this.mode = topic.mode;
    this.#node = node;
    this.#broker = node.broker;
    this.#topic = topic;
    this.#needsLead = topic.mode === "rocket" && node.broker.leaderGate() === undefined;
  }

  get partitions(): number {
    return this.#topic.partitions;
  }

  /** Whether the topic has its last record. */
  get isClosed(): boolean {
    return this.#topic.end?.isClosed === true;
  }

  /** Why the topic cannot be read through this handle any more; undefined while it can. */
  get refusal(): Refusal | undefined {
    const broker = this.#broker;
    if (this.#node.liveBroker !== broker)
      return refuse("not_ready", "The node has just been re-synced");
    if (broker.topic(this.name)?.id !== this.id)
      return refuse("topic_not_found", `Topic ${this.name} was deleted`);
    return this.#needsLead ? broker.leaderGate() : undefined;
  }

  /** The broker that has this topic. Throws `Overtaken`, so do not keep the result across a wait. */
  get broker(): Broker {
    return this.#checked(this.#broker);
  }

  /** A partition's readable range and its stored bytes. Throws `Overtaken`. */
  partition(partition: number): ReturnType<Broker["records"]["range"]> {
    return this.broker.records.range(this.id, partition);
  }

  /** The partition to which a key hashes now. Its records can also be in others. Throws `Overtaken`. */
  partitionOfKey(key: Uint8Array): number {
    return this.broker.records.partitionOfKey(this.id, key);
  }

  /** See `RecordReads.count`. Throws `Overtaken`. */
  recordCount(partition: number, from?: number, to?: number): number {
    return this.broker.records.count(this.id, partition, from, to);
  }

  /** See `RecordReads.writtenOffset`. Throws `Overtaken`. */
  writtenOffset(partition: number): number {
    return this.broker.records.writtenOffset(this.id, partition);
  }

  /** Like `RecordReads.read`. No records means that retention has deleted them. Rejects with `Overtaken` or `DamagedRecords`. */
  read({
    partition,
    offset,
    maxRecords,
    maxBytes,
    includesOpen,
    keepsBatch,
  }: PinnedRead): RecordBatch | Promise<RecordBatch> {
    const { refusal, id: topicId } = this;
    if (refusal !== undefined) return Promise.reject(new Overtaken(refusal));
    this.#noteRead(partition, offset + maxRecords);
    const batch = this.#broker.records.read({
      topicId,
      partition,
      offset,
      maxRecords,
      maxBytes,
      includesOpen,
      keepsBatch,
    });
    return batch instanceof Promise ? this.#after(batch) : batch;
  }

  /**
   * Like `RecordReads.readSet`, for at least one partition. If the first is in the bucket, it is read alone, as by `read`. Never
   * rejects with `Overtaken` or `DamagedRecords`.
   */
  static readSet(reads: readonly SetRead[], limits: ReadLimits): PinnedSet | Promise<PinnedSet> {
    const first = reads[0] as SetRead;
    if (first.topic.isCold(first.partition, first.offset)) {
      const batch = first.topic.read(first);
      if (!(batch instanceof Promise)) return setOf(batch);
      return batch.then(setOf, (error: unknown) => {
        if (error instanceof DamagedRecords || error instanceof Overtaken) return setOf(error);
        throw error;
      });
    }
    const topics = [...new Set(reads.map(({ topic }) => topic))];
    const checked = (set: RecordSet): PinnedSet => {
      const ended = topics.filter(({ refusal }) => refusal !== undefined);
      if (ended.length === 0) return set;
      const batches = reads.map(({ topic }, i) =>
        ended.includes(topic) ? new Overtaken(topic.refusal as Refusal) : set.batches[i],
      );
      return { ...set, batches };
    };
    if (topics.some(({ refusal }) => refusal !== undefined))
      return checked({ batches: [], passedBytes: 0 });
    for (const { topic, partition, offset, maxRecords } of reads)
      topic.#noteRead(partition, offset + maxRecords);
    const requests = reads.map(
      ({ topic, partition, offset, maxRecords, maxBytes, includesOpen, keepsBatch }) => ({
        topicId: topic.id,
        partition,
        offset,
        maxRecords,
        maxBytes,
        includesOpen,
        keepsBatch,
      }),
    );
    const set = (topics[0] as PinnedTopic).#broker.records.readSet(requests, limits);
    if (!(set instanceof Promise)) return checked(set);
    return set.then(checked, (error: unknown) => {
      if (!(error instanceof DamagedRecords)) throw error;
      return checked({ batches: reads.map(() => error), passedBytes: 0 });
    });
  }

  /** See `RecordReads.chunkBytes`. */
  chunkBytes(partition: number, offset: number): number {
    return this.#broker.records.chunkBytes(this.id, partition, offset);
  }

  /** The first offset in each partition whose record was appended at or after a time, or else the end offset. Rejects as `read` does. */
  async offsetsSince(partitions: readonly number[], timeMs: number): Promise<readonly number[]> {
    const search = this.broker.findTime(this.id, partitions, timeMs);
    while (!search.isDone)
      await this.#after(
        Promise.resolve(this.#node.reading.run(() => this.#checked(search).step())),
      );
    return search.offsets;
  }

  /** Whether the record at an offset is only in the bucket. Like `localStart` and `onRecords`, it never throws: the next read does. */
  isCold(partition: number, offset: number): boolean {
    return this.#broker.records.isCold(this.id, partition, offset);
  }

  /** The first offset of a partition that is on the disks. */
  localStart(partition: number): number {
    return this.#broker.records.localStart(this.id, partition);
  }

  /** See `Broker.onRecords`. */
  onRecords(partition: number, offset: number, wake: () => void): () => void {
    return this.#broker.onRecords(this.id, partition, offset, wake);
  }

  #noteRead(partition: number, endOffset: number): void {
    if (this.isGroupPage) return;
    const { givenPages, records } = this.#broker;
    const writtenOffset = records.writtenOffset(this.id, partition);
    givenPages.noteOtherRead(this.id, partition, Math.min(endOffset, writtenOffset));
  }

  #checked<T>(value: T): T {
    const { refusal } = this;
    if (refusal !== undefined) throw new Overtaken(refusal);
    return value;
  }

  /** A read of files that are gone can also fail, which is no damage. */
  #after<T>(wait: Promise<T>): Promise<T> {
    return wait.then(
      (value) => this.#checked(value),
      (error: unknown) => Promise.reject(this.#checked(error)),
    );
  }
}
