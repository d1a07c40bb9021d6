// Splits the text of a `.proto` file into words, numbers, strings and punctuation, each with its position.

import { placeIn, SchemaError } from "./avro-schema.ts";

/** One token of a `.proto` file. For a string, `text` has no quotes, and escapes are decoded. */
export interface Token {
  readonly kind: "word" | "number" | "string" | "mark" | "end";
  readonly text: string;
  readonly at: number;
}

const SPACE = /(?:\s+|\/\/[^\n]*|\/\*[\s\S]*?\*\/)*/y;
const TOKEN =
  /([A-Za-z_]\w*)|(0[xX][\da-fA-F]+|(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)|("(?:[^"\\\n]|\\[\s\S])*"|'(?:[^'\\\n]|\\[\s\S])*')|([{}[\]()<>=;:,.\-+/])/y;
const ESCAPE = /\\(?:x([\da-fA-F]{1,2})|([0-7]{1,3})|u([\da-fA-F]{4})|([\s\S]))/g;
const LETTERS: Readonly<Record<string, string>> = {
  a: "\u0007",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
};

const unquote = (quoted: string): string =>
  quoted
    .slice(1, -1)
    .replace(ESCAPE, (_, hex?: string, octal?: string, unit?: string, letter = "") =>
      hex !== undefined || unit !== undefined
        ? String.fromCharCode(Number.parseInt(hex ?? unit ?? "0", 16))
        : octal !== undefined
          ? String.fromCharCode(Number.parseInt(octal, 8))
          : (LETTERS[letter] ?? letter),
    );

/** The tokenizer for `.proto` files: reads tokens one after the other. */
export class Tokens {
  readonly #text: string;
  #at = 0;
  #next: Token;

  constructor(text: string) {
    this.#text = text;
    this.#next = this.#read();
  }

  /** The next token of the `.proto` file, without consuming it. */
  get peek(): Token {
    return this.#next;
  }

  /** Consumes the next token of the `.proto` file. */
  take(): Token {
    const token = this.#next;
    if (token.kind !== "end") this.#next = this.#read();
    return token;
  }

  /** Consumes the next `.proto` token if it is the given word or punctuation. Returns whether it was. */
  skip(text: string): boolean {
    if (!this.is(text)) return false;
    this.take();
    return true;
  }

  /** Whether the next `.proto` token is the given word or punctuation. */
  is(text: string): boolean {
    return this.#next.text === text && (this.#next.kind === "mark" || this.#next.kind === "word");
  }

  /** Consumes the given word or punctuation. Throws when the next `.proto` token is different. */
  expect(text: string): Token {
    if (!this.is(text)) throw this.error(`Expected ${text}, found ${this.shown()}`);
    return this.take();
  }

  /** Consumes a word of the `.proto` file. @param what Describes the expected word in the error message. */
  word(what: string): string {
    if (this.#next.kind !== "word") throw this.error(`Expected ${what}, found ${this.shown()}`);
    return this.take().text;
  }

  /** Consumes a string literal of the `.proto` file. Adjacent strings are joined. */
  string(): string {
    if (this.#next.kind !== "string") throw this.error(`Expected a string, found ${this.shown()}`);
    let text = "";
    while (this.#next.kind === "string") text += this.take().text;
    return text;
  }

  /** Consumes an integer literal of the `.proto` file. */
  integer(): number {
    const isMinus = this.skip("-");
    const value = Number(this.#next.text);
    if (this.#next.kind !== "number" || !Number.isInteger(value))
      throw this.error(`Expected a whole number, found ${this.shown()}`);
    const { text } = this.take();
    const number = /^0[0-7]+$/.test(text) ? Number.parseInt(text, 8) : value;
    return isMinus ? -number : number;
  }

  /** The next `.proto` token, as error messages show it. */
  shown(): string {
    return this.#next.kind === "end" ? "the end" : this.#next.text.slice(0, 40);
  }

  /** Creates a schema error at the next token of the `.proto` file, or at another position. */
  error(message: string, at = this.#next.at): SchemaError {
    return new SchemaError(`${message} at ${placeIn(this.#text, at)}`);
  }

  #read(): Token {
    SPACE.lastIndex = this.#at;
    SPACE.exec(this.#text);
    const at = SPACE.lastIndex;
    if (at === this.#text.length) return { kind: "end", text: "", at };
    // Detect an unclosed `.proto` comment here, not in the token pattern: with many unclosed comments, the pattern would
    // search to the end of the text for each of them.
    if (this.#text.startsWith("/*", at)) throw this.error("A comment is not closed", at);
    TOKEN.lastIndex = at;
    const match = TOKEN.exec(this.#text);
    if (match === null) throw this.error(`Unexpected ${this.#text.slice(at, at + 1)}`, at);
    this.#at = TOKEN.lastIndex;
    const [text, word, number, string] = match;
    if (string !== undefined) return { kind: "string", text: unquote(string), at };
    return {
      kind: word !== undefined ? "word" : number !== undefined ? "number" : "mark",
      text,
      at,
    };
  }
}
