// Decides which peers' votes and acknowledgements count. Every data directory has an id, its incarnation, and the
// membership names each member's valid incarnation. A node that runs on an old copy of its directory does not know its
// later votes and acknowledgements: its peers notice that, and it takes a new incarnation. A node that was offline when it
// was removed from the cluster is told so.

import type { Membership } from "../../../base/model/cluster.ts";
import type { Consensus } from "../consensus.ts";
import type { Health } from "../leader/health.ts";
import type { ControlMessage } from "../peers/peer-codec.ts";
import type { PeerAddress, PeerHello } from "../ports.ts";

/** Tracks each member's incarnation (the id of its copy of the data), to detect members that have lost data. */
export class Incarnations {
  /** Whether a peer has reported that this node no longer has entries which it once acknowledged. Its data directory then needs a new id. */
  isOldCopy = false;
  readonly #consensus: Consensus;
  readonly #health: Health;
  readonly #addresses: readonly PeerAddress[];
  /** The incarnation (data directory id) of each member, by node id, according to the current membership. */
  readonly #known = new Map<string, string>();
  /** Version number of the last cluster membership that listed this node. 0: it was last listed before this process started. Infinity: a new node. */
  #listedEpoch: number;
  /** Epoch (version number) of the newest membership that a peer has sent and that does not include this node. */
  #removedEpoch = 0;
  #toldMs = 0;
  #toldIndex = 0;

  /** @param addresses The peer addresses from this node's configuration. */
  constructor(consensus: Consensus, health: Health, addresses: readonly PeerAddress[]) {
    this.#consensus = consensus;
    this.#health = health;
    this.#addresses = addresses;
    this.#listedEpoch = consensus.configurationIndex > 0 ? 0 : Number.POSITIVE_INFINITY;
    this.configured(consensus.membership);
  }

  /**
   * Whether this node was removed from the cluster. A node that was offline at that time learns it from a member's message, or
   * when more than half of the other voters refuse its connections.
   */
  get isRemoved(): boolean {
    const { membership, self, transport } = this.#consensus;
    const { epoch, members, voters } = membership;
    if (this.#removedEpoch > epoch) return true;
    if (!members.some(({ nodeId }) => nodeId === self.nodeId)) return true;
    const others = voters.filter((nodeId) => nodeId !== self.nodeId);
    const denials = others.filter((nodeId) => transport.link(nodeId).isDenied);
    return denials.length > others.length / 2;
  }

  /** Whether this node is or was a member of the cluster. False for a new node while it replays memberships from before it was added. */
  get wasMember(): boolean {
    return this.#consensus.membership.epoch >= this.#listedEpoch;
  }

  /** Whether the peer has the incarnation (data directory id) that the membership lists, and has not lost acknowledged entries. */
  isKnown(from: PeerHello): boolean {
    const { members } = this.#consensus.membership;
    const member = members.find(({ nodeId }) => nodeId === from.nodeId);
    return (
      member?.incarnation === from.incarnation &&
      this.#consensus.positions.lostBy(from) === undefined
    );
  }

  /** Whether the peer runs on an old copy of its data directory. It must not be elected: it may have forgotten a vote, and vote twice in a term. */
  isOld(from: PeerHello): boolean {
    return this.#consensus.positions.lostBy(from) !== undefined;
  }

  /**
   * Called when a new membership has taken effect. Resets the replication progress of nodes with a new incarnation (data
   * directory id): they may lack entries that they acknowledged before.
   */
  configured({ epoch, members }: Membership): void {
    for (const { nodeId, incarnation } of members) {
      if (nodeId === this.#consensus.self.nodeId) this.#listedEpoch = epoch;
      const before = this.#known.get(nodeId);
      this.#known.set(nodeId, incarnation);
      if (before !== undefined && before !== incarnation) this.#consensus.forget(nodeId);
    }
  }

  /** Called when a peer has connected: checks whether its log is shorter than it once was. */
  met(from: PeerHello): void {
    const index = this.#consensus.positions.met(from);
    if (index === undefined) return;
    const { nodeId, lastIndex } = from;
    this.#consensus.logger.error("peer_went_back", {
      node: nodeId,
      acknowledged: index,
      has: lastIndex,
    });
    this.#consensus.forget(nodeId);
  }

  /** Handles peers' control messages about the membership and the members' log positions; ignores all others. */
  handle(from: PeerHello, message: ControlMessage): void {
    const { log, logger, self } = this.#consensus;
    if (message.kind === "position") this.#consensus.positions.reached(from, message.index);
    if (message.kind === "form") {
      const { epoch, members } = message.membership;
      if (!members.some(({ nodeId }) => nodeId === self.nodeId))
        this.#removedEpoch = Math.max(this.#removedEpoch, epoch);
    }
    if (message.kind !== "wentBack" || this.isOldCopy || message.incarnation !== self.incarnation)
      return;
    logger.error("data_is_old_copy", {
      acknowledged: message.index,
      has: log.syncedIndex,
      told_by: from.nodeId,
    });
    this.isOldCopy = true;
    this.#consensus.drive({ kind: "fence", isFenced: true });
    this.#consensus.wantTurn();
  }

  /** Notes how far each member's log is durable, which a leader knows from acknowledgements. */
  noteAcknowledged(): void {
    const { membership, positions, raft } = this.#consensus;
    for (const member of raft.role === "leader" ? membership.members : []) {
      const matchIndex = raft.progress.get(member.nodeId)?.matchIndex ?? 0;
      positions.reached(member, Math.min(matchIndex, raft.commitIndex));
    }
  }

  /** Records the members' durable log indexes and reports this node's own. Call periodically. */
  tick(now: number): void {
    const { durableCommit, tuning } = this.#consensus;
    this.noteAcknowledged();
    const isDue = now - this.#toldMs >= tuning.positionTellMs;
    // Tell all members a new durable index at once: otherwise a later leader could not detect that this node restarted
    // from an old copy of its data.
    if (isDue || durableCommit > this.#toldIndex) this.sendPositions();
    if (!isDue) return;
    this.#toldMs = now;
    if (!this.isRemoved) this.#notifyRemoved();
  }

  /** Tells every other member this node's health, and how far its log is durable. Tells a member with an old copy of its data how far its log once reached. */
  sendPositions(): void {
    const { durableCommit, membership, raft, transport } = this.#consensus;
    const hasBegun = raft.role === "leader" && raft.commitIndex >= raft.termStartIndex;
    const termStart = hasBegun ? [raft.termStartIndex, raft.term] : undefined;
    this.#toldIndex = durableCommit;
    this.#health.hasNews = false;
    for (const { nodeId } of membership.members) {
      const { isConnected, hello } = transport.link(nodeId);
      if (!isConnected || hello === undefined) continue;
      const lost = this.#consensus.positions.lostBy(hello);
      this.#consensus.sendControl(
        nodeId,
        lost === undefined
          ? { kind: "position", index: durableCommit, termStart, ...this.#health.reportFor(nodeId) }
          : { kind: "wentBack", index: lost, incarnation: hello.incarnation },
      );
    }
  }

  /** Sends the membership to configured nodes that are not members: a node that was offline when it was removed does not know of its removal. */
  #notifyRemoved(): void {
    const { membership, self, transport } = this.#consensus;
    for (const { nodeId } of this.#addresses) {
      const { isConnected, hello } = transport.link(nodeId);
      const isMember = membership.members.some((member) => member.nodeId === nodeId);
      if (isConnected && !isMember && hello?.clusterId === self.clusterId)
        this.sendMembership(nodeId);
    }
  }

  /** Tells a node the cluster's id and membership. */
  sendMembership(nodeId: string): void {
    const { membership, self } = this.#consensus;
    this.#consensus.sendControl(nodeId, { kind: "form", clusterId: self.clusterId, membership });
  }
}
