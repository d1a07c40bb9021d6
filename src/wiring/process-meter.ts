// Measures what the process takes beyond the counts of the pool's owners: compiled code, threads, buffers and fragmentation.

import { fullGC } from "bun:jsc";
import { FRESH_BYTES } from "../base/config/mod.ts";
import { privateBytesReader, relieveMemory } from "../base/lib/memory-pressure.ts";
import type { MemoryPool } from "../base/model/memory-pool.ts";
import type { Serving } from "../server/serving/mod.ts";

const SAMPLE_MS = 500;
/** The figure is the lowest of so many samples, so a peak shorter than 15 s does not count. */
const SAMPLES = 30;
/** A rise by `RISE_BYTES` that has lasted for so many samples may be garbage, which the runtime is in no hurry to collect. */
const RISE_SAMPLES = 10;
const RISE_BYTES = 4 << 20;
/** Compiling the code again takes seconds of processor time. */
const SHRINK_PAUSE_MS = 60_000;

/** What the meter needs of the process. */
interface Metered {
  /** Its private memory. */
  bytes(): number;
  /** What requests and replies in flight are charged. They often take far less. */
  chargedBytes(): number;
  collect(): void;
  /** Collects, and also drops the compiled code, which is about half of a warm process. */
  shrink(): void;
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
  #nextShrinkMs = 0;
  #risenSamples = 0;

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

    // A process that has outgrown its room gives way before the state does.
    if (pool.isCrowdedByProcess && nowMs >= this.#nextShrinkMs) {
      this.#nextShrinkMs = nowMs + SHRINK_PAUSE_MS;
      this.#process.shrink();
    }

    // A collection stops the main thread, so only a rise that would leave little room is worth one.
    const riseBytes = bytes - pool.processBytes;
    const matters = riseBytes > RISE_BYTES && pool.usedBytes + riseBytes > pool.fullBytes / 2;
    this.#risenSamples = matters ? this.#risenSamples + 1 : 0;
    if (this.#risenSamples < RISE_SAMPLES) return;
    this.#risenSamples = 0;
    this.#process.collect();
  }
}

/** Returns what a node does about its memory at each tick. */
export function memoryTicker({ admission, replyMemory, shares, workMemory }: Serving): () => void {
  const privateBytes = privateBytesReader();
  const meter = new ProcessMeter(shares.pool, {
    bytes: privateBytes,
    chargedBytes: () => admission.bytes + workMemory.bytes + replyMemory.bytes,
    collect: fullGC,
    shrink: () => Bun.shrink(),
  });
  return () => {
    relieveMemory();
    meter.tick(performance.now());
    admission.setRoom(workMemory.leftBytes);
  };
}
