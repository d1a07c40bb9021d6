// Minimal binding of liburing: sets up a ring, fills entries, submits them, and takes completions. Uses only what every
// liburing.so.2 exports. Version 2.3 exports neither prep_* nor cq_advance, so entries are filled through a DataView, and
// completions are read from the shared memory with Atomics.

import { dlopen, type Pointer, ptr, read, toArrayBuffer } from "bun:ffi";
import { assert } from "../../base/lib/assert.ts";

const SYMBOLS = {
  io_uring_queue_init: { args: ["u32", "ptr", "u32"], returns: "i32" },
  io_uring_queue_exit: { args: ["ptr"], returns: "void" },
  io_uring_get_sqe: { args: ["ptr"], returns: "ptr" },
  io_uring_submit: { args: ["ptr"], returns: "i32" },
} as const;

/** The functions of a loaded liburing. */
export type UringLibrary = ReturnType<typeof openUringLibrary>;

/**
 * Loads liburing from a path or by a name that the loader knows.
 * @throws Error when the library is not found or lacks a function.
 */
export function openUringLibrary(path: string) {
  return dlopen(path, SYMBOLS).symbols;
}

/** Operation codes of io_uring submission entries. */
export const OPERATION = { fsync: 3, read: 22, write: 23, send: 26 } as const;

/** IOSQE_IO_HARDLINK: the next io_uring submission entry starts when the flagged entry has ended, even if that entry failed. */
export const ENTRY_HARD_LINK = 8;
/** io_uring flag that makes an fsync an fdatasync: it syncs only the metadata needed to read the data back, not the timestamps. */
export const FSYNC_DATA_ONLY = 1;

/** io_uring flag: a completion does not interrupt the thread, which sees it at its next system call. */
export const SETUP_COOP_TASKRUN = 1 << 8;
/** io_uring flag: only one thread submits. Do not add DEFER_TASKRUN: it defers linked operations until a system call that this code never makes. */
export const SETUP_SINGLE_ISSUER = 1 << 12;

/** Buffer size for `struct io_uring`, which has 216 bytes in liburing 2.x and may grow. The garbage collector could move a small buffer. */
const RING_BYTES = 4096;
const ENTRY_BYTES = 64;
const COMPLETION_BYTES = 16;

// Offsets of the pointers in `struct io_uring`: the same on x64 and arm64, and in versions 2.0 to 2.9.
const OFFSET_ENTRIES = 56;
const OFFSET_COMPLETION_HEAD = 104;
const OFFSET_COMPLETION_TAIL = 112;
const OFFSET_COMPLETION_MASK = 120;
const OFFSET_COMPLETIONS = 152;

const TWO_TO_32 = 2 ** 32;

/** Returns the address of a buffer that cannot move in memory, such as a buffer from `Disk.allocate`. */
export const addressOf = (memory: Uint8Array): number => ptr(memory);

/** The error thrown when an io_uring cannot be set up. */
export class RingError extends Error {
  override readonly name = "RingError";
  /** The kernel's error number, positive. */
  readonly errno: number;

  /** @param errno The kernel's error number, positive. */
  constructor(errno: number) {
    super(`Cannot set up an io_uring: errno ${errno}`);
    this.errno = errno;
  }
}

/** One io_uring instance, owned by one thread. */
export class Ring {
  /** Tag (`user_data`) of the io_uring completion that `next` took last. */
  tag = 0;
  /** Result of the io_uring completion that `next` took last: a byte count, or the negated error number. */
  result = 0;
  readonly #library: UringLibrary;
  /** The buffer for liburing's `struct io_uring`, which must not move in memory. */
  readonly #memory = new Uint8Array(new ArrayBuffer(RING_BYTES));
  readonly #pointer: Pointer;
  readonly #entriesAddress: number;
  readonly #entries: Int32Array;
  readonly #completions: DataView;
  readonly #completionMask: number;
  readonly #head: Int32Array;
  readonly #tail: Int32Array;
  #isOpen = true;

  /**
   * Sets up an io_uring instance.
   * @param entries Size of the submission queue; a power of two.
   * @throws RingError
   */
  constructor(library: UringLibrary, entries: number, flags: number) {
    this.#library = library;
    this.#pointer = ptr(this.#memory);
    const result = library.io_uring_queue_init(entries, this.#pointer, flags);
    if (result < 0) throw new RingError(-result);
    const at = (offset: number): Pointer => read.ptr(this.#pointer, offset) as Pointer;
    this.#entriesAddress = at(OFFSET_ENTRIES);
    this.#entries = new Int32Array(toArrayBuffer(at(OFFSET_ENTRIES), 0, entries * ENTRY_BYTES));
    this.#completionMask = read.u32(at(OFFSET_COMPLETION_MASK), 0);
    const completionBytes = (this.#completionMask + 1) * COMPLETION_BYTES;
    this.#completions = new DataView(toArrayBuffer(at(OFFSET_COMPLETIONS), 0, completionBytes));
    this.#head = new Int32Array(toArrayBuffer(at(OFFSET_COMPLETION_HEAD), 0, 4));
    this.#tail = new Int32Array(toArrayBuffer(at(OFFSET_COMPLETION_TAIL), 0, 4));
  }

  /**
   * Fills the next io_uring submission entry. The caller limits how many are in flight, so that one is always free.
   * @param position Position in the file; ignored for a socket.
   * @param operationFlags Flags for the operation, such as `FSYNC_DATA_ONLY`.
   * @param entryFlags Flags for the ring, such as `ENTRY_HARD_LINK`.
   * @param tag Returned with the completion; below 2^32.
   */
  prepare(
    operation: number,
    descriptor: number,
    address: number,
    length: number,
    position: number,
    operationFlags: number,
    entryFlags: number,
    tag: number,
  ): void {
    const entry = this.#library.io_uring_get_sqe(this.#pointer) as number | null;
    assert(entry !== null && entry !== 0, "The submission queue is full: its bound is wrong");
    // The difference of two addresses is a float. As an index, it would keep this function from being optimised.
    const at = (entry - this.#entriesAddress) >> 2;
    const words = this.#entries;
    // 64-bit fields are written as two 32-bit halves: a BigInt would cost one allocation per field.
    words[at] = operation | (entryFlags << 8);
    words[at + 1] = descriptor;
    words[at + 2] = position | 0;
    words[at + 3] = (position / TWO_TO_32) | 0;
    words[at + 4] = address | 0;
    words[at + 5] = (address / TWO_TO_32) | 0;
    words[at + 6] = length;
    words[at + 7] = operationFlags;
    words[at + 8] = tag | 0;
    for (let rest = 9; rest < ENTRY_BYTES / 4; rest++) words[at + rest] = 0;
  }

  /** Submits all prepared io_uring entries to the kernel. Returns how many the kernel accepted, or the negated error number. */
  submit(): number {
    return this.#library.io_uring_submit(this.#pointer);
  }

  /** Takes the oldest io_uring completion and stores it in `tag` and `result`. Returns false when there is none. */
  next(): boolean {
    if (!this.#isOpen) return false;
    // Atomics order the accesses to the completion queue: read its tail, read the completions, then write its new head. The kernel does the same.
    const head = Atomics.load(this.#head, 0);
    if (head === Atomics.load(this.#tail, 0)) return false;
    const at = (head & this.#completionMask) * COMPLETION_BYTES;
    this.tag = this.#completions.getUint32(at, true);
    this.result = this.#completions.getInt32(at + 8, true);
    Atomics.store(this.#head, 0, (head + 1) | 0);
    return true;
  }

  /** Releases the io_uring instance. No operation may be in flight. */
  close(): void {
    if (!this.#isOpen) return;
    // Closing the io_uring unmaps its queues. Set the closed flag first, so that polling for completions never reads unmapped memory.
    this.#isOpen = false;
    this.#library.io_uring_queue_exit(this.#pointer);
  }
}
