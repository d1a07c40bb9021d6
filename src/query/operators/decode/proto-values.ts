// Converts a decoded Protobuf message into fields. Field names are those of the `.proto` file, 64-bit integers stay exact,
// enums become names, bytes become base64, and well-known types look as in Protobuf's JSON encoding.

import {
  type DescEnum,
  type DescField,
  type DescMessage,
  isFieldSet,
  type Message,
  type Registry,
  ScalarType,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { type Any, FeatureSet_FieldPresence as Presence } from "@bufbuild/protobuf/wkt";
import type { Fields, Value } from "../compare.ts";
import { setField } from "../path.ts";
import { DecodeError } from "./decoder.ts";
import { floatValue, shortFloat } from "./floats.ts";
import { DEPTH_MAX, readMessage } from "./proto-wire.ts";

type Show = (value: unknown, depth: number) => Value;

/** Converts decoded Protobuf messages of one `.proto` file into fields. The conversion is prepared once per message type. */
export class MessageViewer {
  readonly #registry: Registry;
  readonly #shown = new Map<DescMessage, (message: Message, depth: number) => Fields>();

  constructor(registry: Registry) {
    this.#registry = registry;
  }

  /** Converts a decoded Protobuf message into fields. @throws DecodeError when the message is nested too deeply. */
  fields(type: DescMessage, message: Message): Fields {
    return this.#viewOf(type)(message, 0);
  }

  #viewOf(type: DescMessage): (message: Message, depth: number) => Fields {
    const known = this.#shown.get(type);
    if (known !== undefined) return known;
    const columns = type.fields.map((field) => ({
      field,
      name: field.name,
      key: field.localName,
      oneof: field.oneof?.localName,
      // A Protobuf field without explicit presence always has a value, at least its default.
      isAlwaysThere: field.presence === Presence.IMPLICIT && field.oneof === undefined,
      show: undefined as Show | undefined,
    }));
    const view = (message: Message, depth: number): Fields => {
      if (depth > DEPTH_MAX) throw new DecodeError(`Nested deeper than ${DEPTH_MAX}`);
      const parts = message as unknown as Readonly<Record<string, unknown>>;
      const fields: Record<string, Value> = {};
      for (const column of columns) {
        const { field, key, oneof } = column;
        let value: unknown;
        if (oneof !== undefined) {
          const chosen = parts[oneof] as { readonly case?: string; readonly value?: unknown };
          if (chosen.case !== key) continue;
          value = chosen.value;
        } else {
          if (!column.isAlwaysThere && !isFieldSet(message, field)) continue;
          value = parts[key];
        }
        // A Protobuf field's converter is built at first use, because message types can be recursive.
        column.show ??= this.#showField(field);
        setField(fields, column.name, column.show(value, depth));
      }
      return fields;
    };
    this.#shown.set(type, view);
    return view;
  }

  #showField(field: DescField): Show {
    switch (field.fieldKind) {
      case "scalar":
        return showScalar(field.scalar);
      case "enum":
        return showEnum(field.enum);
      case "message":
        return this.#showMessage(field.message, field.oneof === undefined);
      case "list": {
        const show =
          field.listKind === "scalar"
            ? showScalar(field.scalar)
            : field.listKind === "enum"
              ? showEnum(field.enum)
              : this.#showMessage(field.message, false);
        return (value, depth) => (value as readonly unknown[]).map((item) => show(item, depth));
      }
      case "map": {
        const show =
          field.mapKind === "scalar"
            ? showScalar(field.scalar)
            : field.mapKind === "enum"
              ? showEnum(field.enum)
              : this.#showMessage(field.message, false);
        return (value, depth) => {
          const entries: Record<string, Value> = {};
          for (const [key, item] of Object.entries(value as object))
            setField(entries, key, show(item, depth));
          return entries;
        };
      }
    }
  }

  /**
   * @param isField Whether the message is the value of a singular field outside a oneof. Only there, the Protobuf library
   *   unwraps wrapper types. It returns a Struct as an object in every field.
   */
  #showMessage(type: DescMessage, isField: boolean): Show {
    const { typeName } = type;
    if (WRAPPERS.has(typeName)) {
      const [inner] = type.fields;
      const show = inner?.fieldKind === "scalar" ? showScalar(inner.scalar) : () => null;
      return isField
        ? (value) => show(value, 0)
        : (value) => show((value as { readonly value: unknown }).value, 0);
    }
    if (typeName === "google.protobuf.Struct") return (value) => value as Value;
    if (typeName === "google.protobuf.Any")
      return (value, depth) => this.#showAny(type, value as Any, depth);
    if (AS_JSON.has(typeName)) {
      const options = { registry: this.#registry, useProtoFieldName: true };
      return (value) => toJson(type, value as Message, options) as Value;
    }
    return (value, depth) => this.#viewOf(type)(value as Message, depth + 1);
  }

  /** Shows an Any as in Protobuf's JSON encoding. If the schema lacks its type, `value` has its bytes as base64. */
  #showAny(anyType: DescMessage, any: Any, depth: number): Value {
    const { typeUrl, value } = any;
    if (typeUrl === "") return {};
    if (depth > DEPTH_MAX) throw new DecodeError(`Nested deeper than ${DEPTH_MAX}`);
    const type = this.#registry.getMessage(typeUrl.slice(typeUrl.lastIndexOf("/") + 1));
    if (type === undefined) return { "@type": typeUrl, value: value.toBase64() };
    const message = readMessage(type, value);
    try {
      const fitting: Any = { ...any, value: toBinary(type, message) };
      return toJson(anyType, fitting, {
        registry: this.#registry,
        useProtoFieldName: true,
      }) as Value;
    } catch {
      // The library refuses a message that contains an Any of an unknown type.
      return type.typeName === anyType.typeName
        ? { "@type": typeUrl, value: this.#showAny(type, message as Any, depth + 1) }
        : { "@type": typeUrl, ...this.#viewOf(type)(message, depth + 1) };
    }
  }
}

const named = (...names: readonly string[]): ReadonlySet<string> =>
  new Set(names.map((name) => `google.protobuf.${name}`));

const WRAPPERS = named(
  "DoubleValue",
  "FloatValue",
  "Int64Value",
  "UInt64Value",
  "Int32Value",
  "UInt32Value",
  "BoolValue",
  "StringValue",
  "BytesValue",
);
const AS_JSON = named("Timestamp", "Duration", "FieldMask", "Value", "ListValue");

function showScalar(scalar: ScalarType): Show {
  switch (scalar) {
    case ScalarType.BYTES:
      return (value) => (value as Uint8Array).toBase64();
    case ScalarType.FLOAT:
      return (value) => shortFloat(value as number);
    case ScalarType.DOUBLE:
      return (value) => floatValue(value as number);
    case ScalarType.INT64:
    case ScalarType.UINT64:
    case ScalarType.SINT64:
    case ScalarType.FIXED64:
    case ScalarType.SFIXED64:
      return (value) => {
        const number = Number(value);
        return Number.isSafeInteger(number) ? number : BigInt(value as bigint);
      };
    default:
      return (value) => value as Value;
  }
}

/** Converts a Protobuf enum value to its name, or to its number when the schema does not have the value. */
function showEnum(type: DescEnum): Show {
  if (type.typeName === "google.protobuf.NullValue") return () => null;
  return (value) => type.value[value as number]?.name ?? (value as number);
}
