// The calls of libc that map files, read-only. `Bun.mmap` maps for writing, and unmaps only when the collector gets to it.

import { FFIType, type Pointer, ptr } from "bun:ffi";
import { openLibc } from "./ffi-libc.ts";

const SYMBOLS = {
  mmap: { args: ["ptr", "u64", "i32", "i32", "i32", "i64"], returns: FFIType.i64_fast },
  munmap: { args: ["ptr", "u64"], returns: "i32" },
  madvise: { args: ["ptr", "u64", "i32"], returns: "i32" },
  mincore: { args: ["ptr", "u64", "ptr"], returns: "i32" },
  memcpy: { args: ["ptr", "ptr", "u64"], returns: "void" },
  lseek: { args: ["i32", "i64", "i32"], returns: FFIType.i64_fast },
  fcntl: { args: ["i32", "i32", "i32"], returns: "i32" },
  getpagesize: { args: [], returns: "i32" },
} as const;

// The same on x64 and arm64.
const PROT_READ = 1;
const MAP_SHARED = 1;
const MAP_PRIVATE_ANONYMOUS = 0x22;
const MAP_FAILED = -1;
const MADV_RANDOM = 1;
const SEEK_END = 2;
const F_SETFL = 4;
const O_NOATIME = 0o100_0000;

/** Maps files and copies from them. Mapped memory is known only by its address, so no view of it can outlive its mapping. */
export class Mapper {
  readonly #libc = openLibc(SYMBOLS);
  readonly #pageBytes = this.#libc.getpagesize();
  /** One byte for each page, as `mincore` fills it. */
  readonly #pages = new Uint8Array(new ArrayBuffer(4096));

  /** False in a sandbox such as gVisor, which reports every page as resident. */
  knowsResidence(): boolean {
    const bytes = this.#pageBytes;
    const untouched = Number(this.#libc.mmap(null, bytes, PROT_READ, MAP_PRIVATE_ANONYMOUS, -1, 0));
    if (untouched === MAP_FAILED) return false;
    const isClaimed = this.isResident(untouched, bytes);
    this.unmap(untouched, bytes);
    return !isClaimed;
  }

  /** The size of an open file; negative after an error. */
  sizeOf(descriptor: number): number {
    return Number(this.#libc.lseek(descriptor, 0, SEEK_END));
  }

  /** Maps a range, which may go beyond the file's end. Returns its address; undefined if the kernel refuses. */
  map(descriptor: number, position: number, bytes: number): number | undefined {
    const libc = this.#libc;
    // Both a new access time and reading ahead could make this thread wait for the disk.
    libc.fcntl(descriptor, F_SETFL, O_NOATIME);
    const address = Number(libc.mmap(null, bytes, PROT_READ, MAP_SHARED, descriptor, position));
    if (address === MAP_FAILED) return undefined;
    libc.madvise(address as Pointer, bytes, MADV_RANDOM);
    return address;
  }

  unmap(address: number, bytes: number): void {
    this.#libc.munmap(address as Pointer, bytes);
  }

  /** Whether all of a mapped range is in the page cache. */
  isResident(address: number, bytes: number): boolean {
    const skipped = address % this.#pageBytes;
    const count = Math.ceil((skipped + bytes) / this.#pageBytes);
    if (count > this.#pages.length) return false;
    const start = (address - skipped) as Pointer;
    if (this.#libc.mincore(start, skipped + bytes, ptr(this.#pages)) !== 0) return false;
    for (let page = 0; page < count; page++)
      if (((this.#pages[page] as number) & 1) === 0) return false;
    return true;
  }

  /** The caller must know that the range is resident, and that `into` has room for it. */
  copy(address: number, into: Uint8Array, bytes: number): void {
    this.#libc.memcpy(into, address as Pointer, bytes);
  }
}
