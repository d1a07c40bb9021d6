// Chooses the disk backend, once, at start: io_uring where the kernel allows it, else a worker thread. Also returns the reason.

import { loadLibc } from "./ffi-libc.ts";
import { RingError } from "./ffi-uring.ts";
import { errnoName } from "./file-errors.ts";
import type { DiskOptions } from "./job-workers.ts";
import { loadLiburing } from "./load-library.ts";
import type { WatchingDisk } from "./measured-disk.ts";
import { UringDisk } from "./uring-disk.ts";
import { WorkerDisk } from "./worker-disk.ts";

/** An open disk backend (io_uring or worker thread), and why it was chosen. */
export interface OpenedDisk {
  readonly disk: WatchingDisk;
  /** Why this disk backend was chosen, as one sentence for the node's log. */
  readonly reason: string;
  /** Where liburing was loaded from; undefined if it was not loaded. */
  readonly liburing: string | undefined;
  /** Whether an io_uring could be set up and works; undefined if the node did not try io_uring. */
  readonly isRingUsable: boolean | undefined;
}

/** Describes the disk backend that a node would choose on this machine. */
export type DiskInfo = Omit<OpenedDisk, "disk"> & { readonly kind: string };

/**
 * Opens a disk backend for a data directory, which must exist and be locked (see `lockDirectory`).
 * @param options.prefer `worker` does not use io_uring. `uring` and no value use it if it works: containers often forbid it,
 * and the worker thread gives the same guarantees.
 */
export async function openDisk(
  directory: string,
  options: DiskOptions & { readonly prefer?: "uring" | "worker" | undefined } = {},
): Promise<OpenedDisk> {
  const isLinux = process.platform === "linux";
  if (options.prefer === "worker" || !isLinux) {
    const reason = isLinux
      ? "The configuration selects the worker disk"
      : "Only Linux has io_uring";
    return {
      disk: new WorkerDisk(directory, options),
      reason,
      liburing: undefined,
      isRingUsable: undefined,
    };
  }
  const liburing = loadLiburing(directory);
  if (liburing.library === undefined) {
    const reason = `Cannot load liburing, using a worker: ${liburing.reason}`;
    return {
      disk: new WorkerDisk(directory, options),
      reason,
      liburing: undefined,
      isRingUsable: undefined,
    };
  }
  const { from } = liburing;
  try {
    const disk = await UringDisk.open(directory, liburing.library, loadLibc(), options);
    const flags = disk.isCooperative ? "" : ", without COOP_TASKRUN and SINGLE_ISSUER";
    const reason = `io_uring works, liburing from: ${from}${flags}`;
    return { disk, reason, liburing: from, isRingUsable: true };
  } catch (error) {
    const reason = `${explain(error)}, using a worker`;
    return {
      disk: new WorkerDisk(directory, options),
      reason,
      liburing: from,
      isRingUsable: false,
    };
  }
}

/** Opens the disk backend that a node would choose, closes it again, and returns its description. `directory` must exist. */
export async function probeDisk(
  directory: string,
  options: { readonly prefer?: "uring" | "worker" | undefined } = {},
): Promise<DiskInfo> {
  const { disk, ...details } = await openDisk(directory, options);
  const { kind } = disk;
  await disk.close();
  return { kind, ...details };
}

/**
 * Explains why io_uring could not be set up. ENOSYS: this kernel or emulator has no io_uring. EPERM, EACCES: it is
 * forbidden, for example by Docker. ENOMEM: the limit of locked memory is reached.
 */
function explain(error: unknown): string {
  if (error instanceof RingError) return `Cannot set up an io_uring: ${errnoName(error.errno)}`;
  return error instanceof Error ? error.message : String(error);
}
