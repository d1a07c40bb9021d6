// Knows whether this node's disk is too small to catch up with its leader, and by how much. Decides when the node gives up its
// own outdated log, because a snapshot fits only in its place.

import { canDropLog, DiskBytes, type Files, type OfferedFiles } from "../../log/mod.ts";
import { termAt } from "../../raft/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Outlook } from "../peer-codec.ts";

/** The disk space that one follower lacks. */
export class Shortage {
  /** A leader of 0.4.0 sends none. */
  outlook: Outlook | undefined;
  /** Set when the node has decided to delete its log. */
  dropsLog = false;
  readonly #consensus: Consensus;
  readonly #files: Files;
  /** The snapshot that did not fit, and since when none has. */
  #refused: { offer: OfferedFiles; lacking: DiskBytes; sinceMs: number } | undefined;
  /** The end of the durable log, and since when entries have waited there. */
  #stand = { index: 0, sinceMs: 0 };
  #lacking = DiskBytes.NONE;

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
  refused(offer: OfferedFiles, lacking: DiskBytes): void {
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
    const { membership, positions, self, transport } = this.#consensus;
    if (!canDropLog(this.#files)) return false;
    const holders = membership.voters.filter((nodeId) => {
      if (nodeId === self.nodeId) return false;
      const { isConnected, hello } = transport.link(nodeId);
      return isConnected && hello !== undefined && positions.heldBy(hello) >= index;
    });
    return holders.length > membership.voters.length / 2;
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
