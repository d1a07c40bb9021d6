// Divides a node's memory between the process, a margin, and the pool from which the tables draw
// (`model/memory-pool.ts`). These sizes are enforced. `server/serving/DESIGN.md` has the design.

import type { PoolSize } from "../model/memory-pool.ts";

const MIB = 1 << 20;
/** A fresh process under load: the runtime, the disk's threads, and the smallest buffers. */
export const FRESH_BYTES = 72 * MIB;
/** The room for a warm process; the code of all features at once takes more. A node smaller than `SMALL_NODE_BYTES` cannot keep it. */
const WARM_BYTES = 160 * MIB;
/** The least memory within which a node promises to stay. */
export const SMALL_NODE_BYTES = 512 * MIB;
/** The compiled code of a process that serves one kind of load. */
const CODE_BYTES = 16 * MIB;
const BUCKET_THREAD_BYTES = 12 * MIB;

/** The part of the configuration that determines the sizes. */
export interface PoolSettings {
  readonly memoryBytes: number;
  readonly refusesForMemory: boolean;
  readonly bucket?: { readonly memoryBytes: number } | undefined;
}

/** An eighth of the memory. A small node needs a larger part, and a large node a smaller one. */
const marginBytesOf = (limitBytes: number): number =>
  Math.ceil(
    Math.max(
      Math.min(limitBytes / 4, 48 * MIB),
      Math.min(limitBytes / 8, 128 * MIB),
      Math.min(limitBytes / 20, 1024 * MIB),
    ),
  );

/** Divides the memory between the process, the state and the margin. */
export function poolSizeOf(config: PoolSettings): PoolSize {
  const limitBytes = config.memoryBytes;
  const runtimeBytes =
    limitBytes >= SMALL_NODE_BYTES ? WARM_BYTES : Math.min(FRESH_BYTES, (limitBytes * 3) / 8);
  const marginBytes = marginBytesOf(limitBytes);
  return {
    limitBytes,
    processBytes: runtimeBytes + (config.bucket === undefined ? 0 : BUCKET_THREAD_BYTES),
    marginBytes,
    // An eighth of the memory always stays free.
    lentBytes: Math.max(0, Math.min(CODE_BYTES, marginBytes - Math.ceil(limitBytes / 8))),
    isEnforced: config.refusesForMemory,
  };
}
