// Chooses the files that a purge rewrites. Ordinary reclaiming waits until half of a file is dead. A purge leaves no deleted
// record and no former value of a key in any file up to a log index, also in the active segment. It rewrites each file once at
// most, and none without such bytes.

import type { KeyCompactor } from "../compaction/key-compactor.ts";
import { isReleased, type LogHolds } from "../holds.ts";
import { hasEntries, type LiveSegment } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { Floors } from "./live-size.ts";

/** What a purge must reach. */
export interface PurgeRequest {
  /** An applied entry. */
  readonly index: number;
  /** Whether the log may have changes of keys. No index tells which segments have them, so all become archives. */
  readonly hasKeys: boolean;
  /** The last entry that the caller can spare. Unlike a hold this has no limit, because a purge is never short of space. */
  readonly sparedIndex: () => number;
}

interface PurgeOptions {
  readonly segments: SegmentSet;
  readonly holds: LogHolds;
  readonly keys: Pick<KeyCompactor, "seal">;
  readonly tuning: LogTuning;
}

/** The purge of one log. The reclaimer runs it under its throttle. */
export class Purge {
  readonly #options: PurgeOptions;
  #request: PurgeRequest | undefined;
  #clean = new WeakSet<LiveSegment>();
  /** The file that the purge waits for. Deleted records stay deleted, so it is not examined again. */
  #dirty: LiveSegment | undefined;

  constructor(options: PurgeOptions) {
    this.#options = options;
  }

  get isDone(): boolean {
    return this.#request === undefined;
  }

  /** Begins a purge, in place of one that is running. */
  begin(request: PurgeRequest): void {
    this.#request = request;
    this.#clean = new WeakSet();
  }

  /** Returns the function that notes the archive which a rewrite has made. It counts only for the present request. */
  noting(): (archive: LiveSegment) => void {
    const clean = this.#clean;
    return (archive) => clean.add(archive);
  }

  /** The file to rewrite now, or `base` if the full state snapshot must cover it first. */
  next(floors: Floors, baseIndex: number): LiveSegment | "base" | undefined {
    const { segments, holds, keys } = this.#options;
    if (this.#dirty === undefined || !segments.has(this.#dirty)) this.#dirty = this.#find(floors);
    const file = this.#dirty;
    if (file === undefined) return undefined;
    if (segments.hasActive && file === segments.active) keys.seal();
    if (!file.isDerived || file.isDamaged || file.isRepairing) return undefined;
    holds.wantedIndex = Math.max(holds.wantedIndex, file.chain.index);
    if (file.chain.index > baseIndex) return "base";
    // A purge frees little, so a short disk is no reason to cost a member its entries.
    const index = Math.min(holds.releasedIndex(true), this.#request?.sparedIndex() ?? 0);
    return isReleased(file, index) ? file : undefined;
  }

  /** The oldest file with dead bytes. It looks at a limited number of partitions, and ends the purge after the last file. */
  #find({ floorOf }: Floors): LiveSegment | undefined {
    const request = this.#request;
    if (request === undefined) return undefined;
    let left = this.#options.tuning.rangesPerStepMax;
    for (const file of this.#options.segments.all()) {
      // The first entry of a log has no data, and its segment is never reclaimed.
      const isEmpty = file.chain.index <= 1 || (file.kind === "log" && !hasEntries(file));
      if (isEmpty || file.firstIndex > request.index || this.#clean.has(file)) continue;
      if (left <= 0) return undefined;
      if (request.hasKeys && file.kind === "log") return file;
      for (const { key, firstOffset } of file.index.ranges()) {
        if (firstOffset < floorOf(key)) return file;
        left -= 1;
      }
      this.#clean.add(file);
    }
    this.#request = undefined;
    return undefined;
  }
}
