// Decides with which nodes this one is connected. Besides the members and the configured nodes, these are newcomers: members that
// were added by entries which this node has yet to apply. One of them may be the leader, or need this node's vote.

import { MEMBERS_MAX } from "../../../base/model/cluster.ts";
import type { Consensus } from "../consensus.ts";
import type { PeerAddress, PeerHello, Standing } from "../ports.ts";
import { parseAddress, peersOf } from "./addresses.ts";

/**
 * Whether an unknown node is a member of this cluster by a newer membership than this node has. A removed node is none for those
 * that know of its removal: every membership that lists it is older than theirs.
 */
export const isNewcomer = (me: PeerHello, other: PeerHello): boolean =>
  me.clusterId !== "" &&
  other.clusterId === me.clusterId &&
  other.address !== undefined &&
  (other.epoch ?? 0) > (me.epoch ?? Number.POSITIVE_INFINITY);

interface Newcomer extends PeerAddress {
  /** The epoch of the membership that lists it. */
  readonly epoch: number;
}

/** Tells the transport who this node is, and who its peers are. */
export class PeerList {
  readonly #consensus: Consensus;
  readonly #listed: readonly PeerAddress[];
  readonly #newcomers = new Map<string, Newcomer>();

  /** @param listed The peer addresses from this node's configuration. */
  constructor(consensus: Consensus, listed: readonly PeerAddress[]) {
    this.#consensus = consensus;
    this.#listed = listed;
  }

  /** Begins to connect. */
  open(): void {
    const { self, transport } = this.#consensus;
    transport.introduce(self, () => this.#standing());
    this.update();
  }

  #standing(): Standing {
    const { log, membership, self } = this.#consensus;
    const member = membership.members.find(({ nodeId }) => nodeId === self.nodeId);
    return {
      lastIndex: log.syncedIndex,
      epoch: membership.epoch,
      address: member?.address || undefined,
    };
  }

  /** Makes a peer of a newcomer that has proved who it is. */
  admit({ nodeId, address = "", epoch = 0 }: PeerHello): void {
    const at = parseAddress(nodeId, address);
    if (at === undefined || this.#newcomers.size >= MEMBERS_MAX) return;
    this.#consensus.logger.info("newcomer_admitted", { node: nodeId, address, epoch });
    this.#newcomers.set(nodeId, { ...at, epoch });
    this.update();
  }

  /** Called when the membership has changed. Once it is as new as that of a newcomer, it alone decides. */
  update(): void {
    const { membership, self, transport } = this.#consensus;
    for (const { nodeId, epoch } of this.#newcomers.values())
      if (epoch <= membership.epoch) this.#newcomers.delete(nodeId);
    const known = [...this.#listed, ...this.#newcomers.values()];
    transport.setPeers(peersOf(self.nodeId, membership, known));
  }
}
