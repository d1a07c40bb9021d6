// Confines this process with Landlock (landlock(7)), as far as the kernel's version of it goes.

import { type Pointer, ptr, read } from "bun:ffi";
import { closeSync, existsSync, openSync } from "node:fs";
import { openLibc } from "./ffi-libc.ts";
import { errnoName } from "./file-errors.ts";

const SYMBOLS = {
  syscall: { args: ["i64", "i64", "i64", "i64", "i64"], returns: "i32" },
  prctl: { args: ["i32", "u64", "u64", "u64", "u64"], returns: "i32" },
  __errno_location: { args: [], returns: "ptr" },
} as const;

// These numbers are the same on x64 and arm64.
const [CREATE_RULESET, ADD_RULE, RESTRICT_SELF] = [444, 445, 446];
const ASK_VERSION = 1;
const RULE_PATH_BENEATH = 1;
const PR_SET_NO_NEW_PRIVS = 38;
const O_PATH = 0o1000_0000;
const ALL_THREADS = 1 << 3;
/** The rights to write, read, list, remove, create and truncate regular files. */
const USE_FILES = (1 << 1) | (1 << 2) | (1 << 3) | (1 << 5) | (1 << 8) | (1 << 14);
const READ_FILES = (1 << 2) | (1 << 3);
/** Where DuckDB and the runtime find their limits and their own use of memory. DuckDB aborts if it cannot read its cgroup. */
const ABOUT_ITSELF = ["/proc/self", "/sys/fs/cgroup", "/sys/devices/system/cpu"];

/** What each version can deny: the number of rights for files, for the network and for other processes, and its flags. */
const VERSIONS = [
  { from: 10, files: 17, network: 4, scopes: 2, flags: ALL_THREADS },
  { from: 9, files: 17, network: 2, scopes: 2, flags: ALL_THREADS },
  { from: 8, files: 16, network: 2, scopes: 2, flags: ALL_THREADS },
  { from: 6, files: 16, network: 2, scopes: 2, flags: 0 },
  { from: 5, files: 16, network: 2, scopes: 0, flags: 0 },
  { from: 4, files: 15, network: 2, scopes: 0, flags: 0 },
  { from: 3, files: 15, network: 0, scopes: 0, flags: 0 },
  { from: 2, files: 14, network: 0, scopes: 0, flags: 0 },
  { from: 1, files: 13, network: 0, scopes: 0, flags: 0 },
] as const;

/** The kernel's version of Landlock; 0 if it has none, or if this process may not use it. */
export function landlockVersion(): number {
  try {
    return Math.max(0, openLibc(SYMBOLS).syscall(CREATE_RULESET, 0, 0, ASK_VERSION, 0));
  } catch {
    return 0;
  }
}

/**
 * Denies this process, for good, all files but those in one directory and those that describe it, the network, and signals to other processes. Open
 * descriptors keep working. Does nothing without Landlock.
 * @throws Error if the kernel has Landlock and refuses.
 */
export function confineTo(directory: string, version: number = landlockVersion()): void {
  const known = VERSIONS.find(({ from }) => version >= from);
  if (known === undefined) return;
  const { syscall, prctl, __errno_location } = openLibc(SYMBOLS);
  const checked = (result: number): number => {
    if (result >= 0) return result;
    const reason = errnoName(read.i32(__errno_location() as Pointer));
    throw new Error(`Cannot confine the process to ${directory}: ${reason}`);
  };
  // A small buffer lives in the garbage collector's heap, and may move.
  const words = new BigUint64Array(new ArrayBuffer(1024));
  const bits = (count: number): bigint => (1n << BigInt(count)) - 1n;
  // struct landlock_ruleset_attr
  words.set([known.files, known.network, known.scopes].map(bits));
  const ruleset = checked(syscall(CREATE_RULESET, ptr(words), 24, 0, 0));
  const allow = (descriptor: number, rights: number): void => {
    // struct landlock_path_beneath_attr
    words.set([BigInt(rights) & bits(known.files), BigInt(descriptor)]);
    checked(syscall(ADD_RULE, ruleset, RULE_PATH_BENEATH, ptr(words), 0));
  };
  const own = openSync(directory, O_PATH);
  try {
    allow(own, USE_FILES);
    // These stay open: a rule belongs to an inode, and /proc makes a new one for a folder that has left the kernel's cache.
    for (const path of ABOUT_ITSELF.filter(existsSync)) allow(openSync(path, O_PATH), READ_FILES);
    checked(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0));
    checked(syscall(RESTRICT_SELF, ruleset, known.flags, 0, 0));
  } finally {
    closeSync(own);
    closeSync(ruleset);
  }
}
