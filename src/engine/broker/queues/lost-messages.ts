// Finds the messages of work queues whose records were deleted before they were settled, without waiting for a worker. They
// are counted as lost, and no longer block their keys. The same sweep ends cancelled jobs, and dead ones without a record.

import { encodeText } from "../../../base/lib/bytes.ts";
import { GATHERS, REDRIVE_GROUP, REDRIVEN_QUEUE } from "../../../base/model/queue.ts";
import {
  MESSAGE_SETTLED_BYTES,
  QUEUE_ADVANCED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Looks, Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { KeptJobs } from "./kept-jobs.ts";
import type { Gathering } from "./key-backlog.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { Wakeups } from "./wakeups.ts";

const GROUP = encodeText(REDRIVE_GROUP);

interface Parts {
  readonly replica: Replica;
  readonly wakeups: Wakeups;
  readonly changes: QueueChanges;
  readonly gathering: Gathering;
  readonly kept: KeptJobs;
}

/** Settles the lost messages of all work queues, in small steps on the leader. */
export class LostMessages {
  readonly #parts: Parts;
  readonly #tuning: BrokerTuning;
  /** The queues that may have lost messages, in the order of their turns. */
  readonly #suspects = new Set<Queue>();

  constructor(parts: Parts, tuning: BrokerTuning) {
    this.#parts = parts;
    this.#tuning = tuning;
    parts.replica.leadership.onEnd(() => this.#suspects.clear());
  }

  /** Looks at a queue in one of the next ticks. */
  note(queue: Queue): void {
    this.#suspects.add(queue);
  }

  tick(): void {
    const { replica, wakeups, changes } = this.#parts;
    const { state, gate } = replica;
    if (this.#suspects.size === 0 || gate.refusal !== undefined || !changes.mayReturn) return;
    const looks = { left: this.#tuning.queueCountedPerStep };
    for (const queue of this.#suspects) {
      if (looks.left <= 0) break;
      this.#suspects.delete(queue);
      const topic = state.byId(queue.topicId);
      if (topic === undefined || state.queues.byId(queue.id) !== queue) continue;
      let isDone = true;
      this.#endCancelled(queue);
      for (let partition = 0; partition < topic.partitions; partition++)
        isDone = this.#sweep(queue, topic, partition, looks) && isDone;
      looks.left -= 1 + (topic.partitions >> 3);
      if (!isDone && looks.left <= 0) this.#suspects.add(queue);
      else if (!isDone) wakeups.retryLater(queue);
    }
  }

  /** Stops looking at a deleted queue. */
  forget(queue: Queue): void {
    this.#suspects.delete(queue);
  }

  #endCancelled(queue: Queue): void {
    const { replica, wakeups, changes } = this.#parts;
    for (const message of queue.messages.cancelled.values())
      if (message.leasedUntilMs > replica.writes.entryMs)
        wakeups.wakeAt(queue, message.leasedUntilMs);
      else if (!changes.isBusy(queue, message))
        replica.writes.together(MESSAGE_SETTLED_BYTES, () =>
          changes.settle(queue, message, SETTLED.discarded),
        );
  }

  /** Settles the lost messages of a partition. Returns whether none is left. */
  #sweep(queue: Queue, topic: Topic, partition: number, looks: Looks): boolean {
    const { replica, changes, gathering, kept } = this.#parts;
    const { state, time, writes } = replica;
    const isMarks = queue.group === REDRIVEN_QUEUE;
    const passed = isMarks ? state.groups.get(topic.id, partition, GROUP) + 1 : 0;
    const floor = Math.max(topic.startOffset[partition] ?? 0, passed);
    if (floor === 0) return true;
    if (!isMarks && changes.positionOf(queue, partition).nextOffset < floor) {
      writes.together(QUEUE_ADVANCED_BYTES, () => changes.advance(queue, partition, floor, topic));
    }
    const offsets = queue.messages.offsetsOf(partition);
    const oldest = offsets.oldest(looks);
    for (let at = oldest; at < floor && looks.left > 0; at = offsets.seek(at + 1, floor, looks)) {
      const message = queue.messages.find(partition, at);
      looks.left -= 8;
      // A worker that has the message may still finish it.
      if (message === undefined || message.leasedUntilMs > time.now()) continue;
      if (message.attempts === GATHERS) gathering.open(queue, message).catch(() => undefined);
      else if (!changes.isBusy(queue, message)) {
        writes.together(MESSAGE_SETTLED_BYTES + QUEUE_ADVANCED_BYTES, () =>
          changes.settle(queue, message, isMarks ? SETTLED.done : SETTLED.lost),
        );
      }
    }
    return kept.sweep(queue, partition, floor, looks) && oldest >= floor;
  }
}
