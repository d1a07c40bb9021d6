// The cache of index pages for all files of a log. A page enters it only with the right checksum. It is read with a blocking
// call, because a search in an index cannot wait; the kernel has nearly always cached it.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { FileError, type ReadableFiles } from "../disk.ts";
import { fileName } from "../format/files.ts";
import { INDEX_PAGE_BYTES, IndexFile } from "../format/index-file.ts";
import type { IndexSummary } from "../format/offset-index.ts";
import { LOG_TUNING } from "../tuning.ts";

/** The pages of one index by their number: in the cache, or `lost` if the file does not have them any more. */
type Pages = Map<number, DataView | "lost">;

interface Slot {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  pages: Pages;
  number: number;
}

/** Opens the indexes of one log. */
export class IndexPages {
  /** The most memory that the cache may take now. It always has room for one page. */
  bytesMax: () => number = () => LOG_TUNING.indexCacheBytes;
  /** Called when a page of the index with this sequence number cannot be read, or has changed. */
  onLost: (sequence: number) => void = () => undefined;
  readonly #files: ReadableFiles;
  /** A ring, in which the oldest page makes way. */
  readonly #slots: Slot[] = [];
  #next = 0;
  #isUsed = false;

  constructor(files: ReadableFiles) {
    this.#files = files;
  }

  get memoryBytes(): number {
    return this.#slots.length * INDEX_PAGE_BYTES;
  }

  open(summary: IndexSummary): IndexFile {
    const pages: Pages = new Map();
    return new IndexFile(summary, (number) => {
      this.#isUsed = true;
      const page = pages.get(number) ?? this.#load(summary, pages, number);
      return page === "lost" ? undefined : page;
    });
  }

  /** Empties the cache if no search has needed it since the last call, or its limit has fallen. */
  shrink(): void {
    if (!this.#isUsed || this.memoryBytes > Math.max(this.bytesMax(), INDEX_PAGE_BYTES))
      for (const { pages, number } of this.#slots.splice(0)) pages.delete(number);
    this.#isUsed = false;
  }

  #load(summary: IndexSummary, pages: Pages, number: number): DataView | "lost" {
    const slot = this.#freeSlot(pages);
    const isIntact = this.#read(summary, number, slot.bytes);
    slot.pages = pages;
    slot.number = isIntact ? number : -1;
    const page = isIntact ? slot.view : "lost";
    pages.set(number, page);
    if (!isIntact) this.onLost(summary.sequence);
    return page;
  }

  #freeSlot(pages: Pages): Slot {
    const slots = this.#slots;
    if (slots.length === 0 || this.memoryBytes + INDEX_PAGE_BYTES <= this.bytesMax()) {
      const bytes = new Uint8Array(INDEX_PAGE_BYTES);
      slots.push({ bytes, view: viewOf(bytes), pages, number: -1 });
      return slots.at(-1) as Slot;
    }
    const slot = slots[this.#next % slots.length] as Slot;
    this.#next = (this.#next + 1) % slots.length;
    slot.pages.delete(slot.number);
    return slot;
  }

  #read(summary: IndexSummary, number: number, memory: Uint8Array): boolean {
    const position = summary.pagesStart + number * INDEX_PAGE_BYTES;
    const page = memory.subarray(0, Math.max(0, summary.pagesEnd - position));
    try {
      const count = this.#files.read(fileName(summary.sequence, "index"), position, page);
      return count === page.length && crc32(page) === summary.pageChecksums[number];
    } catch (error) {
      if (error instanceof FileError) return false;
      throw error;
    }
  }
}
