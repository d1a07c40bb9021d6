// The background maintenance of the log. Jobs run on other threads, and each can be interrupted and
// run again.
//
// This file creates the parts of the maintenance, and takes each segment through its life:
//
// 1. `Spare` preallocates it, and `takeSpare` makes it the active segment.
// 2. When it is sealed, synced and applied, `#derive` writes its index and its delta, the file of
//    its changes to the state. Then the manifest lists it. Segments take this step in log order.
// 3. `#trim` cuts off its unused end.
// 4. `Bases` merges its delta into the full state snapshot (the base).
// 5. Only then may `Reclaimer` rewrite or remove it.
//
// A start must scan the segments that have no index yet. So `takeSpare` makes writes wait while too
// many committed segments lack one. A failed job counts as damage only if it has read wrong data. A
// job without disk space is tried again later. Most other errors stop the node, which can then
// start again.

import { KeyCompactor } from "../compaction/key-compactor.ts";
import { Compressor } from "../compression/compressor.ts";
import { PlainFiles } from "../compression/plain-files.ts";
import type { Disk, FileError, Files } from "../disk.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { writeFailed } from "../format/damage.ts";
import { fileName, SORTED_FORMAT } from "../format/files.ts";
import {
  type ArchiveFile,
  inLogOrder,
  type Manifest,
  type OpenSegment,
} from "../format/manifest.ts";
import type { Meta } from "../format/metadata.ts";
import type { SegmentHeader } from "../format/segment.ts";
import { LogHolds } from "../holds.ts";
import type { DeriveJob } from "../jobs.ts";
import {
  archiveOf,
  diskBytesOf,
  type LiveSegment,
  nameOf,
  sealedOf,
  tailOf,
} from "../live-segment.ts";
import type { RepairHost } from "../peer-repair/incoming-files.ts";
import type { IndexPages } from "../read/index-pages.ts";
import { Erasure } from "../reclaim/erasure.ts";
import type { Floors } from "../reclaim/live-size.ts";
import { Reclaimer } from "../reclaim/reclaim.ts";
import { Rewriter } from "../reclaim/rewriter.ts";
import type { RecoveredLog } from "../recovery/recovery.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { SnapshotManifest, SnapshotSegment } from "../snapshot-manifest.ts";
import { type LogTuning, logTuningOf } from "../tuning.ts";
import { Bases, type BasesOptions } from "./bases.ts";
import { DeadKeys } from "./dead-keys.ts";
import { DerivedFiles } from "./derived-files.ts";
import { DiskJobs } from "./disk-jobs.ts";
import { FormatOwner } from "./format-owner.ts";
import { type ManifestEdit, ManifestOwner } from "./manifest-owner.ts";
import { SavedState } from "./saved-state.ts";
import { Scrubber } from "./scrubber.ts";
import { DiskSpace } from "./space.ts";
import { Spare } from "./spare.ts";
import { isSurvived } from "./task-runner.ts";

interface MaintenanceOptions {
  readonly disk: Disk;
  readonly recovered: RecoveredLog;
  readonly limits: LogLimits;
  readonly segments: SegmentSet;
  readonly randomSalt: () => number;
}

/** Which changes of its files the feature level of a log allows. */
export type Allowed = "nothing" | "compression" | "all";

/** Settings of the log, and limits that differ from those of production. */
export interface LogLimits extends Partial<LogTuning> {
  readonly segmentBytes: number;
  /** Size of a segment that the node must create at startup, such as its first one; `segmentBytes` if absent. */
  readonly startSegmentBytes?: number;
  /** With fewer free bytes on the disk than this, the node refuses new records. */
  readonly reserveBytes: number;
  readonly slabBytes: number;
  readonly tailBytes: number;
  /** The most that one buffer or cache may take now. */
  readonly bufferBytes?: () => number;
  /** Whether sealed files are compressed. Compressed files are read in any case. */
  readonly compresses?: boolean;
  /** Whether scattered segments become archives. */
  readonly sorts?: boolean;
}

/** Schedules the background work of one log: preallocation, indexes, state snapshots, compaction and scrubbing. */
export class Maintenance {
  /** Called with a segment that a background job found damaged. Returns whether the segment is being repaired. */
  onDamage: (segment: LiveSegment, message: string) => boolean = () => false;
  /** Called after compaction has removed files: old log entries are gone, or records have moved. */
  onReclaimed: (olds: readonly LiveSegment[]) => void = () => undefined;
  /** Called when a compressed file has replaced a plain one, whose space is free once it is closed. */
  onCompressed: (segment: LiveSegment) => void = () => undefined;
  readonly compressor: Compressor;
  readonly rewriter: Rewriter;
  readonly reclaimer: Reclaimer;
  readonly erasure: Erasure;
  readonly keys: KeyCompactor;
  readonly holds: LogHolds;
  /** Number of times since startup that incremental state snapshots were merged into a new full snapshot. */
  merges = 0;
  /** The log's background file jobs that are in progress. */
  readonly jobs: DiskJobs;
  readonly space: DiskSpace;
  readonly manifest: ManifestOwner;
  readonly format: FormatOwner;
  readonly savedState: SavedState;
  readonly spare: Spare;
  readonly scrubber: Scrubber;
  readonly derived: DerivedFiles;
  readonly indexes: IndexPages;
  readonly #bases: Bases;
  readonly #deadKeys: DeadKeys;
  readonly #files: Files;
  readonly #limits: LogLimits;
  readonly #tuning: LogTuning;
  readonly #segments: SegmentSet;
  readonly #clusterId: string;
  readonly #underived: LiveSegment[];
  /** The segment whose index is being written, or whose damage has stopped that. */
  #deriving: LiveSegment | undefined;
  /** The last segment whose index did not fit the disk. */
  #unfit: LiveSegment | undefined;
  #isTrimming = false;

  constructor({ disk, limits, randomSalt, recovered, segments }: MaintenanceOptions) {
    const { indexes, meta, report } = recovered;
    const { clusterId } = meta;
    this.#files = disk.files;
    this.#limits = limits;
    this.#tuning = logTuningOf(limits);
    this.#segments = segments;
    this.#clusterId = clusterId;
    const [jobs, { files }] = [new DiskJobs(disk), disk];
    this.jobs = jobs;
    const baseBytes = (): number => this.manifest.current.base?.bytes ?? 0;
    const space = new DiskSpace({ ...limits, jobs, files, segments, baseBytes });
    this.space = space;
    for (const segment of recovered.sealed) this.#measure(segment);
    this.manifest = new ManifestOwner(recovered, jobs, this.space, (manifest) =>
      this.#openFiles(manifest),
    );
    const { manifest } = this;
    this.savedState = new SavedState(recovered, jobs, this.space, manifest);
    this.indexes = indexes;
    indexes.bytesMax = () => this.#tuning.indexCacheBytes;
    const onFile = (file: LiveSegment, error?: FileError): void =>
      error === undefined ? this.derived.suspect(file) : this.#jobFailed(error, file);
    const onBase = (error?: FileError) => this.#bases.scrubbed(error);
    this.scrubber = new Scrubber({ segments, clusterId, jobs, manifest, onFile, onBase });
    this.#underived = recovered.sealed.filter((segment) => !segment.isDerived);
    const holds = new LogHolds(segments, this.#tuning, () => space.isShort);
    this.holds = holds;
    const deps = {
      ...{ holds, segments, files, indexes, jobs, manifest, space, clusterId, meta },
      segmentBytes: limits.segmentBytes,
      tuning: this.#tuning,
      onDamage: (segment: LiveSegment, message: string) => this.onDamage(segment, message),
      onReclaimed: (olds: readonly LiveSegment[]) => this.onReclaimed(olds),
      onCompressed: (segment: LiveSegment) => this.onCompressed(segment),
    };
    const isFreeing = (): boolean => this.#isFreeing;
    this.spare = new Spare({ ...deps, randomSalt, isFreeing }, recovered.spare);
    const rewriter = new Rewriter(deps);
    this.rewriter = rewriter;
    rewriter.compresses = limits.compresses === true;
    this.format = new FormatOwner(meta, jobs, (next) => rewriter.stamped(next));
    // A new format may keep a copy of the Raft state, which only a write of that state makes.
    this.format.onRaised = () => this.savedState.nameManifest(() => undefined);
    this.keys = new KeyCompactor({ ...deps, rewriter, randomSalt });
    this.reclaimer = new Reclaimer({ ...deps, rewriter, keys: this.keys });
    this.reclaimer.sorter.isOn = limits.sorts === true;
    const isSparse = (segment: LiveSegment): boolean => this.reclaimer.isSparse(segment);
    this.compressor = new Compressor({ ...deps, rewriter, isSparse });
    const { compressor, keys, reclaimer } = this;
    this.erasure = new Erasure({ ...deps, compressor, keys, purge: reclaimer.purge });
    this.#deadKeys = new DeadKeys(deps);
    const deriveJobOf = (file: LiveSegment): DeriveJob => this.#deriveJobOf(file);
    this.derived = new DerivedFiles({ ...deps, report, deriveJobOf });
    this.#bases = this.#newBases({ ...deps, report, derived: this.derived });
  }

  #newBases(deps: Omit<BasesOptions, "format" | "deadKeys" | "isWanted" | "onMerged">): Bases {
    return new Bases({
      ...deps,
      format: this.format,
      deadKeys: this.#deadKeys,
      isWanted: () => this.reclaimer.wantsBase || this.keys.wantsBase,
      onMerged: () => {
        this.reclaimer.wantsBase = false;
        this.merges += 1;
      },
    });
  }

  #measure(segment: LiveSegment): void {
    const compressed = PlainFiles.of(this.#files).compressedBytes(nameOf(segment));
    const size = compressed ?? this.#files.size(nameOf(segment)) ?? 0;
    this.#segments.noteStored(segment, new DiskBytes(size), compressed !== undefined);
  }

  /** Number of sealed segments whose index file has not been written yet. */
  get underivedCount(): number {
    return this.#underived.length;
  }

  /**
   * Takes the preallocated segment for new writes, because `sealed` is full. Returns undefined if no segment is
   * preallocated yet, or too many sealed segments wait for their index.
   * @param readyIndex Log entries up to this index are committed and synced.
   * @param isNeeded Whether a write waits for it.
   */
  takeSpare(
    sealed: LiveSegment | undefined,
    readyIndex: number,
    isNeeded: boolean,
  ): SegmentHeader | undefined {
    if (!this.spare.isReady) {
      this.spare.prepare(isNeeded);
      return undefined;
    }
    // A segment with uncommitted entries gets no index file yet, and must not stall writes either: a new leader commits
    // the entries of earlier terms only by writing another entry after them.
    const ready = this.#underived.filter(({ chain }) => chain.index <= readyIndex);
    if (ready.length >= this.#tuning.underivedMax) return undefined;
    if (!isNeeded && this.space.isShort) return undefined;
    if (sealed !== undefined && !sealed.isDerived && !this.#underived.includes(sealed))
      this.#underived.push(sealed);
    return this.spare.take();
  }

  /**
   * The snapshot files from which another node can re-sync: the archives, and the indexed segments up to the first gap after
   * the last compacted entry. Undefined if there are none. Compaction may remove these files later, so the caller must open
   * them before it yields to the event loop.
   */
  offer(): SnapshotManifest | undefined {
    const { compacted } = this.#segments;
    const segments: SnapshotSegment[] = [];
    const archives: ArchiveFile[] = [];
    for (const live of this.#segments.all()) {
      if (!live.isDerived) break;
      if (live.kind === "archive") archives.push(archiveOf(live));
      else segments.push({ ...sealedOf(live), salt: live.salt });
    }
    const last = segments.at(-1);
    const end =
      last === undefined || last.lastIndex <= compacted.index
        ? compacted
        : { index: last.lastIndex, term: last.lastTerm };
    if (end.index === 0) return undefined;
    const { base, clean, reclaimedAt } = this.manifest.current;
    const compactedAt = compacted.index === 0 ? null : compacted;
    return {
      index: end.index,
      term: end.term,
      segments,
      archives,
      compacted: compactedAt,
      base,
      clean,
      reclaimedAt,
      ...(this.format.saved >= SORTED_FORMAT && { format: this.format.saved }),
    };
  }

  /** Takes the next steps that free disk space. On a short disk one task runs at a time, the one that frees most. */
  reclaim(
    nowMs: number,
    floors: Floors,
    writtenBytes: number,
    readBytes: number,
    allowed: Allowed,
  ): void {
    const { compressor, reclaimer } = this;
    const { isShort } = this.space;
    this.derived.step(nowMs);
    if (allowed === "nothing") return;
    const rival = !isShort
      ? DiskBytes.NONE
      : compressor.runner.isBusy
        ? new DiskBytes(Infinity)
        : compressor.gain();
    if (allowed === "all") reclaimer.step(nowMs, floors, rival);
    compressor.step(nowMs, writtenBytes, readBytes, !isShort || !reclaimer.runner.isBusy);
    this.erasure.step(nowMs);
  }

  /** Whether work is under way or due after which more space may be free. */
  get #isFreeing(): boolean {
    const { compressor, reclaimer } = this;
    const isPreparing =
      this.#isTrimming || this.#bases.isMerging || this.#deriving?.isDamaged === false;
    const isRewriting = reclaimer.runner.isBusy || compressor.runner.isBusy;
    return isPreparing || isRewriting || compressor.gain().isPositive;
  }

  /** The operations that a re-sync, repair or compaction needs to create new files next to those of this log. */
  get host(): RepairHost {
    const { jobs, manifest } = this;
    return {
      get manifest() {
        return manifest.current;
      },
      indexes: this.indexes,
      allocate: (count) => Array.from({ length: count }, () => manifest.allocate()),
      run: (job, done) =>
        jobs.run(job, (error, result) => {
          done(error, result);
          return undefined;
        }),
      noteIncoming: (sequences, then) =>
        manifest.change(({ incoming }) => ({ incoming: [...incoming, ...sequences] }), then),
    };
  }

  /** Replaces a damaged log segment by its repaired copy. The copy's index and its file of state changes must already exist. */
  replaceSegment(old: LiveSegment, fresh: LiveSegment, then: () => void): void {
    const { sequence } = fresh;
    fresh.isDerived = true;
    fresh.deltaBytes = this.#files.size(fileName(sequence, "delta")) ?? 0;
    fresh.terms.push(...old.terms);
    this.#endDeriving(old);
    this.#segments.replace(old, fresh);
    this.#measure(fresh);
    this.keys.forget();
    this.manifest.change(this.#listing(fresh, old), () => {
      const names = (["log", "index", "delta"] as const).map((kind) =>
        fileName(old.sequence, kind),
      );
      this.jobs.removeFiles(names);
      then();
    });
  }

  /** Updates the manifest after the log was truncated. All remaining segments are sealed now, and the files of the `dropped` segments are removed. */
  cut(dropped: readonly LiveSegment[], then: () => void): void {
    for (const segment of dropped) this.#endDeriving(segment);
    // Use up a file sequence number, and save the raised counter with the Raft state too. Recovery can then recognise an older
    // manifest that was restored from a copy, which would bring back the log entries that are truncated here.
    this.manifest.allocate();
    const openFrom = this.spare.sequence ?? this.manifest.nextSequence;
    // Leave out the segments that the manifest marks for deletion (`incoming`): they must not be listed as part of the log again.
    const edit: ManifestEdit = ({ incoming }) => ({
      segments: this.#segments
        .all()
        .filter(({ kind, sequence }) => kind === "log" && !incoming.includes(sequence))
        .map(sealedOf),
      openFrom,
    });
    this.manifest.change(edit, () => {
      const names = dropped.map((segment) => fileName(segment.sequence, "log"));
      if (names.length > 0) this.jobs.removeFiles(names);
      this.savedState.nameManifest(then);
    });
  }

  /**
   * Starts the log's background work that is due.
   * @param appliedIndex A segment gets its offset index and its file of state changes only once it is applied and synced.
   */
  maintain(appliedIndex: number, syncedIndex: number): void {
    this.#trim();
    if (this.space.has(DiskBytes.NONE)) this.manifest.retry();
    this.spare.prepare();
    // A merge begins only between two derivations, and under steady writes the next of those is always due.
    this.#bases.maintain(this.#deriving === undefined);
    this.#derive(Math.min(appliedIndex, syncedIndex));
  }

  /** Works towards a base without deleted keys, on a full disk. Returns whether the active segment must be sealed for that now. */
  freeKeys(appliedIndex: number, deadBytes: number): boolean {
    if (!this.#bases.isMerging) this.#deadKeys.note(appliedIndex, deadBytes);
    const segments = this.#segments;
    if (!this.space.isFull || this.space.isOut || this.#underived.length > 0) return false;
    if (!segments.hasActive || this.#deadKeys.segment !== segments.active) return false;
    // Without a next segment, a sealed log would take no further deletion.
    if (this.spare.sequence === undefined) this.space.claim(this.spare.size);
    this.spare.prepare(true);
    return this.spare.isReady;
  }

  /** Cuts the unused end off a segment that the manifest lists with its length. */
  #trim(): void {
    const segments = this.#segments;
    if (this.#isTrimming || this.space.isOut || !segments.sums.tails.isPositive) return;
    const file = segments
      .all()
      .findLast((one) => one.isDerived && one !== this.#deriving && tailOf(one).isPositive);
    if (file === undefined) return;
    const tail = tailOf(file);
    const size = diskBytesOf(file).minus(tail);
    this.#isTrimming = true;
    this.jobs.run({ kind: "trim_file", name: nameOf(file), bytes: size.count }, (error) => {
      this.#isTrimming = false;
      if (error !== undefined && !isSurvived(error)) return this.#jobFailed(error);
      // After an error the end stays until the next start, and does not count as space that comes back.
      if (error === undefined) this.space.free = this.space.free.plus(tail);
      segments.noteStored(file, size);
      this.#trim();
      return undefined;
    });
  }

  /** Starts a background check of the free disk space. */
  measureFreeSpace(): void {
    this.space.ask(() => {
      if (!this.space.isFull) this.space.isOut = false;
      this.savedState.retry();
      if (this.space.has(DiskBytes.NONE)) this.format.retry();
    });
  }

  #derive(readyIndex: number): void {
    const segment = this.#underived[0];
    if (segment === undefined || this.#deriving !== undefined) return;
    if (segment.chain.index > readyIndex) return;
    // A merge can outlast several segments. This job does not queue behind it, but passes it before the log has to wait.
    const isUrgent = this.#bases.isMerging;
    if (isUrgent && this.#underived.length < this.#tuning.underivedMax) return;
    // Its index and its state changes take no more than what is not a record in it.
    let recordBytes = 0;
    for (const { stored } of segment.index.ranges()) recordBytes += stored.count;
    const records = new DiskBytes(recordBytes);
    // Deleted keys take far less, so that is worth one try.
    const isTry = this.#deadKeys.segment !== undefined && this.#unfit !== segment;
    const needs = new DiskBytes(segment.position).minus(records);
    if (!this.space.has(needs) && !(isTry && this.space.claimAll())) return;
    this.#deriving = segment;
    const { sequence } = segment;
    this.jobs.run({ ...this.#deriveJobOf(segment), isUrgent }, (error, result) => {
      // A repair has replaced the segment meanwhile.
      if (this.#deriving !== segment) return undefined;
      if (error?.kind === "no_space") {
        [this.#deriving, this.#unfit] = [undefined, segment];
        this.space.ranOut();
        return undefined;
      }
      if (error !== undefined) return this.#jobFailed(error, segment);
      segment.isDerived = true;
      segment.hasKeys = result?.hasKeys;
      segment.deltaBytes = this.#files.size(fileName(sequence, "delta")) ?? 0;
      this.manifest.change(this.#listing(segment, segment), () => {
        if (result?.index !== undefined) segment.index = this.indexes.open(result.index);
        this.#endDeriving(segment);
        this.#trim();
      });
      return undefined;
    });
  }

  #deriveJobOf({ sequence, salt, position, previous, chain }: LiveSegment): DeriveJob {
    return {
      kind: "derive_segment",
      pointSpacingBytes: this.#segments.pointSpacingBytes,
      // The limit grows with a large segment, which would otherwise need a hundred passes.
      deltaKeyBytes: Math.min(
        Math.max(this.#tuning.deltaKeyBytes, position / 4),
        this.#limits.bufferBytes?.() ?? Infinity,
      ),
      sequence,
      salt,
      clusterId: this.#clusterId,
      validBytes: position,
      chain: previous,
      lastIndex: chain.index,
    };
  }

  /** Takes a segment off the list of those that wait for their index. */
  #endDeriving(segment: LiveSegment): void {
    const at = this.#underived.indexOf(segment);
    if (at >= 0) this.#underived.splice(at, 1);
    if (this.#deriving === segment) this.#deriving = undefined;
  }

  /** The segment files that a manifest does not list as sealed. */
  #openFiles({ segments, incoming }: Manifest): readonly OpenSegment[] {
    const known = new Set([...segments.map(({ sequence }) => sequence), ...incoming]);
    const live = this.#segments
      .all()
      .filter(({ kind, sequence }) => kind === "log" && !known.has(sequence));
    const { prepared } = this.spare;
    return prepared === undefined ? live : [...live, prepared];
  }

  /** The change that lists `sealed` in the manifest, in place of `old`. */
  #listing(sealed: LiveSegment, old: LiveSegment): ManifestEdit {
    return (newest) => {
      const others = newest.segments.filter(({ sequence }) => sequence !== old.sequence);
      const segments = inLogOrder([...others, sealedOf(sealed)]);
      const incoming = newest.incoming.filter((noted) => noted !== sealed.sequence);
      const known = new Set([...segments.map(({ sequence }) => sequence), ...incoming]);
      const open = this.#segments
        .all()
        .find(({ kind, sequence }) => kind === "log" && !known.has(sequence));
      return { segments, incoming, openFrom: open?.sequence ?? newest.openFrom };
    };
  }

  /** Whether a damaged segment may be replaced now. All segments before it must be in the manifest. */
  mayReplace(segment: LiveSegment): boolean {
    if (this.manifest.current.incoming.includes(segment.sequence)) return false;
    return segment.isDerived || this.#underived[0] === segment;
  }

  /** Raises the version in `meta.json`, in the background. */
  saveMeta(meta: Meta): void {
    this.format.save(meta);
  }

  /**
   * Handles a failed background job. Only data that was read and is wrong counts as damage to the log. An I/O error stops
   * the node, but the node can start again.
   */
  #jobFailed(error: FileError, segment?: LiveSegment): undefined {
    if (error.kind === "damaged" && segment !== undefined) {
      // A damaged segment whose index and file of state changes exist can stay in use: only its damaged records cannot be served.
      // Without those files, the next start would have to replay the damaged entries.
      if (this.onDamage(segment, error.message) || segment.isDerived) return undefined;
    }
    if (error.kind === "damaged") return this.manifest.condemn(error.message);
    throw writeFailed("Cannot maintain the log's files", error);
  }
}
