// Callbacks that wait for an entry of the log, and readers that wait for records. Produce requests wait in `concerns.ts`.

import { assert } from "../lib/assert.ts";
import { partitionKey } from "../log/mod.ts";
import type { Refusal } from "../model/errors.ts";

/** A callback that waits for an entry. */
interface EntryCallback {
  readonly index: number;
  readonly run: () => void;
  readonly lost: (refusal: Refusal) => void;
}

/** Callbacks that wait for an entry, for requests that are less frequent than produce requests. */
export class EntryCallbacks {
  readonly #waiting: EntryCallback[] = [];

  /** Number of waiting callbacks. */
  get size(): number {
    return this.#waiting.length;
  }

  /** Calls `run` once the entry at `index` is applied, or `lost` when this node is no longer the leader before that. */
  add(index: number, run: () => void, lost: (refusal: Refusal) => void): void {
    let at = this.#waiting.length;
    while (at > 0 && (this.#waiting[at - 1]?.index ?? 0) > index) at -= 1;
    this.#waiting.splice(at, 0, { index, run, lost });
  }

  /** Runs the callbacks that wait for entries up to `appliedIndex`. */
  wake(appliedIndex: number): void {
    let count = 0;
    while (count < this.#waiting.length && (this.#waiting[count]?.index ?? 0) <= appliedIndex)
      count += 1;
    if (count === 0) return;
    for (const { run } of this.#waiting.splice(0, count)) run();
  }

  /** Calls `lost` of all waiting callbacks. */
  refuse(refusalOf: (entryIndex: number) => Refusal): void {
    for (const { index, lost } of this.#waiting.splice(0)) lost(refusalOf(index));
  }
}

/** Readers that wait for a record of a partition. Other keys serve to wait for a new topic, or for changes of a namespace. */
export class WaitingReaders {
  readonly #byPartition = new Map<number, Set<WaitingReader>>();
  #granted: WaitingReader[] = [];

  /** Number of waiting readers. */
  size = 0;

  /** Adds a reader that waits for the record at `offset`. Returns a function that cancels it. */
  add(key: number, offset: number, wake: () => void): () => void {
    const reader: WaitingReader = { offset, wake, isOver: false };
    const waiting = this.#byPartition.get(key) ?? new Set();
    this.#byPartition.set(key, waiting.add(reader));
    this.size += 1;
    return () => {
      reader.isOver = true;
      if (!waiting.delete(reader)) return;
      this.size -= 1;
      if (waiting.size === 0 && this.#byPartition.get(key) === waiting)
        this.#byPartition.delete(key);
    };
  }

  /** A partition now ends at `nextOffset`: the readers that wait for a record before that are to be woken. */
  grant(key: number, nextOffset: number): void {
    const waiting = this.#byPartition.get(key);
    if (waiting === undefined) return;
    for (const reader of waiting) {
      if (reader.offset >= nextOffset) continue;
      waiting.delete(reader);
      this.size -= 1;
      this.#granted.push(reader);
    }
    if (waiting.size === 0) this.#byPartition.delete(key);
  }

  /** A partition now ends at `nextOffset`: its readers are to be woken, and those of the whole topic. */
  grantRecords(topicId: number, partition: number, nextOffset: number): void {
    if (this.size === 0) return;
    this.grant(partitionKey(topicId, partition), nextOffset);
    this.grant(topicRecordsKey(topicId), 1);
  }

  /** Wakes all readers: this replica stops. */
  wakeAll(): void {
    for (const key of [...this.#byPartition.keys()]) this.grant(key, Number.POSITIVE_INFINITY);
    while (this.wakeSome(1000));
  }

  /**
   * Wakes up to `max` of the readers that are to be woken, so that thousands of them do not block a turn. True: there are more.
   */
  wakeSome(max: number): boolean {
    assert(max > 0, "The limit of readers to wake must be positive");
    if (this.#granted.length === 0) return false;
    const now = this.#granted.slice(0, max);
    this.#granted = this.#granted.slice(max);
    for (const reader of now) if (!reader.isOver) reader.wake();
    return this.#granted.length > 0;
  }
}

interface WaitingReader {
  readonly offset: number;
  readonly wake: () => void;
  isOver: boolean;
}

/** Key under which readers wait for a record in any partition of a topic (see `WaitingReaders`). */
export const topicRecordsKey = (topicId: number): number => -(2 ** 40) - topicId;

/** Key under which readers wait for changes of a namespace (see `WaitingReaders`); undefined: of one that does not exist yet. */
export const namespaceWaitKey = (namespaceId: number | undefined): number =>
  -1 - (namespaceId ?? 0);
