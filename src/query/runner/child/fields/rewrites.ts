// Rewrites a statement where SQLite would otherwise read its fields differently from other databases.

import { type Word, wordsOf } from "../sql-words.ts";

/** A statement, and what its author should know. */
export interface Rewritten {
  readonly sql: string;
  readonly warnings: readonly string[];
}

/** Replaces the text from `at` to `end`. */
export interface Edit {
  readonly at: number;
  readonly end: number;
  readonly text: string;
}

/** Applies edits that do not overlap. Those at one place keep their order. */
export function edited(sql: string, edits: readonly Edit[]): string {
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
