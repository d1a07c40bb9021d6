// Repairs the data directory of a single-node cluster, so that it can start although its log is damaged in a part that a start
// needs. Lost entries become a damaged range of the log, like damage in a sealed segment: reads of the range fail with the
// next readable offset, all other records are served, and no offset is assigned twice. Damaged files stay in use for their
// intact records.

import { RECORD_BYTES_MIN } from "../../../base/model/record.ts";
import { PlainFiles } from "../compression/plain-files.ts";
import { FileError, type Files, type ReadableFiles } from "../disk.ts";
import { encodeArchiveHeader, indexArchive } from "../format/archive.ts";
import { corrupt, unusable, withDamage } from "../format/damage.ts";
import { headerOf, saltOf, writtenEnd } from "../format/damaged-segment.ts";
import { extentOf, segmentFiles } from "../format/extents.ts";
import { COMPRESSED_FORMAT, dataFormat, fileName, parseFileName } from "../format/files.ts";
import {
  type ArchiveFile,
  type BaseFile,
  encodeManifest,
  endOf,
  type Manifest,
  missingFiles,
  type SealedSegment,
} from "../format/manifest.ts";
import { encodeChecked, MANIFEST_FILE, META_FILE, type Meta } from "../format/metadata.ts";
import { GrowingIndex, IndexFile, type SegmentIndex } from "../format/offset-index.ts";
import {
  CHAIN_START,
  type ChainEnd,
  ENTRY_HEADER_BYTES,
  encodeSegmentHeader,
  SEGMENT_DATA_START,
} from "../format/segment.ts";
import { chainBefore } from "../live-segment.ts";
import { replaceFile } from "../run-job.ts";
import { writeTables } from "../state/derive.ts";
import { mergeBase } from "../state/merge.ts";
import { intactBase, isWhole, StateFileReader } from "../state/state-file.ts";
import { SalvagedBase } from "./damaged-base.ts";
import { readMetadata } from "./damaged-metadata.ts";
import { coverLost, type MakeLost } from "./lost-places.ts";
import { type LostRecords, RepairNotes } from "./notes.ts";
import { type ArchivePart, lostPart, readPart, type SegmentPart } from "./parts.ts";
import { withFiller } from "./salvage.ts";

/** What a repair of a damaged data directory would do. */
export interface RepairPlan {
  readonly nodeId: string;
  /** The problems found in the data directory, one sentence each. Empty if the directory needs no repair. */
  readonly problems: readonly string[];
  readonly lost: readonly LostRecords[];
  /** Number of lost log entries. Besides records, they may have contained changes to topics, groups and keys. */
  readonly lostEntries: number;
  /** Number of Kafka's transactions that are aborted, because they were open or their commit is lost. */
  readonly abortedTransactions: number;
  /**
   * Number of offsets that every partition skips when an unknown amount of the log's end is lost. It is more than the lost part
   * can have used, so that no offset is assigned twice. 0 if no such loss happened.
   */
  readonly skippedOffsets: number;
  /** The time at which the last intact log entry was written, in milliseconds. */
  readonly lastWholeMs: number;
  /** Applies the repair to the data directory. If interrupted, the repair can be planned and applied again. Throws `FileError`. */
  readonly apply: () => void;
}

/** The least size that a repair assumes for a missing segment. Those after a start, a restore or a repair are smaller than the rest. */
const SEGMENT_BYTES = 64 << 20;

/** Plans the repair of a data directory that no node has open. Changes nothing. Throws `FatalError`, `FileError`. */
export const planRepair = (files: Files, randomSalt: () => number): RepairPlan =>
  withDamage(() => new Repair(PlainFiles.of(files), randomSalt).plan());

class Repair {
  readonly #files: PlainFiles;
  /** Read access to the data directory's files that returns filler for unreadable bytes instead of throwing an error. */
  readonly #readable: ReadableFiles;
  readonly #randomSalt: () => number;
  readonly #meta: Meta;
  readonly #manifest: Manifest;
  readonly #isMetaLost: boolean;
  readonly #isManifestLost: boolean;
  /** Last log index that the base snapshot includes. Segments up to this index need no file of state changes (delta). */
  #baseIndex: number;
  #isBaseLost = false;
  /** The intact part of a damaged state snapshot. Needed if compaction has removed log entries, so that replay cannot rebuild the state. */
  #salvaged: SalvagedBase | undefined;
  readonly #notes = new RepairNotes();
  /** The segments of the repaired log, in log order. */
  #parts: SegmentPart[] = [];
  readonly #archives: ArchivePart[] = [];
  /** Names of preallocated segment files that contain no log entries. */
  readonly #unused: string[] = [];
  /** Names of log files that are so damaged that nothing in them can be read. */
  readonly #hopeless: string[] = [];
  /** Sequence numbers of the new segments that stand for lost entries and offsets. */
  readonly #placeholders: number[] = [];
  #nextSequence: number;
  readonly #compacted: ChainEnd;
  /** The last log entry that the repair has found so far. */
  #end: ChainEnd;

  constructor(files: PlainFiles, randomSalt: () => number) {
    this.#files = files;
    this.#readable = withFiller(files);
    this.#randomSalt = randomSalt;
    const read = readMetadata(files, this.#notes.problems);
    const hasCompressed = files.list().some((name) => files.compressedBytes(name) !== undefined);
    const format = Math.max(read.meta.format, hasCompressed ? COMPRESSED_FORMAT : 0);
    this.#meta = { ...read.meta, format };
    this.#manifest = read.manifest;
    this.#isMetaLost = read.isMetaLost;
    this.#isManifestLost = read.isManifestLost;
    this.#baseIndex = this.#manifest.base?.lastIndex ?? 0;
    this.#compacted = this.#manifest.compacted ?? CHAIN_START;
    this.#end = this.#compacted;
    this.#notes.syncedIndex = read.hardState.commitIndex;
    const used = files.list().map((name) => parseFileName(name)?.sequence ?? 0);
    this.#nextSequence = Math.max(this.#manifest.nextSequence, ...used.map((used) => used + 1));
  }

  plan(): RepairPlan {
    const notes = this.#notes;
    const { base, segments, archives } = this.#manifest;
    if (base !== null) this.#foldBase(intactBase(this.#files, base.sequence));
    for (const segment of segments) this.#addSealed(segment);
    for (const archive of archives) this.#addArchive(archive);
    this.#addOpen();
    // If the beginning of the log was compacted, only the manifest tells which state snapshot and archive files replace it.
    if (this.#isManifestLost && (this.#parts.length === 0 || this.#placeholders.length > 0))
      throw unusable(
        `Cannot repair the directory: ${MANIFEST_FILE} is missing or damaged, and the log does not begin at its first entry, or has a gap. Restore a backup, or save the records: ayder export`,
      );
    const lastWholeMs = this.#end.timestampMs;
    const isDamaged = this.#notes.problems.length > 0;
    if (isDamaged && notes.hasLoss && this.#end.index === 0)
      throw unusable(
        "Cannot repair the directory: no entry of its log is intact. Restore a backup, or start on an empty directory",
      );
    const files = [
      ...this.#archives.map(({ archive, index }) => ({ index, lastIndex: archive.lastIndex })),
      ...this.#parts.map(({ sealed, index }) => ({ index, lastIndex: sealed.lastIndex })),
    ];
    this.#salvaged?.complete(files);
    notes.finish();
    if (isDamaged)
      this.#parts = coverLost(notes, this.#parts, this.#archives, this.#compacted, this.#makeLost);
    return {
      nodeId: this.#meta.nodeId,
      problems: this.#notes.problems,
      lost: notes.lost,
      lostEntries: this.#notes.lostEntries,
      abortedTransactions: isDamaged && notes.hasLoss ? notes.transactions.open().length : 0,
      skippedOffsets: isDamaged ? Math.ceil(this.#notes.lostBytes / RECORD_BYTES_MIN) : 0,
      lastWholeMs,
      apply: () => {
        if (isDamaged) this.#apply();
      },
    };
  }

  /**
   * Loads the state snapshot. If the snapshot is damaged, the repair replays all entries that the log still contains.
   * Changes that compaction has removed from the log come from the intact blocks of the snapshot.
   */
  #foldBase(name: string): void {
    if (isWhole(this.#files, name)) {
      this.#fold(name);
      this.#notes.baseIndex = this.#baseIndex;
      return;
    }
    this.#isBaseLost = true;
    const { compacted } = this.#manifest;
    this.#baseIndex = this.#compacted.index;
    if (compacted === null) return;
    this.#notes.problems.push(
      `${name} is damaged: it lacks some changes of topics, groups and keys before index ${compacted.index}`,
    );
    this.#salvaged = new SalvagedBase(this.#readable, name, compacted, this.#notes);
  }

  /** Reads all items of a base snapshot or delta. */
  #fold(name: string): void {
    const reader = new StateFileReader(this.#files, name, corrupt);
    while (reader.next()) this.#notes.take(reader.item, reader.header.chain.index);
  }

  /** Adds a sealed segment to the repaired log. Even if it is lost, an intact index and file of state changes tell what it contained. */
  #addSealed(segment: SealedSegment): void {
    const { sequence, lastIndex, validBytes, isDerived } = segment;
    const name = fileName(sequence, "log");
    const salt = saltOf(this.#readable, name);
    const index = isDerived ? this.#indexOf(sequence) : undefined;
    const delta = fileName(sequence, "delta");
    const isFolded = lastIndex <= this.#baseIndex;
    if (index !== undefined && (isFolded || isWhole(this.#files, delta))) {
      this.#bridge(segment);
      if (!isFolded) this.#fold(delta);
      const isMade = (this.#files.size(name) ?? 0) < validBytes || !headerOf(this.#readable, name);
      if (isMade) this.#loseFile(name, index);
      this.#add({ sealed: segment, salt: salt ?? this.#randomSalt(), index, isMade });
      return;
    }
    const before = chainBefore(segment, this.#end);
    const found = this.#read(sequence, salt, validBytes, before);
    if (found === undefined) {
      this.#notes.problems.push(`${name} is missing, or nothing in it can be read`);
      this.#hopeless.push(name);
      this.#notes.lostBytes += validBytes;
      return;
    }
    this.#bridge(found.sealed);
    if (found.sealed.lastIndex < lastIndex) {
      this.#notes.problems.push(
        `${name} at ${found.sealed.validBytes}: its last entries cannot be read`,
      );
      this.#notes.lostEntries += lastIndex - found.sealed.lastIndex;
      this.#notes.lostBytes += validBytes - found.sealed.validBytes;
    }
    // Keep the segment's last index, term and checksum from the manifest, even if its last entries are lost.
    const { terms, firstIndex, validBytes: wholeBytes } = found.sealed;
    const sealed = { ...segment, terms, firstIndex, validBytes: wholeBytes, isDerived: true };
    this.#add({ ...found, sealed });
  }

  #read(
    sequence: number,
    salt: number | undefined,
    end: number,
    chain: ChainEnd,
  ): SegmentPart | undefined {
    if (salt === undefined) return undefined;
    return readPart(this.#readable, this.#notes, { sequence, salt, end, chain });
  }

  readonly #makeLost: MakeLost = (firstIndex, chain, gaps) => {
    const file = { sequence: this.#nextSequence++, salt: this.#randomSalt() };
    this.#placeholders.push(file.sequence);
    const part = lostPart(file, firstIndex, chain, gaps);
    this.#notes.mending = part.delta;
    return part;
  };

  /** Notes the lost records of a segment or archive that is missing or truncated. The file's index tells which records they are. */
  #loseFile(name: string, index: SegmentIndex): void {
    const size = this.#files.size(name);
    this.#notes.problems.push(
      size === undefined ? `${name} is missing` : `${name} is cut off, or its header is damaged`,
    );
    for (const { key, firstOffset: from, nextOffset: to } of index.ranges())
      this.#notes.lose({ key, from, to });
  }

  /** Adds the newest segments, which the manifest does not describe, to the repaired log. */
  #addOpen(): void {
    const missing = missingFiles(this.#files, this.#manifest);
    for (const name of missing)
      this.#notes.problems.push(`${name} is missing, although the manifest lists it`);
    const { open } = segmentFiles(this.#files, this.#manifest);
    /** Number of bytes found after the last intact log entry, and an upper bound for the bytes that were written there. */
    let tornBytes = 0;
    let room = 0;
    let newest = 0;
    for (const file of open) {
      const { name, sequence } = file;
      const size = this.#files.size(name) ?? 0;
      const header = headerOf(this.#readable, name);
      // The segment file was copied from another cluster's log. The next start moves it to `quarantine/`.
      if (header !== undefined && header.clusterId !== this.#meta.clusterId) continue;
      const salt = saltOf(this.#readable, name);
      const { end, missingBytes } = extentOf(this.#readable, file, open);
      const found = this.#read(sequence, salt, end, this.#end);
      const writtenTo = writtenEnd(this.#readable, name);
      if (missingBytes > 0)
        this.#notes.problems.push(
          `${name} is cut off: it has ${size} bytes of ${size + missingBytes}`,
        );
      this.#notes.lostBytes += missingBytes;
      if (found === undefined && writtenTo <= SEGMENT_DATA_START) {
        this.#unused.push(name);
        continue;
      }
      if (found === undefined) {
        // The segment has no readable entry. If its header is valid, its first write was torn: recovery truncates a torn
        // write, so report no problem.
        if (header === undefined) this.#notes.problems.push(`${name}: nothing in it can be read`);
        this.#hopeless.push(name);
        tornBytes += writtenTo;
        continue;
      }
      newest = sequence;
      const { validBytes } = found.sealed;
      tornBytes = Math.max(0, writtenTo - validBytes);
      room = size - validBytes;
      if (found.isMade) this.#notes.problems.push(`${name}: its header is damaged`);
      const isAfterGap = found.sealed.firstIndex > Math.max(this.#end.index, this.#baseIndex) + 1;
      // An earlier problem, such as a missing file, may explain the gap.
      if (isAfterGap && this.#notes.problems.length === 0)
        this.#notes.problems.push(
          `the entries before index ${found.sealed.firstIndex} cannot be read`,
        );
      this.#bridge(found.sealed);
      this.#add(found);
    }
    if (this.#end.index < this.#notes.syncedIndex) {
      this.#notes.problems.push(
        `the log ends at index ${this.#end.index}, but index ${this.#notes.syncedIndex} was durable`,
      );
      // Each later file may have been emptied. Without a manifest, nothing shows whether there were any.
      const later = open.filter(({ sequence }) => sequence > newest).length;
      room += Math.max(later, Number(this.#isManifestLost)) * this.#missingBytes;
      tornBytes = Math.max(tornBytes, room, ENTRY_HEADER_BYTES);
    }
    const behind = missing.filter((name) => (parseFileName(name)?.sequence ?? 0) > newest);
    this.#notes.lostBytes += tornBytes + behind.length * this.#missingBytes;
  }

  /** The size that the repair assumes for a missing segment file. */
  get #missingBytes(): number {
    return this.#files
      .list()
      .filter((name) => parseFileName(name)?.kind === "log")
      .map((name) => headerOf(this.#readable, name)?.fileBytes ?? this.#files.size(name) ?? 0)
      .reduce((most, bytes) => Math.max(most, bytes), SEGMENT_BYTES);
  }

  /** Adds a placeholder segment for the log entries that are lost before a segment. */
  #bridge({ firstIndex, previousChecksum: checksum }: SealedSegment): void {
    const next = this.#end.index + 1;
    if (firstIndex <= next) return;
    this.#notes.lostEntries += firstIndex - next;
    this.#notes.lostBytes += this.#missingBytes;
    const chain = { ...this.#end, index: firstIndex - 1, checksum };
    this.#parts.push(this.#makeLost(next, chain, []));
  }

  #add(part: SegmentPart): void {
    this.#parts.push(part);
    if (part.sealed.lastIndex > this.#end.index) this.#end = endOf(part.sealed);
  }

  #addArchive(archive: ArchiveFile): void {
    const { sequence, validBytes } = archive;
    const name = fileName(sequence, "archive");
    const isThere = (this.#files.size(name) ?? 0) >= validBytes;
    const index = this.#indexOf(sequence) ?? this.#indexOfArchive(archive);
    if (index === undefined) {
      this.#notes.problems.push(`${name} is damaged, and so is its index`);
      this.#hopeless.push(name);
      return;
    }
    if (!isThere) this.#loseFile(name, index);
    this.#archives.push({ archive, index, isMade: !isThere });
  }

  /** The repair takes effect with its manifest. Until then no step may hide a loss from a start or from the next repair. */
  #apply(): void {
    const files = this.#files;
    const { clusterId } = this.#meta;
    if (!this.#isManifestLost) replaceFile(files, MANIFEST_FILE, encodeChecked(this.#interim()));
    for (const part of this.#parts) {
      const { sealed, index, delta } = part;
      if (delta === undefined || !(index instanceof GrowingIndex)) continue;
      this.#makeSegment(part);
      writeTables(files, { sequence: sealed.sequence, clusterId }, index, delta, endOf(sealed));
    }
    const base = this.#rebuildBase();
    const manifest: Manifest = {
      ...this.#manifest,
      base,
      // A transaction that is aborted now may have records in files that counted as clean.
      clean: undefined,
      nextSequence: this.#nextSequence,
      openFrom: this.#nextSequence,
      open: [],
      segments: this.#parts.map(({ sealed }) => sealed),
      archives: this.#archives.map(({ archive }) => archive),
    };
    files.syncDirectory();
    replaceFile(files, MANIFEST_FILE, encodeManifest(manifest));
    // Beside its intact tables, a file that is filled up looks whole.
    for (const part of this.#parts) if (part.delta === undefined) this.#makeSegment(part);
    for (const { archive, isMade } of this.#archives) {
      const { sequence, validBytes } = archive;
      const header = encodeArchiveHeader(sequence, validBytes, clusterId);
      if (isMade) this.#make(fileName(sequence, "archive"), header, validBytes);
    }
    const format = Math.max(this.#meta.format, dataFormat(this.#notes.featureLevel));
    if (this.#isMetaLost) replaceFile(files, META_FILE, encodeChecked({ ...this.#meta, format }));
    const old = this.#manifest.base;
    if (old !== null && old.sequence !== base?.sequence)
      this.#hopeless.push(fileName(old.sequence, "base"));
    for (const name of this.#hopeless) if (files.size(name) !== undefined) files.quarantine(name);
    for (const name of this.#unused) files.remove(name);
    files.syncDirectory();
  }

  /** The manifest during the repair. It stops a start, and vouches for none of the tables and placeholders that are being written. */
  #interim(): Manifest {
    const { segments, incoming } = this.#manifest;
    const written = new Set(
      this.#parts.flatMap(({ sealed, delta }) => (delta === undefined ? [] : sealed.sequence)),
    );
    return {
      ...this.#manifest,
      damage: "A repair was interrupted",
      nextSequence: this.#nextSequence,
      incoming: [...incoming, ...this.#placeholders],
      segments: segments.map((one) =>
        written.has(one.sequence) ? { ...one, isDerived: false } : one,
      ),
    };
  }

  /** The full state snapshot for the repaired log: the present one, none, or a new one made from the intact parts of the damaged one. */
  #rebuildBase(): BaseFile | null {
    const { base, compacted } = this.#manifest;
    if (!this.#isBaseLost) return base;
    if (this.#salvaged === undefined || compacted === null) return null;
    const { clusterId } = this.#meta;
    const later = this.#parts.filter(({ sealed }) => sealed.lastIndex > compacted.index);
    const [partial, sequence] = [this.#nextSequence++, this.#nextSequence++];
    this.#salvaged.write(this.#files, fileName(partial, "base"), partial, clusterId);
    const deltaSequences = later.map(({ sealed }) => sealed.sequence);
    const merged = mergeBase(this.#files, {
      kind: "merge_base",
      sequence,
      clusterId,
      baseSequence: partial,
      deltaSequences,
    });
    this.#files.remove(fileName(partial, "base"));
    return { sequence, ...merged };
  }

  #makeSegment({ sealed: { sequence, validBytes }, salt, isMade }: SegmentPart): void {
    if (!isMade) return;
    const name = fileName(sequence, "log");
    const fileBytes = Math.max(validBytes, this.#files.size(name) ?? 0);
    const { clusterId } = this.#meta;
    this.#make(name, encodeSegmentHeader({ sequence, salt, fileBytes, clusterId }), validBytes);
  }

  /** A file gets its length last, so that the next repair notices an unfinished one. */
  #make(name: string, header: Uint8Array, bytes: number): void {
    const size = this.#files.size(name);
    if (size === undefined) this.#files.create(name);
    this.#files.write(name, 0, header);
    this.#files.sync(name);
    if (Math.max(size ?? 0, header.length) >= bytes) return;
    this.#files.write(name, bytes - 1, new Uint8Array(1));
    this.#files.sync(name);
  }

  #indexOf(sequence: number): SegmentIndex | undefined {
    const bytes = this.#files.map(fileName(sequence, "index"));
    return bytes && IndexFile.open(bytes, sequence, this.#meta.clusterId);
  }

  #indexOfArchive(archive: ArchiveFile): SegmentIndex | undefined {
    try {
      return indexArchive(this.#files, { ...archive, clusterId: this.#meta.clusterId });
    } catch (error) {
      if (error instanceof FileError) return undefined;
      throw error;
    }
  }
}
