// Removes the ranges that hide nothing any more: those of committed transactions, and aborted ones whose records are deleted or
// packed. A committed transaction goes after its last range.

import type { KeyedCommand } from "../../model/keyed-commands.ts";
import { rangeRemoved, transactionRemoved } from "../../model/transaction-commands.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** Writes the removals on the leader, one step at a time. */
export class RangeSweeper {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  /** The entry with the last removals. The next step waits for it, because it reads applied state. */
  readonly #step: Pending<true>;
  #abortedMs = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#step = replica.leadership.pending();
  }

  tick(): void {
    const { gate, writes } = this.#replica;
    if (gate.refusal !== undefined || this.#step.size > 0) return;
    let left = this.#tuning.rangesSweptMax;
    for (const command of this.#removals()) {
      writes.add(command);
      if (--left === 0) break;
    }
    if (left === this.#tuning.rangesSweptMax) return;
    this.#step.set("", true, writes.openIndex);
  }

  *#removals(): Generator<KeyedCommand> {
    const { clock, state } = this.#replica;
    const { transactions } = state;
    for (const one of transactions.committed()) {
      for (const range of transactions.rangesOf(one)) yield rangeRemoved(range, range.first);
      yield transactionRemoved(one.head.number);
    }
    if (clock.monotonicMs() - this.#abortedMs < this.#tuning.retentionPassMs) return;
    for (const topic of transactions.topics())
      for (const [partition, ranges] of topic.ranges) {
        const floor = this.#floorOf(topic, partition);
        for (const { first, next } of ranges.after(0)) {
          if (next > floor) break;
          yield rangeRemoved({ topicId: topic.id, partition }, first);
        }
      }
    this.#abortedMs = clock.monotonicMs();
  }

  /** The offset below which no aborted range is needed, neither to hide records nor to count them. */
  #floorOf(topic: Topic, partition: number): number {
    const start = topic.startOffset[partition] ?? 0;
    let floor = Math.max(start, topic.packedEnd[partition] ?? 0);
    // A group that has committed the last record would lag behind a hole at the end for good.
    const [ranges, end] = [topic.ranges.get(partition), topic.nextOffset[partition] ?? 0];
    for (const [first, next] of ranges?.aborted(start, floor) ?? [])
      if (ranges?.abortedTo(next, end) === end) floor = first;
    // A queue would count the holes ahead of it as ready, or as lost.
    for (const queue of this.#replica.state.queues.all(topic.id))
      floor = Math.min(floor, queue.nextOf(partition));
    return floor;
  }
}
