// Cancels jobs that a work queue does not track: unread ones, and those in a key's backlog. Each gets a mark in the log, and the
// queue skips its record. So a cancellation costs the same, however many jobs wait before it.

import { CANCEL_MARK_BYTES, cancelMarkRemoved } from "../../../base/model/cancel-mark.ts";
import type { JobLocation } from "../../../base/model/job-key.ts";
import { HELD, MESSAGE_HELD_BYTES, QUEUE_ADVANCED_BYTES } from "../../../base/model/queue-codec.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import type { Budget, Queue, Topic } from "../../topics/mod.ts";
import { partsByName } from "../owned.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { QueueChanges } from "./queue-changes.ts";

interface Dependencies {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly shares: Shares;
}

/** Writes and removes the cancel marks of all queues, on the leader. */
export class Cancellations {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  readonly #limit: SharedLimit;
  /** The queues of which an unapplied entry removes marks. */
  readonly #sweeping: Pending<true>;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    const { replica, changes, shares } = deps;
    const { queues } = replica.state;
    this.#deps = deps;
    this.#tuning = tuning;
    this.#sweeping = replica.leadership.pending();
    this.#limit = shares.limit({
      name: "cancel_marks",
      max: tuning.cancelMarksMax,
      total: () => queues.cancelMarkCount + changes.unappliedMarkCount,
      parts: partsByName(
        shares,
        () => replica.appliedIndex,
        () =>
          Array.from(queues.all(), ({ topicName, cancelMarks }) => [topicName, cancelMarks.size]),
      ),
    });
  }

  /** Whether there is room for another mark. */
  mayMark({ topicName }: Queue): boolean {
    return this.#limit.fits(this.#deps.shares.ownerOfName(topicName));
  }

  /** Cancels an untracked job. If it is in its key's backlog, the same entry takes it out of that count. */
  mark(queue: Queue, place: JobLocation, keyHash: number): void {
    const { replica, changes } = this.#deps;
    const isUnread = place.offset >= changes.positionOf(queue, place.partition).nextOffset;
    const head = isUnread ? undefined : changes.backlogHeadOf(queue, place.partition, keyHash);
    replica.writes.together(CANCEL_MARK_BYTES + MESSAGE_HELD_BYTES, () => {
      changes.mark(queue, place, keyHash);
      if (head?.followers)
        changes.track(queue, { ...head, followers: head.followers - 1 }, HELD.again);
    });
  }

  /** Removes some marks that are no longer needed. The entry wakes the queue, which then removes the next ones. */
  sweep(queue: Queue, topic: Topic, budget: Budget): void {
    const { writes } = this.#deps.replica;
    const { cancelMarks, tracked } = queue;
    if (cancelMarks.size === 0 || this.#sweeping.get(`${queue.id}`)) return;
    for (let partition = 0; partition < topic.partitions; partition++)
      this.#skipMarked(queue, topic, partition);
    const obsolete = cancelMarks.obsolete(
      tracked.backlogHeadOf.bind(tracked),
      this.#tuning.queueStepJobsMax,
    );
    for (const place of obsolete)
      this.#sweeping.set(`${queue.id}`, true, writes.add(cancelMarkRemoved(queue, place)));
    budget.left -= 8 * obsolete.length;
  }

  /** Moves a queue past the cancelled jobs at its position, so that they hold back no retention while no worker asks. */
  #skipMarked(queue: Queue, topic: Topic, partition: number): void {
    const { replica, changes } = this.#deps;
    const from = changes.unreadOffset(queue, topic, partition);
    let to = from;
    while (to - from < this.#tuning.queueStepJobsMax && queue.cancelMarks.has(partition, to))
      to += 1;
    if (to > from)
      replica.writes.together(QUEUE_ADVANCED_BYTES, () =>
        changes.advance(queue, partition, to, topic),
      );
  }
}
