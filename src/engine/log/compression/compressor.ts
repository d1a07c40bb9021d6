// Decides which plain sealed file is compressed, and when. That changes no position, no index and nothing that the manifest
// lists, so it has a task runner of its own, which gives way to writes unless the disk is short.

import { DiskBytes } from "../disk-bytes.ts";
import { isReleased, type LogHolds } from "../holds.ts";
import { diskBytesOf, type LiveSegment, tailOf } from "../live-segment.ts";
import { NoSpace } from "../maintenance/space.ts";
import { type Task, TaskRunner } from "../maintenance/task-runner.ts";
import type { LogDependencies, Rewriter } from "../reclaim/rewriter.ts";

interface CompressorOptions extends LogDependencies {
  readonly holds: LogHolds;
  readonly rewriter: Rewriter;
  /** Whether so little of a file is live that reclaiming will take it. */
  readonly isSparse: (file: LiveSegment) => boolean;
}

/** Compresses the files of one log in the background. */
export class Compressor {
  /** Counts since startup: files that were compressed, that do not shrink, and runs that an error has ended. */
  readonly probe = { compressed: 0, incompressible: 0, failed: 0 };
  readonly runner: TaskRunner;
  readonly #options: CompressorOptions;
  /** When each file was first seen with its index. */
  readonly #seenMs = new WeakMap<LiveSegment, number>();
  #file: LiveSegment | undefined;
  /** The share of its size that the last file has lost. */
  #saving = 0.5;
  #nowMs: number | undefined;
  #writtenBytes = 0;
  #readBytes = 0;
  #nextCheckMs = Number.NEGATIVE_INFINITY;
  /** Whether the manifest has notes of incompressible files that may not be written yet. */
  #hasNotes = false;

  constructor(options: CompressorOptions) {
    this.#options = options;
    this.runner = new TaskRunner(options.jobs, () => options.space.isShort);
  }

  /** Whether the file that is being compressed has left the log. Its unfinished copy is still on the disk. */
  get hasLostSource(): boolean {
    return (
      this.runner.isBusy && this.#file !== undefined && !this.#options.segments.has(this.#file)
    );
  }

  /** About what the compression of the next file frees; none if no file is due. */
  gain(): DiskBytes {
    const file = this.#next();
    return file === undefined ? DiskBytes.NONE : diskBytesOf(file).times(this.#saving);
  }

  /** Takes the next step, if one is due. @param writtenBytes Bytes appended to the log since it was opened; likewise `readBytes`. */
  step(nowMs: number, writtenBytes: number, readBytes: number, mayBegin: boolean): void {
    const { manifest, tuning } = this.#options;
    const { runner } = this;
    const rate = tuning.compressBytesPerSecond;
    const full = (rate * (nowMs - (this.#nowMs ?? nowMs))) / 1000;
    const load = tuning.compressYieldFactor * (writtenBytes - this.#writtenBytes);
    const isRead = tuning.compressYieldFactor * (readBytes - this.#readBytes) > full;
    [this.#nowMs, this.#writtenBytes, this.#readBytes] = [nowMs, writtenBytes, readBytes];
    // Small writes have few bytes, but each waits for an fsync and for the processor. Keeping up with them is enough.
    const earned =
      load === 0 && !isRead ? full : Math.min(full - load, full * tuning.compressBusyShare + load);
    // Neither an idle period nor a burst of writes counts for long.
    runner.allowance = Math.max(-rate, Math.min(runner.allowance + earned, rate / 4));
    if (this.hasLostSource) runner.cancel();
    runner.continue();
    if (runner.isBusy || !mayBegin || (nowMs < this.#nextCheckMs && !this.#options.space.isShort))
      return;
    this.#file = this.#next();
    if (this.#file !== undefined) runner.begin(this.#compress(this.#file));
    else {
      this.#nextCheckMs = nowMs + tuning.compressCheckMs;
      if (this.#hasNotes) manifest.save(() => undefined);
      this.#hasNotes = false;
    }
  }

  /** The oldest file that is due. */
  #next(): LiveSegment | undefined {
    const { segments, manifest, holds, rewriter, space, tuning, isSparse } = this.#options;
    if (!rewriter.compresses) return undefined;
    const nowMs = this.#nowMs ?? 0;
    const incompressible = new Set(manifest.current.incompressible);
    const waiting = segments
      .all()
      .slice(0, -1)
      .filter((file) => file.isDerived && !file.isCompressed && !incompressible.has(file.sequence))
      .filter((file) => !tailOf(file).isPositive && rewriter.mayRewrite(file, nowMs));
    if (space.isShort) return waiting[0];
    const releasedIndex = holds.releasedIndex();
    return waiting
      .filter((file) => nowMs - this.#seenMs.getOrInsert(file, nowMs) >= tuning.compressAgeMs)
      .find((file) => isReleased(file, releasedIndex) && !isSparse(file));
  }

  *#compress(file: LiveSegment): Task {
    const { rewriter, segments } = this.#options;
    const before = diskBytesOf(file);
    try {
      const size = yield* rewriter.compress(file);
      if (size === undefined) return this.#leave(file);
      if (size.isBelow(before)) this.#saving = 1 - size.shareOf(before);
      this.probe.compressed += 1;
    } catch (error) {
      rewriter.failed(error, [file], this.#nowMs ?? 0);
      if (!(error instanceof NoSpace) && segments.has(file)) this.probe.failed += 1;
    }
  }

  /** Notes in the manifest that a file does not shrink. */
  #leave({ sequence }: LiveSegment): void {
    const { manifest, segments } = this.#options;
    const used = new Set(segments.all().map((file) => file.sequence));
    manifest.note(({ incompressible = [] }) => ({
      incompressible: [...incompressible.filter((noted) => used.has(noted)), sequence],
    }));
    this.#hasNotes = true;
    this.probe.incompressible += 1;
  }
}
