// Lets a scan that runs in several steps see sorted lists as they were when it began, without copying the lists. Code
// that is about to change a list item first calls `mustSee`, and passes the old item to the scan if the answer is true.

/** Tracks a scan that must see sorted lists as they were when it began: its position (list number, key), and the unscanned items changed since. */
export class Moment {
  #list = -1;
  #key = "";
  readonly #changed = new Set<string>();

  /** Called before an item changes. Returns whether a running scan needs the old value: true at the first change of an item not yet scanned. */
  mustSee(list: number, key: string): boolean {
    if (list < this.#list || (list === this.#list && key <= this.#key)) return false;
    const name = `${list} ${key}`;
    if (this.#changed.has(name)) return false;
    this.#changed.add(name);
    return true;
  }

  /**
   * Advances a scan to an item. The scan must see items as they were when it began. Returns false if it must skip the
   * item, because the item has changed since and the scan got the old value at that time.
   */
  pass(list: number, key: string): boolean {
    this.#list = list;
    this.#key = key;
    return this.#changed.size === 0 || !this.#changed.delete(`${list} ${key}`);
  }
}
