// A slab allocator for tables of many small items. Slots of a few size classes lie in pages, so that a million slots take
// a few hundred arrays, and no object each. A released slot is reused for the next item of its size. When 1/32 of the
// slots of a size class are free, the allocator tells its caller which slots to move, so that whole pages can be freed.
// Size classes grow by about an eighth: 48, 56, 64, 72, …, 128, 144, 160, … An item too large for a shared page has its own page.

import { assert } from "../assert.ts";
import { viewOf } from "../codecs/bytes.ts";

/** The page size of a slot allocator, and the largest slot that may share a page. */
export interface ArenaTuning {
  /** Size in bytes of one page of the slot allocator. Slots of one size class share a page. */
  readonly pageBytes: number;
  /** The allocator gives slots of more bytes than this a page of their own. At most `pageBytes`. */
  readonly sharedSlotBytesMax: number;
}

/** The smallest slot size: the fixed-size header of a stored key, plus 16 bytes. */
const SLOT_BYTES_MIN = 48;
const OWN_PAGE_GRAIN = 4096;
/** A slot's address is its page's number times this constant, plus the slot's position in the page. A power of two. */
const ADDRESS_SPAN = 1 << 21;
const NO_SLOT = 0xff_ff_ff_ff;
/** Marks a free slot of the allocator, in bytes 4 to 7 of the slot. Callers never write this value there. */
const FREE_MARK = 0xff_ff_ff_ff;

interface Page {
  readonly number: number;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly size: SlotSize;
  /** Position of the first slot in this allocator page that was never used. */
  fresh: number;
  /** Head of the page's free list: the position of the slot that was released last. Each released slot holds the position of the next. */
  free: number;
  /** Number of slots in use in this page of the allocator. */
  used: number;
}

/** A size class of the slot allocator: all pages whose slots have the same size. */
interface SlotSize {
  readonly slotBytes: number;
  readonly slotsPerPage: number;
  /** The size class's pages that have free slots, except the page that is being emptied for compaction. */
  readonly open: Page[];
  pages: number;
  /** Number of slots in use in all pages of this size class. */
  used: number;
}

/** A slab allocator. A slot's address is a non-negative number. The bytes of a slot stay in place until it is released. */
export class SlotArena {
  readonly #pages: (Page | undefined)[] = [];
  /** Numbers of freed allocator pages, which new pages can reuse. */
  readonly #freeNumbers: number[] = [];
  readonly #sizes = new Map<number, SlotSize>();
  /** Size classes of the allocator that may have so many free slots that they need compaction. */
  readonly #sparse = new Set<SlotSize>();
  /** The buffer of a freed allocator page, kept for reuse by the next page that holds several slots. */
  #spare: Uint8Array | undefined;
  /** The allocator page that is being emptied for compaction, and the position up to which it was searched for used slots. */
  #emptying: Page | undefined;
  #emptyingAt = 0;
  #pageBytes = 0;
  /** The page of the slot that `seek` selected last, and the slot's position in that page. */
  bytes: Uint8Array = new Uint8Array(0);
  view: DataView = viewOf(this.bytes);
  at = 0;
  readonly #tuning: ArenaTuning;

  constructor(tuning: ArenaTuning) {
    this.#tuning = tuning;
  }

  /** Bytes of memory that all pages of the slot allocator take. */
  get pageBytes(): number {
    return this.#pageBytes;
  }

  /** Points `bytes`, `view` and `at` to the slot at an address, which is cheaper than returning an object. */
  seek(address: number): void {
    const page = this.#pageOf(address);
    this.bytes = page.bytes;
    this.view = page.view;
    this.at = positionOf(address);
  }

  /** The page of the slot at an address, for a search: `seek` would store three fields at each of its steps. */
  bytesOf(address: number): Uint8Array {
    return this.#pageOf(address).bytes;
  }

  /** Whether the slot at an address has the size class that an item of `bytes` would get. */
  fits(address: number, bytes: number): boolean {
    return this.#pageOf(address).size.slotBytes === this.#slotBytesFor(bytes);
  }

  /** Allocates a slot of at least `bytes`, and returns its address. The slot's content is undefined. */
  take(bytes: number): number {
    const size = this.#sizeOf(this.#slotBytesFor(bytes));
    const { open, slotBytes } = size;
    let page = open.at(-1);
    if (page === undefined) {
      page = this.#newPage(size);
      open.push(page);
    }
    let at = page.free;
    if (at === NO_SLOT) {
      at = page.fresh;
      page.fresh += slotBytes;
    } else page.free = page.view.getUint32(at, true);
    page.view.setUint32(at + 4, 0, true);
    page.used += 1;
    size.used += 1;
    if (isFull(page)) open.pop();
    return page.number * ADDRESS_SPAN + at;
  }

  /** Returns the slot at an address to the allocator for reuse. */
  release(address: number): void {
    const page = this.#pageOf(address);
    const at = positionOf(address);
    const { size } = page;
    const wasFull = isFull(page);
    page.view.setUint32(at, page.free, true);
    assert(page.view.getUint32(at + 4, true) !== FREE_MARK, "A slot must not be released twice");
    page.view.setUint32(at + 4, FREE_MARK, true);
    page.free = at;
    page.used -= 1;
    size.used -= 1;
    if (page.used === 0) this.#drop(page);
    else if (wasFull && page !== this.#emptying) size.open.push(page);
    if (isSparse(size)) this.#sparse.add(size);
  }

  /**
   * Compaction: returns a slot whose content the caller should move to a new slot of the same size, and then release, so
   * that its page becomes empty; -1: none.
   */
  stray(): number {
    if (this.#emptying === undefined && this.#sparse.size === 0) return -1;
    for (;;) {
      const page = this.#emptying ?? this.#begin();
      if (page === undefined) return -1;
      while (this.#emptyingAt < page.fresh) {
        const at = this.#emptyingAt;
        this.#emptyingAt += page.size.slotBytes;
        if (page.view.getUint32(at + 4, true) !== FREE_MARK) return page.number * ADDRESS_SPAN + at;
      }
      assert(this.#emptying === undefined, "The page was freed with its last slot");
    }
  }

  /** Starts compaction: in a size class with too many free slots, selects the page with the fewest used slots to be emptied. */
  #begin(): Page | undefined {
    for (const size of this.#sparse) {
      if (isSparse(size)) {
        const { open } = size;
        const page = open.reduce((least, other) => (other.used < least.used ? other : least));
        open.splice(open.indexOf(page), 1);
        this.#emptying = page;
        this.#emptyingAt = 0;
        return page;
      }
      this.#sparse.delete(size);
    }
    return undefined;
  }

  /** The size class, in bytes, of the slot that an item of `bytes` gets. */
  #slotBytesFor(bytes: number): number {
    if (bytes > this.#tuning.sharedSlotBytesMax)
      return Math.ceil(bytes / OWN_PAGE_GRAIN) * OWN_PAGE_GRAIN;
    if (bytes <= SLOT_BYTES_MIN) return SLOT_BYTES_MIN;
    // The slot allocator has eight size classes between one power of two and the next.
    const step = Math.max(8, 1 << (28 - Math.clz32(bytes - 1)));
    return Math.ceil(bytes / step) * step;
  }

  #isOwn(slotBytes: number): boolean {
    return slotBytes > this.#tuning.sharedSlotBytesMax;
  }

  #sizeOf(slotBytes: number): SlotSize {
    let size = this.#sizes.get(slotBytes);
    if (size === undefined) {
      const { pageBytes } = this.#tuning;
      const slotsPerPage = this.#isOwn(slotBytes) ? 1 : Math.floor(pageBytes / slotBytes);
      size = { slotBytes, slotsPerPage, open: [], pages: 0, used: 0 };
      this.#sizes.set(slotBytes, size);
    }
    return size;
  }

  #pageOf(address: number): Page {
    const page = this.#pages[(address / ADDRESS_SPAN) | 0];
    assert(page !== undefined, "An address must be in a page");
    return page;
  }

  #newPage(size: SlotSize): Page {
    const number = this.#freeNumbers.pop() ?? this.#pages.length;
    const { pageBytes } = this.#tuning;
    let bytes: Uint8Array;
    if (this.#isOwn(size.slotBytes)) bytes = new Uint8Array(size.slotBytes);
    else {
      bytes = this.#spare ?? new Uint8Array(pageBytes);
      if (this.#spare !== undefined) this.#pageBytes -= pageBytes;
      this.#spare = undefined;
    }
    const page = { number, bytes, view: viewOf(bytes), size, fresh: 0, free: NO_SLOT, used: 0 };
    this.#pages[number] = page;
    this.#pageBytes += bytes.length;
    size.pages += 1;
    return page;
  }

  #drop(page: Page): void {
    const { size, bytes } = page;
    const at = size.open.indexOf(page);
    if (at >= 0) size.open.splice(at, 1);
    if (this.#emptying === page) this.#emptying = undefined;
    this.#pages[page.number] = undefined;
    this.#freeNumbers.push(page.number);
    size.pages -= 1;
    if (size.pages === 0) this.#sizes.delete(size.slotBytes);
    // Keep one freed page for reuse: a key that is added and removed again and again must not allocate a page each time.
    if (this.#spare === undefined && !this.#isOwn(size.slotBytes)) this.#spare = bytes;
    else this.#pageBytes -= bytes.length;
  }
}

/** A slot's position in its page. With `%`, an address from a `Float64Array` would take a slow floating-point division. */
export const positionOf = (address: number): number => address & (ADDRESS_SPAN - 1);

const isFull = ({ free, fresh, size }: Page): boolean =>
  free === NO_SLOT && fresh === size.slotsPerPage * size.slotBytes;

/** Whether a size class needs compaction: 1/32 of its slots are free, and the used slots of any page fit into the other pages. */
const isSparse = ({ pages, slotsPerPage, used }: SlotSize): boolean =>
  pages > 1 && pages * slotsPerPage - used >= slotsPerPage * (1 + pages / 32);
