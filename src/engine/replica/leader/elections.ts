// Decides when this node starts an election; `src/engine/raft` decides who can be elected. In a new cluster, the node that
// bootstrapped it starts an election as soon as a majority of the voters has joined. The other nodes delay their first
// elections, so that none of them comes first.

import { isAlone } from "../../../base/model/cluster.ts";
import type { Consensus } from "../consensus.ts";
import type { Joining, ReplicaOptions } from "../options.ts";

/** Number of rounds of an election for which a member of a new cluster waits, so that the founding node is elected first. */
const TIMEOUTS_FOR_FOUNDER = 10;

/** Decides when this node starts a Raft election. */
export class Elections {
  readonly #consensus: Consensus;
  readonly #joining: Joining | undefined;
  readonly #random: () => number;
  /** Remaining ticks for which this node starts no election, so that the node that bootstrapped the cluster is elected first. */
  #ticksLeft: number;
  /** Number of voters that could be reached when this node last stood for election. */
  #votersAsked = 0;

  constructor(consensus: Consensus, { cluster, joining, random }: ReplicaOptions) {
    this.#consensus = consensus;
    this.#joining = joining;
    this.#random = random;
    this.#ticksLeft = cluster.quickTicks * TIMEOUTS_FOR_FOUNDER;
  }

  /** Passes the elapsed time on to Raft. */
  tick(): void {
    const { membership, raft, running, self, transport } = this.#consensus;
    // A leader that can have no peers sends no heartbeats, and cannot lose its quorum.
    if (transport.hasNoPeers && raft.role === "leader") return;
    // The only voter needs no other vote, and so does not wait for its election timeout.
    if (raft.role === "follower" && isAlone(membership, self.nodeId))
      this.#consensus.drive({ kind: "campaign" });
    else for (let left = running.ticks; left > 0; left--) this.#count();
  }

  /** Counts a tick towards the election timeout, unless this node starts an election at once or waits for the bootstrap node's election. */
  #count(): void {
    const next = this.#consensus.raft.term > 0 ? "tick" : this.#beforeFirst();
    if (next === "stand") this.#consensus.drive({ kind: "campaign" });
    else if (next === "tick") this.#consensus.drive({ kind: "tick", random: this.#random() });
  }

  /** Before a cluster's first leader: decides whether to start an election now, to wait, or to run the normal timeout. */
  #beforeFirst(): "stand" | "hold" | "tick" {
    if (this.#joining === "joined") {
      this.#ticksLeft -= 1;
      return this.#ticksLeft > 0 ? "hold" : "tick";
    }
    const { membership, self, transport } = this.#consensus;
    const others = membership.voters.filter((nodeId) => {
      const { isConnected, hello } = transport.link(nodeId);
      return isConnected && hello?.clusterId === self.clusterId;
    });
    const reached = others.length + 1;
    const isNews = reached > this.#votersAsked && reached * 2 > membership.voters.length;
    if (this.#joining === undefined || !isNews) return "tick";
    this.#votersAsked = reached;
    return "stand";
  }
}
