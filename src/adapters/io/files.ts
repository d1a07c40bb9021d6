// File operations with blocking system calls, all in one directory. Used before the node serves requests, and on the
// thread for background jobs; never on the serving thread while it serves.

import {
  closeSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { assert } from "../../base/lib/assert.ts";
import { relieveMemory } from "../../base/lib/runtime/collector.ts";
import { type BallastPurpose, FileError, type Files } from "../../engine/log/mod.ts";
import { openDescriptor, withDescriptor } from "./descriptors.ts";
import { loadLibc } from "./ffi-libc.ts";
import { asReadError, attempt } from "./file-errors.ts";
import { platform } from "./platform.ts";

/** Names of two files that listings of the data directory leave out: the lock file, and the file that reserves disk space. */
export const LOCK_NAME = "lock";
const BALLAST_NAME = "room";
/** The space that is reserved for writes on a copy-on-write file system: enough for thousands of small writes and their overhead. */
const BALLAST_BYTES = 16 << 20;
/** The part that only small files get, a piece at a time: whatever has filled the disk may take each piece that is freed. */
const SMALL_BALLAST_BYTES = 256 << 10;
const BALLAST_PIECE_BYTES = 16 << 10;
/** The file grows by at most so much in one job, which shares the disk with the log. */
const BALLAST_STEP_BYTES = 8 << 20;
const RANDOM_BYTES_MAX = 65_536;
/** The `statfs` types of the copy-on-write file systems btrfs, zfs and bcachefs. */
const COPIES_ON_WRITE: readonly number[] = [0x91_23_68_3e, 0x2f_c1_2f_c1, 0xca_45_1a_4e];
const QUARANTINE_NAME = "quarantine";

/** Permissions of new data files: only their owner may read the stored data. */
const FILE_MODE = 0o600;
/** Permissions of new directories: only the owner has access. */
export const DIRECTORY_MODE = 0o700;

/** Maximum number of quarantined files with the same name: far more than an operator would leave there. */
const QUARANTINE_NAMES_MAX = 10_000;

/** Implements the blocking file operations (`Files`) on a real directory, which must exist. */
export class NodeFiles implements Files {
  readonly #directory: string;
  /**
   * Files that were written since their last sync, held open. The kernel reports a failed write-back only once, and only to
   * descriptors that were open at that time: a sync on a descriptor that is opened later may succeed although data was lost.
   */
  readonly #unsynced = new Map<string, number>();
  /** The descriptors that `pin` has opened. */
  readonly #pinned = new Map<string, number>();

  /** @param directory Absolute path of the data directory. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  list(): string[] {
    return attempt(`list ${this.#directory}`, () =>
      withDescriptor(() => readdirSync(this.#directory, { withFileTypes: true }))
        .filter(
          (entry) =>
            !entry.isDirectory() && entry.name !== LOCK_NAME && entry.name !== BALLAST_NAME,
        )
        .map((entry) => entry.name),
    );
  }

  /** Keeps a file open, so that `size` and `read` still find it after another process removes it. False if it does not exist. */
  pin(name: string): boolean {
    try {
      this.#pinned.getOrInsertComputed(name, () =>
        attempt(`open ${name}`, () => openDescriptor(this.#path(name), "r")),
      );
      return true;
    } catch (error) {
      if (error instanceof FileError && error.kind === "not_found") return false;
      throw error;
    }
  }

  /** Closes the files that `pin` has opened. */
  unpinAll(): void {
    for (const descriptor of this.#pinned.values()) closeSync(descriptor);
    this.#pinned.clear();
  }

  size(name: string): number | undefined {
    const pinned = this.#pinned.get(name);
    if (pinned !== undefined) return attempt(`look at ${name}`, () => fstatSync(pinned).size);
    return attempt(
      `look at ${name}`,
      () => statSync(this.#path(name), { throwIfNoEntry: false })?.size,
    );
  }

  read(name: string, position: number, into: Uint8Array): number {
    relieveMemory();
    try {
      const pinned = this.#pinned.get(name);
      if (pinned !== undefined) return readFully(pinned, into, position);
      return this.#with(name, "r", (descriptor) => readFully(descriptor, into, position));
    } catch (error) {
      throw asReadError(error, `read ${into.length} bytes at ${position} of ${name}`);
    }
  }

  create(name: string): void {
    attempt(`create ${name}`, () => closeSync(openDescriptor(this.#path(name), "wx", FILE_MODE)));
  }

  write(name: string, position: number, bytes: Uint8Array): void {
    relieveMemory();
    attempt(`write ${bytes.length} bytes at ${position} of ${name}`, () => {
      let descriptor = this.#unsynced.get(name);
      if (descriptor === undefined) {
        descriptor = openDescriptor(this.#path(name), "r+");
        this.#unsynced.set(name, descriptor);
      }
      writeFully(descriptor, bytes, 0, bytes.length, position);
    });
  }

  allocate(name: string, bytes: number): boolean {
    // Whatever the cause, writing the zeros instead either works or reports it.
    try {
      return this.#with(name, "r+", (descriptor) => {
        const { size } = fstatSync(descriptor);
        const isDone = loadLibc().allocate(descriptor, bytes) === 0;
        if (!isDone) ftruncateSync(descriptor, size);
        return isDone;
      });
    } catch {
      return false;
    }
  }

  truncate(name: string, bytes: number): void {
    attempt(`cut ${name} to ${bytes} bytes`, () =>
      this.#with(name, "r+", (descriptor) => ftruncateSync(descriptor, bytes)),
    );
  }

  sync(name: string): void {
    attempt(`sync ${name}`, () => {
      const descriptor = this.#unsynced.get(name);
      if (descriptor === undefined) {
        this.#with(name, "r+", platform.sync);
        return;
      }
      platform.sync(descriptor);
      this.#forget(name);
    });
  }

  rename(from: string, to: string): void {
    attempt(`rename ${from} to ${to}`, () => {
      this.#forget(from);
      this.#forget(to);
      renameSync(this.#path(from), this.#path(to));
    });
  }

  remove(name: string): void {
    attempt(`remove ${name}`, () => {
      this.#forget(name);
      if (this.size(name) !== undefined) unlinkSync(this.#path(name));
    });
  }

  quarantine(name: string, within = ""): void {
    attempt(`quarantine ${name}`, () => {
      const folder = join(this.#directory, QUARANTINE_NAME, within);
      mkdirSync(folder, { recursive: true, mode: DIRECTORY_MODE });
      this.#forget(name);
      // The data directory's lock keeps other processes out, so no file can take the chosen name between the check and the rename.
      renameSync(this.#path(name), join(folder, freeName(folder, name)));
      syncDirectoryAt(folder);
      if (within !== "") syncDirectoryAt(join(this.#directory, QUARANTINE_NAME));
      syncDirectoryAt(this.#directory);
    });
  }

  quarantinedBytes(folder = ""): number {
    return bytesAt(join(this.#directory, QUARANTINE_NAME, folder));
  }

  dropQuarantined(folder: string): void {
    const path = pathOf(join(this.#directory, QUARANTINE_NAME), folder);
    attempt(`remove ${path}`, () =>
      withDescriptor(() => rmSync(path, { recursive: true, force: true })),
    );
  }

  syncDirectory(): void {
    attempt(`sync ${this.#directory}`, () => syncDirectoryAt(this.#directory));
  }

  freeBytes(): number {
    return attempt(`ask for the free space of ${this.#directory}`, () => {
      const volume = statfsSync(this.#directory);
      return volume.bavail * blockBytes(volume);
    });
  }

  keepBallast(bytes: number): number {
    if (
      !this.#writesInPlace &&
      this.#ballastBytes < BALLAST_BYTES &&
      this.freeBytes() >= 8 * BALLAST_BYTES
    )
      this.#growBallast(BALLAST_BYTES);
    const below = this.#ballastForWrites + SMALL_BALLAST_BYTES;
    const wanted = below + Math.ceil(bytes / RANDOM_BYTES_MAX) * RANDOM_BYTES_MAX;
    const fits = bytes > 0 && this.freeBytes() >= 2 * (bytes + SMALL_BALLAST_BYTES);
    if (this.#ballastBytes < wanted && fits)
      this.#growBallast(Math.min(wanted, this.#ballastBytes + BALLAST_STEP_BYTES));
    return Math.max(0, this.#ballastBytes - below);
  }

  #growBallast(bytes: number): void {
    attempt(`write ${BALLAST_NAME}`, () => {
      const descriptor = openDescriptor(this.#path(BALLAST_NAME), "a", FILE_MODE);
      try {
        // Write random bytes: on a compressing file system, zeros would reserve almost no space.
        const piece = new Uint8Array(RANDOM_BYTES_MAX);
        for (let at = this.#ballastBytes; at < bytes; at += piece.length)
          writeSync(descriptor, crypto.getRandomValues(piece));
        platform.sync(descriptor);
      } finally {
        closeSync(descriptor);
      }
    });
  }

  releaseBallast(purpose: BallastPurpose): boolean {
    const kept = {
      writing: 0,
      freeing: this.#ballastForWrites + SMALL_BALLAST_BYTES,
      "small file": Math.max(this.#ballastForWrites, this.#ballastBytes - BALLAST_PIECE_BYTES),
    }[purpose];
    if (this.#ballastBytes <= kept) return false;
    if (kept === 0) this.remove(BALLAST_NAME);
    else this.truncate(BALLAST_NAME, kept);
    return true;
  }

  get #ballastBytes(): number {
    return this.size(BALLAST_NAME) ?? 0;
  }

  /** The first part of the file, without which a full copy-on-write file system would stop the node. */
  get #ballastForWrites(): number {
    return this.#writesInPlace || this.#ballastBytes < BALLAST_BYTES ? 0 : BALLAST_BYTES;
  }

  get #writesInPlace(): boolean {
    return !COPIES_ON_WRITE.includes(statfsSync(this.#directory).type);
  }

  #path(name: string): string {
    return pathOf(this.#directory, name);
  }

  #with<T>(name: string, flags: "r" | "r+", use: (descriptor: number) => T): T {
    const descriptor = openDescriptor(this.#path(name), flags);
    try {
      return use(descriptor);
    } finally {
      closeSync(descriptor);
    }
  }

  #forget(name: string): void {
    const descriptor = this.#unsynced.get(name);
    if (descriptor === undefined) return;
    this.#unsynced.delete(name);
    closeSync(descriptor);
  }
}

/** Total size in bytes of the file system that holds a directory. */
export const volumeBytes = (directory: string): number =>
  attempt(`ask for the size of the volume of ${directory}`, () => {
    const volume = statfsSync(directory);
    return volume.blocks * blockBytes(volume);
  });

/** The unit in which `statfs` counts blocks. `bsize` is only the preferred size of a transfer: 1 MiB on virtiofs. */
export const blockBytes = (volume: { readonly bsize: number; readonly frsize?: number }): number =>
  volume.frsize || volume.bsize;

/** Path of a file in the data directory. A name that could leave the directory is a bug in this program, not an error of a client. */
export function pathOf(directory: string, name: string): string {
  const isFlat = name !== "" && name !== "." && name !== ".." && !/[/\0]/.test(name);
  assert(isFlat, `A file name must be flat, not ${JSON.stringify(name)}`);
  return join(directory, name);
}

/**
 * Writes all of `bytes[start, end)` to a file at `position`: a single system call may write only a part.
 * @throws What the call throws, and `FileError` when the disk accepts nothing and reports no error.
 */
export function writeFully(
  descriptor: number,
  bytes: Uint8Array,
  start: number,
  end: number,
  position: number,
): void {
  let done = start;
  while (done < end) {
    const count = writeSync(descriptor, bytes, done, end - done, position + done - start);
    if (count === 0)
      throw new FileError("io", `Cannot write: the disk accepted none of ${end - done} bytes`);
    done += count;
  }
}

/** Reads from a file until `into` is full or the file ends. Returns the number of bytes that were read. */
function readFully(descriptor: number, into: Uint8Array, position: number): number {
  let done = 0;
  while (done < into.length) {
    const count = readSync(descriptor, into, done, into.length - done, position + done);
    if (count === 0) break;
    done += count;
  }
  return done;
}

/** The size of a file, or of all files below a folder. Links are not followed. */
function bytesAt(path: string): number {
  try {
    const found = lstatSync(path);
    if (!found.isDirectory()) return found.size;
    const names = withDescriptor(() => readdirSync(path));
    return names.reduce((sum, name) => sum + bytesAt(join(path, name)), 0);
  } catch {
    // An operator may be at work there, which must not stop the node.
    return 0;
  }
}

function syncDirectoryAt(path: string): void {
  const descriptor = openDescriptor(path, "r");
  try {
    platform.sync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Returns `name` if the folder has no such file, or else `name` with the first unused number appended. */
function freeName(folder: string, name: string): string {
  const taken = new Set(withDescriptor(() => readdirSync(folder)));
  if (!taken.has(name)) return name;
  for (let number = 1; number < QUARANTINE_NAMES_MAX; number += 1) {
    if (!taken.has(`${name}.${number}`)) return `${name}.${number}`;
  }
  throw new FileError(
    "exists",
    `Cannot quarantine ${name}: ${folder} is full of its earlier copies`,
  );
}
