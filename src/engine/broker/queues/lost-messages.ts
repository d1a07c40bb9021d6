// Finds the messages of work queues whose records were deleted before they were settled, without waiting for a worker. They
// are counted as lost, and no longer block their keys.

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
import type { Gathering } from "./key-backlog.ts";
import type { QueueChanges } from "./queue-changes.ts";

const GROUP = encodeText(REDRIVE_GROUP);

/** Settles the lost messages of all work queues, in small steps on the leader. */
export class LostMessages {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #gathering: Gathering;
  readonly #tuning: BrokerTuning;
  /** The queues that may have lost messages, in the order of their turns. */
  readonly #suspects = new Set<Queue>();
  /** Whether this node has led since before every deletion that it has not looked at. */
  #isUpToDate = false;

  constructor(replica: Replica, changes: QueueChanges, gathering: Gathering, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#changes = changes;
    this.#gathering = gathering;
    this.#tuning = tuning;
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Notes that records of a topic may have been deleted, or that a redrive has passed letters in it. */
  suspect(topicId: number): void {
    if (!this.#isUpToDate) return;
    const { queues } = this.#replica.state;
    const marks = queues.byName(topicId, REDRIVEN_QUEUE);
    for (const queue of [...queues.all(topicId), ...(marks ? [marks] : [])])
      this.#suspects.add(queue);
  }

  tick(): void {
    const { state, gate } = this.#replica;
    if (gate.refusal !== undefined || !this.#changes.mayReturn) return;
    if (!this.#isUpToDate) {
      this.#isUpToDate = true;
      for (const { id } of state.topics()) this.suspect(id);
    }
    if (this.#suspects.size === 0) return;
    const looks = { left: this.#tuning.queueCountedPerStep };
    for (const queue of [...this.#suspects]) {
      if (looks.left <= 0) break;
      this.#suspects.delete(queue);
      const topic = state.byId(queue.topicId);
      if (topic === undefined || state.queues.byId(queue.id) !== queue) continue;
      for (let partition = 0; partition < topic.partitions; partition++)
        if (!this.#sweep(queue, topic, partition, looks)) this.#suspects.add(queue);
      looks.left -= 1;
    }
  }

  /** Settles the lost messages of a partition. Returns whether none is left. */
  #sweep(queue: Queue, topic: Topic, partition: number, looks: Looks): boolean {
    const { state, time, writes } = this.#replica;
    const changes = this.#changes;
    const isMarks = queue.group === REDRIVEN_QUEUE;
    const passed = isMarks ? state.groups.get(topic.id, partition, GROUP) + 1 : 0;
    const floor = Math.max(topic.startOffset[partition] ?? 0, passed);
    if (!isMarks && changes.positionOf(queue, partition).nextOffset < floor) {
      writes.together(QUEUE_ADVANCED_BYTES, () => changes.advance(queue, partition, floor, topic));
    }
    if (floor === 0) return true;
    const offsets = queue.messages.offsetsOf(partition);
    const oldest = offsets.oldest(looks);
    for (let at = oldest; at < floor && looks.left > 0; at = offsets.seek(at + 1, floor, looks)) {
      const message = queue.messages.find(partition, at);
      looks.left -= 8;
      // A worker that has the message may still finish it.
      if (message === undefined || message.leasedUntilMs > time.now()) continue;
      if (message.attempts === GATHERS) this.#gathering.open(queue, message).catch(() => undefined);
      else if (!changes.isBusy(queue, message)) {
        writes.together(MESSAGE_SETTLED_BYTES + QUEUE_ADVANCED_BYTES, () =>
          changes.settle(queue, message, isMarks ? SETTLED.done : SETTLED.lost),
        );
      }
    }
    return oldest >= floor;
  }

  /** This node is no longer the leader. */
  #drop(): void {
    this.#suspects.clear();
    this.#isUpToDate = false;
  }
}
