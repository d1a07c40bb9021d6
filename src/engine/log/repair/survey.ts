// The first pass of a repair: follows the state from the base through deltas and entries, up to the
// first command that it needs and cannot read. That is the end of the repaired log. Nothing is
// estimated, and nothing is changed.
//
// The constructor does all the work:
//
// 1. It loads the state snapshot (the base), or its copy.
// 2. For each sealed segment after it, it loads the delta. Without an intact delta, it replays the
//    entries for as long as their chain of checksums is unbroken.
// 3. It replays the unsealed segments in the same way. A torn last write is no loss.
// 4. It refuses the repair if the state would be a guess, as when records were reclaimed by a state
//    that is newer than the end.
//
// `isCut` says that acknowledged entries may lie after `end`. Damage in a segment whose delta is
// intact does not cut the log, since only records are lost. `Holes` finds those.

import { CommandCursor } from "../../../base/model/command-codec.ts";
import type { PlainFiles } from "../compression/plain-files.ts";
import type { ReadableFiles } from "../disk.ts";
import { headerOf, saltOf, writtenEnd } from "../format/damaged-segment.ts";
import { extentOf, type SegmentFile, segmentFiles } from "../format/extents.ts";
import { fileName, parseFileName } from "../format/files.ts";
import { type ArchiveFile, endOf, knownDurable, type SealedSegment } from "../format/manifest.ts";
import {
  CHAIN_START,
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
  SEGMENT_DATA_START,
} from "../format/segment.ts";
import { type EntryVisitor, findMarks, scanSegment } from "../format/segment-scan.ts";
import { isHeaderOf } from "../format/unsealed.ts";
import { withoutGap } from "../legacy.ts";
import { foldFile } from "../recovery/files.ts";
import { isForeign, refuseMixed } from "../recovery/own-folder.ts";
import { intactBase, isWhole } from "../state/state-file.ts";
import { cannotRepair, type Metadata } from "./damaged-metadata.ts";
import { intactEntries } from "./intact-entries.ts";
import { withFiller } from "./salvage.ts";

/** A segment or archive of the repaired log. */
export interface LogFile extends ArchiveFile {
  readonly name: string;
  /** Absent for an archive. */
  readonly segment?: SealedSegment;
  /** Where the state takes its commands from, unless the base has them. */
  readonly source?: "delta" | "entries";
  /** Why it must be rewritten. */
  problem?: string | undefined;
}

/** Takes the items of state files, and the commands of entries, in log order. */
export interface StateSink {
  fold(item: CommandCursor): void;
  apply(command: CommandCursor): void;
}

/** Visits the entries of a segment that continue a chain, whatever else is damaged. Returns the segment that they make. */
export function follow(
  files: ReadableFiles,
  { sequence, validBytes: end, lastIndex }: Omit<ArchiveFile, "firstIndex">,
  before: Pick<ChainEnd, "index" | "checksum">,
  visit: EntryVisitor,
): SealedSegment | undefined {
  const terms: [number, number][] = [];
  let chain = { ...CHAIN_START, ...before };
  let validBytes = 0;
  for (const entry of intactEntries(files, fileName(sequence, "log"), { end })) {
    const { bytes, view, at, header, position } = entry;
    const isNext = header.index === chain.index + 1 && header.previousChecksum === chain.checksum;
    if (!isNext || header.index > lastIndex) break;
    visit(bytes, view, at, header, position);
    if (terms.at(-1)?.[1] !== header.term) terms.push([header.index, header.term]);
    [chain, validBytes] = [chainOf(header), position + header.bytes];
  }
  if (terms.length === 0) return undefined;
  return {
    sequence,
    firstIndex: before.index + 1,
    lastIndex: chain.index,
    lastTerm: chain.term,
    lastChecksum: chain.checksum,
    lastTimestampMs: chain.timestampMs,
    previousChecksum: before.checksum,
    terms,
    validBytes,
    isDerived: false,
  };
}

/** What is left of a log. */
export class Survey {
  /** The segments and archives up to `end`, in log order. */
  readonly files: LogFile[] = [];
  /** The sequence numbers of all other segments that were written to. */
  readonly behind: number[] = [];
  /** Problems that concern none of `files`. */
  readonly problems: string[] = [];
  /** The intact file of the base; undefined if there is none. */
  base: string | undefined;
  end = CHAIN_START;
  /** The highest index that is known to have been durable. */
  durableIndex: number;
  /** Whether entries after `end` may have been acknowledged. */
  isCut = false;
  readonly #files: PlainFiles;
  readonly #readable: ReadableFiles;
  readonly #metadata: Metadata;
  readonly #sink: StateSink;

  /** Throws `FatalError` if the state cannot be had exactly. */
  constructor(files: PlainFiles, metadata: Metadata, sink: StateSink) {
    this.#files = files;
    this.#readable = withFiller(files);
    this.#metadata = metadata;
    this.#sink = sink;
    this.durableIndex = knownDurable(metadata.hardState, metadata.manifest);
    const { manifest } = metadata;
    refuseMixed(files, manifest);
    this.#takeBase();
    if (this.base?.endsWith(".base")) metadata.manifest = withoutGap(files, manifest);
    for (const segment of manifest.segments) this.#takeSealed(segment);
    this.#takeOpen();
    for (const archive of manifest.archives) {
      const at = this.files.findIndex(
        ({ segment, firstIndex }) => segment !== undefined && firstIndex > archive.firstIndex,
      );
      const file = { ...archive, name: fileName(archive.sequence, "archive") };
      this.files.splice(at < 0 ? this.files.length : at, 0, file);
    }
    this.#refuseGuesses();
  }

  #takeBase(): void {
    const { base, compacted } = this.#metadata.manifest;
    if (base === null) return;
    const [name, intact] = [
      fileName(base.sequence, "base"),
      intactBase(this.#files, base.sequence),
    ];
    if (isWhole(this.#files, intact)) {
      this.base = intact;
      this.end = foldFile(this.#files, intact, this.#sink.fold).chain;
    } else if (compacted !== null)
      throw cannotRepair(`${name} is damaged, and neither a copy nor the log has its state`);
    if (this.base !== name) this.problems.push(`${name} is missing or damaged`);
  }

  #add(segment: SealedSegment, source?: LogFile["source"], problem?: string): void {
    const { sequence, firstIndex, lastIndex, validBytes } = segment;
    const file = { sequence, firstIndex, lastIndex, validBytes, name: fileName(sequence, "log") };
    this.files.push({ ...file, segment, problem, ...(source && { source }) });
    if (source !== undefined) this.end = endOf(segment);
  }

  readonly #replay: EntryVisitor = (bytes, view, at, { dataBytes, commandBytes }) => {
    const start = at + ENTRY_HEADER_BYTES + dataBytes;
    const commands = new CommandCursor().reset(bytes, view, start, start + commandBytes);
    while (commands.next()) this.#sink.apply(commands);
  };

  #takeSealed(segment: SealedSegment): void {
    const { sequence, lastIndex, isDerived } = segment;
    const [name, delta] = [fileName(sequence, "log"), fileName(sequence, "delta")];
    this.durableIndex = Math.max(this.durableIndex, lastIndex);
    if (this.isCut) this.behind.push(sequence);
    else if (lastIndex <= this.end.index) this.#add(segment);
    else if (isDerived && isWhole(this.#files, delta)) {
      foldFile(this.#files, delta, this.#sink.fold);
      this.#add(segment, "delta");
    } else {
      if (isDerived && this.#files.size(delta) !== undefined)
        this.problems.push(`${delta} is damaged`);
      else if (isDerived && this.base !== undefined) this.problems.push(`${delta} is missing`);
      const found = follow(this.#readable, segment, this.end, this.#replay);
      this.isCut = found?.lastIndex !== lastIndex;
      const problem = `${name}: the entry after index ${found?.lastIndex ?? this.end.index} cannot be read`;
      if (found !== undefined)
        this.#add(this.isCut ? found : segment, "entries", this.isCut ? problem : undefined);
      else {
        this.problems.push(problem);
        this.behind.push(sequence);
      }
    }
  }

  /** Takes the newest segments, whose ends the manifest does not state. */
  #takeOpen(): void {
    const { manifest, meta } = this.#metadata;
    const files = this.#readable;
    const open = segmentFiles(this.#files, manifest).open.filter(
      ({ name }) => !isForeign(files, name, meta.clusterId),
    );
    for (const { name } of open) {
      const [salt, end] = [saltOf(files, name), files.size(name) ?? 0];
      if (salt === undefined) continue;
      const { syncedIndex } = findMarks(files, { name, salt, from: SEGMENT_DATA_START, end });
      this.durableIndex = Math.max(this.durableIndex, syncedIndex);
    }
    const listed = manifest.open.filter((sequence) => sequence >= manifest.openFrom);
    for (const sequence of listed) this.#refuseReplaced(sequence);
    let isInDoubt = false;
    for (const sequence of [...new Set([...listed, ...open.map((one) => one.sequence)])].sort(
      (left, right) => left - right,
    )) {
      const file = open.find((one) => one.sequence === sequence);
      const { index } = this.end;
      if (file === undefined)
        this.problems.push(
          `${fileName(sequence, "log")} is missing, although the manifest lists it`,
        );
      const mayLack = file === undefined || this.#takeUnsealed(file, open, listed);
      // An entry that continues the chain proves that nothing before it is missing.
      isInDoubt = mayLack || (isInDoubt && this.end.index === index);
    }
    const { index } = this.end;
    if (!this.isCut && index < this.durableIndex)
      this.problems.push(
        `the log ends at index ${index}, but index ${this.durableIndex} was durable`,
      );
    this.isCut ||= isInDoubt || index < this.durableIndex;
  }

  /** Returns whether the file may lack entries without a sign of them. */
  #takeUnsealed(file: SegmentFile, open: readonly SegmentFile[], listed: number[]): boolean {
    const { name, sequence } = file;
    const files = this.#readable;
    const [header, salt] = [headerOf(files, name), saltOf(files, name)];
    const { end, missingBytes } = extentOf(files, file, open);
    const written = writtenEnd(files, name);
    // Its preallocation was interrupted.
    if (written === 0 && !listed.includes(sequence)) return false;
    const scan = { salt: salt ?? 0, from: SEGMENT_DATA_START, end, chain: this.end };
    const { fault, chain, position } = scanSegment(files, name, scan, () => undefined);
    const isTorn = salt !== undefined && chain.index >= this.durableIndex;
    let problem: string | undefined;
    if (fault !== undefined && !isTorn) problem = `${name} at ${position}: ${fault}`;
    if (missingBytes > 0) problem = `${name} is cut off: it lacks ${missingBytes} bytes`;
    if (header === undefined) problem = `${name}: its header is damaged`;
    const extent = { sequence, validBytes: end, lastIndex: isTorn ? chain.index : Infinity };
    const found = this.isCut ? undefined : follow(files, extent, this.end, this.#replay);
    if (found !== undefined) this.#add(found, "entries", problem);
    else if (problem !== undefined || written > SEGMENT_DATA_START) {
      this.behind.push(sequence);
      const isBehindBreak = this.isCut || this.files.at(-1)?.problem !== undefined;
      if (problem !== undefined && !isBehindBreak) this.problems.push(problem);
    }
    const isUnused = written > 0 && written <= SEGMENT_DATA_START && end > SEGMENT_DATA_START;
    return missingBytes > 0 || (salt === undefined && !isUnused);
  }

  /** Only the operator knows whose entries such a file has. */
  #refuseReplaced(sequence: number): void {
    const name = fileName(sequence, "log");
    const header = this.#files.size(name) ? headerOf(this.#readable, name) : undefined;
    const { manifest, meta } = this.#metadata;
    if (header && !isHeaderOf(header, sequence, manifest, meta.clusterId))
      throw cannotRepair(
        `${name} has the header of another segment. Put the right file back, or move this one away and repair again`,
      );
  }

  #refuseGuesses(): void {
    const { manifest, isManifestLost } = this.#metadata;
    const { index } = this.end;
    const hasArchive = this.#files.list().some((name) => parseFileName(name)?.kind === "archive");
    if (isManifestLost && (this.isCut || hasArchive || this.behind.length > 0))
      throw cannotRepair(
        "the manifest is missing or damaged, and the log does not have all entries",
      );
    if (index < (manifest.base?.lastIndex ?? 0))
      throw cannotRepair("the base is damaged, and neither a copy nor the log has its state");
    if (this.isCut && index === 0) throw cannotRepair("no entry of its log is intact");
    if (this.isCut && index < (manifest.reclaimedAt ?? 0))
      throw cannotRepair(
        `the entry after index ${index} cannot be read, and the node has since removed records that this state may have had`,
      );
  }
}
