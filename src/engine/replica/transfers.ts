// Transfers the leadership to another voter: to one of higher priority, to one with free disk space, when a client asks for it,
// and before this node stops.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { isAlone } from "../../base/model/cluster.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Consensus } from "./consensus.ts";
import type { Gate } from "./gate.ts";
import type { Writes } from "./writes.ts";

/** Transfers of leadership by one node, while it is the leader. */
export class Transfers {
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  readonly #writes: Writes;
  /** Callbacks of client requests and of the shutdown that wait for the current leadership transfer to end. */
  readonly #waiting: ((answer: Result<undefined, Refusal>) => void)[] = [];
  #lastMs = Number.NEGATIVE_INFINITY;
  /** When each member last reported a full disk. */
  readonly #fullMs = new Map<string, number>();
  #hasHandedOver = false;

  constructor(consensus: Consensus, gate: Gate, writes: Writes) {
    this.#consensus = consensus;
    this.#gate = gate;
    this.#writes = writes;
  }

  /** Called when this node has become the leader. Starts the period in which it does not hand leadership to a node of higher priority. */
  lead(): void {
    this.#lastMs = this.#consensus.clock.monotonicMs();
  }

  /** Records that a cluster member has reported a full disk. */
  notePeerDiskFull(nodeId: string): void {
    this.#fullMs.set(nodeId, this.#consensus.clock.monotonicMs());
  }

  #isFull(nodeId: string, withinMs = this.#consensus.tuning.fullMs): boolean {
    const { clock } = this.#consensus;
    const saidMs = this.#fullMs.get(nodeId);
    return saidMs !== undefined && clock.monotonicMs() - saidMs < withinMs;
  }

  /** The full voters, if no majority can store records without them. */
  #fullQuorum(): readonly string[] {
    const { membership, raft, transport, tuning } = this.#consensus;
    const others = membership.voters.filter((nodeId) => nodeId !== raft.nodeId);
    // Refusing records costs more than keeping the lead, so a report counts for less time.
    const full = others.filter((nodeId) => this.#isFull(nodeId, tuning.fullMs / 4));
    const able = others.filter((id) => !full.includes(id) && transport.link(id).isConnected);
    return 1 + able.length > membership.voters.length / 2 ? [] : full;
  }

  /** Tells the leader that this node's disk is full, so that it neither transfers leadership here nor counts on this node. */
  #reportDiskFull(): void {
    const { log, raft } = this.#consensus;
    const { leaderId } = raft;
    if (!log.isFull || leaderId === undefined || leaderId === raft.nodeId) return;
    this.#consensus.sendControl(leaderId, { kind: "full" });
  }

  /** Hands over leadership to a voter of higher priority that has every log entry. */
  offerByPriority(): void {
    const { logger, membership, raft, tuning } = this.#consensus;
    if (isAlone(membership, raft.nodeId) || raft.transferee !== undefined) return;
    const own = membership.members.find(({ nodeId }) => nodeId === raft.nodeId);
    const better = membership.members
      .filter(({ nodeId, priority }) => {
        const progress = raft.progress.get(nodeId);
        return (
          membership.voters.includes(nodeId) &&
          priority > (own?.priority ?? 0) &&
          progress !== undefined &&
          isHeard(progress) &&
          progress.matchIndex === raft.lastIndex &&
          // Do not transfer leadership to a node with a full disk: it would accept no records, and would hand leadership back.
          !this.#isFull(nodeId)
        );
      })
      .sort((left, right) => right.priority - left.priority)[0];
    if (better === undefined || !this.#isDue(tuning.transferIntervalMs)) return;
    logger.info("leadership_offered", { node: better.nodeId, why: "priority" });
    this.#begin(better.nodeId);
  }

  /** Rate-limits leadership transfers: returns true, and restarts the interval, once `intervalMs` has passed. */
  #isDue(intervalMs: number): boolean {
    const now = this.#consensus.clock.monotonicMs();
    if (now - this.#lastMs < intervalMs) return false;
    this.#lastMs = now;
    return true;
  }

  /** Picks the next leader: the other voter with the longest log, preferring voters with free disk space. Undefined if none is reachable. */
  #furthest(): string | undefined {
    const { raft, membership } = this.#consensus;
    return [...raft.progress]
      .filter(
        ([nodeId, progress]) =>
          nodeId !== raft.nodeId && isHeard(progress) && membership.voters.includes(nodeId),
      )
      .sort(
        ([leftId, left], [rightId, right]) =>
          Number(this.#isFull(leftId)) - Number(this.#isFull(rightId)) ||
          right.matchIndex - left.matchIndex,
      )[0]?.[0];
  }

  /** Hands over leadership when the disk of this leader is full or does not respond, or when this node stops. */
  tick(now: number): void {
    this.#reportDiskFull();
    this.#gate.fullVoters = this.#fullMs.size === 0 ? [] : this.#fullQuorum();
    if (this.#gate.isEstablished && this.#consensus.raft.transferee === undefined)
      this.#offerWhenStuck(now);
    this.#handOverAtEnd();
  }

  /** A leader whose disk does not respond still sends heartbeats, so no follower would start an election. */
  #offerWhenStuck(now: number): void {
    const { log, logger, tuning } = this.#consensus;
    const isStuck = this.#writes.isStuck(now);
    if (!isStuck && !log.isFull) return;
    const to = this.#furthest();
    // When no voter has free disk space, leadership stays here: another leader could not accept records either.
    if (to === undefined || (!isStuck && this.#isFull(to))) return;
    if (!this.#isDue(tuning.stuckIntervalMs)) return;
    const why = isStuck ? "the disk does not answer" : "the disk is full";
    logger.warn("leadership_offered", { node: to, why });
    this.#giveUp(to);
  }

  /**
   * Transfers leadership to a voter because this node's disk is full or does not respond. Entries that cannot be written to this
   * disk cannot be replicated either. If such entries exist, the voter starts its election at once instead of waiting for them.
   */
  #giveUp(to: string): void {
    const { clock, log, raft } = this.#consensus;
    const isStanding = log.isIdle || this.#writes.isStuck(clock.monotonicMs());
    const isAtOnce = isStanding && raft.lastIndex > log.placedEnd.index;
    this.#consensus.drive({ kind: "transfer", to, isAtOnce });
    this.#consensus.wantTurn();
  }

  /** Transfers leadership to a voter, once that voter has every entry of this log. */
  #begin(to: string): void {
    if (this.#writes.batcher.isOpen) this.#writes.batcher.seal();
    this.#consensus.drive({ kind: "transfer", to });
    this.#consensus.wantTurn();
  }

  /** Whether this leader is shutting down and has yet to hand over leadership to an available voter. */
  get isOwed(): boolean {
    const { raft } = this.#consensus;
    if (!this.#gate.isStopping || raft.role !== "leader") return false;
    return this.#hasHandedOver ? raft.transferee !== undefined : this.#furthest() !== undefined;
  }

  /** Hands over leadership when this leader is stopping and has finished all accepted writes. */
  #handOverAtEnd(): void {
    if (this.#hasHandedOver || !this.isOwed || !this.#writes.isDrained) return;
    const to = this.#furthest();
    if (to === undefined) return;
    this.#hasHandedOver = true;
    this.#begin(to);
  }

  /** Transfers leadership to a voter. Resolves when this node is no longer the leader, or when the transfer has failed. */
  request(nodeId: string): Promise<Result<undefined, Refusal>> {
    const { refusal } = this.#gate;
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    const { membership, raft } = this.#consensus;
    if (!membership.voters.includes(nodeId))
      return Promise.resolve(
        fail(refuse("not_found", `Node ${nodeId} is no voter of the cluster`)),
      );
    if (nodeId === raft.nodeId) return Promise.resolve(succeed(undefined));
    if (raft.transferee !== undefined) return Promise.resolve(fail(refuse("change_in_progress")));
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#begin(nodeId);
    });
  }

  /**
   * Transfers leadership to the voter with the longest log, if there is one, and tries again when that voter does not take
   * over. Resolves when this node is no longer the leader, or when it has to remain the leader.
   */
  handOverNow(triesLeft = this.#consensus.tuning.handOversMax): Promise<unknown> {
    const to = this.#gate.isLeading ? this.#furthest() : undefined;
    if (to === undefined || triesLeft === 0) return Promise.resolve();
    const ended = new Promise<Result<undefined, Refusal>>((resolve) => {
      this.#waiting.push(resolve);
    });
    // If a leadership transfer is already in progress, wait for it: any voter will do as the next leader.
    if (this.#consensus.raft.transferee === undefined) this.#begin(to);
    return ended.then(({ ok }) => (ok ? undefined : this.handOverNow(triesLeft - 1)));
  }

  /** Answers requests for a leadership transfer, once no transfer is in progress. */
  answer(): void {
    const { raft } = this.#consensus;
    if (this.#waiting.length === 0 || raft.transferee !== undefined) return;
    const hasLet = raft.role !== "leader";
    for (const resolve of this.#waiting.splice(0))
      resolve(
        hasLet
          ? succeed(undefined)
          : fail(refuse("timeout", "The node did not take over in time", { outcome: "unknown" })),
      );
  }
}

/**
 * Whether the leader has heard from a member lately. A member that is being replicated to counts too: each quorum check
 * clears `isActive` of all members, so that flag alone may miss a healthy one.
 */
export const isHeard = ({ isActive, state }: { isActive: boolean; state: string }): boolean =>
  isActive || state === "replicate";
