// Makes a statement compare times and booleans as such. SQLite has only their strings and numbers, so all sides of a comparison
// with such a field are converted to one spelling: that of the most exact type among them. Only a side whose values all have
// that type is left alone. A choice such as `coalesce` converts just the values that are known to be times, because its result
// is shown.

import { excerptOf, sqlTime, toTime } from "../../../operators/mod.ts";
import { comparisonsOf, type Side } from "../sql-comparisons.ts";
import { type Column, type Field, hasOwnSpelling } from "../sql-scopes.ts";
import { unmarked } from "../sql-text.ts";
import type { FieldUses } from "../sql-uses.ts";
import type { Word } from "../sql-words.ts";
import { type Edit, edited, type Rewritten } from "./rewrites.ts";

/** A side, and what is known of it. */
interface Compared extends Side {
  /** Its words. */
  readonly own: readonly Word[];
  readonly fields: readonly Field[];
  /** Whether it has no values but those of `fields`. */
  readonly isKnown: boolean;
  readonly constant: Word["value"];
}

/** The text before and after a value. */
type Call = readonly [open: string, close: string];

/** The sides that lie in one span, with their calls. A subquery has one for each converted column. */
type Conversions = (readonly [side: Compared, call: Call])[];

const rankOf = ({ type }: Field): number =>
  ["number", "boolean", "date", "time", "instant"].indexOf(type ?? "");

/** Reads what a time or a boolean is compared with as such a value, and warns where the sides cannot be alike. */
export function withTypedComparisons(
  sql: string,
  words: readonly Word[],
  uses: FieldUses,
): Rewritten {
  const conversions = new Map<string, Conversions>();
  const comparisons = comparisonsOf(words, uses.columnCount);
  const isClosed = (sides: readonly Side[]): boolean => {
    const fields = sides.flatMap((side) => uses.fieldsOf(side));
    return sides.every((side) => {
      const [first, last] = side.span;
      const { text, value } = (first === last && words[first]) || {};
      if (isWholeDate(value)) return true;
      const isAlike =
        typeof value === "string" && fields.every((one) => spelt(one, value) === value);
      return isAlike || text === "null" || uses.fieldsOf(side).length > 0;
    });
  };
  /** The choices that may give a value in an unknown spelling. */
  const open = new Set(
    comparisons.flatMap(({ sides, choice }) =>
      choice === undefined || isClosed(sides) ? [] : choice,
    ),
  );
  const areKnown = (fields: readonly Field[]): boolean =>
    fields.length > 0 &&
    fields.every(({ choices = [], isMixed }) => !isMixed && !choices.some((at) => open.has(at)));
  const warnings = new Set(uses.shared.flatMap((columns) => warningOfShared(columns, areKnown)));
  // As `'never'` in `coalesce(shipped, 'never') = 'never'`.
  const placeholders = new Set(
    comparisons.flatMap(({ sides, choice, keepsFirst }) =>
      choice !== undefined || keepsFirst ? sides.map(({ span }) => words[span[0]]?.value) : [],
    ),
  );
  const hasMonths = words.some(({ value }) => value === "%Y-%m");
  for (const { sides: found, compound, choice, keepsFirst } of comparisons) {
    const [field] = (keepsFirst ? found.slice(0, 1) : found)
      .flatMap((one) => uses.fieldsOf(one))
      .sort((a, b) => rankOf(b) - rankOf(a));
    if (field === undefined) continue;
    for (const one of keepsFirst ? found.slice(1) : found) {
      const own = words.slice(one.span[0], one.span[1] + 1);
      const constant = own.length === 1 ? own[0]?.value : undefined;
      const fields = uses.fieldsOf(one);
      const side = { ...one, own, constant, fields, isKnown: areKnown(fields) };
      const isChoice = choice !== undefined;
      const isChecked = !isChoice && (constant === undefined || !placeholders.has(constant));
      const unlike = compound
        ? unlikenessInCompound(field, side, compound)
        : isChecked && unlikeness(field, side, hasMonths);
      if (unlike)
        warnings.add(
          `Field ${field.written} of ${unmarked(field.table)} is a ${field.type === "instant" ? "time" : field.type}, but ${unlike}`,
        );
      const call = compound ? undefined : conversionOf(field, side, isChoice);
      if (call !== undefined) conversions.getOrInsert(`${side.span}`, []).push([side, call]);
    }
  }
  // Where nested calls begin or end together, the outer one opens first and closes last.
  const pairs = [...conversions.values()]
    .map(editsOf)
    .sort(([a, aEnd], [b, bEnd]) => aEnd.at - a.at - (bEnd.at - b.at));
  const edits = [...pairs.map(([, close]) => close), ...pairs.map(([open]) => open).reverse()];
  return { sql: edited(sql, edits), warnings: [...warnings] };
}

/** A column of the same type needs none, so a join keeps its index. */
function conversionOf(field: Field, side: Compared, isChoice: boolean): Call | undefined {
  const [{ type, order = "" }, { fields, constant, isKnown }] = [field, side];
  const isAlike = isKnown && fields.every((one) => one.type === type);
  if (!hasOwnSpelling(field) || isAlike) return undefined;
  if (type !== "boolean")
    return isChoice && !(isKnown && fields.every(isTime)) && !isWrittenTime(side.own)
      ? undefined
      : [" compared_time(", `, '${type}', '${order}')`];
  // `is true` has a meaning of its own.
  return typeof constant === "number" ? undefined : [" compared_flag(", ")"];
}

/** A subquery is converted from outside, so that its own order, limit and grouping stay as they are. */
function editsOf(conversions: Conversions): readonly [open: Edit, close: Edit] {
  const [{ own, column }, call] = conversions[0] as Conversions[number];
  const [{ at }, { end }] = [own[0], own.at(-1)] as [Word, Word];
  let [open, close] = call;
  if (column !== undefined) {
    const names = Array.from({ length: column.count }, (_, place) => `c${place}`);
    const results = names.map(
      (name, place) =>
        conversions.find(([side]) => side.column?.place === place)?.[1].join(name) ?? name,
    );
    const table = `"<compared ${at}>"`;
    open = ` (with ${table}(${names}) as (select * from `;
    close = `) select ${results} from ${table})`;
  }
  return [
    { at, end: at, text: open },
    { at: end, end, text: close },
  ];
}

/** `using` and `natural` compare their columns as they are, so the types must agree. */
function warningOfShared(
  columns: readonly Column[],
  areKnown: (fields: readonly Field[]) => boolean,
): string[] {
  const fields = columns.flatMap(({ fields }) => [...fields]);
  const types = [...new Set(fields.flatMap(({ type }) => type ?? []))];
  const isUnknown = ({ fields }: Column): boolean =>
    !areKnown([...fields]) ||
    fields.values().some(({ sql, column }) => sql !== column && /->/.test(sql));
  if (fields.some(isTime) && columns.some(isUnknown)) types.push("text");
  return types.length > 1
    ? [
        `Column ${columns[0]?.name} has the types ${types.join(" and ")} in the tables that using or natural joins, so its values may not match: join with on`,
      ]
    : [];
}

const isTime = (field: Field): boolean => hasOwnSpelling(field) && field.type !== "boolean";

/** Whether a constant begins with a year, a month and a day, in any order. */
const isWholeDate = (constant: Word["value"]): boolean =>
  typeof constant === "string" && /^(?:\d{4}[-/]\d+[-/]\d|\d\d?[-/.]\w+[-/.]\d{4})/.test(constant);

/** Whether an expression is such a constant, or one call that gives a date or a time. */
const isWrittenTime = (own: readonly Word[]): boolean =>
  own.filter(({ group }) => group === own[0]?.group).length <= 3 &&
  (own.length === 1
    ? isWholeDate(own[0]?.value)
    : /^(?:date|datetime|to_time)$/.test(own[0]?.text ?? "") && own[1]?.text === "(");

/** A string in the spelling of a field. One that is no time stays. */
function spelt({ type, order }: Field, text: string): string {
  const time = type === "instant" ? toTime(text, order) : sqlTime(text, order);
  return `${(type === "date" ? time?.slice(0, 10) : time) ?? text}`;
}

const isDateSum = ([first, ...others]: readonly Word[]): boolean =>
  /^(?:current_date|current_timestamp|date|datetime|date_trunc|'.*)$/.test(first?.text ?? "") &&
  others.some(({ text, group }) => group === first?.group && /^[-+]$/.test(text));

/** Continues a sentence about a field if a side cannot be read as the field's type. */
function unlikeness(field: Field, side: Compared, hasMonths: boolean): string | undefined {
  const [{ type, order }, { constant }] = [field, side];
  if (isTime(field) && isDateSum(side.own))
    return "is compared with a sum, in which a date counts as its year: write date('now', '-7 days')";
  if (hasMonths && !side.isKnown && side.fields.some(isTime))
    return "may share a column with months, and 2024-05 is compared as 2024-05-01: cast the column to text to tell them apart";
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
  { fields, isKnown, constant, own, column }: Compared,
  compound: string,
): string | undefined {
  if (field.type === "boolean" && /^(?:true|false)$/i.test(`${constant}`))
    return `${compound} takes it as 1 or 0 beside the string ${constant}: write ${constant} without quotes`;
  if (!isTime(field)) return undefined;
  // The rows of the outermost `union all` are only shown.
  const isOtherType =
    (compound !== "union all" || own[0]?.group.open !== -1) &&
    fields.some(({ type }) => type !== field.type);
  const isAlike = own[0]?.text === (field.type === "date" ? "date" : "datetime");
  // Beside a time, a choice converts its own constants.
  const isOtherSpelling =
    !isAlike &&
    !fields.some(isTime) &&
    own.some(
      ({ value }) =>
        (constant !== undefined || isWholeDate(value)) &&
        typeof value === "string" &&
        spelt(field, value) !== value,
    );
  const isUnknown =
    constant === undefined && !isKnown && own[0]?.text !== "null" && !(isAlike && !column);
  return isOtherSpelling || isOtherType || (isUnknown && !compound.startsWith("union"))
    ? `${compound} takes it as a string beside values that may be spelt otherwise: convert both columns alike, as with to_time`
    : undefined;
}
