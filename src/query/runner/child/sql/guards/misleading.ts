// Finds the fields whose strings are mostly quantities or times, which can come out in the wrong order as text.

import { written } from "../../../../../base/lib/text/sql-name.ts";
import { toNumber, toTime } from "../../../../operators/mod.ts";
import { exactTypeOf, type Structure } from "../field-types.ts";
import { KIND, type Shape } from "../shape.ts";
import { shapeOfText } from "../text-shape.ts";
import type { Suspect } from "./marks.ts";

const CLOCK = /^(?:[01]\d|2[0-3]):[0-5]\d(?::[0-5]\d(?:\.\d+)?)?$/;

/** Such strings. */
export interface Misleading extends Suspect {
  readonly isTime: boolean;
  /** Set if they all have this shape, and so are in order among themselves. */
  readonly shape: string | undefined;
  /** Set if they all are plain numbers: their most decimals. */
  readonly plainScale: number | undefined;
  /** The parts of a refusal: what they are, and how to order them. */
  readonly strings: string;
  readonly advice: string;
}

/** The same, before their source is known. */
export type Finding = Omit<Misleading, "source">;

/** Finds them in a value and in all of its fields and items. @param spelled The value as a statement can name it. */
export function misleadingIn(
  type: Structure,
  shape: Shape | undefined,
  spelled: string,
  keys: readonly string[] = [],
): readonly Finding[] {
  if (shape === undefined) return [];
  // The first item stands for all, since the advice must work on an item.
  if (Array.isArray(type)) return misleadingIn(type[0], shape.item, `${spelled}[1]`, keys);
  if (typeof type !== "string")
    return Object.entries(type).flatMap(([key, member]) =>
      misleadingIn(member, shape.members.get(key)?.shape, `${spelled}.${written(key)}`, [
        ...keys,
        key,
      ]),
    );
  const finding = type === "VARCHAR" ? findingOf(shape, spelled) : undefined;
  return finding === undefined ? [] : [{ keys, ...finding }];
}

function findingOf(shape: Shape, spelled: string): Omit<Finding, "keys"> | undefined {
  const { samples, isAligned, count, plainCount } = shape.strings;
  const numbers = samples.filter((text) => /\d/.test(text) && toNumber(text) !== undefined);
  const times = samples.filter(
    (text) => !numbers.includes(text) && (toTime(text, "dmy") ?? toTime(text, "mdy")),
  );
  // Plain numbers are counted. The other kinds are estimated, by samples from all of the strings.
  if (2 * plainCount <= count && 2 * (numbers.length + times.length) <= samples.length)
    return undefined;
  const isInOrder =
    isAligned &&
    numbers.every((text) => !/[-(]|\de[+\d]/i.test(text)) &&
    times.every((text) => /^\d{4}/.test(text));
  const isClock = numbers.length > times.length && numbers.every((text) => CLOCK.test(text));
  const isTime = isClock || (times.length >= numbers.length && times.length > 0);
  const exactType = exactTypeOf(shape);
  const isPlain = (shape.kinds & ~KIND.empty) === KIND.numeral && exactType !== undefined;
  const [example] = isTime && !isClock ? times : numbers;
  const timeForm = isClock ? `(${spelled})::time` : timeFormOf(spelled);
  const form = isTime ? timeForm : numberFormOf(spelled, shape);
  return {
    isTime,
    shape: isInOrder ? shapeOfText(samples[0] ?? "") : undefined,
    plainScale: isPlain ? shape.scale : undefined,
    strings: `${spelled} has ${isTime ? "times" : "numbers"} in strings, such as "${example}"`,
    advice: `Write ${form}, or (${spelled})::varchar for the order of texts, which suits a code, or a bound that is the beginning of the strings`,
  };
}

const timeFormOf = (spelled: string): string =>
  `to_time(${spelled}), with 'dmy' or 'mdy' as a second argument if the year comes last`;

/** `to_number` gives a double, which would round long numbers. */
function numberFormOf(spelled: string, shape: Shape): string {
  if (!shape.isLong) return `to_number(${spelled})`;
  const type = exactTypeOf(shape) ?? (shape.scale === 0 ? "bignum" : undefined);
  return type === undefined
    ? `to_number(${spelled}), which rounds them`
    : `try_cast(${spelled} as ${type})`;
}
