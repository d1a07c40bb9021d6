// The register of holds on the log. Readers of entries say here which ones they still need. Everything that removes or rewrites
// a segment asks here first, because the entries up to the end of that segment are then gone.

import { hasEntries, type LiveSegment } from "./live-segment.ts";
import type { SegmentSet } from "./segment-set.ts";
import type { LogTuning } from "./tuning.ts";

/** One reader's need. */
export interface Hold {
  readonly holder: "follower" | "transfer" | "bucket" | "watch";
  /** The first entry that the reader needs. 0 if it does not know yet: it then holds as much as the limit allows. */
  readonly index: number;
  /** The member, for a follower or a transfer. */
  readonly nodeId?: string;
  /**
   * Only sorting waits for such a hold. Every member has one besides its ordinary hold, and so has
   * a bucket of which the leader says nothing.
   */
  readonly isExpired?: boolean;
}

/** A hold that counts, with the size of the log from its entry on. */
export interface HeldBytes extends Hold {
  readonly bytes: number;
}

/** The holds on one log. */
export class LogHolds {
  /** Compaction waits for the entries up to this index. A reader that reads in its own time should read them now. */
  wantedIndex = 0;
  readonly #sources = new Set<() => Iterable<Hold>>();
  readonly #segments: SegmentSet;
  readonly #tuning: LogTuning;
  readonly #isShort: () => boolean;

  /** @param isShort Whether disk space is short. No hold counts then: a node that takes no writes is worse than a re-sync. */
  constructor(segments: SegmentSet, tuning: LogTuning, isShort: () => boolean) {
    this.#segments = segments;
    this.#tuning = tuning;
    this.#isShort = isShort;
  }

  /** Registers a function that returns present holds, for as long as the log is open. */
  add(source: () => Iterable<Hold>): void {
    this.#sources.add(source);
  }

  /** The holds that count: their entries exist, and are within the limit. @param isPatient Also on a short disk. */
  *all(isPatient = false): Generator<HeldBytes> {
    if (!isPatient && this.#isShort()) return;
    const segments = this.#segments;
    const { holdBytesMax } = this.#tuning;
    if (holdBytesMax === 0) return;
    for (const source of this.#sources)
      for (const hold of source()) {
        if (hold.isExpired === true) continue;
        const index = hold.index || this.#oldestWithin(holdBytesMax);
        if (index <= segments.compacted.index) continue;
        const bytes = segments.bytesBehind(index - 1);
        // A member that loses its entries needs a copy of all files, so it may hold as much as that copy would add.
        const olderBytes = hold.nodeId === undefined ? 0 : segments.bytesAfter(0) - bytes;
        if (bytes <= Math.max(holdBytesMax, olderBytes)) yield { ...hold, index, bytes };
      }
  }

  /** The last entry that no reader needs; `Infinity` without holds. */
  releasedIndex(isPatient = false): number {
    let first = Infinity;
    for (const { index } of this.all(isPatient)) first = Math.min(first, index);
    return first - 1;
  }

  /**
   * The first entry that a reader may lack and can still get, without any limit of time or size; `Infinity` if there is none.
   * A reader can be further than this node has heard, so one that seems to be behind the log still counts.
   */
  lackedIndex(): number {
    const oldest = this.#segments.compacted.index + 1;
    let first = Infinity;
    for (const source of this.#sources)
      for (const { index } of source()) first = Math.min(first, Math.max(index, oldest));
    return first;
  }

  /** The last entry that the bucket does not wait for, without a limit of size; `Infinity` if it waits for none. */
  uploadedIndex(): number {
    const { compacted } = this.#segments;
    let first = Infinity;
    for (const source of this.#sources)
      for (const { holder, index, isExpired } of source()) {
        const needed = index || compacted.index + 1;
        if (holder === "bucket" && isExpired !== true && needed > compacted.index)
          first = Math.min(first, needed);
      }
    return first - 1;
  }

  /** Like `releasedIndex`, but the newest full segments stay too, for readers that have not said anything. */
  spareIndex(): number {
    const { segmentsKept } = this.#tuning;
    const full = this.#segments
      .all()
      .filter((file) => file.isDerived && file.kind === "log" && hasEntries(file));
    const firstKept = segmentsKept === 0 ? undefined : full.slice(-segmentsKept)[0];
    return Math.min(this.releasedIndex(), (firstKept?.firstIndex ?? Infinity) - 1);
  }

  /** The first entry of the oldest segment from which the log has at most `bytesMax` bytes. */
  #oldestWithin(bytesMax: number): number {
    const { compacted } = this.#segments;
    let index = Infinity;
    let left = bytesMax;
    for (const file of this.#segments.all().toReversed()) {
      left -= file.position;
      if (left < 0 || file.firstIndex <= compacted.index) break;
      index = file.firstIndex;
    }
    return index;
  }
}

/** Whether a file may go while the entries after `index` stay. An archive has no entries. */
export const isReleased = (file: LiveSegment, index: number): boolean =>
  file.kind === "archive" || file.chain.index <= index;
