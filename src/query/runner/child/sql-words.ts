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
  /** The indexes of the parentheses around it; -1 without any. */
  readonly group: { readonly open: number; close: number };
  readonly clause: string;
  /** The number of its item in the clause's list, from 1. */
  readonly item: number;
  /** The index of its `select`. */
  readonly select: number;
}

const NUMBER = /-?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?(?!\w)/iy;
const OPERATOR = /->>?|[<>=!]=|<>|<<|>>|\|\|/y;
const BEFORE_SIGN = /^(?:[<>=!]+|[(,]|between|and|or|where)$/;
const CLAUSE = /^(?:select|from|where|group|having|order|limit)$/;

/** The words of a statement that SQLite has accepted. */
export function wordsOf(sql: string, params: readonly (Scalar | boolean | null)[]): Word[] {
  const words: Word[] = [];
  const { numberAt } = parametersOf(sql);
  let scope = { group: { open: -1, close: -1 }, clause: "", item: 1, select: -1 };
  const outer: (typeof scope)[] = [];
  for (const { text: token, at } of tokensOf(sql)) {
    const last = words.at(-1);
    if (at < (last?.end ?? 0)) continue;
    [NUMBER.lastIndex, OPERATOR.lastIndex] = [at, at];
    const number =
      token !== "-" || BEFORE_SIGN.test(last?.text ?? "") ? NUMBER.exec(sql)?.[0] : undefined;
    const written = number ?? OPERATOR.exec(sql)?.[0] ?? token;
    const text = written.toLowerCase();
    const given =
      number === undefined
        ? (params[(numberAt.get(at) ?? 0) - 1] ?? literalOf(written))
        : Number(number);
    if (text === ")") {
      scope.group.close = words.length;
      scope = outer.pop() ?? scope;
    }
    if (CLAUSE.test(text) || text === "by")
      [scope.clause, scope.item] = [text === "by" ? (last?.text ?? "") : text, 1];
    if (text === "select") scope.select = words.length;
    if (text === ",") scope.item += 1;
    const [name, value] = [
      /^["`[]/.test(text) ? text.slice(1, -1) : text,
      typeof given === "boolean" ? Number(given) : given,
    ];
    words.push({ ...scope, text, name, at, end: at + written.length, value });
    if (text !== "(") continue;
    outer.push(scope);
    scope = { ...scope, group: { open: words.length - 1, close: -1 }, clause: "" };
  }
  return words;
}

function literalOf(token: string): string | boolean | undefined {
  if (token.startsWith("'")) return token.slice(1, -1).replaceAll("''", "'");
  return /^(?:true|false)$/i.test(token) ? token.length === 4 : undefined;
}
