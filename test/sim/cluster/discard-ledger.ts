// Judges the cancel marks of work queues, and compares the replies to discards and redrives with what the log has taken.

import { COMMAND, type CommandCursor } from "../../../src/base/model/command-codec.ts";
import { offsetOfJobKey, queueOfJobKey } from "../../../src/base/model/job-key.ts";
import type { KeyedCommand } from "../../../src/base/model/keyed-commands.ts";
import { messageOffsetOf, SETTLED, trackedJobOf } from "../../../src/base/model/queue-codec.ts";
import { claim } from "../shadow.ts";
import type { LedgerQueue, QueueLedger } from "./queue-ledger.ts";

type Outcome = "discarded" | "cancelled";

/** A part of `QueueLedger`. */
export class DiscardLedger {
  readonly counts = { unread: 0, followers: 0, removed: 0 };
  /** Topic and group by queue id, also of deleted queues: a discard's entry may follow the deletion. */
  readonly names = new Map<number, string>();
  readonly #ledger: QueueLedger;
  readonly #marks = new Set<string>();
  /** Number of jobs that no reply has reported yet. By name, because a late request may reach a new queue. */
  readonly #unreported = new Map<string, number>();

  constructor(ledger: QueueLedger) {
    this.#ledger = ledger;
  }

  /** Checks a command that sets or removes a mark. The job stays settled after the removal. */
  mark(command: KeyedCommand): void {
    if (command.kind === "keyedSet") this.#took(queueOfJobKey(command), "discarded");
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
    this.counts[job.offset < (queue.next[job.partition] ?? 0) ? "followers" : "unread"] += 1;
  }

  /** Counts a command that cancels or discards a tracked job, before the queue's model has it. */
  message(command: CommandCursor, queue: LedgerQueue | undefined): void {
    if (command.kind === COMMAND.messageHeld) {
      if (trackedJobOf(command).isCancelled) this.#took(command.topicId, "cancelled");
      return;
    }
    const before = queue?.held.get(`${command.partition}/${messageOffsetOf(command)}`);
    const how = command.view.getUint16(command.bodyStart + 6, true);
    if (how === SETTLED.discarded && !before?.isCancelled) this.#took(command.topicId, "discarded");
  }

  #took(queueId: number, outcome: Outcome): void {
    this.#add(`${outcome} jobs of ${this.names.get(queueId)}`, 1);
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
