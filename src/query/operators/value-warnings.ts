// Judges a field by its values and by what a request does with it: finds a value that would make the answer wrong, and an SQL
// expression that reads it rightly.

import { type Scalar, toNumber, toTime, WHOLE_NUMBER } from "./readings.ts";

/** Some values of a field. */
export interface Sample {
  readonly number: number | bigint | undefined;
  /** Distinct ones. They are fetched only if the judgement needs them. */
  strings(): readonly string[];
}

/** What a request does with a field. */
export interface Use {
  readonly kind: "compute" | "order" | "equal";
  /** The constants that it is compared with, each with the operator between the field and it. */
  readonly tests: readonly (readonly [operator: string, value: Scalar])[];
}

/** A way to read values, with the SQL that does so. */
interface Reader {
  read(value: Scalar): Scalar | undefined;
  around(sql: string): string;
}

/** Why an answer may be wrong. `cause` continues the name of the field. */
export interface ValueWarning {
  readonly cause: string;
  /** Puts the remedy around the field or a constant. */
  around(sql: string): string;
  /** Continues the advice with how the remedy reads a value, since that is a guess. */
  readonly effect: string;
}

const call = (
  name: string,
  read: (value: Scalar, option?: string) => Scalar | undefined,
  option?: string,
): Reader => ({
  read: (value) => read(value, option),
  around: (sql) => `${name}(${sql}${option ? `, '${option}'` : ""})`,
});
const NUMBER = call("to_number", toNumber);
const [DAY_FIRST, MONTH_FIRST] = [call("to_time", toTime, "dmy"), call("to_time", toTime, "mdy")];
const TIMES = [call("to_time", toTime), DAY_FIRST, MONTH_FIRST];
const READERS = [NUMBER, call("to_number", toNumber, ","), ...TIMES];
const AS_STRING: Reader = { read: String, around: (sql) => `cast(${sql} as text)` };
const MISSING = /^\s*(?:|-+|\?|n\/?a|nan|null|none|unknown)\s*$/i;
/** So many values choose the reader. */
const CHOOSING_MAX = 40;
const SHOWN_CHARS_MAX = 60;

const isString = (value: Scalar): value is string => typeof value === "string";
const shown = (value: Scalar): string =>
  isString(value)
    ? JSON.stringify(value.length > SHOWN_CHARS_MAX ? `${value.slice(0, SHOWN_CHARS_MAX)}…` : value)
    : `${value}`;

/** The reader that understands most of some values; undefined if that is less than half. */
function readerOf(all: readonly Scalar[]): Reader | undefined {
  const step = Math.ceil(all.length / CHOOSING_MAX);
  const values = all.filter((value, i) => i % step === 0 && !MISSING.test(`${value}`));
  const unit = /^[-\d.,]+( ?[\p{L}°/]{1,5})$/u.exec(values.find(isString) ?? "")?.[1] ?? "";
  const withoutUnit: Reader = {
    read: (value) => toNumber(`${value}`.replace(unit, "")),
    around: (sql) => `to_number(replace(${sql}, '${unit}', ''))`,
  };
  // Without other units of time, m may be metres or millions.
  if (unit.trim() === "m" && !all.some((value) => /\d ?(?:[mµun]?s|h|d)/.test(`${value}`)))
    return withoutUnit;
  let [best, most]: [Reader | undefined, number] = [undefined, values.length / 2 - 0.1];
  for (const reader of [...READERS, withoutUnit]) {
    if (most === values.length) break;
    const count = values.filter((value) => reader.read(value) !== undefined).length;
    if (count > most) [best, most] = [reader, count];
  }
  return best;
}

/** Whether these dates leave open if the day or the month comes first. */
const isOpen = (reader: Reader, values: readonly Scalar[]): boolean =>
  (reader === DAY_FIRST || reader === MONTH_FIRST) &&
  values.every((value) => !DAY_FIRST.read(value) === !MONTH_FIRST.read(value));

function warning(
  cause: string,
  reader: Reader,
  values: readonly Scalar[],
  around = reader.around,
): ValueWarning {
  const lost = values.find((value) => reader.read(value) === undefined);
  const known = values.find(
    (value) => isString(value) && !WHOLE_NUMBER.test(value) && reader.read(value) !== undefined,
  );
  const effects = [
    ...(known === undefined || reader === AS_STRING
      ? []
      : [`reads ${shown(known)} as ${reader.read(known)}`]),
    ...(lost === undefined ? [] : [`gives null for ${shown(lost)}`]),
  ];
  const other = isOpen(reader, values) ? ". The values fit both 'dmy' and 'mdy'" : "";
  return {
    cause,
    around,
    effect: effects.length === 0 ? "" : `, which ${effects.join(" and ")}${other}`,
  };
}

/** Undefined if the values suit their use. */
export function warningAbout(sample: Sample, use: Use): ValueWarning | undefined {
  if (use.kind !== "compute")
    return (
      ofKinds(sample, use) ?? (use.kind === "order" ? ofOrder(sample.strings(), use) : undefined)
    );
  const strings = sample.strings().filter((text) => !WHOLE_NUMBER.test(text));
  if (strings[0] === undefined) return undefined;
  const reader = readerOf(strings) ?? NUMBER;
  const inSeconds = (sql: string): string => `unixepoch(${reader.around(sql)}, 'subsec')`;
  const cause = `is used as a number, but has values such as ${shown(strings[0])}`;
  return warning(cause, reader, sample.strings(), TIMES.includes(reader) ? inSeconds : undefined);
}

/** A string never equals a number, and comes after all of them. */
function ofKinds(sample: Sample, { kind, tests }: Use): ValueWarning | undefined {
  const [number, constants] = [sample.number, tests.map(([, value]) => value)];
  const numeric = constants.find((value) => !isString(value));
  if (number === undefined && numeric === undefined) return undefined;
  const [string] = sample.strings();
  // A test such as `!= ''` is right for numbers.
  const written = constants
    .filter(isString)
    .filter((text) => kind === "order" || !MISSING.test(text));
  let cause: string;
  if (number !== undefined && string !== undefined)
    cause = `has both numbers and strings, such as ${shown(number)} and ${shown(string)}`;
  else if (number !== undefined && written[0] !== undefined)
    cause = `has numbers such as ${shown(number)}, but is compared with the string ${shown(written[0])}`;
  else if (string !== undefined && numeric !== undefined)
    cause = `has strings such as ${shown(string)}, but is compared with the number ${shown(numeric)}`;
  else return undefined;
  const strings = [...written, ...sample.strings()];
  const isAgainstGap = written.length < constants.filter(isString).length;
  const reader = isAgainstGap
    ? AS_STRING
    : (readerOf(strings) ?? (kind === "order" && tests.length > 0 ? NUMBER : AS_STRING));
  return warning(cause, reader, number === undefined ? strings : [number, ...strings]);
}

const holds = (operator: string, one: Scalar | undefined, other: Scalar): boolean =>
  one !== undefined && operator.includes(one < other ? "<" : one > other ? ">" : "=");

/** Strings of one shape sort as their numbers do, and as their times if these have one zone. */
function haveOneShape(strings: readonly string[]): boolean {
  const [first = ""] = strings;
  if (!/^(?:\d{4}-[\d:T .-]{5,}?(?:Z|\+00:00)?|[\d.]+)$/.test(first) || /:.*-|\..*\./.test(first))
    return false;
  const shape = new RegExp(
    `^${first.replace(/\+00:00|\.|\d/g, (part) => (/^\d/.test(part) ? "\\d" : `\\${part}`))}$`,
  );
  return strings.every((text) => shape.test(text));
}

function ofOrder(strings: readonly string[], { tests }: Use): ValueWarning | undefined {
  const isPlain = haveOneShape(strings);
  const reader =
    strings.length === 0 || (isPlain && tests.length === 0) ? undefined : readerOf(strings);
  if (reader === undefined) return undefined;
  const by = (one: Reader) => misorderBy(one, strings, tests, isPlain);
  return by(reader) ?? (isOpen(reader, strings) ? by(MONTH_FIRST) : undefined);
}

function misorderBy(
  reader: Reader,
  all: readonly string[],
  tests: Use["tests"],
  isPlain: boolean,
): ValueWarning | undefined {
  // Other strings among the quantities, such as ids with a letter, have no right place.
  const strings = isPlain
    ? all
    : all.filter((text) => MISSING.test(text) || reader.read(text) !== undefined);
  const sorted = strings.toSorted();
  const misplaced = (...pair: string[]): ValueWarning =>
    warning(
      `is ordered as a string, so ${pair.sort().map(shown).join(" comes before ")}`,
      reader,
      all,
    );
  for (const [operator, value] of tests) {
    const bound = reader.read(value);
    if (bound === undefined) continue;
    // Of strings that sort rightly, only the neighbours of the bound can be on its wrong side.
    const at = sorted.findLastIndex((text) => text < `${value}`);
    const near = isPlain ? sorted.slice(Math.max(0, at), at + 3) : sorted;
    const wrong = near.find(
      (text) => holds(operator, text, `${value}`) !== holds(operator, reader.read(text), bound),
    );
    if (wrong !== undefined) return misplaced(wrong, `${value}`);
  }
  const read = tests.length > 0 ? [] : sorted.map(reader.read);
  const at = read.findIndex(
    (one, i) =>
      i > 0 && (one === undefined ? read[i - 1] !== undefined : !holds("<=", read[i - 1], one)),
  );
  return at < 0 ? undefined : misplaced(...sorted.slice(at - 1, at + 1));
}
