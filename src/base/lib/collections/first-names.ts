// Selects one page of a listing by name, without sorting all that follows it.

/** Keeps the first names of all that are added. */
export class FirstNames {
  /** The last name that it keeps, once it has left one out. */
  #bound: string | undefined;
  #kept: string[] = [];
  readonly #count: number;

  constructor(count: number) {
    this.#count = count;
  }

  add(name: string): void {
    if (this.#bound !== undefined && name > this.#bound) return;
    if (this.#kept.push(name) > 2 * this.#count) this.#cut();
  }

  /** The first names in order, each once, and whether others follow them. */
  page(): { readonly names: readonly string[]; readonly hasMore: boolean } {
    this.#cut();
    return { names: this.#kept, hasMore: this.#bound !== undefined };
  }

  #cut(): void {
    this.#kept = [...new Set(this.#kept)].sort();
    if (this.#kept.length <= this.#count) return;
    this.#kept.length = this.#count;
    this.#bound = this.#kept.at(-1);
  }
}
