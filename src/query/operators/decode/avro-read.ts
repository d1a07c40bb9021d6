// Avro schema resolution: compiles a writer's schema and a reader's schema into one function that converts written bytes
// into a value of the reader's schema. If a branch of a writer's union does not match, only records with this branch fail.

import type { Fields, Value } from "../compare.ts";
import { setField } from "../path.ts";
import {
  type AvroEnum,
  type AvroField,
  type AvroRecord,
  type AvroType,
  type AvroUnion,
  labelOf,
  SchemaError,
  shortName,
} from "./avro-schema.ts";
import { defaultBudget, Tap, TapWriter } from "./avro-tap.ts";
import { bytesReader, integerReader, variableDecimal } from "./avro-values.ts";
import { writeAvro } from "./avro-write.ts";
import { isVariableDecimal } from "./conventions.ts";
import { type DeclaredField, type DeclaredFields, DecodeError, declare } from "./decoder.ts";
import { floatValue, shortFloat } from "./floats.ts";

/** A compiled function that decodes one Avro value. */
export type AvroRead = (tap: Tap) => Value;

/** The read function of a pair of schemas, and what a reader should know about its fields. */
export interface CompiledAvro {
  readonly read: AvroRead;
  readonly bytes: number;
  readonly declared: DeclaredFields;
}

/**
 * Compiles a function that reads Avro data of the schema `writer` as `reader`. `bytes` is the function's approximate memory.
 * @param namesRecords Whether the records of a union get the member `@type`.
 * @throws SchemaError when the schemas are not compatible.
 */
export function compileAvro(writer: AvroType, reader: AvroType, namesRecords = true): CompiledAvro {
  const compiler = new Compiler(namesRecords);
  const read = compiler.read(writer, reader, "$");
  return { read, bytes: compiler.steps * STEP_BYTES, declared: compiler.declared };
}

/** Maximum number of steps to resolve one Avro schema: nested unions multiply the steps. */
const STEPS_MAX = 50_000;
/** Upper estimate of the bytes that one step of Avro schema resolution allocates for functions and their types. */
const STEP_BYTES = 500;

class Compiler {
  /** Avro record types that are already compiled or being compiled, because schemas can be recursive. */
  readonly #records = new Map<AvroRecord, Map<AvroRecord, { read: AvroRead }>>();
  readonly #branches = new Map<AvroUnion, ReadonlyMap<string, AvroType>>();
  /** What a reader should know about fields, by their names. */
  readonly declared = new Map<string, DeclaredField>();

  readonly #namesRecords: boolean;

  steps = 0;

  constructor(namesRecords: boolean) {
    this.#namesRecords = namesRecords;
  }

  read(writer: AvroType, reader: AvroType, place: string): AvroRead {
    this.#step(place);
    if (writer.kind === "union") return this.#fromUnion(writer, reader, place);
    if (!doMatch(writer, reader)) throw mismatch(writer, reader, place);
    const written = "logical" in writer ? writer.logical : undefined;
    switch (reader.kind) {
      case "null":
        return () => null;
      case "boolean":
        return (tap) => tap.boolean();
      case "int":
        return integerReader((tap) => tap.int(), written, reader.logical);
      case "long":
        return integerReader(
          writer.kind === "int" ? (tap) => tap.int() : (tap) => tap.long(),
          written,
          reader.logical,
        );
      case "float":
      case "double":
        return numberReader(writer, reader.kind === "float");
      case "string":
        return (tap) => tap.text();
      case "bytes":
        return bytesReader((tap) => tap.bytesField(), written, reader.logical);
      case "fixed": {
        const { size } = reader;
        return bytesReader((tap) => tap.raw(size), written, reader.logical);
      }
      case "enum":
        return enumReader(writer as AvroEnum, reader);
      case "array":
        return this.#array((writer as typeof reader).items, reader.items, place);
      case "map":
        return this.#map((writer as typeof reader).values, reader.values, place);
      case "record":
        if (isVariableDecimal(writer) && isVariableDecimal(reader)) return variableDecimal;
        return this.#record(writer as AvroRecord, reader, place);
      case "union":
        return this.#branch(writer, this.#branchFor(writer, reader, place), reader, place);
    }
  }

  /** Reads a branch of the reader's union. Of several records, each gets its name as a further member: their fields can be alike. */
  #branch(writer: AvroType, branch: AvroType, union: AvroUnion, place: string): AvroRead {
    const read = this.read(writer, branch, place);
    if (!this.#namesRecords || !isObject(branch)) return read;
    if (!union.branches.some((other) => other !== branch && isObject(other))) return read;
    const { name, fields } = branch;
    // A registry's schema can have fields with any name.
    const taken = new Set(fields.map((field) => field.name).filter((text) => text[0] === "@"));
    this.#step(place, taken.size);
    let member = "@type";
    while (taken.has(member)) member = `@${member}`;
    return (tap) => {
      const value = read(tap) as Record<string, Value>;
      value[member] = name;
      return value;
    };
  }

  /** The branch of the reader's union with the writer's type and full name, or else the first one that matches. */
  #branchFor(writer: AvroType, reader: AvroUnion, place: string): AvroType {
    let byLabel = this.#branches.get(reader);
    if (byLabel === undefined) {
      byLabel = new Map(reader.branches.map((branch) => [labelOf(branch), branch]));
      this.#branches.set(reader, byLabel);
    }
    const matches = (candidate: AvroType): boolean => {
      this.#step(place, 1 + ("aliases" in candidate ? candidate.aliases.length : 0));
      return doMatch(writer, candidate);
    };
    const exact = byLabel.get(labelOf(writer));
    const branch = exact !== undefined && matches(exact) ? exact : reader.branches.find(matches);
    if (branch === undefined) throw mismatch(writer, reader, place);
    return branch;
  }

  #step(place: string, cost = 1): void {
    this.steps += cost;
    // Do not throw a `SchemaError` here: `#fromUnion` would catch it as the failure of a single union branch.
    if (this.steps > STEPS_MAX) throw new RangeError(`Too many types to resolve at ${place}`);
  }

  #fromUnion(writer: AvroUnion, reader: AvroType, place: string): AvroRead {
    const reads = writer.branches.map((branch): AvroRead => {
      try {
        // If the writer's and the reader's Avro schema are the same union, each branch is read as itself.
        return writer === reader
          ? this.#branch(branch, branch, writer, place)
          : this.read(branch, reader, place);
      } catch (error) {
        if (!(error instanceof SchemaError)) throw error;
        const { message } = error;
        return () => {
          throw new DecodeError(message);
        };
      }
    });
    return (tap) => {
      const index = tap.long();
      const read = reads[Number(index)];
      if (read === undefined) throw new DecodeError(`A union has no branch ${index}`);
      return read(tap);
    };
  }

  #array(writer: AvroType, reader: AvroType, place: string): AvroRead {
    const read = this.read(writer, reader, `${place}.items`);
    return (tap) => {
      const items: Value[] = [];
      for (let count = tap.count(); count > 0; count = tap.count())
        for (let i = 0; i < count; i++) items.push(read(tap));
      return items;
    };
  }

  #map(writer: AvroType, reader: AvroType, place: string): AvroRead {
    const read = this.read(writer, reader, `${place}.values`);
    return (tap) => {
      const values: Record<string, Value> = {};
      for (let count = tap.count(); count > 0; count = tap.count())
        for (let i = 0; i < count; i++) setField(values, tap.text(), read(tap));
      return values;
    };
  }

  #record(writer: AvroRecord, reader: AvroRecord, place: string): AvroRead {
    const byReader = this.#records.get(writer) ?? new Map<AvroRecord, { read: AvroRead }>();
    this.#records.set(writer, byReader);
    const known = byReader.get(reader);
    if (known !== undefined) return (tap) => known.read(tap);
    const slot: { read: AvroRead } = {
      read: () => {
        throw new DecodeError("A schema does not resolve");
      },
    };
    byReader.set(reader, slot);
    try {
      slot.read = this.#fields(writer, reader, place);
    } catch (error) {
      byReader.delete(reader);
      throw error;
    }
    return slot.read;
  }

  #fields(writer: AvroRecord, reader: AvroRecord, place: string): AvroRead {
    const taken = new Set<AvroField>();
    const byName = new Map(reader.fields.map((field) => [field.name, field]));
    // Avro aliases apply only to reader fields whose own name is not in the writer's schema.
    const written = new Set(writer.fields.map(({ name }) => name));
    const byAlias = new Map(
      reader.fields
        .filter(({ name }) => !written.has(name))
        .flatMap((field) => field.aliases.map((alias) => [alias, field] as const)),
    );
    const steps = writer.fields.map((field) => {
      const there = `${place}.${field.name}`;
      const target = byName.get(field.name) ?? byAlias.get(field.name);
      // If several fields of the Avro writer's schema match a reader field, the first is used.
      if (target === undefined || taken.has(target)) {
        // A field that the Avro reader's schema lacks is read and discarded, which also validates its bytes.
        return { name: undefined, read: this.read(field.type, field.type, there) };
      }
      taken.add(target);
      declare(this.declared, target.name, declaredBy(target.type));
      return { name: target.name, read: this.read(field.type, target.type, there) };
    });
    const defaults = reader.fields
      .filter((field) => !taken.has(field))
      .map((field) => ({ name: field.name, read: this.#default(field, place) }));
    // Return fields in the order of the Avro reader's schema, so that rows do not depend on the writer.
    const isInOrder =
      defaults.length === 0 &&
      steps
        .filter(({ name }) => name !== undefined)
        .every(({ name }, i) => name === reader.fields[i]?.name);
    const names = reader.fields.map(({ name }) => name);
    const all = [...steps, ...defaults];
    return (tap) => {
      tap.enter(all.length);
      const fields: Record<string, Value> = {};
      for (const { name, read } of all) {
        const value = read(tap);
        if (name !== undefined) setField(fields, name, value);
      }
      tap.leave();
      return isInOrder ? fields : inOrder(fields, names);
    };
  }

  #default({ name, type, fallback }: AvroField, place: string): AvroRead {
    if (fallback === undefined)
      throw new SchemaError(
        `Field ${name} is not in the writer's schema and has no default at ${place}`,
      );
    const writer = new TapWriter(defaultBudget());
    try {
      writeAvro(
        writer,
        type,
        fallback,
        { applyDefaults: true, isDefault: true },
        `${place}.${name}`,
      );
    } catch (error) {
      if (error instanceof DecodeError)
        throw new SchemaError(`Default of ${name}: ${error.message}`);
      throw error;
    }
    this.#step(place, writer.budget.spent);
    const bytes = writer.view().slice();
    const read = this.read(type, type, `${place}.${name}`);
    return (tap) => read(new Tap(bytes, 0, tap));
  }
}

const isObject = (type: AvroType): type is AvroRecord =>
  type.kind === "record" && !isVariableDecimal(type);

/** What a field's type declares, also if it is optional or a list. */
function declaredBy(type: AvroType): DeclaredField {
  if (type.kind === "array") return declaredBy(type.items);
  if (type.kind === "union") {
    const all = type.branches.filter(({ kind }) => kind !== "null").map(declaredBy);
    return all.length === 1 ? (all[0] ?? {}) : { caveat: all.find(({ caveat }) => caveat)?.caveat };
  }
  if (type.kind === "float" || type.kind === "double") return { number: "double" };
  return "logical" in type && type.logical?.kind === "caveat"
    ? { caveat: type.logical.caveat }
    : {};
}

function inOrder(fields: Fields, names: readonly string[]): Fields {
  const ordered: Record<string, Value> = {};
  for (const name of names) {
    const value = fields[name];
    if (value !== undefined) setField(ordered, name, value);
  }
  return ordered;
}

function mismatch(writer: AvroType, reader: AvroType, place: string): SchemaError {
  const shown = (type: AvroType): string =>
    "name" in type ? `${type.kind} ${type.name}` : type.kind;
  return new SchemaError(`Cannot read ${shown(writer)} as ${shown(reader)} at ${place}`);
}

const PROMOTIONS: Readonly<Record<string, readonly string[]>> = {
  int: ["long", "float", "double"],
  long: ["float", "double"],
  float: ["double"],
  string: ["bytes"],
  bytes: ["string"],
};

/** Whether an Avro writer's type can be read as a reader's type. Fields of records are not compared here. */
function doMatch(writer: AvroType, reader: AvroType): boolean {
  if (writer.kind === "union" || reader.kind === "union") return true;
  if (writer.kind === "array" && reader.kind === "array")
    return doMatch(writer.items, reader.items);
  if (writer.kind === "map" && reader.kind === "map") return doMatch(writer.values, reader.values);
  if ("name" in writer && "name" in reader) {
    if (writer.kind !== reader.kind) return false;
    if (writer.kind === "fixed" && reader.kind === "fixed" && writer.size !== reader.size)
      return false;
    // Named types match by unqualified name, as the Avro specification allows, or by an alias in the reader's schema.
    return (
      shortName(writer.name) === shortName(reader.name) ||
      reader.aliases.some((alias) => shortName(alias) === shortName(writer.name))
    );
  }
  return writer.kind === reader.kind || (PROMOTIONS[writer.kind]?.includes(reader.kind) ?? false);
}

function numberReader(writer: AvroType, isFloat: boolean): AvroRead {
  switch (writer.kind) {
    case "float":
      return (tap) => shortFloat(tap.float());
    case "double":
      return (tap) => floatValue(tap.double());
    default: {
      // An Avro integer that is promoted to float or double becomes the nearest number of that type.
      const isInt = writer.kind === "int";
      return (tap) => {
        const value = Number(isInt ? tap.int() : tap.long());
        return isFloat ? shortFloat(Math.fround(value)) : floatValue(value);
      };
    }
  }
}

function enumReader(writer: AvroEnum, reader: AvroEnum): AvroRead {
  const known = new Set(reader.symbols);
  const symbols = writer.symbols.map((symbol) => (known.has(symbol) ? symbol : reader.fallback));
  return (tap) => {
    const index = tap.int();
    const symbol = symbols[index];
    if (symbol !== undefined) return symbol;
    throw new DecodeError(
      `Enum ${reader.name} has no ${writer.symbols[index] ?? `symbol ${index}`}`,
    );
  };
}
