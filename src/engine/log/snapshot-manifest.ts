// The immutable files of a log, as a node offers them to a peer and stores them in a backup.

import { compressedName } from "./format/compressed.ts";
import { type FileKind, fileName } from "./format/files.ts";
import {
  type ArchiveFile,
  type CleanOffsets,
  endOf,
  type SealedSegment,
} from "./format/manifest.ts";
import { CHAIN_START, type ChainEnd } from "./format/segment.ts";
import { chainBefore } from "./live-segment.ts";

/** A sealed segment in a snapshot for another node. Its bytes are the same on every node. */
export interface SnapshotSegment extends SealedSegment {
  readonly salt: number;
}

/** The immutable files that contain the log and the state up to an index: the snapshot for a peer or a backup. */
export interface SnapshotManifest {
  readonly index: number;
  readonly term: number;
  /** The snapshot's sealed segments in log order. There is no gap between those after the last compacted entry. */
  readonly segments: readonly SnapshotSegment[];
  /** The snapshot's archives (files with the records that compaction kept), in log order. */
  readonly archives: readonly ArchiveFile[];
  /** The last compacted log entry (compaction point). The full state snapshot includes at least all entries up to it. */
  readonly compacted: ChainEnd | null;
  readonly base: {
    readonly sequence: number;
    readonly lastIndex: number;
    readonly bytes: number;
  } | null;
  readonly clean?: CleanOffsets | undefined;
  readonly reclaimedAt?: number | undefined;
  /** The format version that a directory with these files needs. Absent below `SORTED_FORMAT`. */
  readonly format?: number;
  /** By file, if they travel as they are stored: the size of its compressed form, or 0, and that of its index and delta. */
  readonly stored?: readonly (readonly [compressedBytes: number, tableBytes: number])[];
}

/** The empty snapshot of a log that has no immutable files yet. */
export const EMPTY_SNAPSHOT: SnapshotManifest = {
  index: 0,
  term: 0,
  segments: [],
  archives: [],
  compacted: null,
  base: null,
};

/** One file of a snapshot for a peer or a backup. Files are numbered: the segments in order, then the archives, then the state snapshot. */
export interface SnapshotFile {
  readonly name: string;
  readonly kind: FileKind;
  readonly bytes: number;
}

/** The files of an offered snapshot, with their names on the sending node. */
export const filesOf = (offer: SnapshotManifest): readonly SnapshotFile[] => [
  ...offer.segments.map(({ sequence, validBytes }) => ({
    name: fileName(sequence, "log"),
    kind: "log" as const,
    bytes: validBytes,
  })),
  ...offer.archives.map(({ sequence, validBytes }) => ({
    name: fileName(sequence, "archive"),
    kind: "archive" as const,
    bytes: validBytes,
  })),
  ...(offer.base === null
    ? []
    : [
        {
          name: fileName(offer.base.sequence, "base"),
          kind: "base" as const,
          bytes: offer.base.bytes,
        },
      ]),
];

/** The same files, with the names and sizes of the form in which they travel. */
export const sentFilesOf = (offer: SnapshotManifest): readonly SnapshotFile[] =>
  filesOf(offer).map((file, i) => {
    const [bytes = 0] = offer.stored?.[i] ?? [];
    return bytes === 0 ? file : { ...file, name: compressedName(file.name), bytes };
  });

/** Returns the log entry before a segment of a snapshot. After the last compacted entry, there are no gaps between segments. */
export const beforeIn = (
  { compacted }: SnapshotManifest,
  segment: SnapshotSegment,
  previous: ChainEnd,
): ChainEnd =>
  chainBefore(segment, segment.firstIndex - 1 === compacted?.index ? compacted : previous);

/** The last log entry that a snapshot covers: the end of its last segment, or the last compacted entry if that is later. */
export function endOfSnapshot({
  segments,
  compacted,
}: Pick<SnapshotManifest, "compacted"> & {
  readonly segments: readonly SealedSegment[];
}): ChainEnd {
  const last = segments.at(-1);
  return last === undefined || last.lastIndex <= (compacted?.index ?? 0)
    ? (compacted ?? CHAIN_START)
    : endOf(last);
}
