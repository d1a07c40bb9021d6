// The manifest: the list of all files that belong to the log.

import { assert } from "../../../base/lib/assert.ts";
import type { Files, ReadableFiles } from "../disk.ts";
import { corrupt, unusable } from "./damage.ts";
import { FORMAT_VERSION } from "./files.ts";
import { encodeChecked, type HardState, MANIFEST_FILE } from "./metadata.ts";
import type { ChainEnd, SegmentHeader } from "./segment.ts";
import { readChecked } from "./small-files.ts";

/** The manifest's description of a segment that takes no more writes. */
export interface SealedSegment {
  readonly sequence: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly lastChecksum: number;
  readonly lastTimestampMs: number;
  /** Checksum of the log entry that precedes the segment. The manifest stores it because the previous segment may have been deleted. */
  readonly previousChecksum: number;
  /** The first log index of each Raft term in the segment, as `[index, term]`, oldest first, beginning with the segment's first entry. */
  readonly terms: readonly (readonly [number, number])[];
  /** Length of the segment's valid part. Bytes after it are never read. */
  readonly validBytes: number;
  /** Whether the segment's offset index file and its file of state changes (delta) exist. */
  readonly isDerived: boolean;
  /** Whether it changes keys or their namespaces; absent if that is not known. */
  readonly hasKeys?: boolean | undefined;
}

/** Sorts segments by the log entries that they contain. An empty segment comes before its successor, which begins with the same index. */
export const inLogOrder = (segments: readonly SealedSegment[]): SealedSegment[] =>
  [...segments].sort(
    (left, right) => left.firstIndex - right.firstIndex || left.lastIndex - right.lastIndex,
  );

/** The manifest's description of an archive: a file of records that compaction moved out of segments. It contains no other commands. */
export interface ArchiveFile {
  readonly sequence: number;
  /** The range of log indexes from which the archive's records come. Not every entry of the range has records in the archive. */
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

/**
 * By partition key: no file has a record that a tombstone below this offset has deleted. Only such tombstones may be missing.
 * Once the offset has reached the mark `thoroughFrom`, no file has an aborted record below it either.
 */
export type CleanOffsets = Readonly<Record<number, number>>;

/** The manifest: the list of all files that belong to the log. The node uses no other file. */
export interface Manifest {
  readonly format: number;
  /** The lowest file sequence number that has never been used. */
  readonly nextSequence: number;
  /** The sealed segments, in log order. */
  readonly segments: readonly SealedSegment[];
  /** The archives (files with the records that compaction kept), in log order. Uncompacted segments may lie between them. */
  readonly archives: readonly ArchiveFile[];
  /** The last compacted log entry. The log has every later entry. Of the compacted entries, only records remain. */
  readonly compacted: ChainEnd | null;
  /**
   * The lowest sequence number that an unsealed segment can have. A segment file with a lower number that the manifest does
   * not list in `segments` is obsolete: its entries were removed from the log.
   */
  readonly openFrom: number;
  /**
   * Sequence numbers of the segment files that the manifest does not list as sealed: full ones without an index, the active one, and
   * the preallocated next one. Each is listed here before its first entry is written, so that a start notices a missing
   * one. Empty in manifests of versions without this field.
   */
  readonly open: readonly number[];
  /**
   * The salts of those files, by sequence number. They tell a file from its namesake on another disk of the cluster, whose
   * entries another leader may have replaced. Earlier releases leave them out.
   */
  readonly salts?: Readonly<Record<number, number>>;
  readonly base: BaseFile | null;
  /** Sequence numbers of files that are incomplete or no longer needed. Recovery deletes them. */
  readonly incoming: readonly number[];
  /** The cluster of the node that wrote it. Earlier releases leave it out. */
  readonly clusterId?: string;
  /** Description of corruption that was found in the log. A node does not start while its manifest has this field set. */
  readonly damage: string | null;
  /** Absent until compaction by key has handled a tombstone. */
  readonly clean?: CleanOffsets | undefined;
  /** The applied index when records last left the files. An earlier state may have had them. */
  readonly reclaimedAt?: number | undefined;
  /**
   * As much of `reclaimedAt` as was durable in this directory; a copy of the log does not inherit it. Without it, damage to the
   * last write would pass for a torn write, and a start would go back to a state whose records are gone.
   */
  readonly syncedIndex?: number | undefined;
  /** The first and the last of the newest entries that are gone and have changed no key. A watch may skip them. */
  readonly keyless?: readonly [first: number, last: number] | undefined;
  /** Sequence numbers of files that compression does not shrink. May include files that are gone. */
  readonly incompressible?: readonly number[];
  /** What a repair has yet to move to a folder of `quarantine/`, and its report. */
  readonly repair?: {
    readonly folder: string;
    readonly aside: readonly string[];
    readonly report: object;
  };
}

/** The manifest (list of log files) of an empty data directory. */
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

/** An unsealed segment file. */
export type OpenSegment = Pick<SegmentHeader, "sequence" | "salt">;

/** The fields of a manifest that list these segments as open. */
export const listedAsOpen = (files: readonly OpenSegment[]): Pick<Manifest, "open" | "salts"> => ({
  open: files.map(({ sequence }) => sequence),
  salts: Object.fromEntries(files.map(({ sequence, salt }) => [sequence, salt])),
});

/** Returns the index, term, checksum and time of a sealed segment's last log entry. */
export const endOf = (segment: SealedSegment): ChainEnd => ({
  index: segment.lastIndex,
  term: segment.lastTerm,
  checksum: segment.lastChecksum,
  timestampMs: segment.lastTimestampMs,
});

/** The highest index that the small files know to have been durable. A log that ends before it is damaged. */
export const knownDurable = (state?: HardState, manifest?: Manifest): number =>
  Math.max(state?.commitIndex ?? 0, manifest?.syncedIndex ?? 0);

/** The index up to which the sealed segments continue the compaction point without a gap. */
export function unbrokenTo({ segments, compacted }: Manifest): number {
  let end = compacted?.index ?? 0;
  for (const { firstIndex, lastIndex } of segments) if (firstIndex === end + 1) end = lastIndex;
  return end;
}

/** Encodes a manifest for the disk. Asserts that a start can use it: the older one on the disk is better than one that it cannot. */
export function encodeManifest(manifest: Manifest): Uint8Array {
  const { segments, archives, base, compacted, open, incoming } = manifest;
  const start = compacted?.index ?? 0;
  let end = start;
  for (const { firstIndex, lastIndex } of segments) {
    if (firstIndex <= start) continue;
    assert(firstIndex === end + 1, `The manifest must list the entries after index ${end}`);
    end = lastIndex;
  }
  const baseIndex = base?.lastIndex ?? 0;
  assert(
    start <= baseIndex && baseIndex <= end,
    `The base must end between index ${start} and ${end}, not at ${baseIndex}`,
  );
  const listed = [...segments, ...archives, ...(base === null ? [] : [base])];
  const used = new Set([...listed.map(({ sequence }) => sequence), ...open]);
  assert(used.size === listed.length + open.length, "The manifest must list each file once");
  assert(!incoming.some((noted) => used.has(noted)), "A start must not remove a file of the log");
  return encodeChecked(manifest);
}

/** Reads the manifest of a data directory. Throws if the manifest says that the log is corrupt. */
export function readManifest(files: Files): Manifest {
  const manifest = manifestOf(files);
  if (manifest.damage !== null) throw corrupt(`Cannot start on a damaged log: ${manifest.damage}`);
  return manifest;
}

/** Reads the manifest, even if it says that the log is corrupt. Throws `FatalError` if the manifest itself is missing or damaged. */
export function manifestOf(files: ReadableFiles): Manifest {
  const read = readChecked(files, MANIFEST_FILE) as Manifest | undefined;
  if (read === undefined)
    throw unusable(`Cannot read ${MANIFEST_FILE}: it is missing, or its checksum does not match`);
  // Manifests of earlier Ayder versions have fewer fields: fill in defaults.
  return { ...EMPTY_MANIFEST, ...read };
}
