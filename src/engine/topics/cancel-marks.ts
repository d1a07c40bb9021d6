// The cancel marks of one work queue, as the log defines them. A mark is needed for as long as the queue may still read its
// record: until the queue's position has passed it, and so has the head of its key's backlog, if there is one.

import { type Fingerprint, PrintSum } from "../../base/lib/codecs/checksum.ts";
import { DeadlineHeap } from "../../base/lib/collections/deadline-heap.ts";
import { keyHashOfMark } from "../../base/model/cancel-mark.ts";
import { type JobLocation, offsetOfJobKey } from "../../base/model/job-key.ts";
import type { KeyedCommand } from "../../base/model/keyed-commands.ts";

interface Mark {
  readonly keyHash: number;
  heapPlace: number;
}

/** The marks of one partition. Each is in one heap, which is ordered by offset. */
class PartitionMarks {
  readonly byOffset = new Map<number, Mark>();
  readonly #placed = (offset: number, place: number): void => {
    (this.byOffset.get(offset) as Mark).heapPlace = place;
  };
  /** The marks at or after the queue's position, and those before it by the hash of their key. */
  readonly unread = new DeadlineHeap(1, this.#placed);
  readonly passed = new Map<number, DeadlineHeap>();

  add(offset: number, keyHash: number): void {
    this.byOffset.set(offset, { keyHash, heapPlace: 0 });
    this.unread.add(offset, offset);
  }

  pass(nextOffset: number): void {
    while (this.unread.size > 0 && this.unread.addressAt(0) < nextOffset) {
      const offset = this.unread.addressAt(0);
      const { keyHash } = this.byOffset.get(offset) as Mark;
      this.unread.remove(0);
      const heap = this.passed.getOrInsertComputed(
        keyHash,
        () => new DeadlineHeap(1, this.#placed),
      );
      heap.add(offset, offset);
    }
  }

  remove(offset: number, nextOffset: number): void {
    const { keyHash, heapPlace } = this.byOffset.get(offset) as Mark;
    const passed = this.passed.get(keyHash);
    (offset < nextOffset ? passed : this.unread)?.remove(heapPlace);
    if (passed?.size === 0) this.passed.delete(keyHash);
    this.byOffset.delete(offset);
  }
}

/** The cancelled jobs that one queue does not track. */
export class CancelMarks {
  readonly sum = new PrintSum();
  size = 0;
  /** Called when a job has been cancelled. */
  onMark: (partition: number, offset: number) => void = () => undefined;
  readonly #queueId: number;
  readonly #partitions = new Map<number, PartitionMarks>();

  constructor(queueId: number) {
    this.#queueId = queueId;
  }

  has(partition: number, offset: number): boolean {
    return this.size > 0 && this.#partitions.get(partition)?.byOffset.has(offset) === true;
  }

  /** Number of marks that the queue has not reached. */
  get unreadCount(): number {
    return this.#partitions.values().reduce((sum, { unread }) => sum + unread.size, 0);
  }

  /** The marked offsets in `[from, to)` that the queue has not reached. */
  unreadIn(partition: number, from: number, to: number): number[] {
    const offsets: number[] = [];
    this.#partitions.get(partition)?.unread.visitDue(to - 1, (offset) => {
      if (offset >= from) offsets.push(offset);
    });
    return offsets;
  }

  /** Up to `max` marks that are no longer needed. @param headOf Finds the head of a key's backlog. */
  obsolete(
    headOf: (partition: number, keyHash: number) => JobLocation | undefined,
    max: number,
  ): JobLocation[] {
    const places: JobLocation[] = [];
    for (const [partition, { passed }] of this.#partitions)
      for (const [keyHash, heap] of passed) {
        const headOffset = headOf(partition, keyHash)?.offset ?? Infinity;
        if (heap.addressAt(0) > headOffset) continue;
        for (const offset of heap.due(headOffset, max - places.length))
          places.push({ partition, offset });
        if (places.length >= max) return places;
      }
    return places;
  }

  /** Notes the queue's new position in a partition. */
  pass(partition: number, nextOffset: number): void {
    this.#partitions.get(partition)?.pass(nextOffset);
  }

  /** Applies a command of the table `cancelMark`. @param nextOffset The queue's position in its partition. */
  apply(command: KeyedCommand, nextOffset: number): void {
    const [partition, offset] = [command.partition, offsetOfJobKey(command)];
    const isSet = command.kind === "keyedSet";
    // A file of saved state can remove a mark that no earlier file has.
    if (this.has(partition, offset) === isSet) return;
    const marks = this.#partitions.getOrInsertComputed(partition, () => new PartitionMarks());
    this.size += isSet ? 1 : -1;
    if (isSet) {
      marks.add(offset, keyHashOfMark(command.value));
      marks.pass(nextOffset);
      this.sum.add(this.#print(partition, offset));
      this.onMark(partition, offset);
    } else {
      marks.remove(offset, nextOffset);
      this.sum.subtract(this.#print(partition, offset));
      if (marks.byOffset.size === 0) this.#partitions.delete(partition);
    }
  }

  #print(partition: number, offset: number): Fingerprint {
    const high = Math.floor(offset / 2 ** 32);
    return this.sum.print().number(this.#queueId).number(partition).number(offset).number(high);
  }
}
