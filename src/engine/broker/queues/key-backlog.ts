// Keeps a stuck key from filling a work queue that is ordered by key. Once many jobs of a key wait, the queue stops tracking
// them: the last tracked one, the *head* of the backlog, counts the later ones as its followers. When the head's turn comes,
// the leader *opens* the backlog: it finds the next followers in the topic, and tracks them.

import type { TrackedJob } from "../../../base/model/queue.ts";
import { HELD, MESSAGE_HELD_BYTES, QUEUE_ADVANCED_BYTES } from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { RecordBatch } from "../record-batch.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { ReadRecords } from "./record-range.ts";
import { describeAll, jobOf } from "./unread-record.ts";

/** The search for the followers of a head. */
interface Search {
  readonly queue: Queue;
  readonly head: TrackedJob;
  /** The next offset to look at. */
  offset: number;
  readonly found: TrackedJob[];
}

/** Decides which keys get a backlog, and opens backlogs. */
export class KeyBacklogs {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #read: ReadRecords;
  readonly #tuning: BrokerTuning;
  /** About how many jobs of each key this leader has tracked since the key was last free. */
  readonly #blocked = new Map<string, number>();
  readonly #searches = new Map<string, Promise<void>>();

  constructor(replica: Replica, changes: QueueChanges, read: ReadRecords, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#changes = changes;
    this.#read = read;
    this.#tuning = tuning;
  }

  /** Counts a job that must wait for its key. Returns whether it should become the head of the key's backlog. */
  noteWaiting(queue: Queue, partition: number, keyHash: number): boolean {
    const { queueChainMax, queueBlockedKeysMax } = this.#tuning;
    const name = nameOf(queue, partition, keyHash);
    const count = (this.#blocked.get(name) ?? 0) + 1;
    if (count >= queueChainMax) {
      this.#blocked.delete(name);
      return true;
    }
    this.#blocked.set(name, count);
    // Misra-Gries: lowering every count makes room, and keeps the keys with many jobs.
    if (this.#blocked.size > queueBlockedKeysMax)
      for (const [other, its] of this.#blocked)
        if (its > 1) this.#blocked.set(other, its - 1);
        else this.#blocked.delete(other);
    return false;
  }

  /** Notes that no job of a key waits. */
  noteFree(queue: Queue, partition: number, keyHash: number): void {
    if (this.#blocked.size > 0) this.#blocked.delete(nameOf(queue, partition, keyHash));
  }

  /**
   * Makes a head an ordinary job, and tracks its next followers. If more remain, the last of them is the
   * new head. Resolves when that is applied or was given up. Rejects when a record is damaged.
   */
  open(queue: Queue, head: TrackedJob): Promise<void> {
    const name = nameOf(queue, head.partition, head.keyHash);
    const running =
      this.#searches.get(name) ??
      Promise.resolve({ queue, head, offset: head.offset + 1, found: [] })
        .then((search) => this.#continue(search))
        .finally(() => this.#searches.delete(name));
    this.#searches.set(name, running);
    return running;
  }

  #continue(search: Search): Promise<void> {
    const { queue, found } = search;
    const { partition, keyHash, offset } = search.head;
    const { state, gate } = this.#replica;
    const topic = state.byId(queue.topicId);
    if (gate.refusal !== undefined || topic === undefined || state.queues.byId(queue.id) !== queue)
      return Promise.resolve();
    const head = this.#changes.backlogHeadOf(queue, partition, keyHash);
    if (head?.offset !== offset) return this.#applied();
    search.offset = Math.max(search.offset, topic.startOffset[partition] ?? 0);
    // The position may have passed a record that is not readable yet, and has no key.
    const { nextOffset } = this.#changes.positionOf(queue, partition);
    const endOffset = Math.min(nextOffset, topic.nextOffset[partition] ?? 0);
    const isOver = search.offset >= endOffset || found.length >= (head.followers ?? 0);
    if (isOver || found.length > 0) {
      this.#write(queue, head, found, isOver);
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
    const { queue, head, found } = search;
    const { queueChainMax } = this.#tuning;
    const capacity = this.#changes.capacityFor(queue);
    // The head makes room for one more job when it is settled.
    const foundMax = Math.max(1, Math.min(queueChainMax, capacity >> 1));
    const { offsets, records, to } = describeAll(queue, head.partition, search.offset, batch);
    for (const [i, record] of records.entries()) {
      const offset = offsets[i] ?? 0;
      search.offset = offset;
      if (offset >= endOffset || found.length >= foundMax) return;
      if (record.keyHash === head.keyHash && !this.#changes.isMarked(queue, head.partition, offset))
        found.push(jobOf(head.partition, offset, record, this.#replica.writes.entryMs));
    }
    search.offset = to;
  }

  /** @param isOver Whether the topic has no further follower. Any that the head counts beyond `found` were deleted, and are lost. */
  #write(queue: Queue, head: TrackedJob, found: TrackedJob[], isOver: boolean): void {
    const changes = this.#changes;
    const left = (head.followers ?? 0) - found.length;
    const bytes = (found.length + 1) * MESSAGE_HELD_BYTES + QUEUE_ADVANCED_BYTES;
    this.#replica.writes.together(bytes, () => {
      changes.track(queue, { ...head, followers: undefined }, HELD.again);
      for (const job of found) {
        const isHead = !isOver && job === found.at(-1);
        changes.track(queue, isHead ? { ...job, followers: left } : job, HELD.back);
      }
      changes.added(found.length);
      if (isOver) changes.count(queue, head.partition, "lostCount", left);
    });
  }

  #applied(): Promise<void> {
    return new Promise((resolve) => this.#replica.confirm(resolve, () => resolve()));
  }
}

const nameOf = ({ id }: Queue, partition: number, keyHash: number): string =>
  `${id} ${partition} ${keyHash}`;
