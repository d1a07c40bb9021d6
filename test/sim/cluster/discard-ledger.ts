// Judges the cancel marks of work queues, and compares the replies to discards and redrives with what the log has taken.

import { FEATURE } from "../../../src/base/model/features.ts";
import { offsetOfJobKey, queueOfJobKey } from "../../../src/base/model/job-key.ts";
import type { KeyedCommand } from "../../../src/base/model/keyed-commands.ts";
import { SETTLED } from "../../../src/base/model/queue-codec.ts";
import { claim } from "../shadow.ts";
import type { LedgerQueue, QueueLedger } from "./queue-ledger.ts";

type Outcome = "discarded" | "cancelled";

/** A part of `QueueLedger`. */
export class DiscardLedger {
  readonly counts = { unread: 0, followers: 0, removed: 0 };
  readonly #ledger: QueueLedger;
  readonly #marks = new Set<string>();
  /** Number of jobs that no reply has reported yet. By name, because a late request may reach a new queue. */
  readonly #unreported = new Map<string, number>();

  constructor(ledger: QueueLedger) {
    this.#ledger = ledger;
  }

  /** Checks a command that sets or removes a mark. The job stays settled after the removal. */
  mark(command: KeyedCommand, level: number): void {
    claim(level >= FEATURE.cancelMarks, `A job is marked at feature level ${level}`);
    const queue = this.#ledger.byId(queueOfJobKey(command));
    if (queue?.topic.isAlive !== true) return;
    const job = { partition: command.partition, offset: offsetOfJobKey(command) };
    const place = `${job.partition}/${job.offset}`;
    const what = `Job ${queue.id} ${place}`;
    if (command.kind === "keyedRemoved") {
      claim(this.#marks.delete(what), `${what} loses a mark that it does not have`);
      this.counts.removed += 1;
      return;
    }
    claim(this.#ledger.isNamed(queue, job), `${what} is marked, and nobody named it`);
    claim(!queue.held.has(place), `${what} is marked while it is tracked`);
    claim(!queue.settled.has(place), `${what} is marked after it was marked or settled`);
    this.#marks.add(what);
    queue.settled.set(place, { how: SETTLED.discarded, tag: 0 });
    this.took(queue, "discarded");
    this.counts[job.offset < (queue.next[job.partition] ?? 0) ? "followers" : "unread"] += 1;
  }

  took({ topic, group }: LedgerQueue, outcome: Outcome): void {
    this.#add(`${outcome} jobs of ${topic.name} ${group}`, 1);
  }

  reported({ topic, group }: LedgerQueue, reply: Readonly<Record<Outcome, number>>): void {
    for (const outcome of ["discarded", "cancelled"] as const)
      this.#add(`${outcome} jobs of ${topic.name} ${group}`, -reply[outcome]);
  }

  /** Notes a dead letter or a kept dead job, which one redrive or discard may report. */
  died(): void {
    this.#add("dead jobs", 1);
  }

  reportedDead(count: number): void {
    this.#add("dead jobs", -count);
  }

  #add(what: string, count: number): void {
    const left = (this.#unreported.get(what) ?? 0) + count;
    claim(left >= 0, `Replies report ${-left} more ${what} than the log has`);
    this.#unreported.set(what, left);
  }
}
