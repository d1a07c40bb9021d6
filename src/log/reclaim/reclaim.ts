// Reclaims disk space. Files without live records are removed. Files with few live records are rewritten: these records move to
// an archive, the manifest is updated, and the old files are removed. There is one run at a time, in small steps, so that a sync
// of the log waits for one step at most. Only files that the full state snapshot covers are touched, and none that
// the register of holds keeps.

import { assert } from "../../lib/assert.ts";
import type { KeyCompactor } from "../compaction/key-compactor.ts";
import type { KeyStep, KeySteps } from "../compaction/key-pass.ts";
import { SPILL_FILE } from "../compaction/key-spill.ts";
import type { FileError, Files } from "../disk.ts";
import { keptBytes } from "../format/archive.ts";
import { writeFailed } from "../format/damage.ts";
import { fileName } from "../format/files.ts";
import type { Manifest } from "../format/manifest.ts";
import { IndexFile } from "../format/offset-index.ts";
import { CHAIN_START, type ChainEnd, SEGMENT_DATA_START } from "../format/segment.ts";
import type { FileSetHost } from "../healing/incoming-files.ts";
import { isReleased, type LogHolds } from "../holds.ts";
import type { ArchivePlan, JobResult, WriteArchiveJob } from "../jobs.ts";
import {
  archiveOf,
  diskBytesOf,
  hasEntries,
  type LiveSegment,
  nameOf,
  openArchive,
} from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { ManifestEdit } from "../upkeep/manifest-owner.ts";
import { CHUNK, CHUNK_FIELDS, planBytes, plannedBytes, sourceOf } from "./archive-jobs.ts";
import { type Floors, LiveShares, shareOf } from "./live-share.ts";
import { Purge } from "./purge.ts";

/** For throttling compaction, a byte read counts as this fraction of a byte written and synced. */
const READ_COST = 1 / 4;
/** The errors of a job after which the node goes on. */
const SURVIVED: readonly string[] = ["no_space", "damaged", "not_found"];

/** The inputs for one step of reclaiming disk space. */
export interface ReclaimView {
  readonly nowMs: number;
  readonly floors: Floors;
  readonly freeBytes: number;
  /** Whether the node refuses new records for lack of disk space, or soon will. */
  readonly isShort: boolean;
  /** Whether purges, merges of archives and compaction by key must wait, because their archives are not compressed yet. */
  readonly isPaused?: boolean;
}

/** What the reclaimer of disk space needs from the log. */
export interface ReclaimOptions {
  readonly segments: SegmentSet;
  readonly host: FileSetHost;
  readonly files: Files;
  readonly clusterId: string;
  readonly segmentBytes: number;
  readonly tuning: LogTuning;
  readonly keys: KeyCompactor;
  readonly holds: LogHolds;
  /** Changes the manifest, and calls `then` when it is durable. */
  readonly changeManifest: (edit: ManifestEdit, then: () => void) => void;
  /** Called with the files that compaction has taken out of the log, to close and delete them. */
  readonly reclaimed: (olds: readonly LiveSegment[]) => void;
  /** Whether the log is about to be closed. */
  readonly isEnding: () => boolean;
  readonly onDamage: (segment: LiveSegment, message: string) => boolean;
}

/** One compaction run, which moves live records from old files to a new archive. */
interface Run {
  readonly olds: readonly LiveSegment[];
  readonly sequence: number;
  readonly plans: ArchivePlan[];
  pieces: Iterator<Float64Array> | undefined;
  position: number;
  bytes: number;
  /** Set if the run is a step of compaction by key. */
  readonly rewrite: Rewrite | undefined;
  /** Set if the run is a step of a purge. It gets the new archive. */
  readonly onPurged: ((archive: LiveSegment) => void) | undefined;
}

type Rewrite = Extract<KeyStep, { kind: "rewrite" }>;

/** A pass of compaction by key. It takes turns with the runs, file by file. */
interface Pass {
  readonly steps: KeySteps;
  /** Whether the pass is working on a file. No other run may begin meanwhile. */
  isHolding: boolean;
  readonly resumedMs: number;
  /** The result of its last job. */
  result: JobResult | undefined;
}

/** Runs compaction for one log: deletes or rewrites its files to reclaim the disk space of deleted records. */
export class Reclaimer {
  /** Compaction metrics: counters since startup, and the last known amounts of live and dead bytes. */
  readonly probe = { runs: 0, files: 0, bytes: 0, liveBytes: 0, deadBytes: 0 };
  /** Whether compaction wants a newer full state snapshot: it can only reclaim segments that the snapshot covers. */
  wantsBase = false;
  readonly purge: Purge;
  readonly #options: ReclaimOptions;
  readonly #shares: LiveShares;
  #run: Run | undefined;
  #pass: Pass | undefined;
  /** Whether a pass has begun its temporary file, which is not removed yet. */
  #hasSpill = false;
  /** Number of disk operations in progress: a compaction step, or the replacement of a repaired file. */
  #busy = 0;
  #isHurried = false;
  #allowance = 0;
  #view: ReclaimView | undefined;
  /** Total size of the files that are worth compacting, as of the last check. */
  #waitingBytes = 0;
  #lastMs: number | undefined;
  #notBeforeMs = Number.NEGATIVE_INFINITY;
  /** Version stamp of the log when the last check found no space to reclaim. */
  #settled = "";

  constructor(options: ReclaimOptions) {
    this.#options = options;
    this.purge = new Purge(options);
    this.#shares = new LiveShares(options.tuning.rangesPerStepMax);
  }

  /** Turns off the throttling of compaction until there is no more disk space to reclaim. */
  hurry(): void {
    this.#options.keys.hurry();
    this.#isHurried = true;
    this.#settled = "";
    this.#notBeforeMs = Number.NEGATIVE_INFINITY;
  }

  /** Whether a plain archive of a file's live records would take at most half of the disk space that the file takes. */
  isSparse(segment: LiveSegment): boolean {
    return 2 * this.#shares.of(segment).keptBytes <= diskBytesOf(segment);
  }

  /** Replaces a damaged file by an archive of its live records, which were fetched from peers. `archive` is undefined if it has none. */
  replace(damaged: LiveSegment, archive: LiveSegment | undefined, then: () => void): void {
    this.#switch([damaged], archive, () => {
      this.#options.keys.forget();
      then();
    });
  }

  /** Takes the next step of reclaiming disk space, if one is due. */
  step(view: ReclaimView): void {
    this.#view = view;
    const { segmentBytes, tuning } = this.#options;
    const { reclaimHasteMax, reclaimPieceBytes } = tuning;
    // The compaction rate grows with the amount of space that waits to be reclaimed.
    const haste = view.isShort ? reclaimHasteMax : 1 + (2 * this.#waitingBytes) / segmentBytes;
    const rate = tuning.reclaimBytesPerSecond * Math.min(reclaimHasteMax, haste);
    const earned = (rate * Math.max(0, view.nowMs - (this.#lastMs ?? view.nowMs))) / 1000;
    // Cap the unused I/O budget, so that an idle period does not cause a long burst.
    this.#allowance = Math.min(this.#allowance + earned, Math.max(reclaimPieceBytes, rate / 4));
    this.#lastMs = view.nowMs;
    this.#options.keys.tick(view.nowMs, view.isShort ? 0 : view.freeBytes);
    if (this.#busy > 0) return;
    if (this.#hasSpill && this.#pass === undefined) {
      this.#hasSpill = false;
      this.#options.host.run({ kind: "remove_files", names: [SPILL_FILE] }, () => undefined);
    }
    if (this.#run !== undefined || this.#pass?.isHolding === true) {
      this.#continue();
      return;
    }
    if (view.nowMs < this.#notBeforeMs) return;
    this.#look(view);
    if (view.isPaused === true) return;
    if (this.#busy === 0) this.#purgeNext(view);
    if (this.#busy > 0) return;
    const steps = this.#pass?.steps ?? this.#options.keys.due(view.floors.floorOf);
    if (steps === undefined) return;
    this.#pass = { steps, isHolding: true, resumedMs: view.nowMs, result: undefined };
    this.#continue();
  }

  #purgeNext(view: ReclaimView): void {
    const { reclaimPieceBytes } = this.#options.tuning;
    const file = this.purge.next(view.floors, this.#baseIndex);
    if (file === "base") this.wantsBase = true;
    else if (file && view.freeBytes >= this.#shares.of(file).keptBytes + reclaimPieceBytes)
      this.#begin([file], undefined, this.purge.noting());
  }

  /** Begins to reclaim files, if some are worth it. */
  #look(view: ReclaimView): void {
    const { segments } = this.#options;
    const sealed = segments.all().filter((segment) => segment.isDerived);
    const { generation } = segments;
    const newest = sealed.at(-1)?.sequence;
    const files = `${generation} ${sealed.length} ${newest} ${view.floors.version}`;
    if (!this.#shares.step(sealed, files, view.floors)) return;
    const spareIndex = this.#options.holds.spareIndex();
    const released = sealed.filter((segment) => isReleased(segment, spareIndex)).length;
    const seen = `${this.#shares.seen} ${this.#baseIndex} ${view.isShort} ${view.isPaused} ${released}`;
    if (seen === this.#settled) return;
    this.#count(sealed);
    if (!this.#choose(sealed, view, spareIndex)) {
      this.#settled = seen;
      this.#isHurried &&= this.wantsBase;
    }
  }

  /** Continues the compaction run, if its next step is due. */
  #continue(): void {
    if (this.#view === undefined || this.#busy > 0) return;
    const isHurried = this.#isHurried || (this.#pass !== undefined && this.#options.keys.isHurried);
    if (this.#allowance <= 0 && !isHurried) return;
    if (this.#run !== undefined) this.#goOn(this.#run, this.#view);
    else if (this.#pass?.isHolding === true) this.#advance(this.#pass, this.#view);
  }

  /** Takes the next step of a pass of compaction by key. */
  #advance(pass: Pass, view: ReclaimView): void {
    const { host, segments, tuning, isEnding, onDamage } = this.#options;
    if (isEnding()) return;
    let next = pass.steps.next(pass.result);
    // A pause lasts until the next step of the reclaimer. With many small files, it would take longer than the work.
    const isTurnOver = view.nowMs - pass.resumedMs >= tuning.keyLookMs;
    while (next.value?.kind === "pause" && !isTurnOver) next = pass.steps.next(undefined);
    const { done, value: step } = next;
    pass.result = undefined;
    if (done === true) this.#pass = undefined;
    else if (step.kind === "pause" || step.kind === "wait") pass.isHolding = false;
    else if (step.kind !== "spill" && !segments.has(step.file)) this.#giveUp();
    else if (step.kind === "rewrite") {
      if (view.freeBytes < planBytes([step.plan]) + tuning.reclaimPieceBytes) this.#giveUp();
      else this.#begin([step.file], step);
    } else {
      this.#allowance -= step.kind === "job" ? step.readBytes * READ_COST : step.writtenBytes;
      this.#hasSpill ||= step.kind === "spill";
      this.#busy += 1;
      host.run(step.job, (error, result) => {
        this.#busy -= 1;
        pass.result = result;
        if (error === undefined) return this.#continue();
        if (!SURVIVED.includes(error.kind)) throw writeFailed("Cannot compact records", error);
        this.#giveUp();
        if (error.kind === "damaged" && step.kind === "job" && segments.has(step.file))
          onDamage(step.file, error.message);
      });
    }
  }

  /** Ends the pass of compaction by key without a result, and rests for a while. */
  #giveUp(): void {
    this.#pass = undefined;
    this.#notBeforeMs = (this.#lastMs ?? 0) + this.#options.tuning.reclaimAgainMs;
  }

  get #baseIndex(): number {
    return this.#options.host.manifest.base?.lastIndex ?? 0;
  }

  #count(sealed: readonly LiveSegment[]): void {
    let live = 0;
    let total = 0;
    for (const segment of sealed) {
      live += Math.min(segment.position, this.#shares.of(segment).keptBytes);
      total += segment.position;
    }
    this.probe.liveBytes = live;
    this.probe.deadBytes = total - live;
  }

  /** Starts a compaction of the files that have enough deleted records. Returns false if there are none. */
  #choose(sealed: readonly LiveSegment[], view: ReclaimView, spareIndex: number): boolean {
    const { host, segments, tuning } = this.#options;
    const { reclaimPieceBytes } = tuning;
    const isFree = (segment: LiveSegment): boolean =>
      segment.isDerived &&
      isReleased(segment, spareIndex) &&
      !segment.isRepairing &&
      segment.chain.index > 1;
    const isWorthIt = (segment: LiveSegment): boolean => this.isSparse(segment);
    const baseIndex = this.#baseIndex;
    const waiting = sealed.filter((segment) => isFree(segment) && isWorthIt(segment));
    const bytesOf = (some: readonly LiveSegment[]): number =>
      some.reduce((sum, segment) => sum + segment.position, 0);
    this.#waitingBytes = bytesOf(waiting);
    const aboveBase = bytesOf(waiting.filter((segment) => segment.chain.index > baseIndex));
    // A newer state snapshot lets compaction free more segments. Unless space is urgent, ask for one only if that frees at
    // least the snapshot's size.
    this.wantsBase =
      aboveBase > 0 &&
      (this.#isHurried || view.isShort || aboveBase >= (host.manifest.base?.bytes ?? 0));
    const all = segments.all();
    const mayGo = (segment: LiveSegment): boolean =>
      isFree(segment) && segment.chain.index <= baseIndex;
    const dead = all.filter((segment) => mayGo(segment) && this.#isDead(segment, view.floors));
    if (dead.length > 0) {
      this.#switch(dead, undefined);
      return true;
    }
    const olds =
      this.#sparse(all, (segment) => mayGo(segment) && !segment.isDamaged, isWorthIt) ??
      this.#small(all, (segment) => mayGo(segment) && !segment.isDamaged && !view.isPaused);
    if (olds === undefined) return false;
    const needed = olds.reduce(
      (sum, old) => sum + this.#shares.of(old).keptBytes,
      reclaimPieceBytes,
    );
    if (view.freeBytes < needed) {
      // No event signals that disk space has become free, so check again later.
      this.#notBeforeMs = view.nowMs + tuning.reclaimAgainMs;
      return true;
    }
    this.#begin(olds);
    return true;
  }

  #isDead(segment: LiveSegment, { floorOf }: Floors): boolean {
    return (
      this.#shares.of(segment).keptBytes === 0 &&
      // The cached size of the file's live records may be stale, so recompute it. Start offsets never decrease, so a result of zero stays true.
      shareOf(segment, floorOf).keptBytes === 0
    );
  }

  /** Selects the first adjacent files whose records are mostly deleted, as many as compaction can rewrite into one archive file. */
  #sparse(
    all: readonly LiveSegment[],
    mayMove: (segment: LiveSegment) => boolean,
    isWorthIt: (segment: LiveSegment) => boolean,
  ): readonly LiveSegment[] | undefined {
    const from = all.findIndex((segment) => mayMove(segment) && isWorthIt(segment));
    if (from < 0) return undefined;
    const olds: LiveSegment[] = [];
    let bytes = 0;
    for (const segment of all.slice(from)) {
      bytes += this.#shares.of(segment).keptBytes;
      const isFitting = olds.length === 0 || bytes <= this.#options.segmentBytes;
      const isOver = olds.length >= this.#options.tuning.reclaimSourcesMax || !isFitting;
      if (!mayMove(segment) || !isWorthIt(segment) || isOver) break;
      olds.push(segment);
    }
    return olds;
  }

  /** Selects adjacent small archive files that are worth merging into one. */
  #small(
    all: readonly LiveSegment[],
    mayMove: (segment: LiveSegment) => boolean,
  ): readonly LiveSegment[] | undefined {
    const { segmentBytes } = this.#options;
    for (let from = 0; from < all.length; from++) {
      const olds: LiveSegment[] = [];
      let bytes = 0;
      let largest = 0;
      for (const segment of all.slice(from)) {
        const isSmall = segment.kind === "archive" && segment.position < segmentBytes / 4;
        if (!isSmall || !mayMove(segment) || bytes + segment.position > segmentBytes) break;
        olds.push(segment);
        bytes += segment.position;
        largest = Math.max(largest, segment.position);
      }
      if (olds.length >= this.#options.tuning.smallArchivesMin && 2 * largest <= bytes) return olds;
    }
    return undefined;
  }

  #begin(olds: readonly LiveSegment[], rewrite?: Rewrite, onPurged?: Run["onPurged"]): void {
    const { host } = this.#options;
    const [sequence = 0] = host.allocate(1);
    this.#run = {
      olds,
      sequence,
      plans: [],
      pieces: undefined,
      position: SEGMENT_DATA_START,
      bytes: 0,
      rewrite,
      onPurged,
    };
    if (rewrite !== undefined) this.#planned(this.#run, rewrite.plan);
    this.#busy += 1;
    host.noteIncoming([sequence], () => {
      this.#busy -= 1;
      this.#continue();
    });
  }

  #goOn(run: Run, view: ReclaimView): void {
    const old = run.olds[run.plans.length];
    if (old !== undefined) this.#plan(run, old, view.floors);
    else if (run.bytes === 0) this.#finish(run, undefined);
    else if (run.position < run.bytes) this.#write(run);
    else this.#derive(run);
  }

  /** Submits one disk job of a compaction run. */
  #ask(run: Run, job: Parameters<FileSetHost["run"]>[0], done: (plan?: ArchivePlan) => void): void {
    this.#busy += 1;
    this.#options.host.run(job, (error, result) => {
      this.#busy -= 1;
      if (error === undefined) done(result?.plan);
      else this.#failed(run, error);
      this.#continue();
    });
  }

  #plan(run: Run, old: LiveSegment, { floorOf }: Floors): void {
    const floors: number[] = [];
    for (const { key, nextOffset } of old.index.ranges()) {
      const floor = floorOf(key);
      if (floor < nextOffset) floors.push(key, floor);
    }
    const source = sourceOf(old, this.#options.clusterId);
    this.#allowance -= old.position * READ_COST;
    const job = { source, floors: Float64Array.from(floors), isExact: run.onPurged !== undefined };
    this.#ask(run, { kind: "plan_archive", ...job }, (plan) => {
      assert(plan !== undefined, "A plan_archive job must return a plan");
      this.#planned(run, plan);
    });
  }

  #planned(run: Run, plan: ArchivePlan): void {
    run.plans.push(plan);
    if (run.plans.length < run.olds.length) return;
    const bytes = planBytes(run.plans);
    run.bytes = bytes === 0 ? 0 : SEGMENT_DATA_START + bytes;
    const { reclaimPieceBytes, compressBlockBytes } = this.#options.tuning;
    const isCompressed = run.olds.some((old) => old.compressedBytes !== undefined);
    run.pieces = piecesOf(run.plans, reclaimPieceBytes, isCompressed ? compressBlockBytes : 0);
  }

  #write(run: Run): void {
    const next = run.pieces?.next();
    assert(next !== undefined && next.done !== true, "There must be records to move");
    const chunks = next.value;
    const length = pieceBytes(chunks);
    const job: WriteArchiveJob = {
      kind: "write_archive",
      sequence: run.sequence,
      clusterId: this.#options.clusterId,
      bytes: run.bytes,
      position: run.position,
      chunks,
      sources: run.olds.map((old) => sourceOf(old, this.#options.clusterId)),
      order: run.rewrite?.order,
    };
    this.#allowance -= length;
    this.#ask(run, job, () => {
      run.position += length;
    });
  }

  #derive(run: Run): void {
    const { clusterId, files } = this.#options;
    const { sequence, bytes: validBytes } = run;
    this.#allowance -= validBytes * READ_COST;
    this.#ask(run, { kind: "derive_archive", sequence, clusterId, validBytes }, () => {
      const bytes = files.map(fileName(sequence, "index"));
      const index = bytes && IndexFile.open(bytes, sequence, clusterId);
      assert(index !== undefined, "An index that was just written must be readable");
      const firstIndex = run.olds[0]?.firstIndex ?? 0;
      const lastIndex = run.olds.at(-1)?.chain.index ?? 0;
      this.#finish(run, openArchive({ sequence, firstIndex, lastIndex, validBytes }, index));
    });
  }

  /** Ends a compaction run. Discards the new archive if one of the source files was replaced or is being repaired. */
  #finish(run: Run, archive: LiveSegment | undefined): void {
    const { segments } = this.#options;
    if (!run.olds.every((old) => segments.has(old) && !old.isRepairing)) {
      this.#discard(run);
      return;
    }
    this.#run = undefined;
    if (archive !== undefined) run.onPurged?.(archive);
    this.#switch(run.olds, archive, () => {
      if (run.rewrite === undefined) return;
      const { keys } = this.#options;
      keys.version += 1;
      keys.probe.records += run.rewrite.removed;
      keys.probe.bytes += Math.max(0, run.rewrite.file.position - run.bytes);
    });
  }

  #switch(
    olds: readonly LiveSegment[],
    archive: LiveSegment | undefined,
    then: () => void = () => undefined,
  ): void {
    const { changeManifest, reclaimed } = this.#options;
    let compacted = CHAIN_START;
    const edit: ManifestEdit = (newest) => {
      const change = replacing(newest, olds, archive);
      compacted = change.compacted ?? CHAIN_START;
      return change;
    };
    this.#busy += 1;
    changeManifest(edit, () => {
      this.#busy -= 1;
      this.probe.runs += 1;
      this.probe.files += olds.length;
      const before = olds.reduce((sum, old) => sum + diskBytesOf(old), 0);
      this.probe.bytes += Math.max(0, before - (archive?.position ?? 0));
      this.#take(olds, archive, compacted);
      reclaimed(olds);
      then();
    });
  }

  /** Takes compacted files out of the log's segment list. Files that were rewritten into `archive` are adjacent; fully deleted ones need not be. */
  #take(olds: readonly LiveSegment[], archive: LiveSegment | undefined, compacted: ChainEnd): void {
    const { segments } = this.#options;
    if (archive !== undefined) segments.reclaim(olds, archive, compacted);
    else for (const old of olds) segments.reclaim([old], undefined, compacted);
  }

  #failed(run: Run, error: FileError): void {
    if (!SURVIVED.includes(error.kind)) throw writeFailed("Cannot move records", error);
    // The error message names the damaged file: one of the compaction's source files, or else the new archive.
    const old = run.olds.find((segment) => error.message.includes(nameOf(segment)));
    this.#discard(run);
    if (error.kind === "damaged" && old !== undefined) this.#options.onDamage(old, error.message);
  }

  #discard(run: Run): void {
    const names = (["archive", "index"] as const).map((kind) => fileName(run.sequence, kind));
    this.#options.host.run({ kind: "remove_files", names }, () => undefined);
    this.#run = undefined;
    if (run.rewrite !== undefined) this.#pass = undefined;
    this.#notBeforeMs = (this.#lastMs ?? 0) + this.#options.tuning.reclaimAgainMs;
  }
}

/** The fields of `manifest` that change when `archive`, if there is one, takes the place of `olds`. */
function replacing(
  manifest: Manifest,
  olds: readonly LiveSegment[],
  archive: LiveSegment | undefined,
): Pick<Manifest, "segments" | "archives" | "compacted" | "incoming"> {
  const gone = new Set(olds.map(({ sequence }) => sequence));
  let { compacted } = manifest;
  for (const old of olds) {
    const isLater = old.chain.index > (compacted?.index ?? 0);
    if (old.kind === "log" && hasEntries(old) && isLater) compacted = old.chain;
  }
  const archives = manifest.archives.filter(({ sequence }) => !gone.has(sequence));
  if (archive !== undefined) archives.push(archiveOf(archive));
  return {
    segments: manifest.segments.filter(({ sequence }) => !gone.has(sequence)),
    archives: archives.sort((left, right) => left.firstIndex - right.firstIndex),
    compacted,
    incoming: [...manifest.incoming.filter((noted) => noted !== archive?.sequence), ...gone],
  };
}

function pieceBytes(chunks: Float64Array): number {
  let bytes = 0;
  for (let at = 1; at < chunks.length; at += CHUNK_FIELDS + 1) bytes += plannedBytes(chunks, at);
  return bytes;
}

/**
 * Yields the record batches that compaction keeps, sorted by partition and offset, in groups of about `pieceBytes`. The
 * source files are in log order, so each partition's offsets already ascend.
 * @param blockBytes What a read decompresses, however small its batch is. 0 for plain files.
 */
function* piecesOf(
  plans: readonly ArchivePlan[],
  pieceBytes: number,
  blockBytes: number,
): Iterator<Float64Array> {
  const stride = CHUNK_FIELDS + 1;
  const heads = plans.map(() => 0);
  let piece: number[] = [];
  let bytes = 0;
  for (;;) {
    let key = Number.POSITIVE_INFINITY;
    for (const [i, { chunks }] of plans.entries())
      key = Math.min(key, chunks[heads[i] ?? 0] ?? Number.POSITIVE_INFINITY);
    if (key === Number.POSITIVE_INFINITY) break;
    for (const [i, { chunks }] of plans.entries()) {
      let at = heads[i] ?? 0;
      for (; at < chunks.length && chunks[at] === key; at += CHUNK_FIELDS) {
        piece.push(i, ...chunks.subarray(at, at + CHUNK_FIELDS));
        // A sifted batch is read whole, however little of it remains.
        const kept = keptBytes(chunks[at + CHUNK.bytes] ?? 0);
        const position = chunks[at + CHUNK.position] ?? 0;
        const jump = Math.abs(position - (chunks[at - CHUNK_FIELDS + CHUNK.position] ?? 0));
        bytes += Math.max(kept, Math.min(jump, blockBytes) * READ_COST);
        if (bytes < pieceBytes) continue;
        yield Float64Array.from(piece);
        piece = [];
        bytes = 0;
      }
      heads[i] = at;
    }
  }
  if (piece.length >= stride) yield Float64Array.from(piece);
}
