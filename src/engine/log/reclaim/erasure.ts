// An operator's erasure of deleted data from the files of one node. It has four stages:
//
// 1. A purge rewrites the files up to an applied entry. It also brings the base up to that entry.
// 2. The transactions that are open in compacted topics end. A tombstone behind one replaces nothing until then.
// 3. A pass of compaction by key removes the records that later ones replace.
// 4. The files that these have replaced are removed.
//
// Nothing of it is saved. A node that restarts or is re-synced knows of no erasure, and the caller asks again.

import type { KeyCompactor } from "../compaction/key-compactor.ts";
import type { Compressor } from "../compression/compressor.ts";
import type { LogHolds } from "../holds.ts";
import type { DiskJobs } from "../maintenance/disk-jobs.ts";
import type { DiskSpace } from "../maintenance/space.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { Obstacle, Purge } from "./purge.ts";

interface ErasureOptions {
  readonly purge: Purge;
  readonly keys: KeyCompactor;
  readonly compressor: Pick<Compressor, "hasLostSource">;
  readonly holds: LogHolds;
  readonly jobs: DiskJobs;
  readonly segments: SegmentSet;
  readonly space: DiskSpace;
  readonly tuning: LogTuning;
}

/** How far the last erasure of a log is. */
export interface ErasureStatus {
  readonly state: "none" | "running" | "done";
  /** It erases what the entries up to this index have deleted. */
  readonly index: number;
  /** The files that the purge has yet to examine or rewrite. */
  readonly filesLeft: number;
  readonly obstacles: readonly Obstacle[];
}

interface Run {
  readonly index: number;
  readonly onDone: () => void;
  stage: "purge" | "settle" | "compact" | "remove" | "removing" | "done";
  /** By partition key, the offset that the stable end must reach. */
  ends?: ReadonlyMap<number, number>;
  /** When the next pass of compaction by key may be requested. */
  passMs: number;
  passes: number;
}

/** The erasures of one log. */
export class Erasure {
  readonly #options: ErasureOptions;
  #run: Run | undefined;

  constructor(options: ErasureOptions) {
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#run !== undefined && this.#run.stage !== "done";
  }

  get status(): ErasureStatus {
    const run = this.#run;
    return {
      state: run === undefined ? "none" : this.isRunning ? "running" : "done",
      index: run?.index ?? 0,
      filesLeft: run?.stage === "purge" ? this.#options.purge.filesLeft : 0,
      obstacles: run === undefined ? [] : this.#obstaclesOf(run),
    };
  }

  /** Begins an erasure, in place of one that is running. @param index An applied entry. */
  begin(index: number, onDone: () => void): void {
    const { holds, purge } = this.#options;
    this.#run = { index, onDone, stage: "purge", passMs: Number.NEGATIVE_INFINITY, passes: 0 };
    // Schedules and queues keep payloads in commands too, so every segment counts as one with keys.
    purge.begin({ index, hasKeys: true, sparedIndex: () => holds.uploadedIndex() });
  }

  /** Goes on to the next stage, if the present one is complete. */
  step(nowMs: number): void {
    const { compressor, jobs, keys, purge } = this.#options;
    const run = this.#run;
    if (run?.stage === "purge" && purge.isDone) run.stage = "settle";
    // A requested pass that is running may have begun at an earlier stable end.
    if (run?.stage === "settle" && this.#isStable(run) && !keys.isHurried) {
      run.stage = "compact";
      // Records may have outlived `min.compaction.lag.ms` since the last pass.
      keys.strictIndex = 0;
    }
    if (run?.stage === "compact" && this.#compact(run, nowMs)) run.stage = "remove";
    if (run?.stage !== "remove" || jobs.hasPostponed || compressor.hasLostSource) return;
    run.stage = "removing";
    // Jobs run in order, so this one ends after all removals so far.
    jobs.run({ kind: "remove_files", names: [] }, () => {
      run.stage = "done";
      if (run === this.#run) run.onDone();
      return undefined;
    });
  }

  /** Whether the transactions have ended that were open at the first call. */
  #isStable(run: Run): boolean {
    const rules = this.#options.keys.rules();
    if (rules === undefined) return false;
    run.ends ??= new Map(
      rules
        .entries()
        .flatMap(([key, { endOffset, writtenOffset = 0 }]) =>
          writtenOffset > endOffset ? [[key, writtenOffset] as const] : [],
        ),
    );
    return run.ends.entries().every(([key, end]) => (rules.get(key)?.endOffset ?? end) >= end);
  }

  /** Requests passes until one has left out no file of the erasure. Returns whether that is so. */
  #compact(run: Run, nowMs: number): boolean {
    const { keys, tuning } = this.#options;
    // The first entry of a log has no data, and its segment is never sealed for a purge.
    if (keys.strictIndex >= run.index || run.index <= 1) return true;
    if (run.passes > 0 && keys.isAsked) run.passMs = nowMs + tuning.reclaimAgainMs;
    if (nowMs < run.passMs) return false;
    if (keys.rules()?.size === 0) return true;
    keys.hurry();
    run.passes += 1;
    return false;
  }

  #obstaclesOf({ stage, passes, ends }: Run): readonly Obstacle[] {
    const { jobs, purge, segments, space } = this.#options;
    if (stage === "purge") return purge.obstacles;
    if (stage === "settle") return ends?.size ? [{ kind: "transaction" }] : [];
    // After the purge no reader holds these files, so a pass has only two reasons to leave one out.
    if (stage === "compact" && space.isShort) return [{ kind: "disk" }];
    if (stage === "compact" && passes > 1 && segments.all().some(({ isDamaged }) => isDamaged))
      return [{ kind: "damage" }];
    return stage === "remove" && jobs.hasPostponed ? [{ kind: "backup" }] : [];
  }
}
