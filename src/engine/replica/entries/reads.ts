// Linearizable reads: asks Raft which index a read must wait for, and waits until that entry is applied. Asks again when an
// answer is lost or there is no leader yet, until the read times out or the node has lost the cluster.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Consensus } from "../consensus.ts";

interface PendingRead {
  readonly deadlineMs: number;
  askedMs: number;
  /** Log index that must be applied before the read is answered; undefined until the leader has confirmed it. */
  index: number | undefined;
  readonly answer: (outcome: Result<undefined, Refusal>) => void;
  /** Whether it asks if this node still leads. */
  readonly isOfLeader: boolean;
}

const NO_QUORUM = refuse("no_quorum", "No leader has confirmed the read in time");
const LOST = refuse("no_quorum", "No leader can confirm the read: this node has lost the cluster");

/** Linearizable reads that wait until the leader has confirmed them and their log index is applied. */
export class Reads {
  /** No waiting linearizable read can be answered before this log index is applied; `Infinity` while no read is confirmed. */
  dueIndex = Number.POSITIVE_INFINITY;
  readonly #pending = new Map<number, PendingRead>();
  readonly #consensus: Consensus;
  #nextContext: number;

  /** @param firstContext First read id. Must exceed all ids used before a restart: replies to those may still arrive. */
  constructor(consensus: Consensus, firstContext: number) {
    this.#consensus = consensus;
    this.#nextContext = firstContext;
  }

  /** Asks Raft which log index a linearizable read must wait for. The answer comes through `confirmed` or `failed`. */
  #ask(context: number): void {
    this.#consensus.drive({ kind: "read", context });
    this.#consensus.wantTurn();
  }

  /** Number of linearizable reads that are waiting. */
  get size(): number {
    return this.#pending.size;
  }

  /**
   * Read barrier: calls `answer` once a read on this node is linearizable with respect to this call, or with the reason why it cannot be.
   * @param index A committed index to wait for, instead of asking the leader for one.
   */
  barrier(
    timeoutMs: number,
    answer: (outcome: Result<undefined, Refusal>) => void,
    index?: number,
    isOfLeader = false,
  ): void {
    if (this.#pending.size >= this.#consensus.tuning.readsMax) {
      answer(fail(refuse("overloaded", "Too many reads are waiting")));
      return;
    }
    const now = this.#consensus.clock.monotonicMs();
    const context = this.#nextContext++;
    const deadlineMs = now + timeoutMs;
    this.#pending.set(context, { deadlineMs, askedMs: now, index: undefined, answer, isOfLeader });
    if (index === undefined) this.#ask(context);
    else {
      this.confirmed(context, index);
      this.#consensus.wantTurn();
    }
  }

  /** A barrier that also ends when this node loses the lead. Another leader's answer would be of no use. */
  confirmLead(answer: (outcome: Result<undefined, Refusal>) => void): void {
    this.barrier(this.#consensus.tuning.confirmTimeoutMs, answer, undefined, true);
  }

  /** Called when the leader has confirmed a linearizable read, which now waits until `index` is applied. */
  confirmed(context: number, index: number): void {
    const read = this.#pending.get(context);
    if (read === undefined) return;
    read.index = Math.min(index, read.index ?? index);
    this.dueIndex = Math.min(this.dueIndex, read.index);
  }

  /** Called when Raft could not confirm a linearizable read. The next tick asks again. */
  failed(context: number): void {
    const read = this.#pending.get(context);
    if (read !== undefined && read.index === undefined) read.askedMs = Number.NEGATIVE_INFINITY;
  }

  /** Answers the linearizable reads that waited for log entries up to `appliedIndex`. */
  wake(appliedIndex: number): void {
    this.dueIndex = Number.POSITIVE_INFINITY;
    for (const [context, read] of this.#pending) {
      if (read.index === undefined) continue;
      if (read.index > appliedIndex) this.dueIndex = Math.min(this.dueIndex, read.index);
      else {
        this.#pending.delete(context);
        read.answer(succeed(undefined));
      }
    }
  }

  /** Fails the linearizable reads that have timed out, and repeats the ReadIndex request of those without an answer. */
  tick(hasLostCluster: boolean): void {
    if (this.#pending.size === 0) return;
    if (hasLostCluster) this.close(LOST);
    const now = this.#consensus.clock.monotonicMs();
    for (const [context, read] of this.#pending) {
      if (now >= read.deadlineMs) {
        this.#pending.delete(context);
        read.answer(fail(NO_QUORUM));
      } else if (
        read.index === undefined &&
        now - read.askedMs >= this.#consensus.tuning.readAgainMs
      ) {
        read.askedMs = now;
        this.#ask(context);
      }
    }
  }

  /** Refuses all waiting linearizable reads, because this replica stops; or those of `confirmLead`, because it no longer leads. */
  close(why: Refusal, which: "all" | "ofLeader" = "all"): void {
    const reads = [...this.#pending].filter(([, read]) => which === "all" || read.isOfLeader);
    for (const [context] of reads) this.#pending.delete(context);
    for (const [, read] of reads) read.answer(fail(why));
  }
}
