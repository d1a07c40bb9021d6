// Knows whether this node's disk is too small to catch up with its leader, and by how much. Decides when the node gives up its
// own outdated log, because a snapshot fits only in its place, and before that the files that it has set aside.

import { canDropLog, DiskBytes, type Files, type SnapshotManifest } from "../../log/mod.ts";
import { termAt } from "../../raft/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Outlook } from "../peers/peer-codec.ts";

/** The disk space that one follower lacks. */
export class Shortage {
  /** What the leader has last said of its log. */
  outlook: Outlook | undefined;
  /** Set when the node has decided to delete its log. */
  dropsLog = false;
  readonly #consensus: Consensus;
  readonly #files: Files;
  /** The snapshot that did not fit, and since when none has. */
  #refused: { offer: SnapshotManifest; lacking: DiskBytes; sinceMs: number } | undefined;
  /** The end of the durable log, and since when entries have waited there. */
  #stand = { index: 0, sinceMs: 0 };
  #lacking = DiskBytes.NONE;
  /** What `quarantine/` holds, as of the last check while room was needed. */
  quarantinedBytes = 0;
  /** Since when the node has needed room or last looked, and the entry that the others must have. */
  #need: { index: number; sinceMs: number } | undefined;
  /** A failed drop is not repeated, and does not keep the log from being dropped. */
  #setAside: "kept" | "dropping" | "dropped" = "kept";

  constructor(consensus: Consensus, files: Files) {
    this.#files = files;
    this.#consensus = consensus;
  }

  /** What the node lacks to catch up and have its reserve; none unless it is stuck. */
  get lacking(): DiskBytes {
    return this.#lacking;
  }

  /** Whether the node waits for the room for a snapshot, and entries cannot help it. */
  get awaitsSnapshot(): boolean {
    const { raft } = this.#consensus;
    const { index = 0, term } = this.#refused?.offer.compacted ?? {};
    return index > raft.commitIndex && termAt(raft, index) !== term;
  }

  /** Notes that a snapshot does not fit. */
  refused(offer: SnapshotManifest, lacking: DiskBytes): void {
    const atMs = this.#consensus.clock.monotonicMs();
    const sinceMs = (this.awaitsSnapshot ? this.#refused?.sinceMs : undefined) ?? atMs;
    this.#refused = { offer, lacking, sinceMs };
    const isLasting = atMs - sinceMs >= this.#consensus.tuning.offerAgainMs;
    if (isLasting && this.awaitsSnapshot && this.#mayDropLog(offer.index))
      this.dropsLog ||= lacking.isBelow(this.#ownSize());
  }

  /** Notes that a file of a snapshot was stored. */
  progressed(): void {
    this.#refused = undefined;
  }

  /**
   * Whether the node may delete its log. It then has no vote until it has caught up, like a node with a new disk. So a
   * majority without it must be connected, and have committed `index`, which this node lacks.
   */
  #mayDropLog(index: number): boolean {
    return this.#isHeld(index) && !this.#dropSetAside() && canDropLog(this.#files);
  }

  #isHeld(index: number): boolean {
    const { membership, positions, self, transport } = this.#consensus;
    const holders = membership.voters.filter((nodeId) => {
      if (nodeId === self.nodeId) return false;
      const { isConnected, hello } = transport.link(nodeId);
      return isConnected && hello !== undefined && positions.heldBy(hello) >= index;
    });
    return holders.length > membership.voters.length / 2;
  }

  /** Deletes what this node has set aside as a member of its present cluster. Returns whether that is under way. */
  #dropSetAside(): boolean {
    const { log, logger, self } = this.#consensus;
    if (this.#setAside !== "kept") return this.#setAside === "dropping";
    const folder = self.clusterId;
    const bytes = this.#files.quarantinedBytes(folder);
    if (bytes === 0) return false;
    this.#setAside = "dropping";
    log.jobs.run({ kind: "drop_quarantined", folder }, (error) => {
      this.#setAside = "dropped";
      this.quarantinedBytes = this.#files.quarantinedBytes();
      // The freed space gets its time to help, before the log goes too.
      this.#stand.sinceMs = this.#consensus.clock.monotonicMs();
      logger.warn("quarantine_dropped", { folder, bytes, error: error?.message });
      return undefined;
    });
    return true;
  }

  /** Looks at `quarantine/` now and then while room is needed, also only for the reserve. */
  #checkQuarantine(): void {
    const { clock, log, raft, tuning } = this.#consensus;
    if (!this.#lacking.isPositive && !log.isFull) {
      this.#need = undefined;
      return;
    }
    const [need, sinceMs] = [this.#need, clock.monotonicMs()];
    if (need !== undefined && sinceMs - need.sinceMs < tuning.offerAgainMs) return;
    this.#need = { index: Math.max(raft.commitIndex, this.#refused?.offer.index ?? 0), sinceMs };
    this.quarantinedBytes = this.#files.quarantinedBytes();
    if (need !== undefined && need.index > 0 && this.#isHeld(need.index)) this.#dropSetAside();
  }

  /** What dropping the log frees. A new log has an active segment too. */
  #ownSize(): DiskBytes {
    const { log } = this.#consensus;
    const tables = this.#files.list().filter((name) => /\.(index|delta|base)$/.test(name));
    const sizes = tables.map((name) => new DiskBytes(this.#files.size(name) ?? 0));
    return log.syncedIndex === 0
      ? DiskBytes.NONE
      : DiskBytes.sum([log.segments.sums.disk, ...sizes]);
  }

  /** Call periodically. @param forRepair What the repair of a damaged file lacks. */
  tick(forRepair: DiskBytes): void {
    const { log, logger } = this.#consensus;
    const forEntries = this.#forEntries();
    const forSnapshot = this.awaitsSnapshot ? this.#refused?.lacking : undefined;
    const lacking = forSnapshot?.plus(log.space.reserve) ?? forEntries ?? forRepair;
    if (lacking.isPositive && !this.#lacking.isPositive)
      logger.error("disk_too_small", { lacking_bytes: lacking.count });
    this.#lacking = lacking;
    this.#checkQuarantine();
  }

  #forEntries(): DiskBytes | undefined {
    const { clock, log, raft, tuning } = this.#consensus;
    const [nowMs, index] = [clock.monotonicMs(), log.syncedIndex];
    const isWaiting = raft.role !== "leader" && raft.lastIndex > index && log.isFull && log.isIdle;
    if (!isWaiting || index !== this.#stand.index) this.#stand = { index, sinceMs: nowMs };
    if (!isWaiting || nowMs - this.#stand.sinceMs < tuning.offerAgainMs) return undefined;
    const { free, owed, reserve } = log.space;
    const { bytes = 0, index: firstIndex = 1 } = this.outlook ?? {};
    const rest = new DiskBytes(bytes).minus(new DiskBytes(log.segmentBytes));
    // The deletion that has shrunk the leader's log may be among the entries that wait. Its files would fit.
    const isOutgrown =
      firstIndex > 1 && free.isBelow(owed.times(2)) && rest.plus(owed.times(2)).isBelow(free);
    if (isOutgrown && nowMs - this.#stand.sinceMs >= tuning.filesGiveUpMs)
      this.dropsLog ||= this.#mayDropLog(index + 1);
    return DiskBytes.sum([rest.isPositive ? rest : DiskBytes.NONE, owed, reserve]).minus(free);
  }
}
