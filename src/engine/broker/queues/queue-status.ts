// Puts together the status of a work queue, as replies, metrics and the monitor show it.

import type { Replica } from "../../replica/mod.ts";
import { type Queue, recordCountOf, type Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { DeadLetters, DeadLetterTrouble } from "./dead-letters.ts";
import { type Retained, RetainedJobs } from "./job-retention.ts";
import type { Totals } from "./job-totals.ts";
import type { LetterCounts } from "./letter-counts.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { JobCounts, QueueCounts } from "./queue-counts.ts";
import type { WaitingWorkers } from "./waiting-workers.ts";

/** The job counts of a work queue by state, as the leader knows them. */
export interface QueueStatus extends JobCounts, Readonly<Totals>, Retained {
  /** Number of jobs that were given up and not redriven, discarded, forgotten or deleted, and of all that were ever given up. */
  readonly dead: number;
  readonly deadTotal: number;
  /** Number of jobs whose records were deleted before they were settled. */
  readonly lost: number;
  /** How many of the dead ones the queue keeps itself. */
  readonly deadKept: number;
  readonly waitingWorkers: number;
  /** How long ago a worker last finished a job; undefined if this node has seen none as the leader. */
  readonly doneAgoMs?: number | undefined;
  /** Why the work queue cannot deliver or dead-letter jobs; undefined when it can. */
  readonly trouble: DeadLetterTrouble | "too_many_messages" | undefined;
}

/** The status of a work queue for the metrics. */
export interface NamedQueueStatus extends QueueStatus {
  readonly topic: string;
  readonly group: string;
  /** For how long one of its jobs has not moved. */
  readonly stalledMs: number;
}

interface Dependencies {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly counts: QueueCounts;
  readonly workers: WaitingWorkers;
  readonly deadLetters: DeadLetters;
  readonly letters: LetterCounts;
}

/** Number of a queue's dead jobs by its replicated counters, which know nothing of deleted letters or those of an earlier queue. */
export const deadCountOf = (queue: Queue): number =>
  queue.settings.deadLetter === ""
    ? queue.dead.size
    : Math.max(queue.dead.size, queue.total("deadCount") - queue.total("redrivenCount"));

/** Number of a queue's unsettled jobs, the unread ones included. */
export function lagOf(queue: Queue, topic: Topic | undefined): number {
  let unread = -queue.cancelMarks.unreadCount;
  for (let partition = 0; topic !== undefined && partition < topic.partitions; partition++)
    unread += recordCountOf(topic, partition, queue.nextOf(partition));
  return Math.max(0, unread) + queue.tracked.size + queue.tracked.followerCount;
}

/** Tells the status of any queue, on the leader. */
export class QueueStatuses {
  readonly #deps: Dependencies;
  readonly #retained: RetainedJobs;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#retained = new RetainedJobs(deps.replica, deps.counts, tuning);
  }

  of(queue: Queue, topic: Topic): QueueStatus {
    const { changes, counts, workers, deadLetters, letters } = this.#deps;
    const isFull = changes.isFull(queue);
    return {
      ...counts.of(queue, topic),
      dead: queue.dead.size + letters.of(queue),
      deadTotal: queue.total("deadCount"),
      lost: queue.total("lostCount"),
      deadKept: queue.dead.size,
      ...changes.totals.of(queue),
      ...this.#retained.of(queue, topic),
      waitingWorkers: workers.sizeOf(queue),
      doneAgoMs: changes.doneAgoMs(queue),
      trouble: deadLetters.troubleOf(queue) ?? (isFull ? "too_many_messages" : undefined),
    };
  }
}
