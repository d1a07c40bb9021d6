// Looks up the applied start and end offsets of a partition by its `partitionKey`.

import { type CompactionMarks, NO_MARKS } from "../../../base/model/compaction-marks.ts";
import { partitionKey } from "../../log/mod.ts";
import type { Topic, TopicsState } from "../../topics/mod.ts";

const PARTITIONS = partitionKey(1, 0);

/** Looks up the applied start and end offsets of any partition. */
export class PartitionOffsets {
  readonly #state: TopicsState;

  constructor(state: TopicsState) {
    this.#state = state;
  }

  #topicOf(key: number): Topic | undefined {
    return this.#state.byId(Math.floor(key / PARTITIONS));
  }

  /**
   * The first offset of a partition that is neither deleted nor packed; `Infinity` when its topic is deleted. The entries that
   * set it are applied, so durable on this node.
   */
  readonly floorOf = (key: number): number => {
    const topic = this.#topicOf(key);
    const startOffset = topic?.startOffset[key % PARTITIONS] ?? Number.POSITIVE_INFINITY;
    return Math.max(startOffset, topic?.packedEnd[key % PARTITIONS] ?? 0);
  };

  /** The offset after a partition's last record; -1 when the partition does not exist. */
  readonly endOf = (key: number): number =>
    this.#topicOf(key)?.writtenOffset[key % PARTITIONS] ?? -1;

  topicNameOf(key: number): string | undefined {
    return this.#topicOf(key)?.name;
  }

  /** The keys of all partitions whose records are in the log. */
  *durableKeys(): Generator<number> {
    for (const { id, mode, partitions } of [...this.#state.topics()])
      for (let at = 0; mode === "sealed" && at < partitions; at++) yield partitionKey(id, at);
  }

  /** A partition's marks of compaction by key. */
  readonly marksOf = (key: number): CompactionMarks =>
    this.#topicOf(key)?.marks.get(key % PARTITIONS) ?? NO_MARKS;

  /** Whether this node has applied the creation of a partition's topic. The topic may be deleted by now. */
  readonly knows = (key: number): boolean => Math.floor(key / PARTITIONS) <= this.#state.topicIdMax;

  /** Whether this node has applied the deletion of a partition's topic. */
  readonly isDeleted = (key: number): boolean =>
    this.knows(key) && this.#topicOf(key) === undefined;
}
