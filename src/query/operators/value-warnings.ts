// Judges a field by its values and by what a request does with it: finds a value that would make the answer wrong, and an SQL
// expression that reads it rightly.

import { type Scalar, toNumber, toTime, WHOLE_NUMBER } from "./readings.ts";

/** What a request does with a field. */
export type Use = "compute" | "order";

/** A way to read values, with the SQL that does so. */
interface Reader {
  read(value: Scalar): Scalar | undefined;
  around(sql: string): string;
}

/** Why an answer may be wrong. `cause` continues the name of the field. */
interface ValueWarning {
  readonly cause: string;
  /** Puts the remedy around the field. */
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
    around: (sql) => `to_number(replace((${sql})::varchar, '${unit}', ''))`,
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
    ...(known === undefined ? [] : [`reads ${shown(known)} as ${reader.read(known)}`]),
    ...(lost === undefined ? [] : [`gives null for ${shown(lost)}`]),
  ];
  const other = isOpen(reader, values) ? ". The values fit both 'dmy' and 'mdy'" : "";
  return {
    cause,
    around,
    effect: effects.length === 0 ? "" : `, which ${effects.join(" and ")}${other}`,
  };
}

/** Undefined if the strings of a field suit their use. */
export function warningAbout(all: readonly string[], use: Use): ValueWarning | undefined {
  if (use === "order") return ofOrder(all);
  const strings = all.filter((text) => !WHOLE_NUMBER.test(text));
  if (strings[0] === undefined) return undefined;
  const reader = readerOf(strings) ?? NUMBER;
  const inSeconds = (sql: string): string => `epoch(${reader.around(sql)})`;
  const cause = `is used as a number, but has values such as ${shown(strings[0])}`;
  return warning(cause, reader, all, TIMES.includes(reader) ? inSeconds : undefined);
}

/** Matches the strings that differ from this one only in their digits. */
const shapeOf = (text: string): RegExp =>
  new RegExp(
    `^${text.replace(/\+00:00|\.|\d/g, (part) => (/^\d/.test(part) ? "\\d" : `\\${part}`))}$`,
  );

/** Strings of one shape sort as their numbers do, and as their times if these have one zone. */
function haveOneShape(strings: readonly string[]): boolean {
  const [first = ""] = strings;
  if (!/^(?:\d{4}-[\d:T .-]{5,}?(?:Z|\+00:00)?|[\d.]+)$/.test(first) || /:.*-|\..*\./.test(first))
    return false;
  const shape = shapeOf(first);
  return strings.every((text) => shape.test(text));
}

function ofOrder(strings: readonly string[]): ValueWarning | undefined {
  const reader = strings.length === 0 || haveOneShape(strings) ? undefined : readerOf(strings);
  if (reader === undefined) return undefined;
  const misorder = misorderBy(reader, strings);
  return misorder ?? (isOpen(reader, strings) ? misorderBy(MONTH_FIRST, strings) : undefined);
}

function misorderBy(reader: Reader, all: readonly string[]): ValueWarning | undefined {
  // Other strings among the quantities, such as ids with a letter, have no right place.
  const sorted = all.filter((text) => MISSING.test(text) || reader.read(text) !== undefined).sort();
  const read = sorted.map(reader.read);
  const at = read.findIndex((one, i) => {
    const before = read[i - 1];
    return (
      i > 0 && (one === undefined ? before !== undefined : before === undefined || before > one)
    );
  });
  const pair = sorted.slice(at - 1, at + 1).map(shown);
  return at < 0
    ? undefined
    : warning(`is ordered as a string, so ${pair.join(" comes before ")}`, reader, all);
}

/**
 * Compiles the check of a filter by size whose bound is a string, and so meets strings as text. The check returns a warning
 * for a string that is on the other side of the bound as a number or a time. There is none if the bound is neither.
 * @param accepts The filter's operator, on the result of a comparison.
 */
export function compileBoundCheck(
  bound: string,
  accepts: (order: number) => boolean,
): ((text: string, isAccepted: boolean) => ValueWarning | undefined) | undefined {
  const readings = READERS.flatMap((reader) => {
    const limit = reader.read(bound);
    return limit === undefined ? [] : [{ reader, limit }];
  });
  if (readings.length === 0) return undefined;
  const aligned = haveOneShape([bound]) ? shapeOf(bound) : undefined;
  return (text, isAccepted) => {
    if (aligned?.test(text) || !/\d/.test(text)) return undefined;
    for (const { reader, limit } of readings) {
      const value = reader.read(text);
      if (value === undefined) continue;
      if (accepts(value < limit ? -1 : Number(value > limit)) === isAccepted) return undefined;
      const pair = [text, bound].sort().map(shown);
      return warning(`is compared as a string, so ${pair.join(" comes before ")}`, reader, [text]);
    }
    return undefined;
  };
}

/** The SQL that reads a field of a query as text. */
const sqlOf = (field: string): string =>
  field === "$key" ? "key" : `value->>'$.${field.replaceAll("'", "''")}'`;

/** A warning as a sentence. @param other Another remedy, which ends with "or". */
export const sentenceOf = (
  field: string,
  { cause, around, effect }: ValueWarning,
  other = "",
): string => `Field ${field} ${cause}: ${other}use SQL with ${around(sqlOf(field))}${effect}`;
