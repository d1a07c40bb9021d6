// Tells a change of leader, for which a write may wait, from an outage, in which the node sends its clients away.

import { isLeaderGone } from "../../raft/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Gate } from "../gate.ts";
import type { Health } from "./health.ts";

/** Whether one node expects a new leader at any moment. */
export class LeaderChange {
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  readonly #health: Health;
  readonly #electionMs: number;
  /** When this node last had a working leader, by the running clock. A node that has just started expects none. */
  #settledMs = -Infinity;
  readonly #startedMs: number;
  #onEnd: (() => void) | undefined;

  constructor(consensus: Consensus, gate: Gate, health: Health, electionMs: number) {
    this.#consensus = consensus;
    this.#gate = gate;
    this.#health = health;
    this.#electionMs = electionMs;
    this.#startedMs = consensus.running.nowMs;
  }

  /** Whether this node accepts writes, or hears from a leader. */
  get #isSettled(): boolean {
    const { raft } = this.#consensus;
    if (raft.role === "leader") return this.#gate.isEstablished && raft.transferee === undefined;
    return !isLeaderGone(raft) && raft.electionElapsedTicks < raft.options.quickTicks;
  }

  /** Whether this node leads, or can get new entries. A leader sends them only while its follower's replies reach it. */
  get #isInTouch(): boolean {
    const { raft, transport } = this.#consensus;
    if (raft.role === "leader") return true;
    return this.#isSettled && transport.link(raft.leaderId ?? "").isConnected;
  }

  /** Whether this node hears enough voters for a majority. If not, it can learn nothing that they have not said already. */
  get hearsMajority(): boolean {
    const { membership, raft } = this.#consensus;
    const heard = membership.voters.filter((id) => id === raft.nodeId || this.#health.hears(id));
    return heard.length > membership.voters.length / 2;
  }

  /**
   * Whether this node has lost the cluster: it has had no leader for longer than an election takes. Without a majority it waits
   * only for a short break to end.
   */
  get isLost(): boolean {
    return this.#isLostSince(this.#settledMs);
  }

  /** The same, but a node that has just started first gets that long to find the cluster. */
  get isStranded(): boolean {
    return this.#isLostSince(Math.max(this.#settledMs, this.#startedMs));
  }

  #isLostSince(sinceMs: number): boolean {
    const { running, tuning } = this.#consensus;
    if (this.#isInTouch) return false;
    const patienceMs = this.#electionMs + (this.hearsMajority ? tuning.changeMs : 0);
    return running.nowMs - sinceMs >= patienceMs;
  }

  /** Whether a read should stop waiting for a leader. It always outlasts a short stall, or the first election after a start. */
  get isHopeless(): boolean {
    const { running, tuning } = this.#consensus;
    const lostMs = running.nowMs - Math.max(this.#settledMs, this.#startedMs);
    return !this.#isInTouch && lostMs >= this.#electionMs + tuning.changeMs;
  }

  /** Whether the leader is changing, for no longer than an election takes on slow disks. */
  get isUnderWay(): boolean {
    return !this.#isSettled && !this.#gate.isStopping && this.hearsMajority && !this.isLost;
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
    if (this.#isInTouch) this.#settledMs = this.#consensus.running.nowMs;
  }

  turnEnds(): void {
    const listener = this.#onEnd;
    if (listener === undefined || this.isUnderWay) return;
    this.#onEnd = undefined;
    listener();
  }
}
