// Finds the lists inside JSON documents, and cuts one of them out of a stream, for `ayder import --items`.
//
// With `--items data.rows`, the text `{"data":{"rows":[1,2]}}` becomes `[1,2]`. Line feeds outside the list stay, so that errors
// name the right line. A file may have many documents, such as the pages of an API, and so many lists with that path.

import { COMMA, OPEN_LIST, OPEN_OBJECT, QUOTE } from "../../../base/lib/json/json-scanner.ts";
import {
  CLOSE_LIST,
  CLOSE_OBJECT,
  JsonWalker,
  NONE,
  pieceOf,
  WORD,
} from "../../../base/lib/json/json-walker.ts";
import { lineFeedsIn } from "../../../base/lib/text/lines.ts";
import { typedWord } from "../escape.ts";
import { BadInput, shown } from "./bad-input.ts";

/** Longer paths are not followed, and more lists are not counted, so that memory does not grow with the file. */
const PATH_CHARS_MAX = 1024;
const LISTS_MAX = 100;
const DEPTH_MAX = 10_000;
/** Python writes the last two for numbers that JSON lacks. */
const SCALAR = /^(?:true|false|null|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?|NaN|-?Infinity)$/;
const WORD_CHARS_MAX = 1024;
const QUOTES = 2;

/** An object or an array that has begun. */
interface Frame {
  readonly isList: boolean;
  /** The names that lead to it, with dots. Empty outside all objects; undefined when it is not followed. */
  readonly path: string | undefined;
  /** Whether a list with a name is around it, at any distance. */
  readonly isInNamedList: boolean;
  /** The value of `#hitsAndMisses` when it began. */
  readonly hitsAndMissesAtStart: number;
}

/** The file is like a list of its documents. */
const ROOT: Frame = { isList: true, path: "", isInNamedList: false, hitsAndMissesAtStart: 0 };

/** Counts the objects in each outermost list with a name, so that an error can suggest the likeliest one. */
class ListSizes {
  readonly #byPath = new Map<string, number>();

  get largest(): string | undefined {
    return Array.from(this.#byPath).sort(([, a], [, b]) => b - a)[0]?.[0];
  }

  addObject(path: string): void {
    if (this.#byPath.has(path) || this.#byPath.size < LISTS_MAX)
      this.#byPath.set(path, (this.#byPath.get(path) ?? 0) + 1);
  }
}

/** Follows the names in a stream of JSON. Inside the wanted list it only matches brackets: the reader of the items checks them. */
export class ListCutter {
  /** The number of lists with the wanted path. */
  found = 0;
  /** The number of objects and strings on that path which have no such list inside. */
  withoutList = 0;
  readonly #walker = new JsonWalker();
  /** The line in which the next piece begins. */
  #line = 1;
  readonly #wanted: string | undefined;
  readonly #sizes = new ListSizes();
  readonly #frames: Frame[] = [];
  /** The number of frames around the wanted list, while the text is inside it. */
  #listDepth: number | undefined;
  /** The start of the last string, with its quotes, or of the last word. Before a bracket in an object, that is the name of the member. */
  #text = "";

  constructor(wanted?: string) {
    this.#wanted = wanted;
  }

  /** The path of the list with the most objects so far. */
  get largest(): string | undefined {
    return this.#sizes.largest;
  }

  /** Returns the wanted lists in the next piece, and of all other text only the line feeds. Throws `BadInput`. */
  take(piece: string): string {
    let [kept, from] = ["", 0];
    const copyUpTo = (end: number): void => {
      kept += piece.slice(from, end);
      from = end;
    };
    const blankUpTo = (end: number): void => {
      kept += "\n".repeat(lineFeedsIn(piece, from, end));
      from = end;
    };
    const walker = this.#walker;
    // Files that were joined have byte order marks between their values.
    walker.resume(pieceOf(piece.replaceAll("\ufeff", " ")));
    for (let token = walker.next(); token !== NONE; token = walker.next()) {
      if (this.#listDepth === undefined) this.#check(token, piece);
      if (token === QUOTE && !walker.isRest) this.#beginString();
      else if (token === OPEN_OBJECT || token === OPEN_LIST) {
        const beginsWanted = this.#open(token === OPEN_LIST);
        if (beginsWanted) blankUpTo(walker.start);
      } else if (token === CLOSE_OBJECT || token === CLOSE_LIST) {
        const endsWanted = this.#close(token === CLOSE_LIST);
        if (endsWanted) copyUpTo(walker.end);
      }
    }
    if (this.#listDepth === undefined) blankUpTo(piece.length);
    else copyUpTo(piece.length);
    this.#line += lineFeedsIn(piece);
    return kept;
  }

  /** Throws `BadInput` if the input ends inside a value. */
  end(): void {
    if (this.#frames.length > 0)
      throw new BadInput("The file ends inside a JSON value: is it cut off?");
  }

  /** Notes the text of a token outside the wanted list. Throws `BadInput` if the token is not JSON. */
  #check(token: number, piece: string): void {
    const { start, end, isRest, isMismatch } = this.#walker;
    if (token === QUOTE || token === WORD) {
      if (!isRest) this.#text = "";
      if (this.#text.length <= PATH_CHARS_MAX + QUOTES) this.#text += piece.slice(start, end);
    }
    if (isMismatch && this.#frames.length > 0)
      throw new BadInput("The file is not JSON: its brackets do not match");
    const at = this.#faultAt(token, piece);
    if (at === undefined) return;
    const line = this.#line + lineFeedsIn(piece, 0, at);
    throw new BadInput(`is not JSON near ${shown(lineAround(piece, at))}`, line);
  }

  /** The position at which the last token shows that the text is not JSON; undefined if it may be. */
  #faultAt(token: number, piece: string): number | undefined {
    const { start, end, isCut, isInOrder } = this.#walker;
    // Between documents, only a comma or the next one may stand.
    if (this.#frames.length === 0)
      return [OPEN_OBJECT, OPEN_LIST, COMMA].includes(token) ? undefined : start;
    if (token === WORD) {
      const excess = this.#text.length - WORD_CHARS_MAX;
      if (excess > 0) return end - excess;
      // A word that the piece has cut is judged when its rest arrives.
      return isCut || (isInOrder && SCALAR.test(this.#text)) ? undefined : end;
    }
    if (!isInOrder) return start;
    // A string must not contain a raw line feed, at which the walker cuts it.
    return piece[end - 1] === "\n" ? end - 1 : undefined;
  }

  #beginString(): void {
    // A string in the place of a document may be a page that was encoded twice.
    const frame = this.#frames.at(-1);
    if (frame?.isList && this.#isOnTheWay(frame)) this.withoutList += 1;
  }

  get #hitsAndMisses(): number {
    return this.found + this.withoutList;
  }

  /** Whether the wanted list could be inside a frame. */
  #isOnTheWay({ path }: Frame): boolean {
    return path === "" || (path !== undefined && this.#wanted?.startsWith(`${path}.`) === true);
  }

  /** Returns whether the wanted list begins. */
  #open(isList: boolean): boolean {
    if (this.#frames.length === DEPTH_MAX)
      throw new BadInput(`The file is nested deeper than ${DEPTH_MAX} levels`);
    const around = this.#frames.at(-1) ?? ROOT;
    const path = this.#listDepth === undefined ? this.#pathIn(around) : undefined;
    const isItemOfNamedList = around.isList && around.path !== "";
    const isInNamedList = around.isInNamedList || isItemOfNamedList;
    this.#frames.push({ isList, path, isInNamedList, hitsAndMissesAtStart: this.#hitsAndMisses });
    if (path === undefined) return false;
    if (!isList && isItemOfNamedList && !around.isInNamedList) this.#sizes.addObject(path);
    if (!isList || path !== this.#wanted) return false;
    this.found += 1;
    this.#listDepth = this.#frames.length - 1;
    return true;
  }

  /** The path of a value that begins in a frame. The items of a list have the list's path. */
  #pathIn({ isList, path }: Frame): string | undefined {
    if (isList || path === undefined) return path;
    if (path.length + this.#text.length - QUOTES >= PATH_CHARS_MAX) return undefined;
    try {
      const name: string = JSON.parse(this.#text);
      return path === "" ? name || undefined : `${path}.${name}`;
    } catch {
      return undefined;
    }
  }

  /** Returns whether the wanted list ends. */
  #close(isList: boolean): boolean {
    const frame = this.#frames.pop();
    // Only the innermost object that lacks the list counts: `{"data":{}}` is one miss, not two.
    if (!isList && frame?.hitsAndMissesAtStart === this.#hitsAndMisses && this.#isOnTheWay(frame))
      this.withoutList += 1;
    if (this.#frames.length !== this.#listDepth) return false;
    this.#listDepth = undefined;
    return true;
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
