// Bounds the memory of one kind of a segment's state changes. If they outgrow their limit, they are written one range of keys
// at a time, with a further pass over the segment for each.

import { compareBytes } from "../../../base/lib/codecs/bytes.ts";
import type { CommandCursor } from "../../../base/model/command-codec.ts";
import type { StateFileWriter } from "./state-file.ts";

/** What a collected change takes besides its command: its row, and its part of the hash table and of the sorted list. */
export const ITEM_OVERHEAD_BYTES = 60;
/** With so many samples, the size of a range is off by about a tenth. */
const SAMPLES_IN_RANGE = 128;

/** A kind of commands, and their order in a state file: by id, by offset, and by the bytes of their key. */
export interface KeyKind {
  has(kind: number): boolean;
  id(item: CommandCursor): number;
  offset?(item: CommandCursor): number;
  keyStart(item: CommandCursor): number;
  keyEnd(item: CommandCursor): number;
}

/** Keeps the last change of each key. */
export interface Collector {
  readonly kind: KeyKind;
  readonly bytes: number;
  /** Changes must come in log order. */
  add(item: CommandCursor): void;
  /** Writes the changes in their order. */
  write(writer: StateFileWriter): void;
  /** Forgets the changes, and frees their memory. */
  clear(): void;
}

/** A limit for the memory of a segment's keys, and the means to keep to it. */
export interface KeyMemory {
  readonly bytesMax: number;
  /** Visits all commands of the segment again, in log order. */
  readAgain(visit: (item: CommandCursor) => void): void;
}

/** A key that stands for the `bytes` of commands since the sample before it. */
interface Sample {
  readonly id: number;
  readonly offset: number;
  readonly key: Uint8Array;
  readonly bytes: number;
}

/** A collector within a limit. */
export class RangedItems {
  readonly #items: Collector;
  readonly #memory: KeyMemory | undefined;
  readonly #samples: Sample[] = [];
  #unsampledBytes = 0;
  #isOutgrown = false;

  /** @param memory Without it, all keys are collected at once. */
  constructor(items: Collector, memory?: KeyMemory) {
    this.#items = items;
    this.#memory = memory;
  }

  add(item: CommandCursor): void {
    const bytesMax = this.#memory?.bytesMax ?? Number.POSITIVE_INFINITY;
    this.#unsampledBytes += item.bodyEnd - item.start + ITEM_OVERHEAD_BYTES;
    if (this.#unsampledBytes >= bytesMax / SAMPLES_IN_RANGE) {
      const { id, offset, keyStart, keyEnd } = this.#items.kind;
      const key = new Uint8Array(item.bytes.subarray(keyStart(item), keyEnd(item)));
      this.#samples.push({
        id: id(item),
        offset: offset?.(item) ?? 0,
        key,
        bytes: this.#unsampledBytes,
      });
      this.#unsampledBytes = 0;
    }
    if (this.#isOutgrown) return;
    this.#items.add(item);
    this.#isOutgrown = this.#items.bytes > bytesMax;
    if (this.#isOutgrown) this.#items.clear();
  }

  /** Writes the changes to a state file, in its order. Call it once. */
  write(writer: StateFileWriter): void {
    const [items, memory] = [this.#items, this.#isOutgrown ? this.#memory : undefined];
    const bounds = this.#bounds(memory?.bytesMax ?? Number.POSITIVE_INFINITY);
    for (let range = 0; range <= bounds.length; range++) {
      const [from, to] = [bounds[range - 1], bounds[range]];
      memory?.readAgain((item) => {
        if (!items.kind.has(item.kind)) return;
        if (from !== undefined && this.#isBefore(item, from)) return;
        if (to === undefined || this.#isBefore(item, to)) items.add(item);
      });
      items.write(writer);
      items.clear();
    }
  }

  /** The first keys of all ranges but the first, in order. */
  #bounds(rangeBytes: number): readonly Sample[] {
    const bounds: Sample[] = [];
    let bytes = 0;
    this.#samples.sort(
      (left, right) =>
        left.id - right.id || left.offset - right.offset || Buffer.compare(left.key, right.key),
    );
    for (const sample of this.#samples) {
      if (bytes >= rangeBytes) {
        bounds.push(sample);
        bytes = 0;
      }
      bytes += sample.bytes;
    }
    return bounds;
  }

  #isBefore(item: CommandCursor, { id, offset, key }: Sample): boolean {
    const { kind } = this.#items;
    const order =
      kind.id(item) - id ||
      (kind.offset?.(item) ?? 0) - offset ||
      compareBytes(item.bytes, kind.keyStart(item), kind.keyEnd(item), key, 0, key.length);
    return order < 0;
  }
}
