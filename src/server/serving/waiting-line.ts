// A read of several partitions gives its room to the oldest records. So that none starves, the partitions that it passes over wait
// in a line, and the first few get a short read of their own.

/** The partitions of one reader that have records and have got none, the longest waiting first. */
export class WaitingLine {
  #waiting = new Set<number>();

  /** The first `count` partitions, which go to the end of the line: one that cannot be served must not block it. */
  next(count: number): number[] {
    const first = this.#waiting.values().take(count).toArray();
    for (const partition of first)
      if (this.#waiting.delete(partition)) this.#waiting.add(partition);
    return first;
  }

  /** Takes all partitions that wait after a read. Those that have waited before keep their places. */
  update(passedOver: Iterable<number>): void {
    const now = new Set(passedOver);
    this.#waiting = new Set([...this.#waiting.values().filter((one) => now.has(one)), ...now]);
  }
}
