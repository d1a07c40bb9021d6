// How queues and retention meet: which jobs retention can delete, and which job of a queue with `retain`
// keeps records on the disk beyond their retention.

import type { Replica } from "../../replica/mod.ts";
import {
  type Budget,
  type Queue,
  type RetentionRule,
  type Topic,
  UNLIMITED,
} from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { BrokerTuning } from "../tuning.ts";
import { isKeyPaused } from "./pauses.ts";
import type { QueueCounts } from "./queue-counts.ts";
import { retainedBytesOf } from "./retained-bytes.ts";

/** The oldest unsettled job of a partition, at which retention stops. */
export interface RetainingJob extends PartitionOffset {
  /** Estimated bytes of its partition that are on the disk beyond the retention. */
  readonly bytes: number;
  /** `unread`: no lease has come this far. */
  readonly state: "leased" | "paused" | "delayed" | "ready" | "unread";
  /** When its lease, delay or backoff ends. */
  readonly untilMs?: number;
}

/** What a queue keeps on the disk beyond the retention: the bytes of all partitions, and the job that keeps most. */
export interface Retained {
  readonly retainedBytes: number;
  /** Also undefined while the search for that job goes on. */
  readonly retainingJob: RetainingJob | undefined;
}

const NOTHING: Retained = { retainedBytes: 0, retainingJob: undefined };

/** The jobs of a queue that a retention rule can delete, although nobody has chosen that for the queue. */
export interface Threats {
  readonly unfinished: boolean;
  /** Those that the queue keeps itself, or would keep. */
  readonly dead: boolean;
  /** Set if the rule for all topics limits its dead-letter topic. */
  readonly letters: string | undefined;
}

const isLimit = (limit: number): boolean => limit > 0 && limit < UNLIMITED;
const limits = ({ ttlMs, maxBytes }: RetentionRule): boolean => isLimit(ttlMs) || isLimit(maxBytes);

/** Undefined if the queue's jobs are safe. */
export function threatsTo({ state }: Replica, queue: Queue, topic: Topic): Threats | undefined {
  const { isRetaining, deadLetter, mayLoseUnfinished, mayLoseDead } = queue.settings;
  const exposesJobs = !isRetaining && !mayLoseUnfinished;
  const keepsDead = (deadLetter === "" || queue.dead.size > 0) && !mayLoseDead;
  const isLimited =
    (keepsDead || exposesJobs) &&
    topic.nextOffset.some((_, partition) => limits(state.ruleOf(topic, partition)));
  const [letters, all] = [state.byName(deadLetter), state.ruleAt(undefined, undefined)];
  const inherits =
    letters?.settings.isKept === false &&
    ((letters.rule.ttlMs === 0 && isLimit(all.ttlMs)) ||
      (letters.rule.maxBytes === 0 && isLimit(all.maxBytes)));
  const unfinished = isLimited && exposesJobs;
  const dead = isLimited && keepsDead;
  if (!unfinished && !dead && !inherits) return undefined;
  return { unfinished, dead, letters: inherits ? deadLetter : undefined };
}

/** The offset of a queue's oldest unsettled job in a partition, or a lower one if `budget` runs out. The next call continues. */
export const oldestOffsetOf = (queue: Queue, partition: number, budget: Budget): number =>
  Math.min(queue.tracked.offsetsOf(partition).oldest(budget), queue.nextOf(partition));

/** Measures what queues keep beyond the retention, when their status is read. */
export class RetainedJobs {
  readonly #replica: Replica;
  readonly #counts: QueueCounts;
  readonly #tuning: BrokerTuning;
  /** The last result for each partition of a queue, and the partition to measure next. */
  readonly #measured = new WeakMap<Queue, { readonly bytes: number[]; next: number }>();

  constructor(replica: Replica, counts: QueueCounts, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#counts = counts;
    this.#tuning = tuning;
  }

  /** With thousands of files, one call measures only some partitions, and the others keep their last result. */
  of(queue: Queue, topic: Topic): Retained {
    if (!queue.settings.isRetaining) return NOTHING;
    const measured = this.#measured.getOrInsertComputed(queue, () => ({ bytes: [], next: 0 }));
    const budget = { left: this.#tuning.queueCountedPerStep };
    for (let i = 0; i < topic.partitions && budget.left > 0; i++) {
      const partition = measured.next++ % topic.partitions;
      const place = this.#oldest(queue, topic, partition, budget);
      measured.bytes[partition] = place ? retainedBytesOf(this.#replica, topic, place, budget) : 0;
    }
    const retainedBytes = measured.bytes.reduce((sum, one) => sum + one, 0);
    if (retainedBytes === 0) return NOTHING;
    const bytes = measured.bytes.reduce((most, one) => Math.max(most, one));
    const place = this.#oldest(queue, topic, measured.bytes.indexOf(bytes), budget);
    const state = place && this.#stateOf(queue, place);
    return { retainedBytes, retainingJob: place && state && { ...place, bytes, ...state } };
  }

  /** Undefined if the partition has no unsettled job. */
  #oldest(
    queue: Queue,
    topic: Topic,
    partition: number,
    budget: Budget,
  ): PartitionOffset | undefined {
    const offset = oldestOffsetOf(queue, partition, budget);
    return offset < (topic.nextOffset[partition] ?? 0) ? { partition, offset } : undefined;
  }

  /** Undefined if the job at this place is settled. */
  #stateOf(
    queue: Queue,
    { partition, offset }: PartitionOffset,
  ): Pick<RetainingJob, "state" | "untilMs"> | undefined {
    const nowMs = this.#replica.time.now();
    const isUnread = offset >= queue.nextOf(partition);
    const job = isUnread
      ? this.#counts.indexOf(queue).jobAt(partition, offset)
      : queue.tracked.find(partition, offset);
    if (job === undefined) return isUnread ? { state: "unread" } : undefined;
    if (job.leasedUntilMs > nowMs) return { state: "leased", untilMs: job.leasedUntilMs };
    if (queue.settings.isPaused || isKeyPaused(queue, job.keyHash)) return { state: "paused" };
    if (job.readyMs > nowMs) return { state: "delayed", untilMs: job.readyMs };
    if (isUnread) return { state: "unread" };
    return { state: queue.tracked.waitsForKey(job) ? "delayed" : "ready" };
  }
}
