// Measures what the process takes beyond the counts of the pool's owners: compiled code, threads, buffers and fragmentation.

import { FRESH_BYTES } from "../base/config/mod.ts";
import { relieveMemory } from "../base/lib/runtime/collector.ts";
import type { MemoryPool } from "../base/model/memory-pool.ts";
import type { Serving } from "../server/serving/mod.ts";

const SAMPLE_MS = 500;
/** The figure is the lowest of so many samples, so a peak shorter than 15 s does not count. */
const SAMPLES = 30;

/** What the meter needs of the process. */
interface Metered {
  /** Its private memory. */
  bytes(): number;
  /** What requests and replies in flight are charged. They often take far less. */
  chargedBytes(): number;
}

/** Replaces the oldest sample, and returns the lowest. */
function lowestWith(samples: number[], newest: number): number {
  samples.shift();
  samples.push(newest);
  return Math.min(...samples);
}

/** Tells the pool which use of memory is lasting. */
export class ProcessMeter {
  readonly #pool: MemoryPool;
  readonly #process: Metered;
  /** A start leaves garbage, so the figure begins at that of a fresh process. */
  readonly #samples = new Array<number>(SAMPLES).fill(FRESH_BYTES);
  readonly #clientSamples = new Array<number>(SAMPLES).fill(0);
  #nextMs = 0;

  constructor(pool: MemoryPool, metered: Metered) {
    this.#pool = pool;
    this.#process = metered;
  }

  /** Call it just after the pool has counted its owners. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + SAMPLE_MS;
    const pool = this.#pool;
    const uncountedBytes = Math.max(0, this.#process.bytes() - pool.usedBytes);
    // Charges can excuse a rise. If they lowered the figure, the next request would get room that does not exist.
    const excessBytes = Math.max(0, uncountedBytes - pool.measuredBytes);
    const bytes = uncountedBytes - Math.min(excessBytes, this.#process.chargedBytes());
    pool.measuredBytes = lowestWith(this.#samples, bytes);
    pool.lastingClientBytes = lowestWith(this.#clientSamples, pool.clientBytes);
  }
}

/** Returns what a node does about its memory at each tick. */
export function memoryTicker(serving: Serving): () => void {
  const { admission, memoryGate, queries, replyMemory, shares } = serving;
  const { pool } = shares;
  const meter = new ProcessMeter(pool, {
    bytes: memoryGate.measure,
    chargedBytes: () => admission.bytes + memoryGate.heldBytes + replyMemory.bytes,
  });
  return () => {
    relieveMemory();
    meter.tick(performance.now());
    memoryGate.publish(
      pool.usedBytes + pool.measuredBytes,
      queries.recentBytes,
      queries.lingeringBytes,
    );
  };
}
