// Remembers the files whose sort or reclaim was discarded because the result took more disk space. Nothing predicts how the
// remaining records will compress, so a file is tried again once clearly more of it is deleted.

import type { LiveSegment } from "../live-segment.ts";
import { deadShareMin, type LiveShares } from "./live-share.ts";
import type { LogParts } from "./rewriter.ts";

/** The discarded rewrites of one log. */
export class Discards {
  readonly #parts: LogParts;
  readonly #shares: LiveShares;
  readonly #separate = new WeakSet<LiveSegment>();

  constructor(parts: LogParts, shares: LiveShares) {
    this.#parts = parts;
    this.#shares = shares;
  }

  /** Notes a discarded rewrite. That of a single file goes into the manifest, so that a restart does not repeat it. */
  note(olds: readonly LiveSegment[]): void {
    for (const old of olds) this.#separate.add(old);
    // Some of several files may shrink, so each gets an attempt of its own.
    if (olds.length > 1) return;
    const { manifest, segments } = this.#parts;
    const discarded: Record<number, number> = {};
    for (const file of segments.all()) {
      const bytes = olds.includes(file)
        ? this.#shares.of(file).keptBytes
        : manifest.current.discarded?.[file.sequence];
      if (bytes !== undefined) discarded[file.sequence] = bytes;
    }
    manifest.change(
      () => ({ discarded }),
      () => undefined,
    );
  }

  /** Whether a file may be rewritten together with others. */
  mayJoin(file: LiveSegment): boolean {
    return !this.#separate.has(file);
  }

  /** Whether a file with `keptBytes` of live records may be sorted or reclaimed. Always true if it has none. */
  mayTry(file: LiveSegment, keptBytes: number = this.#shares.of(file).keptBytes): boolean {
    const { manifest, space, tuning } = this.#parts;
    const triedBytes = manifest.current.discarded?.[file.sequence] ?? Infinity;
    return (
      keptBytes <=
      triedBytes * (1 - Math.min(tuning.retryDeadShareMin, deadShareMin(space, tuning)))
    );
  }
}
