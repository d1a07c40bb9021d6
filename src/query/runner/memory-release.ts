// Frees the memory that queries have left behind in the node: garbage from many reads, and JIT-compiled code. A busy node
// collects its garbage by itself, and needs its compiled code. An idle node would keep both for a long time.

import { heapSize } from "bun:jsc";

/** A node that uses less than this share of one processor counts as idle, and may release memory. */
const IDLE_SHARE_MAX = 0.05;
/** Largest heap for a blocking garbage collection, whose pause grows with the heap. Larger heaps are collected in the background. */
const HEAP_BYTES_MAX = 96 << 20;

/** The functions of the JavaScript runtime that `MemoryRelease` needs to free memory after queries. */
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
  // Bun marks `Bun.shrink` as deprecated, but has no other function that drops JIT-compiled code.
  shrink: () => Bun.shrink(),
};

/** Releases the node's unused memory once, some time after the last query. */
export class MemoryRelease {
  readonly #delayMs: number;
  readonly #runtime: Runtime;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(delayMs: number, runtime = BUN) {
    this.#delayMs = delayMs;
    this.#runtime = runtime;
  }

  /** Starts the delay until memory is released. Called when the last running query has ended. */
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

  /** Cancels the scheduled release of memory, because a query begins or the node stops. */
  cancel(): void {
    clearTimeout(this.#timer);
  }
}
