// A simulated file: what readers see, what is durable, and what a crash may keep or lose. A crash decides separately for
// each sector of an unsynced write.

import type { Prng } from "../prng.ts";

/** Which unsynced changes survive a crash: all, none, or a random part. */
export type Survival = "all" | "none" | "some";

const ZEROS = new Uint8Array(64 << 10);

function areZeros(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at += ZEROS.length) {
    const part = bytes.subarray(at, at + ZEROS.length);
    if (Buffer.compare(part, ZEROS.subarray(0, part.length)) !== 0) return false;
  }
  return true;
}

/** A file on a simulated disk. */
export class SimFile {
  readonly #sectorBytes: number;
  /** The file content that readers see, including unsynced writes; zeros after `#size`. */
  #content = new Uint8Array(0);
  /** Position from which the file contains only zeros, which need not be copied. */
  #zerosFrom = 0;
  #size = 0;
  #durableSize = 0;
  /** Earlier contents of each sector that changed since the last sync, oldest first. */
  readonly #earlier = new Map<number, Uint8Array[]>();
  /** Durable contents of sectors after a failed sync. Readers see the new bytes, but no later sync makes them durable. */
  readonly #lost = new Map<number, Uint8Array>();

  /** Sectors of the simulated file that are unreadable until they are written again. */
  readonly #unreadable = new Set<number>();

  constructor(sectorBytes: number) {
    this.#sectorBytes = sectorBytes;
  }

  get size(): number {
    return this.#size;
  }

  /** Copies the simulated file with the content that readers see. All of that content is durable in the copy. */
  copy(): SimFile {
    const copy = new SimFile(this.#sectorBytes);
    copy.write(0, this.#content.subarray(0, this.#size));
    copy.sync();
    return copy;
  }

  read(position: number, into: Uint8Array, length: number): number {
    const end = Math.min(this.#size, position + length);
    if (end <= position) return 0;
    into.set(this.#content.subarray(position, end));
    return end - position;
  }

  /** Simulates a bad sector: makes the sector that contains `position` unreadable. */
  breakSector(position: number): void {
    this.#unreadable.add(Math.floor(position / this.#sectorBytes));
  }

  /** Whether all sectors in a byte range of the simulated file are readable. */
  isReadable(position: number, length: number): boolean {
    const last = Math.floor((position + length - 1) / this.#sectorBytes);
    for (const sector of this.#unreadable)
      if (sector >= Math.floor(position / this.#sectorBytes) && sector <= last) return false;
    return true;
  }

  write(position: number, bytes: Uint8Array): void {
    const end = position + bytes.length;
    this.#reserve(end);
    this.#remember(position, end);
    if (position < this.#zerosFrom || !areZeros(bytes)) {
      this.#content.set(bytes, position);
      this.#zerosFrom = Math.max(this.#zerosFrom, end);
    }
    this.#size = Math.max(this.#size, end);
  }

  truncate(bytes: number): void {
    if (bytes < this.#size) {
      this.#remember(bytes, this.#size);
      this.#content.fill(0, bytes);
    }
    this.#reserve(bytes);
    this.#size = bytes;
  }

  sync(): void {
    this.#earlier.clear();
    this.#durableSize = this.#size;
  }

  /** Simulates a failed sync: some sectors become durable, and no later sync writes the others. */
  failSync(prng: Prng): void {
    for (const [sector, versions] of this.#earlier) {
      const [medium] = versions;
      if (medium !== undefined && prng.chance(0.5)) this.#lost.set(sector, medium);
    }
    this.#earlier.clear();
  }

  /** Simulates a power failure: decides which unsynced changes survive. */
  crash(prng: Prng, survival: Survival): void {
    const keeps = (): boolean => survival === "all" || (survival === "some" && prng.chance(0.5));
    for (const [sector, versions] of this.#earlier) {
      if (keeps()) continue;
      // The kernel may have written any version of a sector since the last sync.
      const version = versions[survival === "none" ? 0 : prng.below(versions.length)];
      if (version !== undefined) this.#content.set(version, sector * this.#sectorBytes);
    }
    for (const [sector, medium] of this.#lost) {
      this.#content.set(medium, sector * this.#sectorBytes);
    }
    this.#earlier.clear();
    this.#lost.clear();
    if (!keeps()) this.#size = this.#durableSize;
    this.#reserve(this.#size);
    this.#content.fill(0, this.#size);
    this.#durableSize = this.#size;
  }

  /** Simulates corruption: flips a bit of the file, both for readers and in the durable content. */
  flipBit(position: number): void {
    this.#content[position] = (this.#content[position] ?? 0) ^ 1;
    this.#zerosFrom = Math.max(this.#zerosFrom, position + 1);
  }

  /** Whether the current value of the file's byte at `position` is durable. */
  isSynced(position: number): boolean {
    const sector = Math.floor(position / this.#sectorBytes);
    const isClean = !this.#earlier.has(sector) && !this.#lost.has(sector);
    return isClean && position < Math.min(this.#size, this.#durableSize);
  }

  #remember(start: number, end: number): void {
    const last = Math.ceil(end / this.#sectorBytes);
    for (let sector = Math.floor(start / this.#sectorBytes); sector < last; sector += 1) {
      this.#unreadable.delete(sector);
      const at = sector * this.#sectorBytes;
      const seen =
        at >= this.#zerosFrom
          ? ZEROS.subarray(0, this.#sectorBytes)
          : this.#content.slice(at, at + this.#sectorBytes);
      const lost = this.#lost.get(sector);
      this.#lost.delete(sector);
      const versions = this.#earlier.get(sector);
      if (versions === undefined) this.#earlier.set(sector, [lost ?? seen]);
      else versions.push(seen);
    }
  }

  #reserve(bytes: number): void {
    if (bytes <= this.#content.length) return;
    const doubled = Math.max(bytes, this.#content.length * 2);
    const sectors = Math.ceil(doubled / this.#sectorBytes);
    const grown = new Uint8Array(sectors * this.#sectorBytes);
    grown.set(this.#content.subarray(0, this.#zerosFrom));
    this.#content = grown;
  }
}
