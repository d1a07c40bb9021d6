// Finds the lists inside JSON documents, and cuts one of them out of a stream, for `ayder import --items`.

import { typedWord } from "../escape.ts";
import { BadInput, shown } from "./bad-input.ts";
import { JsonGrammar } from "./json-grammar.ts";
import { lineFeedsIn } from "./text-stream.ts";

/** Longer paths are not followed, and more lists are not counted, so that memory does not grow with the file. */
const PATH_CHARS_MAX = 1024;
const LISTS_MAX = 100;
const DEPTH_MAX = 10_000;

/** An object or an array that has begun. */
interface Frame {
  readonly isList: boolean;
  /** The names that lead to it, with dots. Empty outside all objects; undefined when it is not followed. */
  readonly path: string | undefined;
  /** Whether a list with a name is around it. */
  readonly isInList: boolean;
  /** The sum of `found` and `lacking` at its beginning. */
  readonly counted: number;
}

/** Follows the names in a stream of JSON. Inside the wanted list it only matches brackets: the reader of the items checks them. */
export class ListCutter {
  /** The number of wanted lists, and of the objects and strings at which their path ends too early. */
  found = 0;
  lacking = 0;
  readonly #grammar = new JsonGrammar();
  #line = 1;
  readonly #wanted: string | undefined;
  /** The number of objects in each outermost list with a name. */
  readonly #sizes = new Map<string, number>();
  readonly #frames: Frame[] = [];
  /** The number of frames around the wanted list, while the text is inside it. */
  #listDepth: number | undefined;
  #isInString = false;
  #isEscaped = false;
  /** The start of the last string. Before a bracket in an object, that is the name of the member. */
  #name = "";

  constructor(wanted?: string) {
    this.#wanted = wanted;
  }

  /** The path of the list with the most objects so far. */
  get largest(): string | undefined {
    return Array.from(this.#sizes).sort(([, a], [, b]) => b - a)[0]?.[0];
  }

  /** Returns the wanted lists in the next piece, and of all other text only the line feeds. Throws `BadInput`. */
  take(piece: string): string {
    let [kept, from] = ["", 0];
    const keepUpTo = (end: number, isList: boolean): void => {
      const text = piece.slice(from, end);
      kept += isList ? text : "\n".repeat(lineFeedsIn(text));
      from = end;
    };
    for (let at = 0; at < piece.length; at++) {
      const char = piece.charAt(at);
      if (this.#listDepth === undefined && !this.#accepts(char))
        throw new BadInput(`is not JSON near ${shown(lineAround(piece, at))}`, this.#line);
      if (char === "\n") this.#line += 1;
      if (this.#isInString) this.#readString(char);
      else if (char === '"') this.#beginString();
      else if (char === "{" || char === "[") {
        if (this.#open(char === "[")) keepUpTo(at, false);
      } else if ((char === "}" || char === "]") && this.#close(char === "]"))
        keepUpTo(at + 1, true);
    }
    keepUpTo(piece.length, this.#listDepth !== undefined);
    return kept;
  }

  /** Throws `BadInput` if the input ends inside a value. */
  end(): void {
    if (this.#frames.length > 0 || this.#isInString)
      throw new BadInput("The file ends inside a JSON value: is it cut off?");
  }

  #accepts(char: string): boolean {
    if (this.#isInString) return char !== "\n";
    return this.#grammar.accepts(char, this.#frames.at(-1)?.isList);
  }

  #beginString(): void {
    [this.#isInString, this.#name] = [true, ""];
    // It may be a page that was encoded twice.
    const frame = this.#frames.at(-1);
    if (frame?.isList && this.#isOnTheWay(frame)) this.lacking += 1;
  }

  #isOnTheWay({ path }: Frame): boolean {
    return path === "" || (path !== undefined && this.#wanted?.startsWith(`${path}.`) === true);
  }

  #readString(char: string): void {
    this.#isInString = this.#isEscaped || char !== '"';
    this.#isEscaped = !this.#isEscaped && char === "\\";
    if (this.#isInString && this.#listDepth === undefined && this.#name.length <= PATH_CHARS_MAX)
      this.#name += char;
  }

  /** Returns whether the wanted list begins. */
  #open(isList: boolean): boolean {
    if (this.#frames.length === DEPTH_MAX)
      throw new BadInput(`The file is nested deeper than ${DEPTH_MAX} levels`);
    const around = this.#frames.at(-1) ?? { isList: true, path: "", isInList: false, counted: 0 };
    const path = this.#listDepth === undefined ? this.#pathIn(around) : undefined;
    const isItem = around.isList && around.path !== "";
    this.#frames.push({
      isList,
      path,
      isInList: around.isInList || isItem,
      counted: this.found + this.lacking,
    });
    if (path === undefined) return false;
    if (
      !isList &&
      isItem &&
      !around.isInList &&
      (this.#sizes.has(path) || this.#sizes.size < LISTS_MAX)
    )
      this.#sizes.set(path, (this.#sizes.get(path) ?? 0) + 1);
    if (!isList || path !== this.#wanted) return false;
    this.found += 1;
    this.#listDepth = this.#frames.length - 1;
    return true;
  }

  #pathIn({ isList, path }: Frame): string | undefined {
    if (isList || path === undefined) return path;
    if (path.length + this.#name.length >= PATH_CHARS_MAX) return undefined;
    try {
      const name: string = JSON.parse(`"${this.#name}"`);
      return path === "" ? name || undefined : `${path}.${name}`;
    } catch {
      return undefined;
    }
  }

  /** Returns whether the wanted list ends. */
  #close(isList: boolean): boolean {
    const frame = this.#frames.pop();
    // Inside the list, the reader of the items reports the error with its line.
    if (frame?.isList !== isList && this.#listDepth === undefined)
      throw new BadInput("The file is not JSON: its brackets do not match");
    if (!isList && frame?.counted === this.found + this.lacking && this.#isOnTheWay(frame))
      this.lacking += 1;
    if (this.#frames.length !== this.#listDepth) return false;
    this.#listDepth = undefined;
    return this.#grammar.accepts("]", true);
  }
}

/** The text of a line from shortly before a place. */
const lineAround = (piece: string, at: number): string =>
  piece.slice(Math.max(at - 12, piece.lastIndexOf("\n", at - 1) + 1), at + 12).replace(/\n.*/s, "");

/** The advice to import the list at this path, after a semicolon; empty without a path. */
export const itemsAdvice = (path: string | undefined): string =>
  path === undefined ? "" : `; --items ${typedWord(path)} imports the items of its list`;

/** The path of the list with the most objects in a valid JSON value, or in its start. */
export function largestListIn(text: string): string | undefined {
  const cutter = new ListCutter();
  try {
    cutter.take(text);
  } catch (error) {
    if (!(error instanceof BadInput)) throw error;
  }
  return cutter.largest;
}
