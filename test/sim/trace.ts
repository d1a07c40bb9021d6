// The trace of a single-node simulation: its events, one per line, and their hash. Two runs of a seed must have the same hash.
// Columns: step | monotonic ms | number of node starts | event | details

import { encodeText } from "../../src/base/lib/codecs/bytes.ts";
import { crc32 } from "../../src/base/lib/codecs/checksum.ts";

export class Trace {
  readonly lines: string[] = [];
  hash = 0;
  step = 0;
  now = 0;
  startNumber = 0;
  readonly #isKept: boolean;

  /** @param isKept Whether to keep all lines of the simulation's trace, or only their hash. */
  constructor(isKept: boolean) {
    this.#isKept = isKept;
  }

  event(name: string, details = ""): void {
    const line = `${String(this.step).padStart(5)} ${String(this.now).padStart(8)} ${String(this.startNumber).padStart(3)} ${name.padEnd(12)} ${details}`;
    this.hash = crc32(encodeText(line), this.hash);
    if (this.#isKept) this.lines.push(line);
  }
}
