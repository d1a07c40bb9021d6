// Returns the memory that queries have left in the node: garbage from many reads, and compiled code. A busy node collects its
// garbage by itself, and needs its compiled code. An idle node would keep both for a long time.

import { heapSize } from "bun:jsc";

/** A node that uses less than this share of one processor is idle. */
const IDLE_SHARE_MAX = 0.05;
/** A full collection stops the event loop for a time that grows with the heap. Larger heaps are collected in the background. */
const HEAP_BYTES_MAX = 96 << 20;

/** What `MemoryRelease` needs of the runtime. */
interface Runtime {
  /** Milliseconds of processor time that the process has used. */
  usedMs(): number;
  heapBytes(): number;
  /** Starts a garbage collection in the background. */
  collect(): void;
  /** Drops compiled code, collects all garbage, and returns free pages to the system. */
  shrink(): void;
}

const BUN: Runtime = {
  usedMs: () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
  heapBytes: heapSize,
  collect: () => Bun.gc(false),
  // Bun marks this function as deprecated, but has no other that drops compiled code.
  shrink: () => Bun.shrink(),
};

/** Releases memory once, some time after the last query. */
export class MemoryRelease {
  readonly #delayMs: number;
  readonly #runtime: Runtime;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(delayMs: number, runtime = BUN) {
    this.#delayMs = delayMs;
    this.#runtime = runtime;
  }

  /** The last running query has ended: starts the delay. */
  schedule(): void {
    this.cancel();
    const runtime = this.#runtime;
    const usedMs = runtime.usedMs();
    this.#timer = setTimeout(() => {
      const isIdle = runtime.usedMs() - usedMs < IDLE_SHARE_MAX * this.#delayMs;
      if (isIdle && runtime.heapBytes() <= HEAP_BYTES_MAX) runtime.shrink();
      else runtime.collect();
    }, this.#delayMs).unref();
  }

  /** Cancels the release, because a query begins or the node stops. */
  cancel(): void {
    clearTimeout(this.#timer);
  }
}
