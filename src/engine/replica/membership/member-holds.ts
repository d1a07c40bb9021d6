// Keeps the log entries that other members still lack, so that a short absence or a long snapshot
// transfer does not end in another transfer. Every node does so, because each can be the leader
// when a member returns. A hold names the first entry that must not be reclaimed.
//
// `#holds` yields up to two holds for each other member:
//
// 1. One marked `isExpired`, which only sorting respects. Every member gets it, present or not.
// 2. One that reclaiming respects too, if the member is connected or was within `absenceMsMax`.
//    During a transfer (a copy) it begins after the snapshot. Otherwise it begins after the member's
//    reported position, or at Raft's `nextIndex` if that is lower and still in the log.

import type { Hold } from "../../log/mod.ts";
import type { Consensus } from "../consensus.ts";

/** The holds of one node's peers. */
export class MemberHolds {
  readonly #consensus: Consensus;
  /** When each member was last connected, or else when this node first knew of it. */
  #seenMs = new Map<string, number>();

  constructor(consensus: Consensus) {
    this.#consensus = consensus;
    consensus.log.holds.add(() => this.#holds());
  }

  /** Notes which members are connected. Call periodically, before reclaiming. */
  tick(nowMs: number): void {
    const { membership, self, transport } = this.#consensus;
    const seenMs = new Map<string, number>();
    for (const { nodeId } of membership.members) {
      if (nodeId === self.nodeId) continue;
      const { isConnected } = transport.link(nodeId);
      seenMs.set(nodeId, isConnected ? nowMs : (this.#seenMs.get(nodeId) ?? nowMs));
    }
    this.#seenMs = seenMs;
  }

  *#holds(): Generator<Hold> {
    const { clock, log, membership, positions, raft, self, transport, tuning } = this.#consensus;
    const nowMs = clock.monotonicMs();
    for (const { nodeId } of membership.members) {
      if (nodeId === self.nodeId) continue;
      const isLately = nowMs - (this.#seenMs.get(nodeId) ?? nowMs) < tuning.absenceMsMax;
      const progress = raft.role === "leader" ? raft.progress.get(nodeId) : undefined;
      const reported = positions.indexOf(nodeId) + 1;
      // A report can overtake the acknowledgements. Without the entry that Raft sends next, it would send a copy.
      const next = progress?.nextIndex ?? reported;
      const index = next < log.firstIndex ? reported : Math.min(reported, next);
      // Sorting goes no further than the member has reported. A new leader only guesses its `nextIndex`.
      yield { holder: "follower", nodeId, isExpired: true, index };
      if (!isLately && !transport.link(nodeId).isConnected) continue;
      // Not `nextIndex`: a late rejection of entries lowers that, also during a transfer.
      if (progress?.state === "snapshot")
        yield { holder: "transfer", nodeId, index: progress.pendingSnapshot + 1 };
      // A member that has just installed a copy reports its new position only after it has opened the files.
      else if (progress !== undefined && index < log.firstIndex)
        yield { holder: "follower", nodeId, index: progress.nextIndex };
      else yield { holder: "follower", nodeId, index };
    }
  }
}
