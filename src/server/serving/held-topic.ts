// The one owner of "is this still my topic, and my log?". While a request waits, a re-sync can replace the broker, and the topic
// can be deleted and created again. Both make the topic look empty, so listeners read only through a handle that fails instead.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { BrokerApi, RecordBatch, RecordRead, TopicView } from "../../engine/broker/mod.ts";
import type { ServingParts } from "./parts.ts";

/** What a handle needs of its node. `broker` is the node's broker at each moment. */
export type Holder = Pick<ServingParts, "broker" | "reading">;

/** A read of one of the held topic's partitions. */
export type HeldRead = Omit<RecordRead, "topicId">;

/** Ends a request whose topic or log was replaced while it waited. */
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

/** A topic, bound to the broker in which it was found. A request may keep it across any wait. */
export class HeldTopic implements TopicView {
  readonly id: number;
  readonly name: string;
  readonly mode: TopicView["mode"];
  readonly #node: Holder;
  readonly #broker: BrokerApi;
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

  /** Why the topic cannot be read through this handle any more; undefined while it can. */
  get refusal(): Refusal | undefined {
    const broker = this.#broker;
    if (this.#node.broker !== broker)
      return refuse("not_ready", "The node has just been re-synced");
    if (broker.topic(this.name)?.id !== this.id)
      return refuse("topic_not_found", `Topic ${this.name} was deleted`);
    return this.#needsLead ? broker.leaderGate() : undefined;
  }

  /** The broker that has this topic. Throws `Overtaken`, so do not keep the result across a wait. */
  get broker(): BrokerApi {
    return this.#checked(this.#broker);
  }

  /** A partition's readable range and its stored bytes. Throws `Overtaken`. */
  partition(partition: number): ReturnType<BrokerApi["partition"]> {
    return this.broker.partition(this.id, partition);
  }

  /** See `Broker.recordCount`. Throws `Overtaken`. */
  recordCount(partition: number, from?: number, to?: number): number {
    return this.broker.recordCount(this.id, partition, from, to);
  }

  /** See `Broker.writtenOffset`. Throws `Overtaken`. */
  writtenOffset(partition: number): number {
    return this.broker.writtenOffset(this.id, partition);
  }

  /** Like `Broker.read`. No records means that retention has deleted them. Rejects with `Overtaken` or `DamagedRecords`. */
  read({
    partition,
    offset,
    maxRecords,
    maxBytes,
    passed,
    includesOpen,
    keepsBatch,
  }: HeldRead): RecordBatch | Promise<RecordBatch> {
    const { refusal, id: topicId } = this;
    if (refusal !== undefined) return Promise.reject(new Overtaken(refusal));
    const batch = this.#broker.read({
      topicId,
      partition,
      offset,
      maxRecords,
      maxBytes,
      passed,
      includesOpen,
      keepsBatch,
    });
    return batch instanceof Promise ? this.#after(batch) : batch;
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
    return this.#broker.isCold(this.id, partition, offset);
  }

  /** The first offset of a partition that is on the disks. */
  localStart(partition: number): number {
    return this.#broker.localStart(this.id, partition);
  }

  /** See `Broker.onRecords`. */
  onRecords(partition: number, offset: number, wake: () => void): () => void {
    return this.#broker.onRecords(this.id, partition, offset, wake);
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
