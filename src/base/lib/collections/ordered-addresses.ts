// A sorted list of addresses: numbers by which the caller finds its items, such as keys. The list consists of blocks of
// numbers, without an object per item. A binary search finds the block, and then the position in it. A full block is split
// in two. Any two neighbours together fill more than half a block, so an address takes at most 32 bytes in any order of changes.

import { assert } from "../assert.ts";

interface Block {
  /** The addresses in one block of a sorted list. The array grows on demand, because a typical key-value namespace has few keys. */
  addresses: Float64Array;
  count: number;
}

/** Compares the item at an address with the search key: negative when the item sorts first, 0 when they are equal. */
export type Compare = (address: number) => number;

/** A list of item addresses, sorted by their items. The caller compares the items, of which no two may be equal. */
export class OrderedAddresses {
  readonly #blockAddressesMax: number;
  readonly #memory: { bytes: number };
  #blocks: Block[] = [];
  /** The first address of each block. A search that read them from the blocks would miss the processor's cache at each step. */
  readonly #firsts: number[] = [];
  #size = 0;
  /** Where the last search in the sorted list ended: the block, and the position in that block. */
  #block = 0;
  #place = 0;

  /**
   * @param blockAddressesMax Maximum number of addresses in one block of the sorted list; at least 2.
   * @param memory Counter for the bytes that all of the caller's lists take together.
   */
  constructor(blockAddressesMax: number, memory: { bytes: number }) {
    this.#blockAddressesMax = blockAddressesMax;
    this.#memory = memory;
  }

  /** Number of addresses in the sorted list. */
  get size(): number {
    return this.#size;
  }

  /**
   * Searches the sorted list for the address for which `compare` returns 0; -1 when there is none. It is quick if the item is
   * at or shortly after the place where the last search ended.
   */
  find(compare: Compare): number {
    if (!this.#advance(compare)) this.#seek(compare);
    const address = this.#here();
    return address >= 0 && compare(address) === 0 ? address : -1;
  }

  /** Yields the addresses in sort order, from the first item that is not below the search key. The list must not change meanwhile. */
  *from(compare: Compare): Iterable<number> {
    this.#seek(compare);
    let place = this.#place;
    for (let i = this.#block; i < this.#blocks.length; i++) {
      const block = this.#blocks[i] as Block;
      for (; place < block.count; place++) yield block.addresses[place] as number;
      place = 0;
    }
  }

  /** All addresses of the list, in the sort order of their items. */
  all(): Iterable<number> {
    return this.from(() => 1);
  }

  /** Yields all addresses in sort order, and subtracts the list's bytes from the memory counter. The list must not be used afterwards. */
  *drain(): Iterable<number> {
    for (const { addresses, count } of this.#blocks) {
      for (let i = 0; i < count; i++) yield addresses[i] as number;
      this.#memory.bytes -= addresses.byteLength;
    }
  }

  /** Inserts an address into the sorted list, at the position where the last, unsuccessful `find` ended. */
  insert(address: number): void {
    this.#size += 1;
    let block = this.#blocks[this.#block];
    if (block === undefined) {
      block = this.#append(this.#blocks.length);
    } else if (block.count === this.#blockAddressesMax) {
      const isAtEnd = this.#place === block.count && this.#block === this.#blocks.length - 1;
      if (isAtEnd) {
        // Start a new block instead of splitting, so that keys inserted in ascending order fill whole blocks.
        block = this.#append(this.#block + 1);
        this.#place = 0;
      } else block = this.#split(block);
    }
    if (block.count === block.addresses.length) this.#resize(block, 2 * block.count);
    if (this.#place < block.count)
      block.addresses.copyWithin(this.#place + 1, this.#place, block.count);
    block.addresses[this.#place] = address;
    block.count += 1;
    this.#noteFirst(this.#block);
  }

  /** Replaces a memory address in the sorted address list. The preceding call of `find` must have returned that address. */
  replace(address: number, by: number): void {
    assert(this.#here() === address, "Only the address that was just found may be replaced");
    const block = this.#blocks[this.#block] as Block;
    block.addresses[this.#place] = by;
    this.#noteFirst(this.#block);
  }

  /** Removes the address that the last `find` has returned from the sorted list. */
  remove(address: number): void {
    assert(this.#here() === address, "Only the address that was just found may be removed");
    const block = this.#blocks[this.#block] as Block;
    block.addresses.copyWithin(this.#place, this.#place + 1, block.count);
    block.count -= 1;
    this.#size -= 1;
    this.#noteFirst(this.#block);
    if (block.count === 0) this.#dropBlock(this.#block);
    else if (!this.#join(this.#block)) this.#join(this.#block - 1);
    // The only block has no neighbour to join, so it shrinks.
    const only = this.#blocks.length === 1 ? this.#blocks[0] : undefined;
    if (only !== undefined && 4 * only.count < only.addresses.length)
      this.#resize(only, 2 * only.count);
  }

  /** Merges the block at `at` with the next one, if both together fill at most half a block. Returns whether it did. */
  #join(at: number): boolean {
    const block = this.#blocks[at];
    const next = this.#blocks[at + 1];
    if (block === undefined || next === undefined) return false;
    const count = block.count + next.count;
    if (2 * count > this.#blockAddressesMax) return false;
    if (count > block.addresses.length) this.#resize(block, count);
    block.addresses.set(next.addresses.subarray(0, next.count), block.count);
    block.count = count;
    this.#dropBlock(at + 1);
    return true;
  }

  #noteFirst(at: number): void {
    this.#firsts[at] = (this.#blocks[at] as Block).addresses[0] as number;
  }

  #dropBlock(at: number): void {
    this.#firsts.splice(at, 1);
    const [dropped] = this.#blocks.splice(at, 1);
    this.#memory.bytes -= dropped?.addresses.byteLength ?? 0;
  }

  #resize(block: Block, capacity: number): void {
    const addresses = new Float64Array(Math.min(capacity, this.#blockAddressesMax));
    addresses.set(block.addresses.subarray(0, block.count));
    this.#memory.bytes += addresses.byteLength - block.addresses.byteLength;
    block.addresses = addresses;
  }

  #here(): number {
    const block = this.#blocks[this.#block];
    return block === undefined || this.#place >= block.count
      ? -1
      : (block.addresses[this.#place] as number);
  }

  /** Moves the sorted list's cursor to the first item not below the search key, or to the end of the searched block if the block has no such item. */
  #seek(compare: Compare): void {
    let low = 0;
    let high = this.#blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compare(this.#firsts[middle] as number) <= 0) low = middle + 1;
      else high = middle;
    }
    this.#block = Math.max(0, low - 1);
    const block = this.#blocks[this.#block];
    this.#place = block === undefined ? 0 : placeIn(block, compare, 0, block.count);
  }

  /** Moves the cursor as `#seek` does, in steps that double. Returns false unless the search key is in the rest of the cursor's block. */
  #advance(compare: Compare): boolean {
    const block = this.#blocks[this.#block];
    if (block === undefined) return false;
    const { addresses, count } = block;
    let below = Math.min(this.#place, count - 1);
    const order = compare(addresses[below] as number);
    this.#place = below;
    if (order >= 0) return order === 0;
    const next = this.#firsts[this.#block + 1];
    if (next !== undefined && compare(next) <= 0) return false;
    let step = 1;
    for (; below + step < count && compare(addresses[below + step] as number) < 0; step *= 2)
      below += step;
    this.#place = placeIn(block, compare, below + 1, Math.min(below + step, count));
    return true;
  }

  #append(at: number): Block {
    // A sorted list's first block starts small. Later blocks get the full capacity at once, since they are likely to fill up.
    const capacity = this.#blocks.length === 0 ? 2 : this.#blockAddressesMax;
    const block = { addresses: new Float64Array(capacity), count: 0 };
    this.#memory.bytes += block.addresses.byteLength;
    this.#blocks.splice(at, 0, block);
    this.#firsts.splice(at, 0, 0);
    this.#block = at;
    return block;
  }

  /** Splits a full block of the sorted list. Returns the half that contains the current position. */
  #split(block: Block): Block {
    const half = this.#blockAddressesMax >>> 1;
    const at = this.#block;
    const upper = this.#append(at + 1);
    upper.addresses.set(block.addresses.subarray(half));
    upper.count = this.#blockAddressesMax - half;
    block.count = half;
    this.#noteFirst(at + 1);
    if (this.#place > half) {
      this.#place -= half;
      return upper;
    }
    this.#block = at;
    return block;
  }
}

/** The first position in `[from, to)` whose item is not below the search key; `to` if there is none. */
function placeIn(block: Block, compare: Compare, from: number, to: number): number {
  let low = from;
  let high = to;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compare(block.addresses[middle] as number) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
