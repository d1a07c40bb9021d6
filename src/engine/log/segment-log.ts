// The log on disk, as `replica/` uses it: one write in flight, a new segment when the active one is
// full, and background work that writes indexes and incremental state snapshots, and merges the
// snapshots. The caller submits writes, and passes every completion of the disk to `completed`.
//
// A write takes these steps:
//
// 1. `append` switches to the preallocated segment if the active one is full or sealed. If none is
//    ready, it returns false, and the caller tries again after the next completion.
// 2. It puts a frame before the entries, which records up to which index the log was synced and
//    committed. Recovery tells a torn write from damage by these frames.
// 3. It adds the entries to the tail buffer and the index, and submits the write with its fsync.
// 4. `completed` raises `syncedIndex`. A write that found no space is repeated with the same bytes
//    at the same position. Any other error stops the node.
//
// Written entries are never overwritten. So a truncation (`cut`) seals the segment, and writes go
// on in a new one once the manifest has the new end. The rest of the class passes repairs, backups
// and snapshot transfers on to `Maintenance` and `peer-repair/`. DESIGN.md in this folder has the design.

import { assert } from "../../base/lib/assert.ts";
import { doublingBounds, Histogram } from "../../base/lib/collections/histogram.ts";
import type { BackupHead, OpenPart } from "./backup/format.ts";
import type { KeyCompactor } from "./compaction/key-compactor.ts";
import { countsOf } from "./counts.ts";
import { type Disk, type DiskCompletion, type DiskFile, FileError, isUnreadable } from "./disk.ts";
import { DiskBytes } from "./disk-bytes.ts";
import { writeFailed } from "./format/damage.ts";
import { fileName } from "./format/files.ts";
import { IndexFile } from "./format/index-file.ts";
import { encodeChecked, type HardState, META_FILE, type Meta } from "./format/metadata.ts";
import { GrowingIndex } from "./format/offset-index.ts";
import {
  CHAIN_START,
  type ChainEnd,
  ENTRY_BYTES_MAX,
  FRAME_BYTES,
  newEntryHeader,
  putFrame,
  readEntryHeader,
  SEGMENT_DATA_START,
  sealedBytes,
} from "./format/segment.ts";
import type { Gap } from "./gaps.ts";
import type { LogHolds } from "./holds.ts";
import {
  diskBytesOf,
  freshSegment,
  hasEntries,
  type LiveSegment,
  nameOf,
  noteEntry,
} from "./live-segment.ts";
import type { DiskJobs, LogEvent } from "./maintenance/disk-jobs.ts";
import { type Allowed, type LogLimits, Maintenance } from "./maintenance/maintenance.ts";
import { ArchiveRepair } from "./peer-repair/archive-repair.ts";
import { IncomingFiles, type Origin } from "./peer-repair/incoming-files.ts";
import { SegmentRepair } from "./peer-repair/segment-repair.ts";
import { EntryReader } from "./read/entry-reader.ts";
import { OpenFiles } from "./read/open-files.ts";
import { SegmentReader } from "./read/segment-reader.ts";
import { type SealedWrite, TailBuffer } from "./read/tail-buffer.ts";
import type { Floors } from "./reclaim/live-size.ts";
import type { Purge } from "./reclaim/purge.ts";
import type { RecoveredLog } from "./recovery/recovery.ts";
import { replaceFile } from "./run-job.ts";
import { SegmentSet } from "./segment-set.ts";
import { EMPTY_SNAPSHOT, type SnapshotManifest } from "./snapshot-manifest.ts";
import { logTuningOf } from "./tuning.ts";

const APPEND_TOKEN = 0;

/** The on-disk log of one node: appends entries to segment files, and runs the background work on those files. */
export class SegmentLog {
  readonly segments: SegmentSet;
  readonly tail: TailBuffer;
  readonly reader: SegmentReader;
  readonly entries: EntryReader;
  readonly jobs: DiskJobs;
  readonly keys: KeyCompactor;
  readonly holds: LogHolds;
  readonly purge: Purge;
  readonly erasure: Maintenance["erasure"];
  readonly space: Maintenance["space"];
  readonly reclaimer: Maintenance["reclaimer"];
  readonly rewriter: Maintenance["rewriter"];
  readonly savedState: Maintenance["savedState"];
  readonly indexes: Maintenance["indexes"];
  /** Number of writes that have become durable. */
  syncs = 0;
  /** Counters of the log's disk activity, which the metrics read. */
  readonly probe = {
    /** Number of writes submitted to the disk, each with one fsync. */
    writes: 0,
    writtenBytes: 0,
    entries: 0,
    rolls: 0,
    entriesPerWrite: new Histogram(doublingBounds(1, 10)),
    recordsPerEntry: new Histogram(doublingBounds(1, 18)),
    bytesPerWrite: new Histogram(doublingBounds(128, 18)),
  };
  /**
   * Called with a segment that was found damaged. Returns whether it will be repaired, because other nodes have the same
   * entries.
   */
  onDamaged: (segment: LiveSegment, message: string) => boolean = () => false;
  /** Called after compaction has removed the log entries up to this index. */
  onCompacted: (index: number) => void = () => undefined;
  readonly #disk: Disk;
  readonly #open: OpenFiles;
  readonly #limits: LogLimits;
  readonly #maintenance: Maintenance;
  readonly #clusterId: string;
  readonly #randomSalt: () => number;
  #file: DiskFile | undefined;
  #inFlight: SealedWrite | undefined;
  /** The write in flight, while it waits for disk space. To the replica that is a stalled disk. */
  #refused: SealedWrite | undefined;
  #syncedIndex: number;
  /** The synced and the committed log index that the header of the newest disk write has recorded. */
  #framedIndex: number;
  #framedCommitIndex = 0;
  /** The last log entry that a pending truncation keeps. Set until the write in flight ends and the manifest has the log's new end. */
  #cutTo: ChainEnd | undefined;
  #isCutting = false;
  /** Whether the newest segment was sealed early: it takes no more writes, although it has room. */
  #isSealed = false;
  /** The segment that compaction by key or a merge waits for. A new one must follow it, even if nothing is written. */
  #awaited: LiveSegment | undefined;
  /** The last entry of the log when it has no segment left. */
  #end: ChainEnd = CHAIN_START;
  readonly #header = newEntryHeader();

  constructor(options: {
    readonly disk: Disk;
    readonly recovered: RecoveredLog;
    readonly limits: LogLimits;
    readonly randomSalt: () => number;
  }) {
    const { disk, recovered, limits } = options;
    this.#disk = disk;
    this.#limits = limits;
    this.#randomSalt = options.randomSalt;
    this.#clusterId = recovered.meta.clusterId;
    this.segments = new SegmentSet(limits.pointSpacingBytes, recovered.isDeleted);
    this.segments.compacted = recovered.compacted;
    for (const segment of recovered.sealed) this.segments.add(segment);
    this.segments.add(recovered.active);
    this.#maintenance = new Maintenance({ ...options, segments: this.segments });
    this.jobs = this.#maintenance.jobs;
    this.keys = this.#maintenance.keys;
    this.savedState = this.#maintenance.savedState;
    this.holds = this.#maintenance.holds;
    this.indexes = this.#maintenance.indexes;
    ({ space: this.space, reclaimer: this.reclaimer, rewriter: this.rewriter } = this.#maintenance);
    this.purge = this.reclaimer.purge;
    this.erasure = this.#maintenance.erasure;
    this.rewriter.syncedIndex = () => this.#syncedIndex;
    this.keys.seal = () => {
      const { active } = this.segments;
      // Sealing frees the segment's unused end, so only the rest of the next segment needs new
      // space.
      const unusedBytes = Math.max(0, active.fileBytes - sealedBytes(active.position));
      if (!this.space.allows(new DiskBytes(limits.segmentBytes - unusedBytes), DiskBytes.NONE))
        return false;
      [this.#isSealed, this.#awaited] = [true, active];
      return true;
    };
    this.#file = disk.open(fileName(recovered.active.sequence, "log"));
    // Recovery has synced all entries that it accepted.
    this.#syncedIndex = recovered.active.chain.index;
    this.#framedIndex = 0;
    this.tail = new TailBuffer(disk, limits.slabBytes, () =>
      Math.min(limits.tailBytes, limits.bufferBytes?.() ?? Infinity),
    );
    const tuning = logTuningOf(limits);
    this.#open = new OpenFiles(disk, tuning.idleFilesMax);
    this.reader = new SegmentReader(disk, this.segments, this.tail, this.#open, tuning);
    this.entries = new EntryReader(disk, this.segments, this.tail, this.#open, tuning);
    this.reader.files.onDamage = (segment, message) => this.#damaged(segment, message);
    this.#maintenance.onDamage = this.reader.files.onDamage;
    this.entries.onDamage = this.reader.files.onDamage;
    this.#maintenance.onReclaimed = (olds) => this.#reclaimed(olds);
    this.#maintenance.onCompressed = ({ sequence }) => this.#open.drop(sequence);
    // A log without entries ends at its last compacted entry.
    this.#end = recovered.compacted;
  }

  /** The newest log entry that was submitted to the disk. */
  get placedEnd(): ChainEnd {
    return this.segments.hasActive ? this.segments.active.chain : this.#end;
  }

  /** The first index whose entry the log still has. Entries below it cannot be sent to followers or read by index. */
  get firstIndex(): number {
    return this.segments.compacted.index + 1;
  }

  #reclaimed(olds: readonly LiveSegment[]): void {
    this.reader.forget();
    this.entries.forgetGone();
    for (const { sequence } of olds) this.#open.drop(sequence);
    this.onCompacted(this.segments.compacted.index);
  }

  /** Advances the work that frees disk space, which throttles itself. */
  reclaim(nowMs: number, floors: Floors, allowed: Allowed = "all"): void {
    this.#maintenance.reclaim(
      nowMs,
      floors,
      this.probe.writtenBytes,
      this.reader.files.walkedBytes,
      allowed,
    );
  }

  /** The highest log index that is durable on this node. */
  get syncedIndex(): number {
    return this.#syncedIndex;
  }

  /** Whether the log can submit the next write to the disk now. */
  get isIdle(): boolean {
    return this.#inFlight === undefined;
  }

  get bytesInFlight(): number {
    return this.#inFlight === undefined ? 0 : this.#inFlight.end - this.#inFlight.start;
  }

  /** Whether entries are being dropped from the end of the log. Nothing can be appended until that is done. */
  get isCutting(): boolean {
    return this.#cutTo !== undefined;
  }

  /** Whether the disk has too little free space to accept more records. */
  get isFull(): boolean {
    return this.space.isFull;
  }

  /** Total size in bytes of the log's files on the disk, including preallocated space. */
  get segmentBytes(): number {
    const newest = this.segments.all().slice(-1).map(diskBytesOf);
    return DiskBytes.sum([this.segments.sums.disk, ...newest]).count;
  }

  /** About the size of a backup: the written bytes of all segments and archives, and the state snapshot. */
  get storedBytes(): number {
    const newestBytes = this.segments.all().at(-1)?.position ?? 0;
    const baseBytes = this.#maintenance.manifest.current.base?.bytes ?? 0;
    return this.segments.sums.bytes + newestBytes + baseBytes;
  }

  /** The memory of the indexes of sealed files. */
  get indexBytes(): number {
    const sizeOf = ({ index }: LiveSegment): number =>
      index instanceof IndexFile ? index.memoryBytes : 0;
    return this.segments.all().reduce((sum, file) => sum + sizeOf(file), this.indexes.memoryBytes);
  }

  /** Counts of segments and of background work, for metrics. */
  get counts() {
    return countsOf(this.segments, this.#maintenance);
  }

  /**
   * Maximum size in bytes of one disk write to the log: what a new segment holds, but at most the maximum entry size. The
   * first segment may be smaller; a write that does not fit there goes into the next segment.
   */
  get writeBytesMax(): number {
    return Math.min(this.#limits.segmentBytes - SEGMENT_DATA_START, ENTRY_BYTES_MAX);
  }

  /**
   * Submits a disk write of log entries: fills in its frame header, and places it in the active segment or in a new one.
   * Returns false if no segment has room yet, or the log is being truncated; try again after a disk completion. The write
   * buffer must not change until the write completes.
   */
  append(write: SealedWrite, commitIndex: number): boolean {
    assert(this.#inFlight === undefined, "Only one write may be in flight");
    if (this.#cutTo !== undefined || !this.#maintenance.format.admits(write)) return false;
    const bytes = write.end - write.start;
    const shouldRoll = write.entryCount > 0 && this.#maintenance.spare.noteWrite(bytes);
    const mustRoll = this.#isSealed || !this.#hasRoom(bytes);
    if ((mustRoll || shouldRoll) && !this.#roll(commitIndex, mustRoll) && mustRoll) return false;
    const { active } = this.segments;
    const file = this.#file;
    assert(file !== undefined, "The active segment must be open");
    assert(this.#hasRoom(bytes), "A write of %s bytes must fit a prepared segment", bytes);
    assert(
      write.firstIndex === active.chain.index + 1,
      "Index %s must follow %s",
      write.firstIndex,
      active.chain.index,
    );
    const { slab } = write;
    putFrame(
      slab.bytes,
      slab.view,
      write.start,
      {
        position: active.position,
        entryBytes: bytes - FRAME_BYTES,
        entryCount: write.entryCount,
        syncedIndex: this.#syncedIndex,
        firstIndex: write.firstIndex,
        previousChecksum: write.previousChecksum,
        commitIndex: Math.min(commitIndex, write.chain.index),
      },
      active.salt,
    );
    this.tail.place(slab, write.start, write.end, active.sequence, active.position);
    this.#index(write, active);
    this.#disk.append(file, slab.bytes, write.start, write.end, active.position, APPEND_TOKEN);
    active.position += bytes;
    active.chain = write.chain;
    this.#inFlight = write;
    // Pin the write buffer: the kernel reads it until the write completes, even if its log entries are truncated meanwhile.
    slab.pins += 1;
    this.#framedIndex = this.#syncedIndex;
    this.#framedCommitIndex = Math.min(commitIndex, write.chain.index);
    this.probe.writes += 1;
    this.probe.writtenBytes += bytes;
    this.probe.entries += write.entryCount;
    this.probe.entriesPerWrite.record(write.entryCount);
    this.probe.bytesPerWrite.record(bytes);
    return true;
  }

  #hasRoom(bytes: number): boolean {
    const { active } = this.segments;
    return active.position + bytes <= active.fileBytes;
  }

  #index(write: SealedWrite, active: LiveSegment): void {
    const { slab } = write;
    const header = this.#header;
    const { index } = active;
    assert(index instanceof GrowingIndex, "The index of the active segment must be in memory");
    for (let at = write.start + FRAME_BYTES; at < write.end; at += header.bytes) {
      const isEntry = readEntryHeader(slab.view, at, header);
      assert(isEntry, "A write must hold whole entries");
      this.probe.recordsPerEntry.record(header.recordCount);
      const position = active.position + at - write.start;
      index.addEntry(slab.bytes, slab.view, at, header, position);
      noteEntry(active, header, position);
    }
  }

  /**
   * Whether the log needs a write with only a header and no entries, because no write header on disk records yet that the
   * newest entries are durable or committed.
   */
  needsIdleFrame(commitIndex: number): boolean {
    if (!this.isIdle || this.isCutting) return false;
    if (this.segments.hasActive && this.segments.active === this.#awaited) return true;
    // The active segment is damaged and can be repaired only after another segment has taken over the writes.
    if (this.#isSealed) return this.segments.hasActive && this.segments.active.isDamaged;
    return (
      this.#framedIndex < this.#syncedIndex ||
      this.#framedCommitIndex < Math.min(commitIndex, this.#syncedIndex)
    );
  }

  /** Appends a write frame (write header) without entries to the log. It records that the last entries are durable and committed. */
  appendIdleFrame(commitIndex: number): boolean {
    const slab = this.tail.slabFor(FRAME_BYTES);
    const start = slab.used;
    const { active } = this.segments;
    const isTaken = this.append(
      {
        slab,
        start,
        end: start + FRAME_BYTES,
        entryCount: 0,
        firstIndex: active.chain.index + 1,
        previousChecksum: active.chain.checksum,
        chain: active.chain,
      },
      commitIndex,
    );
    if (isTaken) slab.used += FRAME_BYTES;
    return isTaken;
  }

  /** Handles one completed disk operation. Throws `FatalError` if a write or fsync fails, except for lack of space. */
  completed(completion: DiskCompletion): LogEvent | undefined {
    if (completion.token !== APPEND_TOKEN) return this.jobs.completed(completion);
    const write = this.#inFlight;
    assert(write !== undefined, "A completion must belong to a write");
    if (completion.error?.kind === "no_space") {
      if (this.space.makeRoom()) this.#appendAgain(write);
      else this.#refused = write;
      return undefined;
    }
    this.#inFlight = undefined;
    write.slab.pins -= 1;
    if (completion.error !== undefined)
      throw writeFailed("Cannot write to the log", completion.error);
    this.syncs += 1;
    this.#syncedIndex = write.chain.index;
    if (this.#cutTo !== undefined) {
      this.#syncedIndex = Math.min(this.#syncedIndex, this.#cutTo.index);
      this.#cut(this.#cutTo);
    }
    if (write.entryCount === 0) return undefined;
    return { kind: "synced", index: this.#syncedIndex };
  }

  /** Retries a log write that failed because the disk was full. Nothing of it was synced, so the same bytes go to the same position. */
  #appendAgain({ slab, start, end }: SealedWrite): void {
    assert(this.#file !== undefined, "A write must be in flight to an open file");
    const position = this.segments.active.position - (end - start);
    this.#refused = undefined;
    this.#disk.append(this.#file, slab.bytes, start, end, position, APPEND_TOKEN);
  }

  /**
   * Truncates the log after the entry `end`. The removed entries were never committed, so no client got an
   * acknowledgement, and indexes and state snapshots on disk do not contain them. Nothing can be appended until the manifest
   * has the log's new end.
   */
  cut(end: ChainEnd): void {
    if (end.index >= (this.#cutTo ?? this.placedEnd).index) return;
    this.#syncedIndex = Math.min(this.#syncedIndex, end.index);
    this.#framedIndex = Math.min(this.#framedIndex, end.index);
    this.#cutTo = end;
    if (this.#inFlight === undefined) this.#cut(end);
  }

  /** Removes the log entries after `end` from the segments. No write may be in flight. */
  #cut(end: ChainEnd): void {
    if (this.#isCutting) return;
    this.#isCutting = true;
    this.#file?.close();
    this.#file = undefined;
    this.#isSealed = true;
    this.reader.forget();
    this.entries.forget();
    const dropped: LiveSegment[] = [];
    // Keep an empty segment at the truncation point: it loses no entries, and a pending manifest write may already list it.
    const isBehind = ({ firstIndex, chain }: LiveSegment): boolean =>
      firstIndex > end.index && chain.index > end.index;
    while (this.segments.hasActive && isBehind(this.segments.active))
      dropped.push(this.segments.dropNewest());
    if (this.segments.hasActive) this.segments.shorten(this.#disk.files, end);
    this.#end = end;
    this.#maintenance.cut(dropped, () => {
      this.#isCutting = false;
      const further = this.#cutTo;
      this.#cutTo = undefined;
      if (further !== undefined && further.index < end.index) this.cut(further);
    });
  }

  /** Saves this node's term and vote. The event `state_saved` tells when they are durable. */
  saveState(state: HardState): void {
    this.#maintenance.savedState.save(state);
  }

  /** Saves `meta.json` in the background. */
  saveMeta(meta: Meta): void {
    this.#maintenance.saveMeta(meta);
  }

  /** Starts the log's due background work. @param appliedIndex Only applied segments get their offset index and file of state changes. */
  maintain(appliedIndex: number, deadKeyBytes = 0): void {
    this.#maintenance.maintain(appliedIndex, this.#syncedIndex);
    if (!this.isCutting && this.#maintenance.freeKeys(appliedIndex, deadKeyBytes))
      [this.#isSealed, this.#awaited] = [true, this.segments.active];
  }

  /** Marks a segment as damaged. Returns whether it is being repaired. */
  #damaged(segment: LiveSegment, message: string): boolean {
    segment.isDamaged = true;
    const isRepairing = this.onDamaged(segment, message);
    // A repair cannot replace the segment that takes writes, so further writes go into a new segment.
    if (isRepairing && this.segments.hasActive && segment === this.segments.active)
      this.#isSealed = true;
    return isRepairing;
  }

  /** Reports that a read which bypassed the log's own readers has failed on the file `name`, which may be damaged. */
  readFailed(name: string | undefined, error: unknown): void {
    if (!isUnreadable(error)) return;
    const segment = this.segments.all().find((live) => nameOf(live) === name);
    if (segment !== undefined) this.#damaged(segment, error.message);
  }

  /**
   * Records in the manifest why this node's data cannot be used, and stops the node. At its next start, the node refuses
   * to run or moves its data to `quarantine/`.
   */
  condemn(message: string): void {
    this.#maintenance.manifest.condemn(message);
  }

  /** Verifies the next sealed segment, or the base snapshot, in the background. */
  scrub(): void {
    this.#maintenance.scrubber.next();
  }

  /** Verifies the named files in the background, because another node could not use them. */
  scrubFiles(names: readonly string[]): void {
    this.#maintenance.scrubber.suspect(names);
  }

  /** Whether a file that was named to `scrubFiles` still awaits its result. */
  get hasSuspectFiles(): boolean {
    return this.#maintenance.scrubber.hasSuspects;
  }

  /** Whether a damaged segment may be repaired now. */
  mayRepair(damaged: LiveSegment): boolean {
    return this.segments.all().includes(damaged) && this.#maintenance.mayReplace(damaged);
  }

  /** Whether a segment or archive is still part of the log. */
  has(segment: LiveSegment): boolean {
    return this.segments.has(segment);
  }

  /** Begins to repair a damaged segment with entries from other nodes. */
  repair(damaged: LiveSegment): SegmentRepair {
    return new SegmentRepair(damaged, this.#maintenance.host, this.#clusterId, this.#randomSalt());
  }

  /**
   * Whether a repair of a damaged segment may fetch only its records, not its whole log entries. That is enough if the
   * full state snapshot already includes all state changes of the segment.
   */
  mayKeepRecordsAlone(damaged: LiveSegment): boolean {
    const mayRepair = this.mayRepair(damaged) && !damaged.isRepairing;
    return mayRepair && damaged.isDerived && this.rewriter.isCovered(damaged);
  }

  /** Gives up on a damaged file that no peer can replace. The node must re-sync from its peers after its next start. */
  giveUp(damaged: LiveSegment, reason: string): void {
    this.#maintenance.manifest.condemn(`Cannot repair ${nameOf(damaged)}: ${reason}`);
  }

  /** Begins to repair a damaged segment or archive by writing its live records, and those of `gaps`, to a new archive. */
  repairRecords(
    damaged: LiveSegment,
    floorOf: Floors["floorOf"],
    gaps?: readonly Gap[],
  ): ArchiveRepair {
    this.keys.forget();
    const form = this.rewriter.formFor([damaged]);
    return new ArchiveRepair(damaged, this.#maintenance.host, this.#clusterId, floorOf, form, gaps);
  }

  /** Verifies the new archive file that a repair has written, and replaces the damaged file by it. */
  repairedRecords(repair: ArchiveRepair, done: (error: FileError | undefined) => void): void {
    const take = (archive: LiveSegment | undefined): void => {
      if (!this.rewriter.isCovered(repair.damaged))
        done(new FileError("not_found", "The base is being rebuilt"));
      else
        this.rewriter.replace([repair.damaged], archive, () => {
          this.keys.forget();
          done(undefined);
        });
    };
    if (repair.isEmpty) take(undefined);
    else repair.verify((found) => (found instanceof FileError ? done(found) : take(found)));
  }

  /** Replaces a damaged segment by its repaired and verified copy. */
  repaired(repair: SegmentRepair, then: () => void): void {
    this.#maintenance.replaceSegment(repair.damaged, repair.fresh, () => {
      this.reader.forget();
      this.entries.forget();
      then();
    });
  }

  /** The log's immutable files, as a snapshot from which another node can re-sync; undefined if there are none yet. */
  offer(): SnapshotManifest | undefined {
    return this.#maintenance.offer();
  }

  /**
   * The files that contain the log up to an applied entry, for a backup: the immutable files, and the newer segments,
   * which may also contain later entries.
   */
  filesUpTo(appliedIndex: number): Pick<BackupHead, "offer" | "open"> {
    const offer = this.offer() ?? EMPTY_SNAPSHOT;
    const open: OpenPart[] = [];
    for (const segment of this.segments.all()) {
      const { kind, sequence, salt, firstIndex, chain, position } = segment;
      if (kind !== "log" || !hasEntries(segment)) continue;
      if (chain.index <= offer.index || firstIndex > appliedIndex) continue;
      open.push({ sequence, salt, firstIndex, bytes: position });
    }
    return { offer, open };
  }

  /** Begins to receive a snapshot from a peer. Its files are stored next to those of this log. */
  receive(offer: SnapshotManifest, origin: Origin, begun: () => void): IncomingFiles {
    const tuning = logTuningOf(this.#limits);
    const transfer = { ...origin, tuning, formatSteps: () => this.rewriter.formatSteps() };
    return new IncomingFiles(offer, this.#maintenance.host, this.#clusterId, begun, transfer);
  }

  /** Replaces the files of this log by a snapshot received from a peer. This log object must not be used afterwards. Blocks. */
  replaceBy(incoming: IncomingFiles): void {
    assert(this.isQuiet, "A log must be idle when it is replaced");
    this.#open.close();
    incoming.install(this.#disk.files);
  }

  /**
   * Gives the data directory a new incarnation (id) before it is opened again, so that other nodes do not rely on what the
   * old incarnation had acknowledged.
   */
  reincarnate(meta: Meta): void {
    assert(this.isQuiet, "A log must be idle when it is opened again");
    replaceFile(this.#disk.files, META_FILE, encodeChecked(this.rewriter.stamped(meta)));
  }

  /** Whether the log has no disk write and no background job in progress. */
  get isQuiet(): boolean {
    return this.isIdle && this.jobs.isQuiet;
  }

  /** Starts a background check of the free disk space. A refused write is its own check: `statfs` may not know of a quota. */
  measureFreeSpace(): void {
    if (this.#refused === undefined) this.#maintenance.measureFreeSpace();
    else this.retryRefused();
  }

  /** Repeats the write that has found the disk full, if there is one. */
  retryRefused(): void {
    if (this.#refused !== undefined) this.#appendAgain(this.#refused);
  }

  /** Closes the log's files. No write and no background job may be in progress. */
  close(): void {
    this.#open.close();
    this.#file?.close();
  }

  #roll(commitIndex: number, isNeeded: boolean): boolean {
    const sealed = this.segments.hasActive ? this.segments.active : undefined;
    const spare = this.#maintenance.takeSpare(
      sealed,
      Math.min(commitIndex, this.#syncedIndex),
      isNeeded,
    );
    if (spare === undefined) return false;
    this.segments.add(freshSegment(spare, sealed?.chain ?? this.#end));
    this.#isSealed = false;
    this.#file?.close();
    this.#file = this.#disk.open(fileName(spare.sequence, "log"));
    this.probe.rolls += 1;
    return true;
  }
}
