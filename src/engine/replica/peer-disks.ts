// What the other members report about their disks. Every member keeps this, because any may be the next leader.

import type { Consensus } from "./consensus.ts";

interface Stalls {
  readonly isStalling: boolean;
  readonly reportedMs: number;
  readonly distrustedUntilMs: number;
}

/** The disks of the other members. Versions up to 0.7.0 report only a full one. */
export class PeerDisks {
  readonly #consensus: Consensus;
  /** When each member last reported a full disk. */
  readonly #fullMs = new Map<string, number>();
  readonly #stalls = new Map<string, Stalls>();

  constructor(consensus: Consensus) {
    this.#consensus = consensus;
  }

  noteFull(nodeId: string): void {
    this.#fullMs.set(nodeId, this.#consensus.clock.monotonicMs());
  }

  isFull(nodeId: string, withinMs = this.#consensus.tuning.fullMs): boolean {
    const saidMs = this.#fullMs.get(nodeId);
    return saidMs !== undefined && this.#consensus.clock.monotonicMs() - saidMs < withinMs;
  }

  /** The full voters, if no majority can store records without them. */
  fullQuorum(): readonly string[] {
    if (this.#fullMs.size === 0) return [];
    const { membership, raft, transport, tuning } = this.#consensus;
    const others = membership.voters.filter((nodeId) => nodeId !== raft.nodeId);
    // Refusing records costs more than keeping the lead, so a report counts for less time.
    const full = others.filter((nodeId) => this.isFull(nodeId, tuning.fullMs / 4));
    const able = others.filter((id) => !full.includes(id) && transport.link(id).isConnected);
    return 1 + able.length > membership.voters.length / 2 ? [] : full;
  }

  /** Takes a member's report. It sends one when a stall begins or ends, and at least every `positionTellMs`. */
  noteStalling(nodeId: string, isStalling: boolean): void {
    const before = this.#stalls.get(nodeId);
    if (!isStalling && before?.isStalling !== true) return;
    const { clock, tuning } = this.#consensus;
    const nowMs = clock.monotonicMs();
    const stalledMs = before?.isStalling === true ? nowMs - before.reportedMs : 0;
    const leftMs = Math.max(0, (before?.distrustedUntilMs ?? 0) - nowMs);
    const distrustMs = Math.min(leftMs + stalledMs * tuning.distrustFactor, tuning.distrustMsMax);
    const distrustedUntilMs = nowMs + distrustMs;
    this.#stalls.set(nodeId, { isStalling, reportedMs: nowMs, distrustedUntilMs });
  }

  isStalling(nodeId: string): boolean {
    return this.#stalls.get(nodeId)?.isStalling === true;
  }

  /** Whether a member's disk has room, and has answered for `distrustFactor` times as long as it has stalled. */
  isTrusted(nodeId: string): boolean {
    const untilMs = this.#stalls.get(nodeId)?.distrustedUntilMs ?? 0;
    const isCalm = !this.isStalling(nodeId) && this.#consensus.clock.monotonicMs() >= untilMs;
    return isCalm && !this.isFull(nodeId);
  }
}
