// Finds the strings of a field that are mostly quantities or times, which would come out in the wrong order as text.

import { written } from "../../../../base/lib/text/sql-name.ts";
import { toNumber, toTime } from "../../../operators/mod.ts";
import type { Structure } from "./field-types.ts";
import type { Suspect } from "./order.ts";
import type { Shape } from "./shape.ts";

/** Such strings, with the message that refuses their order. */
export interface Misleading extends Suspect {
  readonly complaint: string;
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
  if (Array.isArray(type)) return misleadingIn(type[0], shape.item, spelled, keys);
  if (typeof type !== "string")
    return Object.entries(type).flatMap(([key, member]) =>
      misleadingIn(member, shape.members.get(key)?.shape, `${spelled}.${written(key)}`, [
        ...keys,
        key,
      ]),
    );
  const complaint = type === "VARCHAR" ? complaintOf(shape, spelled) : undefined;
  return complaint === undefined ? [] : [{ keys, complaint }];
}

function complaintOf({ samples, isAligned }: Shape, spelled: string): string | undefined {
  const numbers = samples.filter((text) => /\d/.test(text) && toNumber(text) !== undefined);
  const times = samples.filter(
    (text) => !numbers.includes(text) && (toTime(text, "dmy") ?? toTime(text, "mdy")),
  );
  const isInOrder =
    isAligned &&
    numbers.every((text) => !/[-(]|\de[+\d]/i.test(text)) &&
    times.every((text) => /^\d{4}/.test(text));
  if (isInOrder || 2 * (numbers.length + times.length) <= samples.length) return undefined;
  const [what, example, form] =
    numbers.length > times.length
      ? ["numbers", numbers[0], `to_number(${spelled})`]
      : [
          "times",
          times[0],
          `to_time(${spelled}), with 'dmy' or 'mdy' as a second argument if the year comes last`,
        ];
  return `${spelled} has ${what} in strings, such as "${example}", which would be ordered as text. Write ${form}, or (${spelled})::varchar for the order of texts`;
}
