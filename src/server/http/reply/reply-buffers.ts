// The pool of buffers in which replies are encoded. New memory costs more than filling it, because the kernel must zero it.

const BYTES_FIRST = 65_536;
/** Maximum bytes of buffers that are pooled for later replies. Typically, 16 readers of long pages need 64 chunks of half a MiB. */
const SPARE_BYTES_MAX = 32 << 20;
/** A larger buffer has served a rare record, and is not pooled. */
const POOLED_BYTES_MAX = 8 << 20;
/** A chunk takes its buffer along only if it fills more than this share. A few bytes should not keep a large one from others. */
export const FULL_SHARE = 1 / 4;

const spare: Uint8Array[] = [];
let spareBytes = 0;

/** Returns a buffer with any content, from the pool if possible. */
export function takeBuffer(): Uint8Array {
  const memory = spare.pop();
  if (memory === undefined) return new Uint8Array(BYTES_FIRST);
  spareBytes -= memory.length;
  return memory;
}

/** The bytes of memory that a chunk keeps. A short one is a copy, and asking for its `buffer` would allocate one. */
export const heldBytesOf = (chunk: Uint8Array): number =>
  chunk.length > BYTES_FIRST * FULL_SHARE ? chunk.buffer.byteLength : chunk.length;

/** Gives the whole buffer of these bytes to the pool. Nothing may use it afterwards, so a chunk must have been sent. */
export function reuseMemory(bytes: Uint8Array): void {
  const length = heldBytesOf(bytes);
  if (length < BYTES_FIRST || length > POOLED_BYTES_MAX) return;
  if (spareBytes + length > SPARE_BYTES_MAX) return;
  spareBytes += length;
  spare.push(length === bytes.length ? bytes : new Uint8Array(bytes.buffer));
}
