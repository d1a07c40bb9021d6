// The key maps of a pass that needs more than one, in a temporary file. Each map has the keys of one window of records. After
// they are merged, each has the last offsets of its keys in all windows, so a record is judged by its own window's map alone.
//
//   for each window, for each page of its map: checksum u32 | zero u32 | slots

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { FileError, type Files, type ReadableFiles } from "../disk.ts";
import type { SpillJob } from "../jobs.ts";
import { KeyMap } from "./key-map.ts";

/** A start removes the file, as it does all with this ending. */
export const SPILL_FILE = "keys.tmp";

const HEAD_BYTES = 8;

/** The file as one pass uses it. */
export class KeySpill {
  readonly #map: KeyMap;
  readonly #salt: number;
  /** Bytes of a page in the file. */
  readonly #stride: number;

  constructor(map: SharedArrayBuffer, salt: number) {
    this.#map = new KeyMap(map);
    this.#salt = salt;
    this.#stride = HEAD_BYTES + this.#map.pageBytes;
  }

  /** Writes pages of the map as those of the job's last window. */
  write(files: Files, { windows, from, to }: SpillJob): void {
    if (windows === 1 && from === 0) {
      files.remove(SPILL_FILE);
      files.create(SPILL_FILE);
    }
    const bytes = new Uint8Array((to - from) * this.#stride);
    for (let page = from; page < to; page++)
      this.#slotsIn(bytes, page - from).set(this.#map.page(page));
    this.#write(files, windows - 1, from, bytes);
    // Unwritten data would delay an fsync of the log.
    files.sync(SPILL_FILE);
  }

  /** Gives the keys in some pages of each window what the later windows have for them. */
  merge(files: Files, { windows, from, to }: SpillJob): void {
    const later = KeyMap.forPages(windows * (to - from) * this.#map.pageBytes, this.#salt);
    const bytes = new Uint8Array((to - from) * this.#stride);
    for (let window = windows - 1; window >= 0; window--) {
      this.#read(files, window, from, bytes);
      for (let i = 0; i < to - from; i++) later.exchange(this.#slotsIn(bytes, i));
      if (window < windows - 1) this.#write(files, window, from, bytes);
    }
    files.sync(SPILL_FILE);
  }

  /** Replaces a page of the map by that of a window. */
  load(files: ReadableFiles, window: number, page: number): void {
    const bytes = new Uint8Array(this.#stride);
    this.#read(files, window, page, bytes);
    this.#map.page(page).set(this.#slotsIn(bytes, 0));
  }

  #slotsIn(bytes: Uint8Array, i: number): Uint8Array {
    return bytes.subarray(i * this.#stride + HEAD_BYTES, (i + 1) * this.#stride);
  }

  /** Covers the pass and the place too: a wrong offset would remove a live record. */
  #checksum(bytes: Uint8Array, first: number, i: number): number {
    return crc32(this.#slotsIn(bytes, i), (this.#salt + first + i) >>> 0);
  }

  #write(files: Files, window: number, page: number, bytes: Uint8Array): void {
    const first = window * this.#map.pages + page;
    for (let i = 0; i * this.#stride < bytes.length; i++)
      viewOf(bytes).setUint32(i * this.#stride, this.#checksum(bytes, first, i), true);
    files.write(SPILL_FILE, first * this.#stride, bytes);
  }

  #read(files: ReadableFiles, window: number, page: number, into: Uint8Array): void {
    const first = window * this.#map.pages + page;
    let isWhole = files.read(SPILL_FILE, first * this.#stride, into) === into.length;
    for (let i = 0; isWhole && i * this.#stride < into.length; i++)
      isWhole = viewOf(into).getUint32(i * this.#stride, true) === this.#checksum(into, first, i);
    // `damaged` would blame a file of the log. This error only ends the pass.
    if (!isWhole) throw new FileError("not_found", `${SPILL_FILE} has lost keys`);
  }
}
