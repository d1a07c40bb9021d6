// Gives an incremental scan a snapshot view of sorted lists that change between its steps, without copying the lists. Code
// that is about to change a list item first calls `mustSee`, and passes the old item to the scan if the answer is true.

/** The cursor of a snapshot scan, ordered by list number and key, and the items ahead of it that have since changed. */
export class Moment {
  #list = -1;
  #key = "";
  readonly #changed = new Set<string>();

  /** Whether a snapshot scan needs an item's old value: true at the first change of an item that it has not reached. */
  mustSee(list: number, key: string): boolean {
    if (list < this.#list || (list === this.#list && key <= this.#key)) return false;
    const name = `${list} ${key}`;
    if (this.#changed.has(name)) return false;
    this.#changed.add(name);
    return true;
  }

  /**
   * Moves the cursor of a snapshot scan to an item. Returns whether the scan should read the item:
   * false if the item has changed since the scan began, because the scan got the old value then.
   */
  pass(list: number, key: string): boolean {
    this.#list = list;
    this.#key = key;
    return this.#changed.size === 0 || !this.#changed.delete(`${list} ${key}`);
  }
}
