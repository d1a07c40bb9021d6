// Chooses the scattered segments that become archives, in which each partition's records are together (docs/design/decisions.md). Sorting
// deletes log entries and frees no space, so it waits until no member, bucket or watch can need those entries.

import type { LogHolds } from "../holds.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { LiveSizes } from "./live-size.ts";
import type { LogDependencies, Rewriter } from "./rewriter.ts";

interface SorterOptions extends LogDependencies {
  readonly holds: LogHolds;
  readonly rewriter: Rewriter;
}

/** The sorting of one log. The reclaimer runs it when it has nothing else to do. */
export class Sorter {
  /** The segments that were sorted since startup, and the plain bytes of those that waited at the last check. */
  readonly probe = { segments: 0, scatteredBytes: 0 };
  /** Whether the settings allow it. */
  isOn = false;
  /** The time of the log's clock. */
  logMs: () => number = () => 0;
  readonly #options: SorterOptions;
  readonly #liveSizes: LiveSizes;
  #nextCheckMs = Number.NEGATIVE_INFINITY;

  constructor(options: SorterOptions, liveSizes: LiveSizes) {
    this.#options = options;
    this.#liveSizes = liveSizes;
  }

  /** The segment to sort now, or `base` if the full state snapshot must cover it first. */
  next(nowMs: number): LiveSegment | "base" | undefined {
    const { manifest, rewriter, segments, space, tuning } = this.#options;
    if (nowMs < this.#nextCheckMs) return undefined;
    const scattered = segments.all().filter((file) => this.#isScattered(file));
    this.probe.scatteredBytes = scattered.reduce((sum, { position }) => sum + position, 0);
    const index = this.isOn && !space.isShort && scattered.length > 0 ? this.#freeIndex() : 0;
    const due = scattered.filter(
      (file) => file.chain.index <= index && rewriter.mayRewrite(file, nowMs),
    );
    const { lastIndex: baseIndex = 0, bytes: baseBytes = 0 } = manifest.current.base ?? {};
    const [oldest] = due;
    if (oldest !== undefined && oldest.chain.index <= baseIndex) return oldest;
    this.#nextCheckMs = nowMs + tuning.sortCheckMs;
    return due.reduce((sum, { position }) => sum + position, 0) > baseBytes ? "base" : undefined;
  }

  #isScattered(file: LiveSegment): boolean {
    const { strayChunks } = this.#liveSizes.of(file);
    return (
      file.kind === "log" &&
      strayChunks > 0 &&
      strayChunks * this.#options.tuning.scatteredChunkBytes >= file.position
    );
  }

  /** The last index that no member, bucket or watch needs. Sorting a segment also deletes the entries of all earlier ones. */
  #freeIndex(): number {
    const { holds, segments, tuning } = this.#options;
    const youngMs = this.logMs() - tuning.sortKeysAgeMs;
    const watched = segments
      .all()
      .find(
        ({ hasKeys, chain }) =>
          hasKeys !== false &&
          chain.index > segments.compacted.index &&
          chain.timestampMs > youngMs,
      );
    return Math.min(
      holds.spareIndex(),
      holds.lackedIndex() - 1,
      (watched?.firstIndex ?? Infinity) - 1,
    );
  }
}
