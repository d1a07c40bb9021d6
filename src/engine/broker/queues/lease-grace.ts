// An outage uses up no lease: afterwards, each lease has the time again that it had left when the outage began, at most the
// queue's `leaseMs`. The leader logs this like a worker's own extension. Until it has, no lease of the queue expires.

import { assert } from "../../../base/lib/assert.ts";
import type { TrackedJob } from "../../../base/model/queue.ts";
import { HELD, MESSAGE_HELD_BYTES } from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { leaseUntil } from "./lease-entry.ts";
import { Outages } from "./outages.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { Wakeups } from "./wakeups.ts";

interface Dependencies {
  readonly replica: Replica;
  readonly wakeups: Wakeups;
  readonly changes: QueueChanges;
}

/** The extension of one queue's leases. */
interface Pass {
  /** The start of the outage. */
  readonly fromMs: number;
  readonly leases: Iterator<TrackedJob | undefined>;
}

/** Extends leases after an outage, in small steps on the leader. */
export class LeaseGrace {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  readonly #outages: Outages;
  readonly #passes = new Map<Queue, Pass>();
  /** The last entry from before the end of the outage. The passes wait for it, since its leases have lost time too. */
  #awaitedIndex = 0;
  /** When this leader last extended a lease, and when the last of those leases ends. */
  #extendedMs = 0;
  #extendedUntilMs = 0;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
    this.#outages = new Outages(deps.replica, tuning, (fromMs) => this.#begin(fromMs));
    deps.replica.leadership.onEnd(() => this.#passes.clear());
  }

  /** Whether a queue has leases that await their extension. It must then neither hand out nor end jobs, and is woken afterwards. */
  isOwed(queue: Queue): boolean {
    return queue.tracked.leaseCount > 0 && this.#outageStartMs(queue) !== undefined;
  }

  /** A job with the lease that it has or awaits, for a request that arrives before the extension. */
  withGrace(queue: Queue, job: TrackedJob): TrackedJob {
    const { replica, changes } = this.#deps;
    const fromMs = this.#outageStartMs(queue);
    if (fromMs === undefined) return job;
    const nowMs = replica.time.now();
    if (job.leasedUntilMs <= nowMs && changes.leasesLeft(queue) === 0) return job;
    return this.#extended(queue, job, fromMs, nowMs) ?? job;
  }

  /** Does a step of the extensions. Must be called before the queues work. */
  turn(): void {
    const { replica, wakeups } = this.#deps;
    this.#outages.observe();
    if (this.#passes.size === 0) return;
    if (replica.gate.refusal !== undefined || replica.appliedIndex < this.#awaitedIndex) return;
    let left = this.#tuning.queueStepJobsMax;
    for (const [queue, pass] of this.#passes) {
      if (replica.state.queues.byId(queue.id) === queue)
        left -= this.#extendSome(queue, pass, left);
      if (left === 0) {
        replica.consensus.wantTurn();
        return;
      }
      this.#passes.delete(queue);
      wakeups.wake(queue);
    }
  }

  /**
   * Writes empty entries into an idle log while extended leases last, at doubling intervals. The next leader counts its outage
   * from the last entry, so without them, repeated restarts or elections would keep a dead worker's lease for ever.
   */
  tick(): void {
    const { appliedChain, appliedIndex, batcher, consensus, gate, writes } = this.#deps.replica;
    const lastMs = appliedChain.timestampMs;
    if (lastMs >= this.#extendedUntilMs) return;
    this.#outages.observe();
    const isIdle = this.#passes.size === 0 && writes.pendingIndex === appliedIndex;
    if (!isIdle || gate.refusal !== undefined) return;
    const intervalMs = Math.max(this.#tuning.queueOutageMs / 2, lastMs - this.#extendedMs);
    if (writes.entryMs < Math.min(lastMs + intervalMs, this.#extendedUntilMs)) return;
    batcher.addNoOp();
    consensus.wantTurn();
  }

  #begin(fromMs: number): void {
    const { consensus, isLeading, state, writes } = this.#deps.replica;
    assert(isLeading, "Only a leader may extend leases");
    this.#awaitedIndex = writes.pendingIndex;
    for (const queue of state.queues.all()) {
      const unfinishedMs = this.#passes.get(queue)?.fromMs ?? Infinity;
      this.#passes.set(queue, {
        fromMs: Math.min(fromMs, unfinishedMs),
        leases: queue.tracked.presentLeases(),
      });
    }
    consensus.wantTurn();
  }

  /** The start of the outage that a queue's leases have not been extended for; undefined if there is none. */
  #outageStartMs(queue: Queue): number | undefined {
    const lastingMs = this.#outages.observe();
    const endedMs = this.#passes.get(queue)?.fromMs;
    return lastingMs === Infinity ? endedMs : Math.min(lastingMs, endedMs ?? Infinity);
  }

  /** Looks at up to `max` leases, and returns their number. */
  #extendSome(queue: Queue, { fromMs, leases }: Pass, max: number): number {
    const { replica, changes } = this.#deps;
    const nowMs = replica.time.now();
    // A new leader may date the outage too early, and another job may have taken the place of an expired lease.
    let placesLeft = changes.leasesLeft(queue);
    for (let count = 0; count < max; count++) {
      const next = leases.next();
      if (next.done === true) return count;
      const job = next.value;
      // A busy job was changed after the outage, by a request that saw it `withGrace`.
      if (job === undefined || changes.isBusy(queue, job)) continue;
      const extended = this.#extended(queue, job, fromMs, nowMs);
      if (extended === undefined) continue;
      if (job.leasedUntilMs <= nowMs) {
        if (placesLeft === 0) continue;
        placesLeft -= 1;
      }
      replica.writes.together(MESSAGE_HELD_BYTES, () => changes.track(queue, extended, HELD.again));
      this.#extendedMs = nowMs;
      this.#extendedUntilMs = Math.max(this.#extendedUntilMs, extended.leasedUntilMs);
    }
    return max;
  }

  /** The job with its extended lease; undefined if it gets no time. */
  #extended(queue: Queue, job: TrackedJob, fromMs: number, nowMs: number): TrackedJob | undefined {
    const { settings, tracked } = queue;
    const endMs = job.leasedUntilMs;
    const leftMs = endMs - Math.min(fromMs, this.#outages.startOfRecent(endMs));
    if (leftMs <= 0 || !tracked.hasLease(job)) return undefined;
    const lease = leaseUntil(settings, job, nowMs + Math.min(leftMs, settings.leaseMs), nowMs);
    if (lease.leasedUntilMs <= Math.max(nowMs, endMs)) return undefined;
    return { ...job, ...lease, readyMs: job.readyMs + lease.leasedUntilMs - endMs };
  }
}
