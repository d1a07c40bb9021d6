// The manifest: the list of all files that belong to the log.

import type { Files } from "../disk.ts";
import { corrupt, unusable } from "./damage.ts";
import { FORMAT_VERSION, fileName } from "./files.ts";
import { decodeChecked, MANIFEST_FILE, readWhole } from "./metadata.ts";
import type { ChainEnd } from "./segment.ts";

/** The manifest's description of a segment that takes no more writes. */
export interface SealedSegment {
  readonly sequence: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly lastChecksum: number;
  readonly lastTimestampMs: number;
  /** Checksum of the entry that precedes the segment. Stored here because the previous segment may have been deleted. */
  readonly previousChecksum: number;
  /** The first index of each term in the segment, as `[index, term]`, oldest first, beginning with its first entry. */
  readonly terms: readonly (readonly [number, number])[];
  /** Length of the segment's valid part. Bytes after it are never read. */
  readonly validBytes: number;
  /** Whether the segment's index and state delta files exist. */
  readonly isDerived: boolean;
}

/**
 * Sorts by the entries that segments contain. A segment without entries comes before the next one, which begins with the
 * same index.
 */
export const inLogOrder = (segments: readonly SealedSegment[]): SealedSegment[] =>
  [...segments].sort(
    (left, right) => left.firstIndex - right.firstIndex || left.lastIndex - right.lastIndex,
  );

/** An archive: records that were moved out of reclaimed segments. It contains no other commands. */
export interface ArchiveFile {
  readonly sequence: number;
  /** The archive's records come from entries in this range. Not every entry of the range has records here. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly validBytes: number;
}

/** The base: a sorted snapshot of the state (topics, groups, keys) up to a log index. */
export interface BaseFile {
  readonly sequence: number;
  readonly lastIndex: number;
  readonly bytes: number;
}

/** The list of all files that belong to the log. No other file is used. */
export interface Manifest {
  readonly format: number;
  /** The lowest file sequence number that has never been used. */
  readonly nextSequence: number;
  /** The sealed segments, in log order. */
  readonly segments: readonly SealedSegment[];
  /** The archives (files with the records that compaction kept), in log order. Uncompacted segments may lie between them. */
  readonly archives: readonly ArchiveFile[];
  /** The last compacted entry. The log has every later entry. Of the compacted entries, only records remain. */
  readonly compacted: ChainEnd | null;
  /**
   * Files with log entries that are not in `segments` have at least this sequence number. Older ones were dropped with their
   * entries.
   */
  readonly openFrom: number;
  /**
   * Files with log entries that `segments` does not list: full ones without an index, the active one, and the spare. Each is
   * listed here before its first entry is written, so that a start notices a missing one. Empty in manifests of versions
   * without this field.
   */
  readonly open: readonly number[];
  readonly base: BaseFile | null;
  /** Sequence numbers of files that are incomplete or no longer needed. Recovery deletes them. */
  readonly incoming: readonly number[];
  /** Description of damage that was found. A node does not start while it is set. */
  readonly damage: string | null;
}

/** The manifest of an empty directory. */
export const EMPTY_MANIFEST: Manifest = {
  format: FORMAT_VERSION,
  nextSequence: 1,
  segments: [],
  archives: [],
  compacted: null,
  openFrom: 0,
  open: [],
  base: null,
  incoming: [],
  damage: null,
};

/** The last entry of a segment. */
export const endOf = (segment: SealedSegment): ChainEnd => ({
  index: segment.lastIndex,
  term: segment.lastTerm,
  checksum: segment.lastChecksum,
  timestampMs: segment.lastTimestampMs,
});

/** Reads the manifest. Throws if it notes damage. */
export function readManifest(files: Files): Manifest {
  const manifest = manifestOf(files);
  if (manifest.damage !== null) throw corrupt(`Cannot start on a damaged log: ${manifest.damage}`);
  return manifest;
}

/** Reads the manifest, even if it notes damage. Throws `FatalError` if it is missing or damaged. */
export function manifestOf(files: Files): Manifest {
  const bytes = readWhole(files, MANIFEST_FILE);
  const read = bytes && (decodeChecked(bytes) as Manifest | undefined);
  if (read === undefined)
    throw unusable(`Cannot read ${MANIFEST_FILE}: it is missing, or its checksum does not match`);
  // Manifests of earlier versions have fewer fields.
  return { ...EMPTY_MANIFEST, ...read };
}

/** Names of files that are missing, although the manifest says that they contain entries. */
export const missingFiles = (files: Files, { open, openFrom }: Manifest): readonly string[] =>
  open
    .filter((sequence) => sequence >= openFrom)
    .map((sequence) => fileName(sequence, "log"))
    .filter((name) => files.size(name) === undefined);
