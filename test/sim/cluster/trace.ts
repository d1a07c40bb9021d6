// The trace of a cluster simulation: its events, one per line, and their hash. Two runs of a seed must have the same hash.
// Columns: event number | ms since the start | node and number of its starts, or - | event | details

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { crc32 } from "../../../src/base/lib/codecs/checksum.ts";

export class ClusterTrace {
  readonly lines: string[] = [];
  hash = 0;
  /** Number of simulation events so far. The linearizability check uses this number as its clock. */
  step = 0;
  now = 0;
  readonly #isKept: boolean;

  /** @param isKept Whether to keep all lines of the simulation's trace, or only their hash. */
  constructor(isKept: boolean) {
    this.#isKept = isKept;
  }

  /** Adds an event of the simulation or of a client to the trace. */
  event(name: string, details = ""): void {
    this.#line("-", name, details);
  }

  /** Adds an event of a simulated node to the trace. */
  about(
    node: { readonly id: string; readonly startNumber: number },
    name: string,
    details = "",
  ): void {
    this.#line(`${node.id}.${node.startNumber}`, name, details);
  }

  #line(who: string, name: string, details: string): void {
    const line = `${String(this.step).padStart(5)} ${this.now.toFixed(2).padStart(9)} ${who.padEnd(5)} ${name.padEnd(13)} ${details}`;
    this.hash = crc32(encodeText(line), this.hash);
    if (this.#isKept) this.lines.push(line);
  }
}
