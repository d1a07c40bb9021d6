// Keeps only the parts of a reply's body that are needed to count records: its last bytes, or the number of newlines.

import type { ReplyReading, ReplyTimes, Work } from "./work.ts";

const ENDING_BYTES_MAX = 256;
const LINE_FEED = 10;

/** Collects the last bytes or the line count of a reply's body. Reused for one reply after the other. */
export class ReplyBody {
  readonly #work: Work;
  readonly #ending = Buffer.alloc(ENDING_BYTES_MAX);
  #endingLength = 0;
  #lines = 0;

  /** Creates the collector of reply bodies for a workload; undefined if the workload ignores the bodies. */
  static of(work: Work): ReplyBody | undefined {
    return work.readReply === undefined && work.countLines !== true
      ? undefined
      : new ReplyBody(work);
  }

  private constructor(work: Work) {
    this.#work = work;
  }

  /** Adds the next received chunk of the reply's body. */
  add(bytes: Uint8Array, start: number, end: number): void {
    if (this.#work.countLines === true) {
      let lines = 0;
      for (let at = start; at < end; at++) if (bytes[at] === LINE_FEED) lines += 1;
      this.#lines += lines;
      return;
    }
    const length = end - start;
    if (length >= ENDING_BYTES_MAX) {
      this.#ending.set(bytes.subarray(end - ENDING_BYTES_MAX, end));
      this.#endingLength = ENDING_BYTES_MAX;
      return;
    }
    const kept = Math.min(this.#endingLength, ENDING_BYTES_MAX - length);
    this.#ending.copyWithin(0, this.#endingLength - kept, this.#endingLength);
    this.#ending.set(bytes.subarray(start, end), kept);
    this.#endingLength = kept + length;
  }

  /** Returns the number of newlines received in reply bodies since the last call. */
  takeLines(): number {
    const lines = this.#lines;
    this.#lines = 0;
    return lines;
  }

  /** Passes the last bytes of a complete 2xx reply to the workload's `readReply`, and discards them. */
  read(times: ReplyTimes): ReplyReading | undefined {
    const text = this.#ending.toString("latin1", 0, this.#endingLength);
    this.clear();
    return this.#work.readReply?.(text, times);
  }

  /** Discards the collected parts of a reply's body before the next reply arrives. */
  clear(): void {
    this.#endingLength = 0;
  }
}
