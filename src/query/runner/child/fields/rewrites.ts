// Rewrites a statement where SQLite would otherwise read its fields differently from other databases.

import { excerptOf, sqlTime } from "../../../operators/mod.ts";
import type { Field } from "../sql-scopes.ts";
import { unmarked } from "../sql-text.ts";
import type { FieldUse } from "../sql-uses.ts";
import { isWholeOperand, type Word, wordsOf } from "../sql-words.ts";

/** A statement, and what its author should know. */
export interface Rewritten {
  readonly sql: string;
  readonly warnings: readonly string[];
}

/** Replaces the text from `at` to `end`. */
interface Edit {
  readonly at: number;
  readonly end: number;
  readonly text: string;
}

function edited(sql: string, edits: readonly Edit[]): string {
  let [result, done] = ["", 0];
  for (const { at, end, text } of edits.toSorted((one, other) => one.at - other.at)) {
    result += sql.slice(done, at) + text;
    done = end;
  }
  return result + sql.slice(done);
}

const isColumn = (words: readonly Word[]): boolean =>
  words.length <= 3 &&
  words.every(({ text, value }) => value === undefined && /^[\p{L}_"`[.]/u.test(text));

/** Where a use's own side of its comparison stands. */
const placeOf = (words: readonly Word[] = []): string => `${words[0]?.at} ${words.length}`;

/** Reads what a time or a boolean is compared with as such a value, and warns where the two sides cannot be alike. */
export function withTypedComparisons(sql: string, uses: readonly FieldUse[]): Rewritten {
  const fields = new Map(
    uses.map(({ field, sides }) => [placeOf(sides.find(({ test }) => !test)?.words), field]),
  );
  const edits = new Map<number, readonly Edit[]>();
  const warnings = new Set<string>();
  for (const { field, sides } of uses)
    for (const { words, test } of sides) {
      const [first, last] = [words[0], words.at(-1)];
      if (!test || first === undefined || last === undefined || !isWholeOperand(words)) continue;
      const [constant, other] = [
        words.length === 1 ? first.value : undefined,
        fields.get(placeOf(words)),
      ];
      const unlike = isDateSum(field, words) ? DATE_SUM : unlikeness(field, constant, other);
      if (unlike !== undefined)
        warnings.add(
          `Field ${field.written} of ${unmarked(field.table)} is a ${field.type === "instant" ? "time" : field.type}, but is compared with ${unlike}`,
        );
      const [open, close] = conversionOf(field, constant, other) ?? [];
      if (open !== undefined && close !== undefined)
        edits.set(first.at, [
          { at: first.at, end: first.at, text: open },
          { at: last.end, end: last.end, text: close },
        ]);
    }
  return { sql: edited(sql, [...edits.values()].flat()), warnings: [...warnings] };
}

const DATE_SUM = "a sum, in which a date counts as its year: write date('now', '-7 days')";
const isTime = ({ type }: Field): boolean =>
  type === "time" || type === "date" || type === "instant";

const isDateSum = (field: Field, [first, ...others]: readonly Word[]): boolean =>
  isTime(field) &&
  /^(?:current_date|current_timestamp|date|datetime|date_trunc|'.*)$/.test(first?.text ?? "") &&
  others.some(({ text, group }) => group === first?.group && /^[-+]$/.test(text));

/** The call around the other side of a field's comparison. A column of the same type needs none, so a join keeps its index. */
function conversionOf(
  field: Field,
  constant: Word["value"],
  other: Field | undefined,
): readonly [open: string, close: string] | undefined {
  const { type, order = "" } = field;
  // `is true` has a meaning of its own.
  if (type === "boolean")
    return typeof constant === "string" ? [" compared_flag(", ")"] : undefined;
  // Of two spellings of times, the shorter is converted.
  const rankOf = (one: Field | undefined): number =>
    ["date", "time", "instant"].indexOf(one?.type ?? "");
  if (rankOf(field) <= rankOf(other)) return undefined;
  return [" compared_time(", `, '${type}', '${order}')`];
}

/** Describes the other side of a field's comparison if it cannot be read as the field's type. */
function unlikeness(
  { type, order }: Field,
  constant: Word["value"],
  other: Field | undefined,
): string | undefined {
  if (type === "instant") return undefined;
  if (type === "number" && (other?.type === "text" || other?.type === "json"))
    return `${other.written} of ${unmarked(other.table)}, which is ${other.type}`;
  if (constant === undefined || constant === "") return undefined;
  const isRead =
    type === "boolean"
      ? typeof constant !== "string" || /^(?:true|false|[01])$/i.test(constant)
      : (type !== "time" && type !== "date") || sqlTime(constant, order) !== undefined;
  return isRead ? undefined : `${excerptOf(constant)}, which is none`;
}

const AGGREGATE =
  /^(?:count|sum|total|avg|min|max|median|percentile\w*|stddev\w*|group_concat|string_agg|json_group_\w+)$/;

/** The expression of each alias, by its `select` and its name. */
function aliasesOf(words: readonly Word[]): Map<string, readonly Word[]> {
  const aliases = new Map<string, readonly Word[]>();
  const starts = new Map<number, number>();
  for (const [i, { text, name, clause, select }] of words.entries()) {
    if (clause !== "select") continue;
    const before = words[i - 1]?.text ?? "";
    if (/^(?:select|distinct|,)$/.test(text)) starts.set(select, i + 1);
    else if (/^(?:as|\)|end)$/.test(before) && /^(?:,|from)$/.test(words[i + 1]?.text ?? ""))
      aliases.set(
        `${select} ${name}`,
        words.slice(starts.get(select), before === "as" ? i - 1 : i),
      );
  }
  return aliases;
}

function isInAggregate(words: readonly Word[], { group, select }: Word): boolean {
  for (let { open } = group; open > select; open = words[open]?.group.open ?? -1)
    if (AGGREGATE.test(words[open - 1]?.text ?? "") || words[open - 1]?.text === "filter")
      return true;
  return false;
}

/**
 * Handles an alias with the name of a field, for which SQLite would take the field. The alias's expression takes the name's place
 * where the field cannot be meant: an aggregate after the grouping, and a `group by` of a field that is not selected. Wherever both
 * could be meant, the reply says which one is.
 */
export function withAliasesFirst(sql: string, isField: (name: string) => boolean): Rewritten {
  const words = wordsOf(sql, []);
  const aliases = aliasesOf(words);
  const edits: Edit[] = [];
  const warnings = new Set<string>();
  for (const [i, word] of words.entries()) {
    const expression = aliases.get(`${word.select} ${word.name}`);
    const isBare =
      word.value === undefined &&
      words[i - 1]?.text !== "." &&
      !/^[(.]$/.test(words[i + 1]?.text ?? "");
    if (expression === undefined || !isBare || !isField(word.name) || isInAggregate(words, word))
      continue;
    if (isFieldItself(expression, word.name)) continue;
    const clause = clauseOf(words, word);
    const isTotal = expression.some(
      ({ text }, at) => AGGREGATE.test(text) && expression[at + 1]?.text === "(",
    );
    const isNamed = (one: Word): boolean => one.name === word.name;
    // A whole term of `order by` means the alias already.
    const around = `${words[i - 1]?.text} ${words[i + 1]?.text ?? ""}`;
    const isTerm =
      word.clause === "order" && /^(?:by|,) (?:|[,)]|asc|desc|nulls|limit|collate)$/.test(around);
    if (isTerm || !/^(?:where|group|having|order)$/.test(clause)) continue;
    if (clause === "where" && (isTotal || expression.some(isNamed))) continue;
    const selected = words.filter(
      (one) => isNamed(one) && one.select === word.select && clauseOf(words, one) === "select",
    );
    // A copy of `?` would be another parameter.
    const isAlias =
      (clause === "group" ? !isTotal && selected.length === 1 : isTotal) &&
      expression.every(({ text }) => text !== "?");
    const means = isAlias ? "the alias, not the field" : "the field, not the alias";
    if (!isAlias || !isTotal)
      warnings.add(
        `In ${clause.replace(/group|order/, "$& by")}, ${word.name} means ${means} of that name: rename the alias`,
      );
    if (isAlias)
      edits.push({
        at: word.at,
        end: word.end,
        text: `(${sql.slice(expression[0]?.at, expression.at(-1)?.end)})`,
      });
  }
  return { sql: edited(sql, edits), warnings: [...warnings] };
}

/** As in `o.city as city` and `value->>'city' as city`. */
const isFieldItself = (expression: readonly Word[], name: string): boolean =>
  expression.at(-1)?.name === name && (isColumn(expression) || expression.at(-2)?.text === "->>");

/** The clause of a word's own `select`, whatever parentheses are around the word. */
function clauseOf(words: readonly Word[], word: Word): string {
  let outer = word;
  while (outer.group.open > word.select) outer = words[outer.group.open] as Word;
  return outer.clause;
}
