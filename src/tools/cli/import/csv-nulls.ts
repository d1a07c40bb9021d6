// Decides which cells of a table stand for null, by `--null TEXT` and `--null COLUMN=TEXT`.

import { typedWord } from "../escape.ts";
import { shown } from "./bad-input.ts";

/** The option that makes null of a cell in one column, as a user types it. */
export const nullOption = (column: string, cell: string): string =>
  `--null=${typedWord(`${column}=${cell}`)}`;

/** The cells that stand for null in each column of one table. */
export class Nulls {
  readonly #names: readonly string[];
  /** The texts that are null in one column, and whether a cell has had them. */
  readonly #own = new Map<number, Map<string, boolean>>();
  /** The texts that are null everywhere, each with the columns that have it without naming it. */
  readonly #common = new Map<string, Set<number>>();

  constructor(options: readonly string[], names: readonly string[]) {
    this.#names = names;
    for (const option of options) {
      // A name can contain an equals sign too.
      const [name] = names
        .filter((one) => option.startsWith(`${one}=`))
        .sort((a, b) => b.length - a.length);
      if (name === undefined) this.#common.set(option, new Set());
      else
        this.#own
          .getOrInsert(names.indexOf(name), new Map())
          .set(option.slice(name.length + 1), false);
    }
  }

  /** Whether a cell stands for null. Remembers where an option without a column applies. */
  match(at: number, cell: string): boolean {
    const own = this.#own.get(at);
    if (own?.has(cell)) {
      own.set(cell, true);
      return true;
    }
    return this.#common.size > 0 && this.#common.get(cell)?.add(at) !== undefined;
  }

  /** After all rows: the options that have removed text, and those that may be misspelt. */
  *notes(isText: (at: number) => boolean): Generator<string> {
    for (const [at, texts] of this.#own)
      for (const [text, isUsed] of texts)
        if (!isUsed && text !== "")
          yield `--null ${this.#names[at]}=${text} is ignored: no cell of that column has that text`;
    for (const [text, places] of this.#common) {
      const texts = this.#names.filter((_, at) => places.has(at) && isText(at));
      const other = this.#names.find((_, at) => places.has(at) && !isText(at));
      if (texts.length > 0 && text !== "")
        yield `${shown(text)} becomes null in the text of ${texts.map(shown).join(", ")}; ${nullOption(other ?? "COLUMN", text)} changes one column only`;
      else if (places.size === 0 && text !== "")
        yield `--null ${text} is ignored: no cell has that text${text.includes("=") ? `, and the columns are ${this.#names.map(shown).join(", ")}` : ""}`;
    }
  }
}
