// Decides when a thread collects its garbage. The runtime sizes each heap by itself: it knows neither the other threads, nor a
// limit that only a setting states. So each thread has a `Collector`, which goes by the memory of the whole process.
// Bun's timer is off, and the runtime itself only collects young objects as they pile up. A collector has these reasons:
//
// - Work has left so much garbage that it would soon fill the free memory (`relieve`).
// - The memory gate has no room for a step (`demand`).
// - The process has grown and this thread is idle, or minutes have passed (`rest`).
// - So many requests have ended that their objects would make a long pause (`countRequest`).

import { edenGC, fullGC } from "bun:jsc";
import { getEnvironmentData, isMainThread, setEnvironmentData } from "node:worker_threads";
import { privateBytesReader, reserveBytesOf } from "./process-memory.ts";

const LIMIT = "memoryLimitBytes";
/** A collection follows when the process has taken this part of what the last one left free, and at least so many bytes. */
const GROWTH_PART = 1 / 5;
const GROWTH_BYTES_MIN = 4 << 20;
const NEAR_PART = 3 / 4;
/** How fast garbage is assumed to grow, which sets the time between two measurements. */
const BYTES_PER_MS = 2 << 20;
/** After a collection, the thread works so many times as long before it collects on demand. */
const WORK_PER_PAUSE = 2;
/** A thread is idle if it has used less than this share of a processor for so long. */
const IDLE_SHARE_MAX = 0.05;
const IDLE_MS = 5000;
const IDLE_GROWTH_BYTES = 8 << 20;
/** No growth shows that a burst has ended, so every thread also collects this long after it has last rested. */
const REST_MS_MAX = 300_000;
/**
 * A collection of young objects pauses for each request that has ended since the last one. The runtime lets them pile up to twice
 * the size of the heap, stored keys and buffers included. A server with an empty heap collects after so many.
 */
const YOUNG_REQUESTS = 3000;
/** Compiling the code again takes seconds of processor time. */
const DROP_PAUSE_MS = 10_000;

/** What a collector needs of its thread and process. */
export interface Runtime {
  nowMs(): number;
  /** The private memory of the process. */
  usedBytes(): number;
  /** The processor time that this thread has used. */
  busyMs(): number;
  /** @param returnsPages Whether the kernel must get the freed memory at once, which takes longer. */
  collect(returnsPages: boolean): void;
  /** Collects only young objects, after the work in hand. */
  collectYoung(): void;
  /** The last resort when a collection frees too little. Compiled code is about half of a warm process. */
  dropCode?: (() => void) | undefined;
}

/** The collections of one thread. */
export class Collector {
  /** Totals since the start, for metrics. */
  readonly counts = { pauses: 0, pausedMs: 0, longestMs: 0, codeDrops: 0 };
  readonly #limitBytes: number;
  readonly #runtime: Runtime;
  /** The least memory since the last collection, which is taken to be alive. */
  #aliveBytes = Infinity;
  #nextMeasureMs = 0;
  #nextDemandMs = 0;
  #nextDropMs = 0;
  /** It begins at no bytes, so that the first idle moment returns the garbage of the start. */
  #rested = { atMs: 0, busyMs: 0, bytes: 0 };
  #restDueMs: number;
  #youngRequests = 0;

  constructor(limitBytes: number, runtime: Runtime) {
    this.#limitBytes = limitBytes;
    this.#runtime = runtime;
    this.#restDueMs = runtime.nowMs() + REST_MS_MAX;
  }

  /**
   * Collects if the garbage has grown enough. It is cheap, so call it during all work that leaves garbage.
   * @param comingBytes What the caller is about to allocate at once. It must not come on top of the garbage of its predecessor.
   */
  relieve(comingBytes = 0): void {
    const [runtime, limitBytes] = [this.#runtime, this.#limitBytes];
    const nowMs = runtime.nowMs();
    if (nowMs + comingBytes / BYTES_PER_MS < this.#nextMeasureMs) return;
    const bytes = runtime.usedBytes();
    const aliveBytes = Math.min(this.#aliveBytes, bytes);
    const dueBytes =
      aliveBytes + Math.max(GROWTH_BYTES_MIN, (limitBytes - aliveBytes) * GROWTH_PART);
    this.#aliveBytes = aliveBytes;
    this.#nextMeasureMs = nowMs + (dueBytes - bytes) / BYTES_PER_MS + 1;
    const isTight =
      comingBytes > (limitBytes - bytes) / 2 && bytes >= aliveBytes + GROWTH_BYTES_MIN;
    if (bytes >= dueBytes || isTight) this.#collect(isTight || bytes > NEAR_PART * limitBytes);
  }

  /** Collects for work that has no room, unless the thread would then do little else. */
  demand(): void {
    if (this.#runtime.nowMs() >= this.#nextDemandMs) this.#collect(true);
  }

  countRequest(): void {
    this.#youngRequests = (this.#youngRequests + 1) % YOUNG_REQUESTS;
    if (this.#youngRequests === 0) this.#runtime.collectYoung();
  }

  /** Returns the memory of a burst. Call it every `IDLE_MS`. */
  rest(): void {
    const [runtime, last] = [this.#runtime, this.#rested];
    const atMs = runtime.nowMs();
    const [busyMs, bytes] = [runtime.busyMs(), runtime.usedBytes()];
    const isIdle = busyMs - last.busyMs < IDLE_SHARE_MAX * (atMs - last.atMs);
    const isDue = (isIdle && bytes > last.bytes + IDLE_GROWTH_BYTES) || atMs >= this.#restDueMs;
    if (isDue) {
      this.#restDueMs = atMs + REST_MS_MAX;
      this.#collect(isIdle);
    }
    this.#rested = {
      atMs,
      busyMs,
      bytes: isDue ? runtime.usedBytes() : Math.min(bytes, last.bytes),
    };
  }

  #collect(returnsPages: boolean): void {
    const [runtime, counts] = [this.#runtime, this.counts];
    const startMs = runtime.nowMs();
    runtime.collect(returnsPages);
    const freeBytes = this.#limitBytes - runtime.usedBytes();
    // A process that lives beyond its limit is in no danger, and would only be slow for ever.
    const isInDanger = freeBytes > 0 && freeBytes < reserveBytesOf(this.#limitBytes);
    if (isInDanger && startMs >= this.#nextDropMs && runtime.dropCode !== undefined) {
      this.#nextDropMs = startMs + DROP_PAUSE_MS;
      counts.codeDrops += 1;
      runtime.dropCode();
    }
    const pauseMs = runtime.nowMs() - startMs;
    this.#aliveBytes = Infinity;
    this.#nextDemandMs = startMs + (1 + WORK_PER_PAUSE) * pauseMs;
    counts.pauses += 1;
    counts.pausedMs += pauseMs;
    counts.longestMs = Math.max(counts.longestMs, pauseMs);
  }
}

function collectorFor(limitBytes: unknown): Collector | undefined {
  if (typeof limitBytes !== "number") return undefined;
  const made = new Collector(limitBytes, {
    nowMs: () => performance.now(),
    usedBytes: privateBytesReader(),
    busyMs: () => {
      const { user, system } = process.threadCpuUsage();
      return (user + system) / 1000;
    },
    collect: (returnsPages) => void (returnsPages ? Bun.gc(true) : fullGC()),
    collectYoung: () => void setImmediate(edenGC),
    // Bun marks `Bun.shrink` as deprecated, but has nothing else for this. The other threads run little code.
    dropCode: isMainThread ? () => Bun.shrink() : undefined,
  });
  setInterval(() => made.rest(), IDLE_MS).unref();
  return made;
}

let own = collectorFor(getEnvironmentData(LIMIT));

/** Turns collections on for this thread, and for those that it starts later. */
export function collectWithin(limitBytes: number): void {
  setEnvironmentData(LIMIT, limitBytes);
  own = collectorFor(limitBytes);
}

/** This thread's collector; undefined outside a node. */
export const collector = (): Collector | undefined => own;

/** See `Collector.relieve`. */
export const relieveMemory = (comingBytes = 0): void => own?.relieve(comingBytes);
