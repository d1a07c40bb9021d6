// The pool of buffers in which replies are encoded. New memory costs more than filling it, because the kernel must zero it.
// Replies of all clients share it, so it takes back only what it has handed out, and only once.

import { assert } from "../../../base/lib/assert.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { type Memory, memoryOf } from "../../../base/model/batches/layout.ts";

/** Sizes double from this one on. Chunks end just beyond a power of two, so each size is an eighth more than one. */
const BYTES_FIRST = 73_728;
/** Maximum bytes of buffers that are pooled for later replies. Typically, 16 readers of long pages need 64 chunks of half a MiB. */
const SPARE_BYTES_MAX = 32 << 20;
/** A larger buffer serves a rare record, and is not pooled. */
const POOLED_BYTES_MAX = 8 << 20;
/** A chunk takes its buffer along only if it fills more than this share, because a slow client may keep it for long. */
export const FULL_SHARE = 1 / 2;

/** A buffer of the pool. */
interface Pooled extends Memory {
  isSpare: boolean;
}

const pooled = new WeakMap<ArrayBufferLike, Pooled>();
/** The spare buffers by their size. */
const spare = new Map<number, Pooled[]>();
let spareBytes = 0;

/** Returns a buffer of at least so many bytes, with any content. */
export function takeBuffer(bytes: number): Memory {
  let size = BYTES_FIRST;
  while (size < bytes) size *= 2;
  const found = spare.get(size)?.pop();
  if (found !== undefined) {
    spareBytes -= size;
    found.isSpare = false;
    return found;
  }
  if (size > POOLED_BYTES_MAX) {
    relieveMemory(bytes);
    return memoryOf(new Uint8Array(bytes));
  }
  const made = { ...memoryOf(new Uint8Array(size)), isSpare: false };
  pooled.set(made.bytes.buffer, made);
  return made;
}

/** A short chunk is a copy, and asking for its `buffer` would allocate one. */
const isShort = (chunk: Uint8Array): boolean => chunk.length <= BYTES_FIRST * FULL_SHARE;

/** The bytes of memory that a chunk keeps. */
export const heldBytesOf = (chunk: Uint8Array): number =>
  isShort(chunk) ? chunk.length : chunk.buffer.byteLength;

/** Gives the buffer of these bytes back, if it is the pool's. Nothing may use it afterwards, so a chunk must have been sent. */
export function reuseMemory(chunk: Uint8Array): void {
  const buffer = isShort(chunk) ? undefined : pooled.get(chunk.buffer);
  if (buffer === undefined) return;
  assert(!buffer.isSpare, "A buffer must be given back only once");
  const { length } = buffer.bytes;
  if (spareBytes + length > SPARE_BYTES_MAX) return;
  buffer.isSpare = true;
  spareBytes += length;
  spare.getOrInsertComputed(length, () => []).push(buffer);
}
