// How each operating system makes a file durable, and locks it.

import { fdatasyncSync, fsyncSync } from "node:fs";
import { type LibSystem, loadLibSystem } from "./ffi-darwin.ts";
import { type Libc, loadLibc } from "./ffi-libc.ts";

/** The calls that differ between Linux and macOS. */
export interface Platform {
  /** Makes a file's bytes and metadata durable. Throws like `fsyncSync`. */
  readonly sync: (descriptor: number) => void;
  /** The same, without metadata that reading the bytes does not need. */
  readonly syncData: (descriptor: number) => void;
  /** Returns the locks, whose errors have Linux's numbers. Throws where C cannot be called. */
  readonly locks: () => Pick<Libc, "lockExclusive">;
}

const LINUX: Platform = { sync: fsyncSync, syncData: fdatasyncSync, locks: loadLibc };

/** Error numbers of macOS. Those below 35 are the same on Linux, except 11. */
const ERRNO = { interrupted: 4, noSpace: 28, wouldBlock: 35 } as const;
const LINUX_WOULD_BLOCK = 11;
/** EINVAL, ENOTTY and ENOTSUP: the file system, such as a network share, has no `F_FULLFSYNC`. */
const UNSUPPORTED: readonly number[] = [22, 25, 45];

/** The calls of macOS. */
export function darwinOf(load: () => LibSystem): Platform {
  let loaded: LibSystem | undefined;
  const system = (): LibSystem => {
    loaded ??= load();
    return loaded;
  };
  const sync = (descriptor: number): void => {
    let errno: number;
    do errno = -system().fullSync(descriptor);
    while (errno === ERRNO.interrupted);
    if (UNSUPPORTED.includes(errno)) fsyncSync(descriptor);
    // After any other error, a second sync that succeeds would prove nothing.
    else if (errno !== 0)
      throw Object.assign(new Error(`F_FULLFSYNC failed with error ${errno}`), {
        code: errno === ERRNO.noSpace ? "ENOSPC" : "EIO",
      });
  };
  const lockExclusive = (descriptor: number): number => {
    const result = system().lockExclusive(descriptor);
    return result === -ERRNO.wouldBlock ? -LINUX_WOULD_BLOCK : result;
  };
  return { sync, syncData: sync, locks: () => system() && { lockExclusive } };
}

/** The calls of this machine. */
export const platform: Platform = process.platform === "darwin" ? darwinOf(loadLibSystem) : LINUX;
