// Kafka's transactions as the log defines them (`model/transaction-commands.ts`), and the stable end that they give each
// partition. Saved state has the commands in another order than the log, so each command stands for itself.

import { assert } from "../../base/lib/assert.ts";
import { getU64, viewOf } from "../../base/lib/codecs/bytes.ts";
import { PrintSum } from "../../base/lib/codecs/checksum.ts";
import { KEYED_TABLE, type KeyedCommand } from "../../base/model/keyed-commands.ts";
import { STATE } from "../../base/model/memory-classes.ts";
import {
  decodePosition,
  decodeRange,
  decodeTransaction,
  groupIn,
  numberIn,
  type PartitionAddress,
  type PendingPosition,
  rangeRemoved,
  type TransactionHead,
  type TransactionRange,
} from "../../base/model/transaction-commands.ts";
import { Ranges } from "./ranges.ts";
import { type Topic, withEntry } from "./topic.ts";

/** A transaction that is open, or committed and not yet forgotten. */
export interface LoggedTransaction {
  head: TransactionHead;
  /** The partitions that it has written, by `nameOfPlace`. None of its ranges begins before `from`. */
  readonly partitions: Map<
    string,
    { readonly topic: Topic; readonly partition: number; from: number }
  >;
  /** Its positions, by group and `nameOfPlace`. */
  readonly groups: Map<string, Map<string, PendingPosition>>;
}

/** The name of a partition in the maps of a transaction. */
export const nameOfPlace = ({ topicId, partition }: PartitionAddress): string =>
  `${topicId} ${partition}`;

/** Sets a partition's stable end: the first offset of its oldest open transaction, or the end of its records. */
export function renewStableEnd(topic: Topic, partition: number): void {
  const openFrom = topic.ranges.get(partition)?.openFrom ?? Infinity;
  topic.nextOffset[partition] = Math.min(topic.writtenOffset[partition] ?? 0, openFrom);
}

/** The number of offsets of a partition from `from` up to `to`, and below its stable end, that belong to aborted transactions. */
export function abortedCountOf(topic: Topic, partition: number, from: number, to: number): number {
  const ranges = topic.ranges.get(partition);
  const end = Math.min(to, topic.nextOffset[partition] ?? 0);
  return ranges === undefined || from >= end
    ? 0
    : ranges.abortedBelow(end) - ranges.abortedBelow(from);
}

/** The number of readable offsets of a sealed partition from `from` up to `to` that are not aborted. */
export function recordCountOf(topic: Topic, partition: number, from = 0, to = Infinity): number {
  const first = Math.max(from, topic.startOffset[partition] ?? 0);
  const end = Math.min(to, topic.nextOffset[partition] ?? 0);
  return Math.max(0, end - first) - abortedCountOf(topic, partition, first, end);
}

/** The `recordCountOf` all partitions of a sealed topic. */
export const recordTotalOf = (topic: Topic): number =>
  topic.nextOffset.reduce((sum, _, partition) => sum + recordCountOf(topic, partition), 0);

/** The number of ranges in all partitions of a topic. */
export const rangeCountOf = (topic: Topic): number =>
  topic.ranges.values().reduce((sum, { size }) => sum + size, 0);

/** The ranges that end at or below this offset are no part of the replicated state. Each node forgets them in its own time. */
export const releasedEndOf = (topic: Topic, partition: number): number =>
  topic.marks.get(partition)?.releasedTo ?? 0;

/** The transactions of all ids, with their ranges and positions. */
export class TransactionTable {
  /** The highest number that a transaction has had. */
  lastNumber = 0;
  /** Number of ranges in all partitions. */
  rangeCount = 0;
  /** Grows when released ranges are forgotten. A read that began before may still bring their records from a replaced file. */
  forgotten = 0;
  /** Called when the end of a transaction may have moved a partition's stable end. */
  onEnded: (topic: Topic, partition: number) => void = () => undefined;
  readonly #byNumber = new Map<number, LoggedTransaction>();
  readonly #committed = new Set<LoggedTransaction>();
  readonly #topics = new Set<Topic>();
  readonly #sum = new PrintSum();
  readonly #touch: (topicId: number) => void;

  /** @param touch Called when a topic's ranges or stable ends change. */
  constructor(touch: (topicId: number) => void) {
    this.#touch = touch;
  }

  get(number: number): LoggedTransaction | undefined {
    return this.#byNumber.get(number);
  }

  /** Memory of the ranges. */
  get memoryBytes(): number {
    return this.rangeCount * STATE.transaction_ranges;
  }

  /** Whether there is no transaction and no range. */
  get isEmpty(): boolean {
    return this.#byNumber.size === 0 && this.#topics.size === 0;
  }

  get openCount(): number {
    return this.#byNumber.size - this.#committed.size;
  }

  *open(): Generator<LoggedTransaction> {
    for (const one of this.#byNumber.values()) if (!one.head.isCommitted) yield one;
  }

  /** The committed transactions that the leader has not forgotten yet. */
  committed(): Iterable<LoggedTransaction> {
    return this.#committed;
  }

  /** The topics that have ranges. */
  topics(): ReadonlySet<Topic> {
    return this.#topics;
  }

  /** The oldest open transaction of a partition: readers get nothing from its first offset on. */
  holding(topic: Topic, partition: number): TransactionHead | undefined {
    for (const [number, first] of topic.ranges.get(partition)?.open ?? [])
      if (first === topic.nextOffset[partition]) return this.#byNumber.get(number)?.head;
    return undefined;
  }

  /** The ranges of a transaction. */
  *rangesOf({
    head,
    partitions,
  }: LoggedTransaction): Generator<PartitionAddress & TransactionRange> {
    for (const { topic, partition, from } of partitions.values())
      for (const range of topic.ranges.get(partition)?.after(from) ?? [])
        if (range.number === head.number) yield { topicId: topic.id, partition, ...range };
  }

  /** Asserts that a command of the log does not forget a committed transaction too early, which would hide its records. */
  verify({ kind, table, key }: KeyedCommand): void {
    if (kind !== "keyedRemoved" || table !== KEYED_TABLE.transaction) return;
    const known = this.#byNumber.get(numberIn(key));
    const isEarly = known?.head.isCommitted === true && this.rangesOf(known).next().done !== true;
    assert(!isEarly, `The committed transaction of ${known?.head.id} must have no ranges left`);
  }

  /** Applies a command of the table `transaction`. */
  applyHead(command: KeyedCommand): void {
    if (command.key.length === 0) {
      if (command.kind === "keyedSet") this.lastNumber = getU64(viewOf(command.value), 0);
      return;
    }
    const number = numberIn(command.key);
    let known = this.#byNumber.get(number);
    if (command.kind === "keyedRemoved") {
      this.#byNumber.delete(number);
      if (known !== undefined && !this.#committed.delete(known)) this.#end(known);
      return;
    }
    const head = decodeTransaction(command.key, command.value);
    known ??= { head, partitions: new Map(), groups: new Map() };
    known.head = head;
    this.#byNumber.set(number, known);
    if (!head.isCommitted) return;
    this.#committed.add(known);
    this.#end(known);
  }

  #end({ head, partitions }: LoggedTransaction): void {
    for (const { topic, partition } of partitions.values()) {
      topic.ranges.get(partition)?.open.delete(head.number);
      renewStableEnd(topic, partition);
      this.#touch(topic.id);
      this.onEnded(topic, partition);
    }
  }

  /** Applies a command of the table `transactionRange`. */
  applyRange(command: KeyedCommand, topic: Topic): void {
    const { partition, key } = command;
    this.#touch(topic.id);
    const ranges = topic.ranges.get(partition) ?? new Ranges(this.#byNumber);
    const range = command.kind === "keyedSet" ? decodeRange(key, command.value) : undefined;
    const old = range === undefined ? ranges.remove(numberIn(key)) : undefined;
    if (old !== undefined) this.#count(topic, partition, old, -1);
    if (range !== undefined) {
      this.#count(topic, partition, range, 1);
      for (const replaced of ranges.set(range)) this.#count(topic, partition, replaced, -1);
    }
    topic.ranges = withEntry(topic.ranges, partition, ranges.size > 0 ? ranges : undefined);
    if (topic.ranges.size > 0) this.#topics.add(topic);
    else this.#topics.delete(topic);
    const owner = this.#byNumber.get((range ?? old)?.number ?? 0);
    const name = nameOfPlace(command);
    const written = owner?.partitions.get(name);
    // The leader removes a transaction's ranges in order, so its next search begins behind this one.
    if (range === undefined && written !== undefined && written.from === old?.first)
      written.from = old.next;
    if (range === undefined || owner === undefined || written !== undefined) return;
    owner.partitions.set(name, { topic, partition, from: range.first });
    if (!owner.head.isCommitted) ranges.open.set(range.number, range.first);
    renewStableEnd(topic, partition);
  }

  /** Takes ranges out of the state hash. Call it before the partition's marks get this `releasedTo`. */
  release(topic: Topic, partition: number, releasedTo: number): void {
    for (const range of topic.ranges.get(partition)?.after(releasedEndOf(topic, partition)) ?? []) {
      if (range.next > releasedTo) break;
      this.#hash(topic, partition, range, -1);
    }
  }

  /** Forgets the released ranges up to an offset, whose records no file of this node has. Returns their number, at most `max`. */
  forget(topic: Topic, partition: number, to: number, max: number): number {
    for (let count = 0; ; count++) {
      const [range] = topic.ranges.get(partition)?.after(0) ?? [];
      if (count === max || range === undefined || range.next > to) return count;
      this.applyRange(rangeRemoved({ topicId: topic.id, partition }, range.first), topic);
      this.forgotten += 1;
    }
  }

  /** Applies a command of the table `positionPending`. */
  applyPosition(command: KeyedCommand): void {
    const groups = this.#byNumber.get(numberIn(command.key))?.groups;
    const group = groupIn(command.key);
    const positions = groups?.get(group) ?? new Map<string, PendingPosition>();
    if (command.kind === "keyedRemoved") positions.delete(nameOfPlace(command));
    else positions.set(nameOfPlace(command), decodePosition(command, command.value));
    if (positions.size > 0) groups?.set(group, positions);
    else groups?.delete(group);
  }

  /** Drops what transactions have in a deleted topic. They can still commit the rest. */
  forgetTopic(topic: Topic): void {
    for (const [partition, ranges] of topic.ranges)
      for (const range of ranges.after(0)) this.#count(topic, partition, range, -1);
    this.#topics.delete(topic);
    for (const { partitions, groups } of this.#byNumber.values()) {
      for (const [name, written] of partitions)
        if (written.topic === topic) partitions.delete(name);
      for (const positions of groups.values())
        for (const [name, { topicId }] of positions)
          if (topicId === topic.id) positions.delete(name);
    }
  }

  /** Adds the ranges to a state hash. Transactions and positions are among the keyed values. */
  addTo(sum: PrintSum): void {
    sum.addAll(this.#sum);
  }

  #count(topic: Topic, partition: number, range: TransactionRange, sign: 1 | -1): void {
    this.rangeCount += sign;
    if (range.next > releasedEndOf(topic, partition)) this.#hash(topic, partition, range, sign);
  }

  #hash(topic: Topic, partition: number, range: TransactionRange, sign: 1 | -1): void {
    const print = this.#sum.print().number(topic.id).number(partition);
    print.number(range.first).number(range.next).number(range.number);
    if (sign > 0) this.#sum.add(print);
    else this.#sum.subtract(print);
  }
}
