// Tells a change of leader, for which a write may wait, from an outage, in which it is refused so that its client moves on.

import { isLeaderGone } from "../raft/mod.ts";
import type { Consensus } from "./consensus.ts";
import type { Gate } from "./gate.ts";

/** Whether one node expects a new leader at any moment. */
export class LeaderChange {
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  readonly #tickMs: number;
  /** Ticks since this node last had a working leader. A node that has just started expects none. */
  #ticks = Number.POSITIVE_INFINITY;
  #onEnd: (() => void) | undefined;

  constructor(consensus: Consensus, gate: Gate, tickMs: number) {
    this.#consensus = consensus;
    this.#gate = gate;
    this.#tickMs = tickMs;
  }

  /** Whether this node accepts writes, or hears from a leader. */
  get #isSettled(): boolean {
    const { raft } = this.#consensus;
    if (raft.role === "leader") return this.#gate.isEstablished && raft.transferee === undefined;
    return !isLeaderGone(raft) && raft.electionElapsedTicks < raft.options.quickTicks;
  }

  /** Whether the leader is changing, for no longer than an election takes on slow disks. */
  get isUnderWay(): boolean {
    if (this.#isSettled || this.#gate.isStopping) return false;
    const { membership, raft, transport, tuning } = this.#consensus;
    const reached = membership.voters.filter(
      (nodeId) => nodeId === raft.nodeId || transport.link(nodeId).isConnected,
    );
    if (reached.length <= membership.voters.length / 2) return false;
    if (raft.role === "leader") return true;
    return this.#ticks < raft.options.electionTicks + tuning.changeMs / this.#tickMs;
  }

  /** Calls `listener` once, in the first turn that ends without a change under way. It replaces an earlier listener. */
  onEnd(listener: () => void): void {
    this.#onEnd = listener;
  }

  tick(): void {
    const leads = this.#consensus.raft.role === "leader";
    this.#ticks = leads || this.#isSettled ? 0 : this.#ticks + 1;
  }

  turnEnds(): void {
    const listener = this.#onEnd;
    if (listener === undefined || this.isUnderWay) return;
    this.#onEnd = undefined;
    listener();
  }
}
