// Estimates the compressed size of bytes that pass once, by compressing some of their blocks.

import { compressFrame } from "../../../base/lib/codecs/zstandard.ts";

/** A sample stands for this part of all bytes before it. So a short stream is measured whole, and 1,000 blocks by about 140. */
const STRIDE_PART = 1 / 32;

/** The estimate for one stream of bytes. */
export class SizeSampler {
  readonly #block: Uint8Array;
  #filled = 0;
  #plainBytes = 0;
  #bytes = 0;
  /** The next bytes to leave out, and the share of the sample that stands for them. */
  #gap = 0;
  #share = 1;

  constructor(blockBytes: number) {
    this.#block = new Uint8Array(blockBytes);
  }

  add(bytes: Uint8Array, start: number, end: number): void {
    for (let at = start; at < end; ) {
      const count = Math.min(end - at, this.#gap || this.#block.length - this.#filled);
      this.#plainBytes += count;
      if (this.#gap > 0) {
        this.#gap -= count;
        this.#bytes += count * this.#share;
      } else {
        this.#block.set(bytes.subarray(at, at + count), this.#filled);
        this.#filled += count;
        if (this.#filled === this.#block.length) this.#sample();
      }
      at += count;
    }
  }

  /** Returns the estimate in bytes. */
  end(): number {
    if (this.#filled > 0) this.#sample();
    return Math.ceil(this.#bytes);
  }

  #sample(): void {
    const { length } = compressFrame(this.#block.subarray(0, this.#filled));
    this.#bytes += length;
    this.#share = length / this.#filled;
    this.#gap = Math.max(0, Math.floor(this.#plainBytes * STRIDE_PART) - this.#filled);
    this.#filled = 0;
  }
}
