// Finds the jobs of work queues whose records were deleted before they were settled, without waiting for a worker. They
// are counted as lost, and no longer block their keys. The same sweep ends cancelled jobs whose lease is over, and removes
// dead jobs without a record and cancel marks that are no longer needed.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { REDRIVE_GROUP, REDRIVEN_QUEUE } from "../../../base/model/queue.ts";
import {
  MESSAGE_SETTLED_BYTES,
  QUEUE_ADVANCED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Budget, Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Cancellations } from "./cancellations.ts";
import type { KeptJobs } from "./kept-jobs.ts";
import type { KeyBacklogs } from "./key-backlog.ts";
import type { LeaseGrace } from "./lease-grace.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { Wakeups } from "./wakeups.ts";

const GROUP = encodeText(REDRIVE_GROUP);

interface Dependencies {
  readonly replica: Replica;
  readonly wakeups: Wakeups;
  readonly changes: QueueChanges;
  readonly grace: LeaseGrace;
  readonly backlogs: KeyBacklogs;
  readonly cancellations: Cancellations;
  readonly kept: KeptJobs;
}

/** Settles the lost jobs of all work queues, in small steps on the leader. */
export class QueueSweeper {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  /** The queues that may have lost jobs, in the order of their turns. */
  readonly #noted = new Set<Queue>();

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
    deps.replica.leadership.onEnd(() => this.#noted.clear());
  }

  /** Sweeps a queue in one of the next ticks. */
  note(queue: Queue): void {
    this.#noted.add(queue);
  }

  tick(): void {
    const { replica, wakeups } = this.#deps;
    const { state, gate } = replica;
    if (this.#noted.size === 0 || gate.refusal !== undefined) return;
    const budget = { left: this.#tuning.queueCountedPerStep };
    for (const queue of this.#noted) {
      if (budget.left <= 0) break;
      this.#noted.delete(queue);
      const topic = state.byId(queue.topicId);
      if (topic === undefined || state.queues.byId(queue.id) !== queue) continue;
      if (this.#deps.grace.isOwed(queue)) continue;
      let isDone = true;
      this.#endCancelled(queue);
      this.#deps.cancellations.sweep(queue, topic, budget);
      for (let partition = 0; partition < topic.partitions; partition++)
        isDone = this.#sweep(queue, topic, partition, budget) && isDone;
      budget.left -= 1 + (topic.partitions >> 3);
      if (!isDone && budget.left <= 0) this.#noted.add(queue);
      else if (!isDone) wakeups.retryLater(queue);
    }
  }

  /** Stops sweeping a deleted queue. */
  forget(queue: Queue): void {
    this.#noted.delete(queue);
  }

  #endCancelled(queue: Queue): void {
    const { replica, wakeups, changes } = this.#deps;
    for (const job of queue.tracked.cancelled.values())
      if (job.leasedUntilMs > replica.writes.entryMs) wakeups.wakeAt(queue, job.leasedUntilMs);
      else if (!changes.isBusy(queue, job))
        replica.writes.together(MESSAGE_SETTLED_BYTES, () =>
          changes.settle(queue, job, SETTLED.discarded),
        );
  }

  /** Settles the lost jobs of a partition. Returns whether none is left. */
  #sweep(queue: Queue, topic: Topic, partition: number, budget: Budget): boolean {
    const { replica, changes, backlogs, kept } = this.#deps;
    const { state, time, writes } = replica;
    const isRedriveProgress = queue.group === REDRIVEN_QUEUE;
    const passed = isRedriveProgress ? state.groups.get(topic.id, partition, GROUP) + 1 : 0;
    const floor = Math.max(topic.startOffset[partition] ?? 0, passed);
    if (floor === 0) return true;
    if (!isRedriveProgress && changes.positionOf(queue, partition).nextOffset < floor) {
      writes.together(QUEUE_ADVANCED_BYTES, () => changes.advance(queue, partition, floor, topic));
    }
    const offsets = queue.tracked.offsetsOf(partition);
    const oldest = offsets.oldest(budget);
    for (let at = oldest; at < floor && budget.left > 0; at = offsets.seek(at + 1, floor, budget)) {
      const job = queue.tracked.find(partition, at);
      budget.left -= 8;
      // A worker that has the job may still finish it.
      if (job === undefined || job.leasedUntilMs > time.now()) continue;
      if (job.followers !== undefined) backlogs.open(queue, job).catch(() => undefined);
      else if (!changes.isBusy(queue, job)) {
        writes.together(MESSAGE_SETTLED_BYTES + QUEUE_ADVANCED_BYTES, () =>
          changes.settle(queue, job, isRedriveProgress ? SETTLED.done : SETTLED.lost),
        );
      }
    }
    return kept.sweep(queue, partition, floor, budget) && oldest >= floor;
  }
}
