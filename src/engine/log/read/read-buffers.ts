// The memory of disk reads of records. Buffers are reused because new memory would have to be zeroed each time, and only a
// few reads of clients may hold buffers at once, however many clients read. Reads for a repair come on top.

import { free } from "../../../base/lib/codecs/bytes.ts";
import type { Disk } from "../disk.ts";
import type { LogTuning } from "../tuning.ts";

/** Idle buffers of one size. */
interface Pool {
  readonly bytes: number;
  readonly keptMax: number;
  /** Actual size of the buffers: `disk.allocate` may round the requested size up. */
  allocatedBytes: number;
  free: Uint8Array[];
}

/** Pools of buffers in four sizes for disk reads. A still larger read gets its own allocation. */
export class ReadBuffers {
  readonly #disk: Disk;
  readonly #pools: readonly Pool[];
  /** Buffers that cannot be reused yet: read results of this event-loop turn still refer to them. */
  #retired: Uint8Array[] = [];
  /** Memory to free after the next `recycle`, and at it. */
  #discarded: Uint8Array[] = [];
  #due: Uint8Array[] = [];
  /** Whether a disk read has needed a pooled buffer since the last `shrink`. */
  #isUsed = false;
  #readsLeft: number;
  /** Reads that wait until another one ends, oldest first. */
  readonly #waiting: (() => void)[] = [];
  /** Bytes of the buffers that reads and their results hold. */
  heldBytes = 0;
  /** Whether used read buffers wait for `recycle` to return them to the pool. */
  hasRetired = false;
  /** Called when a read has finished with its buffers, so that the owner schedules a call of `recycle`. */
  onRetire: () => void = () => undefined;

  constructor(disk: Disk, tuning: LogTuning) {
    this.#disk = disk;
    this.#readsLeft = tuning.diskReadsMax;
    const pool = (bytes: number, keptMax: number): Pool => ({
      bytes,
      keptMax,
      allocatedBytes: 0,
      free: [],
    });
    this.#pools = [
      pool(tuning.sparsePieceBytes, tuning.sparseBuffersKept / 2),
      // An entry of an archive fits, and so does the second piece of a sparse partition.
      pool(4 * tuning.sparsePieceBytes, tuning.sparseBuffersKept / 8),
      // Reads of large record batches are rounded to whole blocks at both ends, so leave space for two more blocks.
      pool(tuning.readPieceBytes + 2 * tuning.chunkBlockBytes, tuning.readBuffersKept),
      // The first read of a batch that fills an entry loads all of it, for its checksum. Results hold their buffers for a turn more.
      pool(tuning.readBudgetBytes + 2 * tuning.chunkBlockBytes, 1.5 * tuning.diskReadsMax),
    ];
  }

  /** Bytes of all buffers, held or idle. */
  get bytes(): number {
    return this.#pools.reduce(
      (sum, { free, allocatedBytes }) => sum + free.length * allocatedBytes,
      this.heldBytes,
    );
  }

  /** Admits a read, which must call `leave` when it ends. Returns a promise if it must wait for another read to end. */
  enter(): Promise<void> | undefined {
    if (this.#readsLeft === 0) return new Promise((resolve) => this.#waiting.push(resolve));
    this.#readsLeft -= 1;
    return undefined;
  }

  leave(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#readsLeft += 1;
    else next();
  }

  /** Returns a buffer for a disk read of `length` bytes. */
  take(length: number): Uint8Array {
    this.#isUsed = true;
    const pool = this.#pools.find(({ bytes }) => length <= bytes);
    const buffer = pool?.free.pop() ?? this.#disk.allocate(pool?.bytes ?? length);
    if (pool !== undefined) pool.allocatedBytes = buffer.length;
    this.heldBytes += buffer.length;
    return buffer;
  }

  /** Returns a read buffer to the pool for immediate reuse. Nothing may still refer to the buffer. */
  giveBack(buffer: Uint8Array): void {
    this.heldBytes -= buffer.length;
    const pool = this.#pools.find(({ allocatedBytes }) => allocatedBytes === buffer.length);
    if (pool !== undefined && pool.free.length < pool.keptMax) pool.free.push(buffer);
  }

  /** Returns read buffers to the pool at the next `recycle`, not now: results of the current event-loop turn still refer to them. */
  retire(buffers: readonly Uint8Array[]): void {
    if (buffers.length === 0) return;
    this.#retired.push(...buffers);
    this.#wantRecycle();
  }

  /**
   * Frees other memory that results refer to, which the garbage collector would let pile up. It outlasts one `recycle`: a read
   * that a timer has started gets a result from memory only after that.
   */
  readonly discard = (bytes: Uint8Array): void => {
    this.#discarded.push(bytes);
    this.#wantRecycle();
  };

  #wantRecycle(): void {
    if (this.hasRetired) return;
    this.hasRetired = true;
    this.onRetire();
  }

  /** Returns the buffers of finished reads to the pool. Must be called between event-loop turns, when no read result is in use. */
  recycle(): void {
    for (const buffer of this.#retired) this.giveBack(buffer);
    this.#retired = [];
    for (const bytes of this.#due) free(bytes);
    [this.#due, this.#discarded] = [this.#discarded, []];
    this.hasRetired = false;
    if (this.#due.length > 0) this.#wantRecycle();
  }

  /** Frees the idle buffers of the read buffer pool, unless a read has needed a buffer since the last call. */
  shrink(): void {
    if (!this.#isUsed) for (const pool of this.#pools) pool.free = [];
    this.#isUsed = false;
  }
}
