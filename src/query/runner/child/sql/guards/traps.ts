// Finds the guards (`table.ts`) that the syntax tree alone shows. Each function judges one node, and returns the parts of its rule's
// message if the node is a trap.

import {
  argumentsOf,
  folded,
  functionOf,
  isBareNumeric,
  literalOf,
  type Node,
  walk,
} from "../tree.ts";
import { LocalTimes } from "./local-times.ts";
import { type GuardName, refusalBy } from "./table.ts";

/** A node, and what its statement tells about it. */
interface Site {
  readonly node: Node;
  readonly parent: Node | undefined;
  /** The columns `value` of `json_each` and `json_tree`, as `alias.value` in lower case. */
  readonly jsonItems: ReadonlySet<string>;
  readonly localTimes: LocalTimes;
}

type Finder = (site: Site) => readonly string[] | false;

/** A time of day with an offset or a zone other than UTC. */
const WITH_OFFSET = /\d:\d\d(?:\.\d+)? ?(?:[+-](?!00(?::?00)?$)\d|(?!UTC$|Z$)[A-Za-z])/;
const DATE_OR_TIME = /^\d{4}-\d\d-\d\d(?:[T ]\d|$)/;
/** DuckDB's names of `like` and `ilike`, and of their negations. */
const LIKE = /^!?~~/;

const jsonLike: Finder = ({ node, parent, jsonItems }) => {
  const isJson =
    node.syntax_type === "SINGLE_ARROW" ||
    functionOf(node) === "json_extract" ||
    jsonItems.has(folded(node.column_names?.join(".") ?? ""));
  return isJson && LIKE.test(functionOf(parent)) && [];
};

const timestampOffset: Finder = ({ node }) => {
  const text = literalOf(node.child, "STRING") ?? "";
  const isTimestamp = /^(?:timestamp(?:_\w+)?|datetime)$/i.test(node.type_expr?.type_name ?? "");
  return isTimestamp && WITH_OFFSET.test(text) && [text];
};

const listIndexZero: Finder = ({ node }) => {
  const isItem =
    node.type === "ARRAY_EXTRACT" || /^(?:list|array)_(?:extract|element)$/.test(functionOf(node));
  const [, index] = node.children ?? argumentsOf(node);
  return isItem && literalOf(index, "INTEGER") === "0" && [];
};

/** In a row value, `intersect` and `except`, a string does not take the type of what it meets. */
const timeInRow: Finder = ({ node }) => {
  const isSet = /^(?:INTERSECT|EXCEPT)$/.test(node.setop_type ?? "");
  const columns = isSet ? node.children?.flatMap((side) => side.select_list ?? []) : undefined;
  const items = functionOf(node) === "row" ? argumentsOf(node) : (columns ?? []);
  const time = items
    .map((item) => literalOf(item, "STRING") ?? "")
    .find((text) => DATE_OR_TIME.test(text));
  return time !== undefined && [time];
};

const formatOf = (call: Node): string | undefined =>
  argumentsOf(call)
    .map((one) => literalOf(one, "STRING"))
    .find((text) => text?.includes("%"));

/** Only a plain string shows whether the next rule applies. */
const computedFormat: Finder = ({ node }) =>
  functionOf(node) === "strftime" && formatOf(node) === undefined && [];

/** DuckDB writes what follows `%n` over the nanoseconds. */
const textAfterNanos: Finder = ({ node }) =>
  functionOf(node) === "strftime" && /(?<!%)(?:%%)*%n./s.test(formatOf(node) ?? "") && [];

const localTime: Finder = ({ node, localTimes }) => localTimes.isMixedIn(node) && [];

const toChar: Finder = ({ node }) => functionOf(node) === "to_char" && [];

const jsonElements: Finder = ({ node }) => isJsonElements(node) && [functionOf(node)];

/** A cast to `numeric` itself is rewritten (`../dialect/rewrites.ts`). */
const nestedNumeric: Finder = ({ node, parent }) =>
  isBareNumeric(node) && parent?.class !== "CAST" && [];

const FINDERS = {
  jsonLike,
  timestampOffset,
  listIndexZero,
  timeInRow,
  computedFormat,
  textAfterNanos,
  localTime,
  toChar,
  jsonElements,
  nestedNumeric,
} satisfies Partial<Record<GuardName, Finder>>;

/** Whether a node calls one of PostgreSQL's functions that make rows of a JSON list. */
export const isJsonElements = (node: Node | undefined): boolean =>
  /^jsonb?_array_elements(?:_text)?$/.test(functionOf(node));

/** Throws `Refused`. @param fields The names of all loaded fields, in lower case. */
export function checkTraps(statement: Node, fields: ReadonlySet<string>): void {
  const localTimes = new LocalTimes(statement, fields);
  const jsonItems = new Set<string>();
  walk(statement, ({ alias, function: call }) => {
    if (functionOf(call).startsWith("json_"))
      jsonItems.add(`${folded(alias || functionOf(call))}.value`);
  });
  walk(statement, (node, around) => {
    const site = { node, parent: around.at(-1), jsonItems, localTimes };
    for (const [name, find] of Object.entries(FINDERS)) {
      const parts = find(site);
      if (parts) throw refusalBy(name as GuardName, ...parts);
    }
  });
}
