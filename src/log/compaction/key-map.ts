// The last offset of each record key, in a hash table of fixed size. Its memory is shared with the thread that runs the disk
// jobs, and only one job uses it at a time. Keys count as equal if 128 bits of their SHA-256 are, so nobody can construct a
// key that deletes another.
//
//   count u32 | salt u32 | slots of: hash 16 | f64: 2 × (last offset + 1) + flag, or 0 in a free slot

import { sha256Into } from "../../lib/checksum.ts";

/** Memory of one slot. */
const KEY_SLOT_BYTES = 24;
const HEAD_BYTES = 8;
/** Probing gets slow in a fuller table. */
const LOAD = 3 / 4;

/** A view of the table in `memory`. `find` selects a key, and the other members refer to that key. */
export class KeyMap {
  readonly #words: Uint32Array;
  readonly #values: Float64Array;
  readonly #slots: number;
  readonly #hash = new Uint32Array(8);
  #slot = 0;

  constructor(memory: SharedArrayBuffer) {
    this.#words = new Uint32Array(memory);
    this.#values = new Float64Array(memory);
    this.#slots = (memory.byteLength - HEAD_BYTES) / KEY_SLOT_BYTES;
  }

  /** The size of a table for `keys` keys, or of the largest within `bytesMax`. */
  static bytesFor(keys: number, bytesMax: number): number {
    const slots = Math.min(Math.ceil(keys / LOAD), Math.floor(bytesMax / KEY_SLOT_BYTES));
    return HEAD_BYTES + KEY_SLOT_BYTES * Math.max(2, slots);
  }

  /** Empties the table. @param salt Keeps users from choosing keys that crowd into neighbouring slots. */
  clear(salt: number): void {
    this.#words.fill(0);
    this.#words[1] = salt | 1;
  }

  /** Selects a record key of a partition. */
  find(partitionKey: number, key: Uint8Array): void {
    const words = this.#words;
    const hash = this.#hash;
    sha256Into(key, hash);
    hash[0] = (hash[0] as number) ^ partitionKey;
    hash[1] = (hash[1] as number) ^ Math.floor(partitionKey / 2 ** 32);
    const mixed = Math.imul((hash[0] as number) ^ (hash[2] as number), words[1] as number) >>> 0;
    let slot = Math.floor((mixed / 2 ** 32) * this.#slots);
    for (; this.#values[3 * slot + 3] !== 0; slot = (slot + 1) % this.#slots) {
      const at = 6 * slot + 2;
      const isHalf = words[at] === hash[0] && words[at + 1] === hash[1];
      if (isHalf && words[at + 2] === hash[2] && words[at + 3] === hash[3]) break;
    }
    this.#slot = slot;
  }

  get #value(): number {
    return this.#values[3 * this.#slot + 3] as number;
  }

  /** The highest offset that was noted for the key; -1 if none was. */
  get lastOffset(): number {
    return Math.floor(this.#value / 2) - 1;
  }

  /** Whether any record of the key was noted with a flag. */
  get isFlagged(): boolean {
    return this.#value % 2 === 1;
  }

  /** Notes a record of the key. Returns false if the key is new and the table is full. */
  note(offset: number, isFlagged: boolean): boolean {
    const words = this.#words;
    if (this.#value === 0) {
      if ((words[0] as number) >= Math.floor(this.#slots * LOAD)) return false;
      words[0] = (words[0] as number) + 1;
      for (let i = 0; i < 4; i++) words[6 * this.#slot + 2 + i] = this.#hash[i] as number;
    }
    this.#values[3 * this.#slot + 3] =
      2 * (Math.max(offset, this.lastOffset) + 1) + Number(isFlagged || this.isFlagged);
    return true;
  }
}
