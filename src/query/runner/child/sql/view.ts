// The view that gives a staged table its name, and each column its name and its type.

import { quoted, written } from "../../../../base/lib/text/sql-name.ts";
import { distinctNames } from "../row-writer.ts";
import { STAGE } from "./duckdb.ts";
import {
  type FieldType,
  FieldTypes,
  kindsOf,
  NUMBERS,
  type Structure,
  stepOf,
} from "./field-types.ts";
import type { Macros } from "./functions.ts";
import { type Misleading, misleadingIn } from "./guards/misleading.ts";
import { refusalBy } from "./guards/table.ts";
import { BUILT_IN, type BuiltIn, FIELD_PREFIX, type TableLoader } from "./load.ts";
import type { Path, Use } from "./needs/needs-types.ts";
import { KIND, type Member, type Shape } from "./shape.ts";
import { argumentsOf, callOf, folded, isConversion, type Node, replace, stringOf } from "./tree.ts";

/** A table as a statement sees it. */
export interface View {
  /** The name and the expression of each column. */
  readonly columns: readonly (readonly [string, string])[];
  readonly types: Readonly<Record<string, FieldType>>;
  /** Finds the strings whose order may mislead, which takes time. */
  misleading(): readonly Misleading[];
}

const isBuiltIn = (name: string): name is BuiltIn => Object.hasOwn(BUILT_IN, name);

/** Finds the columns of a loaded table, and adapts the statement's names and constants to them. Throws `Refused`. */
export function viewOf(table: TableLoader, macros: Macros): View {
  const { needs, stage } = table;
  const keys = new Set(stage.root.members.keys().map(folded));
  const uses = needs.uses
    .map((use) => resolved(use, keys, needs.name))
    .filter((use) => use !== undefined);
  const types = new FieldTypes(uses, table);
  const own = Object.entries(table.columns).map(([name, staged]) => {
    const conversions = {
      double: "$::bigint",
      varchar: "$",
      blob: staged.isBinary ? "$" : "decode($)",
    };
    return [name, conversions[staged.buffer.type].replace("$", staged.name)] as const;
  });
  if (needs.arrows.length > 0 && table.columns.value === undefined)
    own.push(["value", excerptOf(table)]);
  const named = new Set(uses.map(({ steps: [first = ""] }) => folded(first)));
  const fields = types
    .membersOf(stage.root, [])
    .filter((member) => stage.fields.has(member) && (needs.isAll || named.has(folded(member.key))))
    .map((member) => {
      const name = isBuiltIn(folded(member.key)) ? FIELD_PREFIX + member.key : member.key;
      const type = types.typeOf(member.shape as Shape, [name]);
      return [name, readerOf(table, member, type), type, member.shape] as const;
    });
  for (const [node, { keys, shape, type }] of types.inJson) {
    if (node.column_names === undefined) continue;
    const outer = { ...node, column_names: node.column_names.slice(0, -keys.length) };
    const json = `json_extract(${exact("v::varchar", false, hasLongFraction(shape))}, ${pathOf(keys)})`;
    const reader = `from_json(${json}, ${stringOf(JSON.stringify(type))})`;
    const findings = misleadingIn(type, shape, node.column_names.map(written).join("."));
    replace(node, macros.callOf(reader, outer, type, findings));
  }
  for (const conversion of types.asText) convertText(conversion);
  const names = distinctNames(
    fields.map(([name]) => name),
    folded,
  );
  return {
    misleading: () =>
      fields.flatMap(([name, , type, shape], i) => {
        const source = { type, table: needs.name, column: names[i] ?? name };
        return misleadingIn(type, shape, written(name)).map((finding) => ({ source, ...finding }));
      }),
    columns: [...own, ...fields.map(([name, sql]) => [name, sql] as const)],
    types: Object.fromEntries(fields.flatMap(([name, , type]) => kindsOf(stepOf(name), type))),
  };
}

/** Lets a conversion take the text of a JSON value. Its operand can also be a namesake with a type. */
function convertText(conversion: Node): void {
  const operandOf = (node: Node): Node | undefined => node.child ?? argumentsOf(node)[0];
  const [operand, ofText] = [operandOf(conversion), structuredClone(conversion)];
  const copy = operandOf(ofText);
  if (!isConversion(conversion) || operand === undefined || copy === undefined) return;
  replace(copy, callOf("unquoted", copy));
  replace(conversion, callOf("if", callOf("is_json", operand), ofText, conversion));
}

/** The statement that creates a table's view. */
export function createView({ needs, stage }: TableLoader, columns: View["columns"]): string {
  const names = distinctNames(
    columns.map(([name]) => name),
    folded,
  );
  const list = columns.map(([, sql], i) => `${sql} as ${quoted(names[i] ?? "")}`);
  return `create or replace view ${quoted(needs.name)} as select ${list.join() || `null as ${STAGE}`} from ${stage.table}`;
}

/** Settles whether a use means a built-in column, which gives undefined, or a field. `_key` becomes `key` in the statement. */
function resolved(use: Use, keys: ReadonlySet<string>, table: string): Use | undefined {
  const [first = "", ...rest] = use.steps;
  const name = folded(first);
  if (keys.has(name) && isBuiltIn(name) && use.role !== "json")
    throw refusalBy("builtInName", first, table);
  if (isBuiltIn(name)) return undefined;
  if (keys.has(name)) return use;
  const bare = first.slice(name.startsWith("_") ? 1 : FIELD_PREFIX.length);
  if (!isBuiltIn(folded(bare))) return use;
  if (name.startsWith(FIELD_PREFIX)) return { ...use, steps: [bare, ...rest] };
  use.node.column_names?.splice(-use.steps.length, 1, bare);
  return undefined;
}

/** JSON with only the fields at which the paths of arrows begin. It stands in for `value` where nothing else needs that. */
function excerptOf({ needs, stage }: TableLoader): string {
  const keys = new Set(needs.arrows.map(({ path }) => path[0]));
  const members = [...stage.fields]
    .filter(([{ key }]) => keys.has(key))
    .map(
      ([{ key }, { name }], i) =>
        `${stringOf(`${i === 0 ? "" : ","}${JSON.stringify(key)}:`)}, coalesce(${name}, 'null')`,
    );
  return `concat(${["'{'", ...members, "'}'"]})`;
}

/** The expression that reads a staged field. */
function readerOf({ stage }: TableLoader, member: Member, type: Structure): string {
  const [shape, staged] = [member.shape as Shape, stage.fields.get(member)?.name];
  const isNested = typeof type !== "string";
  const json = exact(`${staged}`, stage.hasHalfPairs, isNested && hasLongFraction(shape));
  if (isNested) return `from_json(${json}, ${stringOf(JSON.stringify(type))})`;
  if (type === "JSON") return `${json}::json`;
  if (type === "NULL") return "null";
  if (type === "VARCHAR") return `json_extract_string(${json}, '$')`;
  const filled = (shape.kinds & KIND.empty) === 0 ? staged : `nullif(${staged}, '""')`;
  if (type === "DATE" || type.startsWith("TIMESTAMP"))
    return `json_extract_string(${filled}, '$')::${type}`;
  return (shape.kinds & (KIND.infinite | KIND.numeral)) === 0
    ? `${filled}::${type}`
    : `trim(${filled}, '"')::${type}`;
}

/** Passes JSON through `exact_json` if DuckDB would refuse it, or would round one of its numbers. */
export const exact = (json: string, isOdd: boolean, isLong: boolean, mark = ""): string =>
  isOdd || isLong ? `exact_json(${json}, '${isLong ? mark : "none"}')` : json;

/** Whether a double would round some fraction in a field. */
export const hasLongFraction = (shape: Shape | undefined): boolean =>
  shape !== undefined &&
  ((shape.isLong && shape.scale > 0 && (shape.kinds & NUMBERS) !== 0) ||
    hasLongFraction(shape.item) ||
    shape.members.values().some((member) => hasLongFraction(member.shape)));

/** A path as a user writes it. */
export const spelled = (path: Path, spell: (key: string) => string): string =>
  `$${path.map((step) => (typeof step === "string" ? `.${spell(step)}` : `[${step < 0 ? "#" : ""}${step}]`)).join("")}`;

/** A path as a constant of SQL. DuckDB takes the key `*` for a wildcard, except in a JSON pointer. */
export const pathOf = (path: Path): string =>
  stringOf(
    path.includes("*")
      ? path.map((step) => `/${`${step}`.replaceAll("~", "~0").replaceAll("/", "~1")}`).join("")
      : spelled(path, (key) => `"${key.replaceAll(/["\\]/g, "\\$&")}"`),
  );
