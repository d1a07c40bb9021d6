// The functions of macOS that durability needs and Bun does not offer.

import { dlopen, type Pointer, read } from "bun:ffi";

/** Tests on Linux define the path of a stand-in. */
declare const AYDER_LIBSYSTEM: string | undefined;

const SYMBOLS = {
  flock: { args: ["i32", "i32"], returns: "i32" },
  // It is variadic, but the one command used here has no third argument.
  fcntl: { args: ["i32", "i32"], returns: "i32" },
  __error: { args: [], returns: "ptr" },
} as const;

const LOCK_EX_NB = 2 | 4;
const F_FULLFSYNC = 51;

/** Each call returns 0, or the negated error number of macOS. */
export interface LibSystem {
  lockExclusive(descriptor: number): number;
  /** Syncs a file, and has the drive flush its cache, which `fsync` on macOS does not. */
  fullSync(descriptor: number): number;
}

/** Loads libSystem. @throws Error when it cannot. */
export function loadLibSystem(): LibSystem {
  const path = typeof AYDER_LIBSYSTEM === "string" ? AYDER_LIBSYSTEM : "/usr/lib/libSystem.B.dylib";
  const { flock, fcntl, __error } = dlopen(path, SYMBOLS).symbols;
  const outcome = (result: number): number => (result >= 0 ? 0 : -read.i32(__error() as Pointer));
  return {
    lockExclusive: (descriptor) => outcome(flock(descriptor, LOCK_EX_NB)),
    fullSync: (descriptor) => outcome(fcntl(descriptor, F_FULLFSYNC)),
  };
}
