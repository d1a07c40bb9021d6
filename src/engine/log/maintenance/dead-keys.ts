// Frees the space of deleted keys on a full disk. Their values stay in the base until a merge has seen the deletions, and a merge
// sees only sealed segments. A full disk takes too few writes to ever fill the active one.

import type { LiveSegment } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { ManifestOwner } from "./manifest-owner.ts";
import type { DiskSpace } from "./space.ts";

interface DeadKeysOptions {
  readonly segments: SegmentSet;
  readonly manifest: ManifestOwner;
  readonly space: DiskSpace;
  readonly segmentBytes: number;
  readonly tuning: LogTuning;
}

/** Asks for a base without the deleted keys. Each deletion counts once, so a merge that frees nothing is not repeated. */
export class DeadKeys {
  readonly #options: DeadKeysOptions;
  /** The entry that the base should cover, and the dead bytes up to it. */
  #asked = { index: 0, deadBytes: 0 };

  constructor(options: DeadKeysOptions) {
    this.#options = options;
  }

  /** The segment with the last deletion, until the base covers it. */
  get segment(): LiveSegment | undefined {
    const { manifest, segments } = this.#options;
    const { index } = this.#asked;
    if (index <= (manifest.current.base?.lastIndex ?? 0)) return undefined;
    return segments.all().find(({ chain }) => chain.index >= index);
  }

  /** Whether only the merge is left to do. */
  get wantsBase(): boolean {
    return this.segment?.isDerived === true;
  }

  /** @param deadBytes The size of all values and tombstones that the entries up to `index` have removed. It only grows. */
  note(index: number, deadBytes: number): void {
    const { manifest, segmentBytes, space, tuning } = this.#options;
    if (!space.isFull || this.segment?.isDerived === false) return;
    // It costs a new segment and a new base.
    const costBytes = segmentBytes + (manifest.current.base?.bytes ?? 0);
    if (deadBytes - this.#asked.deadBytes >= costBytes * tuning.fullDeadShareMin)
      this.#asked = { index, deadBytes };
  }
}
