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

/** A data directory that this process has locked. */
export interface DirectoryLock {
  /**
   * How the data directory is locked. `flock`: the kernel keeps other processes out, and releases the lock when this
   * process ends, for any reason. `pid`: libc cannot be called here, so only the process id in the lock file was checked.
   * That does not detect processes of another container, nor two that start at the same moment, and deserves a warning.
   */
  readonly guard: "flock" | "pid";
  /** Whether other users of the machine may write to the data directory: they could replace any file of the log. */
  readonly isOpenToOthers: boolean;
  /** Releases the lock on the data directory. */
  release(): void;
}

/**
 * Creates the data directory if needed (mode 0700) and locks it for this process.
 * The lock is on an open file named `lock`, which remains when the process ends. It contains the process id.
 * @param load For tests: returns libc, or throws where it cannot be called.
 * @throws FatalError `data_locked` when another process holds the lock, `data_unusable` when the directory cannot be created or locked.
 */
export function lockDirectory(directory: string, load = platform.locks): DirectoryLock {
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
    const guard = take(directory, descriptor, load);
    note(descriptor);
    const isOpenToOthers = (statSync(directory).mode & WRITABLE_BY_OTHERS) !== 0;
    return { guard, isOpenToOthers, release: () => closeSync(descriptor) };
  } catch (error) {
    closeSync(descriptor);
    if (error instanceof FatalError) throw error;
    const { message } = asFileError(error, `lock the data directory ${directory}`);
    throw new FatalError("data_unusable", message, { cause: error });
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
    take(directory, descriptor, platform.locks);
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

function take(directory: string, descriptor: number, load: Platform["locks"]): "flock" | "pid" {
  const holder = readFileSync(join(directory, LOCK_NAME), "utf8").trim();
  let libc: ReturnType<typeof load>;
  try {
    libc = load();
  } catch {
    // Without libc, flock(2) cannot be called. Check only the process id in the lock file, and tell the caller that the
    // lock is of this weaker kind.
    if (isAnotherProcess(Number(holder))) throw lockedBy(directory, holder);
    return "pid";
  }
  const result = libc.lockExclusive(descriptor);
  if (result === -EWOULDBLOCK) throw lockedBy(directory, holder);
  if (result < 0) {
    const message = `Cannot lock the data directory ${directory}: ${errnoName(-result)}`;
    throw new FatalError("data_unusable", message);
  }
  return "flock";
}

function lockedBy(directory: string, holder: string): FatalError {
  const who = holder === "" ? "another process" : `process ${holder}`;
  return new FatalError(
    "data_locked",
    `Cannot use the data directory ${directory}: ${who} holds it. Stop that process, or use another directory`,
  );
}

function isAnotherProcess(pid: number): boolean {
  if (!Number.isSafeInteger(pid) || pid <= 0 || pid === process.pid) return false;
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process with this id exists, but belongs to another user.
    return (error as { readonly code?: string }).code === "EPERM";
  }
}
