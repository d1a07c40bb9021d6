// Committed offsets of consumer groups. They lie in memory pages, one slot per group and partition, without an object per
// group. Each topic has a list of its slots, sorted by the groups' names. A committed offset never decreases, unless the
// group is reset or deleted. Memory is freed when groups are deleted.
//
// slot: topic u32 | group length u16, partition u16 | committed offset f64 | hour of the last commit u32 | group

import { decodeLatin1, decodeText, putU64, viewOf } from "../../base/lib/codecs/bytes.ts";
import type { PrintSum } from "../../base/lib/codecs/checksum.ts";
import { Moment } from "../../base/lib/collections/moment.ts";
import { OrderedAddresses } from "../../base/lib/collections/ordered-addresses.ts";
import { SlotArena } from "../../base/lib/collections/slot-arena.ts";
import { type GroupNote, NO_NOTE } from "../../base/model/group-commands.ts";
import { GroupIndex } from "./group-index.ts";
import { GroupNotes } from "./group-notes.ts";
import { TOPICS_TUNING, type TopicsTuning } from "./tuning.ts";

const FIXED_BYTES = 20;
const NO_GROUP: Uint8Array = new Uint8Array(0);
/** A partition number that sorts after all real ones, for seeking past a consumer group. */
const BEHIND_ALL = 1 << 16;

/** The offset that a consumer group has committed in one partition. */
export interface GroupOffset {
  readonly group: string;
  readonly partition: number;
  /** The consumer group's committed offset; -1 if it has none, after a reset to the first record. */
  readonly committedOffset: number;
}

/** A consumer group's stored state in one partition. The name is valid until the next command is applied. */
interface GroupSlot {
  readonly name: Uint8Array;
  readonly partition: number;
  readonly committedOffset: number;
  readonly hour: number;
}

/** The in-memory table of the committed offsets of all consumer groups in all topics. */
export class GroupTable {
  readonly #notes = new GroupNotes();
  readonly #tuning: TopicsTuning;
  readonly #arena: SlotArena;
  readonly #topics = new Map<number, OrderedAddresses>();
  /** Bytes of memory used by the topics' sorted lists of consumer groups, and by the index. */
  readonly #order = { bytes: 0 };
  readonly #index: GroupIndex;
  /** Consumer groups of deleted topics, whose memory is freed in small steps. */
  readonly #forgotten: Iterator<number>[] = [];
  /** State-hash scans in progress. Each must see the consumer groups as they were when it began. */
  readonly #walks = new Set<GroupWalk>();
  #size = 0;
  #wanted = NO_GROUP;
  #wantedPartition = 0;

  constructor(tuning: TopicsTuning = TOPICS_TUNING) {
    this.#tuning = tuning;
    const { groupPageBytes } = tuning;
    this.#arena = new SlotArena({ pageBytes: groupPageBytes, sharedSlotBytesMax: groupPageBytes });
    this.#index = new GroupIndex(tuning.groupBlockAddressesMax, this.#order);
  }

  /** Number of consumer groups, counted once per partition. */
  get size(): number {
    return this.#size;
  }

  /** Bytes of memory that the table of consumer groups takes, including free space. */
  get memoryBytes(): number {
    return this.#arena.pageBytes + this.#order.bytes + this.#notes.bytes;
  }

  /** What Kafka clients have committed beside their offsets. */
  get notes(): Pick<GroupNotes, "get" | "bytes" | "bytesOf"> {
    return this.#notes;
  }

  /** Number of consumer groups of one topic, counted once per partition. */
  sizeOf(topicId: number): number {
    return this.#topics.get(topicId)?.size ?? 0;
  }

  /** Whether a consumer group exists in a partition, even without a committed offset. */
  has(topicId: number, partition: number, group: Uint8Array): boolean {
    return this.#find(this.#topics.get(topicId), partition, group) >= 0;
  }

  /** A consumer group's committed offset in a partition; -1 if it has none. */
  get(topicId: number, partition: number, group: Uint8Array): number {
    const address = this.#find(this.#topics.get(topicId), partition, group);
    if (address < 0) return -1;
    this.#arena.seek(address);
    return this.#arena.view.getFloat64(this.#arena.at + 8, true);
  }

  /** The hour of a consumer group's last commit in a partition; 0 if it is not known. */
  hourOf(topicId: number, partition: number, group: Uint8Array): number {
    const address = this.#find(this.#topics.get(topicId), partition, group);
    if (address < 0) return 0;
    this.#arena.seek(address);
    return this.#arena.view.getUint32(this.#arena.at + 16, true);
  }

  /**
   * Commits an offset of a consumer group. A lower offset than the committed one changes nothing; any other replaces the note.
   * @param hour Time of the commit, from `hourOf`; 0: not known.
   */
  commit(
    topicId: number,
    partition: number,
    group: Uint8Array,
    committedOffset: number,
    hour = 0,
    note: GroupNote = NO_NOTE,
  ): void {
    let topic = this.#topics.get(topicId);
    if (topic === undefined) {
      topic = new OrderedAddresses(this.#tuning.groupBlockAddressesMax, this.#order);
      this.#topics.set(topicId, topic);
    }
    const known = this.#find(topic, partition, group);
    if (this.#walks.size > 0) this.#notifyScans(topicId, partition, group, known);
    const address = known < 0 ? this.#arena.take(FIXED_BYTES + group.length) : known;
    this.#arena.seek(address);
    const { bytes, view, at } = this.#arena;
    if (known < 0) {
      topic.insert(address);
      this.#index.add(group, topicId);
      this.#size += 1;
      view.setUint32(at, topicId, true);
      view.setUint16(at + 4, group.length, true);
      view.setUint16(at + 6, partition, true);
      bytes.set(group, at + FIXED_BYTES);
    }
    if (known < 0 || committedOffset >= view.getFloat64(at + 8, true)) {
      view.setFloat64(at + 8, committedOffset, true);
      this.#notes.set(topicId, partition, group, note);
    }
    if (known < 0 || hour > 0) view.setUint32(at + 16, hour, true);
    this.sweep(this.#tuning.groupsSweptPerChange);
  }

  /** Sets the hour of a consumer group's last commit in a partition. */
  setHour(topicId: number, partition: number, group: Uint8Array, hour: number): void {
    const address = this.#find(this.#topics.get(topicId), partition, group);
    if (address < 0) return;
    this.#arena.seek(address);
    this.#arena.view.setUint32(this.#arena.at + 16, hour, true);
  }

  /** Deletes a consumer group's state in one partition. */
  remove(topicId: number, partition: number, group: Uint8Array): void {
    const topic = this.#topics.get(topicId);
    const address = this.#find(topic, partition, group);
    if (topic === undefined || address < 0) return;
    if (this.#walks.size > 0) this.#notifyScans(topicId, partition, group, address);
    this.#notes.set(topicId, partition, group, NO_NOTE);
    topic.remove(address);
    this.#release(address);
    this.#size -= 1;
    if (topic.size === 0) this.#topics.delete(topicId);
    this.sweep(this.#tuning.groupsSweptPerChange);
  }

  /** Deletes all consumer groups of a topic. Their memory is freed by later changes, and by `sweep`. */
  forget(topicId: number): void {
    const topic = this.#topics.get(topicId);
    if (topic === undefined) return;
    this.#topics.delete(topicId);
    this.#notes.forget(topicId);
    this.#size -= topic.size;
    this.#forgotten.push(topic.drain()[Symbol.iterator]());
  }

  /** The ids of the topics that have groups, in ascending order. */
  topicIds(): number[] {
    return [...this.#topics.keys()].sort((one, other) => one - other);
  }

  /** Frees memory left by deleted topics and consumer groups. Handles at most `max` groups. */
  sweep(max: number): void {
    // Free nothing yet: a state-hash scan in progress may still have to read the consumer groups of a deleted topic.
    if (this.#walks.size > 0) return;
    for (let left = max; left > 0; left--) {
      const [topic] = this.#forgotten;
      if (topic === undefined) {
        const address = this.#arena.stray();
        if (address < 0) return;
        this.#move(address);
        continue;
      }
      const { done, value } = topic.next();
      if (done === true) this.#forgotten.shift();
      else this.#release(value);
    }
  }

  #release(address: number): void {
    const { name } = this.#slot(address);
    this.#index.remove(name, this.#arena.view.getUint32(this.#arena.at, true));
    this.#arena.release(address);
  }

  /** Moves a consumer group's slot out of a memory page that is mostly empty, so that the page can be freed. */
  #move(from: number): void {
    this.#arena.seek(from);
    const { bytes, view, at } = this.#arena;
    const slotBytes = FIXED_BYTES + view.getUint16(at + 4, true);
    const group = bytes.subarray(at + FIXED_BYTES, at + slotBytes);
    const topic = this.#topics.get(view.getUint32(at, true));
    this.#find(topic, view.getUint16(at + 6, true), group);
    const to = this.#arena.take(slotBytes);
    topic?.replace(from, to);
    this.#arena.seek(to);
    this.#arena.bytes.set(bytes.subarray(at, at + slotBytes), this.#arena.at);
    this.#arena.release(from);
  }

  /**
   * Iterates over the consumer groups of a topic, sorted by name and partition; with `after`, only those whose name sorts
   * after it. No group may change during the iteration.
   */
  *of(topicId: number, after?: Uint8Array): Iterable<GroupOffset> {
    for (const { name, partition, committedOffset } of this.slots(topicId, after))
      yield { group: decodeText(name), partition, committedOffset };
  }

  /** Iterates over a topic's consumer groups in sorted order, without decoding their names from bytes. */
  *slots(topicId: number, after?: Uint8Array): Iterable<GroupSlot> {
    const topic = this.#topics.get(topicId);
    if (topic !== undefined)
      yield* this.#slotsFrom(topic, after ?? NO_GROUP, after ? BEHIND_ALL : 0);
  }

  /** Iterates over the partitions of a topic in which one consumer group exists. */
  *named(topicId: number, group: Uint8Array): Iterable<GroupSlot> {
    const topic = this.#topics.get(topicId);
    for (const slot of topic === undefined ? [] : this.#slotsFrom(topic, group, 0)) {
      if (Buffer.compare(slot.name, group) !== 0) return;
      yield slot;
    }
  }

  /** Iterates over the ids of the topics in which a consumer group exists, in ascending order. */
  *topicsOf(group: Uint8Array): Iterable<number> {
    for (const topicId of this.#index.candidates(group)) {
      const [slot] = this.named(topicId, group);
      if (slot !== undefined) yield topicId;
    }
  }

  *#slotsFrom(topic: OrderedAddresses, first: Uint8Array, partition: number): Iterable<GroupSlot> {
    const compare = (address: number): number => this.#compare(address, first, partition);
    for (const address of topic.from(compare)) yield this.#slot(address);
  }

  #slot(address: number): GroupSlot {
    this.#arena.seek(address);
    const { bytes, view, at } = this.#arena;
    const nameStart = at + FIXED_BYTES;
    return {
      name: bytes.subarray(nameStart, nameStart + view.getUint16(at + 4, true)),
      partition: view.getUint16(at + 6, true),
      committedOffset: view.getFloat64(at + 8, true),
      hour: view.getUint32(at + 16, true),
    };
  }

  #find(topic: OrderedAddresses | undefined, partition: number, group: Uint8Array): number {
    this.#wanted = group;
    this.#wantedPartition = partition;
    return topic === undefined ? -1 : topic.find(this.#compareWanted);
  }

  readonly #compareWanted = (address: number): number =>
    this.#compare(address, this.#wanted, this.#wantedPartition);

  /** Compares the consumer group stored at `address` with the given one: first the names, byte by byte, then the partitions. */
  #compare(address: number, group: Uint8Array, partition: number): number {
    this.#arena.seek(address);
    const { bytes, view, at } = this.#arena;
    const length = view.getUint16(at + 4, true);
    const start = at + FIXED_BYTES;
    const common = Math.min(length, group.length);
    for (let i = 0; i < common; i++) {
      const difference = (bytes[start + i] as number) - (group[i] as number);
      if (difference !== 0) return difference;
    }
    return length - group.length || view.getUint16(at + 6, true) - partition;
  }

  // -- hashing of committed offsets, for comparing the state of nodes

  /** Begins to add the hashes of all consumer groups, as they are now, to the state hash. */
  walk(sum: PrintSum): GroupWalk {
    this.#notes.hashInto(sum);
    const topics = [...this.#topics].sort(([one], [other]) => one - other);
    const walk: GroupWalk = new GroupWalk(
      sum,
      topics,
      (topic, name, partition) => this.#slotsFrom(topic, name, partition),
      () => this.#walks.delete(walk),
    );
    this.#walks.add(walk);
    return walk;
  }

  /** Tells all state-hash scans that a consumer group is about to change, or to be created (`address` -1). */
  #notifyScans(topicId: number, partition: number, group: Uint8Array, address: number): void {
    for (const walk of this.#walks)
      walk.beforeChange(
        topicId,
        partition,
        group,
        address < 0 ? undefined : this.#slot(address).committedOffset,
      );
  }
}

/** Returns the stored consumer groups of a topic in sorted order, beginning at a group name and a partition. */
type SlotsFrom = (
  topic: OrderedAddresses,
  name: Uint8Array,
  partition: number,
) => Iterable<GroupSlot>;

/** Adds up the hashes of all consumer groups as they were at one moment, in steps, while the groups go on changing. */
export class GroupWalk {
  readonly #sum: PrintSum;
  readonly #topics: [number, OrderedAddresses][];
  readonly #slotsFrom: SlotsFrom;
  readonly #moment = new Moment();
  readonly #numbers = new Uint8Array(24);
  readonly #view = viewOf(this.#numbers);
  /** The consumer group and partition at which the next step of the state-hash scan begins. */
  #name = NO_GROUP;
  #partition = 0;
  /** Stops tracking consumer group changes for the state hash. Must be called once, even if hashing was not completed. */
  readonly end: () => void;

  constructor(
    sum: PrintSum,
    topics: [number, OrderedAddresses][],
    slotsFrom: SlotsFrom,
    end: () => void,
  ) {
    this.#sum = sum;
    this.#topics = topics;
    this.#slotsFrom = slotsFrom;
    this.end = end;
  }

  /** Hashes at most `max` consumer groups. Returns the unused part of `max`: 0 means that there may be more groups. */
  step(max: number): number {
    let left = max;
    for (let topic = this.#topics[0]; topic !== undefined; topic = this.#topics[0]) {
      const [topicId, slots] = topic;
      for (const { name, partition, committedOffset } of this.#slotsFrom(
        slots,
        this.#name,
        this.#partition,
      )) {
        if (left === 0) {
          this.#name = name.slice();
          this.#partition = partition;
          return 0;
        }
        left -= 1;
        if (this.#moment.pass(topicId, orderOf(name, partition)))
          this.#add(topicId, partition, name, committedOffset);
      }
      this.#topics.shift();
      this.#name = NO_GROUP;
      this.#partition = 0;
    }
    return left;
  }

  /** Called before a consumer group changes. @param committedOffset Its old offset; undefined if the group is about to be created. */
  beforeChange(
    topicId: number,
    partition: number,
    group: Uint8Array,
    committedOffset: number | undefined,
  ): void {
    const mustSee = this.#moment.mustSee(topicId, orderOf(group, partition));
    if (mustSee && committedOffset !== undefined)
      this.#add(topicId, partition, group, committedOffset);
  }

  #add(topicId: number, partition: number, group: Uint8Array, committedOffset: number): void {
    putU64(this.#view, 0, topicId);
    putU64(this.#view, 8, partition);
    putU64(this.#view, 16, committedOffset < 0 ? Number.MAX_SAFE_INTEGER : committedOffset);
    this.#sum.add(this.#sum.print().bytes(group).bytes(this.#numbers));
  }
}

/** A sort key that orders by consumer group name, then by partition. A 0 within a name sorts after the 0 that ends one. */
const orderOf = (group: Uint8Array, partition: number): string =>
  `${decodeLatin1(group).replaceAll("\0", "\0\uffff")}\0${String.fromCharCode(partition)}`;
