// Tracks the io_uring file reads that are in flight or wait for a slot. Does not call io_uring itself: the disk backend
// submits the reads, and passes on their results.

import { assert } from "../../base/lib/assert.ts";
import type { FileError } from "../../engine/log/mod.ts";
import { asReadError, errnoName } from "./file-errors.ts";

/** A request to read a range of a file into a buffer. */
export interface ReadRequest {
  readonly name: string;
  readonly descriptor: number;
  readonly position: number;
  /** The read's buffer, referenced here so that it is not freed while the kernel may write to it. */
  readonly into: Uint8Array;
  readonly address: number;
  readonly length: number;
  readonly resolve: (bytes: number) => void;
  readonly reject: (error: FileError) => void;
}

/** A file read in flight. Its index in the table of reads is encoded in the tags (`user_data`) of its io_uring entries. */
export interface ReadUnderWay extends ReadRequest {
  readonly slot: number;
  /** Number of bytes that this file read has returned so far. */
  done: number;
  isSettled: boolean;
  /** Number of io_uring SENDs that were submitted to wake the event loop for this read, and have not completed. */
  wakesOwed: number;
}

/** Tracks the io_uring reads in flight, one per slot, and queues further reads until a slot is free. */
export class UringReads {
  readonly #slots: (ReadUnderWay | undefined)[];
  readonly #freeSlots: number[];
  /** File reads that wait because the maximum number of reads is in flight, oldest first. */
  #waiting: ReadRequest[] = [];
  readonly #start: (read: ReadUnderWay) => void;

  /**
   * @param slots Maximum number of reads in flight.
   * @param start Submits the rest of a read, from byte `done` on, followed by the SEND that wakes the event loop.
   */
  constructor(slots: number, start: (read: ReadUnderWay) => void) {
    this.#slots = new Array(slots).fill(undefined);
    this.#freeSlots = Array.from({ length: slots }, (_, slot) => slot);
    this.#start = start;
  }

  /** Number of file reads that are queued and not yet submitted to io_uring. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Queues a file read, which `startWhile` will submit to io_uring. */
  add(request: ReadRequest): void {
    this.#waiting.push(request);
  }

  /** Submits queued file reads, oldest first, while the limit of reads in flight allows it and `hasRoom` returns true. */
  startWhile(hasRoom: () => boolean): void {
    while (this.#waiting.length > 0 && this.#freeSlots.length > 0 && hasRoom()) {
      const request = this.#waiting.shift() as ReadRequest;
      const slot = this.#freeSlots.pop() as number;
      const read = { ...request, slot, done: 0, isSettled: false, wakesOwed: 0 };
      this.#slots[slot] = read;
      this.#start(read);
    }
  }

  /** Handles the completion of an io_uring read: `result` is a number of bytes, or the negated error number. */
  taken(slot: number, result: number): void {
    const read = this.#at(slot);
    read.done += Math.max(0, result);
    // A short read may or may not mean the end of the file. Read the rest to find out.
    if (result > 0 && read.done < read.length) {
      this.#start(read);
      return;
    }
    read.isSettled = true;
    if (result >= 0) read.resolve(read.done);
    else {
      const act = `read ${read.length} bytes at ${read.position} of ${read.name}`;
      read.reject(asReadError({ code: errnoName(-result) }, act));
    }
  }

  /** Called when an io_uring SEND that wakes the event loop for a read has completed. After the read's last SEND, its slot is free. */
  wakeTaken(slot: number): void {
    const read = this.#at(slot);
    read.wakesOwed -= 1;
    if (!read.isSettled || read.wakesOwed > 0) return;
    this.#slots[slot] = undefined;
    this.#freeSlots.push(slot);
  }

  /** Rejects all pending file reads. Their io_uring slots stay in use: the kernel may still write to their buffers. */
  failAll(error: FileError): void {
    const started = this.#slots.filter((read) => read !== undefined && !read.isSettled);
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const read of [...started, ...waiting]) read?.reject(error);
  }

  #at(slot: number): ReadUnderWay {
    const read = this.#slots[slot];
    assert(read !== undefined, "A completion came for the read slot %s, which is free", slot);
    return read;
  }
}
