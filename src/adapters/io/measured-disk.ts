// I/O counters that the real disk backends offer in addition to the `Disk` interface. Metrics and tests read them.

import { doublingBounds, type Histogram } from "../../base/lib/collections/histogram.ts";
import type { Disk } from "../../engine/log/mod.ts";
import type { LoopWatchOrder } from "./loop-watch.ts";

/** A disk backend with counters of its I/O operations. All counters start at 0 and only grow. */
export interface MeasuredDisk extends Disk {
  /** Number of appends to log files. */
  readonly appends: number;
  /** Total bytes appended to log files. */
  readonly appendBytes: number;
  /** Number of log appends whose fsync succeeded. */
  readonly syncs: number;
  /** Number of file reads. */
  readonly reads: number;
  /** The bytes that they copied from mapped files; undefined if no file is mapped. */
  readonly mapped: { readonly bytes: number } | undefined;
  /** Number of I/O submissions to the kernel or to a worker thread. */
  readonly submits: number;
  /** Histogram of the microseconds from the submission of a log append (write and fsync) until its completion was seen. */
  readonly syncLatencyUs: Histogram;
}

/** A disk backend whose worker thread is also the watchdog of the event loop. */
export interface WatchingDisk extends MeasuredDisk {
  /** Starts the watchdog that ends the process when the event loop has been blocked for too long. Must be called once. */
  watchLoop(order: LoopWatchOrder): void;
}

/** Bucket bounds of the fsync latency histogram `syncLatencyUs`: 16 us to 2.1 s, by doubling. */
export const SYNC_LATENCY_BOUNDS_US: readonly number[] = doublingBounds(16, 18);

/** I/O buffers are allocated in whole pages: a smaller array could lie in the garbage collector's heap, and move. */
const PAGE_BYTES = 4096;

/** Size of the I/O buffer that is allocated for `bytes`: rounded up to whole pages. */
export const slabBytes = (bytes: number): number =>
  Math.max(1, Math.ceil(bytes / PAGE_BYTES)) * PAGE_BYTES;
