// Incremental backups. Sealed segments, compacted files and snapshots never change, so a later backup refers to an earlier one
// instead of repeating them. The client that requests a backup states which files it has. The node decides which of them
// are unchanged.

import type { SnapshotManifest } from "../snapshot-manifest.ts";
import { type BackupHead, type BackupMark, ownParts } from "./format.ts";

/** The immutable log files that earlier backups contain, and that an incremental backup can leave out. */
export interface EarlierFiles {
  /** The incarnation (unique id) of the data directory that all the earlier backups were made from. */
  readonly incarnation: string;
  readonly backups: readonly (BackupMark & {
    /** The files that an earlier backup contains, identified by their labels from `labelsOf`. */
    readonly files: readonly string[];
  })[];
}

/**
 * Returns a label that identifies each immutable file of a data directory. The file's sequence number is not enough: after a
 * crash, a file with different contents may get the same number.
 */
const labelsOf = ({ segments, archives, base }: SnapshotManifest): readonly string[] => [
  ...segments.map(({ sequence, validBytes, lastChecksum }) =>
    [sequence, validBytes, lastChecksum].join("."),
  ),
  ...archives.map(({ sequence, validBytes, firstIndex, lastIndex }) =>
    [sequence, validBytes, firstIndex, lastIndex].join("."),
  ),
  ...(base === null ? [] : [[base.sequence, base.bytes, base.lastIndex].join(".")]),
];

/** Lists the immutable files of a backup, each with the backup (this one or an earlier one) that stores it. */
export function heldBy(head: BackupHead, mark: BackupMark): EarlierFiles {
  const labels = labelsOf(head.offer);
  const filesAt = (parts: readonly number[]) => parts.flatMap((part) => labels[part] ?? []);
  const own = { ...mark, files: filesAt(ownParts(head).map(({ part }) => part)) };
  const earlier = head.earlier.map(({ parts, ...other }) => ({ ...other, files: filesAt(parts) }));
  return { incarnation: head.incarnation, backups: [own, ...earlier] };
}

/** Makes a new backup refer to earlier ones for files that have not changed. */
export function referToEarlierBackups(
  head: BackupHead,
  held: EarlierFiles | undefined,
): BackupHead {
  if (held === undefined || held.incarnation !== head.incarnation) return head;
  const parts = new Map(labelsOf(head.offer).map((label, part) => [label, part]));
  const earlier = held.backups.map(({ createdMs, checksum, bytes, files }) => {
    const found = files.flatMap((label) => parts.get(label) ?? []);
    for (const label of files) parts.delete(label);
    return { createdMs, checksum, bytes, parts: found };
  });
  return { ...head, earlier: earlier.filter((known) => known.parts.length > 0) };
}
