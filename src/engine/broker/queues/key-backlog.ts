// Keeps a stuck key from filling a work queue that is ordered by key. Once many messages of a key wait, the queue stops holding
// them one by one: a gatherer (`GATHERS`) counts the later ones. When the gatherer's turn comes, the leader finds them in the
// topic again.

import { GATHERS, type HeldMessage } from "../../../base/model/queue.ts";
import { HELD, MESSAGE_HELD_BYTES, QUEUE_ADVANCED_BYTES } from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { RecordBatch } from "../record-batch.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { describeAll, type ReadRecords } from "./unseen.ts";

/** The search for the records for which a gatherer stands. */
interface Search {
  readonly queue: Queue;
  readonly gatherer: HeldMessage;
  /** The next offset to look at. */
  offset: number;
  readonly found: HeldMessage[];
}

/** Decides which keys get a gatherer, and turns gathered records into held messages again. */
export class Gathering {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #read: ReadRecords;
  readonly #tuning: BrokerTuning;
  /** About how many messages of each key this leader has set aside since the key was last free. */
  readonly #blocked = new Map<string, number>();
  readonly #searches = new Map<string, Promise<void>>();

  constructor(replica: Replica, changes: QueueChanges, read: ReadRecords, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#changes = changes;
    this.#read = read;
    this.#tuning = tuning;
  }

  /** Counts a message that must wait for its key. Returns whether it should become the key's gatherer. */
  isOneTooMany(queue: Queue, partition: number, keyHash: number): boolean {
    const { queueChainMax, queueBlockedKeysMax } = this.#tuning;
    const name = nameOf(queue, partition, keyHash);
    const count = (this.#blocked.get(name) ?? 0) + 1;
    if (count >= queueChainMax && this.#changes.mayReturn) {
      this.#blocked.delete(name);
      return true;
    }
    this.#blocked.set(name, count);
    // Misra-Gries: lowering every count makes room, and keeps the keys with many messages.
    if (this.#blocked.size > queueBlockedKeysMax)
      for (const [other, its] of this.#blocked)
        if (its > 1) this.#blocked.set(other, its - 1);
        else this.#blocked.delete(other);
    return false;
  }

  /** Notes that no message of a key waits. */
  isFree(queue: Queue, partition: number, keyHash: number): void {
    if (this.#blocked.size > 0) this.#blocked.delete(nameOf(queue, partition, keyHash));
  }

  /**
   * Makes a gatherer an ordinary message, and holds the next records for which it stood. If more remain, the last of them is the
   * new gatherer. Resolves when that is applied or was given up. Rejects when a record is damaged.
   */
  open(queue: Queue, gatherer: HeldMessage): Promise<void> {
    const name = nameOf(queue, gatherer.partition, gatherer.keyHash);
    const running =
      this.#searches.get(name) ??
      Promise.resolve({ queue, gatherer, offset: gatherer.offset + 1, found: [] })
        .then((search) => this.#continue(search))
        .finally(() => this.#searches.delete(name));
    this.#searches.set(name, running);
    return running;
  }

  #continue(search: Search): Promise<void> {
    const { queue, found } = search;
    const { partition, keyHash, offset } = search.gatherer;
    const { state, gate } = this.#replica;
    const topic = state.byId(queue.topicId);
    if (gate.refusal !== undefined || topic === undefined || state.queues.byId(queue.id) !== queue)
      return Promise.resolve();
    const gatherer = this.#changes.gathererOf(queue, partition, keyHash);
    if (gatherer?.offset !== offset) return this.#applied();
    search.offset = Math.max(search.offset, topic.startOffset[partition] ?? 0);
    const endOffset = this.#changes.positionOf(queue, partition).nextOffset;
    const isOver = search.offset >= endOffset || found.length >= gatherer.tag;
    if (isOver || found.length > 0) {
      this.#write(queue, gatherer, found, isOver);
      return this.#applied();
    }
    const { queueReadAheadMax: maxRecords, queueReadAheadBytes: maxBytes } = this.#tuning;
    const batch = this.#read({ ...search, topicId: topic.id, partition, maxRecords, maxBytes });
    const take = (records: RecordBatch): Promise<void> => {
      this.#take(search, records, endOffset);
      // A search that finds nothing lets other work run before its next read.
      const next = (): Promise<void> => this.#continue(search);
      return found.length > 0 ? next() : this.#applied().then(next);
    };
    return batch instanceof Promise ? batch.then(take) : take(batch);
  }

  #take(search: Search, batch: RecordBatch, endOffset: number): void {
    const { queue, gatherer, found } = search;
    const { queueChainMax } = this.#tuning;
    const room = this.#changes.roomFor(queue);
    // The gatherer makes room for one more message when it is settled.
    const foundMax = Math.max(1, Math.min(queueChainMax, room >> 1));
    const { offsets, records, to } = describeAll(queue, gatherer.partition, search.offset, batch);
    for (const [i, record] of records.entries()) {
      const offset = offsets[i] ?? 0;
      search.offset = offset;
      if (offset >= endOffset || found.length >= foundMax) return;
      if (record.keyHash === gatherer.keyHash)
        found.push({ ...gatherer, offset, attempts: 0, tag: 0, readyMs: record.notBeforeMs });
    }
    search.offset = to;
  }

  /** @param isOver Whether no further record of the key was passed. Those that the gatherer counts beyond `found` are then deleted. */
  #write(queue: Queue, gatherer: HeldMessage, found: HeldMessage[], isOver: boolean): void {
    const changes = this.#changes;
    const left = gatherer.tag - found.length;
    const bytes = (found.length + 1) * MESSAGE_HELD_BYTES + QUEUE_ADVANCED_BYTES;
    this.#replica.writes.together(bytes, () => {
      changes.hold(queue, { ...gatherer, attempts: 0, tag: 0 }, HELD.again);
      for (const message of found) {
        const gathers = !isOver && message === found.at(-1);
        changes.hold(
          queue,
          gathers ? { ...message, attempts: GATHERS, tag: left } : message,
          HELD.back,
        );
      }
      changes.added(found.length);
      if (isOver) changes.count(queue, gatherer.partition, "lostCount", left);
    });
  }

  #applied(): Promise<void> {
    return new Promise((resolve) => this.#replica.confirm(resolve, () => resolve()));
  }
}

const nameOf = ({ id }: Queue, partition: number, keyHash: number): string =>
  `${id} ${partition} ${keyHash}`;
