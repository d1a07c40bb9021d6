// Transfers the leadership to another voter: to one of higher priority, to one with a better disk, when a client asks for it,
// and before this node stops.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { isAlone } from "../../base/model/cluster.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Consensus } from "./consensus.ts";
import type { DiskWatch } from "./disk-watch.ts";
import type { Gate } from "./gate.ts";
import type { LogClock } from "./log-clock.ts";
import { PeerDisks } from "./peer-disks.ts";
import type { Writes } from "./writes.ts";
import { Yielding } from "./yielding.ts";

interface Parts {
  readonly consensus: Consensus;
  readonly gate: Gate;
  readonly writes: Writes;
  readonly diskWatch: DiskWatch;
  readonly time: LogClock;
}

/** Transfers of leadership by one node, while it is the leader. */
export class Transfers {
  readonly peers: PeerDisks;
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  readonly #writes: Writes;
  readonly #disk: DiskWatch;
  readonly #yielding: Yielding;
  readonly #time: LogClock;
  readonly #silentMsMax: number;
  /** Callbacks of client requests and of the shutdown that wait for the current leadership transfer to end. */
  readonly #waiting: ((answer: Result<undefined, Refusal>) => void)[] = [];
  #lastMs = Number.NEGATIVE_INFINITY;
  #hasHandedOver = false;
  #wasLeaderStalling = false;

  constructor({ consensus, diskWatch: disk, gate, time, writes }: Parts, electionMs: number) {
    this.#consensus = consensus;
    this.#gate = gate;
    this.#writes = writes;
    this.#disk = disk;
    this.#time = time;
    // A member that saves its vote sends only its position.
    this.#silentMsMax = Math.max(electionMs, 1.5 * consensus.tuning.positionTellMs);
    this.peers = new PeerDisks(consensus);
    this.#yielding = new Yielding(consensus, disk, this.peers);
  }

  /** Called when this node has become the leader. Starts the period in which it does not hand leadership to a node of higher priority. */
  lead(): void {
    this.#lastMs = this.#consensus.clock.monotonicMs();
  }

  /**
   * A hand-over goes only to a member that is there, and ends early only when it is not. If writes resumed while it saves its
   * vote, it would depose this node and then lose for its shorter log.
   */
  #isThere(nodeId: string): boolean {
    const { isConnected } = this.#consensus.transport.link(nodeId);
    return isConnected && this.#time.silentMs(nodeId) < this.#silentMsMax;
  }

  /** Tells the leader that this node's disk is full, so that it neither transfers leadership here nor counts on this node. */
  #reportDiskFull(): void {
    const { log, raft } = this.#consensus;
    const { leaderId } = raft;
    if (!log.isFull || leaderId === undefined || leaderId === raft.nodeId) return;
    this.#consensus.sendControl(leaderId, { kind: "full" });
  }

  /**
   * Writes to an idle disk when the leader's begins to stall. Such a leader sends no entries, so this node would not notice that
   * its own disk stalls too, and would pass for better off.
   */
  #probeDisk(): void {
    const { log, raft } = this.#consensus;
    const isLeaderStalling = this.peers.isStalling(raft.leaderId ?? "");
    const isIdle = log.isIdle && !log.savedState.isSaving && !log.isFull;
    if (isLeaderStalling && !this.#wasLeaderStalling && isIdle) this.#consensus.saveState();
    this.#wasLeaderStalling = isLeaderStalling;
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
          this.#isThere(nodeId) &&
          progress.matchIndex === raft.lastIndex &&
          // A node whose disk is full or keeps stalling would hand leadership back.
          this.peers.isTrusted(nodeId)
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

  /** Picks the next leader: the other voter with the longest log, preferring voters whose disk has room and answers. Undefined if none is reachable. */
  #furthest(): string | undefined {
    const { raft, membership } = this.#consensus;
    return [...raft.progress]
      .filter(
        ([nodeId, progress]) =>
          nodeId !== raft.nodeId &&
          isHeard(progress) &&
          this.#isThere(nodeId) &&
          membership.voters.includes(nodeId),
      )
      .sort(
        ([leftId, left], [rightId, right]) =>
          Number(this.peers.isFull(leftId)) - Number(this.peers.isFull(rightId)) ||
          Number(this.peers.isStalling(leftId)) - Number(this.peers.isStalling(rightId)) ||
          right.matchIndex - left.matchIndex,
      )[0]?.[0];
  }

  /** Hands over leadership when the disk of this leader is full or stalls, or when this node stops. */
  tick(): void {
    const { log, raft } = this.#consensus;
    this.#reportDiskFull();
    this.#probeDisk();
    this.#gate.fullVoters = this.peers.fullQuorum();
    if (raft.transferee !== undefined && !this.#isThere(raft.transferee))
      this.#consensus.drive({ kind: "abortTransfer" });
    // The disk may hang before the first entry of the term is applied.
    if (raft.role === "leader") this.#offerWhenStalled();
    if (this.#gate.isEstablished && raft.transferee === undefined && log.isFull)
      this.#offerWhenFull();
    this.#handOverAtEnd();
  }

  #offerWhenStalled(): void {
    const to = this.#yielding.successor();
    if (to === undefined) return;
    const fields = { node: to, why: "the disk does not answer" };
    this.#consensus.logger.warn("leadership_offered", fields);
    this.#giveUp(to);
  }

  #offerWhenFull(): void {
    const { log, logger, raft, tuning } = this.#consensus;
    const to = this.#furthest();
    // When no voter has free disk space, leadership stays here: another leader could not accept records either.
    if (to === undefined || this.peers.isFull(to) || !this.#isDue(tuning.fullIntervalMs)) return;
    logger.warn("leadership_offered", { node: to, why: "the disk is full" });
    const lacksSegment = log.isIdle && raft.lastIndex > log.placedEnd.index;
    if (lacksSegment || this.#disk.isStalling) this.#giveUp(to);
    else this.#begin(to);
  }

  /** Has a voter stand at once, without the entries that this node's disk does not take. */
  #giveUp(to: string): void {
    this.#consensus.drive({ kind: "transfer", to, isAtOnce: true });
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
