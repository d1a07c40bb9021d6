// Reports the contents of a data directory, for `ayder inspect`: reads everything, changes nothing,
// and continues after damage.
//
// `inspectLog` collects problems instead of throwing, in this order:
//
// 1. The small files, the files that the manifest lists, and the state snapshot (the base).
// 2. Every entry and record of the segments and archives.
// 3. Whether the log reaches the highest index that any file calls durable.
// 4. Only if nothing was found: the checks of a real start (`trial-start.ts`), and then the offsets
//    that no file has. Both would otherwise repeat an earlier problem.
//
// A torn last write, an unusable index and an unusable delta are no problems, because a start deals
// with them.

import { DamagedRecords, FatalError, orDamage } from "../../../base/lib/fatal.ts";
import { verified } from "../../../base/model/batches/open.ts";
import { recordsIn } from "../../../base/model/holes.ts";
import { PlainFiles } from "../compression/plain-files.ts";
import { FileError, type Files, isUnreadable } from "../disk.ts";
import { scanArchive } from "../format/archive.ts";
import { ChunkCursor } from "../format/chunks.ts";
import { withoutAdvice } from "../format/damage.ts";
import { extentOf, segmentFiles } from "../format/extents.ts";
import { fileName, parseFileName } from "../format/files.ts";
import { readIndex, readSummary } from "../format/index-file.ts";
import {
  EMPTY_MANIFEST,
  endOf,
  knownDurable,
  type Manifest,
  manifestOf,
} from "../format/manifest.ts";
import { MANIFEST_FILE, META_FILE, type Meta } from "../format/metadata.ts";
import type { SegmentIndex } from "../format/offset-index.ts";
import {
  CHAIN_START,
  type ChainEnd,
  type EntryHeader,
  SEGMENT_DATA_START,
} from "../format/segment.ts";
import { findMarks, isZeroFrom, readSegmentHeader, scanSegment } from "../format/segment-scan.ts";
import {
  damagedSmallFiles,
  isSmallFile,
  readChecked,
  readNewestState,
} from "../format/small-files.ts";
import { missingFiles } from "../format/unsealed.ts";
import { chainBefore, openArchive } from "../live-segment.ts";
import { type LiveSize, liveSizeOf } from "../reclaim/live-size.ts";
import { refuseUnknownFormat } from "../recovery/identity.ts";
import { refuseMixed } from "../recovery/own-folder.ts";
import type { RecordRange } from "../repair/packed-tally.ts";
import { withFiller } from "../repair/salvage.ts";
import { isUsableDelta, verifyBase } from "../state/state-file.ts";
import { type TopicReport, TopicTally } from "./topics.ts";
import { startProblems } from "./trial-start.ts";

/** What `ayder inspect` found in one segment file. */
export interface SegmentReport {
  readonly name: string;
  /** State of the segment: `sealed`, `open`, `prepared`, `half-prepared`, `replaced` or `unreadable`. */
  readonly state: string;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly entries: number;
  readonly records: number;
  readonly validBytes: number;
  /** The highest log index that a write frame (header of one disk write) in the segment reports as durable. */
  readonly syncedIndex: number;
  readonly fault: string | undefined;
}

/** What `ayder inspect` found in one archive file. */
export interface ArchiveReport {
  readonly name: string;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly chunks: number;
  readonly records: number;
  readonly validBytes: number;
  readonly fault: string | undefined;
}

interface CompressedReport {
  readonly name: string;
  readonly plainBytes: number;
  readonly diskBytes: number;
}

/** What `ayder inspect` found in a data directory. */
export interface DirectoryReport {
  readonly nodeId: string | undefined;
  readonly clusterId: string | undefined;
  readonly problems: readonly string[];
  readonly segments: readonly SegmentReport[];
  readonly archives: readonly ArchiveReport[];
  /** The segments and archives that are compressed, with their sizes before and after that. */
  readonly compressed: readonly CompressedReport[];
  readonly topics: readonly TopicReport[];
  /** The gaps: records that are not deleted, and that no file has. Empty beside other problems, which hide them. */
  readonly missing: readonly RecordRange[];
  /** The indexes and deltas that cannot be used. That is no problem: the node rebuilds them. */
  readonly unusable: readonly string[];
  /** The records that are in the bucket. */
  readonly packed: readonly RecordRange[];
  /** The log's last entry. Of two logs, the one with the later term is newer, and then the longer one (Raft §5.4.1). */
  readonly lastTerm: number;
  readonly lastIndex: number;
  /** Index of the last compacted log entry. The log has every later entry. */
  readonly compactedIndex: number;
  /** Live and dead bytes in sealed segments and archives, judged by the partitions' start offsets in the state snapshots on disk. */
  readonly liveBytes: number;
  readonly deadBytes: number;
  /** Whether any synced data in the data directory is damaged or missing. */
  readonly isDamaged: boolean;
}

/** Whether a directory contains any file that an Ayder node writes. */
export const isOfNode = (files: Files): boolean =>
  files.list().some((name) => isSmallFile(name) || parseFileName(name) !== undefined);

/** Reads and verifies a whole data directory, and returns the report for `ayder inspect`. Throws `FatalError` for an unknown format or feature level. */
export function inspectLog(directory: Files): DirectoryReport {
  const files = PlainFiles.of(directory);
  refuseUnknownFormat(files);
  const problems = damagedSmallFiles(files);
  const meta = readChecked(files, META_FILE) as Meta | undefined;
  const manifest = readChecked(files, MANIFEST_FILE) === undefined ? undefined : manifestOf(files);
  const state = readNewestState(files)?.state;
  const absent = (manifest?.segments ?? [])
    .map(({ sequence }) => fileName(sequence, "log"))
    .filter((name) => files.size(name) === undefined);
  for (const name of manifest === undefined
    ? []
    : [...absent, ...missingFiles(withFiller(files), manifest, meta?.clusterId)])
    problems.push(`${name} is missing, although the manifest lists it`);
  if (manifest !== undefined) problems.push(...damagedBase(files, manifest));
  if (manifest?.damage) problems.push(`the manifest notes damage: ${manifest.damage}`);

  const topics = new TopicTally();
  if (manifest !== undefined) topics.readState(files, manifest);
  const floorOf = topics.floors();
  const { segments, chain, syncedIndex } = segmentsOf(files, manifest, topics, problems);
  const archives = archivesOf(files, manifest, meta?.clusterId ?? "", topics);
  for (const { name, fault } of archives)
    if (fault !== undefined) problems.push(`${name}: ${fault}`);
  const compressed = compressedOf(files, [...segments, ...archives], problems);
  const durableIndex = Math.max(syncedIndex, knownDurable(state, manifest));
  // After a repair, an archive may have the last entries.
  const compacted = manifest?.compacted;
  const { term: lastTerm, index: lastIndex } =
    compacted && compacted.index > chain.index ? compacted : chain;
  if (lastIndex < durableIndex)
    problems.push(`the log ends at index ${lastIndex}, but index ${durableIndex} was durable`);
  // A start stops at its first problem, and would only repeat one of those above.
  if (problems.length === 0) problems.push(...startProblems(files));
  const missing = problems.length === 0 ? topics.gaps(lastIndex, manifest ?? {}) : [];
  if (missing.length > 0) problems.push(gapProblem(missing));
  return {
    nodeId: meta?.nodeId,
    clusterId: meta?.clusterId,
    problems: mixture(files, manifest) ?? problems,
    segments,
    archives,
    compressed,
    topics: topics.report(),
    missing,
    unusable: unusableOf(files, manifest ?? EMPTY_MANIFEST, meta?.clusterId ?? ""),
    packed: topics.packed.ranges(),
    lastTerm,
    lastIndex,
    compactedIndex: manifest?.compacted?.index ?? 0,
    ...sharesOf(files, manifest, meta?.clusterId ?? "", floorOf),
    isDamaged: problems.length > 0,
  };
}

/** The only problem of a directory with files of several clusters: the other checks would blame intact files. */
function mixture(files: Files, manifest = EMPTY_MANIFEST): readonly string[] | undefined {
  try {
    refuseMixed(files, manifest);
    return undefined;
  } catch (error) {
    if (!(error instanceof FatalError)) throw error;
    return [withoutAdvice(error)];
  }
}

/** Describes those of the files that are compressed, and adds damage outside their entries to `problems`. */
function compressedOf(
  files: PlainFiles,
  found: readonly { readonly name: string; readonly validBytes: number }[],
  problems: string[],
): readonly CompressedReport[] {
  return found.flatMap(({ name, validBytes }) => {
    const diskBytes = files.compressedBytes(name);
    try {
      files.verifyRest(name, validBytes);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      problems.push(error.message);
    }
    return diskBytes === undefined ? [] : { name, plainBytes: files.size(name) ?? 0, diskBytes };
  });
}

/** Reads all segments in log order, and adds what is wrong with them to `problems`. */
function segmentsOf(
  files: Files,
  manifest: Manifest | undefined,
  topics: TopicTally,
  problems: string[],
): {
  readonly segments: readonly SegmentReport[];
  /** The last entry of the log. */
  readonly chain: ChainEnd;
  /** The highest log index that a write frame (header of one disk write) of any segment reports as durable. */
  readonly syncedIndex: number;
} {
  const segments: SegmentReport[] = [];
  const readable = withFiller(files);
  let chain = CHAIN_START;
  let syncedIndex = 0;
  const { sealed: listed, replaced, open } = segmentFiles(files, manifest);
  for (const file of [...listed, ...replaced, ...open]) {
    const { name, sealed } = file;
    const header = readSegmentHeader(readable, name);
    const empty = {
      name,
      firstIndex: 0,
      lastIndex: 0,
      entries: 0,
      records: 0,
      validBytes: 0,
      syncedIndex: 0,
    };
    const size = files.size(name) ?? 0;
    if (replaced.includes(file)) {
      // Another file has replaced this segment, so damage in it does not matter. The next start moves it to `quarantine/`.
      segments.push({ ...empty, state: "replaced", fault: undefined });
      continue;
    }
    const isBlank = size === 0 || (header === "empty" && isZeroFrom(files, name, 0, size));
    if (isBlank && sealed === undefined) {
      // The segment is being preallocated, or its preallocation was interrupted and the next start deletes it.
      segments.push({ ...empty, state: "half-prepared", fault: undefined });
      continue;
    }
    if (typeof header === "string") {
      segments.push({ ...empty, state: "unreadable", fault: header });
      problems.push(`${name}: ${header}`);
      continue;
    }
    const { end, missingBytes } = extentOf(readable, file, open);
    if (sealed === undefined && missingBytes > 0)
      problems.push(`${name} has ${size} bytes, but was created with ${header.fileBytes}`);
    let records = 0;
    let invalid: string | undefined;
    const compacted = manifest?.compacted ?? CHAIN_START;
    if (
      chain.index < compacted.index &&
      (sealed === undefined || sealed.firstIndex > compacted.index)
    )
      chain = compacted;
    if (sealed !== undefined) chain = chainBefore(sealed, chain);
    const scan = { salt: header.salt, from: SEGMENT_DATA_START, end, chain };
    const result = scanSegment(readable, name, scan, (bytes, view, at, entry, position) => {
      records += entry.recordCount;
      const read = recordsOfEntry(bytes, view, at, entry);
      if (read instanceof DamagedRecords) invalid ??= `${name} at ${position}: ${read.message}`;
      topics.visit(bytes, view, at, entry, position);
    });
    if (invalid !== undefined) problems.push(invalid);
    const later =
      result.fault === undefined
        ? 0
        : findMarks(readable, { ...scan, name, from: result.position }).syncedIndex;
    syncedIndex = Math.max(syncedIndex, result.syncedIndex, later);
    segments.push({
      name,
      state:
        sealed !== undefined
          ? "sealed"
          : result.entries === 0 && result.fault === undefined
            ? "prepared"
            : "open",
      firstIndex: result.firstIndex,
      lastIndex: result.chain.index,
      entries: result.entries,
      records,
      validBytes: result.position,
      syncedIndex: Math.max(result.syncedIndex, later),
      fault: result.fault,
    });
    if (sealed !== undefined && result.chain.index !== sealed.lastIndex) {
      problems.push(
        `${name} ends at index ${result.chain.index}, the manifest says ${sealed.lastIndex}`,
      );
      chain = endOf(sealed);
    } else {
      chain = result.chain;
    }
  }
  return { segments, chain, syncedIndex };
}

function gapProblem(missing: readonly RecordRange[]): string {
  const count = missing.reduce((sum, { offset, endOffset }) => sum + endOffset - offset, 0);
  return `no file has ${count} of the log's records. A member of a cluster fetches them from its peers. Otherwise restore a backup, or accept the loss with ayder repair --accept-loss`;
}

function damagedBase(files: Files, { base }: Manifest): readonly string[] {
  try {
    if (base !== null) verifyBase(files, fileName(base.sequence, "base"));
    return [];
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return [error.message];
  }
}

function unusableOf(
  files: Files,
  { segments, archives, base }: Manifest,
  clusterId: string,
): readonly string[] {
  const derived = segments.filter(({ isDerived }) => isDerived);
  const indexes = [...derived, ...archives].filter(
    ({ sequence }) => readSummary(files, sequence, clusterId) === undefined,
  );
  const deltas = derived.filter(
    (one) => one.lastIndex > (base?.lastIndex ?? 0) && !isUsableDelta(files, { ...one, clusterId }),
  );
  return [
    ...indexes.map(({ sequence }) => fileName(sequence, "index")),
    ...deltas.map(({ sequence }) => fileName(sequence, "delta")),
  ].sort();
}

function archivesOf(
  files: Files,
  manifest: Manifest | undefined,
  clusterId: string,
  topics: TopicTally,
): readonly ArchiveReport[] {
  return (manifest?.archives ?? []).map(({ sequence, firstIndex, lastIndex, validBytes }) => {
    let chunks = 0;
    let records = 0;
    let fault: string | undefined;
    try {
      const chunk = new ChunkCursor();
      scanArchive(
        files,
        { sequence, validBytes, clusterId },
        (bytes, view, at, header, position) => {
          topics.visitArchive(bytes, view, at, header, position);
          for (chunk.open(bytes, view, at, header); chunk.next(); ) chunks += 1;
          const read = recordsOfEntry(bytes, view, at, header);
          if (read instanceof DamagedRecords) fault ??= read.message;
          else records += read;
        },
      );
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      fault = error.message;
    }
    const name = fileName(sequence, "archive");
    return { name, firstIndex, lastIndex, chunks, records, validBytes, fault };
  });
}

/** Counts the records of a verified entry by reading each. A checksum does not show that they can be read. */
function recordsOfEntry(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  header: EntryHeader,
): number | DamagedRecords {
  const chunk = new ChunkCursor().open(bytes, view, at, header);
  return orDamage(() => {
    let records = 0;
    while (chunk.next()) {
      const { baseOffset, count, timestampMs } = chunk;
      const [start, end] = [at + chunk.start, at + chunk.start + chunk.bytes];
      records += recordsIn(verified({ bytes, start, end, baseOffset, count, timestampMs }));
    }
    return records;
  });
}

/** Sums the live and dead bytes in sealed segments and archives. A file without a readable index counts as live. */
function sharesOf(
  files: Files,
  manifest: Manifest | undefined,
  clusterId: string,
  floorOf: ((key: number) => number) | undefined,
): { readonly liveBytes: number; readonly deadBytes: number } {
  let live = 0;
  let total = 0;
  const derived = (manifest?.segments ?? []).filter(({ isDerived }) => isDerived);
  for (const { sequence, validBytes } of [...derived, ...(manifest?.archives ?? [])]) {
    const index = readIndex(files, sequence, clusterId);
    const share = index && floorOf && shareIn(index, sequence, validBytes, floorOf);
    live += Math.min(validBytes, share?.keptBytes ?? validBytes);
    total += validBytes;
  }
  return { liveBytes: live, deadBytes: total - live };
}

const shareIn = (
  index: SegmentIndex,
  sequence: number,
  validBytes: number,
  floorOf: (key: number) => number,
): LiveSize =>
  liveSizeOf(openArchive({ sequence, firstIndex: 1, lastIndex: 1, validBytes }, index), floorOf);
