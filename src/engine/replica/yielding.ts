// Decides when a leader gives way because of its disk. It still sends heartbeats, so no follower would start an election.
// A change of leader costs five fsyncs and the outcome of the writes in flight, so it needs a node that is better off.

import type { Consensus } from "./consensus.ts";
import type { DiskWatch } from "./disk-watch.ts";
import type { PeerDisks } from "./peer-disks.ts";

/** Chooses the successor of a leader whose disk stalls. */
export class Yielding {
  readonly #consensus: Consensus;
  readonly #own: DiskWatch;
  readonly #peers: PeerDisks;
  /** Points of the present stall, as `DiskWatch.overdueMs`: since when the others are better off, and the last offer. */
  #betterSinceMs = 0;
  #offeredMs = 0;
  /** The last successor of the present stall. Another one gets the next offer. */
  #offeredTo = "";

  constructor(consensus: Consensus, own: DiskWatch, peers: PeerDisks) {
    this.#consensus = consensus;
    this.#own = own;
    this.#peers = peers;
  }

  /** Returns the voter that should take over now, if any. Call it regularly on the leader. */
  successor(): string | undefined {
    const { log, raft, tuning } = this.#consensus;
    const { overdueMs } = this.#own;
    if (overdueMs < this.#offeredMs) {
      this.#offeredMs = 0;
      this.#offeredTo = "";
    }
    const able = overdueMs > 0 ? this.#able() : [];
    // The others must be better off for this long: when a stall of all disks ends, some disk is the first.
    const graceMs = tuning.yieldMs / 2;
    // Only entries that were submitted to this disk are replicated, so a hung leader may never see the others ahead.
    // One that is handing over anyway does not wait for that.
    const needsProof = raft.transferee === undefined && overdueMs < tuning.hungMs - graceMs;
    const isBetter = able.length > 0 && (!needsProof || raft.commitIndex > log.syncedIndex);
    if (!isBetter || overdueMs < this.#betterSinceMs) this.#betterSinceMs = overdueMs;
    const isDue = overdueMs >= Math.max(tuning.yieldMs, this.#betterSinceMs + graceMs);
    const to = able.find((nodeId) => nodeId !== this.#offeredTo) ?? able[0];
    if (to === undefined || !isDue) return undefined;
    const pauseMs = Math.min(this.#offeredMs, 3 * tuning.hungMs);
    if (overdueMs < this.#offeredMs + pauseMs) return undefined;
    this.#offeredMs = overdueMs;
    this.#offeredTo = to;
    return to;
  }

  /** The voters that could take over, the best first. None, unless they can be elected without this node, which cannot save a vote. */
  #able(): readonly string[] {
    const { membership, raft, transport } = this.#consensus;
    const peers = this.#peers;
    const answering = membership.voters.filter(
      (id) => id !== raft.nodeId && transport.link(id).isConnected && !peers.isStalling(id),
    );
    if (answering.length <= membership.voters.length / 2) return [];
    const matchOf = (nodeId: string): number => raft.progress.get(nodeId)?.matchIndex ?? 0;
    return answering
      .filter((nodeId) => matchOf(nodeId) >= raft.commitIndex)
      .sort(
        (left, right) =>
          matchOf(right) - matchOf(left) ||
          Number(peers.isTrusted(right)) - Number(peers.isTrusted(left)),
      );
  }
}
