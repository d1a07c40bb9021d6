// The hash of topics, groups and idempotency keys, a part of the state hash by which nodes are compared. It does not depend
// on the order in memory.

import { encodeText, putU64, viewOf } from "../../base/lib/codecs/bytes.ts";
import type { PrintSum } from "../../base/lib/codecs/checksum.ts";
import type { GroupWalk } from "./groups.ts";
import type { TopicsState } from "./state.ts";
import type { Topic } from "./topic.ts";

/**
 * Adds up the hashes of topics, groups and idempotency keys as they were at one moment, in steps, while the state goes on
 * changing.
 */
export class TopicsHash {
  readonly #sum: PrintSum;
  readonly #topics: Topic[];
  readonly #groups: GroupWalk;
  /** The idempotency keys to hash. Their stored bytes never change, so later hashing steps can read them without a copy. */
  readonly #keys: Iterator<Uint8Array>;
  readonly #producers: Iterator<Uint8Array>;
  #place = 0;
  readonly #numbers = new Uint8Array(48);
  readonly #view = viewOf(this.#numbers);

  /**
   * Begins to hash the state of the topics. The caller must call `end`. Copies the offsets and sizes of all partitions,
   * which takes some milliseconds for 100,000 partitions.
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
    this.#topics = Array.from(state.topics(), (topic) => ({
      ...topic,
      startOffset: topic.startOffset.slice(),
      writtenOffset: topic.writtenOffset.slice(),
      bytesTotal: topic.bytesTotal.slice(),
      bytesBelow: topic.bytesBelow.slice(),
      partitionRules: new Map(topic.partitionRules),
    }));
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
      this.#addTopic(topic);
      left -= topic.partitions;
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

  #addTopic(topic: Topic): void {
    const sum = this.#sum;
    const shape = sum.print().bytes(encodeText(topic.name));
    const { id, partitions, createdMs, rule } = topic;
    shape.bytes(this.#numbersOf(id, partitions, createdMs, rule.ttlMs, rule.maxBytes));
    sum.add(shape.bytes(encodeText(topic.mode)));
    for (let partition = 0; partition < partitions; partition++) {
      const numbers = this.#numbersOf(
        id,
        partition,
        topic.startOffset[partition] ?? 0,
        topic.writtenOffset[partition] ?? 0,
        topic.bytesTotal[partition] ?? 0,
        topic.bytesBelow[partition] ?? 0,
      );
      const print = sum.print().bytes(numbers);
      const own = topic.partitionRules.get(partition);
      if (own !== undefined) print.bytes(this.#numbersOf(own.ttlMs, own.maxBytes));
      sum.add(print);
    }
  }

  #numbersOf(...values: readonly number[]): Uint8Array {
    for (const [i, value] of values.entries()) putU64(this.#view, i * 8, value);
    return this.#numbers.subarray(0, values.length * 8);
  }
}
