// Places each token of a statement: its parentheses, its clause and its `select`. That needs no grammar.

import type { Scalar } from "../../operators/mod.ts";
import { parametersOf, tokensOf } from "./sql-text.ts";

/** A token, with operators and numbers in one piece. */
export interface Word {
  /** In lower case. */
  readonly text: string;
  /** The same without quotes. */
  readonly name: string;
  readonly at: number;
  readonly end: number;
  /** Of a literal or a parameter. */
  readonly value: Scalar | undefined;
  /** The indexes of the parentheses around it, or of `case` and `end`; -1 without any. */
  readonly group: { readonly open: number; close: number };
  readonly clause: string;
  /** The index of its `select`. */
  readonly select: number;
}

const NUMBER = /(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?(?!\w)/iy;
const OPERATOR = /->>?|[<>=!]=|<>|<<|>>|\|\|/y;
const CLAUSE = /^(?:select|from|where|group|having|order|limit)$/;

/** The words of a statement that SQLite has accepted. */
export function wordsOf(sql: string, params: readonly (Scalar | boolean | null)[]): Word[] {
  const words: Word[] = [];
  const { numberAt } = parametersOf(sql);
  let scope = { group: { open: -1, close: -1 }, clause: "", select: -1 };
  const outer: (typeof scope)[] = [];
  for (const { text: token, at } of tokensOf(sql)) {
    const last = words.at(-1);
    if (at < (last?.end ?? 0)) continue;
    [NUMBER.lastIndex, OPERATOR.lastIndex] = [at, at];
    const number = NUMBER.exec(sql)?.[0];
    const written = number ?? OPERATOR.exec(sql)?.[0] ?? token;
    // In `is distinct from`, no clause begins.
    const text =
      last?.text === "distinct" && /^from$/i.test(written) ? "!=" : written.toLowerCase();
    const given =
      number === undefined
        ? (params[(numberAt.get(at) ?? 0) - 1] ?? literalOf(written))
        : Number(number);
    if (text === (words[scope.group.open]?.text === "case" ? "end" : ")")) {
      scope.group.close = words.length;
      scope = outer.pop() ?? scope;
    }
    if (CLAUSE.test(text) || text === "by")
      scope.clause = text === "by" ? (last?.text ?? "") : text;
    if (text === "select") scope.select = words.length;
    const [name, value] = [
      /^["'`[]/.test(text) ? text.slice(1, -1) : text,
      typeof given === "boolean" ? Number(given) : given,
    ];
    words.push({ ...scope, text, name, at, end: at + written.length, value });
    if (text !== "(" && text !== "case") continue;
    outer.push(scope);
    scope = { ...scope, group: { open: words.length - 1, close: -1 }, clause: "" };
  }
  return words;
}

function literalOf(token: string): string | boolean | undefined {
  if (token.startsWith("'")) return token.slice(1, -1).replaceAll("''", "'");
  return /^(?:true|false)$/i.test(token) ? token.length === 4 : undefined;
}

/** A word as SQL that needs no parameters. */
export const sqlOf = ({ text, value }: Word): string =>
  typeof value === "string"
    ? `'${value.replaceAll("'", "''")}'`
    : /^[\d.]/.test(text)
      ? text
      : `${value ?? text}`;

/** One side of a comparison. `test` is the operator between the field and it; the field's own side has none. */
export interface Operand {
  readonly words: readonly Word[];
  readonly test?: string;
}

/** After these, an operand begins, so parentheses are no call and a name is no alias. */
export const BEFORE_OPERAND =
  /^(?:|[-+*/%<>=!|&~(,.]+|select|distinct|all|where|having|on|by|and|or|not|is|between|case|when|then|else)$/;
/** The words that compare their neighbours. */
export const COMPARING = /^(?:[<>=!]=|[<>=]|<>|is|in|between)$/;
const BOUNDARY =
  /^(?:[,;]|and|or|not|when|then|else|as|on|by|select|distinct|all|from|where|group|having|order|limit|window|union|except|intersect|join|left|right|inner|cross|full|asc|desc|collate|natural|using|nulls|like|glob|regexp|isnull|notnull|escape)$/;
const OPERAND_WORDS_MAX = 100;

/** The words from an index on, forwards or backwards, that bind more tightly than a comparison. */
export function operandAt(
  words: readonly Word[],
  first: number,
  step: 1 | -1,
  wordsMax = OPERAND_WORDS_MAX,
): readonly Word[] {
  const group = words[first]?.group;
  const found: Word[] = [];
  for (
    let at = first;
    at !== group?.open && at !== group?.close && found.length < wordsMax;
    at += step
  ) {
    const word = words[at];
    if (
      word === undefined ||
      (word.group === group && (BOUNDARY.test(word.text) || COMPARING.test(word.text)))
    )
      break;
    found.push(word);
  }
  return step > 0 ? found : found.reverse();
}

/** The sides of the comparison that some words are one side of, in their order; undefined if they are none. */
export function comparisonAt(
  words: readonly Word[],
  from: number,
  to: number,
): readonly Operand[] | undefined {
  const text = (i: number): string => words[i]?.text ?? "";
  const next = text(to + 1) === "not" ? to + 2 : to + 1;
  const [operator, sides]: [string, Operand[]] = [
    text(next),
    [{ words: words.slice(from, to + 1) }],
  ];
  if (!COMPARING.test(operator)) {
    const test = text(from - 1).replace(/[<>]/g, (sign) => (sign === "<" ? ">" : "<"));
    return /^[<>=!]+$/.test(test)
      ? [{ words: operandAt(words, from - 2, -1), test }, ...sides]
      : undefined;
  }
  let at = operator === "in" || text(next + 1) === "not" ? next + 2 : next + 1;
  do {
    const test = operator === "between" ? `${"><"[sides.length - 1]}=` : operator;
    const side = operandAt(words, at, 1);
    sides.push({ words: side, test });
    at += side.length + 1;
  } while (operator === "in" ? text(at - 1) === "," : operator === "between" && sides.length < 3);
  return sides;
}
