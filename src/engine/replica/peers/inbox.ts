// Receives the messages of the other nodes, and dispatches each to the component of the replica that handles it.

import { assert } from "../../../base/lib/assert.ts";
import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import type { KafkaAddresses } from "../../../base/model/cluster.ts";
import type { RelayMessage } from "../../../base/model/relayed.ts";
import type { Vitals } from "../../../base/model/vitals.ts";
import { newEntryHeader, readEntryHeader } from "../../log/mod.ts";
import type { AppendMessage, RaftMessage } from "../../raft/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Orphans } from "../entries/orphans.ts";
import type { Writes } from "../entries/writes.ts";
import type { Health } from "../leader/health.ts";
import type { Compaction } from "../maintenance/compaction.ts";
import type { Incarnations } from "../membership/incarnations.ts";
import type { Members } from "../membership/members.ts";
import type { PeerList } from "../membership/peer-list.ts";
import type { PeerRepair } from "../peer-repair/peer-repair.ts";
import type { PeerHello } from "../ports.ts";
import type { LogClock } from "../time/log-clock.ts";
import type { Intake } from "./intake.ts";
import { decodePeer, type UploadReport } from "./peer-codec.ts";

/** The components of a replica that handle messages from peers. */
interface Receivers {
  readonly consensus: Consensus;
  readonly time: LogClock;
  readonly writes: Writes;
  readonly health: Health;
  readonly orphans: Orphans;
  readonly members: Members;
  readonly peerList: PeerList;
  readonly peerRepair: PeerRepair;
  readonly compaction: Compaction;
  readonly peerVitals: Map<string, Vitals>;
  uploadReport: UploadReport | undefined;
  readonly events: {
    readonly advertised: (nodeId: string, address: KafkaAddresses) => void;
    readonly relayed: (nodeId: string, message: RelayMessage) => void;
    readonly topicsWanted: (names: readonly string[], partitions: number) => void;
  };
}

/** Dispatches the connection events and messages of peers. */
export class Inbox {
  readonly #to: Receivers;
  readonly #incarnations: Incarnations;
  readonly #intake: Intake;
  readonly #header = newEntryHeader();

  constructor(receivers: Receivers, incarnations: Incarnations, intake: Intake) {
    this.#to = receivers;
    this.#incarnations = incarnations;
    this.#intake = intake;
  }

  /** Handles all messages and connection events from peers that have arrived since the last call. */
  receive(): void {
    const { consensus, peerRepair, members } = this.#to;
    const { logger, transport } = consensus;
    const incarnations = this.#incarnations;
    for (const delivery of transport.poll()) {
      const { from } = delivery;
      if (delivery.kind === "connected") {
        logger.info("peer_connected", { node: from.nodeId });
        consensus.drive({ kind: "reachable", nodeId: from.nodeId });
        if (from.clusterId === "") incarnations.sendMembership(from.nodeId);
        else peerRepair.met(from.nodeId);
        incarnations.met(from);
        members.met(from);
      } else if (delivery.kind === "disconnected") {
        logger[delivery.isExpected ? "info" : "warn"]("peer_disconnected", { node: from.nodeId });
        this.#to.health.noteDisconnected(from.nodeId);
        consensus.drive({ kind: "unreachable", nodeId: from.nodeId, isSilent: delivery.isSilent });
      } else if (delivery.kind === "knocked") this.#to.peerList.admit(from);
      else this.#message(from, delivery.bytes);
    }
  }

  #message(from: PeerHello, bytes: Uint8Array): void {
    const { consensus, peerRepair, health, time } = this.#to;
    const { logger, self } = consensus;
    const incarnations = this.#incarnations;
    const peer = decodePeer(bytes);
    if (peer === undefined) {
      logger.warn("peer_message_malformed", { node: from.nodeId, bytes: bytes.length });
      return;
    }
    // A report says nothing about the sender's part in Raft, so it does not count as contact.
    if (peer.kind === "control" && peer.control.kind === "vitals") {
      if (from.clusterId === self.clusterId)
        this.#to.peerVitals.set(from.nodeId, peer.control.vitals);
      return;
    }
    time.notePeerTime(from.nodeId, peer.wallMs);
    if (peer.kind === "control" && peer.control.kind === "empty")
      incarnations.sendMembership(from.nodeId);
    if (from.clusterId !== self.clusterId) return;
    health.noteHeard(from.nodeId);
    if (peer.kind === "control") {
      if (peer.control.kind === "full") health.noteFull(from.nodeId, peer.control.roomBytes);
      if (peer.control.kind === "position") {
        const [index = 0, term = 0] = peer.control.termStart ?? [];
        health.noteReport(from.nodeId, peer.control);
        this.#to.orphans.noteTermStart(index, term);
      }
      if (peer.control.kind === "uploaded" && from.nodeId === consensus.raft.leaderId)
        this.#to.uploadReport = peer.control;
      if (peer.control.kind === "topicsWanted")
        this.#to.events.topicsWanted(peer.control.names, peer.control.partitions);
      if (peer.control.kind === "kafkaRequest" || peer.control.kind === "kafkaReply")
        this.#to.events.relayed(from.nodeId, peer.control);
      if (peer.control.kind === "kafkaAddress")
        this.#to.events.advertised(from.nodeId, peer.control);
      incarnations.handle(from, peer.control);
      peerRepair.handle(from.nodeId, peer.control);
      this.#to.compaction.scan.handle(from.nodeId, peer.control);
      return;
    }
    if (peer.kind !== "raft") {
      peerRepair.take(from.nodeId, peer);
      return;
    }
    const { message } = peer;
    if (message.from !== from.nodeId || message.to !== self.nodeId) return;
    if (isCounted(message) && !incarnations.isKnown(from)) return;
    if (isCandidacy(message) && incarnations.isOld(from)) return;
    if (message.kind === "append") this.#append(message, bytes, peer.entriesStart);
    else consensus.drive({ kind: "received", message });
  }

  #append(message: AppendMessage, bytes: Uint8Array, entriesStart: number): void {
    const { consensus, time, writes } = this.#to;
    const intake = this.#intake;
    const { batcher } = writes;
    if (!intake.isWhole(message, bytes, entriesStart)) {
      const index = message.prevIndex + 1;
      consensus.logger.warn("peer_entries_damaged", { node: message.from, index });
      return;
    }
    if (this.#contradicts(message, bytes, entriesStart)) return;
    const { accepted } = consensus.drive({ kind: "received", message });
    if (accepted === undefined) return;
    intake.each(bytes, entriesStart, accepted.firstIndex, (entries, at, header) => {
      time.follow(header.timestampMs);
      batcher.addEntry(entries, at, header);
    });
    assert(
      batcher.chain.index === accepted.lastIndex,
      "Every accepted entry must be in the batcher",
    );
  }

  /**
   * Whether the leader's entries continue a different history than this log, although index and term are the same. That happens
   * when an operator has replaced files of one of the two nodes. A majority has elected the leader, so this node moves its own
   * data to `quarantine/`.
   */
  #contradicts({ prevIndex, prevTerm }: AppendMessage, bytes: Uint8Array, at: number): boolean {
    const { consensus, writes } = this.#to;
    const { index, term, checksum } = writes.batcher.chain;
    if (at === bytes.length || prevIndex !== index || prevTerm !== term) return false;
    const header = this.#header;
    if (!readEntryHeader(viewOf(bytes), at, header) || header.previousChecksum === checksum)
      return false;
    consensus.log.condemn(
      `The leader's log holds other entries than this node's, up to index ${index}`,
    );
    return true;
  }
}

const isCandidacy = ({ kind }: RaftMessage): boolean => kind === "vote" || kind === "preVote";

/** Whether a Raft message is a vote or an acknowledgement. These count only if the membership lists the id of the sender's data directory. */
const isCounted = ({ kind }: RaftMessage): boolean =>
  kind === "appendReply" ||
  kind === "heartbeatReply" ||
  kind === "voteReply" ||
  kind === "preVoteReply";
