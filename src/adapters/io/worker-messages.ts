// Messages between a disk backend and its worker thread. They are plain data, copied by structured clone.

import type { DiskJob, FileErrorKind, JobResult } from "../../engine/log/mod.ts";
import type { LoopWatchOrder } from "./loop-watch.ts";

/** Messages to a disk worker thread, which handles them one at a time, in order. */
export type ToWorker =
  | { readonly kind: "drop"; readonly slab: number }
  /** The first message to a disk worker thread: the data directory, and whether the thread runs at a lower priority. */
  | { readonly kind: "start"; readonly directory: string; readonly yields: boolean }
  /** Registers a shared buffer with the disk worker thread. Later appends refer to the buffer by its number. */
  | { readonly kind: "slab"; readonly slab: number; readonly bytes: Uint8Array }
  | {
      readonly kind: "append";
      readonly token: number;
      readonly name: string;
      readonly descriptor: number;
      readonly slab: number;
      readonly start: number;
      readonly end: number;
      readonly position: number;
    }
  /** Makes the disk worker thread act as the watchdog of the serving thread's event loop, between its jobs. */
  | { readonly kind: "watch"; readonly order: LoopWatchOrder }
  | { readonly kind: "job"; readonly token: number; readonly job: DiskJob };

/** A reply of a disk worker thread. There is one for each log append and each background job, in order. */
export interface FromWorker {
  readonly token: number;
  readonly failure?: { readonly kind: FileErrorKind; readonly message: string };
  readonly result?: JobResult;
}
