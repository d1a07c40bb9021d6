// Gives a field the type that keeps all of its values, or refuses the statement that needs a type where there is none.

import { quoted, written } from "../../../../base/lib/text/sql-name.ts";
import type { DeclaredField } from "../../../operators/mod.ts";
import { absent, mayLack } from "./absent.ts";
import { refusalBy } from "./guards/table.ts";
import type { TableLoader } from "./load.ts";
import type { Use } from "./needs/needs-types.ts";
import type { Role } from "./roles.ts";
import { KIND, type Member, type Shape } from "./shape.ts";
import { folded, isTextType, type Node } from "./tree.ts";

/** A type as `from_json` takes it: a name, a list of one item, or the fields of a struct. */
export type Structure = string | readonly [Structure] | { readonly [key: string]: Structure };

/** The kind of a column, as replies name it. */
export type FieldType = "number" | "boolean" | "time" | "date" | "text" | "json";

/** The type of numbers that a schema gives a field. */
type Declared = DeclaredField["number"];

/** What decides the type of single values. */
export type Scalars = Pick<
  Shape,
  "kinds" | "digits" | "scale" | "isLong" | "isRounded" | "isHuge" | "isFar"
>;

/** The kinds that JSON writes as numbers. */
export const NUMBERS = KIND.integer | KIND.fraction | KIND.exponent;
/** The kinds of strings in ISO 8601. */
export const TIMES = KIND.date | KIND.time | KIND.nanos;
/** The kinds that JSON writes as strings. */
export const STRINGS = KIND.text | KIND.empty | KIND.numeral | KIND.infinite | TIMES;
/** The kinds that contain other values. */
export const NESTED = KIND.object | KIND.list;

const DECIMAL_DIGITS_MAX = 38;
/** Leaves DuckDB room for the decimals of what a column is combined with. */
const DECIMAL_DIGITS = 28;
/** Amounts have no more decimals than this, and add up exactly. Longer fractions were computed as doubles. */
const AMOUNT_SCALE_MAX = 6;

/** The type of single values; undefined if they have none in common. @param declared What a schema says about them. */
export function scalarTypeOf(shape: Scalars, declared: Declared): string | undefined {
  // An empty string is null, except in text.
  const kinds = shape.kinds & ~KIND.empty;
  const areAll = (some: number): boolean => (kinds & ~some) === 0;
  if (shape.kinds === 0) return "NULL";
  if (kinds === KIND.boolean) return "BOOLEAN";
  if ((kinds & NUMBERS) !== 0 && areAll(NUMBERS | KIND.numeral | KIND.infinite))
    return numberTypeOf(shape, declared);
  if (kinds === KIND.date) return "DATE";
  if (kinds !== 0 && areAll(KIND.date | KIND.time)) return "TIMESTAMPTZ";
  if (kinds !== 0 && areAll(TIMES) && !shape.isFar) return "TIMESTAMPTZ_NS";
  return areAll(STRINGS) ? "VARCHAR" : undefined;
}

function numberTypeOf(
  { kinds, digits, scale, isLong, isRounded, isHuge }: Scalars,
  declared: Declared,
): string | undefined {
  if (declared === "double" && !isLong) return "DOUBLE";
  const isExact =
    (kinds & (KIND.exponent | KIND.infinite)) === 0 && digits + scale <= DECIMAL_DIGITS_MAX;
  if (isExact && scale === 0) return isHuge ? "HUGEINT" : "BIGINT";
  if (isExact && (isLong || declared === "decimal" || scale <= AMOUNT_SCALE_MAX))
    return `DECIMAL(${Math.max(digits + scale, DECIMAL_DIGITS)}, ${scale})`;
  return isRounded ? undefined : "DOUBLE";
}

/** Whether a field has numbers, and plain numbers in strings. It is a number, but a cast of it starts from each value's own text. */
export const isPartlyQuoted = ({ kinds }: Scalars): boolean =>
  (kinds & NUMBERS) !== 0 && (kinds & KIND.numeral) !== 0;

/**
 * Whether a statement makes a number of such a field. `*`, and a list or an object around it, show each value as it is stored. A
 * decimal would give `1.5` and `"1.10"` other texts, so a cast to text rules it out.
 */
function needsNumber({ scale }: Scalars, uses: readonly Use[]): boolean {
  const isText = ({ parent }: Use): boolean => isTextType(parent?.type_expr);
  return (
    uses.some(({ role }) => role === "shown" || role === "other") &&
    !(scale > 0 && uses.some(isText))
  );
}

/** A type that keeps every digit of a field's numbers, quoted or not, as a statement writes it; undefined if there is none. */
export function exactTypeOf({ kinds, digits, scale }: Scalars): string | undefined {
  if ((kinds & KIND.exponent) !== 0 || digits + scale > DECIMAL_DIGITS_MAX) return undefined;
  return scale === 0 ? "hugeint" : `decimal(${DECIMAL_DIGITS_MAX}, ${scale})`;
}

/** The kind of a field and of each field inside of it, by their paths. */
export function kindsOf(path: string, type: Structure): readonly (readonly [string, FieldType])[] {
  const members = typeof type === "string" || Array.isArray(type) ? [] : Object.entries(type);
  const inner = members.flatMap(([key, member]) => kindsOf(`${path}.${stepOf(key)}`, member));
  return [[path, fieldTypeOf(type)], ...inner];
}

/** A key as a step of such a path. */
export const stepOf = (key: string): string => (/[."]/.test(key) ? quoted(key) : key);

function fieldTypeOf(type: Structure): FieldType {
  if (typeof type !== "string" || type === "JSON") return "json";
  if (type.startsWith("TIMESTAMP")) return "time";
  if (type === "VARCHAR" || type === "NULL") return "text";
  return type === "DATE" ? "date" : type === "BOOLEAN" ? "boolean" : "number";
}

/** The refusal of a field without a common type. @param spelled The field as a statement can name it. */
export function mixed(spelled: string, examples: readonly string[], values: Scalars): Error {
  const type = (values.isLong ? exactTypeOf(values) : undefined) ?? "double";
  return refusalBy("mixedTypes", spelled, examples.slice(0, 4).join(" and "), type);
}

/** Finds the types of the fields of one topic, by the way in which a statement uses them. */
export class FieldTypes {
  /** The names of fields inside of a value that stays JSON, each with the keys from there on and its type. */
  readonly inJson = new Map<
    Node,
    { readonly keys: readonly string[]; readonly shape: Shape; readonly type: Structure }
  >();
  /** The conversions of fields without a common type, which need their text. */
  readonly asText = new Set<Node>();
  readonly #uses: readonly Use[];
  readonly #table: TableLoader;

  constructor(uses: readonly Use[], table: TableLoader) {
    this.#uses = uses;
    this.#table = table;
  }

  /** The members that a statement can name. Of keys that differ only in case, that is the one that it spells. */
  membersOf(shape: Shape, path: readonly string[]): readonly Member[] {
    const members = [...shape.members.values()].filter(
      ({ key, shape }) => shape && /^[^\0]+$/.test(key),
    );
    return [...Map.groupBy(members, ({ key }) => folded(key))].flatMap(([name, twins]) => {
      const spellings = this.#uses
        .flatMap(({ steps }) => (path.length === 0 ? steps.slice(0, 1) : steps.slice(1)))
        .filter((step) => folded(step) === name);
      const exact = twins.filter(({ key }) => spellings.includes(key));
      if (twins.length === 1 || spellings.length === 0) return twins;
      if (exact.length === 1) return exact;
      const paths = twins.map(({ key }) => `value->>'$.${[...path, key].map(written).join(".")}'`);
      throw refusalBy("caseTwins", paths.join(" or "));
    });
  }

  /** @param path The keys that lead to the field. Throws `Refused`. */
  typeOf(shape: Shape, path: readonly string[], isItem = false): Structure {
    const name = folded(path.at(-1) ?? "");
    const isTop = path.length === 1;
    const ends = this.#uses.filter(
      ({ steps }) => steps.length > 1 !== isTop && folded(steps.at(-1) ?? "") === name,
    );
    const spelled = path.map(written).join(".");
    const kinds = shape.kinds & ~KIND.empty;
    const hasRole = (...roles: readonly Role[]): boolean =>
      ends.some(({ role }) => roles.includes(role));
    // JSON functions refuse a struct, which has the keys of other records. Anything else would misread JSON.
    const isJson =
      (kinds & NESTED) !== 0 &&
      hasRole("json") &&
      !hasRole("other") &&
      !this.#table.needs.isPassedOn;
    // What is no object has no fields, which matters only to who sees the whole value.
    const isObject = shape.isWhole ? kinds === KIND.object : (kinds & KIND.object) !== 0;
    const struct = isObject && !isJson ? this.#structOf(shape, path) : undefined;
    if (struct !== undefined) return struct;
    if (kinds === KIND.list && shape.item !== undefined && !isJson)
      return [this.typeOf(shape.item, path, true)];
    const type = scalarTypeOf(shape, this.#table.declared(path.at(-1) ?? "")?.number);
    const isTyped = isPartlyQuoted(shape) ? !isItem && needsNumber(shape, ends) : true;
    if (type !== undefined && isTyped) return type;
    for (const { use, keys } of this.#usesInside(name)) this.#noteInJson(use, shape, path, keys);
    const isMixed = !isItem && (kinds & ~NESTED) !== 0;
    if (isMixed && hasRole("shown", "other")) throw mixed(spelled, shape.examples, shape);
    for (const { parent, role } of isMixed ? ends : [])
      if (role === "cast" && parent) this.asText.add(parent);
    return "JSON";
  }

  /** The uses that lead through a name, with their steps after it. */
  #usesInside(name: string): readonly { readonly use: Use; readonly keys: readonly string[] }[] {
    return this.#uses.flatMap((use) => {
      const at = use.steps.slice(0, -1).map(folded).indexOf(name);
      return at < 0 ? [] : [{ use, keys: use.steps.slice(at + 1) }];
    });
  }

  #noteInJson(
    { node }: Use,
    outer: Shape,
    path: readonly string[],
    steps: readonly string[],
  ): void {
    let [shape, keys]: [Shape, readonly string[]] = [outer, []];
    for (const step of steps) {
      const member = this.membersOf(shape, path).find(({ key }) => folded(key) === folded(step));
      if (member?.shape === undefined)
        throw absent(step, [shape], `$.${[...path, ...steps].map(written).join(".")}`);
      [shape, keys] = [member.shape, [...keys, member.key]];
    }
    this.inJson.set(node, { keys, shape, type: this.typeOf(shape, [...path, ...keys]) });
  }

  #structOf(shape: Shape, path: readonly string[]): Structure | undefined {
    // A struct cannot have keys that differ only in case. If the statement spells none of them, only arrows read them.
    const members = Map.groupBy(this.membersOf(shape, path), ({ key }) => folded(key))
      .values()
      .flatMap((twins) => (twins.length === 1 ? twins : []))
      .toArray();
    const names = new Set(members.map(({ key }) => folded(key)));
    if (shape.isWhole && (shape.isCrowded || names.size < shape.members.size)) return undefined;
    const nulls = this.#usesInside(folded(path.at(-1) ?? ""))
      .map(({ keys: [key = ""] }) => folded(key))
      .filter((key) => !names.has(key) && mayLack(this.#table, shape, key));
    const types = [
      ...members.map(({ key, shape: inner }) => [key, this.typeOf(inner as Shape, [...path, key])]),
      ...nulls.map((key) => [key, "NULL"]),
    ];
    if (types.length > 0) return Object.fromEntries(types);
    // The binder then names the key that is missing.
    return shape.isWhole ? undefined : { [shape.members.keys().next().value || "none"]: "NULL" };
  }
}
