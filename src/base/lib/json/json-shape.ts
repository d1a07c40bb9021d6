// Measures JSON in its bytes, without allocating: the time and memory of parsing follow the number of values, not the size.
// It does not validate. For invalid JSON the figures cover at least the part that a parser reads before it fails.
// It has its own loop, because every JSON request passes it: a call of `JsonWalker` for each token takes twice as long.

import { BACKSLASH, COLON, COMMA, isDigit, QUOTE } from "./json-scanner.ts";

/** What parsing a JSON value costs. */
export interface JsonShape {
  /** The deepest nesting of lists and objects. */
  readonly depth: number;
  /** Number of values of any kind, at any depth. Names of members do not count. */
  readonly items: number;
  /** Number of lists and objects. */
  readonly containers: number;
  /** Numbers with an exponent of three digits or more: keeping their digits takes a hundred times as long. */
  readonly exponents: number;
}

/** The shape of a JSON value, and its place. */
export interface MeasuredJson extends JsonShape {
  /** The position after the value, or the position at which it passed a limit. */
  readonly end: number;
  /** Its bytes without white space. An escape in a string counts as one. */
  readonly compactBytes: number;
}

/**
 * Called for each member of an object, with the positions of its quoted name and the position after the colon. Returns the
 * position at which measuring continues: `after`, or the end of the member's value in order to leave that out.
 */
export type MemberVisitor = (depth: number, start: number, end: number, after: number) => number;

const SPACE = 32;
const LETTER_E = 101;
const LETTER_U = 117;
/** This bit makes a letter lower case, and turns `[` and `]` into `{` and `}`. */
const LOWER = 32;
const OPEN = 123;
const CLOSE = 125;

/** Measures the JSON value that begins at `start`, after white space. Stops as soon as it passes one of the limits in `max`. */
export function measureJson(
  bytes: Uint8Array,
  start: number,
  max: JsonShape,
  visit?: MemberVisitor,
): MeasuredJson {
  const { length } = bytes;
  let level = 0;
  let depth = 0;
  let items = 0;
  let containers = 0;
  let exponents = 0;
  let uncounted = 0;
  let stringStart = start;
  let stringEnd = start;
  let at = start;
  while (at < length) {
    const byte = bytes[at++] as number;
    if (byte <= SPACE) {
      uncounted += 1;
      continue;
    }
    if (byte === QUOTE) {
      stringStart = at - 1;
      while (at < length) {
        const inner = bytes[at++] as number;
        if (inner === QUOTE) break;
        if (inner !== BACKSLASH) continue;
        const escaped = bytes[at] === LETTER_U ? 5 : 1;
        at += escaped;
        uncounted += escaped;
      }
      stringEnd = at;
      items += 1;
    } else if ((byte | LOWER) === OPEN) {
      level += 1;
      items += 1;
      containers += 1;
      if (level > depth) depth = level;
      if (depth > max.depth || containers > max.containers) break;
    } else if ((byte | LOWER) === CLOSE) {
      level -= 1;
    } else if (byte === COLON) {
      // A colon that follows no name is invalid, and the parser fails there.
      if (stringEnd === stringStart) break;
      items -= 1;
      if (visit !== undefined) at = visit(level, stringStart, stringEnd, at);
      stringStart = stringEnd;
    } else if (byte !== COMMA) {
      const from = at;
      while (at < length && isInWord(bytes[at] as number)) at += 1;
      items += 1;
      if (at - from > 3 && hasLongExponent(bytes, from, at)) exponents += 1;
      if (exponents > max.exponents) break;
    }
    if (level <= 0 || items > max.items) break;
  }
  const end = Math.min(at, length);
  return { end, depth, items, containers, exponents, compactBytes: end - start - uncounted };
}

/** The first figure of a shape that is above its limit; undefined when it fits. */
export const excessOf = (shape: JsonShape, max: JsonShape): keyof JsonShape | undefined =>
  FIGURES.find((figure) => shape[figure] > max[figure]);

const FIGURES = ["depth", "items", "containers", "exponents"] as const;

/** Whether a byte can continue a number, `true`, `false` or `null`. */
const isInWord = (byte: number): boolean =>
  isDigit(byte) ||
  ((byte | LOWER) >= 97 && (byte | LOWER) <= 122) ||
  byte === 46 ||
  byte === 45 ||
  byte === 43;

function hasLongExponent(bytes: Uint8Array, from: number, end: number): boolean {
  let at = end - 1;
  while (at > from && isDigit(bytes[at] as number)) at -= 1;
  if (end - at <= 3) return false;
  const mark = bytes[at] === 43 || bytes[at] === 45 ? bytes[at - 1] : bytes[at];
  return ((mark as number) | LOWER) === LETTER_E;
}

/** About the memory that parsing JSON with exact numbers takes, as measured with `bench/growth.ts`. */
export const parsedBytes = ({ items, containers, exponents }: JsonShape): number =>
  32 * items + 40 * containers + 512 * exponents;
