// Reads stored backups: the header and all files, including the files that an incremental backup takes from earlier backups.

import { assert } from "../../../base/lib/assert.ts";
import { FileError } from "../disk.ts";
import {
  BACKUP_PIECE_BYTES,
  type BackupHead,
  type BackupMark,
  BackupParser,
  type BackupVisitor,
  type EarlierBackup,
  END_MARK_BYTES,
  ownParts,
  partsOf,
  readEndMark,
} from "./format.ts";

/** A stored backup, which can be read at any position. */
export interface StoredBackup {
  /** Name of the backup in error messages. */
  readonly name: string;
  readonly bytes: number;
  /** Reads up to `into.length` bytes of the stored backup from `position`. Returns the number of bytes read. */
  read(position: number, into: Uint8Array): number;
}

/** Finds an earlier backup to which an incremental backup refers. Throws `FileError` if it does not exist. */
export type FindBackup = (mark: BackupMark) => StoredBackup;

/** Receives the files of a backup, including those that are stored in earlier backups. */
export interface PartsVisitor {
  /** Receives the header of the backup, before anything else. */
  head(head: BackupHead): void;
  /**
   * Receives the next piece of a file in the backup. The pieces of each file arrive in order.
   * @param place Position of the bytes in `backup`.
   */
  piece(
    part: number,
    position: number,
    bytes: Uint8Array,
    backup: StoredBackup,
    place: number,
  ): void;
}

/** Reads the header and the trailer of a stored backup, but not its files. Throws `FileError` (`damaged`) if it is not a backup or is incomplete. */
export function identify(backup: StoredBackup): {
  readonly head: BackupHead;
  readonly mark: BackupMark;
} {
  const heads: BackupHead[] = [];
  const visitor = { head: (head: BackupHead) => heads.push(head), piece: () => undefined };
  feed(backup, visitor, () => heads.length > 0);
  const end = new Uint8Array(END_MARK_BYTES);
  const count = backup.read(Math.max(0, backup.bytes - END_MARK_BYTES), end);
  const mark = readEndMark(end.subarray(0, count));
  const [head] = heads;
  if (head === undefined || mark === undefined)
    throw new FileError("damaged", `Cannot use ${backup.name}: its end mark is missing`);
  return { head, mark: { createdMs: head.createdMs, ...mark } };
}

/**
 * Reads all files of a backup: first those in earlier backups, then its own. Returns its header. Throws `FileError`
 * (`damaged`) if something is missing or damaged.
 * @param find Finds earlier backups. If undefined, only the backup's own files are read.
 * @param progress Called repeatedly with the number of bytes read so far.
 */
export function readParts(
  backup: StoredBackup,
  find: FindBackup | undefined,
  visitor: PartsVisitor,
  progress: (bytes: number) => void,
): BackupHead {
  let done = 0;
  let known: BackupHead | undefined;
  const advance = (bytes: number): boolean => {
    done += bytes;
    progress(done);
    return false;
  };
  const own: BackupVisitor = {
    head: (head) => {
      known = head;
      visitor.head(head);
      if (find === undefined) return;
      for (const earlier of head.earlier) {
        const found = find(earlier);
        feed(found, partsFor(head, earlier, found, visitor), advance);
      }
    },
    piece: (part, position, bytes, place) => visitor.piece(part, position, bytes, backup, place),
  };
  feed(backup, own, advance);
  assert(known !== undefined, "A complete backup must have a header");
  return known;
}

/** Returns a visitor for an earlier backup. It forwards the files that a later backup refers to, numbered as in the later one. */
function partsFor(
  later: BackupHead,
  { parts }: EarlierBackup,
  backup: StoredBackup,
  visitor: PartsVisitor,
): BackupVisitor {
  const files = partsOf(later);
  const wanted = new Map(parts.map((part) => [files[part]?.name, part]));
  let numbers: readonly (number | undefined)[] = [];
  return {
    head: (head) => {
      const own = new Set(ownParts(head).map(({ part }) => part));
      numbers = partsOf(head).map(({ name, bytes }, part) => {
        const number = own.has(part) ? wanted.get(name) : undefined;
        return number !== undefined && files[number]?.bytes === bytes ? number : undefined;
      });
      if (numbers.filter((number) => number !== undefined).length < parts.length)
        throw new FileError(
          "damaged",
          `Cannot use ${backup.name}: a later backup refers to files that it does not contain`,
        );
    },
    piece: (part, position, bytes, place) => {
      const number = numbers[part];
      if (number !== undefined) visitor.piece(number, position, bytes, backup, place);
    },
  };
}

/** Reads a backup to its end, or until `isEnough` returns true. */
function feed(
  backup: StoredBackup,
  visitor: BackupVisitor,
  isEnough: (bytes: number) => boolean,
): void {
  const parser = new BackupParser(visitor, backup.name);
  const memory = new Uint8Array(4 * BACKUP_PIECE_BYTES);
  for (let position = 0; ; ) {
    const count = backup.read(position, memory);
    if (count === 0) break;
    parser.feed(memory.subarray(0, count));
    position += count;
    if (isEnough(count)) return;
  }
  parser.end();
}
