// Verifies that a backup can be restored: checks every entry and record in its files. Checksums of the stream are not
// enough, because the files may have been damaged on the node's disk before.

import { FileError, isUnreadable, type ReadableFiles } from "../disk.ts";
import { scanArchive } from "../format/archive.ts";
import { type FileKind, fileName } from "../format/files.ts";
import { endOf } from "../format/manifest.ts";
import { CHAIN_START, chainOf, SEGMENT_DATA_START } from "../format/segment.ts";
import { scanSegment, verifySegment } from "../format/segment-scan.ts";
import { TopicTally } from "../inspect/topics.ts";
import type { RecordRange } from "../repair/packed-tally.ts";
import { type MissingRecords, Salvage, type SalvageableFiles } from "../repair/salvage.ts";
import { beforeIn, endOfSnapshot, type SnapshotFile } from "../snapshot-manifest.ts";
import { verifyBase } from "../state/state-file.ts";
import { BACKUP_PIECE_BYTES, type BackupHead, partsOf } from "./format.ts";
import { type FindBackup, type PartsVisitor, readParts, type StoredBackup } from "./reader.ts";
import { doWithout } from "./tables.ts";

/** The result of verifying a backup that can be restored. */
export interface VerifiedBackup {
  readonly head: BackupHead;
  /** Records that the backed-up node lacked: its gaps, and damaged ones if the backup allows damage. */
  readonly missing: readonly MissingRecords[];
  /** Records that are in the bucket, as far as the verified files show. */
  readonly packed: readonly RecordRange[];
}

/**
 * Reads a whole backup twice: first the checksums of its pieces, then the records and state inside. Throws `FileError`
 * (`damaged`) with the file and position of the first damage that prevents a restore.
 * @param find Finds earlier backups. If undefined, the files stored in them are not verified.
 * @param progress Called repeatedly with the number of bytes read so far.
 */
export function verifyBackup(
  backup: StoredBackup,
  find: FindBackup | undefined,
  progress: (bytes: number) => void,
): VerifiedBackup {
  const { head, files } = openBackup(backup, find, progress);
  const tally = new TopicTally();
  const isWhole = verifyParts(files, head, tally);
  const hasAllFiles = find !== undefined || head.earlier.length === 0;
  const gaps = hasAllFiles ? tally.gaps(head.applied.index, head.offer) : (head.gaps ?? []);
  return { head, missing: isWhole ? gaps : missingIn(files), packed: tally.packed.ranges() };
}

/** Reads a whole backup, and gives random access to the files inside it. Throws `FileError` as `readParts` does. */
export function openBackup(
  backup: StoredBackup,
  find: FindBackup | undefined,
  progress: (bytes: number) => void,
): { readonly head: BackupHead; readonly files: SalvageableFiles } {
  const files = new BackupParts();
  return { head: readParts(backup, find, files, progress), files };
}

/** Finds the records that are missing from the files of a log. Reads all files twice. Throws `FileError`. */
export function missingIn(files: SalvageableFiles): readonly MissingRecords[] {
  const salvage = new Salvage(files);
  for (const _ of salvage.records());
  return salvage.missing;
}

/** Where the bytes of one file are in a stored backup. */
interface PlacedPart {
  readonly bytes: number;
  readonly backup: StoredBackup;
  readonly pieces: number[];
}

/** The files inside a stored backup, which can be read at any position. */
class BackupParts implements SalvageableFiles, PartsVisitor {
  #parts: readonly SnapshotFile[] = [];
  readonly #files = new Map<string, PlacedPart>();

  head(head: BackupHead): void {
    this.#parts = partsOf(head);
  }

  piece(
    part: number,
    position: number,
    _bytes: Uint8Array,
    backup: StoredBackup,
    place: number,
  ): void {
    const { name = "", bytes = 0 } = this.#parts[part] ?? {};
    if (position === 0) this.#files.set(name, { bytes, backup, pieces: [] });
    const pieces = this.#files.get(name)?.pieces;
    if (pieces?.length !== position / BACKUP_PIECE_BYTES)
      throw new FileError("damaged", "Cannot use the backup: a piece has the wrong size");
    pieces.push(place);
  }

  list(): string[] {
    return [...this.#files.keys()];
  }

  size(name: string): number | undefined {
    return this.#files.get(name)?.bytes;
  }

  read(name: string, position: number, into: Uint8Array): number {
    const file = this.#files.get(name);
    if (file === undefined) return 0;
    const count = Math.max(0, Math.min(into.length, file.bytes - position));
    for (let done = 0; done < count; ) {
      const at = position + done;
      const within = at % BACKUP_PIECE_BYTES;
      const length = Math.min(BACKUP_PIECE_BYTES - within, count - done);
      const place = (file.pieces[Math.floor(at / BACKUP_PIECE_BYTES)] as number) + within;
      const had = file.backup.read(place, into.subarray(done, done + length));
      if (had < length)
        throw new FileError("io", `Cannot read ${file.backup.name} at ${place + had}`);
      done += length;
    }
    return count;
  }
}

/**
 * Verifies the checksums of all records and of all items of saved state, in the available files of a backup. Throws `FileError`
 * at the first damage that prevents a restore.
 * @returns Whether nothing is damaged.
 */
function verifyParts(files: ReadableFiles, head: BackupHead, tally: TopicTally): boolean {
  const { offer, open, applied, clusterId } = head;
  const { segments, archives, base } = offer;
  let isWhole = true;
  const check = (
    file: { readonly sequence: number; readonly lastIndex: number },
    kind: FileKind,
    act: () => void,
  ): void => {
    if (files.size(fileName(file.sequence, kind)) === undefined) return;
    try {
      act();
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      doWithout(files, head, { ...file, kind }, error);
      isWhole = false;
    }
  };
  let end = CHAIN_START;
  for (const segment of segments) {
    const { sequence, salt, validBytes, lastIndex } = segment;
    const chain = beforeIn(offer, segment, end);
    check(segment, "log", () =>
      verifySegment(
        files,
        { sequence, salt, clusterId, validBytes, chain, lastIndex },
        tally.visit,
      ),
    );
    end = endOf(segment);
  }
  for (const archive of archives)
    check(archive, "archive", () =>
      scanArchive(files, { ...archive, clusterId }, tally.visitArchive),
    );
  const baseName = fileName(base?.sequence ?? 0, "base");
  if (files.size(baseName) !== undefined)
    verifyBase(files, baseName, clusterId, (item) => tally.take(item));

  end = endOfSnapshot(offer);
  for (const { sequence, salt, bytes } of open) {
    const name = fileName(sequence, "log");
    const scan = { salt, from: SEGMENT_DATA_START, end: bytes, chain: end };
    const result = scanSegment(files, name, scan, (entry, view, at, header, position) => {
      if (header.index > applied.index) return;
      end = chainOf(header);
      tally.visit(entry, view, at, header, position);
    });
    if (result.fault !== undefined && end.index < applied.index)
      throw new FileError(
        "damaged",
        `Cannot read ${name} at ${result.position}: ${result.fault}, after index ${end.index}`,
      );
  }
  if (end.index !== applied.index || end.checksum !== applied.checksum)
    throw new FileError(
      "damaged",
      `Cannot use the backup: it ends at index ${end.index}, not at ${applied.index}`,
    );
  return isWhole;
}
