// Splits a stream of text into its JSON objects, alone or in outermost arrays, however they are spread over lines.
// The values stay text, so that their numbers keep all digits.

import { jsonErrorAt } from "../../../base/lib/json/json-error.ts";
import { COMMA, OPEN_LIST, OPEN_OBJECT } from "../../../base/lib/json/json-scanner.ts";
import { CLOSE_LIST, JsonWalker, pieceOf } from "../../../base/lib/json/json-walker.ts";
import { lineFeedsIn } from "../../../base/lib/text/lines.ts";
import { BadInput, shown } from "./bad-input.ts";

/** The text of a value, and the line in which it starts. */
export interface Located {
  readonly text: string;
  readonly line: number;
}

const [LINE_FEED, SPACE] = [10, 32];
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
  readonly #walker = new JsonWalker();
  #isInList = false;

  /** @param adviceFor Continues the refusal of a value that is too long. */
  constructor(charsMax: number, adviceFor: (start: string) => string = () => "") {
    this.#adviceFor = adviceFor;
    this.#charsMax = charsMax;
  }

  /** Yields the values that end in the next piece. Throws `BadInput`. */
  *take(piece: string): Generator<Located> {
    const walker = this.#walker;
    walker.resume(pieceOf(piece));
    while (walker.end < piece.length) {
      let start = walker.end;
      if (walker.depth === 0) {
        start = this.#findStart(piece, start);
        walker.restart(start, piece.length);
        walker.next();
      }
      const isWhole = walker.leave(0);
      const text = this.#begun + piece.slice(start, walker.end);
      this.#begun = isWhole ? "" : text;
      this.#line += lineFeedsIn(piece, start, walker.end);
      if (text.length > this.#charsMax)
        this.#refuse(
          text,
          `starts a value of more than ${this.#charsMax} characters${this.#adviceFor(text)}`,
        );
      if (isWhole && text !== "") yield { text, line: this.#begunLine };
    }
  }

  /** Throws `BadInput` if the input ends inside a value. */
  end(): void {
    if (this.#walker.depth > 0) this.#refuse(this.#begun, "starts a JSON value that never ends");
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
    const errorLine = line + lineFeedsIn(text, 0, at);
    const place = errorLine === line ? "" : ` in line ${errorLine}`;
    throw new BadInput(`starts a value that is not JSON${place} at ${shown(text.slice(at))}`, line);
  }
}
