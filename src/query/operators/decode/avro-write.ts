// Converts Avro's JSON encoding, and the defaults of schemas, to the binary encoding, so that only one reader is needed.

import type { Fields, Value } from "../compare.ts";
import { type AvroType, labelOf, shortName } from "./avro-schema.ts";
import { type Integer, TapWriter } from "./avro-tap.ts";
import { DecodeError } from "./decoder.ts";
import { floatOfWord } from "./floats.ts";

/** Options for reading the variants of Avro's JSON encoding. */
export interface JsonForm {
  /** Whether fields that the JSON lacks get their default from the Avro schema, if it has one. */
  readonly applyDefaults: boolean;
  /** Whether the JSON value is a default from an Avro schema. In defaults, the value of a union does not name its branch. */
  readonly isDefault: boolean;
  /** Called when an object in a union of several records does not name its branch. */
  readonly onGuess?: () => void;
}

const INT_MIN = -(2n ** 31n);
const INT_MAX = 2n ** 31n - 1n;
const LONG_MIN = -(2n ** 63n);
const LONG_MAX = 2n ** 63n - 1n;
const DEPTH_MAX = 200;

const wrong = (what: string, place: string): DecodeError =>
  new DecodeError(`Not ${what} at ${place}`);

const isWhole = (value: Value, min: bigint, max: bigint): value is Integer =>
  (typeof value === "bigint" || (typeof value === "number" && Number.isInteger(value))) &&
  value >= min &&
  value <= max;

function integerOf(value: Value, min: bigint, max: bigint, place: string): Integer {
  if (!isWhole(value, min, max)) throw wrong("a whole number in range", place);
  return value;
}

function floatOf(value: Value, place: string): number {
  if (typeof value === "number" || typeof value === "bigint") return Number(value);
  const special = floatOfWord(value);
  if (special === undefined) throw wrong("a number", place);
  return special;
}

/** Avro's JSON encoding writes bytes as a text with one character per byte. */
function bytesOf(value: Value, place: string): Uint8Array {
  if (typeof value !== "string") throw wrong("a text of bytes", place);
  const bytes = new Uint8Array(value.length);
  for (let i = 0; i < value.length; i++) {
    const code = value.charCodeAt(i);
    if (code > 255) throw wrong("a text of bytes", place);
    bytes[i] = code;
  }
  return bytes;
}

/** Writes a JSON value in Avro's binary encoding of `type`. @throws DecodeError when the value does not fit the type. */
export function writeAvro(
  into: TapWriter,
  type: AvroType,
  value: Value | undefined,
  form: JsonForm,
  place = "$",
  depth = 0,
): void {
  if (depth > DEPTH_MAX) throw new DecodeError(`Nested deeper than ${DEPTH_MAX}`);
  if (value === undefined) throw new DecodeError(`Nothing at ${place}`);
  // Count only values from Avro schema defaults against the limit on decoded values. The record's length already limits all others.
  if (form.isDefault) into.budget.spend(1);
  switch (type.kind) {
    case "null":
      if (value !== null) throw wrong("null", place);
      return;
    case "boolean":
      if (typeof value !== "boolean") throw wrong("true or false", place);
      into.byte(value ? 1 : 0);
      return;
    case "int":
      into.long(integerOf(value, INT_MIN, INT_MAX, place));
      return;
    case "long":
      into.long(integerOf(value, LONG_MIN, LONG_MAX, place));
      return;
    case "float":
      into.float(floatOf(value, place));
      return;
    case "double":
      into.double(floatOf(value, place));
      return;
    case "string":
      if (typeof value !== "string") throw wrong("a text", place);
      into.text(value);
      return;
    case "bytes": {
      const bytes = bytesOf(value, place);
      into.long(bytes.length);
      into.raw(bytes);
      return;
    }
    case "fixed": {
      const bytes = bytesOf(value, place);
      if (bytes.length !== type.size) throw wrong(`${type.size} bytes`, place);
      into.raw(bytes);
      return;
    }
    case "enum": {
      const index = typeof value === "string" ? type.symbols.indexOf(value) : -1;
      if (index < 0) throw wrong(`a symbol of ${type.name}`, place);
      into.long(index);
      return;
    }
    case "array": {
      if (!Array.isArray(value)) throw wrong("a list", place);
      if (value.length > 0) into.long(value.length);
      for (const [i, item] of value.entries())
        writeAvro(into, type.items, item, form, `${place}[${i}]`, depth + 1);
      into.long(0);
      return;
    }
    case "map": {
      const fields = fieldsOf(value, place);
      const entries = Object.entries(fields);
      if (entries.length > 0) into.long(entries.length);
      for (const [key, item] of entries) {
        into.text(key);
        writeAvro(into, type.values, item, form, `${place}.${key}`, depth + 1);
      }
      into.long(0);
      return;
    }
    case "record": {
      const fields = fieldsOf(value, place);
      for (const { name, type: fieldType, fallback } of type.fields) {
        const there = `${place}.${name}`;
        if (Object.hasOwn(fields, name)) {
          writeAvro(into, fieldType, fields[name], form, there, depth + 1);
        } else if (fallback !== undefined && (form.applyDefaults || form.isDefault)) {
          writeAvro(into, fieldType, fallback, DEFAULT_FORM, there, depth + 1);
        } else {
          throw new DecodeError(`Nothing at ${there}`);
        }
      }
      return;
    }
    case "union":
      writeUnion(into, type.branches, value, form, place, depth);
      return;
  }
}

const DEFAULT_FORM: JsonForm = { applyDefaults: true, isDefault: true };

function fieldsOf(value: Value, place: string): Fields {
  if (!isFields(value)) throw wrong("an object", place);
  return value;
}

/**
 * In Avro's JSON encoding, the value of a union is null, or an object whose only field is the name of the branch. Many writers
 * omit this object, so a bare value is assigned to the first branch that it fits.
 */
function writeUnion(
  into: TapWriter,
  branches: readonly AvroType[],
  value: Value,
  form: JsonForm,
  place: string,
  depth: number,
): void {
  if (form.isDefault) {
    writeDefaultUnion(into, branches, value, place, depth);
    return;
  }
  let index = -1;
  let inner = value;
  if (value === null) {
    index = branches.findIndex(({ kind }) => kind === "null");
  } else if (typeof value === "object" && !Array.isArray(value)) {
    const [[label, item] = ["", null], ...others] = Object.entries(value);
    if (others.length === 0) {
      index = branches.findIndex((branch) => labelOf(branch) === label);
      if (index < 0) index = branches.findIndex((branch) => shortName(labelOf(branch)) === label);
      inner = item;
    }
  }
  if (index < 0) {
    index = branches.findIndex((branch) => looksLike(value, branch, form));
    if (isFields(value) && branches.filter(({ kind }) => kind === "record").length > 1)
      form.onGuess?.();
    inner = value;
  }
  const branch = branches[index];
  if (branch === undefined) throw wrong("a value of the union", place);
  into.long(index);
  writeAvro(into, branch, inner, form, place, depth + 1);
}

/** Whether a JSON value can have the Avro type `type`. Nested values are not checked. */
function looksLike(value: Value, type: AvroType, { applyDefaults }: JsonForm): boolean {
  switch (type.kind) {
    case "null":
      return value === null;
    case "boolean":
      return typeof value === "boolean";
    case "int":
      return isWhole(value, INT_MIN, INT_MAX);
    case "long":
      return isWhole(value, LONG_MIN, LONG_MAX);
    case "float":
    case "double":
      return typeof value === "number" || typeof value === "bigint";
    case "string":
    case "bytes":
    case "fixed":
      return typeof value === "string";
    case "enum":
      return typeof value === "string" && type.symbols.includes(value);
    case "array":
      return Array.isArray(value);
    case "map":
      return isFields(value);
    case "record":
      return (
        isFields(value) &&
        type.fields.every(
          ({ name, fallback }) =>
            Object.hasOwn(value, name) || (applyDefaults && fallback !== undefined),
        )
      );
    case "union":
      return false;
  }
}

const isFields = (value: Value): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** The default of an Avro union must be a value of its first branch; since Avro 1.12, of any branch. */
function writeDefaultUnion(
  into: TapWriter,
  branches: readonly AvroType[],
  value: Value,
  place: string,
  depth: number,
): void {
  for (const [index, branch] of branches.entries()) {
    const trial = new TapWriter(into.budget);
    try {
      writeAvro(trial, branch, value, DEFAULT_FORM, place, depth + 1);
    } catch {
      // Try the next branch of the Avro union. If the limit of values is used up, the remaining branches fail at once.
      continue;
    }
    into.long(index);
    into.raw(trial.view());
    return;
  }
  throw wrong("a value of the union", place);
}
