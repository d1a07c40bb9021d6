// A single-producer, single-consumer queue of frames between two threads, in shared memory. The writer publishes frames in
// batches, and wakes the reader only if it is idle. When the queue is full, frames wait in the writer's own memory. A frame
// larger than the queue is sent in fragments, so that neither side has to know the size of the queue.
//
// A frame: u32 number of bytes, i32 kind, `FRAME_NUMBERS` doubles, bytes. Its length is a multiple of 8.

import { assert } from "../assert.ts";
import { relieveMemory } from "./collector.ts";

/** How many 64-bit numbers the header of each frame between threads has. The frame's kind defines their meaning, and how many are used. */
export const FRAME_NUMBERS = 11;

/** Int32 fields at the start of the queue's shared memory: bytes published, bytes read, and whether the reader or the writer waits. */
const PUBLISHED = 0;
const TAKEN = 1;
const IS_READER_RESTING = 2;
const IS_WRITER_WAITING = 3;
const FIELDS_BYTES = 64;

const NUMBERS_AT = 8;
const BYTES_AT = NUMBERS_AT + 8 * FRAME_NUMBERS;
/** Internal frame kinds. `SKIP`: continue at the start of the ring buffer. `PIECE`: a fragment of a larger frame. */
const SKIP = -1;
const PIECE = -2;

const frameBytes = (byteCount: number): number => BYTES_AT + ((byteCount + 7) & ~7);

/** Creates the shared memory for a queue between two threads. @param bytes A power of two. */
export function queueMemory(bytes: number): SharedArrayBuffer {
  assert((bytes & (bytes - 1)) === 0, `A queue must have a power of two as its size, not ${bytes}`);
  return new SharedArrayBuffer(FIELDS_BYTES + bytes);
}

/** Three views of one block of memory: as bytes, as 32-bit integers and as doubles. */
class Block {
  readonly words: Int32Array;
  readonly numbers: Float64Array;
  readonly bytes: Uint8Array;

  constructor(memory: ArrayBufferLike, from = 0) {
    this.words = new Int32Array(memory, from);
    this.numbers = new Float64Array(memory, from);
    this.bytes = new Uint8Array(memory, from);
  }
}

/** Allocates a block for a frame outside the ring buffer. It is garbage once the frame has crossed. */
function ownBlock(length: number): Block {
  relieveMemory(length);
  return new Block(new ArrayBuffer(length));
}

/** The writing end of a queue between two threads. `begin` a frame, fill in its numbers and bytes at once, and `publish`. */
export class QueueWriter {
  /** The current frame's numeric fields start at `numbers[at]`, and its payload at byte `from`. */
  numbers: Float64Array;
  at = 0;
  bytes: Uint8Array;
  from = 0;
  readonly #fields: Int32Array;
  readonly #ring: Block;
  readonly #size: number;
  readonly #wake: () => void;
  #written = 0;
  #published = 0;
  #taken = 0;
  /** Frames that wait for space in the shared-memory queue, oldest first, from index `#waitingFrom` on. */
  #waiting: Block[] = [];
  #waitingFrom = 0;
  /** Bytes of the oldest waiting frame that were already copied into the shared-memory queue. */
  #crossed = 0;

  /** @param wake Wakes the thread that reads the queue, which then calls `drain`. */
  constructor(memory: SharedArrayBuffer, wake: () => void) {
    this.#fields = new Int32Array(memory, 0, FIELDS_BYTES / 4);
    this.#ring = new Block(memory, FIELDS_BYTES);
    this.#size = this.#ring.bytes.length;
    this.#wake = wake;
    this.numbers = this.#ring.numbers;
    this.bytes = this.#ring.bytes;
  }

  /** Starts a frame for the other thread, with room for `byteCount` bytes of payload. */
  begin(kind: number, byteCount: number): void {
    const length = frameBytes(byteCount);
    const isInOrder = this.#waitingFrom === this.#waiting.length;
    const place = isInOrder && length <= this.#size / 4 ? this.#reserve(length) : -1;
    let block = this.#ring;
    if (place < 0) {
      block = ownBlock(length);
      this.#waiting.push(block);
    }
    const start = Math.max(place, 0);
    block.words[start >> 2] = byteCount;
    block.words[(start >> 2) + 1] = kind;
    this.numbers = block.numbers;
    this.bytes = block.bytes;
    this.at = (start + NUMBERS_AT) >> 3;
    this.from = start + BYTES_AT;
  }

  /**
   * Makes all written frames visible to the reading thread, and wakes it if it is idle. Must be called again when the
   * reader has freed space in the queue.
   */
  publish(): void {
    if (this.#waitingFrom < this.#waiting.length) this.#moveWaiting();
    if (this.#written === this.#published) return;
    this.#published = this.#written;
    Atomics.store(this.#fields, PUBLISHED, this.#written);
    if (Atomics.exchange(this.#fields, IS_READER_RESTING, 0) === 1) this.#wake();
  }

  /** Returns the position of `length` contiguous free bytes in the shared-memory queue; -1 when it has no room for them. */
  #reserve(length: number): number {
    const at = this.#written & (this.#size - 1);
    const skipped = at + length > this.#size ? this.#size - at : 0;
    const end = (this.#written + skipped + length) | 0;
    if (((end - this.#taken) | 0) > this.#size) {
      this.#taken = Atomics.load(this.#fields, TAKEN);
      if (((end - this.#taken) | 0) > this.#size) return -1;
    }
    this.#written = end;
    if (skipped === 0) return at;
    this.#ring.words[(at >> 2) + 1] = SKIP;
    return 0;
  }

  #moveWaiting(): void {
    while (this.#waitingFrom < this.#waiting.length) {
      if (this.#moveFirst(this.#waiting[this.#waitingFrom] as Block)) {
        this.#waitingFrom += 1;
        continue;
      }
      // Set the writer's waiting flag, then check again: the reader may have freed space in the queue before it could see the flag.
      Atomics.store(this.#fields, IS_WRITER_WAITING, 1);
      if (Atomics.load(this.#fields, TAKEN) === this.#taken) break;
    }
    if (this.#waitingFrom === this.#waiting.length || this.#waitingFrom > 1000) {
      this.#waiting = this.#waiting.slice(this.#waitingFrom);
      this.#waitingFrom = 0;
    }
  }

  /** Copies a waiting frame into the shared-memory queue, whole or in fragments. Returns false when there is no room for the rest. */
  #moveFirst({ bytes }: Block): boolean {
    const pieceMax = this.#size / 4 - BYTES_AT;
    if (bytes.length <= pieceMax) {
      const place = this.#reserve(bytes.length);
      if (place >= 0) this.#ring.bytes.set(bytes, place);
      return place >= 0;
    }
    while (this.#crossed < bytes.length) {
      const piece = bytes.subarray(this.#crossed, this.#crossed + pieceMax);
      const place = this.#reserve(frameBytes(piece.length));
      if (place < 0) return false;
      this.#ring.words[place >> 2] = piece.length;
      this.#ring.words[(place >> 2) + 1] = PIECE;
      this.#ring.numbers[(place + NUMBERS_AT) >> 3] = bytes.length;
      this.#ring.bytes.set(piece, place + BYTES_AT);
      this.#crossed += piece.length;
    }
    this.#crossed = 0;
    return true;
  }
}

/** Receives a frame from another thread. The frame's numbers and bytes may be overwritten after the call. */
export type TakeFrame = (
  kind: number,
  numbers: Float64Array,
  at: number,
  bytes: Uint8Array,
  from: number,
  byteCount: number,
) => void;

/** The reading end of a shared-memory queue between two threads. */
export class QueueReader {
  readonly #fields: Int32Array;
  readonly #ring: Block;
  readonly #take: TakeFrame;
  readonly #wake: () => void;
  #taken = 0;
  /** A large frame that is being reassembled from fragments, and how many of its bytes have arrived. */
  #whole: Block | undefined;
  #arrived = 0;

  /** @param wake Wakes the thread that writes to the queue, which then calls `publish`. */
  constructor(memory: SharedArrayBuffer, take: TakeFrame, wake: () => void) {
    this.#fields = new Int32Array(memory, 0, FIELDS_BYTES / 4);
    this.#ring = new Block(memory, FIELDS_BYTES);
    this.#take = take;
    this.#wake = wake;
    Atomics.store(this.#fields, IS_READER_RESTING, 1);
  }

  /**
   * Consumes all frames that the writing thread has published, or the first `framesMax`.
   * @returns whether more frames may be waiting. If not, the reader is idle, and the writer wakes it for the next frame.
   */
  drain(framesMax = Number.POSITIVE_INFINITY): boolean {
    const { words, numbers, bytes } = this.#ring;
    const mask = bytes.length - 1;
    let left = framesMax;
    while (left > 0) {
      const published = Atomics.load(this.#fields, PUBLISHED);
      if (published === this.#taken) {
        Atomics.store(this.#fields, IS_READER_RESTING, 1);
        // Check the queue again after setting the reader's idle flag: a writer that published a frame just before that sends no wake-up.
        if (Atomics.load(this.#fields, PUBLISHED) === published) return false;
      }
      while (this.#taken !== published && left > 0) {
        const at = this.#taken & mask;
        const byteCount = words[at >> 2] as number;
        const kind = words[(at >> 2) + 1] as number;
        if (kind === SKIP) {
          this.#taken = (this.#taken + bytes.length - at) | 0;
          continue;
        }
        const [first, from] = [(at + NUMBERS_AT) >> 3, at + BYTES_AT];
        if (kind === PIECE) this.#join(numbers[first] as number, from, byteCount);
        else this.#take(kind, numbers, first, bytes, from, byteCount);
        this.#taken = (this.#taken + frameBytes(byteCount)) | 0;
        left -= 1;
      }
      Atomics.store(this.#fields, TAKEN, this.#taken);
      if (Atomics.exchange(this.#fields, IS_WRITER_WAITING, 0) === 1) this.#wake();
    }
    return true;
  }

  #join(length: number, from: number, byteCount: number): void {
    this.#whole ??= ownBlock(length);
    const { bytes, words, numbers } = this.#whole;
    bytes.set(this.#ring.bytes.subarray(from, from + byteCount), this.#arrived);
    this.#arrived += byteCount;
    if (this.#arrived < length) return;
    this.#whole = undefined;
    this.#arrived = 0;
    this.#take(words[1] as number, numbers, NUMBERS_AT >> 3, bytes, BYTES_AT, words[0] as number);
  }
}
