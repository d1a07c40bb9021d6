// Tells a change of leader, for which a write may wait, from an outage, in which it is refused so that its client moves on.

import { isLeaderGone } from "../raft/mod.ts";
import type { Consensus } from "./consensus.ts";
import type { Gate } from "./gate.ts";
import type { Health } from "./health.ts";

/** Whether one node expects a new leader at any moment. */
export class LeaderChange {
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  readonly #health: Health;
  readonly #electionMs: number;
  /** When this node last had a working leader, by the running clock. A node that has just started expects none. */
  #settledMs = -Infinity;
  #onEnd: (() => void) | undefined;

  constructor(consensus: Consensus, gate: Gate, health: Health, electionMs: number) {
    this.#consensus = consensus;
    this.#gate = gate;
    this.#health = health;
    this.#electionMs = electionMs;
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
    const { membership, raft, running, transport, tuning } = this.#consensus;
    const reached = membership.voters.filter(
      (nodeId) => nodeId === raft.nodeId || transport.link(nodeId).isConnected,
    );
    if (reached.length <= membership.voters.length / 2) return false;
    if (raft.role === "leader") return true;
    return running.nowMs - this.#settledMs < this.#electionMs + tuning.changeMs;
  }

  /** Whether the member with this HTTP address is neither dead nor silent. If it has led, it may still answer its writes. */
  hears(httpUrl: string): boolean {
    return this.#consensus.membership.members.some(
      ({ nodeId }) => this.#gate.urlOf(nodeId) === httpUrl && this.#health.hears(nodeId),
    );
  }

  /** Calls `listener` once, in the first turn that ends without a change under way. It replaces an earlier listener. */
  onEnd(listener: () => void): void {
    this.#onEnd = listener;
  }

  tick(): void {
    const { raft, running } = this.#consensus;
    if (raft.role === "leader" || this.#isSettled) this.#settledMs = running.nowMs;
  }

  turnEnds(): void {
    const listener = this.#onEnd;
    if (listener === undefined || this.isUnderWay) return;
    this.#onEnd = undefined;
    listener();
  }
}
