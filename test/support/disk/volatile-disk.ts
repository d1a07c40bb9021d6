// A disk with a volatile write cache. Flushed writes survive a power cut. Of unflushed writes, any subset of sectors may
// survive, in any order.

import type { Prng } from "../prng.ts";

/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512;
/** Position of the second sector of the ext4 superblock. ext4 refuses to mount a torn superblock, so the disk never tears it. */
const SUPERBLOCK_HALF_AT = 1536;

/** Which unflushed writes survive a power cut. */
export const CUTS = ["nothing", "some sectors", "a torn beginning", "everything"] as const;
export type Cut = (typeof CUTS)[number];

/** A simulated disk with a volatile write cache. */
export class VolatileDisk {
  readonly bytes: number;
  /** Totals over all power cuts: the number of unflushed writes, and how many of their bytes were lost. */
  readonly lost = { writes: 0, bytes: 0 };
  flushes = 0;
  /** The disk content that reads return, including unflushed writes. */
  readonly #present: Uint8Array;
  /** The flushed disk content, which survives a power cut. */
  readonly #medium: Uint8Array;
  /** The disk's write cache: all writes since the last flush, in order. */
  #cached: { readonly position: number; readonly bytes: Uint8Array }[] = [];

  constructor(bytes: number) {
    this.bytes = bytes;
    this.#present = new Uint8Array(bytes);
    this.#medium = new Uint8Array(bytes);
  }

  /** Number of writes that a power cut may lose. */
  get cachedWrites(): number {
    return this.#cached.length;
  }

  /** Returns a view of the disk's content, not a copy: a later write changes the returned bytes. */
  read(position: number, count: number): Uint8Array {
    return this.#present.subarray(position, position + count);
  }

  write(position: number, bytes: Uint8Array): void {
    this.#present.set(bytes, position);
    this.#cached.push({ position, bytes: bytes.slice() });
  }

  /** Flushes the disk's write cache, which makes all earlier writes durable. */
  flush(): void {
    for (const { position, bytes } of this.#cached) this.#medium.set(bytes, position);
    this.#cached = [];
    this.flushes += 1;
  }

  /** Simulates a power cut: afterwards, reads return only the data that survived. */
  cut(kind: Cut, random: Prng): void {
    const cached = this.#cached;
    this.#cached = [];
    const whole = kind === "a torn beginning" ? random.below(cached.length + 1) : 0;
    let isKept = false;
    for (const [i, { position, bytes }] of cached.entries())
      for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
        const sector = bytes.subarray(at, at + SECTOR_BYTES);
        if (at === 0 || position + at !== SUPERBLOCK_HALF_AT)
          isKept = this.#isKept(kind, i - whole, random);
        if (isKept) this.#medium.set(sector, position + at);
        else this.lost.bytes += sector.length;
      }
    this.lost.writes += cached.length;
    for (const { position, bytes } of cached) {
      const there = this.#medium.subarray(position, position + bytes.length);
      this.#present.set(there, position);
    }
  }

  /**
   * Whether an unflushed sector survives a power cut.
   * @param behind Position of the sector's write relative to the torn write; negative: earlier.
   */
  #isKept(kind: Cut, behind: number, random: Prng): boolean {
    if (kind === "some sectors") return random.chance(0.5);
    if (kind === "a torn beginning") return behind < 0 || (behind === 0 && random.chance(0.5));
    return kind === "everything";
  }
}
