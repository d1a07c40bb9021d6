// The one rule for indexes and deltas: they are a cache. Whoever cannot use one, be it the start, a read, a merge or the scrub,
// names its segment here. A job then verifies both files, and derives an unusable one again. If the source turns out to be
// damaged, the file stays as it is, and the source is reported.

import { FatalError } from "../../../base/lib/fatal.ts";
import type { FileError } from "../disk.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { fileName } from "../format/files.ts";
import { IndexFile } from "../format/index-file.ts";
import type { DeriveJob, Rederived, RederiveJob } from "../jobs.ts";
import { isPlaceholder } from "../legacy.ts";
import { type LiveSegment, sealedOf } from "../live-segment.ts";
import type { LogDependencies } from "../reclaim/rewriter.ts";
import type { Report } from "../recovery/files.ts";

interface DerivedFilesOptions extends Omit<LogDependencies, "onDamage"> {
  /** Returns whether the file is being repaired. */
  readonly onDamage: (file: LiveSegment, message: string) => boolean;
  readonly report: Report;
  readonly deriveJobOf: (file: LiveSegment) => DeriveJob;
}

/** Verifies and rebuilds the derived files of one log, for one segment or archive at a time. */
export class DerivedFiles {
  /** Number of files that were rebuilt since the start. */
  rebuilt = 0;
  readonly #options: DerivedFilesOptions;
  /** The files that wait for a job, each with the time from which it may run. */
  readonly #suspects = new Map<LiveSegment, number>();
  #running: LiveSegment | undefined;
  #nowMs = 0;

  constructor(options: DerivedFilesOptions) {
    this.#options = options;
    // The start has built these indexes in memory, because it could not use their files.
    for (const file of options.segments.all())
      if (file.isDerived && !(file.index instanceof IndexFile)) this.suspect(file);
    options.indexes.onLost = (sequence) => {
      const file = options.segments.all().find((one) => one.sequence === sequence);
      if (file !== undefined) this.suspect(file);
    };
  }

  /** Has the derived files of a segment or archive verified soon. */
  suspect(file: LiveSegment): void {
    this.#suspects.getOrInsert(file, Number.NEGATIVE_INFINITY);
  }

  /** Whether a merge may read the delta of a segment. */
  hasDelta(file: LiveSegment): boolean {
    const isSuspect = this.#suspects.has(file) || this.#running === file;
    return file.isDerived && file.isDeltaLost !== true && !isSuspect;
  }

  /** Starts the next job, if one is due. */
  step(nowMs: number): void {
    const { jobs, segments } = this.#options;
    this.#nowMs = nowMs;
    for (const [file, dueMs] of this.#suspects) {
      if (this.#running !== undefined || jobs.isEnding) return;
      if (dueMs > nowMs) continue;
      this.#suspects.delete(file);
      // The files of a listed segment are removed only by a later job of the same queue.
      if (segments.has(file)) this.#run(file);
    }
  }

  #run(file: LiveSegment): void {
    const { jobs, segments } = this.#options;
    this.#running = file;
    jobs.run(this.#jobOf(file), (error, result) => {
      this.#running = undefined;
      if (segments.has(file) && error !== undefined) this.#failed(file, error);
      if (segments.has(file) && result?.rederived) this.#take(file, result.rederived);
      this.step(this.#nowMs);
      return undefined;
    });
  }

  #jobOf(file: LiveSegment): RederiveJob {
    return {
      ...this.#options.deriveJobOf(file),
      kind: "rederive",
      sourceKind: file.kind,
      entryBytes: this.#options.tuning.archiveEntryBytes,
      checksum: file.index instanceof IndexFile ? file.index.checksum : undefined,
      hasDelta: this.#needsDelta(file),
      isPlaceholder: file.kind === "log" && isPlaceholder(this.#options.files, sealedOf(file)),
    };
  }

  #needsDelta({ kind, chain }: LiveSegment): boolean {
    return kind === "log" && chain.index > (this.#options.manifest.current.base?.lastIndex ?? 0);
  }

  #take(file: LiveSegment, { unusable, index, sourceDamage }: Rederived): void {
    const { files, indexes, onDamage, report } = this.#options;
    const { sequence } = file;
    const isReported = !(file.index instanceof IndexFile);
    if (index !== undefined) file.index = indexes.open(index);
    if (sourceDamage === undefined) {
      for (const kind of unusable)
        if (kind === "delta" || !isReported)
          report(`${kind}_rebuilt`, { segment: sequence, file: fileName(sequence, kind) });
      this.rebuilt += unusable.length;
      if (unusable.includes("delta"))
        file.deltaBytes = files.size(fileName(sequence, "delta")) ?? 0;
      return;
    }
    for (const kind of unusable)
      report("rebuild_failed", { file: fileName(sequence, kind), message: sourceDamage });
    file.isDeltaLost = unusable.includes("delta") && this.#needsDelta(file);
    // No start could restore the state, so a node without peers must not acknowledge further writes.
    if (!onDamage(file, sourceDamage) && file.isDeltaLost)
      throw new FatalError("log_corrupt", sourceDamage);
  }

  /** The node goes on without the file, and tries again. */
  #failed(file: LiveSegment, { kind, message }: FileError): void {
    const { report, space, tuning } = this.#options;
    // Nothing is reclaimed without a merge, which needs the delta.
    if (kind === "no_space" && this.#needsDelta(file)) space.claim(new DiskBytes(file.deltaBytes));
    report("rebuild_failed", { segment: file.sequence, message });
    this.#suspects.set(file, this.#nowMs + Math.max(1, tuning.reclaimAgainMs));
  }
}
