// Scrubbing: verifies the log's immutable files one after the other in the background, so that damage is found while other nodes still have a copy.

import type { FileError } from "../disk.ts";
import { fileName } from "../format/files.ts";
import type { DiskJob } from "../jobs.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { DiskJobs } from "./disk-jobs.ts";
import type { ManifestOwner } from "./manifest-owner.ts";

/** Verifies the checksums of one log's immutable files in the background. */
export class Scrubber {
  /** Number of files that the background scrub has verified since startup. */
  count = 0;
  #isBusy = false;
  /** Names of the files that are verified before any other. */
  readonly #suspects = new Set<string>();
  #isVerifyingSuspect = false;
  readonly #segments: SegmentSet;
  readonly #clusterId: string;
  readonly #jobs: DiskJobs;
  readonly #manifest: ManifestOwner;
  readonly #onFile: (segment: LiveSegment, error?: FileError) => void;
  readonly #onBase: (error?: FileError) => void;

  constructor(options: {
    readonly segments: SegmentSet;
    readonly clusterId: string;
    readonly jobs: DiskJobs;
    readonly manifest: ManifestOwner;
    /** Called when a segment or archive has been read, with the error if that failed. */
    readonly onFile: (segment: LiveSegment, error?: FileError) => void;
    /** Called when the base has been read, with the error if that failed. */
    readonly onBase: (error?: FileError) => void;
  }) {
    this.#segments = options.segments;
    this.#clusterId = options.clusterId;
    this.#jobs = options.jobs;
    this.#manifest = options.manifest;
    this.#onFile = options.onFile;
    this.#onBase = options.onBase;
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
    this.#verify(segment, () => {
      this.count += 1;
    });
  }

  /** Verifies the named files as soon as possible, one after the other. Ignores those that the log does not use. */
  suspect(names: readonly string[]): void {
    for (const name of names) this.#suspects.add(name);
    for (const name of this.#suspects) {
      if (this.#isBusy || this.#jobs.isEnding) return;
      this.#suspects.delete(name);
      const segment = this.#segments.all().find((live) => nameOf(live) === name);
      if (name === this.#baseName) this.#verifySuspect(undefined);
      else if (segment?.isDerived === true && !segment.isDamaged) this.#verifySuspect(segment);
    }
  }

  /** Whether a file that was named to `suspect` still awaits its result. */
  get hasSuspects(): boolean {
    return this.#isVerifyingSuspect || this.#suspects.size > 0;
  }

  #verifySuspect(segment: LiveSegment | undefined): void {
    this.#isVerifyingSuspect = true;
    this.#verify(segment, () => {
      this.#isVerifyingSuspect = false;
    });
  }

  get #baseName(): string | undefined {
    const { base } = this.#manifest.current;
    return base === null ? undefined : fileName(base.sequence, "base");
  }

  /** Verifies a segment or archive, or else the full state snapshot. */
  #verify(segment: LiveSegment | undefined, then: () => void): void {
    const name = segment === undefined ? this.#baseName : nameOf(segment);
    if (name === undefined) {
      then();
      return;
    }
    this.#isBusy = true;
    const job =
      segment === undefined
        ? { kind: "verify_base" as const, name, clusterId: this.#clusterId }
        : verifyJobOf(segment, this.#clusterId);
    this.#jobs.run(job, (error) => {
      this.#isBusy = false;
      then();
      // The file may have been replaced while the job verified it.
      const isUsed = segment === undefined ? name === this.#baseName : this.#segments.has(segment);
      if (isUsed && segment === undefined) this.#onBase(error);
      else if (isUsed && segment !== undefined) this.#onFile(segment, error);
      this.suspect([]);
      return undefined;
    });
  }
}

/** The job that verifies a sealed segment or an archive. */
export function verifyJobOf(segment: LiveSegment, clusterId: string): DiskJob {
  const { sequence, salt, position: validBytes, previous: chain, chain: end } = segment;
  const file = { sequence, clusterId, validBytes };
  return segment.kind === "log"
    ? { kind: "verify_segment", ...file, salt, chain, lastIndex: end.index }
    : { kind: "verify_archive", ...file };
}
