// Decides when a work queue works: only after an event. The events are
// - an applied entry that changes the queue or its topic: records, the end of a transaction, a settlement, a setting, a deletion;
// - a lone record of its topic in the open entry, while workers wait;
// - a new term;
// - a call of `wake`, for a worker's request or the end of a read;
// - a time that the queue has asked for, such as the end of a lease.
// A needless event is cheap, so callers wake a queue when in doubt.

import { DeadlineHeap } from "../../../base/lib/collections/deadline-heap.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** The queues that have had an event, and the times at which the others get one. */
export class Wakeups {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #woken = new Set<Queue>();
  /** A topic is resolved to its queues once per turn, not once per chunk. */
  readonly #wokenTopics = new Set<number>();
  /** At most one time for each queue id, by the log's clock, and its place in that heap. */
  readonly #places = new Map<number, number>();
  readonly #times = new DeadlineHeap(2, (id, place) => void this.#places.set(id, place));

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
    const { queues } = replica.state;
    // Entries are applied in a turn, just before `take`.
    queues.onChange = (queue) => void this.#woken.add(queue);
    queues.onRecords = (topicId) => this.topicChanged(topicId);
    replica.leadership.onBegin(() => {
      for (const queue of queues.every()) this.wake(queue);
    });
  }

  /** Lets a queue work in the next turn. */
  wake(queue: Queue): void {
    this.#woken.add(queue);
    this.#replica.consensus.wantTurn();
  }

  /** Lets the queues of a topic work when the entries of this turn are applied. */
  topicChanged(topicId: number): void {
    if (this.#replica.state.queues.hasAnyOf(topicId)) this.#wokenTopics.add(topicId);
  }

  /** Lets a queue work at the first tick from `timeMs` on, or earlier if it has asked for that. */
  wakeAt({ id }: Queue, timeMs: number): void {
    const place = this.#places.get(id);
    if (timeMs >= (place === undefined ? Infinity : this.#times.deadlineAt(place))) return;
    if (place !== undefined) this.#times.remove(place);
    this.#times.add(timeMs, id);
  }

  /** For work that waits for something outside the queue: the bucket, room on the disk or in a table. */
  retryLater(queue: Queue): void {
    this.wakeAt(queue, this.#replica.writes.entryMs + this.#tuning.queueRetryMs);
  }

  /** Wakes the queues whose time has come. */
  tick(): void {
    const { state, writes, isLeading } = this.#replica;
    if (this.#times.size === 0) return;
    const nowMs = isLeading ? writes.entryMs : Number.MAX_VALUE;
    while (this.#times.soonestMs <= nowMs) {
      const id = this.#times.addressAt(0);
      this.#drop(id);
      const queue = state.queues.byId(id);
      if (queue !== undefined) this.wake(queue);
    }
  }

  /** Passes the woken queues to `work`, as many as one turn may take. Each must ask anew for the time that it needs. */
  take(work: (queue: Queue) => void): void {
    if (this.#woken.size + this.#wokenTopics.size === 0) return;
    const { state, consensus } = this.#replica;
    for (const topicId of this.#wokenTopics)
      for (const queue of state.queues.ofTopic(topicId)) this.#woken.add(queue);
    if (this.#wokenTopics.size > 0) this.#wokenTopics.clear();
    let left = consensus.tuning.wokenPerTurnMax;
    for (const queue of this.#woken) {
      if (left-- === 0) break;
      this.#woken.delete(queue);
      this.#drop(queue.id);
      work(queue);
    }
    if (this.#woken.size > 0) consensus.wantTurn();
  }

  #drop(id: number): void {
    const place = this.#places.get(id);
    if (place === undefined) return;
    this.#times.remove(place);
    this.#places.delete(id);
  }
}
