// Removes the ranges that hide nothing any more: those of committed transactions, and aborted ones whose records are deleted or
// packed. A committed transaction goes after its last range. Joins aborted ranges that are neighbours.

import type { KeyedCommand } from "../../../base/model/keyed-commands.ts";
import {
  ABORTED_LATE,
  commitNoted,
  rangeRemoved,
  rangeSet,
  type TransactionRange,
  transactionRemoved,
} from "../../../base/model/transaction-commands.ts";
import type { Pending, Replica, Term } from "../../replica/mod.ts";
import { type Ranges, rangeCountOf, releasedEndOf, type Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** Commands that must share an entry. None for a range that was only looked at. */
type Change = readonly KeyedCommand[];

/** The ranges that end after `from`, and at or below `to`. */
function* ending(ranges: Ranges, from: number, to: number): Generator<TransactionRange> {
  for (const range of ranges.after(from)) {
    if (range.next > to) return;
    yield range;
  }
}

/** Writes the removals on the leader, one step at a time. */
export class RangeSweeper {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  /** The entry with the last removals. The next step waits for it, because it reads applied state. */
  readonly #step: Pending<true>;
  #abortedMs = Number.NEGATIVE_INFINITY;
  /** By the ranges of a partition: the offset below which this node has joined all neighbours in a term. */
  readonly #joined = new WeakMap<object, { readonly term: Term; offset: number }>();
  readonly #lateEnds = new WeakMap<Ranges, number>();

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#step = replica.leadership.pending();
  }

  tick(): void {
    const { gate, state, writes } = this.#replica;
    if (state.transactions.isEmpty) return;
    if (gate.refusal !== undefined || this.#step.size > 0) return;
    let left = this.#tuning.rangesSweptMax;
    for (const change of this.#changes()) {
      if (change.length > 0) this.#step.set("", true, writes.add(...change));
      if (--left === 0) break;
    }
  }

  *#changes(): Generator<Change> {
    const { clock, state } = this.#replica;
    const { transactions } = state;
    for (const one of transactions.committed()) {
      for (const range of transactions.rangesOf(one)) yield [rangeRemoved(range, range.first)];
      const { number } = one.head;
      yield [transactionRemoved(number), commitNoted(number)];
    }
    if (clock.monotonicMs() - this.#abortedMs < this.#tuning.retentionPassMs) return;
    const { packedRangesKept } = this.#tuning;
    for (const topic of transactions.topics()) {
      const isCrowded =
        transactions.rangeCount > packedRangesKept &&
        rangeCountOf(topic) > packedRangesKept / transactions.topics().size;
      for (const [partition, ranges] of topic.ranges) {
        const place = { topicId: topic.id, partition };
        const start = topic.startOffset[partition] ?? 0;
        const from = this.#behindLate(ranges, start);
        const floor = this.#floorOf(topic, partition, from, isCrowded);
        for (const { first } of ending(ranges, 0, Math.min(start, floor)))
          yield [rangeRemoved(place, first)];
        for (const { first, number } of ending(ranges, from, floor))
          if (number !== ABORTED_LATE) yield [rangeRemoved(place, first)];
        yield* this.#joins(topic, partition, floor);
      }
    }
    this.#abortedMs = clock.monotonicMs();
  }

  /** Joins the aborted neighbours between `floor` and the stable end. Each range is looked at once in a term. */
  *#joins(topic: Topic, partition: number, floor: number): Generator<Change> {
    const [ranges, end] = [topic.ranges.get(partition), topic.nextOffset[partition] ?? 0];
    if (ranges === undefined) return;
    const term = this.#replica.leadership.term();
    const known = this.#joined.get(ranges);
    const joined = known?.term === term ? known : { term, offset: 0 };
    this.#joined.set(ranges, joined);
    const place = { topicId: topic.id, partition };
    let last: TransactionRange | undefined;
    for (const range of ranges.after(
      Math.max(joined.offset, floor, releasedEndOf(topic, partition)),
    )) {
      if (range.next > end) break;
      joined.offset = range.first;
      const before = last;
      last = range;
      if (before?.next === range.first && ranges.isAborted(before) && ranges.isAborted(range)) {
        const number = range.number === ABORTED_LATE ? ABORTED_LATE : before.number;
        last = { first: before.first, next: range.next, number };
        yield [rangeRemoved(place, range.first), rangeSet(place, last)];
      } else if (before !== undefined) yield [];
    }
  }

  /** The end of the `ABORTED_LATE` ranges at a partition's start, which only a deletion frees. Each is looked at once. */
  #behindLate(ranges: Ranges, start: number): number {
    let behind = Math.max(start, this.#lateEnds.get(ranges) ?? 0);
    for (const { next, number } of ranges.after(behind)) {
      if (number !== ABORTED_LATE) break;
      behind = next;
    }
    this.#lateEnds.set(ranges, behind);
    return behind;
  }

  /** The offset below which the aborted ranges go. Those of packed records serve only to count, and stay unless room is short. */
  #floorOf(topic: Topic, partition: number, from: number, isCrowded: boolean): number {
    const start = topic.startOffset[partition] ?? 0;
    const [ranges, packedEnd] = [topic.ranges.get(partition), topic.packedEnd[partition] ?? 0];
    let floor = isCrowded ? Math.max(start, packedEnd) : start;
    // One step gets no further than this range.
    const [later] =
      floor > from ? (ranges?.after(from).drop(this.#tuning.rangesSweptMax) ?? []) : [];
    floor = Math.min(floor, later?.first ?? floor);
    // A hole at the end of the packs stays. Retention would take it for lost records, and if it ends the partition, a group that
    // has committed the last record would lag behind it for good.
    for (const [first, next] of ranges?.aborted(from, floor) ?? [])
      if (ranges?.abortedTo(next, packedEnd) === packedEnd) floor = first;
    // A queue would count the holes ahead of it as ready, or as lost.
    for (const queue of this.#replica.state.queues.all(topic.id))
      floor = Math.min(floor, queue.nextOf(partition));
    return floor;
  }
}
