// Recovery at start: restores a log that contains every acknowledged entry. It distinguishes damage
// from a torn last write, which was never acknowledged and is cut off. After damage to the newest
// entries, a single-node cluster refuses to start, and a cluster member gives its data directory a
// new id and gets the entries from its peers. Any other damage stops the start. Recovery can be
// interrupted at any point and run again.
//
// `check` decides whether the node may start:
//
// 1. Load the state snapshot (the base), and the deltas of the sealed segments after it. From the
//    first unusable delta on, replay the entries instead.
// 2. Scan the unsealed segments up to the first invalid data. Replay the committed entries, and
//    keep the later ones for Raft. On a single node, all are committed.
// 3. Compare the last valid index with the highest one that any file calls durable. If it is lower,
//    or a listed file is missing, the log is damaged. Otherwise invalid data is a torn write.
//
// `run` then prepares the log for writes:
//
// 4. Write and sync the last write of each unsealed segment again. After a crash of only the
//    process, it may have been read from the page cache.
// 5. Remove leftover files, and seal a torn segment after its last whole entry.
// 6. Choose or create the active segment, and list the open segments in the manifest.

import { assert } from "../../../base/lib/assert.ts";
import { isAlone } from "../../../base/model/cluster.ts";
import type { CommandCursor } from "../../../base/model/command-codec.ts";
import type { Files } from "../disk.ts";
import { corrupt, unusable, withDamage } from "../format/damage.ts";
import { FILE_KINDS, fileName, parseFileName } from "../format/files.ts";
import { readSummary } from "../format/index-file.ts";
import {
  encodeManifest,
  knownDurable,
  listedAsOpen,
  type Manifest,
  readManifest,
  type SealedSegment,
} from "../format/manifest.ts";
import {
  encodeChecked,
  encodeStateSlot,
  type HardState,
  MANIFEST_FILE,
  META_FILE,
  type Meta,
  readWhole,
  STATE_FILE,
  stateSlotPosition,
} from "../format/metadata.ts";
import { GrowingIndex } from "../format/offset-index.ts";
import {
  CHAIN_START,
  type ChainEnd,
  chainOf,
  SEGMENT_DATA_START,
  type SegmentHeader,
} from "../format/segment.ts";
import { type EntryVisitor, findMarks, isZeroFrom, scanSegment } from "../format/segment-scan.ts";
import { mendSmallFiles, replaceFile, writeSlot } from "../format/small-files.ts";
import { checkSizes, findUnsealed, missingFiles } from "../format/unsealed.ts";
import { isPlaceholder, withoutGap } from "../legacy.ts";
import {
  chainBefore,
  freshSegment,
  type LiveSegment,
  newSegmentHeader,
  noteEntry,
  sealedOf,
} from "../live-segment.ts";
import { IndexPages } from "../read/index-pages.ts";
import { isUsableDelta } from "../state/state-file.ts";
import {
  foldBase,
  foldFile,
  markRange,
  openSealed,
  prepareSegment,
  type Report,
  recoverArchive,
  useCopy,
  writeAgain,
} from "./files.ts";
import { type Identity, removeLeftovers } from "./identity.ts";
import { refuseMixed } from "./own-folder.ts";

/** The settings and callbacks for recovering the log at startup. */
export interface RecoveryOptions {
  readonly identity: Identity;
  /** Size of the segment that is created if the log has none to continue with. The start waits until it is filled with zeros. */
  readonly startSegmentBytes: number;
  /**
   * Size of the segments that are preallocated while the node runs. Recovery removes a smaller preallocated segment, which
   * may not hold the next write.
   */
  readonly segmentBytes: number;
  /** Returns 32 random hexadecimal digits: the data directory's new incarnation (id) when acknowledged entries are lost. */
  readonly randomId: () => string;
  /** Returns a random number below 2^32, as the salt that seeds the checksums of a new segment. */
  readonly randomSalt: () => number;
  /** Called with each item of the saved state (snapshot and deltas), oldest first, before any log entry is replayed. */
  readonly fold: (item: CommandCursor) => void;
  /** Called when the snapshot items that recovery has delivered so far turn out to be invalid: the caller must reset its state to empty. */
  readonly startOver: () => void;
  /** Called in order with each committed log entry that the state snapshots on disk do not include. */
  readonly replay: EntryVisitor;
  readonly report: Report;
}

/** The result of recovery at startup: a log that is ready for use. */
export interface RecoveredLog {
  readonly meta: Meta;
  readonly manifest: Manifest;
  readonly hardState: HardState;
  readonly stateCounter: number;
  /** Sealed segments and archives, in log order. */
  readonly sealed: readonly LiveSegment[];
  /** The last compacted entry (compaction point). The log has every entry after it. */
  readonly compacted: ChainEnd;
  readonly active: LiveSegment;
  /** Header of the preallocated next segment; undefined if there is none. */
  readonly spare: SegmentHeader | undefined;
  readonly nextSequence: number;
  readonly topicIdMax: number;
  readonly replayedEntries: number;
  /** The last log entry that the recovered state includes, whether loaded from saved state or replayed. */
  readonly appliedChain: ChainEnd;
  /** The log entries after the last applied one: durable on this node, but not known to be committed. */
  readonly unapplied: readonly Uint8Array[];
  /** The first log index of each Raft term, as `[index, term]`, oldest first. */
  readonly terms: readonly (readonly [number, number])[];
  readonly indexes: IndexPages;
  /** For the files that the open log rebuilds. */
  readonly report: Report;
  /** Whether the topic of a partition is deleted by an applied entry. The owner of the state adds it. */
  readonly isDeleted?: (key: number) => boolean;
}

/** Recovers the log in the data directory, so that the node can start. Throws `FatalError`, `FileError`. */
export const recover = (files: Files, options: RecoveryOptions): RecoveredLog =>
  withDamage(() => new Recovery(files, options).run());

/** Makes every check of `recover`, and stops before it prepares the log for writes. Throws what `recover` throws. */
export function checkRecovery(files: Files, options: RecoveryOptions): void {
  withDamage(() => new Recovery(files, options).check());
}

/** The result of scanning the unsealed segments at the end of the log, which the manifest does not list as sealed. */
interface Tail {
  /** The unsealed segments that contain entries, and the active segment. */
  readonly live: LiveSegment[];
  /** Segments after the first invalid write. Recovery accepts none of their entries. */
  readonly behindFault: SegmentHeader[];
  /** The byte range of the last disk write in each unsealed segment. No later write has recorded yet that it is durable. */
  readonly lastWrites: Map<string, { readonly from: number; readonly to: number }>;
  spare: SegmentHeader | undefined;
  /** The segment in which the scan found invalid data, and what is wrong there. */
  fault: { readonly segment: LiveSegment; readonly text: string } | undefined;
  /** The highest log index that any file of the data directory reports as durable. */
  syncedIndex: number;
}

const lastOf = ({ fault, live }: Tail): LiveSegment | undefined => fault?.segment ?? live.at(-1);

/** Recovers the log at startup. The methods run once each, in the order of `run`. */
class Recovery {
  readonly #files: Files;
  readonly #options: RecoveryOptions;
  readonly #indexes: IndexPages;
  /**
   * Whether this node is the only voter, so that all its durable entries are committed. Otherwise the headers of its disk
   * writes tell which entries were committed.
   */
  readonly #decidesAlone: boolean;
  #meta: Meta;
  #manifest: Manifest;
  #hardState: HardState;
  #stateCounter: number;
  readonly #compacted: ChainEnd;
  #commitIndex = Number.MAX_SAFE_INTEGER;
  /** The last log entry that recovery has loaded with the saved state or accepted from a segment so far. */
  #chain = CHAIN_START;
  #appliedChain = CHAIN_START;
  #topicIdMax = 0;
  #replayedEntries = 0;
  readonly #unapplied: Uint8Array[] = [];
  readonly #sealed: LiveSegment[] = [];
  /** The last log entry of the segment that was recovered last. */
  #previous = CHAIN_START;
  #isBaseLost = false;
  #isBaseFromCopy = false;
  /** Whether recovery may still load segments' files of state changes instead of replaying their entries. False after the first replayed entry. */
  #isFolding = true;
  /** Empty segment files. Recovery deletes them only when it is certain that the node starts: a refused start changes nothing. */
  readonly #unneeded: string[] = [];

  constructor(files: Files, options: RecoveryOptions) {
    // The process may have died between a write and its sync while the machine kept running. Everything that recovery relies
    // on must be durable before it removes, acknowledges or writes anything. This call syncs only the directory; unsynced file contents
    // are written again by `#writeAgain`.
    files.syncDirectory();
    this.#files = files;
    this.#options = options;
    this.#indexes = new IndexPages(files);
    const { meta, hardState, stateCounter } = options.identity;
    assert(meta.clusterId !== "", "A log must belong to a cluster");
    this.#meta = meta;
    this.#hardState = hardState;
    this.#stateCounter = stateCounter;
    const found = { ...readManifest(files), clusterId: meta.clusterId };
    refuseMixed(files, found);
    this.#manifest = withoutGap(files, found);
    this.#compacted = this.#manifest.compacted ?? CHAIN_START;
    if (this.#manifest !== found)
      options.report("compaction_point_restored", { index: this.#compacted.index });
    this.#decidesAlone = isAlone(hardState.membership, meta.nodeId);
    // Refuse a manifest that is older than the saved Raft state says: it may list log entries that another leader has replaced since.
    if (!this.#decidesAlone && this.#manifest.nextSequence < (hardState.manifestSequence ?? 0))
      throw unusable(`Cannot use ${MANIFEST_FILE}: it is an old copy`);
  }

  /** Reads the log, and throws if the node must not start on it. It changes no file before the last check. */
  check(): {
    readonly tail: Tail;
    readonly missing: readonly string[];
    readonly isDamaged: boolean;
  } {
    this.#loadBase();
    const missing = missingFiles(this.#files, this.#manifest, this.#meta.clusterId);
    const { open, empty, foreign } = findUnsealed(
      this.#files,
      this.#manifest,
      this.#meta.clusterId,
    );
    this.#unneeded.push(...empty);
    if (this.#decidesAlone) checkSizes(this.#files, open);
    else this.#findCommitted(open);
    this.#recoverSealed();
    const tail = this.#scanTail(open);
    const isDamaged = this.#chain.index < tail.syncedIndex || missing.length > 0;
    if (isDamaged && this.#decidesAlone) throw corrupt(this.#describeLoss(tail, missing));
    // If the log has a higher term than the saved Raft state, the newer of the `state` file's two slots was lost, so later votes are unknown.
    if (this.#chain.term > this.#hardState.term)
      throw unusable(
        `Cannot trust ${STATE_FILE}: the log ends in term ${this.#chain.term}, and the newest readable slot says ${this.#hardState.term}`,
      );
    this.#removeIncoming();
    if (isDamaged) this.#acceptLoss(tail, this.#describeLoss(tail, missing));
    for (const name of foreign) this.#files.quarantine(name);
    return { tail, missing, isDamaged };
  }

  run(): RecoveredLog {
    const { tail, missing, isDamaged } = this.check();
    this.#mend();
    if (this.#isBaseFromCopy && this.#manifest.base !== null)
      useCopy(this.#files, this.#manifest.base);
    this.#writeAgain(tail);
    this.#removeUnneeded(tail, missing);
    const nextSequence = Math.max(
      this.#manifest.nextSequence,
      ...this.#files.list().map((name) => (parseFileName(name)?.sequence ?? 0) + 1),
    );
    // Delete empty segments: they would look like a gap between the log and the segments that are created from now on.
    for (const name of this.#unneeded) this.#files.remove(name);
    if (this.#unneeded.length > 0) this.#files.syncDirectory();
    if (tail.fault !== undefined) this.#endTornSegment(tail, isDamaged, nextSequence);
    return this.#finish(tail, nextSequence);
  }

  /** Must run before anything depends on a small file: a crash may have left its copy behind. */
  #mend(): void {
    mendSmallFiles(this.#files, (file) => this.#options.report("small_file_mended", { file }));
  }

  #loadBase(): void {
    const base = foldBase(this.#files, this.#manifest, this.#options);
    this.#isBaseLost = base === undefined && this.#manifest.base !== null;
    this.#isBaseFromCopy = base?.isFromCopy === true;
    if (this.#isBaseLost) this.#manifest = { ...this.#manifest, base: null };
    this.#topicIdMax = base?.topicIdMax ?? 0;
    this.#chain = base?.chain ?? CHAIN_START;
    this.#appliedChain = this.#chain;
    if (this.#compacted.index > this.#chain.index)
      throw corrupt(
        `Cannot rebuild the state: it ends at index ${this.#chain.index}, and the log begins after ${this.#compacted.index}`,
      );
  }

  /** Deletes files left by interrupted snapshot transfers, compaction runs and deletions. */
  #removeIncoming(): void {
    const { incoming } = this.#manifest;
    const names = incoming.flatMap((number) => FILE_KINDS.map((kind) => fileName(number, kind)));
    if (names.some((name) => this.#files.size(name) !== undefined)) this.#mend();
    for (const name of names) this.#files.remove(name);
    if (incoming.length > 0) this.#files.syncDirectory();
    // The next manifest need not list the files deleted here: their sequence numbers are never reused anyway.
    this.#manifest = { ...this.#manifest, incoming: [] };
  }

  /** Finds out up to which entry the log was committed. @param open Headers of the segments that the manifest does not list. */
  #findCommitted(open: readonly SegmentHeader[]): void {
    const files = this.#files;
    // A segment's index and file of state changes are written only after its entries are applied. If they exist, the entries are committed.
    const derived = this.#manifest.segments.findLast(({ isDerived }) => isDerived);
    const marks = open.map((header) => findMarks(files, markRange(files, header)).commitIndex);
    this.#commitIndex = Math.max(this.#hardState.commitIndex, derived?.lastIndex ?? 0, ...marks);
  }

  /** Returns a visitor for recovery that indexes a segment's entries, and applies the committed ones that the loaded state does not include. */
  #replayInto(segment: LiveSegment, index: GrowingIndex): EntryVisitor {
    return (bytes, view, at, header, position) => {
      index.addEntry(bytes, view, at, header, position);
      noteEntry(segment, header, position);
      if (header.index <= this.#chain.index) return;
      if (header.index <= this.#commitIndex) {
        this.#replayedEntries += 1;
        this.#options.replay(bytes, view, at, header, position);
        this.#appliedChain = chainOf(header);
      } else this.#unapplied.push(bytes.slice(at, at + header.bytes));
    };
  }

  /** Opens sealed segments and archives, in log order, and loads or replays the state changes that are newer than the full snapshot. */
  #recoverSealed(): void {
    const compactedIndex = this.#compacted.index;
    const baseIndex = this.#chain.index;
    const archives = [...this.#manifest.archives];
    const openArchives = (firstIndex: number): void => {
      for (
        let next = archives[0];
        next !== undefined && next.firstIndex < firstIndex;
        next = archives[0]
      ) {
        const { report } = this.#options;
        this.#sealed.push(recoverArchive(this.#files, next, this.#meta, this.#indexes, report));
        archives.shift();
      }
    };
    for (const segment of this.#manifest.segments) {
      openArchives(segment.firstIndex);
      // Compaction may have removed segments up to the last compacted log entry. After that entry, the segments must follow without gaps.
      if (segment.firstIndex > compactedIndex && this.#previous.index < compactedIndex)
        this.#previous = this.#compacted;
      const isUnbroken = segment.firstIndex === this.#previous.index + 1;
      if (segment.firstIndex > compactedIndex && !isUnbroken)
        throw corrupt(`Cannot find the entries after index ${this.#previous.index}`);
      const live = this.#recoverSegment(segment, baseIndex);
      this.#previous = live.chain;
      this.#sealed.push(live);
    }
    openArchives(Number.POSITIVE_INFINITY);
    if (this.#previous.index < compactedIndex) this.#previous = this.#compacted;
    if (this.#chain.index < this.#previous.index)
      throw corrupt(
        `Cannot rebuild the state: it ends at index ${this.#chain.index}, the sealed log at ${this.#previous.index}`,
      );
  }

  /** Opens one sealed segment, and loads its file of state changes. If that file is damaged, replays the segment's entries instead. */
  #recoverSegment(segment: SealedSegment, baseIndex: number): LiveSegment {
    const files = this.#files;
    const { report, fold } = this.#options;
    const [{ sequence }, { clusterId }] = [segment, this.#meta];
    const before = chainBefore(segment, this.#previous);
    const live = openSealed(files, segment, before);
    const isFolded = segment.lastIndex <= baseIndex;
    const deltaName = fileName(sequence, "delta");
    const hasDelta =
      segment.isDerived && (isFolded || isUsableDelta(files, { ...segment, clusterId }));
    const hasTables = hasDelta && (isFolded || this.#isFolding);
    if (segment.isDerived && !isFolded) live.deltaBytes = files.size(deltaName) ?? 0;
    // This segment's file of state changes is unusable, so recovery replays log entries from here on. That file and the
    // segment's index are rebuilt in the background.
    if (!hasDelta) live.isDerived = false;
    if (segment.isDerived && !hasDelta) {
      if (isPlaceholder(files, segment))
        throw corrupt(
          `Cannot rebuild ${deltaName}: ${fileName(sequence, "log")} stands for the loss of an earlier repair`,
        );
      if (!this.#isBaseLost) report("delta_rebuilt", { segment: sequence, file: deltaName });
      this.#isFolding = false;
    }
    if (hasTables && !isFolded) {
      const delta = foldFile(files, deltaName, fold);
      this.#topicIdMax = Math.max(this.#topicIdMax, delta.topicIdMax);
      this.#chain = delta.chain;
      this.#appliedChain = this.#chain;
    }
    const summary = hasDelta ? readSummary(files, sequence, clusterId) : undefined;
    if (summary !== undefined) live.index = this.#indexes.open(summary);
    else if (hasDelta)
      report("index_rebuilt", { segment: sequence, file: fileName(sequence, "index") });
    if (summary !== undefined && hasTables) return live;
    const index = new GrowingIndex();
    const name = fileName(sequence, "log");
    const result = scanSegment(
      files,
      name,
      { salt: live.salt, from: SEGMENT_DATA_START, end: segment.validBytes, chain: before },
      this.#replayInto({ ...live, terms: [] }, index),
    );
    if (result.fault !== undefined || result.chain.index !== segment.lastIndex)
      throw corrupt(
        `Cannot read ${name} at ${result.position}: ${result.fault ?? "it ends early"}, after index ${result.chain.index} of ${segment.lastIndex}`,
      );
    if (summary === undefined) live.index = index;
    if (segment.lastIndex > this.#chain.index) this.#chain = result.chain;
    return live;
  }

  /** Scans the unsealed segments at the end of the log, up to the first invalid data. */
  #scanTail(open: readonly SegmentHeader[]): Tail {
    const files = this.#files;
    const tail: Tail = {
      live: [],
      behindFault: [],
      lastWrites: new Map(),
      spare: undefined,
      fault: undefined,
      syncedIndex: Math.max(knownDurable(this.#hardState, this.#manifest), this.#previous.index),
    };
    const noteMarks = (range: Parameters<typeof findMarks>[1]): void => {
      tail.syncedIndex = Math.max(tail.syncedIndex, findMarks(files, range).syncedIndex);
    };
    for (const header of open) {
      const name = fileName(header.sequence, "log");
      const index = new GrowingIndex();
      const segment: LiveSegment = { ...freshSegment(header, this.#previous), index };
      const scan = { ...markRange(files, header), chain: this.#previous };
      // After invalid data, recovery accepts no more entries. It only searches later segments for the highest log index that was durable.
      if (tail.fault !== undefined) {
        noteMarks(scan);
        tail.behindFault.push(header);
        continue;
      }
      const result = scanSegment(files, name, scan, this.#replayInto(segment, index));
      tail.syncedIndex = Math.max(tail.syncedIndex, result.syncedIndex);
      tail.lastWrites.set(name, { from: result.lastFrame, to: result.position });
      const isEmpty = result.position === SEGMENT_DATA_START && result.fault === undefined;
      if (isEmpty && tail.live.length > 0) {
        // This is a preallocated segment without entries. There can be two of them if the node stopped after switching to
        // a new segment and before writing to it.
        if (tail.spare === undefined && this.#isLargeEnough(header)) tail.spare = header;
        else this.#unneeded.push(name);
        continue;
      }
      if (tail.spare !== undefined)
        throw corrupt(
          `Cannot follow the log from ${fileName(tail.spare.sequence, "log")}, which is empty, to ${name}, which is not`,
        );
      segment.chain = result.chain;
      segment.position = result.position;
      tail.live.push(segment);
      this.#previous = result.chain;
      if (result.chain.index > this.#chain.index) this.#chain = result.chain;
      if (result.fault !== undefined) {
        tail.fault = { segment, text: result.fault };
        noteMarks({ ...scan, from: result.position });
      }
    }
    return tail;
  }

  #isLargeEnough({ fileBytes }: SegmentHeader): boolean {
    return fileBytes >= this.#options.segmentBytes;
  }

  #describeLoss(tail: Tail, missing: readonly string[]): string {
    const last = lastOf(tail);
    const { index } = this.#chain;
    const where =
      last === undefined ? "The log" : `${fileName(last.sequence, "log")} at ${last.position}`;
    const how = `${tail.fault?.text ?? "the log ends"} after index ${index}`;
    return missing.length > 0
      ? `Cannot find ${missing.join(", ")}, which the manifest lists: ${how}`
      : `${where}: ${how}, but index ${tail.syncedIndex} was durable`;
  }

  /**
   * Handles a member's loss of acknowledged log entries. It gives its data directory a new id: it has no vote until its peers
   * have given the entries back, and its earlier acknowledgements no longer count.
   */
  #acceptLoss(tail: Tail, what: string): void {
    const last = lastOf(tail);
    const { index } = this.#chain;
    this.#mend();
    this.#meta = { ...this.#meta, incarnation: this.#options.randomId() };
    replaceFile(this.#files, META_FILE, encodeChecked(this.#meta));
    // Saves lower indexes, so that a restart before the lost entries are re-synced does not report the same loss again.
    if (index < (this.#manifest.syncedIndex ?? 0)) this.#saveManifest({ syncedIndex: index });
    const commitIndex = Math.min(this.#commitIndex, index);
    this.#hardState = { ...this.#hardState, commitIndex };
    this.#stateCounter += 1;
    writeSlot(
      this.#files,
      STATE_FILE,
      stateSlotPosition(this.#stateCounter),
      encodeStateSlot(this.#stateCounter, this.#hardState),
    );
    this.#options.report("log_damaged", {
      what,
      after_index: index,
      durable_index: tail.syncedIndex,
    });
    // The rest of a damaged segment is evidence for diagnosis: do not overwrite it, not even with zeros.
    if (last !== undefined && tail.live.includes(last))
      tail.fault ??= { segment: last, text: "the log ends" };
  }

  /** Rewrites and syncs the data that recovery has read but that is not known to be durable. */
  #writeAgain({ lastWrites }: Tail): void {
    writeSlot(this.#files, STATE_FILE, 0, readWhole(this.#files, STATE_FILE) ?? new Uint8Array(0));
    for (const [name, { from, to }] of lastWrites) {
      writeAgain(this.#files, name, 0, SEGMENT_DATA_START);
      writeAgain(this.#files, name, from, to);
    }
  }

  #removeUnneeded({ fault }: Tail, missing: readonly string[]): void {
    removeLeftovers(this.#files, this.#manifest);
    const isChanged =
      this.#unneeded.length > 0 || fault !== undefined || missing.length > 0 || this.#isBaseLost;
    // Remove the unsealed segments from the manifest before deleting some: after a crash, recovery must not report them as missing.
    if (isChanged) this.#saveManifest({ open: [] });
  }

  #saveManifest(change: Partial<Manifest>): void {
    this.#manifest = { ...this.#manifest, ...change };
    replaceFile(this.#files, MANIFEST_FILE, encodeManifest(this.#manifest));
  }

  /** Seals a segment with a torn write after its last complete entry; the log continues in another file. A torn write was never acknowledged. */
  #endTornSegment(tail: Tail, isDamaged: boolean, nextSequence: number): void {
    const files = this.#files;
    const torn = tail.live.pop();
    assert(torn !== undefined, "A fault must belong to a segment");
    const name = fileName(torn.sequence, "log");
    // A cluster member may later delete these quarantined files to free space. A single node must
    // keep them, as the only copy.
    const folder = this.#decidesAlone ? undefined : this.#meta.clusterId;
    if (!isDamaged)
      this.#options.report("torn_tail_cut", {
        segment: torn.sequence,
        position: torn.position,
        after_index: torn.chain.index,
        fault: tail.fault?.text,
      });
    if (torn.chain.index >= torn.firstIndex) {
      // The segments before the one with the torn write are complete, so the manifest can list all of them, in order.
      const ended = [...tail.live.splice(0), torn];
      this.#saveManifest({
        nextSequence,
        segments: [...this.#manifest.segments, ...ended.map(sealedOf)],
        openFrom: torn.sequence + 1,
      });
      this.#sealed.push(...ended);
      if (!isDamaged)
        files.truncate(name, Math.ceil(torn.position / SEGMENT_DATA_START) * SEGMENT_DATA_START);
      files.sync(name);
    } else if (isDamaged) {
      files.quarantine(name, folder);
    } else {
      files.remove(name);
      files.syncDirectory();
    }
    for (const header of tail.behindFault) {
      const behind = fileName(header.sequence, "log");
      const isEmpty = isZeroFrom(files, behind, SEGMENT_DATA_START, header.fileBytes);
      if (isEmpty && !this.#isLargeEnough(header)) files.remove(behind);
      else if (isEmpty && tail.spare === undefined) {
        writeAgain(files, behind, 0, SEGMENT_DATA_START);
        tail.spare = header;
      } else files.quarantine(behind, folder);
    }
    files.syncDirectory();
  }

  /** Chooses or creates the active segment, and lists all files in the manifest that the log needs. */
  #finish(tail: Tail, firstSequence: number): RecoveredLog {
    let nextSequence = firstSequence;
    let { spare } = tail;
    // An older manifest does not list a segment that was sealed and truncated. It takes no more writes.
    const isTruncated = ({ sequence, fileBytes, chain, firstIndex }: LiveSegment): boolean =>
      chain.index >= firstIndex && (this.#files.size(fileName(sequence, "log")) ?? 0) < fileBytes;
    let active = tail.live.slice(-1).some(isTruncated) ? undefined : tail.live.pop();
    const sealed = this.#sealed;
    sealed.push(...tail.live);
    if (active === undefined && spare !== undefined) {
      active = freshSegment(spare, this.#previous);
      spare = undefined;
    }
    if (active === undefined) {
      const { startSegmentBytes: segmentBytes, randomSalt } = this.#options;
      const limits = { segmentBytes, randomSalt };
      const header = newSegmentHeader(nextSequence++, limits, this.#meta.clusterId);
      prepareSegment(this.#files, header);
      active = freshSegment(header, this.#previous);
    }
    const listed = new Set(this.#manifest.segments.map(({ sequence }) => sequence));
    const unlisted = [...sealed, active].filter(
      ({ kind, sequence }) => kind === "log" && !listed.has(sequence),
    );
    const listing = listedAsOpen(spare === undefined ? unlisted : [...unlisted, spare]);
    if (listing.open.join() !== this.#manifest.open.join())
      this.#saveManifest({ nextSequence, ...listing });
    const compacted = this.#compacted;
    return {
      meta: this.#meta,
      manifest: this.#manifest,
      hardState: this.#hardState,
      stateCounter: this.#stateCounter,
      sealed,
      compacted,
      active,
      spare,
      nextSequence,
      topicIdMax: this.#topicIdMax,
      replayedEntries: this.#replayedEntries,
      appliedChain: this.#appliedChain,
      unapplied: this.#unapplied,
      indexes: this.#indexes,
      report: this.#options.report,
      terms: [
        ...(compacted.index === 0 ? [] : [[compacted.index, compacted.term] as const]),
        ...[...sealed, active]
          .filter(({ firstIndex }) => firstIndex > compacted.index)
          .flatMap(({ terms }) => terms),
      ],
    };
  }
}
