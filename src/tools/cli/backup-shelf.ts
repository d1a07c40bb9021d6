// Access to backup files: reads them in pieces, and finds the earlier backups on which an incremental backup is based.

import { closeSync, fstatSync, openSync, readdirSync, readSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { attempt } from "../../adapters/io/mod.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import { type BackupMark, FileError, identify, type StoredBackup } from "../../engine/log/mod.ts";
import type { BucketBackup } from "./bucket-backup.ts";

/** The name that error messages use for the backup given on the command line. */
const THE_BACKUP = "the backup";

/** The directory with a backup file and the earlier backups on which it is based. Opened files stay open until this object is disposed. */
export class BackupShelf implements Disposable {
  readonly #directory: string;
  readonly #descriptors: number[] = [];

  constructor(directory: string) {
    this.#directory = resolve(directory);
  }

  /** Opens a backup file by its path, which may be outside the backup directory. */
  open(path: string, name = THE_BACKUP): StoredBackup {
    const descriptor = attempt(`read ${path}`, () => openSync(path, "r"));
    this.#descriptors.push(descriptor);
    return storedIn(path, descriptor, name);
  }

  /** Finds an earlier backup on which an incremental backup is based. Throws `FileError` when it is not in the backup directory. */
  readonly find = (mark: BackupMark): StoredBackup => {
    const path = this.pathOf(mark);
    if (path !== undefined) return this.open(path, path);
    const taken = new Date(mark.createdMs).toISOString();
    throw new FileError(
      "damaged",
      `Cannot use ${THE_BACKUP}: it is based on the backup taken at ${taken}, which is not in ${this.#directory}. Name its directory with --earlier`,
    );
  };

  /** The path of the backup with a given creation time and checksum; undefined when the backup directory does not have it. */
  pathOf(mark: BackupMark): string | undefined {
    return attempt(`list ${this.#directory}`, () => readdirSync(this.#directory))
      .map((name) => join(this.#directory, name))
      .find((path) => isBackup(path, mark));
  }

  [Symbol.dispose](): void {
    for (const descriptor of this.#descriptors.splice(0)) closeSync(descriptor);
  }
}

/** Wraps an open file descriptor as a backup that can be read at any position. */
export const storedIn = (path: string, descriptor: number, name = THE_BACKUP): StoredBackup => ({
  name,
  bytes: attempt(`read ${path}`, () => fstatSync(descriptor).size),
  read: (position, into) =>
    attempt(`read ${path}`, () => readSync(descriptor, into, 0, into.length, position)),
});

/** Whether a file is the backup with this creation time and checksum. False for an unreadable file. */
function isBackup(path: string, { createdMs, checksum, bytes }: BackupMark): boolean {
  // A backup file is larger than its recorded content size, so smaller files cannot match. Skip pipes too: opening one would block.
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats?.isFile() !== true || stats.size <= bytes) return false;
  try {
    using shelf = new BackupShelf(path);
    const { mark } = identify(shelf.open(path));
    return mark.createdMs === createdMs && mark.checksum === checksum && mark.bytes === bytes;
  } catch (error) {
    if (error instanceof FileError) return false;
    throw error;
  }
}

/** Reports damage as `backup_damaged`: the damaged file is the backup, not a file of the node. */
export const asBackupFailure = (error: unknown): unknown =>
  error instanceof FileError && error.kind === "damaged"
    ? new FatalError("backup_damaged", error.message, { cause: error })
    : error;

/** Whether an argument names a bucket, and not a file. */
export const isBucket = (word: string): boolean => /^s3:\/\//i.test(word);

/** Loads the code for buckets, and opens the backups at an address. */
export const bucketAt = async (
  ...args: ConstructorParameters<typeof BucketBackup>
): Promise<BucketBackup> => new (await import("./bucket-backup.ts")).BucketBackup(...args);
