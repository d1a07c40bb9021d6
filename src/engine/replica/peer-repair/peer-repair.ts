// Re-syncs members that lack data: sends snapshots to followers that are far behind, receives a snapshot when this node is
// far behind, and replaces damaged entries and records with a peer's copies.

import type { IncomingFiles, PlainDisk } from "../../log/mod.ts";
import { termAt } from "../../raft/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { PartitionOffsets } from "../entries/partition-offsets.ts";
import type { Intake } from "../peers/intake.ts";
import {
  type ControlMessage,
  encodeEntriesHead,
  encodeFragmentHead,
  encodeRecordsHead,
  type PeerMessage,
} from "../peers/peer-codec.ts";
import { FileReceiver } from "./file-receiver.ts";
import { FileSender, type TransferOptions } from "./file-transfer.ts";
import { GapRepairs } from "./gap-repairs.ts";
import { Gaps } from "./gaps.ts";
import { type RecordRepairOptions, RecordRepairs } from "./record-repairs.ts";
import { Repairs } from "./repairs.ts";
import { Shortage } from "./shortage.ts";
import { TombstoneGuard } from "./tombstone-guard.ts";

/** Coordinates one replica's snapshot transfers and its repairs of damaged data, for itself and for its peers. */
export class PeerRepair {
  readonly repairs: Repairs;
  readonly gaps: Gaps;
  readonly shortage: Shortage;
  /** Number of log entries that were fetched from peers because they were lost or damaged on this node. */
  repairedEntries = 0;
  readonly #consensus: Consensus;
  readonly #records: RecordRepairs;
  readonly #gapRepairs: GapRepairs;
  readonly #sender: FileSender;
  readonly #receiver: FileReceiver;
  /** A snapshot from a peer whose files are all received and verified. */
  #incoming: IncomingFiles | undefined;

  constructor(
    consensus: Consensus,
    disk: PlainDisk,
    offsets: PartitionOffsets,
    intake: Intake,
    isReady: () => boolean,
  ) {
    const { clock, log, logger, transport, tuning } = consensus;
    this.#consensus = consensus;
    this.shortage = new Shortage(consensus, disk.files);
    const send = (to: string, kind: string, parts: readonly Uint8Array[]): void =>
      consensus.send(to, kind, "bulk", parts);
    const shared = {
      tuning,
      log,
      disk,
      logger,
      nowMs: () => clock.monotonicMs(),
      sendControl: (to: string, message: ControlMessage) => consensus.sendControl(to, message),
      committedIndex: () => consensus.raft.commitIndex,
      peers: () => this.#connectedPeers(),
    };
    const ofRecords: RecordRepairOptions = {
      ...shared,
      sendRecords: (to, repair, floor, kept) =>
        send(to, "records", [encodeRecordsHead(repair, floor, clock.wallMs()), kept]),
      offsets,
      guard: new TombstoneGuard(log, offsets, isReady),
    };
    this.#records = new RecordRepairs(ofRecords);
    this.gaps = new Gaps(consensus, offsets, isReady);
    this.#gapRepairs = new GapRepairs(ofRecords, this.gaps);
    this.repairs = new Repairs({
      ...shared,
      records: this.#records,
      intake,
      sendEntries: (to, _firstIndex, parts) =>
        send(to, "entries", [encodeEntriesHead(clock.wallMs()), ...parts]),
      repaired: (entries) => {
        this.repairedEntries += entries;
      },
    });
    this.#sender = this.#newSender(shared);
    this.#receiver = new FileReceiver({
      ...shared,
      shortage: this.shortage,
      incarnationOf: (nodeId) => transport.link(nodeId).hello?.incarnation ?? "",
      complete: (incoming) => {
        this.#incoming = incoming;
        consensus.wantTurn();
      },
    });
  }

  #newSender(shared: TransferOptions): FileSender {
    const consensus = this.#consensus;
    const { clock, transport } = consensus;
    return new FileSender({
      ...shared,
      sendFragment: (to, piece, bytes) =>
        transport.send(to, "bulk", [encodeFragmentHead(piece, clock.wallMs()), bytes]),
      sendList: (to, message) => consensus.sendControl(to, message, true),
    });
  }

  /** Whether a member is connected from which this node can repair damaged files. */
  get canRepair(): boolean {
    return this.#connectedPeers().length > 0;
  }

  /** Whether a repair is waiting or under way, or a snapshot is being sent or received. */
  get isBusy(): boolean {
    const isReceiving = this.#receiver.isBusy || this.#incoming !== undefined;
    return isReceiving || this.#sender.isBusy || this.repairs.size > 0 || this.#gapRepairs.isBusy;
  }

  /** The connected cluster members. The leader comes first, because it has every committed entry. */
  #connectedPeers(): readonly string[] {
    const { membership, raft, self, transport } = this.#consensus;
    return membership.members
      .map(({ nodeId }) => nodeId)
      .filter((nodeId) => nodeId !== self.nodeId && transport.link(nodeId).isConnected)
      .sort((left, right) => Number(right === raft.leaderId) - Number(left === raft.leaderId));
  }

  /** Returns the received snapshot if it is ahead of this node's log. Otherwise declines the snapshot and returns undefined. */
  newerFiles(): IncomingFiles | undefined {
    const incoming = this.#incoming;
    if (incoming === undefined) return undefined;
    // Log entries may have arrived during the snapshot transfer. The snapshot must not discard acknowledged ones.
    const { raft } = this.#consensus;
    const { index, term } = incoming.offer;
    if (index > raft.commitIndex && termAt(raft, index) !== term) return incoming;
    this.#incoming = undefined;
    this.#receiver.decline();
    return undefined;
  }

  /** Tells the members that this node has installed the snapshot that ends at `index`. */
  installed(index: number): void {
    for (const { nodeId } of this.#consensus.membership.members)
      this.#consensus.sendControl(nodeId, { kind: "filesEnded", index, isInstalled: true });
  }

  /** Begins to send a follower a snapshot instead of log entries, if the follower is far behind. */
  offer(to: string, nextIndex: number, entryBytes: number): void {
    if (!this.#gapRepairs.mayOffer(to)) return;
    const offer = this.#sender.offer(to, nextIndex, entryBytes);
    if (offer !== undefined)
      this.#consensus.drive({ kind: "snapshotStarted", to, index: offer.index });
  }

  /** Handles the leader's offer of a snapshot that ends at the log index `index`. */
  offered(from: string, index: number): void {
    this.#receiver.offered(from, index);
  }

  /** Called when a member connects: it may have restarted, or a snapshot offer may have been lost with the old connection. */
  met(nodeId: string): void {
    this.#sender.met(nodeId);
    this.#receiver.met(nodeId);
    this.#gapRepairs.met(nodeId);
  }

  /** Sends the snapshot file pieces that were read from disk and are still unsent. */
  flush(): void {
    this.#sender.flush();
  }

  /** Ends all snapshot transfers to other nodes. */
  close(): void {
    this.#sender.close();
  }

  /** Handles a peer's message with data for a re-sync or repair: a piece of a snapshot file, log entries, or records. */
  take(from: string, peer: Exclude<PeerMessage, { kind: "raft" | "control" }>): void {
    if (peer.kind === "piece") this.#receiver.take(from, peer, peer.bytes);
    else if (peer.kind === "entries") this.repairs.take(from, peer.bytes, peer.entriesStart);
    else {
      this.#records.take(from, peer.repair, peer.floor, peer.kept);
      this.#gapRepairs.take(from, peer.repair, peer);
    }
  }

  /** Handles a peer's control message about a snapshot transfer or a repair of entries or records; ignores all other messages. */
  handle(from: string, message: ControlMessage): void {
    switch (message.kind) {
      case "wantFiles":
        this.#sender.list(from, message.index, message.position);
        break;
      case "listPiece":
        this.#receiver.takeList(from, message);
        break;
      case "wantPiece":
        this.#sender.piece(from, message);
        break;
      case "outlook":
        this.shortage.outlook = message;
        break;
      case "wantEntries":
        this.repairs.serve(from, message.index, message.lastIndex);
        break;
      case "lacksEntries":
        this.repairs.lacks(from);
        break;
      case "wantRecords":
        this.#records.serve(from, message);
        break;
      case "lacksTombstones":
        this.#records.lacksTombstones(from, message.index);
        this.#gapRepairs.refused(from, message);
        break;
      case "lacksRecords":
        this.#gapRepairs.refused(from, message);
        break;
      case "filesEnded":
        this.#sender.ended(from, message);
        this.#consensus.drive(
          message.isInstalled
            ? { kind: "snapshotFinished", to: from, index: message.index }
            : { kind: "snapshotFailed", to: from },
        );
        break;
      default:
        break;
    }
  }

  /** Retries unanswered snapshot transfer and repair requests. Call periodically, with the other background work. */
  tick(): void {
    this.#receiver.tick();
    this.repairs.tick();
    this.gaps.tick();
    this.#gapRepairs.tick();
    this.shortage.tick(this.repairs.lacking);
    // Offered files are not pinned any more once the disk is short.
    if (this.#sender.isBusy) this.#consensus.log.jobs.release();
    for (const { to, index } of this.#sender.unanswered()) this.#offerAgain(to, index);
    for (const to of this.#sender.expired()) this.#consensus.drive({ kind: "snapshotFailed", to });
  }

  /**
   * Repeats a snapshot offer. If the log was compacted past the offered index, ends the transfer instead: a new offer follows.
   */
  #offerAgain(to: string, index: number): void {
    const { raft } = this.#consensus;
    const isAwaited = raft.progress.get(to)?.state === "snapshot";
    const isThere = termAt(raft, index) !== undefined;
    // The open files of a transfer keep their disk space.
    if (!isAwaited || !isThere) this.#sender.end(to);
    if (!isAwaited) return;
    this.#consensus.drive(
      isThere ? { kind: "snapshotStarted", to, index } : { kind: "snapshotFailed", to },
    );
  }
}
