// The last offset of each record key, in a hash table of fixed size. Its memory is shared with the thread that runs the disk
// jobs, and only one job uses it at a time. Keys count as equal if 128 bits of their SHA-256 are, so nobody can construct a
// key that deletes another. The slots are divided into pages. A key's hash decides its page, which is the same in every table of
// that size and salt.
//
//   count u32 | salt u32 | slots of: hash 16 | f64: 2 × (last offset + 1) + flag, or 0 in a free slot

import { assert } from "../../../base/lib/assert.ts";
import { sha256Into } from "../../../base/lib/codecs/checksum.ts";

/** Memory of one slot. */
const KEY_SLOT_BYTES = 24;
const HEAD_BYTES = 8;
/** Probing gets slow in a fuller table. */
const LOAD = 3 / 4;
const PAGES_MAX = 1024;
/** Smaller pages would often be full long before the table is. */
const PAGE_SLOTS_MIN = 256;

/** A view of the table in `memory`. `find` selects a key, and the other members refer to that key. */
export class KeyMap {
  readonly pages: number;
  readonly #pageSlots: number;
  readonly #words: Uint32Array;
  readonly #values: Float64Array;
  readonly #slots: number;
  readonly #hash = new Uint32Array(8);
  /** -1: the key is not in its page, which is full. */
  #slot = 0;

  constructor(memory: ArrayBufferLike, pagesMax = PAGES_MAX) {
    this.#words = new Uint32Array(memory);
    this.#values = new Float64Array(memory);
    this.#slots = (memory.byteLength - HEAD_BYTES) / KEY_SLOT_BYTES;
    this.pages = Math.max(1, Math.min(pagesMax, Math.floor(this.#slots / PAGE_SLOTS_MIN)));
    this.#pageSlots = Math.floor(this.#slots / this.pages);
  }

  /** An empty table of one page, with room for the keys of so many bytes of pages. */
  static forPages(bytes: number, salt: number): KeyMap {
    const map = new KeyMap(new ArrayBuffer(KeyMap.bytesFor(bytes / KEY_SLOT_BYTES, Infinity)), 1);
    map.clear(salt);
    return map;
  }

  get pageBytes(): number {
    return this.#pageSlots * KEY_SLOT_BYTES;
  }

  /** The memory of a page. */
  page(page: number): Uint8Array {
    return new Uint8Array(this.#words.buffer, HEAD_BYTES + page * this.pageBytes, this.pageBytes);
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

  /** Selects a record key of a partition. @param bring Is called with the key's page before that is read. */
  find(partitionKey: number, key: Uint8Array, bring?: (page: number) => void): void {
    const hash = this.#hash;
    sha256Into(key, hash);
    hash[0] = (hash[0] as number) ^ partitionKey;
    hash[1] = (hash[1] as number) ^ Math.floor(partitionKey / 2 ** 32);
    this.#select(bring);
  }

  /** Notes the keys of another table's page, and gives each there what this table then has for it. */
  exchange(page: Uint8Array): void {
    const words = new Uint32Array(page.buffer, page.byteOffset, page.length / 4);
    const values = new Float64Array(page.buffer, page.byteOffset, page.length / 8);
    for (let slot = 0; 3 * slot < values.length; slot++) {
      const value = values[3 * slot + 2] as number;
      if (value === 0) continue;
      for (let i = 0; i < 4; i++) this.#hash[i] = words[6 * slot + i] as number;
      this.#select(undefined);
      assert(this.note(Math.floor(value / 2) - 1, value % 2 === 1), "The keys must fit");
      values[3 * slot + 2] = this.#value;
    }
  }

  #select(bring: ((page: number) => void) | undefined): void {
    const words = this.#words;
    const hash = this.#hash;
    const salt = words[1] as number;
    const pageSlots = this.#pageSlots;
    const mixed = Math.imul(Math.imul(hash[0] as number, salt) ^ (hash[2] as number), salt) >>> 0;
    const page = Math.floor((mixed / 2 ** 32) * this.pages);
    bring?.(page);
    // Other bits decide the slot, so that the keys of one page spread over a table that has only those.
    const spread = Math.imul((hash[3] as number) ^ mixed, salt) >>> 0;
    let place = Math.floor((spread / 2 ** 32) * pageSlots);
    for (let left = pageSlots; left > 0; left--, place = place + 1 === pageSlots ? 0 : place + 1) {
      this.#slot = page * pageSlots + place;
      if (this.#value === 0) return;
      const at = 6 * this.#slot + 2;
      const isHalf = words[at] === hash[0] && words[at + 1] === hash[1];
      if (isHalf && words[at + 2] === hash[2] && words[at + 3] === hash[3]) return;
    }
    this.#slot = -1;
  }

  get #value(): number {
    return this.#slot < 0 ? 0 : (this.#values[3 * this.#slot + 3] as number);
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
      if (this.#slot < 0 || (words[0] as number) >= Math.floor(this.#slots * LOAD)) return false;
      words[0] = (words[0] as number) + 1;
      for (let i = 0; i < 4; i++) words[6 * this.#slot + 2 + i] = this.#hash[i] as number;
    }
    this.#values[3 * this.#slot + 3] =
      2 * (Math.max(offset, this.lastOffset) + 1) + Number(isFlagged || this.isFlagged);
    return true;
  }
}
