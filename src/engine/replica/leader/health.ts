// Whether this node and each of its peers could lead. Every member keeps this, because any may be the next leader.
//
// A node reports its health with its log position, at each change and once a second. An idle node cannot know that its disk hangs,
// so a leader can also send a probe: the node then saves its Raft state, and reports the probe's number when that is durable.

import type { Consensus } from "../consensus.ts";
import type { HealthReport } from "../peers/peer-codec.ts";
import type { DiskWatch } from "../time/disk-watch.ts";
import type { ReserveRoom } from "./reserve-room.ts";

/** What a node says of itself; or that its connection has closed, or that it has said nothing for an election timeout. */
export type Condition = "fit" | "stalling" | "full" | "stopping" | "dead" | "silent";

/** Its times are those of the running clock. */
class Peer {
  report: HealthReport = {};
  reportedMs = 0;
  heardMs = -Infinity;
  fullMs = -Infinity;
  /** When it last began to stall. */
  stalledMs = 0;
  distrustedUntilMs = 0;
  /** Its last probe, the last one that this node has answered, and the number of saves that had ended when it arrived. */
  probe = 0;
  proved = 0;
  saves = 0;
}

/** The health of all members, as one of them sees it. */
export class Health {
  /** Whether this node is shutting down. It may still serve requests. */
  isStopping = false;
  /** Whether the peers should get a report now. */
  hasNews = false;
  readonly #consensus: Consensus;
  readonly #disk: DiskWatch;
  readonly #reserve: ReserveRoom;
  readonly #silentMsMax: number;
  readonly #peers = new Map<string, Peer>();
  readonly #proving = new Set<Peer>();
  #probe = 0;
  #wasStalling = false;

  constructor(consensus: Consensus, disk: DiskWatch, reserve: ReserveRoom, electionMs: number) {
    this.#reserve = reserve;
    this.#consensus = consensus;
    this.#disk = disk;
    // A member that saves its vote sends only its position.
    this.#silentMsMax = Math.max(electionMs, 1.5 * consensus.tuning.positionTellMs);
  }

  #peer(nodeId: string): Peer {
    return this.#peers.getOrInsertComputed(nodeId, () => new Peer());
  }

  /** The condition of a peer. */
  of(nodeId: string): Condition {
    const { raft, running, transport, tuning } = this.#consensus;
    const { fullMs, heardMs, report } = this.#peer(nodeId);
    if (raft.cutOff.has(nodeId) || !transport.link(nodeId).isConnected) return "dead";
    if (running.nowMs - heardMs >= this.#silentMsMax) return "silent";
    if (report.isStopping) return "stopping";
    if (running.nowMs - fullMs < tuning.fullMs) return "full";
    return report.isStalling ? "stalling" : "fit";
  }

  /** Whether a peer is neither dead nor silent. */
  hears(nodeId: string): boolean {
    const condition = this.of(nodeId);
    return condition !== "dead" && condition !== "silent";
  }

  /** Whether a peer is fit, or has stalled for less time than a leader may. */
  mayBeFitSoon(nodeId: string): boolean {
    const { running, tuning } = this.#consensus;
    const condition = this.of(nodeId);
    const overdueMs = running.nowMs - this.#peer(nodeId).stalledMs + tuning.stallMs;
    return condition === "fit" || (condition === "stalling" && overdueMs < tuning.yieldMs);
  }

  /** Whether a peer is fit, and has been for `distrustFactor` times as long as it has stalled. */
  isTrusted(nodeId: string): boolean {
    const { nowMs } = this.#consensus.running;
    return this.of(nodeId) === "fit" && nowMs >= this.#peer(nodeId).distrustedUntilMs;
  }

  /** Asks all peers to prove their disks. */
  probe(): void {
    // The number must differ from those before a restart.
    this.#probe = Math.max(this.#probe + 1, Math.floor(this.#consensus.clock.wallMs()));
    this.hasNews = true;
    this.#consensus.wantTurn();
  }

  /** Whether a peer is fit, and has answered the last probe. */
  isProven(nodeId: string): boolean {
    const { proved = 0 } = this.#peer(nodeId).report;
    return proved === this.#probe && this.of(nodeId) === "fit";
  }

  /** The full voters, if no majority can store records without them. */
  fullQuorum(): readonly string[] {
    const { membership, raft, running, transport, tuning } = this.#consensus;
    const others = membership.voters.filter((nodeId) => nodeId !== raft.nodeId);
    // Refusing records costs more than keeping the lead, so a report counts for less time.
    const full = others.filter((id) => running.nowMs - this.#peer(id).fullMs < tuning.fullMs / 4);
    if (full.length === 0) return full;
    const able = others.filter((id) => !full.includes(id) && transport.link(id).isConnected);
    return 1 + able.length > membership.voters.length / 2 ? [] : full;
  }

  /** What this node tells a peer. */
  reportFor(nodeId: string): HealthReport {
    return {
      ...(this.#disk.isStalling && { isStalling: true }),
      ...(this.isStopping && { isStopping: true }),
      ...(this.#probe > 0 && this.#consensus.raft.role === "leader" && { probe: this.#probe }),
      proved: this.#peer(nodeId).proved,
    };
  }

  noteHeard(nodeId: string): void {
    this.#peer(nodeId).heardMs = this.#consensus.running.nowMs;
  }

  noteFull(nodeId: string, roomBytes: number | undefined): void {
    this.#peer(nodeId).fullMs = this.#consensus.running.nowMs;
    this.#reserve.noteFollower(nodeId, roomBytes);
  }

  /** The next connection may be that of a new process. */
  noteDisconnected(nodeId: string): void {
    const { proved } = this.#peer(nodeId).report;
    this.noteReport(nodeId, { proved });
  }

  noteReport(nodeId: string, report: HealthReport): void {
    const { log, running, tuning } = this.#consensus;
    const [peer, { nowMs }] = [this.#peer(nodeId), running];
    if (!peer.report.isStalling) peer.stalledMs = nowMs;
    else if (!peer.report.isStopping) {
      const addedMs = (nowMs - peer.reportedMs) * tuning.distrustFactor;
      const untilMs = Math.max(nowMs, peer.distrustedUntilMs) + addedMs;
      peer.distrustedUntilMs = Math.min(untilMs, nowMs + tuning.distrustMsMax);
    }
    peer.report = report;
    peer.reportedMs = nowMs;
    if (report.probe === undefined || report.probe === peer.probe) return;
    peer.probe = report.probe;
    peer.saves = log.savedState.saves;
    this.#proving.add(peer);
    // A save in flight proves as much, and a vote would wait behind a second one.
    if (!log.savedState.isSaving) this.#consensus.saveState();
  }

  /** Answers the probes whose save has ended. */
  turn(): void {
    if (this.#proving.size === 0) return;
    for (const peer of this.#proving) {
      if (peer.saves === this.#consensus.log.savedState.saves) continue;
      peer.proved = peer.probe;
      this.#proving.delete(peer);
      this.hasNews = true;
    }
  }

  /** Notes a change of this node's disk, and tells the leader if it is full. */
  tick(): void {
    const { log, raft } = this.#consensus;
    this.hasNews ||= this.#disk.isStalling !== this.#wasStalling;
    this.#wasStalling = this.#disk.isStalling;
    if (log.isFull && raft.leaderId !== undefined && raft.leaderId !== raft.nodeId)
      this.#consensus.sendControl(raft.leaderId, { kind: "full", roomBytes: log.space.roomBytes });
  }
}
