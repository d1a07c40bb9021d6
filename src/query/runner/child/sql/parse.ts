// Turns the text of a statement into a syntax tree. Before that, DuckDB's own tokens settle what its grammar would not:
// `at` and `offset` as names, `:name` as a parameter, and that `->>'a'` binds more tightly than any operator.

import { decodeText, encodeText } from "../../../../base/lib/codecs/bytes.ts";
import { writeJson } from "../../../../base/lib/json/json.ts";
import type { SqlRequest } from "../../sql-request.ts";
import type { Database } from "./duckdb.ts";
import { refusalBy } from "./guards/table.ts";
import { isJsonElements } from "./guards/traps.ts";
import {
  constant,
  contains,
  folded,
  functionOf,
  invalid,
  type Node,
  replace,
  stringOf,
  walk,
} from "./tree.ts";

const ONLY_READS =
  "Statement must read and change nothing: one select, with, values, describe or summarize";
const TABLE_FUNCTIONS = ["unnest", "range", "generate_series", "json_each", "json_tree"];

interface Token {
  readonly kind: string;
  /** In lower case. */
  readonly word: string;
  /** As it is written, and with the space and the comments after it. */
  readonly text: string;
  readonly gap: string;
}

interface Parsed {
  readonly error_message?: string;
  readonly error_type?: string;
  readonly statements?: readonly {
    readonly node: Node;
    readonly named_param_map: readonly { readonly key: string; readonly value: number }[];
  }[];
}

/** Parses one statement that only reads, and puts the values of its parameters into it. */
export function parse(database: Database, { sql, params }: SqlRequest): Node {
  if ([sql, ...params].some((text) => typeof text === "string" && text.includes("\0")))
    throw invalid("Statement and params must not contain the character U+0000: write chr(0)");
  const tokens = tokensOf(database, sql);
  const treeOf = (spelled: readonly Token[]): Parsed => {
    const text = withArrowsGrouped(spelled).map((token) => token.text + token.gap);
    return serialized(database, text.join(""));
  };
  let parsed = treeOf(tokens);
  if (parsed.error_type === "parser") parsed = treeOf(tokens.map(respelled));
  if (parsed.error_message !== undefined) throw invalid(explained(parsed, tokens));
  const [statement, another] = parsed.statements ?? [];
  if (another !== undefined) throw invalid("Request has more than one statement");
  if (statement === undefined)
    throw invalid(
      `${ONLY_READS}. This one is empty or only a comment; curl -d @file removes line ends, --data-binary keeps them`,
    );
  const numbers = new Map(statement.named_param_map.map(({ key, value }) => [folded(key), value]));
  const wanted = Math.max(0, ...numbers.values());
  if (wanted !== params.length)
    throw invalid(`Statement has ${wanted} parameters, but params has ${params.length} values`);
  const described = statement.node.from_table?.query;
  nameColumns(described ?? statement.node, tokens);
  walk(statement.node, (node) => {
    checkReads(node);
    if (node.class === "PARAMETER")
      replace(
        node,
        constantOf(params[(numbers.get(folded(node.identifier ?? "")) ?? 0) - 1] ?? null),
      );
  });
  // As a subquery, `describe` can stand wherever a select can.
  return described
    ? selectFrom(ownSelect(database, "from (select 1)"), statement.node)
    : statement.node;
}

function serialized(database: Database, sql: string): Parsed {
  const [row] = database.rows(`select json_serialize_sql(${stringOf(sql)})`);
  // Unknown places are numbers beyond 2^53, and nothing needs the others.
  return JSON.parse(row?.[0] ?? "", (key, part) =>
    key.startsWith("query_location") ? undefined : part,
  );
}

/** The tree of a select that we have written ourselves. */
export const ownSelect = (database: Database, sql: string): Node =>
  serialized(database, sql).statements?.[0]?.node as Node;

/** Gives a select that reads from a subquery another subquery. */
export function selectFrom(select: Node, subquery: Node): Node {
  const from = select.from_table ?? {};
  return { ...select, from_table: { ...from, subquery: { ...from.subquery, node: subquery } } };
}

/** The text of a statement. */
export function textOf(database: Database, node: Node): string {
  // DuckDB takes no integer for a double.
  const tree = JSON.stringify({ error: false, statements: [{ node }] }).replace(
    /("sample_rate":-?\d+|"type":\{"id":"DOUBLE"[^{}]*\},"is_null":false,"value":\d+)(?=[,}])/g,
    "$1.0",
  );
  const [row] = database.rows(`select json_deserialize_sql(${stringOf(tree)}::json)`);
  return row?.[0] ?? "";
}

function tokensOf(database: Database, sql: string): readonly Token[] {
  const bytes = encodeText(sql);
  const found = database
    .rows(
      `select start::varchar, token_type::varchar, word from sql_tokenize(${stringOf(sql)}) where token_type <> 'COMMENT'`,
    )
    .toArray();
  const startOf = (i: number): number => Number(found[i]?.[0] ?? bytes.length);
  return found.map(([, kind, word], i) => {
    const all = decodeText(bytes.subarray(startOf(i), startOf(i + 1)));
    const text = all.slice(0, word?.length);
    return { kind: kind ?? "", word: folded(text), text, gap: all.slice(text.length) };
  });
}

const isName = (token: Token | undefined): boolean => /^[\p{L}_"]/u.test(token?.word ?? "");

/** A token as DuckDB needs it, if the statement has a syntax error otherwise. */
function respelled(token: Token, i: number, tokens: readonly Token[]): Token {
  const [before, next] = [tokens[i - 1], tokens[i + 1]];
  const isKeyword = token.word === "at" ? /^time$/ : /^[\d?$:(]/;
  const isParameter = before?.word === ":" && before.gap === "";
  if (/^(?:at|offset)$/.test(token.word) && !isKeyword.test(next?.word ?? "") && !isParameter)
    return { ...token, text: `"${token.text}"` };
  // After a name or a constant, the colon belongs to a struct, a slice or a lambda.
  const isAttached = before?.gap === "" && (before.kind !== "OPERATOR" || before.word === ")");
  return token.word === ":" && token.gap === "" && isName(next) && !isAttached
    ? { ...token, text: " $" }
    : token;
}

/** Puts parentheses around each `->` and `->>` that has a constant or a parameter after it. */
function withArrowsGrouped(tokens: readonly Token[]): readonly Token[] {
  const grouped = tokens.map((token) => ({ ...token }));
  const wordAt = (i: number): string => tokens[i]?.word ?? "";
  /** Where the operand begins that ends at each token. */
  const starts: number[] = [];
  const opened: number[] = [];
  for (const [i, { word }] of tokens.entries()) {
    if (/^[([{]$/.test(word)) opened.push(i);
    const own = /^[)\]}]$/.test(word) ? (opened.pop() ?? i) : i;
    const isCall = own < i && tokens[own - 1]?.gap === "" && /^[\p{L}_")\]]/u.test(wordAt(own - 1));
    const isPart = /^(?:\.|::)$/.test(wordAt(own - 1));
    const arrow =
      /^[-$:]$/.test(wordAt(i - 1)) && /^[\w]/.test(word)
        ? i - 2
        : /^['\d?]/.test(word)
          ? i - 1
          : -1;
    const isStep = /^->>?$/.test(wordAt(arrow));
    const start = starts[isStep ? arrow - 1 : isCall ? own - 1 : isPart ? own - 2 : -1] ?? own;
    starts.push(start);
    const [first, last] = [grouped[start], grouped[i]];
    // `'{"a":' || '1}' ->> 'a'` is meant as DuckDB reads it.
    if (
      !isStep ||
      first === undefined ||
      last === undefined ||
      (first.word.startsWith("'") && wordAt(start - 1) === "||")
    )
      continue;
    first.text = `(${first.text}`;
    last.text = `${last.text})`;
  }
  return grouped;
}

function explained(
  { error_type: type, error_message: message = "" }: Parsed,
  tokens: readonly Token[],
): string {
  if (type !== "parser")
    return tokens.some(({ word }) => word === "pivot")
      ? "A pivot must list its values with in (…)"
      : ONLY_READS;
  const words = tokens.map(({ word, gap }) => word + (gap && " ")).join("");
  if (/\b(?:from|join) \w+[-.]\w/.test(words))
    return `${message}. Write a topic name with - or . in double quotes`;
  return `${message}. If a field has the name of a keyword, such as "end", write it in double quotes`;
}

function checkReads(node: Node): void {
  if (node.type?.endsWith("_QUERY_NODE")) throw invalid(ONLY_READS);
  if (node.type === "SHOW_REF" && !node.query)
    throw invalid(
      "Statement cannot list tables. Each topic is one: see GET /broker/topics, or ayder topics",
    );
  if (functionOf(node) === "current_setting") throw invalid("Statement cannot read settings");
  const name = functionOf(node.function);
  if (isJsonElements(node.function)) throw refusalBy("jsonElements", name);
  if (node.type === "TABLE_FUNCTION" && !TABLE_FUNCTIONS.includes(name))
    throw invalid(`Statement can read topics and ${TABLE_FUNCTIONS.join(", ")}, but not ${name}`);
}

function constantOf(value: SqlRequest["params"][number]): Node {
  if (value === null) return constant("NULL_LITERAL", "");
  if (typeof value === "string") return constant("STRING", value);
  const text = writeJson(value);
  if (typeof value === "boolean") return constant("BOOLEAN", text);
  return constant(/^-?\d+$/.test(text) ? "INTEGER" : "NUMERIC", text);
}

const AFTER_ITEMS =
  /^(?:from|where|group|having|order|limit|union|except|intersect|window|qualify|;)$/;

/** Gives the computed columns of the result the text that the client wrote as their names, since rewriting would change those. */
function nameColumns(statement: Node, tokens: readonly Token[]): void {
  let select = statement;
  for (; select.children?.[0] !== undefined; select = select.children[0])
    if (select.setop_type === "UNION_BY_NAME") return;
  const items: string[] = [];
  let depth = 0;
  for (const [i, { word, text, gap }] of tokens.entries()) {
    const isOutside = depth === 0 && !/^(?:\.|as|distinct|within)$/.test(tokens[i - 1]?.word ?? "");
    if (isOutside && items.length > 0 && AFTER_ITEMS.test(word)) break;
    depth += Number(/^[([{]$/.test(word)) - Number(/^[)\]}]$/.test(word));
    if (depth === 0 && word === (items.length === 0 ? "select" : ",")) items.push("");
    else if (items.length > 0 && !(items.at(-1) === "" && /^(?:distinct|all)$/.test(word)))
      items[items.length - 1] += text + (/^\s*$/.test(gap) ? gap : " ");
  }
  if (items.length !== select.select_list?.length) return;
  for (const [i, item] of select.select_list.entries()) {
    const isNamed = item.class === "COLUMN_REF" && item.column_names?.length === 1;
    const isQualified = item.class === "COLUMN_REF" && isRelation(statement, item.column_names);
    if (!item.alias && !isNamed && !isQualified && !contains(item, (part) => part.class === "STAR"))
      item.alias = items[i]?.trim().replace(/^on\s*\([^)]*\)\s*/i, "") ?? "";
  }
}

/** Whether a name of two parts is a column of a table, and no nested field. */
const isRelation = (statement: Node, [first = "", ...rest]: readonly string[] = []): boolean =>
  rest.length === 1 &&
  contains(
    statement,
    (node) => !node.class && folded(node.alias || node.table_name || "") === folded(first),
  );
