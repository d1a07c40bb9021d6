// Backups of a log with damaged files. They include the indexes and state deltas of sealed segments and archives, so that
// a restored node has lost only the damaged records, like the node that was backed up.

import type { FileError, Files, ReadableFiles } from "../disk.ts";
import { type FileKind, fileName } from "../format/files.ts";
import { readWhole } from "../format/metadata.ts";
import { IndexFile } from "../format/offset-index.ts";
import type { OfferedFile, OfferedFiles } from "../offered-files.ts";
import { verifyBase } from "../state/state-file.ts";
import type { BackupHead } from "./format.ts";

/** Lists the index files of a log's sealed segments and archives, and the state deltas that the base snapshot does not include. */
export function tablesOf(
  files: Pick<Files, "size">,
  { segments, archives, base }: OfferedFiles,
): readonly OfferedFile[] {
  const baseEnd = base?.lastIndex ?? 0;
  const tableOf = (sequence: number, kind: FileKind): readonly OfferedFile[] => {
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

/** Accepts a damaged segment or archive of a backup if its index and state delta are intact. Throws `damage` if they are not. */
export function doWithout(
  files: ReadableFiles,
  { offer, clusterId }: BackupHead,
  file: { readonly sequence: number; readonly lastIndex: number; readonly kind: FileKind },
  damage: FileError,
): void {
  const bytes = readWhole(files, fileName(file.sequence, "index"));
  if (bytes === undefined || IndexFile.open(bytes, file.sequence, clusterId) === undefined)
    throw damage;
  if (file.kind === "log" && file.lastIndex > (offer.base?.lastIndex ?? 0))
    verifyBase(files, fileName(file.sequence, "delta"));
}
