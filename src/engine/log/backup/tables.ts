// Backups of a log with damaged files. They also include the offset indexes and the per-segment files of state changes, so that
// a restored node has lost only the damaged records, like the node that was backed up.

import type { FileError, Files, ReadableFiles } from "../disk.ts";
import { type FileKind, fileName } from "../format/files.ts";
import { readIndex } from "../format/index-file.ts";
import type { SnapshotFile, SnapshotManifest } from "../snapshot-manifest.ts";
import { verifyBase } from "../state/state-file.ts";
import type { BackupHead } from "./format.ts";

/** Lists the index files of a log's sealed segments and archives, and the incremental state snapshots newer than the full one. */
export function tablesOf(
  files: Pick<Files, "size">,
  { segments, archives, base }: SnapshotManifest,
): readonly SnapshotFile[] {
  const baseEnd = base?.lastIndex ?? 0;
  const tableOf = (sequence: number, kind: FileKind): readonly SnapshotFile[] => {
    const name = fileName(sequence, kind);
    const bytes = files.size(name) ?? 0;
    return bytes === 0 ? [] : [{ name, kind, bytes }];
  };
  return [
    ...[...segments, ...archives].flatMap(({ sequence }) => tableOf(sequence, "index")),
    ...segments
      .filter(({ lastIndex }) => lastIndex > baseEnd)
      .flatMap(({ sequence }) => tableOf(sequence, "delta")),
  ];
}

/** Accepts a backup's damaged segment or archive if its index and, for a segment, its file of state changes are intact. Else throws `damage`. */
export function doWithout(
  files: ReadableFiles,
  { offer, clusterId }: BackupHead,
  file: { readonly sequence: number; readonly lastIndex: number; readonly kind: FileKind },
  damage: FileError,
): void {
  if (readIndex(files, file.sequence, clusterId) === undefined) throw damage;
  if (file.kind === "log" && file.lastIndex > (offer.base?.lastIndex ?? 0))
    verifyBase(files, fileName(file.sequence, "delta"), clusterId);
}
