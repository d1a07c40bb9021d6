// The in-memory tail of the log: the buffers (slabs) in which disk writes are built, and from which recent records are
// read afterwards. A slab contains the same bytes as the segment, so the same code reads both. A slab is reused only when
// no write in it is pending: reusing it earlier would put other bytes on disk than those that are acknowledged. A slab
// that was just read is not reused either. The result of a read may pass several promises before the reader gets it, and a
// write can run between them.

import { assert } from "../../../base/lib/assert.ts";
import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import type { Disk } from "../disk.ts";
import type { ChainEnd } from "../format/segment.ts";

/** A byte range of a write buffer (slab), and its position in a segment file. */
interface Extent {
  readonly sequence: number;
  readonly position: number;
  readonly start: number;
  end: number;
}

/** A write buffer: a block of memory in which the log's disk writes are built. */
export interface Slab {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Position in the write buffer at which the next write may begin. */
  used: number;
  /** Number of writes in this buffer that are being built, are in flight, or are not applied yet. */
  pins: number;
  /** The first iteration of the replica's loop in which this write buffer may be reused: until then, read results refer to it. */
  freeFromTurn: number;
  readonly extents: Extent[];
}

/** One disk write: consecutive log entries in a write buffer, with room for the frame header before them. */
export interface SealedWrite {
  readonly slab: Slab;
  /** Position in the write buffer at which the header of this disk write begins. */
  readonly start: number;
  readonly end: number;
  readonly entryCount: number;
  readonly firstIndex: number;
  readonly previousChecksum: number;
  /** The last log entry in this disk write. */
  readonly chain: ChainEnd;
}

/** The newest part of the log in memory: a list of write buffers (slabs), oldest first. */
export class TailBuffer {
  readonly #disk: Disk;
  readonly #slabBytes: number;
  readonly #bytesMax: () => number;
  #slabs: Slab[] = [];
  #bytes = 0;
  #turn = 0;
  /** Where `find` found the requested bytes in the write buffers. Kept in fields, so that `find` allocates no object. */
  foundSlab: Slab | undefined;
  foundAt = 0;
  foundEnd = 0;

  /** @param bytesMax Memory limit for the written buffers that are kept as a read cache. Pending writes may need more. */
  constructor(disk: Disk, slabBytes: number, bytesMax: () => number) {
    this.#disk = disk;
    this.#slabBytes = slabBytes;
    this.#bytesMax = bytesMax;
  }

  /** Bytes of memory that all write buffers (slabs) take. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Counts an iteration of the replica's loop. A write buffer that was read from can be reused only some iterations after that read. */
  turnBegins(): void {
    this.#turn += 1;
  }

  /** Returns the current write buffer if it has room for `bytes` more; otherwise an empty buffer. */
  slabFor(bytes: number): Slab {
    const newest = this.#slabs.at(-1);
    if (newest !== undefined && newest.bytes.length - newest.used >= bytes) return newest;
    const free = this.#evict(Math.max(bytes, this.#slabBytes));
    if (free !== undefined) return free;
    const memory = this.#disk.allocate(Math.max(bytes, this.#slabBytes));
    const slab: Slab = {
      bytes: memory,
      view: viewOf(memory),
      used: 0,
      pins: 0,
      freeFromTurn: 0,
      extents: [],
    };
    this.#slabs.push(slab);
    this.#bytes += memory.length;
    return slab;
  }

  /** Returns a buffer that is not kept. Like a slab, it comes from the disk, which first makes room for it. */
  temporary(bytes: number): Uint8Array {
    return this.#disk.allocate(bytes);
  }

  /** Frees the oldest unused write buffers while over the memory limit. Returns one for reuse if it is large enough. */
  #evict(wanted: number): Slab | undefined {
    const bytesMax = this.#bytesMax();
    while (this.#bytes + wanted > bytesMax) {
      const oldest = this.#slabs.findIndex(
        (slab) => slab.pins === 0 && slab.freeFromTurn <= this.#turn,
      );
      if (oldest < 0) return undefined;
      const [slab] = this.#slabs.splice(oldest, 1);
      if (slab === undefined) return undefined;
      // Writes under way take two buffers anyway.
      const isSurplus = this.#bytes > Math.max(bytesMax, 2 * this.#slabBytes);
      // A large write takes the buffer of the last one, which would otherwise lie beside its own as garbage.
      const isWanted =
        wanted > this.#slabBytes || (!isSurplus && slab.bytes.length === this.#slabBytes);
      if (isWanted && slab.bytes.length >= wanted) {
        slab.used = 0;
        slab.extents.length = 0;
        this.#slabs.push(slab);
        return slab;
      }
      this.#bytes -= slab.bytes.length;
    }
    return undefined;
  }

  /** Notes that the bytes `[start, end)` of a write buffer belong at `position` of a segment, so that reads can find them in memory. */
  place(slab: Slab, start: number, end: number, sequence: number, position: number): void {
    assert(start < end && end <= slab.bytes.length, "A write must lie within its slab");
    const last = slab.extents.at(-1);
    if (
      last !== undefined &&
      last.sequence === sequence &&
      last.end === start &&
      last.position + last.end - last.start === position
    ) {
      last.end = end;
    } else {
      slab.extents.push({ sequence, position, start, end });
    }
  }

  /** Searches the write buffers for the byte at `position` of a segment. If found, it is in `foundSlab`, from `foundAt` to `foundEnd`. */
  find(sequence: number, position: number): boolean {
    for (let i = this.#slabs.length - 1; i >= 0; i--) {
      const slab = this.#slabs[i] as Slab;
      for (let j = slab.extents.length - 1; j >= 0; j--) {
        const extent = slab.extents[j] as Extent;
        const at = extent.start + position - extent.position;
        if (extent.sequence === sequence && at >= extent.start && at < extent.end) {
          // Do not reuse the write buffer for two iterations of the replica's loop: a read started by a timer gets its result only after the first.
          slab.freeFromTurn = this.#turn + 2;
          this.foundSlab = slab;
          this.foundAt = at;
          this.foundEnd = extent.end;
          return true;
        }
      }
    }
    return false;
  }
}
