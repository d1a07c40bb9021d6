// Deadlines, soonest first: a binary heap in two typed arrays. Each deadline stores the address of the item that it belongs to,
// such as a key that expires. The heap reports the position of every deadline to its caller, which can then remove a deadline without a search.

/** A heap of deadlines, each with the address of its item. */
export class DeadlineHeap {
  readonly #capacityMin: number;
  readonly #placed: (address: number, place: number) => void;
  #times: Float64Array;
  #addresses: Float64Array;
  #size = 0;

  /**
   * @param capacityMin Initial number of deadlines that the heap can hold. The heap grows when it must, and shrinks again to this size.
   * @param placed Called with a deadline's heap position whenever it changes. The caller keeps the position for `remove` and `readdress`.
   */
  constructor(capacityMin: number, placed: (address: number, place: number) => void) {
    this.#capacityMin = capacityMin;
    this.#placed = placed;
    this.#times = new Float64Array(capacityMin);
    this.#addresses = new Float64Array(capacityMin);
  }

  /** Number of deadlines in the heap. */
  get size(): number {
    return this.#size;
  }

  /** Bytes of memory that the heap takes. */
  get bytes(): number {
    return 16 * this.#times.length;
  }

  /** The soonest deadline, which is at position 0; infinite if the heap is empty. */
  get soonestMs(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : (this.#times[0] as number);
  }

  add(deadlineMs: number, address: number): void {
    if (this.#size === this.#times.length) this.#resize(2 * this.#size);
    this.#size += 1;
    this.#rise(this.#size - 1, deadlineMs, address);
  }

  /** Removes the deadline at a position in the heap. */
  remove(place: number): void {
    this.#size -= 1;
    const last = this.#size;
    if (place < last) {
      const deadlineMs = this.#times[last] as number;
      const address = this.#addresses[last] as number;
      const parent = (place - 1) >>> 1;
      if (place > 0 && (this.#times[parent] as number) > deadlineMs)
        this.#rise(place, deadlineMs, address);
      else this.#sink(place, deadlineMs, address);
    }
    const { length } = this.#times;
    if (length > this.#capacityMin && this.#size < length / 4) this.#resize(length / 2);
  }

  /** Updates the deadline at heap position `place` after its item, such as an expiring key, has moved to another address. */
  readdress(place: number, address: number): void {
    this.#addresses[place] = address;
  }

  /** The address of the item, such as an expiring key, whose deadline is at this heap position (0 to `size - 1`). */
  addressAt(place: number): number {
    return this.#addresses[place] as number;
  }

  deadlineAt(place: number): number {
    return this.#times[place] as number;
  }

  /** Addresses of the items whose deadline has passed, soonest first, at most `max`. */
  due(nowMs: number, max: number): readonly number[] {
    const due: number[] = [];
    if (this.#size === 0 || this.soonestMs > nowMs) return due;
    /** An auxiliary heap that yields expired deadlines in order. It holds the main-heap positions of those whose parents were already output. */
    const next: number[] = [];
    const timeOf = (at: number): number => this.#times[next[at] as number] as number;
    const swap = (one: number, other: number): void => {
      [next[one], next[other]] = [next[other] as number, next[one] as number];
    };
    const push = (place: number): void => {
      if (place >= this.#size || (this.#times[place] as number) > nowMs) return;
      next.push(place);
      for (let at = next.length - 1; at > 0; ) {
        const parent = (at - 1) >>> 1;
        if (timeOf(parent) <= timeOf(at)) break;
        swap(parent, at);
        at = parent;
      }
    };
    push(0);
    while (next.length > 0 && due.length < max) {
      const place = next[0] as number;
      swap(0, next.length - 1);
      next.pop();
      for (let at = 0; ; ) {
        let child = 2 * at + 1;
        if (child >= next.length) break;
        if (child + 1 < next.length && timeOf(child + 1) < timeOf(child)) child += 1;
        if (timeOf(at) <= timeOf(child)) break;
        swap(at, child);
        at = child;
      }
      due.push(this.#addresses[place] as number);
      push(2 * place + 1);
      push(2 * place + 2);
    }
    return due;
  }

  /** Calls `visit` for every item whose deadline has passed, in no particular order. */
  visitDue(nowMs: number, visit: (address: number) => void, place = 0): void {
    if (place >= this.#size || (this.#times[place] as number) > nowMs) return;
    visit(this.#addresses[place] as number);
    this.visitDue(nowMs, visit, 2 * place + 1);
    this.visitDue(nowMs, visit, 2 * place + 2);
  }

  /** Inserts a deadline at heap position `place`, and sifts it up past later deadlines. */
  #rise(place: number, deadlineMs: number, address: number): void {
    let at = place;
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if ((this.#times[parent] as number) <= deadlineMs) break;
      this.#put(at, this.#times[parent] as number, this.#addresses[parent] as number);
      at = parent;
    }
    this.#put(at, deadlineMs, address);
  }

  /** Inserts a deadline at heap position `place`, and sifts it down past earlier deadlines. */
  #sink(place: number, deadlineMs: number, address: number): void {
    let at = place;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= this.#size) break;
      const other = child + 1;
      if (other < this.#size && (this.#times[other] as number) < (this.#times[child] as number))
        child = other;
      if ((this.#times[child] as number) >= deadlineMs) break;
      this.#put(at, this.#times[child] as number, this.#addresses[child] as number);
      at = child;
    }
    this.#put(at, deadlineMs, address);
  }

  #put(place: number, deadlineMs: number, address: number): void {
    this.#times[place] = deadlineMs;
    this.#addresses[place] = address;
    this.#placed(address, place);
  }

  #resize(capacity: number): void {
    const copy = (from: Float64Array): Float64Array<ArrayBuffer> => {
      const into = new Float64Array(Math.max(capacity, this.#capacityMin));
      into.set(from.subarray(0, this.#size));
      return into;
    };
    this.#times = copy(this.#times);
    this.#addresses = copy(this.#addresses);
  }
}
