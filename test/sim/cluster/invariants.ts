// Conditions that must hold in the whole simulated cluster after every event. The checks only read and use no random numbers, so
// that they do not change the simulation.

import { isMember } from "../../../src/base/model/cluster.ts";
import { quorumIndex } from "../../../src/engine/raft/configuration.ts";
import { claim } from "../shadow.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterWorld } from "./world.ts";

/** Checks Raft's safety guarantees, and the guarantees that depend on them, in a simulated cluster. */
export class Invariants {
  readonly #world: ClusterWorld;
  /** The id of the leader of each Raft term. */
  readonly #leaders = new Map<number, string>();
  #newestTerm = 0;
  /** The index at which the stable ends of each replica were last checked. */
  readonly #checked = new WeakMap<object, number>();
  /** The generation of each replica's files at the last search for gaps. */
  readonly #searched = new WeakMap<object, number>();
  /** The term in which each replica began. Its vote in that term may be older than a loss. */
  readonly #firstTerms = new WeakMap<object, number>();

  constructor(world: ClusterWorld) {
    this.#world = world;
  }

  /** Checks that a recovered node has applied only committed entries. */
  recovered(node: ClusterNode): void {
    const { ledger } = this.#world;
    const { replica } = node;
    if (replica === undefined) return;
    const { appliedIndex } = replica;
    this.#firstTerms.set(replica, replica.raft.term);
    claim(
      appliedIndex <= ledger.lastIndex,
      `${node.id} starts at ${appliedIndex} of ${ledger.lastIndex}`,
    );
    const { compacted } = replica.log.segments;
    if (compacted.index > 0)
      ledger.agrees(node.id, compacted.index, compacted.term, compacted.checksum);
    for (const { kind, chain } of replica.log.segments.all())
      if (kind === "log" && chain.index > 0 && chain.index <= appliedIndex)
        ledger.agrees(node.id, chain.index, chain.term, chain.checksum);
    this.#keeps(node);
    const { epoch } = replica.membership;
    claim(
      epoch >= node.epoch || node.isLossy,
      `${node.id} went by membership ${node.epoch}, and goes by ${epoch} after a start`,
    );
    if (appliedIndex === ledger.lastIndex && appliedIndex > 0) this.#sameState(node);
  }

  #sameState(node: ClusterNode): void {
    const { ledger } = this.#world;
    const found = node.broker?.stateHash();
    if (found === undefined) return;
    claim(
      found.hash === ledger.hash(),
      `${node.id} has another state at ${found.appliedIndex} than the log makes`,
    );
  }

  /** Checks the invariants of one node after a simulation event. */
  check(node: ClusterNode): void {
    claim(!node.servesTooEarly, `${node.id} serves requests before its new log files are open`);
    const { replica } = node;
    if (replica === undefined) return;
    this.#order(node);
    this.#world.budgets.check(node);
    const { ledger } = this.#world;
    if (
      replica.appliedIndex === ledger.lastIndex &&
      this.#checked.get(replica) !== ledger.lastIndex
    ) {
      this.#checked.set(replica, ledger.lastIndex);
      ledger.transactions.check(node.id, replica.state);
    }
    // A correct leader writes only valid changes of the key-value store to the log.
    claim(
      replica.kv.irregularChanges === 0,
      `${node.id} applied a change that breaks the rules of keys`,
    );
    if (replica.raft.role === "leader") this.#leads(node);
    if (replica.isReady && !node.wasReady) this.#becameReady(node);
    // A repair leaves out what the peer has deleted, which is a gap until this node has applied that too.
    const { generation } = replica.log.segments;
    const isCurrent = replica.isReady && replica.appliedIndex === ledger.lastIndex;
    if (isCurrent && !node.hasRot && this.#searched.get(replica) !== generation) {
      this.#searched.set(replica, generation);
      const [gap] = replica.peerRepair.gaps.findAll();
      claim(gap === undefined, `${node.id} has a gap: ${JSON.stringify(gap)}`);
    }
    this.#configured(node);
    this.#keeps(node);
    if (node.isLossy) this.#isWhole(node);
  }

  /** Checks that a node uses the newest Raft membership that it has applied, once that membership is saved on disk. */
  #configured(node: ClusterNode): void {
    const { memberships } = this.#world.ledger;
    const { replica } = node;
    if (replica === undefined || replica.consensus.isSavingMembership) return;
    node.epoch = replica.membership.epoch;
    const applied = memberships.findLast(({ index }) => index <= replica.appliedIndex);
    if (applied === undefined) return;
    // A node that joined received the current membership, which may be newer than the entries that it has applied.
    const { epoch, voters } = replica.membership;
    claim(
      epoch >= applied.membership.epoch || replica.raft.isFenced,
      `${node.id} goes by membership ${epoch}, and has applied ${applied.membership.epoch} at ${applied.index}`,
    );
    const agreed = memberships.find(({ membership }) => membership.epoch === epoch);
    claim(
      agreed === undefined || agreed.membership.voters.join() === voters.join(),
      `${node.id} takes ${voters} for the voters of membership ${epoch}, which were ${agreed?.membership.voters}`,
    );
  }

  /** Checks that committed entries stay durable on a node through restarts and changes of leadership. */
  #keeps(node: ClusterNode): void {
    const { ledger } = this.#world;
    const { replica } = node;
    if (replica === undefined) return;
    if (node.isLossy) {
      node.heldIndex = 0;
      return;
    }
    const { terms } = replica.raft;
    const isThere = (index: number): boolean => terms.at(index) === ledger.at(index)?.term;
    claim(
      node.heldIndex === 0 || node.heldIndex < terms.firstIndex || isThere(node.heldIndex),
      `${node.id} had entry ${node.heldIndex}, which was agreed on, and has it no more: its log ends at ${terms.lastIndex}`,
    );
    const end = Math.min(ledger.lastIndex, replica.log.syncedIndex);
    while (node.heldIndex < end && isThere(Math.max(node.heldIndex + 1, terms.firstIndex)))
      node.heldIndex = Math.max(node.heldIndex + 1, terms.firstIndex);
  }

  /** Checks the order of a node's written, synced, committed and applied log indexes, and that none of them decreases. */
  #order(node: ClusterNode): void {
    const { replica, marks } = node;
    if (replica === undefined) return;
    const { appliedIndex, log, raft } = replica;
    const { commitIndex, lastIndex } = raft;
    const { syncedIndex } = log;
    const isOrdered =
      appliedIndex <= syncedIndex &&
      appliedIndex <= commitIndex &&
      commitIndex <= lastIndex &&
      syncedIndex <= lastIndex;
    const isForward = commitIndex >= marks.commitIndex && appliedIndex >= marks.appliedIndex;
    if (!isOrdered || !isForward) {
      const all = `applied ${appliedIndex}, committed ${commitIndex}, synced ${syncedIndex}, last ${lastIndex}`;
      claim(
        false,
        `${node.id} ${isOrdered ? "went back" : "is out of order"}: ${all}; before ${JSON.stringify(marks)}`,
      );
    }
    if (commitIndex > marks.commitIndex && raft.role === "leader") this.#isOnQuorum(node);
    const compactedIndex = log.segments.compacted.index;
    if (compactedIndex < marks.compactedIndex)
      claim(
        false,
        `${node.id} had compacted up to ${marks.compactedIndex}, and goes back to ${compactedIndex}`,
      );
    marks.compactedIndex = compactedIndex;
    marks.commitIndex = commitIndex;
    marks.appliedIndex = appliedIndex;
    marks.syncedIndex = syncedIndex;
    marks.configuration = raft.configuration;
  }

  /** Checks that the entries that a leader considers committed are durable on a majority of the voters. */
  #isOnQuorum(node: ClusterNode): void {
    const { replica, marks } = node;
    if (replica === undefined) return;
    const { raft } = replica;
    const { commitIndex, configuration } = raft;
    const term = raft.terms.at(commitIndex);
    if (term === undefined) return;
    // One Raft step can commit entries under the old membership and then apply a new one, so accept a majority of either.
    const configurations = [configuration, marks.configuration ?? configuration];
    const isHeld = configurations.some(
      (one) =>
        quorumIndex(one, (nodeId) =>
          this.#world.nodeOf(nodeId).holds(commitIndex, term) ? 1 : 0,
        ) === 1,
    );
    claim(
      isHeld,
      `${node.id} takes ${commitIndex} of term ${term} to be committed, and too few of ${configuration.voters} have it`,
    );
    this.#staysForEver(node, commitIndex, term);
  }

  /**
   * Checks that every future leader has all committed entries: even if all nodes restarted now, no node without them could
   * win an election (Raft §5.4).
   */
  #staysForEver(leader: ClusterNode, commitIndex: number, term: number): void {
    const { configuration } = leader.replica?.raft ?? { configuration: undefined };
    if (configuration === undefined) return;
    const members = configuration.voters;
    const ends = new Map(
      members.map((nodeId) => [nodeId, this.#world.nodeOf(nodeId).durableEnd()]),
    );
    for (const nodeId of members) {
      const own = ends.get(nodeId);
      if (own === undefined || this.#world.nodeOf(nodeId).holds(commitIndex, term)) continue;
      const supporters = quorumIndex(configuration, (voter) => {
        const end = ends.get(voter);
        const isBehind =
          end !== undefined &&
          (end.term < own.term || (end.term === own.term && end.index <= own.index));
        return isBehind ? 1 : 0;
      });
      claim(
        supporters === 0,
        `${leader.id} takes ${commitIndex} of term ${term} to be committed, and ${nodeId}, which lacks it, could lead: its log ends at ${own.index} of term ${own.term}`,
      );
    }
  }

  /** Checks that each Raft term has at most one leader, and that the leader has all committed entries. */
  #leads(node: ClusterNode): void {
    const { replica } = node;
    if (replica === undefined) return;
    const { raft } = replica;
    const { term } = raft;
    const known = this.#leaders.get(term);
    if (known === node.id) return;
    claim(known === undefined, `Both ${known} and ${node.id} lead term ${term}`);
    this.#leaders.set(term, node.id);
    if (term < this.#newestTerm) return;
    this.#newestTerm = term;
    const { ledger } = this.#world;
    const { lastIndex } = ledger;
    if (lastIndex === 0) return;
    const there = raft.terms.at(lastIndex);
    claim(
      there === ledger.at(lastIndex)?.term,
      `${node.id} leads term ${term} without entry ${lastIndex} of term ${ledger.at(lastIndex)?.term}: it has term ${there} there, and ends at ${raft.lastIndex}`,
    );
  }

  /** Checks that a ready node has applied everything that was committed before its start. */
  #becameReady(node: ClusterNode): void {
    node.wasReady = true;
    const { appliedIndex } = node.replica ?? { appliedIndex: 0 };
    claim(
      appliedIndex >= node.readyFloor,
      `${node.id} says that it is ready at ${appliedIndex}; ${node.readyFloor} was agreed on before it started`,
    );
  }

  /** Stops counting a node as having lost data once it has caught up and the membership lists the id of its current data directory. */
  #isWhole(node: ClusterNode): void {
    const { ledger } = this.#world;
    const { replica } = node;
    if (replica === undefined || node.hasRot) return;
    const { nodeId, incarnation } = replica.self;
    const member = replica.membership.members.find((known) => known.nodeId === nodeId);
    const isStranger = member !== undefined && member.incarnation !== incarnation;
    claim(
      !isStranger ||
        // An accepted node that catches up passes through the memberships of its old directory.
        ledger.memberships.some(({ membership }) => isMember(membership, replica.self)) ||
        replica.raft.vote === "" ||
        replica.raft.term === this.#firstTerms.get(replica),
      `${node.id} votes with a directory that the cluster has not accepted`,
    );
    if (member?.incarnation !== incarnation || replica.raft.isFenced) return;
    if (replica.log.syncedIndex < ledger.lastIndex || replica.appliedIndex < ledger.lastIndex)
      return;
    this.#world.trace.about(node, "whole", `up to ${ledger.lastIndex}`);
    node.isLossy = false;
  }

  /** Whether all members run, are ready and have applied all entries, and one of them is the leader. */
  isSettled(): boolean {
    const { nodes, ledger } = this.#world;
    const leaders = nodes.filter(({ replica }) => replica?.isLeading === true);
    const [leader] = leaders;
    if (leaders.length !== 1 || leader?.replica === undefined) return false;
    const { membership, raft } = leader.replica;
    if (raft.commitIndex !== raft.lastIndex || raft.lastIndex !== ledger.lastIndex) return false;
    if (membership.members.some(({ isReturning }) => isReturning)) return false;
    return membership.members.every(({ nodeId }) => {
      const { replica } = this.#world.nodeOf(nodeId);
      if (replica?.isReady !== true || replica.peerRepair.repairs.size > 0) return false;
      return replica.appliedIndex === ledger.lastIndex;
    });
  }

  /** Summarises the state of all simulated nodes in one line of text. */
  describe(): string {
    const { nodes, ledger } = this.#world;
    const each = nodes.map((node) => {
      const { replica, isUp, isPaused } = node;
      if (replica === undefined) return `${node.id} ${isUp ? "forming" : "down"}`;
      const { raft, log, appliedIndex, isReady, isLeading, peerRepair } = replica;
      const part = `${raft.role}${isLeading ? "!" : ""}${raft.isFenced ? " fenced" : ""}${isReady ? " ready" : ""}${isPaused ? " paused" : ""}${replica.self.incarnation === node.oldIncarnation ? " on an old copy" : ""}`;
      return `${node.id} ${part} term ${raft.term} last ${raft.lastIndex} synced ${log.syncedIndex} committed ${raft.commitIndex} applied ${appliedIndex}${log.isFull ? " full" : ""}${peerRepair.repairs.size > 0 ? ` repairs ${peerRepair.repairs.size}` : ""}`;
    });
    return `agreed ${ledger.lastIndex}; ${each.join("; ")}`;
  }
}
