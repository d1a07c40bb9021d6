// What the leader may write to full disks for a record that lets retention go on.
//
// Each full node measures its own room (`DiskSpace.roomBytes`), and a follower reports it at every tick. Since the limit follows from
// the disks, no election or restart renews it, and it grows as retention frees space.

import type { Consensus } from "../consensus.ts";
import type { Pending } from "../entries/pending.ts";
import type { Gate } from "../gate.ts";

/** The room that this node and a majority have in their reserves. */
export class ReserveRoom {
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  /** Its weight is what unapplied entries take, which a node's measurement may not include yet. */
  readonly #taken: Pending<true>;
  readonly #followers = new Map<string, number>();

  constructor(consensus: Consensus, gate: Gate, taken: Pending<true>) {
    this.#consensus = consensus;
    this.#gate = gate;
    this.#taken = taken;
  }

  /** Infinite while new records are accepted. */
  get bytes(): number {
    const { log } = this.#consensus;
    const own = log.isFull ? log.space.roomBytes - this.#taken.weight : Infinity;
    return Math.min(own, this.#majorityBytes);
  }

  get #majorityBytes(): number {
    const { fullVoters } = this.#gate;
    if (fullVoters.length === 0) return Infinity;
    const { membership, raft, transport } = this.#consensus;
    const roomOf = (nodeId: string): number => {
      if (!transport.link(nodeId).isConnected) return 0;
      return fullVoters.includes(nodeId) ? (this.#followers.get(nodeId) ?? 0) : Number.MAX_VALUE;
    };
    const rooms = membership.voters.filter((nodeId) => nodeId !== raft.nodeId).map(roomOf);
    return rooms.sort((one, other) => other - one)[(membership.voters.length >> 1) - 1] ?? 0;
  }

  /** Notes that the open entry, at `index`, takes so much of the room. */
  take(bytes: number, index: number): void {
    this.#taken.set("", true, index, bytes);
    for (const [nodeId, room] of this.#followers) this.#followers.set(nodeId, room - bytes);
  }

  /** Notes the report of a full follower. One of an older version reports no room. */
  noteFollower(nodeId: string, roomBytes = 0): void {
    this.#followers.set(nodeId, roomBytes - this.#taken.weight);
  }
}
