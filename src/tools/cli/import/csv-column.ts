// Decides from all values of a column whether it holds numbers or booleans, and writes its values as JSON.

import { plainNumberIn } from "../../../base/lib/text/decimal.ts";
import { typedWord } from "../escape.ts";
import { BadInput, shown } from "./bad-input.ts";
import { nullOption } from "./csv-nulls.ts";

/** The sign between the whole part of a number and its fraction. */
export type Decimal = "point" | "comma";

const GROUPED = {
  point: /^-?[1-9]\d{0,2}(?:[,' \u00a0\u202f]\d{3})+(?:\.\d+)?$/,
  comma: /^-?[1-9]\d{0,2}(?:[.' \u00a0\u202f]\d{3})+(?:,\d+)?$/,
};
/** A fraction with one decimal sign, and thousands with the other. */
const AMBIGUOUS = /^-?[1-9]\d{0,2}[.,]\d{3}$/;
const NUMBER_LIKE = /^\s*[-+−(\p{Sc}]*\s?-?[.,]?\d[\d.,'\s]*(?:e[+-]?\d+)?[%)\p{Sc}]?\s*$/iu;
const CURRENCY = /\p{Sc}/u;
/** What programs write for a missing number. */
const NULL_LIKE = /^\s*(?:n\/?a|#n\/a|nan|null|none|nil|\\n|[-–—.?]+)?\s*$/i;
/** Any spelling of a number: sign, whole part without leading zeros, fraction, exponent. */
const LOOSE = /^([-+−]?)(?=\.?\d)0*(\d*)(?:\.(\d*))?(e[+-]?\d+)?$/i;
/** The booleans that the user is told of, and all that `--boolean` reads. */
const PLAIN_BOOLEAN = /^(?:true|false)$/i;
const BOOLEAN = /^\s*(?:(true|t|yes|y|1)|false|f|no|n|0)\s*$/i;
/** A column with more different words than this, or with longer ones, has text and not marks for missing numbers. */
const MARKS_MAX = 4;
const MARK_CHARS_MAX = 30;

/** How the cells of a column are read. */
export interface Reading {
  /** The decimal sign that the user has named. Only then are thousands separators read. */
  readonly decimal: Decimal | undefined;
  /** Whether the user has said that the column holds numbers, in whatever spelling. */
  readonly isNumbers: boolean;
  /** Whether the user has said that it holds booleans. */
  readonly isBooleans?: boolean;
}

/** A cell without the spaces around it, and without one currency sign before or after its digits. */
function bare(cell: string): string {
  const text = cell.trim();
  if (!CURRENCY.test(text)) return text;
  const amount = text.replace(/^([-+−]?)\s?\p{Sc}\s*|\p{Sc}$/u, "$1").trim();
  return amount.replace(/^\+(?=\d)/, "").replace("−", "-");
}

/** A cell as a JSON number with the same digits; undefined if it is no number, or might be a code. */
function numberOf(cell: string, decimal: Decimal, reading: Reading): string | undefined {
  let text = reading.isNumbers ? bare(cell) : cell;
  if (reading.decimal !== undefined && GROUPED[decimal].test(text))
    text = text.replaceAll(decimal === "point" ? /[^\d.-]/g : /[^\d,-]/g, "");
  if (decimal === "comma") {
    if (text.includes(".")) return undefined;
    text = text.replace(",", ".");
  }
  return reading.isNumbers ? looseNumberOf(text) : plainNumberIn(text);
}

function looseNumberOf(text: string): string | undefined {
  const [, sign, whole, fraction, exponent = ""] = LOOSE.exec(text) ?? [];
  if (sign === undefined) return undefined;
  const number = `${/[-−]/.test(sign) ? "-" : ""}${whole || 0}${fraction ? `.${fraction}` : ""}${exponent}`;
  return Number.isFinite(Number(number)) ? number : undefined;
}

function isAscendingPair(cell: string): boolean {
  const [, first, second] = /^([1-9]),([1-9])$/.exec(cell) ?? [];
  return Number(first) < Number(second);
}

/** A value and its line, for a message. */
interface Example {
  readonly cell: string;
  readonly line: number;
}

const describeExample = ({ cell, line }: Example): string => `line ${line} has ${shown(cell)}`;
const DECIDES = "--decimal point or --decimal comma decides";

/** One column of a table. It sees all its values, is settled by them alone, and then writes them. */
export class Column {
  /** Whether `settle` has found a cell with two meanings, such as `1.234` or `NA`. A cell like `007` or `$7` is simply text. */
  isDoubtful = false;
  readonly #name: string;
  readonly #reading: Reading;
  /** Counts of the values that are not empty, of those that look like a number, and like a missing one. */
  #filled = 0;
  #numberLike = 0;
  #nullLike = 0;
  /** The first value that is no number with each decimal sign. */
  readonly #notNumber: Partial<Record<Decimal, Example>> = {};
  #neither: Example | undefined;
  /** The values that may stand for a missing number, and the first one that cannot, such as `22-23`. */
  readonly #marks = new Set<string>();
  #text: Example | undefined;
  #ambiguous: Example | undefined;
  /** The first value with each currency sign. */
  readonly #currencies = new Map<string, Example>();
  #hasClearFraction = false;
  /** What tells fractions from lists of ids: a minus, and how many digits follow the commas. */
  #hasSign = false;
  readonly #places = new Set<number>();
  /** Whether all values are like `3,7`, as pairs of small ids are. */
  #hasOnlyPairs = true;
  #hasOnlyBooleans = true;
  /** Undefined: the column is text. */
  #decimal: Decimal | undefined;

  constructor(name: string, reading: Reading) {
    this.#name = name;
    this.#reading = reading;
  }

  get isEmpty(): boolean {
    return this.#filled === 0;
  }

  /** Whether it is text, although all its values are `true` or `false`. */
  get looksBoolean(): boolean {
    return this.#hasOnlyBooleans && !this.isEmpty && this.type === "text";
  }

  get type(): "number" | "boolean" | "text" {
    if (this.#reading.isBooleans) return "boolean";
    return this.#decimal === undefined ? "text" : "number";
  }

  /** Whether its values make sense only with decimal commas. */
  get hasCommas(): boolean {
    return this.#hasClearFraction && this.#notNumber.comma === undefined;
  }

  /** Takes a value that is not empty into account. Throws `BadInput` if it should be a boolean, and is none. */
  see(cell: string, line: number): void {
    this.#filled += 1;
    this.#hasOnlyBooleans &&= PLAIN_BOOLEAN.test(cell);
    if (this.#reading.isBooleans && !BOOLEAN.test(cell))
      throw new BadInput(
        `--boolean ${this.#name}: ${describeExample({ cell, line })}; ${nullOption(this.#name, cell)} makes null of such cells, if they stand for no value`,
      );
    const currency = CURRENCY.exec(cell)?.[0];
    if (currency !== undefined) this.#currencies.getOrInsert(currency, { cell, line });
    const is = (sign: Decimal): boolean =>
      this.#neither === undefined &&
      (this.#reading.decimal ?? sign) === sign &&
      numberOf(cell, sign, this.#reading) !== undefined;
    const [isPoint, isComma] = [is("point"), is("comma")];
    if (!isPoint) this.#notNumber.point ??= { cell, line };
    if (!isComma) this.#notNumber.comma ??= { cell, line };
    if (isPoint || isComma || NUMBER_LIKE.test(cell)) this.#numberLike += 1;
    else this.#seeWord(cell, line);
    if (!(isPoint || isComma)) this.#neither ??= { cell, line };
    if (isComma) this.#seePlaces(cell);
    if (isPoint === isComma || this.#hasClearFraction) return;
    if (AMBIGUOUS.test(bare(cell))) this.#ambiguous ??= { cell, line };
    else this.#hasClearFraction = true;
  }

  #seePlaces(cell: string): void {
    const at = cell.indexOf(",");
    this.#hasSign ||= at >= 0 && cell.startsWith("-");
    this.#hasOnlyPairs &&= isAscendingPair(cell);
    if (this.#places.size < 2) this.#places.add(at < 0 ? 0 : cell.length - at - 1);
  }

  /** Whether nothing proves that its commas make fractions. */
  get #mayBeLists(): boolean {
    const isConstant = this.#filled > 1 && this.#places.size === 1 && !this.#hasOnlyPairs;
    return !(this.#hasSign || isConstant);
  }

  #seeWord(cell: string, line: number): void {
    if (NULL_LIKE.test(cell)) this.#nullLike += 1;
    if (this.#text !== undefined || this.#marks.has(cell)) return;
    if (this.#marks.size === MARKS_MAX || cell.length > MARK_CHARS_MAX || /\d/.test(cell))
      this.#text = { cell, line };
    else this.#marks.add(cell);
  }

  /**
   * Decides the type. Returns what the user should know, as a text that continues "The column …". Throws `BadInput` if it
   * should hold numbers, and does not.
   * @param signs The decimal signs that need no proof (`usual`), and whether a comma may make a list.
   */
  settle(signs: {
    readonly usual: readonly Decimal[];
    readonly mayHaveLists: boolean;
  }): string | undefined {
    const { isNumbers, decimal: given } = this.#reading;
    if (this.type === "boolean" || (this.isEmpty && !isNumbers)) return undefined;
    const { point, comma } = this.#notNumber;
    const decimal = point === undefined ? "point" : "comma";
    let uncertainty: string | undefined;
    if (point !== undefined && comma !== undefined) {
      const isText = this.#numberLike === 0 || this.#numberLike * 2 < this.#filled - this.#nullLike;
      if (isText && !isNumbers) return undefined;
      const obstacle = this.#text ?? this.#neither;
      uncertainty = obstacle
        ? `${describeExample(obstacle)}; ${this.#cureOf(obstacle.cell)}`
        : `${describeExample(point)}, and ${describeExample(comma)}; ${DECIDES}`;
      this.isDoubtful = obstacle === undefined || this.#marks.has(obstacle.cell);
    } else if (given === undefined) {
      if (this.#ambiguous && !this.#hasClearFraction && !signs.usual.includes(decimal))
        uncertainty = `${describeExample(this.#ambiguous)}, a fraction or thousands; ${DECIDES}`;
      else if (point !== undefined && signs.mayHaveLists && this.#mayBeLists)
        uncertainty = `${describeExample(point)}, a fraction or a list; --decimal comma makes numbers of it`;
      this.isDoubtful = uncertainty !== undefined;
    }
    const [one, other] = this.#currencies.values();
    if (one && other && !this.isDoubtful)
      uncertainty = `${describeExample(one)}, and ${describeExample(other)}, another currency`;
    if (uncertainty !== undefined && isNumbers)
      throw new BadInput(`--number ${this.#name}: ${uncertainty}`);
    if (this.isDoubtful)
      return `may hold numbers or text: ${uncertainty}; ${this.#option("text")} keeps the cells as they are`;
    if (uncertainty !== undefined) return `stays text: ${uncertainty}`;
    this.#decimal = decimal;
    if (given !== undefined || point === undefined) return undefined;
    return `is read with decimal commas: ${describeExample(point)}; --decimal comma confirms that, and --text keeps it`;
  }

  #option(name: string): string {
    return `--${name}${this.#name.startsWith("-") ? "=" : " "}${typedWord(this.#name)}`;
  }

  /** The option that gets a column of numbers past a cell. */
  #cureOf(cell: string): string {
    if (this.#marks.has(cell))
      return `${Array.from(this.#marks, (mark) => nullOption(this.#name, mark)).join(" ")} makes null of such cells, if they stand for no value`;
    const { decimal: given } = this.#reading;
    const signs = given === undefined ? (["point", "comma"] as const) : [given];
    const number = this.#option("number");
    const sign = signs.find((decimal) => numberOf(cell, decimal, { decimal, isNumbers: true }));
    if (sign === undefined) return "no option makes a number of that";
    if (signs.some((one) => numberOf(cell, one, { decimal: given, isNumbers: true })))
      return `${number} makes numbers of it`;
    return `${CURRENCY.test(cell) ? `${number} ` : ""}--decimal ${sign} reads its thousands`;
  }

  /** A value as JSON. An empty one is null among numbers and booleans. */
  write(cell: string): string {
    if (this.#reading.isBooleans)
      return cell === "" ? "null" : `${Boolean(BOOLEAN.exec(cell)?.[1])}`;
    if (this.#decimal === undefined) return JSON.stringify(cell);
    if (cell === "") return "null";
    return numberOf(cell, this.#decimal, this.#reading) ?? JSON.stringify(cell);
  }
}
