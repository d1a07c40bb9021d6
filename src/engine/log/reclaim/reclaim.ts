// Chooses the files and records for the rewriter. Files without live records are removed, and files
// with few are rewritten. When there are none, segments are sorted. One task runs at a time, in
// small steps, so that an fsync of the log waits for one step at most. A file is changed only if
// the full state snapshot covers it and `LogHolds` does not retain it.
//
// `step` first adds to the throttle's budget, and continues the running task. If there is none, it
// starts the first of these that has work:
//
// 1. Remove files without live records, which needs no free space.
// 2. Rewrite adjacent files with many deleted records into one archive. On a short disk, take the
//    one file that frees most, unless a waiting compression (`rival`) would free more.
// 3. Merge small archives.
// 4. Rewrite a file for a purge, which must erase deleted data.
// 5. Continue a pass of compaction by key.
// 6. Sort a segment by partition.
//
// If a file is not covered by the state snapshot (the base) yet, `wantsBase` asks for a newer one.
//
// Steps 3 to 6 are skipped while a compression waits on a short disk.

import type { KeyCompactor } from "../compaction/key-compactor.ts";
import type { KeyStep, KeySteps } from "../compaction/key-pass.ts";
import { SPILL_FILE } from "../compaction/key-spill.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { IndexFile } from "../format/index-file.ts";
import { isUnbroken } from "../gaps.ts";
import { isReleased, type LogHolds } from "../holds.ts";
import type { JobResult } from "../jobs.ts";
import { diskBytesOf, type LiveSegment } from "../live-segment.ts";
import { NoSpace } from "../maintenance/space.ts";
import { READ_COST, type Task, TaskRunner } from "../maintenance/task-runner.ts";
import type { Purpose } from "./archive-sizes.ts";
import { deadShareMin, type Floors, LiveSizes, liveSizeOf } from "./live-size.ts";
import { Purge } from "./purge.ts";
import type { LogDependencies, Rewriter } from "./rewriter.ts";
import { Sorter } from "./sorter.ts";

interface ReclaimOptions extends LogDependencies {
  readonly keys: KeyCompactor;
  readonly holds: LogHolds;
  readonly rewriter: Rewriter;
}

/** A file's uncompressed size, and its size on the disk. */
export interface Sizes {
  readonly plainBytes: number;
  readonly disk: DiskBytes;
}

/** Reclaims the disk space of one log's deleted records. */
export class Reclaimer {
  /** The plain bytes of sealed files that are live and dead, as of the last check. */
  readonly probe = { liveBytes: 0, deadBytes: 0 };
  /** An estimate of the disk space that the pending rewrites will free. */
  reclaimable = DiskBytes.NONE;
  /** Whether it wants a newer full state snapshot: it can only reclaim segments that the snapshot covers. */
  wantsBase = false;
  readonly purge: Purge;
  readonly sorter: Sorter;
  readonly runner: TaskRunner;
  readonly #options: ReclaimOptions;
  readonly #liveSizes: LiveSizes;
  /** A pass of compaction by key. It takes turns with other tasks, file by file. */
  #pass: KeySteps | undefined;
  #passMs = Number.NEGATIVE_INFINITY;
  /** Whether the pass has begun its temporary file. */
  #hasSpill = false;
  #isHurried = false;
  /** Plain size of the files that are worth a rewrite. */
  #waitingBytes = 0;
  #nowMs = Number.POSITIVE_INFINITY;
  /** Version stamp of the log when the last check found nothing to do. */
  #settled = "";

  constructor(options: ReclaimOptions) {
    const { jobs, keys, tuning } = options;
    this.#options = options;
    this.purge = new Purge(options);
    this.runner = new TaskRunner(
      jobs,
      () => this.#isHurried || (this.#pass !== undefined && keys.isHurried),
    );
    this.#liveSizes = new LiveSizes(tuning.rangesPerStepMax);
    this.sorter = new Sorter(options, this.#liveSizes);
  }

  /** Turns off the throttle until there is no more disk space to reclaim. */
  hurry(): void {
    this.#options.keys.hurry();
    this.#options.rewriter.wake();
    this.#isHurried = true;
    this.#settled = "";
    this.#passMs = Number.NEGATIVE_INFINITY;
  }

  /** Whether the next steps have something to continue. Otherwise they only look for new work. */
  get hasWork(): boolean {
    const isAsked = this.#isHurried || this.wantsBase || !this.purge.isDone;
    return isAsked || this.runner.isBusy || this.#pass !== undefined || this.#liveSizes.isCounting;
  }

  /** Whether at most half of a file is live. */
  isSparse(file: LiveSegment): boolean {
    const { keptBytes } = this.#liveSizes.of(file);
    return 2 * keptBytes <= file.position;
  }

  /** A file's expected sizes after reclaiming with these start offsets, if nothing retains it. */
  resting(file: LiveSegment, floorOf: Floors["floorOf"]): Sizes {
    const { keptBytes } = liveSizeOf(file, floorOf);
    const plainBytes = this.#isWorthIt(file, keptBytes) ? keptBytes : file.position;
    return { plainBytes, disk: diskBytesOf(file).times(plainBytes / file.position) };
  }

  #isWorthIt(file: LiveSegment, keptBytes = this.#liveSizes.of(file).keptBytes): boolean {
    const { space, tuning } = this.#options;
    const deadBytes = file.position - keptBytes;
    // On a full disk, assume the best case: the deleted records are the ones that did not compress.
    const shareAtMost = space.isFull ? new DiskBytes(deadBytes).shareOf(diskBytesOf(file)) : 0;
    return Math.max(deadBytes / file.position, shareAtMost) >= deadShareMin(space, tuning);
  }

  #gainOf(file: LiveSegment): DiskBytes {
    return diskBytesOf(file).times(1 - this.#liveSizes.of(file).keptBytes / file.position);
  }

  /** Takes the next step, if one is due. @param rival On a short disk, the space that a waiting compression would free. */
  step(nowMs: number, floors: Floors, rival: DiskBytes): void {
    const { keys, rewriter, segmentBytes, space, tuning } = this.#options;
    const { runner } = this;
    // The rate grows with the amount of space that waits to be reclaimed.
    const haste = space.isShort ? Infinity : 1 + (2 * this.#waitingBytes) / segmentBytes;
    const rate = tuning.reclaimBytesPerSecond * Math.min(tuning.reclaimHasteMax, haste);
    const earned = (rate * Math.max(0, nowMs - this.#nowMs)) / 1000;
    // Cap the unused allowance, so that an idle period does not cause a long burst.
    runner.allowance = Math.min(
      runner.allowance + earned,
      Math.max(tuning.reclaimPieceBytes, rate / 4),
    );
    this.#nowMs = nowMs;
    keys.tick(nowMs, space.usable.minus(space.reserve.times(2)));
    runner.continue();
    if (runner.isBusy) return;
    // Free the temporary file. On a short disk, the next pass uses none.
    if (this.#hasSpill && space.isShort) this.#endPass(true);
    this.#check(floors, rival);
    if (runner.isBusy || rival.isPositive) return;
    const dirty = this.purge.next(floors, this.#baseIndex);
    if (dirty === "base") this.wantsBase = true;
    else if (dirty !== undefined && rewriter.mayRewrite(dirty, nowMs))
      runner.begin(this.#rewrite([dirty], floors, "purge"));
    if (runner.isBusy) return;
    if (nowMs >= this.#passMs) this.#pass ??= keys.due(floors.floorOf);
    if (this.#pass !== undefined) runner.begin(this.#turnOf(this.#pass));
    const scattered = runner.isBusy ? undefined : this.sorter.next(nowMs);
    if (scattered === "base") this.wantsBase = true;
    else if (scattered !== undefined) runner.begin(this.#rewrite([scattered], floors, "sort"));
  }

  get #baseIndex(): number {
    return this.#options.manifest.current.base?.lastIndex ?? 0;
  }

  /** Begins to reclaim files, if some are worth it. */
  #check(floors: Floors, rival: DiskBytes): void {
    const { holds, manifest, rewriter, segments, space, tuning } = this.#options;
    const sealed = segments.all().filter((file) => file.isDerived);
    const files = `${segments.generation} ${sealed.length} ${sealed.at(-1)?.sequence} ${floors.version}`;
    if (!this.#liveSizes.step(sealed, files, floors)) return;
    const unneededIndex = holds.releasedIndex(true);
    const spareIndex = Math.max(holds.spareIndex(), space.isFull ? unneededIndex : 0);
    const free = sealed.filter(
      (file) => isReleased(file, spareIndex) && !file.isRepairing && file.chain.index > 1,
    );
    // No event reports newly free disk space, so the check also repeats periodically.
    const period = Math.floor(this.#nowMs / (1 + tuning.reclaimAgainMs / 5));
    const seen = `${this.#liveSizes.seen} ${this.#baseIndex} ${space.isFull} ${free.length} ${rival.count} ${period}`;
    if (seen === this.#settled) return;
    // Unless the disk is full, a file whose entries a reader still needs is rewritten only if half of it is deleted.
    const waiting = free.filter((file) =>
      space.isFull || isReleased(file, unneededIndex) ? this.#isWorthIt(file) : this.isSparse(file),
    );
    this.#count(sealed, waiting);
    const isCovered = (file: LiveSegment): boolean => rewriter.isCovered(file);
    const aboveBase = plainBytesOf(waiting.filter((file) => !isCovered(file)));
    // Unless space is urgent, a newer state snapshot must free at least its own size.
    const isUrgent = this.#isHurried || space.isShort;
    this.wantsBase =
      aboveBase > 0 && (isUrgent || aboveBase >= (manifest.current.base?.bytes ?? 0));
    const task = this.#choose(waiting.filter(isCovered), free.filter(isCovered), floors, rival);
    if (task !== undefined) this.runner.begin(task);
    else {
      this.#settled = seen;
      this.#isHurried &&= this.wantsBase;
    }
  }

  #count(sealed: readonly LiveSegment[], waiting: readonly LiveSegment[]): void {
    const live = sealed.map((file) => Math.min(file.position, this.#liveSizes.of(file).keptBytes));
    this.probe.liveBytes = live.reduce((sum, bytes) => sum + bytes, 0);
    this.probe.deadBytes = plainBytesOf(sealed) - this.probe.liveBytes;
    this.reclaimable = DiskBytes.sum(waiting.map((file) => this.#gainOf(file)));
    this.#waitingBytes = plainBytesOf(waiting);
  }

  #choose(
    waiting: readonly LiveSegment[],
    free: readonly LiveSegment[],
    floors: Floors,
    rival: DiskBytes,
  ): Task | undefined {
    const { rewriter, segmentBytes, space, tuning } = this.#options;
    // The cached size may be stale. Start offsets never decrease, so a fresh result of zero stays true.
    const dead = waiting.filter(
      (file) =>
        // An index that is not derived again yet may be that of a placeholder, whose entries say nothing.
        file.index instanceof IndexFile &&
        this.#liveSizes.of(file).keptBytes === 0 &&
        liveSizeOf(file, floors.floorOf).keptBytes === 0,
    );
    if (dead.length > 0) return this.#drop(dead);
    const mayRewrite = (file: LiveSegment): boolean => rewriter.mayRewrite(file, this.#nowMs);
    const ready = waiting.filter(mayRewrite);
    let olds: readonly LiveSegment[] | undefined;
    if (space.isShort) {
      let most = rival;
      for (const file of ready)
        if (most.isBelow(this.#gainOf(file))) [most, olds] = [this.#gainOf(file), [file]];
    } else {
      [olds] = this.#runsOf(ready, tuning.reclaimSourcesMax);
      if (olds !== undefined && !isUnbroken(olds, floors.floorOf)) olds = olds.slice(0, 1);
    }
    if (olds === undefined && !rival.isPositive) {
      const small = free.filter(
        (file) => file.kind === "archive" && file.position < segmentBytes / 4 && mayRewrite(file),
      );
      // No archive makes up more than half of a merge, so a byte is moved a logarithmic number of times.
      olds = this.#runsOf(small, Infinity).find(
        (run) =>
          run.length >= tuning.smallArchivesMin &&
          2 * Math.max(...run.map(({ position }) => position)) <= plainBytesOf(run) &&
          isUnbroken(run, floors.floorOf),
      );
    }
    return olds && this.#rewrite(olds, floors, "reclaim");
  }

  /** Yields, for each file, the longest run of adjacent files that starts with it and fits into one archive. */
  *#runsOf(files: readonly LiveSegment[], countMax: number): Generator<LiveSegment[], undefined> {
    const { rewriter, segments, segmentBytes } = this.#options;
    const all = segments.all();
    let at = 0;
    for (const [from, first] of files.entries()) {
      at = all.indexOf(first, at);
      const run: LiveSegment[] = [];
      let keptBytes = 0;
      for (let file = files[from]; file !== undefined; file = files[from + run.length]) {
        keptBytes += this.#liveSizes.of(file).keptBytes;
        const isAlike = rewriter.compresses || !file.isCompressed === !first.isCompressed;
        const fits = run.length < countMax && keptBytes <= segmentBytes;
        if (file !== first && !(file === all[at + run.length] && isAlike && fits)) break;
        run.push(file);
      }
      yield run;
    }
  }

  *#drop(dead: readonly LiveSegment[]): Task {
    yield (then) => this.#options.rewriter.replace(dead, undefined, then);
  }

  /** Moves the live records of adjacent files to an archive. */
  *#rewrite(olds: readonly LiveSegment[], { floorOf }: Floors, purpose: Purpose): Task {
    const { rewriter } = this.#options;
    const onPurged = this.purge.noting();
    try {
      const archive = yield* rewriter.keepLive(olds, floorOf, purpose);
      this.runner.allowance -= (archive?.position ?? 0) * READ_COST;
      if (purpose === "purge" && archive !== undefined) onPurged(archive);
      if (purpose === "sort") this.sorter.probe.segments += 1;
    } catch (error) {
      rewriter.failed(error, olds, this.#nowMs);
    }
  }

  /** Runs a pass of compaction by key until it pauses. If a step fails, the pass is given up. */
  *#turnOf(pass: KeySteps): Task {
    const { jobs, rewriter, tuning } = this.#options;
    // A pause lasts until the next step of the reclaimer. With many small files, it would take longer than the work.
    const endMs = this.#nowMs + tuning.keyCheckMs;
    let olds: readonly LiveSegment[] = [];
    try {
      for (let result: JobResult | undefined; ; ) {
        const { done, value: step } = pass.next(result);
        if (done === true) this.#endPass(false);
        if (
          done === true ||
          step.kind === "wait" ||
          (step.kind === "pause" && this.#nowMs >= endMs)
        )
          break;
        if ("file" in step && step.file !== olds[0]) {
          olds = [step.file];
          rewriter.keep(olds);
        }
        if (step.kind === "rewrite") yield* this.#filterFile(step);
        else if (step.kind !== "pause") {
          this.#hasSpill ||= step.kind === "spill";
          result = yield step.job;
          this.runner.allowance -=
            step.kind === "job" ? step.readBytes * READ_COST : step.writtenBytes;
        }
      }
    } catch (error) {
      rewriter.failed(error, olds, this.#nowMs);
      this.#endPass(true);
    }
    rewriter.keep([]);
    if (olds.length > 0) jobs.run({ kind: "drop_plan" }, () => undefined);
  }

  /** Skips a file if the disk has no space for its rewrite, because the rewrites of later files may free some. */
  *#filterFile({ file, removed }: Extract<KeyStep, { kind: "rewrite" }>): Task {
    const { keys, rewriter } = this.#options;
    if (!rewriter.wouldFree(file)) return;
    try {
      const archive = yield* rewriter.keepFiltered(file);
      keys.version += 1;
      keys.probe.records += removed;
      keys.probe.bytes += Math.max(0, file.position - (archive?.position ?? 0));
    } catch (error) {
      if (!(error instanceof NoSpace)) throw error;
    }
  }

  #endPass(isGivenUp: boolean): void {
    const { jobs, keys, tuning } = this.#options;
    if (this.#hasSpill) jobs.removeFiles([SPILL_FILE]);
    [this.#pass, this.#hasSpill] = [undefined, false];
    if (!isGivenUp) return;
    this.#passMs = this.#nowMs + tuning.reclaimAgainMs;
    if (keys.isHurried) keys.hurry();
  }
}

const plainBytesOf = (files: readonly LiveSegment[]): number =>
  files.reduce((sum, { position }) => sum + position, 0);
