// Settles jobs of work queues: a worker acknowledges, retries, releases or rejects a job, or
// extends its lease.
//
// Only the holder of the current lease may change a job, but a worker that has lost a reply must be
// able to repeat its request. `settle` takes these steps:
//
// 1. If an unapplied entry changes one of the jobs, it waits and starts again. That entry may be an
//    earlier attempt of the same request.
// 2. It compares each lease id with the job's attempt and tag, and checks that the lease has not
//    expired. For a valid lease, it adds the change to the open entry.
// 3. For any other lease, `#repeated` answers without writing: with the first outcome if the
//    request repeats the job's last settlement, and otherwise with `expired` or `cancelled`.
// 4. A job that is rejected, or retried after its last attempt, goes to `DeadLetters`. Its record
//    must be read first, so that change can be in a later entry.
// 5. It answers once the changes are applied. A release gives its attempt back, and a retry does
//    not.

import { assert } from "../../../base/lib/assert.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Settlement, SettlementOutcome, TrackedJob } from "../../../base/model/queue.ts";
import {
  BACKOFF_MS_MAX,
  HELD,
  MESSAGE_HELD_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import { type Replica, UNKNOWN } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import { settled } from "../settled.ts";
import type { DeadLetters } from "./dead-letters.ts";
import { backoffAfter, leaseUntil } from "./lease-entry.ts";
import type { LeaseGrace } from "./lease-grace.ts";
import { type LeaseId, parseLease } from "./lease-id.ts";
import type { QueueChanges } from "./queue-changes.ts";

/** The outcome that a worker gets for each kind of successful settlement, also when it repeats the request. */
const OUTCOMES = {
  ack: "acked",
  retry: "retried",
  release: "released",
  reject: "rejected",
  extend: "extended",
} as const;

/** A worker's report on one job (ack, retry, ...), with its parsed lease id. */
interface Read {
  readonly settlement: Settlement;
  readonly id: LeaseId;
}

/** Settles jobs with the results that workers report: ack, retry, release, reject or extend. */
export class Settling {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #deadLetters: DeadLetters;
  readonly #grace: LeaseGrace;

  constructor(
    replica: Replica,
    changes: QueueChanges,
    deadLetters: DeadLetters,
    grace: LeaseGrace,
  ) {
    this.#replica = replica;
    this.#changes = changes;
    this.#deadLetters = deadLetters;
    this.#grace = grace;
  }

  /** Settles jobs of a work queue. Returns one outcome per job, in the order of the request. */
  settle(
    queue: Queue,
    settlements: readonly Settlement[],
  ): Promise<Result<readonly SettlementOutcome[], Refusal>> {
    const read: Read[] = [];
    for (const settlement of settlements) {
      const id = parseLease(settlement.lease);
      if (id === undefined) return Promise.resolve(fail(notALease(settlement.lease)));
      read.push({ settlement, id });
    }
    const gate = this.#replica.gate.refusal;
    const isFull = (gate ?? this.#replica.gate.diskRefusal)?.code === "disk_full";
    // The applied state proves that a repeat is stored. So a full disk neither refuses it, nor makes it wait for other entries.
    const isRepeat = ({ settlement: { kind }, id }: Read): boolean =>
      this.#repeated(queue, kind, id) === OUTCOMES[kind];
    if (isFull && read.every(isRepeat))
      return Promise.resolve(succeed(read.map(({ settlement }) => OUTCOMES[settlement.kind])));
    if (gate !== undefined) return Promise.resolve(fail(gate));
    // Another request is changing one of the jobs to settle. That request may be an earlier attempt of the same settlement.
    if (read.some(({ id }) => this.#changes.isBusy(queue, id)))
      return settled(this.#replica, () => this.settle(queue, settlements));
    /** A settle request may name the same lease twice, so remember the outcome for each lease. */
    const decided = new Map<string, SettlementOutcome | "later">();
    const firstIndex = this.#replica.writes.openIndex;
    const outcomes = read.map((one) => {
      const name = `${one.settlement.kind} ${one.settlement.lease}`;
      const outcome = decided.get(name) ?? this.#decide(queue, one);
      decided.set(name, outcome);
      return outcome;
    });
    return this.#giveUp(queue, read, outcomes).then((given) => {
      const isWritten = read.some(({ id }) => this.#changes.isBusy(queue, id));
      const { pendingIndex } = this.#replica.writes;
      if (isWritten)
        return this.#replica.callbacks.wait(pendingIndex, given, pendingIndex === firstIndex);
      // The wait for a dead letter may have outlasted the lead, with some of the changes in the log.
      const mayBeStored = outcomes.includes("later");
      return settled(this.#replica, () => Promise.resolve(succeed(given))).then((done) =>
        done.ok || !mayBeStored ? done : fail(UNKNOWN),
      );
    });
  }

  /**
   * Returns the job that a lease is for; undefined when the lease is no longer valid. Unapplied log entries
   * count: a worker's transaction can arrive while its last extension is still being written.
   */
  leasedJob(queue: Queue, id: LeaseId): TrackedJob | undefined {
    const latest = this.#changes.latest(queue, id);
    const job = latest && this.#grace.withGrace(queue, latest);
    const isIts = job?.tag === id.tag && job.attempts === id.attempts;
    // Check the lease against the current time, not the timestamp of the log entry being built: the settlement may go into a later entry.
    const isOn = (job?.leasedUntilMs ?? 0) > this.#replica.time.now();
    return isIts && isOn ? job : undefined;
  }

  /** Like `leasedJob`, but undefined also while an unapplied log entry changes the job. */
  #unchangedJob(queue: Queue, id: LeaseId): TrackedJob | undefined {
    return this.#changes.isBusy(queue, id) ? undefined : this.leasedJob(queue, id);
  }

  /** Adds the settlement of one job to the log entry being built. Returns `later` if the job must be dead-lettered. */
  #decide(queue: Queue, { settlement, id }: Read): SettlementOutcome | "later" {
    const job = this.#unchangedJob(queue, id);
    if (job === undefined) return this.#repeated(queue, settlement.kind, id);
    // A release takes this attempt back.
    assert(job.attempts > 0, "Job %s has a lease without an attempt", job.offset);
    const { batcher, writes } = this.#replica;
    const { kind } = settlement;
    const { totals } = this.#changes;
    if (job.isCancelled) {
      if (kind !== "extend")
        writes.together(MESSAGE_HELD_BYTES, () =>
          this.#changes.settle(queue, job, SETTLED.discarded),
        );
      return "cancelled";
    }
    if (kind === "retry" || kind === "reject") totals.ended(queue, id.tag, writes.entryMs);
    if (kind === "release") totals.ended(queue, id.tag);
    const isExhausted = kind === "retry" && job.attempts >= queue.settings.attemptsMax;
    if (kind === "reject" || isExhausted) return "later";
    return writes.together(MESSAGE_HELD_BYTES, () => {
      if (kind === "ack") {
        this.#changes.settle(queue, job, SETTLED.done);
        return OUTCOMES[kind];
      }
      if (kind === "retry") totals.of(queue).retried += 1;
      const changed = this.#changed(queue, job, settlement);
      this.#changes.track(queue, changed, HELD.again);
      if (changed.readyMs <= batcher.timestampMs) this.#changes.frees(queue);
      // The time limit was lowered during the attempt.
      return changed.leasedUntilMs === batcher.timestampMs ? "expired" : OUTCOMES[kind];
    });
  }

  #changed(queue: Queue, job: TrackedJob, settlement: Settlement): TrackedJob {
    const { settings } = queue;
    const nowMs = this.#replica.batcher.timestampMs;
    const backoffMs = backoffAfter(settings, job.attempts);
    switch (settlement.kind) {
      case "extend": {
        const wantedMs = nowMs + (settlement.leaseMs ?? settings.leaseMs);
        const lease = leaseUntil(settings, job, wantedMs, nowMs);
        return { ...job, ...lease, readyMs: lease.leasedUntilMs + backoffMs };
      }
      case "retry": {
        const delayMs = Math.min(settlement.delayMs ?? backoffMs, BACKOFF_MS_MAX);
        return { ...job, hasExpired: false, leasedUntilMs: 0, spanMs: 0, readyMs: nowMs + delayMs };
      }
      default: {
        const delayMs = (settlement.kind === "release" && settlement.delayMs) || 0;
        const free = { leasedUntilMs: 0, spanMs: 0, readyMs: nowMs + delayMs };
        // A job that is postponed has run, and its worker lives.
        return {
          ...job,
          ...free,
          attempts: job.attempts - 1,
          hasExpired: job.hasExpired && delayMs === 0,
        };
      }
    }
  }

  /** Answers a worker that settles a job after its lease has ended. Repeating the job's last settlement succeeds; all else is `expired`. */
  #repeated(queue: Queue, kind: Settlement["kind"], id: LeaseId): SettlementOutcome {
    const { partition, offset, tag } = id;
    const job = queue.tracked.find(partition, offset);
    if (job === undefined) {
      if (offset >= queue.nextOf(partition)) return "expired";
      const isDead = queue.dead.find(partition, offset) !== undefined || kind === "reject";
      // If this node no longer knows, a repeated request must not get an error for finished work.
      const { how, tag: known } = this.#replica.state.queues.settlementOf(
        queue,
        partition,
        offset,
      ) ?? { tag, how: isDead ? SETTLED.dead : SETTLED.done };
      if (known !== tag) return "expired";
      if (how === SETTLED.discarded) return "cancelled";
      const isRepeat =
        kind === "ack" ? how === SETTLED.done : kind === "reject" && how !== SETTLED.done;
      return isRepeat ? OUTCOMES[kind] : "expired";
    }
    const isSame = job.tag === tag && job.leasedUntilMs === 0;
    return isSame && (kind === "retry" || kind === "release") ? OUTCOMES[kind] : "expired";
  }

  /** Dead-letters the jobs that a worker has rejected, or asked to retry after their last allowed attempt. */
  #giveUp(
    queue: Queue,
    read: readonly Read[],
    outcomes: readonly (SettlementOutcome | "later")[],
  ): Promise<SettlementOutcome[]> {
    return Promise.all(
      outcomes.map((outcome, i): SettlementOutcome | Promise<SettlementOutcome> => {
        const { settlement, id } = read[i] as Read;
        if (outcome !== "later") return outcome;
        const job = this.#unchangedJob(queue, id);
        if (job === undefined) return "expired";
        const failure = "reason" in settlement ? settlement : { reason: "" };
        return this.#deadLetters.giveUp(queue, job, failure).then((given) => {
          if (given === "changed") return "expired";
          // A job that cannot be dead-lettered now stays leased. The queue tries again when the lease expires.
          return given === "done" ? OUTCOMES[settlement.kind] : "retried";
        });
      }),
    );
  }
}

/** The refusal of a malformed lease id. */
export const notALease = (text: string): Refusal =>
  refuse(
    "invalid_parameter",
    `Lease ${text.slice(0, 64)} is not one that POST /broker/lease returned`,
  );
