// An open-addressing hash table from 32-bit hashes to addresses, in typed arrays. It has no object per key, so a million keys
// do not slow down garbage collection. It is resized a few slots per change, so that no single change is slow. The owner keeps
// the keys and compares them: `first` and `next` return the addresses whose hash is equal.

import { assert } from "../assert.ts";

// The hash table stores each address plus one, so that fresh memory, which the kernel fills with zeros, is an empty table.
const EMPTY = 0;
const REMOVED = -1;
const SLOTS_MIN = 64;
/** Slots rehashed per insertion while the hash table is resized. The table doubles, so rehashing ends long before it is full again. */
const MOVED_PER_INSERT = 16;
/** A table is halved when an eighth of it is in use. At this pace, that ends before the next halving is due. */
const MOVED_PER_REMOVAL = 32;
/** Smaller tables stay, because some fill and drain with every log entry. */
const SHRINKING_SLOTS_MIN = 32_768;

interface Slots {
  readonly hashes: Uint32Array;
  readonly addresses: Float64Array | Int32Array;
  readonly mask: number;
}

const newSlots = (count: number, grain: number): Slots => ({
  hashes: new Uint32Array(count),
  addresses: grain === 1 ? new Float64Array(count) : new Int32Array(count),
  mask: count - 1,
});

/** A hash table from hashes to addresses: non-negative numbers by which the caller finds its items. Insert each address only once. */
export class AddressTable {
  readonly #grain: number;
  #slots: Slots;
  /** During a resize, the old hash table, which is being rehashed into `#slots`. Slots before `#moved` are done. */
  #old: Slots | undefined;
  #moved = 0;
  /** Number of hash table slots that are not empty, tombstones included. */
  #used = 0;
  #size = 0;
  #probeSlots: Slots;
  #probeAt = 0;
  #probeHash = 0;

  /** @param grain Above 1, it divides all addresses into numbers below 2^31, which take half the memory. */
  constructor(grain = 1) {
    this.#grain = grain;
    this.#slots = newSlots(SLOTS_MIN, grain);
    this.#probeSlots = this.#slots;
  }

  /** Number of addresses in the hash table. */
  get size(): number {
    return this.#size;
  }

  /** Bytes of memory that the hash table takes. */
  get bytes(): number {
    const slots = this.#slots.addresses.length + (this.#old?.addresses.length ?? 0);
    return slots * (this.#slots.addresses.BYTES_PER_ELEMENT + Uint32Array.BYTES_PER_ELEMENT);
  }

  /** Starts a hash table lookup: returns the first address that is stored under `hash`, or -1. */
  first(hash: number): number {
    this.#probeHash = hash;
    this.#probeSlots = this.#slots;
    this.#probeAt = hash & this.#slots.mask;
    return this.#probe();
  }

  /** Continues the lookup that `first` began: returns the next address with that hash, or -1. The table must not have changed since. */
  next(): number {
    this.#probeAt = (this.#probeAt + 1) & this.#probeSlots.mask;
    return this.#probe();
  }

  #probe(): number {
    for (;;) {
      const { hashes, addresses, mask } = this.#probeSlots;
      for (let at = this.#probeAt; ; at = (at + 1) & mask) {
        const address = addresses[at] as number;
        if (address === EMPTY) break;
        if (address !== REMOVED && hashes[at] === this.#probeHash) {
          this.#probeAt = at;
          return (address - 1) * this.#grain;
        }
      }
      if (this.#old === undefined || this.#probeSlots === this.#old) return -1;
      this.#probeSlots = this.#old;
      this.#probeAt = this.#probeHash & this.#old.mask;
    }
  }

  /** Adds an item's address to the hash table under `hash`. */
  insert(hash: number, address: number): void {
    assert(address >= 0, "An address must not be negative");
    if (this.#old !== undefined) this.#move(MOVED_PER_INSERT);
    else if (this.#used * 4 >= this.#slots.addresses.length * 3) this.#grow();
    this.#place(this.#slots, hash, address / this.#grain);
    this.#size += 1;
  }

  /** Removes an item's address, which is stored under `hash`, from the hash table. */
  remove(hash: number, address: number): void {
    const isHere = take(this.#slots, hash, address / this.#grain);
    const isThere = this.#old !== undefined && take(this.#old, hash, address / this.#grain);
    assert(isHere || isThere, "Only an inserted address may be removed");
    this.#size -= 1;
    const { length } = this.#slots.addresses;
    if (this.#old !== undefined) this.#move(MOVED_PER_REMOVAL);
    else if (length >= SHRINKING_SLOTS_MIN && this.#size * 8 < length) this.#resize(length / 2);
  }

  /** Removes all addresses, and keeps the memory. */
  clear(): void {
    this.#slots.addresses.fill(EMPTY);
    [this.#old, this.#used, this.#size] = [undefined, 0, 0];
  }

  #place(slots: Slots, hash: number, address: number): void {
    let at = hash & slots.mask;
    while ((slots.addresses[at] as number) > EMPTY) at = (at + 1) & slots.mask;
    if (slots.addresses[at] === EMPTY) this.#used += 1;
    slots.hashes[at] = hash;
    slots.addresses[at] = address + 1;
    assert(slots.addresses[at] === address + 1, "An address must fit its slot");
  }

  #grow(): void {
    // When most used slots are tombstones, rehashing into a table of the same size is enough.
    const isCrowded = this.#size * 2 > this.#slots.addresses.length;
    this.#resize(this.#slots.addresses.length * (isCrowded ? 2 : 1));
  }

  #resize(count: number): void {
    this.#old = this.#slots;
    this.#moved = 0;
    this.#slots = newSlots(count, this.#grain);
    this.#used = 0;
    this.#move(MOVED_PER_INSERT);
  }

  #move(count: number): void {
    const old = this.#old;
    if (old === undefined) return;
    const end = Math.min(old.addresses.length, this.#moved + count);
    for (; this.#moved < end; this.#moved++) {
      const address = old.addresses[this.#moved] as number;
      if (address <= EMPTY) continue;
      // Leave a tombstone instead of an empty slot: lookups must probe past this slot.
      old.addresses[this.#moved] = REMOVED;
      this.#place(this.#slots, old.hashes[this.#moved] as number, address - 1);
    }
    if (this.#moved < old.addresses.length) return;
    this.#old = undefined;
    this.#probeSlots = this.#slots;
  }
}

function take(slots: Slots, hash: number, address: number): boolean {
  for (let at = hash & slots.mask; ; at = (at + 1) & slots.mask) {
    const found = slots.addresses[at] as number;
    if (found === EMPTY) return false;
    if (found === address + 1) {
      slots.addresses[at] = REMOVED;
      return true;
    }
  }
}
