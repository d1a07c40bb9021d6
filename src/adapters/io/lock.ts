// Allows one process per data directory. Two processes would assign the same offsets twice, and overwrite each other's segments.

import {
  closeSync,
  existsSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { FatalError } from "../../base/lib/fatal.ts";
import { asFileError, errnoName } from "./file-errors.ts";
import { DIRECTORY_MODE, LOCK_NAME } from "./files.ts";
import { type Platform, platform } from "./platform.ts";

/** The error number with which flock(2) reports that another open file holds the lock. */
const EWOULDBLOCK = 11;
/** Write permission for a file's group and for all others. */
const WRITABLE_BY_OTHERS = 0o022;

type Locks = ReturnType<Platform["locks"]>;

/** A data directory that this process has locked. The kernel releases the lock when the process ends, for any reason. */
export interface DirectoryLock {
  /** Whether other users of the machine may write to the data directory: they could replace any file of the log. */
  readonly isOpenToOthers: boolean;
  /** Releases the lock on the data directory. */
  release(): void;
}

/**
 * Creates the data directory if needed (mode 0700) and locks it for this process.
 * The lock is on an open file named `lock`, which remains when the process ends. It contains the process id.
 * @throws FatalError `data_locked` when another process holds the lock, `data_unusable` when the directory cannot be created or locked.
 */
export function lockDirectory(directory: string): DirectoryLock {
  const locks = locksFor(directory);
  let descriptor: number;
  try {
    mkdirSync(directory, { recursive: true, mode: DIRECTORY_MODE });
    // Append mode creates a missing lock file, and keeps the process id in an existing one.
    descriptor = openSync(join(directory, LOCK_NAME), "a+", 0o600);
  } catch (error) {
    const { kind, message } = asFileError(error, `use the data directory ${directory}`);
    throw new FatalError(
      "data_unusable",
      kind === "denied" ? `${message}. ${ownerCure(directory)}` : message,
      { cause: error },
    );
  }
  try {
    take(directory, descriptor, locks);
    note(descriptor);
    const isOpenToOthers = (statSync(directory).mode & WRITABLE_BY_OTHERS) !== 0;
    return { isOpenToOthers, release: () => closeSync(descriptor) };
  } catch (error) {
    closeSync(descriptor);
    if (error instanceof FatalError) throw error;
    const { message } = asFileError(error, `lock the data directory ${directory}`);
    throw new FatalError("data_unusable", message, { cause: error });
  }
}

/** Nothing can stand in for flock(2): a process id shows neither a process of another container, nor one that starts just now. */
function locksFor(directory: string): Locks {
  try {
    return platform.locks();
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new FatalError(
      "data_unusable",
      `Cannot lock the data directory ${directory}, because this process cannot call flock. That needs the JIT compiler: remove systemd's MemoryDenyWriteExecute= and LimitAS=, or the shell's ulimit -v. ${why}`,
      { cause: error },
    );
  }
}

/** Says who owns the lock file, or else the nearest directory above it, and how to give the data directory to this user. */
function ownerCure(directory: string): string {
  let found = resolve(directory, LOCK_NAME);
  while (!existsSync(found) && found !== dirname(found)) found = dirname(found);
  const { uid, mode } = statSync(found);
  const [user, group] = [process.getuid?.(), process.getgid?.()];
  const path = Bun.$.escape(resolve(directory));
  const command =
    uid === user && existsSync(directory)
      ? `chmod -R u+rwX ${path}`
      : `mkdir -p ${path} && chown -R ${user}:${group} ${path}`;
  return `The node runs as uid ${user}, and ${found} belongs to uid ${uid}, with mode ${(mode & 0o777).toString(8)}. Run as root, for a container with the volume's path on the host: ${command}`;
}

/** Whether another process is known to hold the lock. Writes nothing, but holds a free lock for a moment. */
export function isLocked(directory: string): boolean {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(join(directory, LOCK_NAME), "r");
    take(directory, descriptor, platform.locks());
    return false;
  } catch (error) {
    return error instanceof FatalError && error.reason === "data_locked";
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/** Writes the id of this process into the lock file. The kernel's lock does not need it, so a full disk is not an error here. */
function note(descriptor: number): void {
  try {
    ftruncateSync(descriptor, 0);
    writeSync(descriptor, `${process.pid}\n`);
  } catch (error) {
    if ((error as { readonly code?: string }).code !== "ENOSPC") throw error;
  }
}

function take(directory: string, descriptor: number, locks: Locks): void {
  const holder = readFileSync(join(directory, LOCK_NAME), "utf8").trim();
  const result = locks.lockExclusive(descriptor);
  if (result === -EWOULDBLOCK) throw lockedBy(directory, holder);
  if (result < 0) {
    const message = `Cannot lock the data directory ${directory}: ${errnoName(-result)}`;
    throw new FatalError("data_unusable", message);
  }
}

function lockedBy(directory: string, holder: string): FatalError {
  const who = holder === "" ? "another process" : `process ${holder}`;
  return new FatalError(
    "data_locked",
    `Cannot use the data directory ${directory}: ${who} holds it. Stop that process, or use another directory`,
  );
}
