// Chooses how segments are preallocated. Zeros that are written ahead make a small fsync twice as fast, because the file system
// then has no metadata to change. For large writes they only double the bytes that reach the disk.

import type { LogTuning } from "../tuning.ts";

/** Whether the log's recent writes are large. It takes many writes to change the answer, so a mixed load does not flap. */
export class WriteSizes {
  areLarge = false;
  /** The bytes by which recent writes fell short of a large one. */
  #shortfall: number;
  readonly #tuning: LogTuning;

  constructor(tuning: LogTuning) {
    this.#tuning = tuning;
    this.#shortfall = tuning.largeWriteBytes * tuning.smallWritesMax;
  }

  note(bytes: number): void {
    const { largeWriteBytes, smallWritesMax } = this.#tuning;
    const most = largeWriteBytes * smallWritesMax;
    this.#shortfall = Math.min(Math.max(0, this.#shortfall + largeWriteBytes - bytes), most);
    if (this.#shortfall === 0) this.areLarge = true;
    if (this.#shortfall === most) this.areLarge = false;
  }
}
