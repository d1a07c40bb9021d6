// Scrubbing: verifies the log's immutable files one after the other in the background, so that damage is found while other nodes still have a copy.

import type { FileError } from "../disk.ts";
import { fileName } from "../format/files.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { DiskJobs } from "./disk-jobs.ts";
import type { ManifestOwner } from "./manifest-owner.ts";

/** Verifies the checksums of one log's immutable files in the background. */
export class Scrubber {
  /** Number of files that the background scrub has verified since startup. */
  count = 0;
  #isBusy = false;
  readonly #segments: SegmentSet;
  readonly #clusterId: string;
  readonly #jobs: DiskJobs;
  readonly #manifest: ManifestOwner;
  readonly #failed: (error: FileError, segment?: LiveSegment) => undefined;

  /** @param options.failed Called when a file is damaged or cannot be read. If no segment is passed, that file is the state snapshot. */
  constructor(options: {
    readonly segments: SegmentSet;
    readonly clusterId: string;
    readonly jobs: DiskJobs;
    readonly manifest: ManifestOwner;
    readonly failed: (error: FileError, segment?: LiveSegment) => undefined;
  }) {
    this.#segments = options.segments;
    this.#clusterId = options.clusterId;
    this.#jobs = options.jobs;
    this.#manifest = options.manifest;
    this.#failed = options.failed;
  }

  /**
   * Verifies the next sealed segment, and after the last of them the full state snapshot. Does nothing while another file is being
   * verified.
   */
  next(): void {
    if (this.#isBusy) return;
    const derived = this.#segments
      .all()
      .filter(({ isDerived, isDamaged }) => isDerived && !isDamaged);
    const segment = derived[this.count % (derived.length + 1)];
    if (segment === undefined) {
      this.base();
      return;
    }
    this.#isBusy = true;
    const { sequence, salt, position: validBytes, previous: chain, chain: end } = segment;
    const file = { sequence, clusterId: this.#clusterId, validBytes };
    const log = { kind: "verify_segment", ...file, salt, chain, lastIndex: end.index } as const;
    const archive = { kind: "verify_archive", ...file } as const;
    this.#jobs.run(segment.kind === "log" ? log : archive, (error) => {
      this.#isBusy = false;
      this.count += 1;
      // The segment may have been replaced while the scrub job verified it.
      if (error === undefined || !this.#segments.all().includes(segment)) return undefined;
      return this.#failed(error, segment);
    });
  }

  /**
   * Verifies the full state snapshot, unless another file is being verified. A damaged snapshot stops the node: no other file contains the
   * state at its index, and it cannot be used to re-sync another node.
   */
  base(): void {
    const { base } = this.#manifest.current;
    if (this.#isBusy) return;
    this.count += 1;
    if (base === null) return;
    this.#isBusy = true;
    this.#jobs.run({ kind: "verify_base", name: fileName(base.sequence, "base") }, (error) => {
      this.#isBusy = false;
      // Ignore a failed verification if a newer state snapshot has replaced the verified one in the meantime.
      if (error === undefined || this.#manifest.current.base !== base) return undefined;
      return this.#failed(error);
    });
  }
}
