// A pool of buffers for disk reads. Buffers are reused because new memory would have to be zeroed each time.

import type { Disk } from "../disk.ts";
import type { LogTuning } from "../tuning.ts";

/** A pool of equally sized buffers for disk reads. A larger read gets its own allocation. */
export class ReadBuffers {
  readonly #disk: Disk;
  readonly #bytes: number;
  readonly #keptMax: number;
  /** Actual size of a pooled read buffer: `disk.allocate` may round the requested size up. */
  #allocated = 0;
  /** Buffers that cannot be reused yet: read results of this event-loop turn still refer to them. */
  #retired: Uint8Array[] = [];
  #free: Uint8Array[] = [];
  /** Whether a disk read has needed a pooled buffer since the last `shrink`. */
  #isUsed = false;
  /** Whether used read buffers wait for `recycle` to return them to the pool. */
  hasRetired = false;
  /** Called when a read has finished with its buffers, so that the owner schedules a call of `recycle`. */
  onRetire: () => void = () => undefined;

  constructor(disk: Disk, { readPieceBytes, chunkBlockBytes, readBuffersKept }: LogTuning) {
    this.#disk = disk;
    // Reads of large record batches are rounded to whole blocks at both ends, so leave space for two more blocks.
    this.#bytes = readPieceBytes + 2 * chunkBlockBytes;
    this.#keptMax = readBuffersKept;
  }

  /** Returns a buffer for a disk read of `length` bytes. */
  take(length: number): Uint8Array {
    this.#isUsed = true;
    if (length > this.#bytes) return this.#disk.allocate(length);
    const buffer = this.#free.pop() ?? this.#disk.allocate(this.#bytes);
    this.#allocated = buffer.length;
    return buffer;
  }

  /** Returns a read buffer to the pool for immediate reuse. Nothing may still refer to the buffer. */
  giveBack(buffer: Uint8Array): void {
    if (buffer.length === this.#allocated && this.#free.length < this.#keptMax)
      this.#free.push(buffer);
  }

  /** Returns read buffers to the pool at the next `recycle`, not now: results of the current event-loop turn still refer to them. */
  retire(buffers: readonly Uint8Array[]): void {
    if (buffers.length === 0) return;
    this.#retired.push(...buffers);
    if (this.hasRetired) return;
    this.hasRetired = true;
    this.onRetire();
  }

  /** Returns the buffers of finished reads to the pool. Must be called between event-loop turns, when no read result is in use. */
  recycle(): void {
    for (const buffer of this.#retired) this.giveBack(buffer);
    this.#retired = [];
    this.hasRetired = false;
  }

  /** Frees the idle buffers of the read buffer pool, unless a read has needed a buffer since the last call. */
  shrink(): void {
    if (!this.#isUsed) this.#free = [];
    this.#isUsed = false;
  }
}
