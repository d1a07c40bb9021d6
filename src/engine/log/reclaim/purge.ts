// Chooses the files that a purge rewrites. Ordinary reclaiming waits until half of a file is dead. A purge leaves no deleted
// record and no former value of a key in any file up to a log index, also in the active segment. It rewrites each file once at
// most, and none without such bytes.

import type { KeyCompactor } from "../compaction/key-compactor.ts";
import { type Hold, isReleased, type LogHolds } from "../holds.ts";
import { hasEntries, type LiveSegment } from "../live-segment.ts";
import type { DiskSpace } from "../maintenance/space.ts";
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

/** What holds up a purge or an erasure: a reader of entries, a reader of files, lack of space, a damaged file, or an open transaction. */
export interface Obstacle {
  readonly kind: Hold["holder"] | "backup" | "disk" | "damage" | "transaction";
  readonly nodeId?: string | undefined;
}

interface PurgeOptions {
  readonly segments: SegmentSet;
  readonly holds: LogHolds;
  readonly keys: Pick<KeyCompactor, "seal">;
  readonly space: Pick<DiskSpace, "isShort">;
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

  /** The files that are not known to be clean. */
  get filesLeft(): number {
    return this.#options.segments.all().filter((file) => this.#isOpen(file)).length;
  }

  /** Why the next file cannot be rewritten now. */
  get obstacles(): Obstacle[] {
    const { holds, space } = this.#options;
    const file = this.#dirty;
    // On a short disk, the reclaimer may not come to the purge at all.
    const found: Obstacle[] = space.isShort ? [{ kind: "disk" }] : [];
    if (file === undefined) return found;
    if (file.isDamaged || file.isRepairing) found.push({ kind: "damage" });
    for (const { holder: kind, nodeId, index } of holds.all(true))
      if (kind !== "bucket" && !isReleased(file, index - 1)) found.push({ kind, nodeId });
    const uploaded = Math.min(holds.uploadedIndex(), this.#request?.sparedIndex() ?? Infinity);
    if (!isReleased(file, uploaded)) found.push({ kind: "bucket" });
    return found;
  }

  /** Begins a purge. It includes the one that is running, so that `isDone` holds for both callers. */
  begin(request: PurgeRequest): void {
    const { index = 0, hasKeys = false } = this.#request ?? {};
    this.#request = {
      ...request,
      index: Math.max(index, request.index),
      hasKeys: hasKeys || request.hasKeys,
    };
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

  /** Whether a file is part of the purge, and not known to be clean. */
  #isOpen(file: LiveSegment): boolean {
    // The first entry of a log has no data, and its segment is never reclaimed.
    const isEmpty = file.chain.index <= 1 || (file.kind === "log" && !hasEntries(file));
    return !isEmpty && file.firstIndex <= (this.#request?.index ?? -1) && !this.#clean.has(file);
  }

  /** The oldest file with dead bytes. It looks at a limited number of partitions, and ends the purge after the last file. */
  #find({ floorOf }: Floors): LiveSegment | undefined {
    const request = this.#request;
    if (request === undefined) return undefined;
    let left = this.#options.tuning.rangesPerStepMax;
    for (const file of this.#options.segments.all()) {
      if (!this.#isOpen(file)) continue;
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
