// Counts the calls of `produce` that are not settled, and wakes those who wait for room or for their end.

/** A call of `flush`: it waits for `left` calls, whose numbers are at most `last`. */
interface Flush {
  readonly last: number;
  left: number;
  readonly resolve: () => void;
}

/** The unsettled calls of one client. Each has a deadline, so every wait ends. */
export class Backlog {
  readonly bytesMax: number;
  readonly #flushes = new Set<Flush>();
  readonly #waiting: (() => void)[] = [];
  #bytes = 0;
  #count = 0;
  #last = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get isFull(): boolean {
    return this.#bytes >= this.bytesMax;
  }

  /** Counts a call, and returns its number. */
  add(bytes: number): number {
    this.#bytes += bytes;
    this.#count += 1;
    return ++this.#last;
  }

  /** Notes that a call is settled. */
  remove(number: number, bytes: number): void {
    this.#bytes -= bytes;
    this.#count -= 1;
    if (this.#waiting.length > 0 && this.#hasRoom)
      for (const wake of this.#waiting.splice(0)) wake();
    if (this.#flushes.size === 0) return;
    for (const flush of this.#flushes)
      if (number <= flush.last && --flush.left === 0) {
        this.#flushes.delete(flush);
        flush.resolve();
      }
  }

  /** Resolves when at least half of the room is free. */
  async ready(): Promise<void> {
    while (!this.#hasRoom) await new Promise<void>((wake) => this.#waiting.push(wake));
  }

  /** Resolves when all calls so far are settled. */
  async flush(): Promise<void> {
    if (this.#count > 0)
      await new Promise<void>((resolve) =>
        this.#flushes.add({ last: this.#last, left: this.#count, resolve }),
      );
  }

  get #hasRoom(): boolean {
    return this.#bytes <= this.bytesMax / 2;
  }
}
