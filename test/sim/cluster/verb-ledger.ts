// Judges what work queues do beyond leasing and settling: they keep dead jobs, merge and cancel jobs, and limit their leases.

import { offsetOfJobKey, queueOfJobKey } from "../../../src/base/model/job-key.ts";
import type { KeyedCommand } from "../../../src/base/model/keyed-commands.ts";
import type { TrackedJob } from "../../../src/base/model/queue.ts";
import { claim } from "../shadow.ts";
import type { LedgerQueue, QueueLedger } from "./queue-ledger.ts";

export const UNAPPLIED_MAX = 8;

const keyOf = ({ topic }: LedgerQueue, { partition, offset }: TrackedJob): string | undefined =>
  topic.partitions[partition]?.records[offset]?.produce.key?.toBase64();

/** A part of `QueueLedger`. */
export class VerbLedger {
  readonly counts = { kept: 0, revived: 0, merged: 0, cancelled: 0, atMax: 0 };
  /** Whether the limit of dead jobs is within reach. */
  mayForget = false;
  readonly #ledger: QueueLedger;
  readonly #kept = new Set<string>();
  readonly #merging = new Set<LedgerQueue>();
  /** The jobs that came back. */
  readonly #marked = new Set<string>();
  /** What the current entry has begun, and must finish. */
  readonly #dying = new Set<string>();
  readonly #removed = new Map<string, boolean>();
  #merged: { readonly queue: LedgerQueue; readonly job: TrackedJob }[] = [];

  constructor(ledger: QueueLedger) {
    this.#ledger = ledger;
  }

  hasKept({ id }: LedgerQueue): boolean {
    return this.#kept.values().some((name) => name.startsWith(`${id} `));
  }

  hasMerged(queue: LedgerQueue): boolean {
    return this.#merging.has(queue);
  }

  /** Notes a job that is given up without a letter. */
  died({ id }: LedgerQueue, place: string): void {
    this.#dying.add(`${id} ${place}`);
  }

  /** Checks a command that keeps or removes a dead job. */
  dead(command: KeyedCommand): void {
    const queue = this.#ledger.byId(queueOfJobKey(command));
    if (queue?.topic.isAlive !== true) return;
    const [partition, offset] = [command.partition, offsetOfJobKey(command)];
    const name = `${queue.id} ${partition}/${offset}`;
    if (command.kind === "keyedSet") {
      claim(this.#dying.delete(name), `Job ${name} is kept, and has not died`);
      this.#kept.add(name);
      this.counts.kept += 1;
      this.#ledger.discards.died();
      return;
    }
    claim(this.#kept.delete(name), `Dead job ${name} is removed twice`);
    const isDeleted = offset < (queue.topic.partitions[partition]?.floor ?? 0);
    this.#removed.set(name, isDeleted || this.#ledger.isUnwanted(queue, { partition, offset }));
  }

  /** True if a settled job that is held again was a kept one. */
  comesBack({ id }: LedgerQueue, place: string): true | undefined {
    const name = `${id} ${place}`;
    claim(!this.#kept.has(name), `Job ${name} comes back, and stays dead`);
    this.#marked.add(name);
    if (!this.#removed.delete(name)) return undefined;
    this.counts.revived += 1;
    return true;
  }

  merged(queue: LedgerQueue, job: TrackedJob, nowMs: number): void {
    const name = `${queue.id} ${job.partition}/${job.offset}`;
    const record = queue.topic.partitions[job.partition]?.records[job.offset];
    const isAllowed =
      queue.settings.some(({ isCoalescing }) => isCoalescing) &&
      keyOf(queue, job) !== undefined &&
      job.readyMs <= nowMs &&
      record?.copiedFor === undefined &&
      !this.#marked.has(name);
    claim(isAllowed, `Job ${name} must not be merged`);
    this.#merging.add(queue);
    this.#merged.push({ queue, job });
    this.counts.merged += 1;
  }

  /** The attempts that a schedule's firing takes over from those that this entry merges into it. */
  inheritedBy(queue: LedgerQueue, survivor: TrackedJob): number {
    const isFiring = (job: TrackedJob): boolean =>
      job.partition === survivor.partition &&
      queue.topic.partitions[job.partition]?.records[job.offset]?.produce.task === "firing" &&
      keyOf(queue, job) === keyOf(queue, survivor);
    const merged = this.#merged.filter((one) => one.queue === queue && isFiring(one.job));
    return isFiring(survivor) ? Math.max(0, ...merged.map(({ job }) => job.attempts)) : 0;
  }

  /** Checks the new state of a job, which its queue has already. */
  held(queue: LedgerQueue, before: TrackedJob | undefined, after: TrackedJob, nowMs: number): void {
    const what = `Job ${queue.id} ${after.partition}/${after.offset}`;
    // After an outage, the lease of a cancelled job is extended too.
    const isSameLease = after.isCancelled && after.tag === before?.tag;
    claim(!before?.isCancelled || isSameLease, `${what} goes on after its cancellation`);
    if (after.isCancelled) {
      claim(this.#ledger.isUnwanted(queue, after), `${what} is cancelled, and nobody asked for it`);
      this.counts.cancelled += 1;
    }
    const isLease = after.leasedUntilMs > 0 && after.attempts > (before?.attempts ?? 0);
    const isRevived = after.leasedUntilMs > nowMs && (before?.leasedUntilMs ?? 0) <= nowMs;
    if (!isLease && !isRevived) return;
    const isReplaced = ({ queue: its, job }: { queue: LedgerQueue; job: TrackedJob }): boolean =>
      its === queue &&
      job.partition === after.partition &&
      job.offset < after.offset &&
      keyOf(queue, job) === keyOf(queue, after);
    this.#merged = this.#merged.filter((one) => !isReplaced(one));
    const max = Math.max(...queue.settings.map(({ leasedMax = Infinity }) => leasedMax));
    const leased = [...queue.held.values()].filter((one) => one.leasedUntilMs > nowMs).length;
    claim(leased <= max, `${what} is one of ${leased} leased jobs, and the limit is ${max}`);
    if (leased === max) this.counts.atMax += 1;
  }

  entryEnds(index: number): void {
    const [merged] = this.#merged;
    claim(
      !merged,
      `Entry ${index} merges job ${merged?.job.offset} without a later one of its key`,
    );
    const [dropped] = this.#dying;
    claim(dropped === undefined, `Entry ${index} drops job ${dropped}`);
    for (const [name, isAllowed] of this.#removed)
      claim(isAllowed || this.mayForget, `Entry ${index} forgets the dead job ${name}`);
    this.#dying.clear();
    this.#removed.clear();
  }
}
