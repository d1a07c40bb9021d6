// Splits a stream of text into its JSON objects, alone or in outermost arrays, however they are spread over lines.
// The values stay text, so that their numbers keep all digits.

import { jsonErrorAt } from "../../../base/lib/json/json.ts";
import { BadInput, shown } from "./bad-input.ts";
import { lineFeedsIn } from "./text-stream.ts";

/** The text of a value, and the line in which it starts. */
export interface Located {
  readonly text: string;
  readonly line: number;
}

const [LINE_FEED, SPACE, QUOTE, COMMA, BACKSLASH] = [10, 32, 34, 44, 92];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [91, 93, 123, 125];
/** Files that were joined have byte order marks between their values. */
const BYTE_ORDER_MARK = 0xfe_ff;

/** Finds where values end. It only matches brackets: `parseValue` checks a value. */
export class JsonSplitter {
  readonly #charsMax: number;
  readonly #adviceFor: (start: string) => string;
  #line = 1;
  /** The part of the unfinished value that earlier pieces had. */
  #begun = "";
  #begunLine = 1;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  #isInList = false;

  /** @param adviceFor Continues the refusal of a value that is too long. */
  constructor(charsMax: number, adviceFor: (start: string) => string = () => "") {
    this.#adviceFor = adviceFor;
    this.#charsMax = charsMax;
  }

  /** Yields the values that end in the next piece. Throws `BadInput`. */
  *take(piece: string): Generator<Located> {
    for (let at = 0; at < piece.length; ) {
      const start = this.#depth > 0 ? at : this.#findStart(piece, at);
      at = this.#findEnd(piece, start);
      const text = this.#begun + piece.slice(start, at);
      this.#begun = this.#depth > 0 ? text : "";
      if (text.length > this.#charsMax)
        this.#refuse(
          text,
          `starts a value of more than ${this.#charsMax} characters${this.#adviceFor(text)}`,
        );
      if (this.#depth === 0 && text !== "") yield { text, line: this.#begunLine };
    }
  }

  /** Throws `BadInput` if the input ends inside a value. */
  end(): void {
    if (this.#depth > 0) this.#refuse(this.#begun, "starts a JSON value that never ends");
    if (this.#isInList)
      throw new BadInput("ends the input inside an array: is it cut off?", this.#line);
  }

  #refuse(text: string, cause: string): never {
    if (!isJsonStart(text)) parseValue({ text, line: this.#begunLine });
    throw new BadInput(cause, this.#begunLine);
  }

  #findStart(piece: string, from: number): number {
    for (let at = from; at < piece.length; at++) {
      const code = piece.charCodeAt(at);
      if (code === LINE_FEED) this.#line += 1;
      if (code <= SPACE || code === BYTE_ORDER_MARK) continue;
      if (code === COMMA) continue;
      if (code === (this.#isInList ? CLOSE_LIST : OPEN_LIST)) {
        this.#isInList = !this.#isInList;
        continue;
      }
      this.#begunLine = this.#line;
      if (code === OPEN_OBJECT) return at;
      const found = shown(piece.slice(at).split("\n", 1).join());
      throw new BadInput(
        `has ${found} instead of a JSON object: ayder produce stores any lines`,
        this.#line,
      );
    }
    return piece.length;
  }

  #findEnd(piece: string, from: number): number {
    for (let at = from; at < piece.length; at++) {
      const code = piece.charCodeAt(at);
      if (code === LINE_FEED) this.#line += 1;
      if (this.#isEscaped) this.#isEscaped = false;
      else if (code === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) this.#isEscaped = code === BACKSLASH;
      else if (code === OPEN_OBJECT || code === OPEN_LIST) this.#depth += 1;
      else if ((code === CLOSE_OBJECT || code === CLOSE_LIST) && --this.#depth === 0) return at + 1;
    }
    return piece.length;
  }
}

/** Whether more text could make a JSON value of this one. Its last token may be cut, so an error there does not count. */
function isJsonStart(text: string): boolean {
  const at = jsonErrorAt(text);
  return at === undefined || !text.includes("\n", at);
}

/** Parses a value. Throws `BadInput` with the line of its first error. */
export function parseValue({ text, line }: Located): unknown {
  try {
    return JSON.parse(text);
  } catch {
    const at = jsonErrorAt(text) ?? 0;
    const errorLine = line + lineFeedsIn(text.slice(0, at));
    const place = errorLine === line ? "" : ` in line ${errorLine}`;
    throw new BadInput(`starts a value that is not JSON${place} at ${shown(text.slice(at))}`, line);
  }
}

/** Valid JSON without the white space between its tokens. */
export function compact(text: string): string {
  let [kept, from, isInString] = ["", 0, false];
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === BACKSLASH) at += 1;
    else if (code === QUOTE) isInString = !isInString;
    else if (code <= SPACE && !isInString) {
      kept += text.slice(from, at);
      from = at + 1;
    }
  }
  return kept + text.slice(from);
}
