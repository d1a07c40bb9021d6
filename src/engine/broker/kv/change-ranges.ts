// Remembers in which log entries each namespace of keys has changed since the node started, so that a watch skips the rest of
// the log. Ranges of old changes are joined when there are too many: a watch then reads more, but misses nothing.

/** The ranges of log indexes that hold the changes of each namespace. */
export class ChangeRanges {
  readonly #rangesMax: number;
  /** The first log index from which all changes are known. */
  readonly #knownFrom: number;
  /** By namespace id: the first and the last index of each range, oldest first. */
  readonly #bounds = new Map<number, number[]>();

  constructor(knownFrom: number, rangesMax: number) {
    this.#knownFrom = knownFrom;
    this.#rangesMax = rangesMax;
  }

  /** Notes a change. Changes must come in log order. */
  add(namespaceId: number, index: number): void {
    const bounds = this.#bounds.get(namespaceId);
    if (bounds === undefined) this.#bounds.set(namespaceId, [index, index]);
    else if (index <= (bounds.at(-1) ?? 0) + 1) bounds[bounds.length - 1] = index;
    else if (bounds.push(index, index) > 2 * this.#rangesMax)
      this.#bounds.set(namespaceId, joinClosest(bounds));
  }

  /** Drops the ranges of a namespace that was removed. */
  forget(namespaceId: number): void {
    this.#bounds.delete(namespaceId);
  }

  /** The next range of entries, from the index `from` on, that may have changed a namespace; undefined if there is none. */
  next(namespaceId: number, from: number): readonly [first: number, last: number] | undefined {
    if (from < this.#knownFrom) return [from, this.#knownFrom - 1];
    const bounds = this.#bounds.get(namespaceId) ?? [];
    const at = bounds.findIndex((index, i) => i % 2 === 1 && index >= from);
    return at < 0 ? undefined : [Math.max(from, bounds[at - 1] ?? 0), bounds[at] ?? 0];
  }
}

/** Joins half of the ranges, those with the fewest entries between them. The newest gap stays: watches are usually there. */
function joinClosest(bounds: readonly number[]): number[] {
  const gapAt = (end: number): number => (bounds[end + 1] ?? 0) - (bounds[end] ?? 0);
  const ends = Array.from({ length: bounds.length / 2 - 2 }, (_, i) => 2 * i + 1);
  ends.sort((one, other) => gapAt(one) - gapAt(other));
  const joined = new Set(ends.slice(0, Math.ceil(ends.length / 2)));
  return bounds.filter((_, i) => !joined.has(i) && !joined.has(i - 1));
}
