// Messages between a disk and its worker. They are plain data, copied by structured clone.

import type { DiskJob, FileErrorKind, JobResult } from "../log/mod.ts";
import type { LoopWatchOrder } from "./loop-watch.ts";

/** Messages to a worker. It handles one at a time, in order. */
export type ToWorker =
  /** The first message: the data directory, and whether the thread runs at a lower priority. */
  | { readonly kind: "start"; readonly directory: string; readonly yields: boolean }
  /** Registers a shared buffer with the worker. Later appends refer to the buffer by its number. */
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
  /** Starts to watch the event loop of the serving thread, between jobs. */
  | { readonly kind: "watch"; readonly order: LoopWatchOrder }
  | { readonly kind: "job"; readonly token: number; readonly job: DiskJob };

/** Answers of a worker: one for each append and job, in order. */
export interface FromWorker {
  readonly token: number;
  readonly failure?: { readonly kind: FileErrorKind; readonly message: string };
  readonly result?: JobResult;
}
