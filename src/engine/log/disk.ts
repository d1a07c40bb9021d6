// The interface between the log and a disk. Implementations are in `io/`, and a simulated disk with faults in
// `test/support`. Files have plain names in one data directory. One test suite (`test/suites/disk.ts`) applies to all
// implementations.

import { DiskFailure } from "../../base/lib/fatal.ts";
import type { DiskJob, JobResult } from "./jobs.ts";

/** Why a file operation failed; the same for every disk backend. `damaged`: written data cannot be read, or has changed. */
export type FileErrorKind =
  "not_found" | "exists" | "no_space" | "read_only" | "denied" | "io" | "damaged";

/** The error of a file operation. */
export class FileError extends DiskFailure {
  override readonly name = "FileError";
  readonly kind: FileErrorKind;

  /** @param message States the operation that failed, and the file. */
  constructor(kind: FileErrorKind, message: string, options?: ErrorOptions) {
    super(message, options);
    this.kind = kind;
  }
}

/** The error for written data that is damaged. @param message States the operation that failed, and the file. */
export const damaged = (message: string): FileError => new FileError("damaged", message);

/** Whether a read failed because written data is damaged or unreadable. */
export const isUnreadable = (error: unknown): error is FileError =>
  error instanceof FileError && error.kind === "damaged";

/** The byte value that stands in for sectors and blocks that cannot be read. */
export const UNREADABLE_BYTE = 0xff;

/** Whether an operation failed because its file does not exist. */
export const isMissing = (error: unknown): error is FileError =>
  error instanceof FileError && error.kind === "not_found";

/**
 * Blocking file operations. Used at start, before the node serves requests, and by jobs on another thread, but never on the
 * serving thread. A crash can happen between any two calls.
 */
export interface Files {
  /** Names of the files in the data directory, in no particular order. */
  list(): string[];
  /** Size of a file in bytes; undefined if the file does not exist. */
  size(name: string): number | undefined;
  /**
   * Reads up to `into.length` bytes of a file from `position`. Returns the number of bytes, which is lower only at the end of the
   * file.
   */
  read(name: string, position: number, into: Uint8Array): number;
  /** Creates an empty file with mode 0600. Throws `exists` if the name is taken, so existing data is never overwritten. */
  create(name: string): void;
  /** Writes all of `bytes` at `position` of an existing file, which grows if necessary. Not durable until `sync`. */
  write(name: string, position: number, bytes: Uint8Array): void;
  /**
   * Extends a file of zeros to `bytes` of disk space that read as zeros, without writing them. Returns false, and does nothing, if the
   * file system cannot. Not durable until `sync`.
   */
  allocate(name: string, bytes: number): boolean;
  /** Shortens a file to `bytes`. Only for sealed files that are not open: see `CRASHES.md`. */
  truncate(name: string, bytes: number): void;
  /** Makes the file's bytes and size durable. */
  sync(name: string): void;
  /** Renames a file, and replaces any existing file with the new name. Durable after `syncDirectory`. */
  rename(from: string, to: string): void;
  /** Removes a file. Does nothing if it does not exist. Durable after `syncDirectory`. */
  remove(name: string): void;
  /** Moves a file to `quarantine/` in the data directory, or to a `folder` in it, without replacing a file there. Syncs the directories. */
  quarantine(name: string, folder?: string): void;
  /** The size of all files in `quarantine/`, or in a `folder` in it. */
  quarantinedBytes(folder?: string): number;
  /** Deletes a folder in `quarantine/` with its files. A crash may bring some back. */
  dropQuarantined(folder: string): void;
  /** Fsyncs the data directory, which makes the creation, renaming and removal of its files durable. */
  syncDirectory(): void;
  /** Free bytes on the file system of the data directory. */
  freeBytes(): number;
  /**
   * Grows a file that only takes up space to `bytes`, unless little space is left: freeing space takes some first. On a
   * copy-on-write file system such as btrfs the file has a part for writes too, because there even overwriting fails once the disk
   * is full. Returns the size of the part for freeing.
   */
  keepBallast(bytes: number): number;
  /** Gives up space that `keepBallast` has reserved, so that a failed step can be retried. Returns whether there was any. */
  releaseBallast(purpose: BallastPurpose): boolean;
}

/** A write to the log gets all reserved space. Work that frees space gets only its own part, and a small file one piece. */
export type BallastPurpose = "writing" | "freeing" | "small file";

/** The operations needed to read files that do not change. */
export type ReadableFiles = Pick<Files, "read" | "size">;

/** A file that is open for appending and for reading in pieces. */
export interface DiskFile {
  readonly name: string;
  /** Closes the file. No operation on it may be in progress. */
  close(): void;
}

/** The result of a log append or of a background file job. */
export interface DiskCompletion {
  /** The id by which the caller recognizes this completion: the token that it passed to `append` or `run`. */
  readonly token: number;
  /** Why the disk operation failed; undefined if its data is durable. After an error, any part of the bytes may have been written. */
  readonly error: FileError | undefined;
  /** The value that a background file job returned; absent for an append. */
  readonly result?: JobResult;
}

/**
 * The disk as the serving thread uses it: operations are submitted, and `poll` returns their completions. No method blocks.
 * `onWake` is called when there are completions.
 */
export interface Disk {
  /** Name of the disk backend: `uring`, `worker` or `simulated`. Shown in the node's log and as a metric. */
  readonly kind: string;
  readonly files: Files;
  /** Called when `poll` has completed disk operations to return. Never called from inside a method of this disk. */
  onWake: () => void;
  /** Opens an existing file of the data directory for appends and reads. */
  open(name: string): DiskFile;
  /** Allocates an I/O buffer for `append` and `read`: pinned, zeroed, a multiple of 4 KiB. The caller keeps it for ever. */
  allocate(bytes: number): Uint8Array;
  /**
   * Writes `slab[start, end)` at `position`, and then syncs the file's data, as one operation. The bytes must not change
   * until the completion. The caller has at most one append in flight.
   */
  append(
    file: DiskFile,
    slab: Uint8Array,
    start: number,
    end: number,
    position: number,
    token: number,
  ): void;
  /**
   * Reads up to `length` bytes of a file at `position` into `into[0, length)`. Resolves to the number of bytes, which is lower only at
   * the end of the file. Rejects with `FileError`.
   */
  read(file: DiskFile, position: number, into: Uint8Array, length: number): Promise<number>;
  /** Runs a background file job (see `jobs.ts`) on another thread. The jobs of a queue (`diskQueueOf`) run one at a time, in order. */
  run(job: DiskJob, token: number): void;
  /** Returns the appends and background jobs that have completed since the last call. Appends are in order, and so are the jobs of a queue. */
  poll(): DiskCompletion[];
  /** Waits for disk operations in progress, then frees all resources of the disk backend. Later reads are rejected. */
  close(): Promise<void>;
}
