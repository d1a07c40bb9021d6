// Parses Avro schemas (specification 1.12): types with full names, aliases, defaults and logical types. References by name
// are resolved. The nesting and the size of a schema are limited.

import { parseJson } from "../../../base/lib/json/json.ts";
import { jsonErrorAt } from "../../../base/lib/json/json-error.ts";
import { lineFeedsIn } from "../../../base/lib/text/lines.ts";
import type { Value } from "../compare.ts";
import type { Logical, Primitive } from "./avro-logical.ts";
import { connectLogical } from "./conventions.ts";
import { readSchema } from "./quoted-schema.ts";

/** An Avro type. All references to a record, an enum or a fixed share one object, so types can be recursive. */
export type AvroType =
  | { readonly kind: Primitive; readonly logical?: Logical | undefined }
  | { readonly kind: "array"; readonly items: AvroType }
  | { readonly kind: "map"; readonly values: AvroType }
  | AvroUnion
  | AvroFixed
  | AvroEnum
  | AvroRecord;

/** Avro's union type: a value has one of several types. */
export interface AvroUnion {
  readonly kind: "union";
  readonly branches: readonly AvroType[];
}

/** Avro's `fixed` type: a fixed number of bytes. */
export interface AvroFixed {
  readonly kind: "fixed";
  readonly name: string;
  readonly aliases: readonly string[];
  readonly size: number;
  readonly logical: Logical | undefined;
}

/** Avro's `enum` type: one of several symbols. */
export interface AvroEnum {
  readonly kind: "enum";
  readonly name: string;
  readonly aliases: readonly string[];
  readonly symbols: readonly string[];
  readonly fallback: string | undefined;
}

/** Avro's `record` type, with its fields in order. */
export interface AvroRecord {
  readonly kind: "record";
  readonly name: string;
  readonly aliases: readonly string[];
  /** The fields of an Avro record type. They are filled in after the type is registered by name, because types can be recursive. */
  readonly fields: AvroField[];
}

/** A field of an Avro record. */
export interface AvroField {
  readonly name: string;
  readonly aliases: readonly string[];
  readonly type: AvroType;
  /** The default value of the Avro field; undefined when the field has none. */
  readonly fallback: Value | undefined;
}

/** The error for an invalid Avro or Protobuf schema. It says what is wrong, and where. */
export class SchemaError extends Error {
  override readonly name = "SchemaError";
}

const PRIMITIVES: ReadonlySet<string> = new Set([
  "null",
  "boolean",
  "int",
  "long",
  "float",
  "double",
  "bytes",
  "string",
]);
const NESTING_MAX = 64;
const TYPES_MAX = 20_000;
const FIXED_BYTES_MAX = 1_048_576;
const NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

type Source = { readonly [key: string]: Value };

/** The line and column of a position in a schema's text, both counted from 1. */
export function placeIn(text: string, at: number): string {
  const before = text.slice(0, at);
  const line = 1 + lineFeedsIn(before);
  return `line ${line}, column ${at - before.lastIndexOf("\n")}`;
}

/** Finds a type that another schema defines, by its full name. */
export type FindType = (name: string) => AvroType | undefined;

/** A schema that a registry has. Its names may be any: nobody can edit it, and binary records do not depend on them. */
interface Stored {
  /** Gets the types that it defines. */
  readonly named: Map<string, AvroType>;
}

/** Parses an Avro schema. @throws SchemaError with the position of the error. */
export function parseAvroSchema(text: string, findType?: FindType, stored?: Stored): AvroType {
  let source: Value;
  try {
    source = parseJson(text);
  } catch (error) {
    const name = text.trim();
    // Some schema registries store a primitive Avro type as its bare name, without quotes.
    if (PRIMITIVES.has(name)) return new Parser().type(name, "", "$", 0);
    const at = jsonErrorAt(text);
    const reason = error instanceof Error ? error.message : String(error);
    throw new SchemaError(at === undefined ? reason : `Not JSON at ${placeIn(text, at)}`);
  }
  return new Parser(findType, stored).type(source, "", "$", 0);
}

/** The full name of the outermost type of an Avro schema; undefined when it has none, or the schema is invalid. */
export function definedName(text: string): string | undefined {
  try {
    return nameOf(readSchema(text, parseObject), "", "$").name;
  } catch {
    return undefined;
  }
}

function parseObject(text: string): Source {
  const source = parseJson(text);
  if (typeof source !== "object" || source === null) throw new SchemaError("Not an object");
  return source as Source;
}

/** The name of an Avro type without its namespace. */
export const shortName = (name: string): string => name.slice(name.lastIndexOf(".") + 1);

/** What tells a branch of a union from the others: its full name, or else its kind. */
export const labelOf = (type: AvroType): string => ("name" in type ? type.name : type.kind);

class Parser {
  readonly #named: Map<string, AvroType>;
  readonly #findType: FindType | undefined;
  readonly #spelling: RegExp;
  #types = 0;

  constructor(findType?: FindType, stored?: Stored) {
    this.#named = stored?.named ?? new Map();
    this.#spelling = stored === undefined ? NAME : /^/;
    this.#findType = findType;
  }

  type(source: Value | undefined, namespace: string, place: string, depth: number): AvroType {
    this.#types += 1;
    if (depth > NESTING_MAX) throw new SchemaError(`Nested deeper than ${NESTING_MAX} at ${place}`);
    if (this.#types > TYPES_MAX) throw new SchemaError(`More than ${TYPES_MAX} types at ${place}`);
    if (typeof source === "string") return this.#byName(source, namespace, place);
    if (Array.isArray(source)) return this.#union(source, namespace, place, depth);
    if (typeof source !== "object" || source === null)
      throw new SchemaError(`A type must be a name, a list or an object at ${place}`);
    return this.#complex(source as Source, namespace, place, depth);
  }

  #byName(name: string, namespace: string, place: string): AvroType {
    if (PRIMITIVES.has(name)) return { kind: name as Primitive };
    const full = name.includes(".") || namespace === "" ? name : `${namespace}.${name}`;
    const known =
      this.#named.get(full) ??
      this.#named.get(name) ??
      this.#findType?.(full) ??
      this.#findType?.(name);
    if (known === undefined) throw new SchemaError(`Unknown type ${name} at ${place}`);
    return known;
  }

  #union(sources: readonly Value[], namespace: string, place: string, depth: number): AvroType {
    const branches = sources.map((source, i) =>
      this.type(source, namespace, `${place}[${i}]`, depth + 1),
    );
    const seen = new Set<string>();
    for (const branch of branches) {
      const label = labelOf(branch);
      if (branch.kind === "union")
        throw new SchemaError(`A union must not hold another union directly at ${place}`);
      if (seen.has(label)) throw new SchemaError(`A union has ${label} twice at ${place}`);
      seen.add(label);
    }
    return { kind: "union", branches };
  }

  #complex(source: Source, namespace: string, place: string, depth: number): AvroType {
    const { type, items, values } = source;
    switch (type) {
      case "array":
        return {
          kind: "array",
          items: this.type(items, namespace, `${place}.items`, depth + 1),
        };
      case "map":
        return {
          kind: "map",
          values: this.type(values, namespace, `${place}.values`, depth + 1),
        };
      case "record":
      case "error":
        return this.#record(source, namespace, place, depth);
      case "enum":
        return this.#enum(source, namespace, place);
      case "fixed":
        return this.#fixed(source, namespace, place);
      default: {
        if (typeof type !== "string" || !PRIMITIVES.has(type))
          return this.type(type, namespace, `${place}.type`, depth + 1);
        const kind = type as Primitive;
        return {
          kind,
          logical: logicalOf(source, kind, undefined) ?? connectLogical(source, kind),
        };
      }
    }
  }

  #record(source: Source, namespace: string, place: string, depth: number): AvroType {
    const { name, inner } = nameOf(source, namespace, place, this.#spelling);
    const { fields } = source;
    if (!Array.isArray(fields))
      throw new SchemaError(`A record needs a list of fields at ${place}`);
    const record: AvroRecord = {
      kind: "record",
      name,
      aliases: aliasesOf(source, inner),
      fields: [],
    };
    this.#define(record, place);
    const seen = new Set<string>();
    for (const [i, field] of fields.entries()) {
      const there = `${place}.fields[${i}]`;
      if (typeof field !== "object" || field === null || Array.isArray(field))
        throw new SchemaError(`A field must be an object at ${there}`);
      const { name: fieldName, type, aliases, default: fallback } = field as Source;
      if (typeof fieldName !== "string" || !this.#spelling.test(fieldName))
        throw new SchemaError(`A field needs a name of letters, digits and _ at ${there}.name`);
      if (seen.has(fieldName))
        throw new SchemaError(`Field ${fieldName} is defined twice at ${there}`);
      seen.add(fieldName);
      record.fields.push({
        name: fieldName,
        aliases: listOfTexts(aliases),
        type: this.type(type, inner, `${there}.type`, depth + 1),
        fallback,
      });
    }
    return record;
  }

  #enum(source: Source, namespace: string, place: string): AvroType {
    const { name, inner } = nameOf(source, namespace, place, this.#spelling);
    const { symbols: words, default: fallback } = source;
    const symbols = listOfTexts(words);
    if (symbols.length === 0 || !symbols.every((symbol) => this.#spelling.test(symbol)))
      throw new SchemaError(`An enum needs a list of symbols at ${place}.symbols`);
    if (new Set(symbols).size < symbols.length)
      throw new SchemaError(`A symbol is repeated at ${place}.symbols`);
    if (fallback !== undefined && !(typeof fallback === "string" && symbols.includes(fallback)))
      throw new SchemaError(`A default must be one of the symbols at ${place}.default`);
    return this.#define(
      { kind: "enum", name, aliases: aliasesOf(source, inner), symbols, fallback },
      place,
    );
  }

  #fixed(source: Source, namespace: string, place: string): AvroType {
    const { name, inner } = nameOf(source, namespace, place, this.#spelling);
    const { size } = source;
    if (typeof size !== "number" || !Number.isInteger(size) || size < 0 || size > FIXED_BYTES_MAX)
      throw new SchemaError(`A fixed needs a size of 0 to ${FIXED_BYTES_MAX} at ${place}.size`);
    return this.#define(
      {
        kind: "fixed",
        name,
        aliases: aliasesOf(source, inner),
        size,
        logical: logicalOf(source, "fixed", size),
      },
      place,
    );
  }

  #define(type: AvroRecord | AvroEnum | AvroFixed, place: string): AvroType {
    if (this.#named.has(type.name))
      throw new SchemaError(`Type ${type.name} is defined twice at ${place}`);
    this.#named.set(type.name, type);
    return type;
  }
}

/** The full name of an Avro type, and the default namespace for the types inside it. */
function nameOf(
  source: Source,
  namespace: string,
  place: string,
  spelling = NAME,
): { readonly name: string; readonly inner: string } {
  const { name, namespace: own } = source;
  if (typeof name !== "string" || !name.split(".").every((part) => spelling.test(part)))
    throw new SchemaError(`A type needs a name of letters, digits and _ at ${place}.name`);
  if (PRIMITIVES.has(name)) throw new SchemaError(`Type name ${name} is reserved at ${place}.name`);
  const dot = name.lastIndexOf(".");
  if (dot >= 0) return { name, inner: name.slice(0, dot) };
  const inner = typeof own === "string" ? own : namespace;
  if (inner !== "" && !inner.split(".").every((part) => spelling.test(part)))
    throw new SchemaError(`A namespace must be names joined by dots at ${place}.namespace`);
  return { name: inner === "" ? name : `${inner}.${name}`, inner };
}

const listOfTexts = (value: Value | undefined): string[] =>
  Array.isArray(value) ? value.filter((item) => typeof item === "string") : [];

const aliasesOf = ({ aliases }: Source, namespace: string): string[] =>
  listOfTexts(aliases).map((alias) =>
    alias.includes(".") || namespace === "" ? alias : `${namespace}.${alias}`,
  );

/** The logical type of an Avro type. An unknown or unsuitable logical type is ignored, as the specification requires. */
function logicalOf(
  source: Source,
  kind: Primitive | "fixed",
  size: number | undefined,
): Logical | undefined {
  const { logicalType, precision, scale = 0 } = source;
  switch (logicalType) {
    case "decimal": {
      const fits =
        (kind === "bytes" || kind === "fixed") &&
        typeof precision === "number" &&
        typeof scale === "number" &&
        Number.isInteger(precision) &&
        Number.isInteger(scale) &&
        scale >= 0 &&
        scale <= precision &&
        precision <= 1000;
      return fits ? { kind: "decimal", scale } : undefined;
    }
    case "big-decimal":
      return kind === "bytes" ? { kind: logicalType } : undefined;
    case "uuid":
      return kind === "fixed" && size === 16 ? { kind: "uuid" } : undefined;
    case "date":
    case "time-millis":
      return kind === "int" ? { kind: logicalType } : undefined;
    case "duration":
      return kind === "fixed" && size === 12 ? { kind: "duration" } : undefined;
    case "time-micros":
    case "timestamp-millis":
    case "local-timestamp-millis":
    case "timestamp-micros":
    case "timestamp-nanos":
    case "local-timestamp-micros":
    case "local-timestamp-nanos":
      return kind === "long" ? { kind: logicalType } : undefined;
    default:
      return undefined;
  }
}
