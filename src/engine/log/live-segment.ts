// A segment as the running log keeps it in memory: the entries it contains, how far it is written, and its index. Archives
// use the same type, but contain records and no entries.

import { assert } from "../../base/lib/assert.ts";
import type { Files } from "./disk.ts";
import { DiskBytes } from "./disk-bytes.ts";
import { fileName } from "./format/files.ts";
import type { ArchiveFile, SealedSegment } from "./format/manifest.ts";
import { GrowingIndex, type SegmentIndex } from "./format/offset-index.ts";
import {
  CHAIN_START,
  type ChainEnd,
  type EntryHeader,
  SEGMENT_DATA_START,
  type SegmentHeader,
  sealedBytes,
} from "./format/segment.ts";
import { visitEntries } from "./format/segment-scan.ts";

/** The in-memory metadata of a segment or archive file of a running node. */
export interface LiveSegment {
  readonly kind: "log" | "archive";
  readonly sequence: number;
  readonly salt: number;
  readonly fileBytes: number;
  firstIndex: number;
  /** The last log entry before this segment. */
  readonly previous: ChainEnd;
  /** The last entry in the segment; equal to `previous` while the segment is empty. */
  chain: ChainEnd;
  /** Byte position of the next write in the segment; the segment's valid length once it is sealed. */
  position: number;
  isDerived: boolean;
  /** See `SealedSegment`. */
  hasKeys?: boolean | undefined;
  /** What the file occupies, if that may differ from `fileBytes`. All other sizes and positions are those of the plain file. */
  stored?: DiskBytes;
  isCompressed?: boolean;
  /** The segment was found damaged and has not been replaced yet. */
  isDamaged: boolean;
  /** Its delta is unusable and cannot be derived again, because the segment is damaged. No base can pass it. */
  isDeltaLost?: boolean;
  /** The segment is being repaired: nothing else may replace it meanwhile. */
  isRepairing: boolean;
  /** Size in bytes of the file with this segment's state changes (its delta); 0 if there is none. Used to plan merges. */
  deltaBytes: number;
  index: SegmentIndex;
  /** The Raft terms in this segment, as pairs of a term's first log index in the segment and the term. */
  readonly terms: [number, number][];
  /** Byte positions of some log entries in the segment. A lookup by log index scans forward from one of them. */
  readonly entryPoints: EntryPoint[];
}

/** The byte position of a log entry in its segment, with the entry's index. */
export interface EntryPoint {
  readonly index: number;
  readonly position: number;
}

/** Distance in bytes between the entries whose positions a segment keeps in memory. */
const ENTRY_POINT_SPACING_BYTES = 128 * 1024;

/** Updates a segment's in-memory metadata for the log entry at `position`. Entries must come in log order. */
export function noteEntry(segment: LiveSegment, entry: EntryHeader, position: number): void {
  const { terms, entryPoints } = segment;
  if (terms.at(-1)?.[1] !== entry.term) terms.push([entry.index, entry.term]);
  const last = entryPoints.at(-1);
  if (last === undefined || position - last.position >= ENTRY_POINT_SPACING_BYTES)
    entryPoints.push({ index: entry.index, position });
}

/** Truncates a segment after the entry `end`. Reads the later entries, to remove them from the segment's index. */
export function shortenSegment(files: Files, segment: LiveSegment, end: ChainEnd): void {
  if (segment.chain.index === end.index) return;
  const { index, sequence, terms, entryPoints } = segment;
  assert(index instanceof GrowingIndex, "An uncommitted segment must not have an index file");
  const known = entryPoints.findLast((point) => point.index <= end.index + 1)?.position;
  const from = known ?? SEGMENT_DATA_START;
  let { position } = segment;
  visitEntries(
    files,
    fileName(sequence, "log"),
    from,
    position,
    (bytes, view, at, header, place) => {
      if (header.index <= end.index) return;
      position = Math.min(position, place);
      index.removeEntry(bytes, view, at, header);
    },
  );
  while ((terms.at(-1)?.[0] ?? 0) > end.index) terms.pop();
  while ((entryPoints.at(-1)?.index ?? 0) > end.index) entryPoints.pop();
  segment.position = position;
  segment.chain = end;
}

/** Creates the in-memory metadata of a preallocated segment that becomes the active one and takes the next write. */
export function freshSegment(header: SegmentHeader, previous: ChainEnd): LiveSegment {
  return {
    kind: "log",
    sequence: header.sequence,
    salt: header.salt,
    fileBytes: header.fileBytes,
    firstIndex: previous.index + 1,
    previous,
    chain: previous,
    position: SEGMENT_DATA_START,
    isDerived: false,
    isDamaged: false,
    isRepairing: false,
    deltaBytes: 0,
    index: new GrowingIndex(),
    terms: [],
    entryPoints: [],
  };
}

/** Creates the header for a segment file that is about to be preallocated. */
export function newSegmentHeader(
  sequence: number,
  options: { readonly segmentBytes: number; readonly randomSalt: () => number },
  clusterId: string,
): SegmentHeader {
  return { sequence, salt: options.randomSalt(), fileBytes: options.segmentBytes, clusterId };
}

/** What a segment or an archive occupies. */
export const diskBytesOf = ({ stored, fileBytes }: LiveSegment): DiskBytes =>
  stored ?? new DiskBytes(fileBytes);

/** The preallocated pages that a sealed segment has not used, until they are cut off. */
export function tailOf(file: LiveSegment): DiskBytes {
  const used = new DiskBytes(sealedBytes(file.position));
  const hasTail = !file.isCompressed && used.isBelow(diskBytesOf(file));
  return hasTail ? diskBytesOf(file).minus(used) : DiskBytes.NONE;
}

/** Whether a segment contains entries. It has none if the first write after its creation did not fit. */
export const hasEntries = ({ firstIndex, chain }: LiveSegment): boolean =>
  chain.index >= firstIndex;

/** The manifest's description of a sealed segment. */
export const sealedOf = (segment: LiveSegment): SealedSegment => ({
  sequence: segment.sequence,
  firstIndex: segment.firstIndex,
  lastIndex: segment.chain.index,
  lastTerm: segment.chain.term,
  lastChecksum: segment.chain.checksum,
  lastTimestampMs: segment.chain.timestampMs,
  previousChecksum: segment.previous.checksum,
  terms: segment.terms,
  validBytes: segment.position,
  isDerived: segment.isDerived,
  hasKeys: segment.hasKeys,
});

/** Name of the file that contains the segment or archive. */
export const nameOf = (segment: LiveSegment): string => fileName(segment.sequence, segment.kind);

/** Creates the in-memory metadata of an archive file from its manifest entry and its index. */
export const openArchive = (archive: ArchiveFile, index: SegmentIndex): LiveSegment => ({
  kind: "archive",
  sequence: archive.sequence,
  salt: 0,
  fileBytes: archive.validBytes,
  firstIndex: archive.firstIndex,
  previous: { ...CHAIN_START, index: archive.firstIndex - 1 },
  chain: { ...CHAIN_START, index: archive.lastIndex },
  position: archive.validBytes,
  isDerived: true,
  isDamaged: false,
  isRepairing: false,
  deltaBytes: 0,
  index,
  terms: [],
  entryPoints: [],
});

/** The manifest's description of an archive. */
export const archiveOf = (segment: LiveSegment): ArchiveFile => ({
  sequence: segment.sequence,
  firstIndex: segment.firstIndex,
  lastIndex: segment.chain.index,
  validBytes: segment.position,
});

/**
 * The log entry that precedes a segment: `previous` if it is adjacent. Otherwise the previous segment was deleted, and the entry is
 * taken from the manifest's description of `segment`.
 */
export const chainBefore = (segment: SealedSegment, previous: ChainEnd): ChainEnd =>
  segment.firstIndex === previous.index + 1
    ? previous
    : { ...CHAIN_START, index: segment.firstIndex - 1, checksum: segment.previousChecksum };
