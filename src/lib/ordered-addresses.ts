// A sorted list of addresses, which are numbers whose items the owner knows. It consists of blocks of numbers, without an
// object per key. A binary search finds the block, and then the place in it. A full block is split in two.

import { assert } from "./assert.ts";

interface Block {
  /** The array grows on demand, because most lists are short: a typical namespace has few keys. */
  addresses: Float64Array;
  count: number;
}

/** Compares the item at an address with the search key: negative when the item sorts first, 0 when they are equal. */
export type Compare = (address: number) => number;

/** A sorted list of addresses. The owner compares their items, of which no two may be equal. */
export class OrderedAddresses {
  readonly #blockAddressesMax: number;
  readonly #memory: { bytes: number };
  #blocks: Block[] = [];
  #size = 0;
  /** Where the last search ended: the block, and the position in it. */
  #block = 0;
  #place = 0;

  /**
   * @param blockAddressesMax Addresses in one block, at most; at least 2.
   * @param memory Counter for the bytes that all lists of an owner take.
   */
  constructor(blockAddressesMax: number, memory: { bytes: number }) {
    this.#blockAddressesMax = blockAddressesMax;
    this.#memory = memory;
  }

  /** Number of addresses in the list. */
  get size(): number {
    return this.#size;
  }

  /** The address for which `compare` returns 0; -1 when there is none. */
  find(compare: Compare): number {
    this.#seek(compare);
    const address = this.#here();
    return address >= 0 && compare(address) === 0 ? address : -1;
  }

  /**
   * The addresses in order, from the first whose item does not come before the wanted one. The list must not change meanwhile.
   */
  *from(compare: Compare): Iterable<number> {
    this.#seek(compare);
    let place = this.#place;
    for (let i = this.#block; i < this.#blocks.length; i++) {
      const block = this.#blocks[i] as Block;
      for (; place < block.count; place++) yield block.addresses[place] as number;
      place = 0;
    }
  }

  /** All addresses, in order. */
  all(): Iterable<number> {
    return this.from(() => 1);
  }

  /** Yields all addresses in order and subtracts the list's memory from the counter. The list must not be used afterwards. */
  *drain(): Iterable<number> {
    for (const { addresses, count } of this.#blocks) {
      for (let i = 0; i < count; i++) yield addresses[i] as number;
      this.#memory.bytes -= addresses.byteLength;
    }
  }

  /** Adds an address at the position where the last `find` has searched for it without finding it. */
  insert(address: number): void {
    this.#size += 1;
    let block = this.#blocks[this.#block];
    if (block === undefined) {
      block = this.#append(this.#blocks.length);
    } else if (block.count === this.#blockAddressesMax) {
      const isAtEnd = this.#place === block.count;
      if (isAtEnd) {
        // Start a new block instead of splitting, so that keys inserted in ascending order fill whole blocks.
        block = this.#append(this.#block + 1);
        this.#place = 0;
      } else block = this.#split(block);
    }
    if (block.count === block.addresses.length) this.#resize(block, 2 * block.count);
    block.addresses.copyWithin(this.#place + 1, this.#place, block.count);
    block.addresses[this.#place] = address;
    block.count += 1;
  }

  /** Replaces the address that the last `find` has returned. */
  replace(address: number, by: number): void {
    assert(this.#here() === address, "Only the address that was just found may be replaced");
    const block = this.#blocks[this.#block] as Block;
    block.addresses[this.#place] = by;
  }

  /** Removes the address that the last `find` has returned. */
  remove(address: number): void {
    assert(this.#here() === address, "Only the address that was just found may be removed");
    const block = this.#blocks[this.#block] as Block;
    block.addresses.copyWithin(this.#place, this.#place + 1, block.count);
    block.count -= 1;
    this.#size -= 1;
    if (block.count === 0) this.#dropBlock(this.#block);
    else this.#join(block);
  }

  /** Merges a block with the next one, if both together fill at most half a block. */
  #join(block: Block): void {
    const next = this.#blocks[this.#block + 1];
    if (next === undefined || 2 * (block.count + next.count) > this.#blockAddressesMax) return;
    const count = block.count + next.count;
    if (count > block.addresses.length) this.#resize(block, count);
    block.addresses.set(next.addresses.subarray(0, next.count), block.count);
    block.count = count;
    this.#dropBlock(this.#block + 1);
  }

  #dropBlock(at: number): void {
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

  /** Moves to the first address whose item does not come before the wanted one, or after the last address of its block. */
  #seek(compare: Compare): void {
    let low = 0;
    let high = this.#blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compare((this.#blocks[middle] as Block).addresses[0] as number) <= 0) low = middle + 1;
      else high = middle;
    }
    this.#block = Math.max(0, low - 1);
    const block = this.#blocks[this.#block];
    this.#place = block === undefined ? 0 : placeIn(block, compare);
  }

  #append(at: number): Block {
    // A list's first block starts small. Later blocks get the full capacity at once, since they are likely to fill up.
    const capacity = this.#blocks.length === 0 ? 2 : this.#blockAddressesMax;
    const block = { addresses: new Float64Array(capacity), count: 0 };
    this.#memory.bytes += block.addresses.byteLength;
    this.#blocks.splice(at, 0, block);
    this.#block = at;
    return block;
  }

  /** Splits a full block. Returns the half that contains the current position. */
  #split(block: Block): Block {
    const half = this.#blockAddressesMax >>> 1;
    const at = this.#block;
    const upper = this.#append(at + 1);
    upper.addresses.set(block.addresses.subarray(half));
    upper.count = this.#blockAddressesMax - half;
    block.count = half;
    if (this.#place > half) {
      this.#place -= half;
      return upper;
    }
    this.#block = at;
    return block;
  }
}

function placeIn(block: Block, compare: Compare): number {
  let low = 0;
  let high = block.count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compare(block.addresses[middle] as number) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
