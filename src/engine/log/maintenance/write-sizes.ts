// Chooses how segments are preallocated. Zeros that are written ahead make a small fsync twice as fast, because the file system
// then has no metadata to change. For large writes they only double the bytes that reach the disk.

import type { LogTuning } from "../tuning.ts";

/** Whether the log's recent writes are large. It takes many writes to change the answer, so a mixed load does not flap. */
export class WriteSizes {
  areLarge = false;
  /** The bytes by which recent writes speak against the present answer. */
  #contraryBytes = 0;
  readonly #tuning: LogTuning;

  constructor(tuning: LogTuning) {
    this.#tuning = tuning;
  }

  note(bytes: number): void {
    const { largeWriteBytes, largeWritesMax, smallWritesMax } = this.#tuning;
    const surplus = bytes - largeWriteBytes;
    this.#contraryBytes = Math.max(0, this.#contraryBytes + (this.areLarge ? -surplus : surplus));
    if (this.#contraryBytes < largeWriteBytes * (this.areLarge ? smallWritesMax : largeWritesMax))
      return;
    this.areLarge = !this.areLarge;
    this.#contraryBytes = 0;
  }
}
