// Keeps deleted data out of new checkpoints. A checkpoint copies whole files, so once in each period the leader purges them
// first. It also notes the start offsets of that moment: packs lose their deleted records by these, so each changes once in a
// period at most.

import { type BackupTerm, intervalsOf } from "./backup-term.ts";
import type { Done, Erased } from "./catalog.ts";
import { changeClaims } from "./claims.ts";
import type { Shipper } from "./shipper.ts";

/** A checkpoint waits for a purge for one of this many shares of the period. */
const PATIENCE_SHARES = 8;

/** The purges of one term. */
export class Erasure {
  readonly #term: BackupTerm;
  readonly #shipper: Shipper;
  #erased: Erased;
  /** The log indexes up to which the newest purge of this term goes, and the last complete one went. */
  #begunIndex = 0;
  #completeIndex = 0;
  /** The contents of the newest checkpoint of this term. */
  #stored = "";

  constructor(term: BackupTerm, shipper: Shipper, newest: Done | undefined) {
    this.#term = term;
    this.#shipper = shipper;
    const { atMs, topics } = newest?.erased ?? { atMs: newest?.takenMs ?? Infinity, topics: [] };
    // The time of an earlier leader can be ahead, if none of its entries has carried that time into the log.
    this.#erased = { atMs: Math.min(atMs, term.deps.replica.time.now()), topics };
  }

  /** A purge may end after its checkpoint has stopped waiting. */
  get #purgedIndex(): number {
    if (this.#term.deps.replica.log.purge.isDone) this.#completeIndex = this.#begunIndex;
    return this.#completeIndex;
  }

  /** Whether the period is over, and something may have been deleted in it. */
  get isDue(): boolean {
    const { deps } = this.#term;
    const { replica } = deps;
    if (replica.time.now() - this.#erased.atMs < intervalsOf(deps).checkpointMs) return false;
    return replica.appliedIndex > this.#purgedIndex || this.hasUnstoredChanges;
  }

  /** Whether the node has other entries, files or start offsets than the newest checkpoint. */
  get hasUnstoredChanges(): boolean {
    return this.#contents() !== this.#stored;
  }

  /**
   * Purges the files before a checkpoint, if that is due. A new leader's files may have what its predecessor had purged.
   * @param isUrgent Whether the checkpoint cannot wait. The purge then goes on in the background.
   */
  async prepare(isUrgent: () => boolean): Promise<void> {
    const term = this.#term;
    const { replica, logger, tuning } = term.deps;
    if (isUrgent() || (this.#purgedIndex > 0 && !this.isDue)) return;
    const { appliedIndex: index, kv, log, state } = replica;
    const topics = state.packs
      .topicIds()
      .flatMap((id) => state.byId(id) ?? [])
      .filter(({ packedEnd, startOffset }) => packedEnd.some(Boolean) && startOffset.some(Boolean))
      .map(({ id, startOffset }) => ({ topicId: id, startOffsets: Array.from(startOffset) }));
    const erased = { atMs: replica.time.now(), topics };
    const patienceMs = intervalsOf(term.deps).checkpointMs / PATIENCE_SHARES;
    const untilMs = term.nowMs + Math.max(patienceMs, tuning.purgeWaitMsMin);
    // A purge that outlasts the period goes on. Begun anew for the entry of each checkpoint, it would never end.
    if (index > this.#begunIndex) {
      this.#begunIndex = index;
      log.purge.begin({
        index,
        hasKeys: kv.lastNamespaceId > 0,
        // The purge can outlast the term, whose shipper then stands still.
        sparedIndex: () => (term.isOver ? log.holds.uploadedIndex() : this.#shipper.shipped),
      });
    }
    if (index > this.#purgedIndex)
      await term.until(() => log.purge.isDone || isUrgent() || term.nowMs >= untilMs);
    if (this.#purgedIndex < index) {
      if (isUrgent()) return;
      logger.warn("erasure_delayed", { holders: holdersOf(term) });
    }
    if (JSON.stringify(topics) !== JSON.stringify(this.#erased.topics)) this.#stored = "";
    this.#erased = erased;
  }

  /** Writes an entry that changes nothing. */
  async advanceIndex(): Promise<void> {
    const { replica } = this.#term.deps;
    await changeClaims(this.#term, () => ({}));
    // That entry alone needs no purge, or an idle cluster would never come to rest.
    if (replica.appliedIndex === this.#begunIndex + 1) this.#begunIndex += 1;
  }

  /** Returns the field for a checkpoint that begins now, and the function to call when it is complete. */
  note(): { readonly erased: Erased; readonly onStored: () => void } {
    const contents = this.#contents();
    const onStored = (): void => {
      this.#stored = contents;
    };
    return { erased: this.#erased, onStored };
  }

  #contents(): string {
    const { appliedIndex, log } = this.#term.deps.replica;
    return `${appliedIndex} ${log.counts.reclaimRuns}`;
  }
}

const holdersOf = ({ deps }: BackupTerm): string =>
  Array.from(deps.replica.log.holds.all(), ({ holder, nodeId }) => nodeId ?? holder).join();
