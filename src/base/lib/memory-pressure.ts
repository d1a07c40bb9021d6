// Collects a thread's garbage before it fills what is left of the memory. The runtime sizes each heap by itself: it knows
// neither the other threads, nor a limit that only a setting states.

import { fullGC } from "bun:jsc";
import { openSync, readSync } from "node:fs";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";

const LIMIT = "memoryLimitBytes";
/** A collection follows when the process has taken this part of what the last one left free, and at least so many bytes. */
const GROWTH_PART = 1 / 5;
const GROWTH_BYTES_MIN = 4 << 20;
const NEAR_PART = 7 / 8;
/** How fast garbage is assumed to grow, which sets the time between two looks. */
const BYTES_PER_MS = 2 << 20;

/** Returns a cheap function to call during work that leaves garbage. */
export function collector(
  limitBytes: number,
  usedBytes: () => number,
  collect: (isNearLimit: boolean) => void,
): (nowMs: number, comingBytes?: number) => void {
  let [leastBytes, nextMs] = [Infinity, 0];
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

const lookerFor = (limitBytes: unknown) =>
  typeof limitBytes === "number" ? collector(limitBytes, privateBytesReader(), collect) : undefined;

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
