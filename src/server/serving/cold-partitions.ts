// Lets a reader of several partitions go on with the others while some wait for the bucket.

import { limits } from "../../base/config/mod.ts";
import { isColdWait } from "../../base/model/cold-reads.ts";
import type { ReadLimits } from "../../engine/broker/mod.ts";
import {
  type PinnedRead,
  type PinnedSet,
  PinnedTopic,
  type SetRead,
  setOf,
} from "./pinned-topic.ts";
import { outsideStep } from "./step.ts";

/** The last read of a cold partition. `loaded`: its block has reached the cache. */
type Progress = "read" | "waiting" | "loaded" | { readonly failed: PinnedSet | Promise<PinnedSet> };

/** The end of a partition, as a reader has seen it. */
type End = Pick<PinnedRead, "partition" | "offset"> & { readonly topic: PinnedTopic };

const nameOf = (topicId: number, partition: number): string => `${topicId} ${partition}`;

/** The partitions that one page or stream reads from the bucket. It holds no records: the cache does. */
export class ColdPartitions {
  readonly #partitions = new Map<string, Progress>();
  #wake: (() => void) | undefined;

  get isEmpty(): boolean {
    return this.#partitions.size === 0;
  }

  /** Whether a wait for the bucket is running, or has ended and its partition was not read since. */
  get isExpecting(): boolean {
    return this.#partitions.values().some((progress) => progress !== "read");
  }

  /** Whether a partition must wait: for the bucket, or because so many others are cold that their blocks would displace each other. */
  isWaiting(topic: PinnedTopic, partition: number, offset: number): boolean {
    if (this.isEmpty) return false;
    const name = nameOf(topic.id, partition);
    if (!topic.isCold(partition, offset)) {
      this.#partitions.delete(name);
      return false;
    }
    const progress = this.#partitions.get(name);
    return progress === undefined
      ? this.#partitions.size >= limits.COLD_PARTITIONS_MAX
      : progress === "waiting";
  }

  /** Like `PinnedTopic.readSet`, but a first partition that would wait for the bucket gets no result. Its next read gives the outcome. */
  read(reads: readonly SetRead[], most: ReadLimits): PinnedSet | Promise<PinnedSet> {
    const { topic, partition, offset } = reads[0] as SetRead;
    if (this.isWaiting(topic, partition, offset)) return setOf(undefined);
    if (!topic.isCold(partition, offset)) return PinnedTopic.readSet(reads, most);
    const name = nameOf(topic.id, partition);
    const progress = this.#partitions.get(name);
    if (typeof progress === "object") {
      this.#partitions.delete(name);
      return progress.failed;
    }
    this.#partitions.set(name, "read");
    const set = PinnedTopic.readSet(reads, most);
    // If the cache has dropped the block again, the reader waits for it, so that it gets on however small the cache is.
    if (progress === "loaded" || !isColdWait(set)) return set;
    this.#partitions.set(name, "waiting");
    const end = (outcome: Progress): void => {
      if (this.#partitions.has(name)) this.#partitions.set(name, outcome);
      this.#wake?.();
    };
    Promise.resolve(set).then(
      ({ batches: [batch] }) => end(batch instanceof Error ? { failed: setOf(batch) } : "loaded"),
      () => end({ failed: set }),
    );
    return setOf(undefined);
  }

  /** Calls `wake` once, asynchronously, when a wait for the bucket has ended. Returns a function that cancels the call. */
  onLoaded(wake: () => void): () => void {
    const once = (): void => {
      if (this.#wake !== once) return;
      this.#wake = undefined;
      wake();
    };
    this.#wake = once;
    if (this.#partitions.values().some((one) => one !== "read" && one !== "waiting"))
      queueMicrotask(once);
    return () => {
      if (this.#wake === once) this.#wake = undefined;
    };
  }

  /**
   * Resolves when a wait for the bucket has ended, or one of the partitions that are read to their end gets a record.
   * @param subscribe Asks something else to end the wait, and returns a function that cancels that.
   */
  async next(ends: readonly End[], subscribe?: (wake: () => void) => () => void): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancels = ends.map(({ topic, partition, offset }) =>
      topic.onRecords(partition, offset, resolve),
    );
    cancels.push(this.onLoaded(resolve));
    if (subscribe !== undefined) cancels.push(subscribe(resolve));
    try {
      await outsideStep(() => promise);
    } finally {
      for (const cancel of cancels) cancel();
    }
  }
}
