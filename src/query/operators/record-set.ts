// A set of the records of one topic, which a join's cursor stores as runs of offsets.

/** A record, or one of the objects of an Avro container file. */
export interface Place {
  readonly partition: number;
  readonly offset: number;
  /** The number of the object within its record, from 0. */
  readonly item: number;
}

/** For each list of `RecordSet`, the lengths of its gaps and runs in turn. */
export type SavedSet = Readonly<Record<string, readonly number[]>>;

/** The first objects of a partition's records are listed by offset, and the further objects of one record by number. */
const listOf = ({ partition, offset, item }: Place): string =>
  item === 0 ? `${partition}` : `${partition}:${offset}`;

/** The records that earlier pages have put into the set, and those that this page adds. */
export class RecordSet {
  /** For each list, the ascending numbers at which its runs begin and end. */
  readonly #bounds = new Map<string, readonly number[]>();
  readonly #added = new Map<string, number[]>();

  constructor(saved: SavedSet = {}) {
    for (const [list, lengths] of Object.entries(saved)) {
      let bound = 0;
      this.#bounds.set(
        list,
        lengths.map((length) => {
          bound += length;
          return bound;
        }),
      );
    }
  }

  /** Whether an earlier page has added a record. */
  had(place: Place): boolean {
    const bounds = this.#bounds.size === 0 ? undefined : this.#bounds.get(listOf(place));
    if (bounds === undefined) return false;
    const number = place.item || place.offset;
    let low = 0;
    for (let high = bounds.length; low < high; ) {
      const middle = (low + high) >> 1;
      if ((bounds[middle] as number) <= number) low = middle + 1;
      else high = middle;
    }
    return low % 2 === 1;
  }

  /** Adds a record that is not in the set. */
  add(place: Place): void {
    this.#added.getOrInsertComputed(listOf(place), () => []).push(place.item || place.offset);
  }

  /** @param firstOf The first offset of a partition that a later page can read. */
  save(firstOf: (partition: number) => number): SavedSet {
    const saved: Record<string, number[]> = {};
    for (const list of new Set([...this.#bounds.keys(), ...this.#added.keys()])) {
      const [partition = 0, offset] = list.split(":").map(Number);
      const first = firstOf(partition);
      if (offset !== undefined && offset < first) continue;
      const added = this.#added.get(list) ?? [];
      const bounds = [...(this.#bounds.get(list) ?? []), ...added, ...added.map((one) => one + 1)];
      const lengths = lengthsOf(bounds, offset === undefined ? first : 0);
      if (lengths.length > 0) saved[list] = lengths;
    }
    return saved;
  }
}

/** Two equal bounds cancel each other: their runs touch, or the run lies before `first`. */
function lengthsOf(bounds: readonly number[], first: number): number[] {
  const kept: number[] = [];
  for (const bound of Float64Array.from(bounds, (one) => Math.max(one, first)).sort())
    if (kept.at(-1) === bound) kept.pop();
    else kept.push(bound);
  return kept.map((bound, i) => bound - (kept[i - 1] ?? 0));
}
