// Decides which sealed segment or archive is compressed, and when. One file at a time, in small jobs. Compression changes no
// position, no index and nothing that the manifest lists, so other work need not wait for it: a run whose file is
// reclaimed or damaged meanwhile is given up.

import type { Files } from "../disk.ts";
import { blockCount, tableBytes } from "../format/compressed.ts";
import { writeFailed } from "../format/damage.ts";
import { COMPRESSED_FORMAT } from "../format/files.ts";
import { encodeChecked, META_FILE, type Meta } from "../format/metadata.ts";
import { isReleased, type LogHolds } from "../holds.ts";
import type { BlockRow, DiskJob, JobResult } from "../jobs.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { DiskJobs } from "../upkeep/disk-jobs.ts";
import type { ManifestOwner } from "../upkeep/manifest-owner.ts";
import { verifyJobOf } from "../upkeep/scrubber.ts";
import { COMPRESS_FILE } from "./compress-jobs.ts";
import { PlainFiles } from "./plain-files.ts";

/** The errors of a job after which the node goes on. */
const SURVIVED: readonly string[] = ["no_space", "damaged", "not_found"];

/** What the compressor needs from the log. */
interface CompressorOptions {
  readonly segments: SegmentSet;
  readonly files: Files;
  readonly jobs: DiskJobs;
  readonly manifest: ManifestOwner;
  readonly holds: LogHolds;
  readonly meta: Meta;
  readonly segmentBytes: number;
  readonly tuning: LogTuning;
  /** Whether so little of a file is live that reclaiming will take it. */
  readonly isSparse: (file: LiveSegment) => boolean;
  readonly onDamage: (file: LiveSegment, message: string) => void;
  readonly onCompressed: (file: LiveSegment) => void;
}

/** The inputs for one step. */
interface CompressView {
  readonly nowMs: number;
  readonly freeBytes: number;
  readonly isShort: boolean;
  /** Bytes appended to the log since it was opened. */
  readonly writtenBytes: number;
}

/** The jobs of one run. Each gets the result of the one before. */
type Steps = Generator<DiskJob, void, JobResult | undefined>;

/** The compression of one file. */
interface Run {
  readonly file: LiveSegment;
  readonly steps: Steps;
  readonly isUrgent: boolean;
  result: JobResult | undefined;
}

/** Compresses the files of one log in the background. */
export class Compressor {
  /** Counts since startup: files that were compressed, that do not shrink, and runs that an error has ended. */
  readonly probe = { compressed: 0, incompressible: 0, failed: 0 };
  readonly #options: CompressorOptions;
  /** When each file was first seen with its index. */
  readonly #seenMs = new WeakMap<LiveSegment, number>();
  /** The version that `meta.json` has, or is about to get. */
  #format: number;
  #isFormatSaved: boolean;
  #run: Run | undefined;
  #isBusy = false;
  #view: CompressView | undefined;
  #allowance = 0;
  #notBeforeMs = Number.NEGATIVE_INFINITY;
  /** Whether the manifest has notes of incompressible files that may not be written yet. */
  #hasNotes = false;

  constructor(options: CompressorOptions) {
    this.#options = options;
    this.#format = options.meta.format;
    this.#isFormatSaved = this.#format >= COMPRESSED_FORMAT;
    const files = PlainFiles.of(options.files);
    for (const file of options.segments.all()) {
      const bytes = files.compressedBytes(nameOf(file));
      if (bytes !== undefined) options.segments.noteCompressed(file, bytes);
    }
  }

  /** Whether plain archives pile up. Work that turns compressed files into plain archives must wait, or it could fill the disk. */
  get isBehind(): boolean {
    return this.#run?.isUrgent === true;
  }

  /** The content for `meta.json`, whose version must not fall once a file may be compressed. */
  stamped(meta: Meta): Meta {
    return { ...meta, format: Math.max(meta.format, this.#format) };
  }

  /** Takes the next step, if one is due. */
  step(view: CompressView): void {
    const rate = this.#options.tuning.compressBytesPerSecond;
    const earned = this.#earned(this.#view ?? view, view);
    this.#view = view;
    // Neither an idle period nor a burst of writes counts for long.
    this.#allowance = Math.max(-rate, Math.min(this.#allowance + earned, rate / 4));
    if (view.nowMs >= this.#notBeforeMs && !this.#isBusy && !this.isBehind) this.#look(view);
    this.#continue();
  }

  /** The plain bytes that may be compressed for the time between two steps. */
  #earned(before: CompressView, view: CompressView): number {
    const { compressBytesPerSecond, compressYieldFactor, compressBusyShare } = this.#options.tuning;
    const full = (compressBytesPerSecond * (view.nowMs - before.nowMs)) / 1000;
    const load = compressYieldFactor * (view.writtenBytes - before.writtenBytes);
    if (load === 0 || this.isBehind) return full;
    // Small writes have few bytes, but each waits for an fsync and for the processor. Keeping up with them is enough.
    return Math.min(full - load, view.isShort ? full : full * compressBusyShare + load);
  }

  /** Chooses the next file: the oldest one that is due, or an archive if too many of them wait. */
  #look({ nowMs, isShort }: CompressView): void {
    const { segments, manifest, holds, tuning, isSparse } = this.#options;
    const incompressible = new Set(manifest.current.incompressible);
    const waiting = segments
      .all()
      .slice(0, -1)
      .filter((file) => file.compressedBytes === undefined && !incompressible.has(file.sequence))
      .filter((file) => file.isDerived && this.#isUsable(file) && !isSparse(file));
    for (const file of waiting) if (!this.#seenMs.has(file)) this.#seenMs.set(file, nowMs);
    const archives = waiting.filter(({ kind }) => kind === "archive");
    const archiveBytes = archives.reduce((sum, { position }) => sum + position, 0);
    const isUrgent = archiveBytes > tuning.compressBacklogBytes;
    const releasedIndex = holds.releasedIndex();
    const isDue = (file: LiveSegment): boolean =>
      (isShort || nowMs - (this.#seenMs.get(file) ?? nowMs) >= tuning.compressAgeMs) &&
      isReleased(file, releasedIndex);
    this.#notBeforeMs = nowMs + tuning.compressLookMs;
    // Under heavy writes a run stands still, and an urgent one must not wait for it.
    if (this.#run !== undefined && !isUrgent) return;
    const file = isUrgent ? archives[0] : waiting.find(isDue);
    if (file !== undefined)
      this.#run = { file, steps: this.#stepsOf(file), isUrgent, result: undefined };
    else if (this.#hasNotes) {
      this.#hasNotes = false;
      manifest.save(() => undefined);
    }
  }

  #isUsable(file: LiveSegment): boolean {
    const { incoming } = this.#options.manifest.current;
    return !file.isDamaged && !file.isRepairing && !incoming.includes(file.sequence);
  }

  #continue(): void {
    const { jobs, segments, onDamage } = this.#options;
    const run = this.#run;
    if (run === undefined || this.#isBusy || jobs.isEnding) return;
    const { file } = run;
    if (!segments.has(file) || !this.#isUsable(file)) {
      this.#end();
      return;
    }
    if (this.#allowance <= 0) return;
    const next = run.steps.next(run.result);
    if (next.done === true) {
      this.#end();
      return;
    }
    const job = next.value;
    this.#isBusy = true;
    jobs.run(job, (error, result) => {
      this.#isBusy = false;
      run.result = result;
      if (error === undefined) {
        if (job.kind === "finish_blocks") this.#compressed(file, job.position + tableBytes(job));
        else this.#continue();
        return undefined;
      }
      if (!SURVIVED.includes(error.kind)) throw writeFailed("Cannot compress a file", error);
      this.#rest();
      this.#end();
      if (!segments.has(file) || !this.#isUsable(file)) return undefined;
      this.probe.failed += 1;
      if (error.kind !== "no_space" && error.message.includes(nameOf(file)))
        onDamage(file, error.message);
      return undefined;
    });
  }

  *#stepsOf(file: LiveSegment): Steps {
    const { files, meta, segmentBytes, tuning } = this.#options;
    const name = nameOf(file);
    const plainBytes = Math.max(file.position, files.size(name) ?? 0);
    const source = { name, plainBytes, blockBytes: tuning.compressBlockBytes };
    const bytesMax = plainBytes * tuning.compressShareMax;
    this.#allowance -= tuning.compressPieceBytes / 4;
    const estimate = (yield { kind: "sample_blocks", ...source })?.estimatedBytes ?? plainBytes;
    if (estimate > bytesMax) return this.#leave(file);
    // Leave room for the next segment.
    if ((this.#view?.freeBytes ?? 0) < estimate + segmentBytes) return this.#rest();
    const count = blockCount(source);
    const rows: BlockRow[] = [];
    let position = tableBytes(source);
    while (rows.length < count) {
      const from = rows.length;
      const to = Math.min(count, from + Math.ceil(tuning.compressPieceBytes / source.blockBytes));
      this.#allowance -= (to - from) * source.blockBytes;
      const result = yield { kind: "compress_blocks", ...source, from, to, position };
      for (const row of result?.rows ?? []) {
        rows.push(row);
        position += row.bytes;
      }
      if (position > bytesMax) return this.#leave(file);
    }
    // The file is in the page cache by now, so this job is short.
    yield verifyJobOf(file, meta.clusterId);
    if (!this.#isFormatSaved) {
      this.#format = COMPRESSED_FORMAT;
      yield { kind: "replace_file", name: META_FILE, bytes: encodeChecked(this.stamped(meta)) };
      this.#isFormatSaved = true;
    }
    yield { kind: "finish_blocks", ...source, rows, position };
  }

  #compressed(file: LiveSegment, bytes: number): void {
    this.#run = undefined;
    this.#notBeforeMs = Number.NEGATIVE_INFINITY;
    this.probe.compressed += 1;
    this.#options.segments.noteCompressed(file, bytes);
    this.#options.onCompressed(file);
  }

  /** Notes in the manifest that a file does not shrink. */
  #leave({ sequence }: LiveSegment): void {
    const { manifest, segments } = this.#options;
    const used = new Set(segments.all().map((file) => file.sequence));
    manifest.note(({ incompressible = [] }) => ({
      incompressible: [...incompressible.filter((noted) => used.has(noted)), sequence],
    }));
    this.#hasNotes = true;
    this.#notBeforeMs = Number.NEGATIVE_INFINITY;
    this.probe.incompressible += 1;
  }

  #rest(): void {
    this.#notBeforeMs = (this.#view?.nowMs ?? 0) + this.#options.tuning.reclaimAgainMs;
  }

  /** Ends a run that has not replaced its file. */
  #end(): void {
    this.#run = undefined;
    this.#options.jobs.removeFiles([COMPRESS_FILE]);
  }
}
