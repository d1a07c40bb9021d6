// Hands out the jobs of a work queue: `JobChoice` chooses them, and `LeaseEntry` writes their leases. DESIGN.md shows a job's way.

import { isColdWait } from "../../../base/model/cold-reads.ts";
import type { LeasedMessage } from "../../../base/model/queue.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import { type ChoiceDependencies, JobChoice, type Stop, type Wanted } from "./job-choice.ts";
import { auditLeases } from "./lease-audit.ts";
import { LeaseEntry } from "./lease-entry.ts";
import { RoundRobin } from "./round-robin.ts";
import { UnreadScan } from "./unread-scan.ts";

/** What one attempt to lease has done. */
export type LeaseAttempt =
  | { readonly kind: "leased"; readonly messages: readonly LeasedMessage[]; readonly stop: Stop }
  | Stop;

/** Leases the jobs of all work queues, on the leader. */
export class HandOut {
  readonly #deps: ChoiceDependencies;
  readonly #roundRobin = new WeakMap<Queue, RoundRobin>();

  constructor(deps: ChoiceDependencies) {
    this.#deps = deps;
  }

  /** Leases jobs to a worker in the next log entry. */
  lease(queue: Queue, topic: Topic, wanted: Wanted, leaseMs: number): LeaseAttempt {
    const entry = new LeaseEntry(this.#deps, queue, topic);
    const stop = new JobChoice(this.#deps, entry, this.#roundRobinOf(queue), wanted).choose();
    const messages = entry.write(leaseMs);
    const { queueAuditedMax } = this.#deps.tuning;
    if (queueAuditedMax > 0) auditLeases(this.#deps, queue, messages.slice(0, queueAuditedMax));
    return messages.length > 0 ? { kind: "leased", messages, stop } : stop;
  }

  /** Tracks some of a partition's unread jobs below an offset. Returns a promise if more must be read first. */
  trackAhead(
    queue: Queue,
    topic: Topic,
    partition: number,
    end: number,
  ): Promise<void> | undefined {
    const entry = new LeaseEntry(this.#deps, queue, topic);
    const reading = new UnreadScan(this.#deps, entry).trackAhead(partition, end);
    entry.write(0);
    return reading;
  }

  /** Starts the next disk read that a request for `limit` fresh jobs needs. Undefined if it needs none. */
  prefetch(queue: Queue, topic: Topic, limit: number): Promise<void> | undefined {
    const { readAhead, changes } = this.#deps;
    if (readAhead.countScattered(queue, topic) >= limit) return undefined;
    let count = 0;
    for (const partition of this.#roundRobinOf(queue).partitions(topic.partitions)) {
      count += queue.tracked.freshCount(partition);
      if (count >= limit) break;
      const offset = changes.unreadOffset(queue, topic, partition);
      if (offset >= (topic.nextOffset[partition] ?? 0)) continue;
      const record = readAhead.at(queue, topic, partition, offset);
      if (record instanceof Promise && !isColdWait(record)) return record;
      count += readAhead.countFrom(queue, partition, offset);
    }
    return undefined;
  }

  #roundRobinOf(queue: Queue): RoundRobin {
    return this.#roundRobin.getOrInsertComputed(
      queue,
      () => new RoundRobin(this.#deps.replica.raft.term - 1, this.#deps.tuning.queueFreshPerRound),
    );
  }
}
