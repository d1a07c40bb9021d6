// Arbitrary-precision decimal numbers. A double keeps 15 digits of a decimal; `Decimal` keeps all digits.

/** Maximum characters of a number. Longer numbers are refused: the time to convert them grows with the square of their length. */
export const NUMBER_CHARS_MAX = 1024;
/** Maximum number of digits after the decimal point. An exponent can add many such digits to a short text. */
const SCALE_MAX = 2048;
/** A decimal number with at most this many characters and no exponent survives a round trip through a double. */
const DOUBLE_CHARS = 15;

const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;
const INTEGER = /^-?\d+$/;

/** A finite number of any precision. A double counts as the shortest decimal that JavaScript prints for it. */
export type Numeric = number | bigint | Decimal;

const raw = (text: string): unknown =>
  (JSON as unknown as { readonly rawJSON: (text: string) => unknown }).rawJSON(text);

/** A decimal number of any length: `unscaled / 10 ** scale`. */
export class Decimal {
  readonly #unscaled: bigint;
  readonly #scale: number;
  readonly #isText: boolean;

  /** @param isText Whether the decimal is written to JSON as a string instead of a number. */
  constructor(unscaled: bigint, scale: number, isText = false) {
    this.#unscaled = unscaled;
    this.#scale = scale;
    this.#isText = isText;
  }

  /** Converts a double or a bigint to a `Decimal`. */
  static of(value: Numeric): Decimal {
    if (value instanceof Decimal) return value;
    if (typeof value === "bigint") return whole(value);
    // The text of a finite double is always short enough to be parsed.
    return parse(String(value)) ?? whole(BigInt(value));
  }

  /** The double that is nearest to this decimal. Infinite when the decimal is out of range. */
  get double(): number {
    return Number(this.toString());
  }

  plus(other: Decimal): Decimal {
    const scale = Math.max(this.#scale, other.#scale);
    return new Decimal(this.#at(scale) + other.#at(scale), scale);
  }

  /** Returns a negative number, 0 or a positive number if this decimal is less than, equal to or greater than `other`. */
  compareTo(other: Decimal): number {
    const scale = Math.max(this.#scale, other.#scale);
    const difference = this.#at(scale) - other.#at(scale);
    return difference < 0n ? -1 : difference > 0n ? 1 : 0;
  }

  /** Converts this decimal to a double or a bigint, if one of them keeps all of its digits. Otherwise removes its trailing zeros. */
  simplest(): Numeric {
    const { double } = this;
    if (Number.isFinite(double) && Decimal.of(double).compareTo(this) === 0) return double + 0;
    const digits = this.#unscaled.toString();
    let scale = this.#scale;
    while (scale > 0 && digits.at(scale - this.#scale - 1) === "0") scale -= 1;
    const unscaled = this.#unscaled / 10n ** BigInt(this.#scale - scale);
    return scale === 0 ? unscaled : new Decimal(unscaled, scale);
  }

  /** Formats the decimal with all its digits, without an exponent. */
  toString(): string {
    if (this.#scale === 0) return this.#unscaled.toString();
    const isNegative = this.#unscaled < 0n;
    const digits = (isNegative ? -this.#unscaled : this.#unscaled)
      .toString()
      .padStart(this.#scale + 1, "0");
    return `${isNegative ? "-" : ""}${digits.slice(0, -this.#scale)}.${digits.slice(-this.#scale)}`;
  }

  /** The decimal as JSON text. */
  get json(): string {
    return this.#isText ? `"${this}"` : this.toString();
  }

  toJSON(): unknown {
    return this.#isText ? this.toString() : raw(this.toString());
  }

  #at(scale: number): bigint {
    return scale === this.#scale
      ? this.#unscaled
      : this.#unscaled * 10n ** BigInt(scale - this.#scale);
  }
}

const whole = (value: bigint): Decimal => new Decimal(value, 0);

/** Parses a number with or without an exponent; undefined when it has too many digits after the point. */
function parse(text: string): Decimal | undefined {
  const [, minus = "", digits = "", fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  const scale = fraction.length - Number(exponent);
  if (digits === "" || Math.abs(scale) > SCALE_MAX) return undefined;
  const unscaled = BigInt(minus + digits + fraction);
  return scale >= 0 ? new Decimal(unscaled, scale) : whole(unscaled * 10n ** BigInt(-scale));
}

/**
 * Parses a JSON number without losing digits: into a double if that keeps all digits, otherwise a bigint or a `Decimal`.
 * Undefined when the number is too large for a double or has too many digits.
 */
export function exactNumber(source: string): Numeric | undefined {
  // Adding 0 turns a parsed floating-point -0 into 0.
  const double = Number(source) + 0;
  if (source.length <= DOUBLE_CHARS && !/e/i.test(source)) return double;
  if (source.length > NUMBER_CHARS_MAX) return undefined;
  if (INTEGER.test(source)) return Number.isSafeInteger(double) ? double : BigInt(source);
  if (String(double) === source) return double;
  if (!Number.isFinite(double)) return undefined;
  // With an exponent, so few digits survive too, unless the double is subnormal.
  if (source.length <= DOUBLE_CHARS && Math.abs(double) >= 1e-307) return double;
  // The digits are compared as text: arithmetic would cost as much as the exponent says, however short the number is.
  const [, minus = "", integer = "", fraction = "", exponent = "0"] = NUMBER.exec(source) ?? [];
  const all = integer + fraction;
  const writtenScale = fraction.length - Number(exponent);
  if (all === "" || Math.abs(writtenScale) > SCALE_MAX) return undefined;
  let [start, end] = [0, all.length];
  while (all[start] === "0") start += 1;
  if (start === end) return 0;
  while (all[end - 1] === "0") end -= 1;
  const digits = minus + all.slice(start, end);
  const scale = writtenScale - (all.length - end);
  const power = end - start - 1 - scale;
  if (double.toExponential().replace(".", "") === `${digits}e${power < 0 ? "" : "+"}${power}`)
    return double;
  return scale > 0 ? new Decimal(BigInt(digits), scale) : BigInt(digits) * 10n ** BigInt(-scale);
}

// An exponent needs its sign, because codes like 12E3 are more common than such numbers.
const PLAIN_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]\d{1,2})?$/;
/** A double keeps every decimal number of this many digits. */
const EXACT_DIGITS = 15;

/** The text, if it is a JSON number that a double keeps. Others may be codes, such as 007. */
export function plainNumberIn(text: string): string | undefined {
  if (!PLAIN_NUMBER.test(text)) return undefined;
  if (text.length <= EXACT_DIGITS) return text;
  const number = Number(text);
  if (!/[.e]/i.test(text)) return Number.isSafeInteger(number) ? text : undefined;
  const digits = text.replace(/e.*/i, "").replaceAll(/\D/g, "").replace(/^0+/, "");
  return digits.length <= EXACT_DIGITS || shortestDigitsOf(number) === digits.replace(/0+$/, "")
    ? text
    : undefined;
}

const shortestDigitsOf = (number: number): string =>
  number.toExponential().replaceAll(/e.*|\D/g, "");
