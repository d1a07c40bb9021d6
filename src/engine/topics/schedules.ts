// The schedules of all topics in memory (`model/schedule.ts`), by name and by due time. There may be millions, so each is a slot
// of an arena:
//
//   place in the heap u32 | topic id u32 | name length u16 | row length u32 | name | row

import { type Fingerprint, PrintSum } from "../../base/lib/codecs/checksum.ts";
import { DeadlineHeap } from "../../base/lib/collections/deadline-heap.ts";
import { type Compare, OrderedAddresses } from "../../base/lib/collections/ordered-addresses.ts";
import { SlotArena } from "../../base/lib/collections/slot-arena.ts";
import { isFired, isShortKey, SHORT_LENGTHS } from "../../base/model/fired-timers.ts";
import type { KeyedCommand } from "../../base/model/keyed-commands.ts";
import { dueMsOf } from "../../base/model/schedule.ts";
import type { TopicsTuning } from "./tuning.ts";

const SLOT = { place: 0, topicId: 4, nameBytes: 8, rowBytes: 10, name: 14 } as const;
/** The slot's header, and typical entries in the heap and in the sorted list. */
const OVERHEAD_BYTES = SLOT.name + 24 + 12;
/** An entry in the set of fired timers. */
const FIRED_OVERHEAD_BYTES = 32;

/** The memory that a schedule counts for. A size class of the arena wastes up to an eighth. */
export const scheduleBytes = (nameBytes: number, rowBytes: number): number =>
  OVERHEAD_BYTES + Math.ceil(1.125 * (nameBytes + rowBytes));

/** A stored schedule. Its bytes are valid until the next command is applied. */
export interface StoredSchedule {
  readonly name: Uint8Array;
  readonly row: Uint8Array;
}

/** Each topic has its own heap, so that a flood of due timers in one delays no other. */
interface OfTopic {
  readonly names: OrderedAddresses;
  readonly due: DeadlineHeap;
  readonly sum: PrintSum;
  bytes: number;
  shrinkableBytes: number;
  /** Number of fired timers in their short form. */
  shortCount: number;
  firedCount: number;
}

/** The schedules of all topics. */
export class ScheduleTable {
  size = 0;
  /** The sum of `scheduleBytes`. */
  bytes = 0;
  readonly #byTopic = new Map<number, OfTopic>();
  readonly #arena: SlotArena;
  /** The addresses of the fired timers in their long form, about in the order of their firings. */
  readonly #fired = new Set<number>();
  /** The slots of deleted topics that are not freed yet. */
  readonly #dropped: Iterator<number>[] = [];
  readonly #tuning: TopicsTuning;

  constructor(tuning: TopicsTuning) {
    const pageBytes = tuning.schedulePageBytes;
    this.#arena = new SlotArena({ pageBytes, sharedSlotBytesMax: pageBytes / 4 });
    this.#tuning = tuning;
  }

  /** The pages of the arena, and about what the heaps and the sorted lists take. */
  get memoryBytes(): number {
    return (
      this.#arena.pageBytes +
      this.size * (OVERHEAD_BYTES - SLOT.name) +
      this.#fired.size * FIRED_OVERHEAD_BYTES
    );
  }

  /** By how much `bytes` falls if all fired timers get their short form. */
  get shrinkableBytes(): number {
    return this.#byTopic.values().reduce((sum, topic) => sum + topic.shrinkableBytes, 0);
  }

  /** Number of a topic's schedules that have a name, which a fired timer in its short form has not. */
  namedCountOf(topicId: number): number {
    const topic = this.#byTopic.get(topicId);
    return topic === undefined ? 0 : topic.names.size - topic.shortCount;
  }

  /** The same without any fired timer. */
  unfiredCountOf(topicId: number): number {
    return this.namedCountOf(topicId) - (this.#byTopic.get(topicId)?.firedCount ?? 0);
  }

  /** The bytes of each topic that has schedules. */
  *usage(): Iterable<readonly [topicId: number, bytes: number]> {
    for (const [topicId, { bytes }] of this.#byTopic) yield [topicId, bytes];
  }

  get(topicId: number, name: Uint8Array): Uint8Array | undefined {
    const address = this.#byTopic.get(topicId)?.names.find(this.#comparing(name)) ?? -1;
    return address < 0 ? undefined : this.#read(address).row;
  }

  /** The schedules of a topic in the order of their names, from `name` on. */
  *from(topicId: number, name: Uint8Array): Iterable<StoredSchedule> {
    for (const address of this.#byTopic.get(topicId)?.names.from(this.#comparing(name)) ?? [])
      yield this.#read(address);
  }

  /**
   * Up to `countMax` fired timers in their long form. Some may be of deleted topics. Each goes to the end of the line, so that
   * the next call does not pass over those whose shrinking is unapplied. That order is this node's alone.
   */
  *takeFired(countMax: number): Iterable<StoredSchedule & { readonly topicId: number }> {
    for (const address of this.#fired.values().take(Math.min(countMax, this.#fired.size))) {
      this.#fired.delete(address);
      this.#fired.add(address);
      yield { ...this.#read(address), topicId: this.#field(address, SLOT.topicId) };
    }
  }

  /** The topics in which something is due. */
  dueTopics(nowMs: number): readonly number[] {
    const topics: number[] = [];
    for (const [topicId, { due }] of this.#byTopic)
      if (due.soonestMs <= nowMs) topics.push(topicId);
    return topics;
  }

  /**
   * The schedule of a topic that has been due longest. It comes again at `againMs`, unless a command changes it before.
   * That time is this node's alone, and no part of the state.
   */
  takeDue(topicId: number, nowMs: number, againMs: number): StoredSchedule | undefined {
    const due = this.#byTopic.get(topicId)?.due;
    if (due === undefined || due.soonestMs > nowMs) return undefined;
    const address = due.addressAt(0);
    due.remove(0);
    due.add(againMs, address);
    return this.#read(address);
  }

  /** Sets or removes a schedule. */
  apply(command: KeyedCommand): void {
    const { topicId, key: name } = command;
    const topic = this.#byTopic.get(topicId) ?? this.#add(topicId);
    const earlier = topic.names.find(this.#comparing(name));
    if (earlier >= 0) this.#release(topic, earlier);
    if (command.kind === "keyedSet") {
      const address = this.#store(topic, topicId, { name, row: command.value });
      if (earlier >= 0) topic.names.replace(earlier, address);
      else topic.names.insert(address);
    } else if (earlier >= 0) topic.names.remove(earlier);
    if (topic.names.size === 0) this.#byTopic.delete(topicId);
    // A replay has no ticks to free the slots of deleted topics, and those slots cannot be moved.
    if (this.#dropped.length > 0) this.sweep();
    else if (earlier >= 0) for (let i = 0; i < 4; i++) this.#moveStray();
  }

  /** Drops the schedules of a deleted topic. */
  forgetTopic(topicId: number): void {
    const topic = this.#byTopic.get(topicId);
    if (topic === undefined) return;
    this.#byTopic.delete(topicId);
    this.size -= topic.names.size;
    this.bytes -= topic.bytes;
    this.#dropped.push(Iterator.from(topic.names.drain()));
    this.sweep();
  }

  /** Frees some slots of deleted topics. All at once would block the node for a third of a second per million. */
  sweep(): void {
    for (let left = this.#tuning.schedulesFreedMax; left > 0 && this.#dropped.length > 0; left--) {
      const next = this.#dropped.at(-1)?.next();
      if (next?.done === false) this.#free(next.value);
      else this.#dropped.pop();
    }
  }

  /** Adds all schedules to a state hash. Adds nothing if there are none. */
  addTo(sum: PrintSum): void {
    for (const topic of this.#byTopic.values()) sum.addAll(topic.sum);
  }

  #add(topicId: number): OfTopic {
    const arena = this.#arena;
    const topic = {
      names: new OrderedAddresses(this.#tuning.groupBlockAddressesMax, { bytes: 0 }),
      due: new DeadlineHeap(2, (address, place) => {
        arena.seek(address);
        arena.view.setUint32(arena.at + SLOT.place, place, true);
      }),
      sum: new PrintSum(),
      bytes: 0,
      shrinkableBytes: 0,
      shortCount: 0,
      firedCount: 0,
    };
    this.#byTopic.set(topicId, topic);
    return topic;
  }

  #store(topic: OfTopic, topicId: number, { name, row }: StoredSchedule): number {
    const arena = this.#arena;
    const address = arena.take(SLOT.name + name.length + row.length);
    arena.seek(address);
    const { bytes, view, at } = arena;
    view.setUint32(at + SLOT.topicId, topicId, true);
    view.setUint16(at + SLOT.nameBytes, name.length, true);
    view.setUint32(at + SLOT.rowBytes, row.length, true);
    bytes.set(name, at + SLOT.name);
    bytes.set(row, at + SLOT.name + name.length);
    if (isFired(row)) this.#fired.add(address);
    topic.due.add(dueMsOf(row), address);
    topic.sum.add(this.#count(topic, address, 1));
    return address;
  }

  #release(topic: OfTopic, address: number): void {
    topic.sum.subtract(this.#count(topic, address, -1));
    topic.due.remove(this.#field(address, SLOT.place));
    this.#free(address);
  }

  #free(address: number): void {
    this.#fired.delete(address);
    this.#arena.release(address);
  }

  /** Counts a schedule in or out, and returns its fingerprint. */
  #count(topic: OfTopic, address: number, sign: 1 | -1): Fingerprint {
    const { name, row } = this.#read(address);
    const bytes = sign * scheduleBytes(name.length, row.length);
    topic.bytes += bytes;
    if (isFired(row)) topic.shrinkableBytes += bytes - sign * scheduleBytes(...SHORT_LENGTHS);
    if (isShortKey(name)) topic.shortCount += sign;
    else if (isFired(row)) topic.firedCount += sign;
    this.bytes += bytes;
    this.size += sign;
    return topic.sum.print().number(this.#field(address, SLOT.topicId)).bytes(name).bytes(row);
  }

  /** Moves a schedule out of a page that is mostly free. */
  #moveStray(): void {
    const stray = this.#arena.stray();
    if (stray < 0) return;
    const topicId = this.#field(stray, SLOT.topicId);
    const [topic, stored] = [this.#byTopic.get(topicId) as OfTopic, this.#read(stray)];
    topic.names.find(this.#comparing(stored.name));
    topic.names.replace(stray, this.#store(topic, topicId, stored));
    this.#release(topic, stray);
  }

  #field(address: number, field: number): number {
    this.#arena.seek(address);
    return this.#arena.view.getUint32(this.#arena.at + field, true);
  }

  #read(address: number): StoredSchedule {
    this.#arena.seek(address);
    const { bytes, view, at } = this.#arena;
    const rowAt = at + SLOT.name + view.getUint16(at + SLOT.nameBytes, true);
    const row = bytes.subarray(rowAt, rowAt + view.getUint32(at + SLOT.rowBytes, true));
    return { name: bytes.subarray(at + SLOT.name, rowAt), row };
  }

  #comparing(name: Uint8Array): Compare {
    const arena = this.#arena;
    return (address) => {
      arena.seek(address);
      const { bytes, view, at } = arena;
      const length = view.getUint16(at + SLOT.nameBytes, true);
      for (let i = 0; i < length && i < name.length; i++) {
        const order = (bytes[at + SLOT.name + i] as number) - (name[i] as number);
        if (order !== 0) return order;
      }
      return length - name.length;
    };
  }
}
