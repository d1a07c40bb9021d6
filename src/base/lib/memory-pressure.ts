// Collects a thread's garbage before it fills what is left of the memory. The runtime sizes each heap by itself: it knows
// neither the other threads, nor a limit that only a setting states.

import { fullGC } from "bun:jsc";
import { openSync, readSync } from "node:fs";
import { getEnvironmentData, isMainThread, setEnvironmentData } from "node:worker_threads";

const LIMIT = "memoryLimitBytes";
/** A collection follows when the process has taken this part of what the last one left free, and at least so many bytes. */
const GROWTH_PART = 1 / 5;
const GROWTH_BYTES_MIN = 4 << 20;
const NEAR_PART = 7 / 8;
/** How fast garbage is assumed to grow, which sets the time between two looks. */
const BYTES_PER_MS = 2 << 20;
/** What a collection must leave free for work that nobody announces: this part of the memory, up to so many bytes. */
const HEADROOM_PART = 1 / 12;
const HEADROOM_BYTES_MAX = 64 << 20;
/** Compiling the code again takes seconds of processor time. */
const DROP_PAUSE_MS = 10_000;

/**
 * Returns a cheap function to call during work that leaves garbage.
 * @param dropCode The last resort when a collection frees too little. Compiled code is about half of a warm process.
 */
export function collector(
  limitBytes: number,
  usedBytes: () => number,
  collect: (isNearLimit: boolean) => void,
  dropCode?: () => void,
): (nowMs: number, comingBytes?: number) => void {
  const headroomBytes = Math.min(HEADROOM_BYTES_MAX, limitBytes * HEADROOM_PART);
  let leastBytes = Infinity;
  let nextMs = 0;
  let nextDropMs = 0;
  return (nowMs, comingBytes = 0) => {
    if (nowMs + comingBytes / BYTES_PER_MS < nextMs) return;
    const bytes = usedBytes();
    leastBytes = Math.min(leastBytes, bytes);
    const growth = Math.max(GROWTH_BYTES_MIN, (limitBytes - leastBytes) * GROWTH_PART);
    nextMs = nowMs + (leastBytes + growth - bytes) / BYTES_PER_MS + 1;
    const isTight = comingBytes > Math.max(GROWTH_BYTES_MIN, (limitBytes - bytes) / 2);
    if (bytes < leastBytes + growth && !isTight) return;
    collect(isTight || bytes > NEAR_PART * limitBytes);
    leastBytes = Infinity;

    const freeBytes = limitBytes - usedBytes();
    // A process that lives beyond its limit is in no danger, and would only be slow for ever.
    const isInDanger = freeBytes > 0 && freeBytes < headroomBytes + comingBytes;
    if (!isInDanger || nowMs < nextDropMs) return;
    nextDropMs = nowMs + DROP_PAUSE_MS;
    dropCode?.();
  };
}

/** Returns a reader of the memory that the kernel cannot drop. The file stays open, because a burst of connections may take all descriptors. */
export function privateBytesReader(): () => number {
  try {
    const [file, text] = [openSync("/proc/self/status", "r"), Buffer.alloc(2048)];
    return () => {
      const status = text.toString("latin1", 0, readSync(file, text, 0, text.length, 0));
      return 1024 * Number(/RssAnon:\s+(\d+)/.exec(status)?.[1] ?? 0);
    };
  } catch {
    return () => 0;
  }
}

/** Only `Bun.gc` gives the freed pages back to the kernel at once. */
const collect = (isNearLimit: boolean) => (isNearLimit ? Bun.gc(true) : fullGC());

/** The other threads run little code. */
const dropCode = isMainThread ? () => Bun.shrink() : undefined;

const lookerFor = (limitBytes: unknown) =>
  typeof limitBytes === "number"
    ? collector(limitBytes, privateBytesReader(), collect, dropCode)
    : undefined;

let look = lookerFor(getEnvironmentData(LIMIT));

/** Turns collections on for this thread, and for those that it starts later. */
export function collectWithin(limitBytes: number): void {
  setEnvironmentData(LIMIT, limitBytes);
  look = lookerFor(limitBytes);
}

/**
 * Collects this thread's garbage if that is due.
 * @param comingBytes What the caller is about to allocate at once. It must not come on top of the garbage of its predecessor.
 */
export const relieveMemory = (comingBytes = 0): void => look?.(performance.now(), comingBytes);
