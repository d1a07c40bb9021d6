// Makes a statement compare times and booleans as such. SQLite has only their strings and numbers, so all sides of a comparison
// with such a field are converted to one spelling: that of the most exact type among them.

import { excerptOf, sqlTime } from "../../../operators/mod.ts";
import { type Comparison, comparisonsOf, type Side } from "../sql-comparisons.ts";
import { type Field, hasOwnSpelling } from "../sql-scopes.ts";
import { unmarked } from "../sql-text.ts";
import type { FieldUses } from "../sql-uses.ts";
import type { Word } from "../sql-words.ts";
import { type Edit, edited, type Rewritten } from "./rewrites.ts";

/** A side, and what is known of it. */
interface Compared extends Side {
  readonly first: Word;
  readonly last: Word;
  readonly fields: readonly Field[];
  readonly constant: Word["value"];
}

/** The sides that lie in one span, each with the field whose spelling it gets. A subquery has one for each converted column. */
type Conversions = (readonly [side: Compared, like: Field])[];

const rankOf = ({ type }: Field): number =>
  ["number", "boolean", "date", "time", "instant"].indexOf(type ?? "");

/** Reads what a time or a boolean is compared with as such a value, and warns where the sides cannot be alike. */
export function withTypedComparisons(
  sql: string,
  words: readonly Word[],
  uses: FieldUses,
): Rewritten {
  const conversions = new Map<string, Conversions>();
  const warnings = new Set<string>();
  for (const { sides: found, compound } of comparisonsOf(words, uses.columnCount)) {
    const sides = found.map((side): Compared => {
      const [first, last] = side.span.map((i) => words[i]) as [Word, Word];
      const constant = first === last && side.column === undefined ? first.value : undefined;
      return { ...side, first, last, constant, fields: uses.fieldsOf(side) };
    });
    const [field] = sides.flatMap(({ fields }) => fields).sort((a, b) => rankOf(b) - rankOf(a));
    if (field === undefined) continue;
    for (const side of sides) {
      const unlike =
        compound === undefined
          ? unlikeness(field, side, words)
          : unlikenessInCompound(field, side, compound);
      if (unlike !== undefined)
        warnings.add(
          `Field ${field.written} of ${unmarked(field.table)} is a ${field.type === "instant" ? "time" : field.type}, but ${unlike}`,
        );
      if (compound === undefined && needsConversion(field, side))
        conversions.getOrInsert(`${side.span}`, []).push([side, field]);
    }
  }
  return { sql: edited(sql, [...conversions.values()].flatMap(editsOf)), warnings: [...warnings] };
}

/** A column of the same type needs none, so a join keeps its index. */
function needsConversion(field: Field, { fields, constant, column }: Compared): boolean {
  if (!hasOwnSpelling(field)) return false;
  // `is true` has a meaning of its own.
  if (field.type === "boolean" && typeof constant === "number") return false;
  const isAlike = ({ type, isMixed }: Field): boolean => type === field.type && !isMixed;
  return column !== undefined || fields.length === 0 || !fields.every(isAlike);
}

const callOf = ({ type, order = "" }: Field): readonly [open: string, close: string] =>
  type === "boolean" ? [" compared_flag(", ")"] : [" compared_time(", `, '${type}', '${order}')`];

/** A subquery is converted from outside, so that its own order, limit and grouping stay as they are. */
function editsOf(conversions: Conversions): Edit[] {
  const [{ first, last, column }, field] = conversions[0] as Conversions[number];
  let [open, close] = callOf(field);
  if (column !== undefined) {
    const names = Array.from({ length: column.count }, (_, place) => `c${place}`);
    const results = names.map((name, place) => {
      const like = conversions.find(([side]) => side.column?.place === place)?.[1];
      return like === undefined ? name : callOf(like).join(name);
    });
    const table = `"<compared ${first.at}>"`;
    open = ` (with ${table}(${names}) as (select * from `;
    close = `) select ${results} from ${table})`;
  }
  return [
    { at: first.at, end: first.at, text: open },
    { at: last.end, end: last.end, text: close },
  ];
}

const isTime = (field: Field): boolean => hasOwnSpelling(field) && field.type !== "boolean";

function isDateSum({ first, span }: Compared, words: readonly Word[]): boolean {
  if (!/^(?:current_date|current_timestamp|date|datetime|date_trunc|'.*)$/.test(first.text))
    return false;
  const others = words.slice(span[0] + 1, span[1] + 1);
  return others.some(({ text, group }) => group === first.group && /^[-+]$/.test(text));
}

/** Continues a sentence about a field if a side cannot be read as the field's type. */
function unlikeness(field: Field, side: Compared, words: readonly Word[]): string | undefined {
  const [{ type, order }, { constant }] = [field, side];
  if (isTime(field) && isDateSum(side, words))
    return "is compared with a sum, in which a date counts as its year: write date('now', '-7 days')";
  const other = side.fields.find((one) => one.type === "text" || one.type === "json");
  if (type === "number" && other !== undefined && side.column === undefined)
    return `is compared with ${other.written} of ${unmarked(other.table)}, which is ${other.type}`;
  if (type === "instant" || constant === undefined || constant === "") return undefined;
  const isRead =
    type === "boolean"
      ? typeof constant !== "string" || /^(?:true|false|[01])$/i.test(constant)
      : !isTime(field) || sqlTime(constant, order) !== undefined;
  return isRead ? undefined : `is compared with ${excerptOf(constant)}, which is none`;
}

/** The columns of a compound query are its result too, so they are not converted. A label such as `'total'` beside days is fine. */
function unlikenessInCompound(
  field: Field,
  { fields, constant }: Compared,
  compound: NonNullable<Comparison["compound"]>,
): string | undefined {
  if (!hasOwnSpelling(field)) return undefined;
  const time = constant === undefined ? undefined : sqlTime(constant, field.order);
  const isOtherSpelling =
    field.type === "boolean"
      ? /^(?:true|false)$/i.test(`${constant}`)
      : time !== undefined && constant !== (field.type === "date" ? time.slice(0, 10) : time);
  const isUnknown = constant === undefined && fields.length === 0 && compound !== "union";
  return isOtherSpelling || isUnknown || fields.some(({ type }) => type !== field.type)
    ? `${compound} compares it as a string with values that may be spelt otherwise: convert both columns alike, as with to_time`
    : undefined;
}
