// The hash of topics, groups and idempotency keys, a part of the state hash by which nodes are compared. It does not depend
// on the order in memory.

import { encodeText, putU64, viewOf } from "../../base/lib/codecs/bytes.ts";
import type { PrintSum } from "../../base/lib/codecs/checksum.ts";
import type { GroupWalk } from "./groups.ts";
import type { RetentionRule } from "./retention.ts";
import type { TopicsState } from "./state.ts";
import type { Topic } from "./topic.ts";

/** A topic's number of partitions, and the two limits of its rule. */
const TOPIC_NUMBERS = 3;
/** A partition's start offset, its written offset, and its two counts of bytes. */
const PARTITION_NUMBERS = 4;

/**
 * Adds up the hashes of topics, groups and idempotency keys as they were at one moment, in steps, while the state goes on
 * changing.
 */
export class TopicsHash {
  readonly #sum: PrintSum;
  readonly #topics: Topic[];
  /** What can change of each topic: the numbers of its partitions, then their count and its rule. Read from the end. */
  readonly #figures: Float64Array;
  #figureCount = 0;
  readonly #partitionRules = new Map<Topic, ReadonlyMap<number, RetentionRule>>();
  readonly #groups: GroupWalk;
  /** The idempotency keys to hash. Their stored bytes never change, so later hashing steps can read them without a copy. */
  readonly #keys: Iterator<Uint8Array>;
  readonly #producers: Iterator<Uint8Array>;
  #place = 0;
  readonly #numbers = new Uint8Array(48);
  readonly #view = viewOf(this.#numbers);

  /**
   * Begins to hash the state of the topics. The caller must call `end`. Copies the offsets and sizes of all partitions,
   * which takes some tens of milliseconds for 250,000 topics.
   */
  constructor(state: TopicsState, sum: PrintSum) {
    this.#sum = sum;
    const settings = sum
      .print()
      .bytes(
        this.#numbersOf(
          state.idempotencyTtlMs,
          state.idempotencyKeysMax,
          state.topicIdMax,
          state.topicCount,
        ),
      );
    // The hashes in the backups of 0.1.0 have no level.
    if (state.featureLevel > 0) sum.add(sum.print().number(state.featureLevel));
    const everywhere = state.ruleAt(undefined, undefined);
    sum.add(settings.bytes(this.#numbersOf(everywhere.ttlMs, everywhere.maxBytes)));
    this.#topics = Array.from(state.topics());
    this.#figures = new Float64Array(
      TOPIC_NUMBERS * state.topicCount + PARTITION_NUMBERS * state.partitionCount,
    );
    for (const topic of this.#topics) this.#copy(topic);
    state.queues.addTo(sum);
    state.keyed.addTo(sum);
    state.groupRows.addTo(sum);
    state.groupStarts.addTo(sum);
    state.schedules.addTo(sum);
    for (const events of state.hookEvents.values()) events.addTo(sum);
    state.ids.addTo(sum);
    state.transactions.addTo(sum);
    this.#producers = state.producers.snapshot();
    this.#groups = state.groups.walk(sum);
    this.#keys = state.keys.slots()[Symbol.iterator]();
  }

  /** Stops tracking changes for the state hash. Must be called even if hashing was not completed. */
  end(): void {
    this.#groups.end();
  }

  /** Hashes about `max` partitions, groups, producers and idempotency keys. Returns the unused part of `max`; 0: more may remain. */
  step(max: number): number {
    let left = max;
    while (left > 0) {
      const topic = this.#topics.pop();
      if (topic === undefined) break;
      left -= this.#addTopic(topic);
    }
    if (left > 0) left = this.#groups.step(left);
    for (; left > 0; left--) {
      const { done, value } = this.#producers.next();
      if (done === true) break;
      this.#sum.add(this.#sum.print().bytes(value));
    }
    while (left > 0) {
      const { done, value } = this.#keys.next();
      if (done === true) return left;
      this.#sum.add(this.#sum.print().number(this.#place).bytes(value));
      this.#place += 1;
      left -= 1;
    }
    return 0;
  }

  #copy(topic: Topic): void {
    const figures = this.#figures;
    let at = this.#figureCount;
    for (let partition = 0; partition < topic.partitions; partition++) {
      figures[at++] = topic.startOffset[partition] ?? 0;
      figures[at++] = topic.writtenOffset[partition] ?? 0;
      figures[at++] = topic.bytesTotal[partition] ?? 0;
      figures[at++] = topic.bytesBelow[partition] ?? 0;
    }
    figures[at++] = topic.partitions;
    figures[at++] = topic.rule.ttlMs;
    figures[at++] = topic.rule.maxBytes;
    this.#figureCount = at;
    if (topic.partitionRules.size > 0)
      this.#partitionRules.set(topic, new Map(topic.partitionRules));
  }

  #takeFigures(count: number): Float64Array {
    this.#figureCount -= count;
    return this.#figures.subarray(this.#figureCount, this.#figureCount + count);
  }

  /** Returns the number of partitions that the topic had. */
  #addTopic(topic: Topic): number {
    const sum = this.#sum;
    const shape = sum.print().bytes(encodeText(topic.name));
    const { id, createdMs } = topic;
    const [partitions = 0, ttlMs = 0, maxBytes = 0] = this.#takeFigures(TOPIC_NUMBERS);
    shape.bytes(this.#numbersOf(id, partitions, createdMs, ttlMs, maxBytes));
    sum.add(shape.bytes(encodeText(topic.mode)));
    for (let partition = partitions - 1; partition >= 0; partition--) {
      const numbers = this.#numbersOf(id, partition, ...this.#takeFigures(PARTITION_NUMBERS));
      const print = sum.print().bytes(numbers);
      const own = this.#partitionRules.get(topic)?.get(partition);
      if (own !== undefined) print.bytes(this.#numbersOf(own.ttlMs, own.maxBytes));
      sum.add(print);
    }
    return partitions;
  }

  #numbersOf(...values: readonly number[]): Uint8Array {
    for (const [i, value] of values.entries()) putU64(this.#view, i * 8, value);
    return this.#numbers.subarray(0, values.length * 8);
  }
}
