// Converts a decoded Protobuf message into fields. Field names are those of the `.proto` file, 64-bit integers stay exact,
// enums become names, bytes become base64, and well-known types have their own forms. The same rules hold inside an Any.

import {
  create,
  type DescEnum,
  type DescField,
  type DescMessage,
  isFieldSet,
  type Message,
  type Registry,
  ScalarType,
} from "@bufbuild/protobuf";
import { type Any, FeatureSet_FieldPresence as Presence } from "@bufbuild/protobuf/wkt";
import type { Fields, Value } from "../compare.ts";
import { setField } from "../path.ts";
import { DecodeError } from "./decoder.ts";
import { floatValue, shortFloat } from "./floats.ts";
import { formOf, showUnpacked } from "./proto-forms.ts";
import { DEPTH_MAX, readPacked, TooManyValues } from "./proto-wire.ts";

type Show = (value: unknown, depth: number) => Value;

/** Converts decoded Protobuf messages of one `.proto` file into fields. The conversion is prepared once per message type. */
export class MessageViewer {
  readonly #registry: Registry;
  readonly #hasBareEntries: boolean;
  readonly #shown = new Map<DescMessage, (message: Message, depth: number) => Fields>();

  /** @param hasBareEntries Whether the schema comes from a registry, which may have dropped the option that marks the entry types of maps. */
  constructor(registry: Registry, { hasBareEntries = false } = {}) {
    this.#hasBareEntries = hasBareEntries;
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
    const show = this.#showItem(field);
    if (field.fieldKind === "map")
      return (value, depth) => {
        const entries: Record<string, Value> = {};
        for (const [key, item] of Object.entries(value as object))
          setField(entries, key, show(item, depth));
        return entries;
      };
    if (field.fieldKind !== "list") return show;
    const list: Show = (value, depth) => (value as unknown[]).map((item) => show(item, depth));
    return this.#hasBareEntries && isEntryOf(field)
      ? this.#showEntries(field.message as DescMessage, list)
      : list;
  }

  /** Shows a singular field, or one item of a list or map. */
  #showItem(field: DescField): Show {
    const { message: type } = field;
    if (type === undefined)
      return field.enum === undefined ? showScalar(field.scalar) : showEnum(field.enum);
    // In these places the library has already replaced the message with its content.
    if (type.typeName === STRUCT && field.parent.typeName !== VALUE) return showUnpacked;
    const isSingular = field.fieldKind === "message" && field.oneof === undefined;
    if (isSingular && WRAPPERS.has(type.typeName)) return showWrapped(type);
    return this.#showAsValue(type) ?? this.#showFields(type);
  }

  #showFields(type: DescMessage): Show {
    return (value, depth) => this.#viewOf(type)(value as Message, depth + 1);
  }

  /** Undefined: the type has no form of its own. A message that its form cannot express is shown as its fields. */
  #showAsValue(type: DescMessage): Show | undefined {
    if (type.typeName === ANY) return (value, depth) => this.#showAny(value as Any, depth);
    if (WRAPPERS.has(type.typeName)) {
      const show = showWrapped(type);
      return (value) => show((value as { readonly value: unknown }).value, 0);
    }
    const form = formOf(type);
    if (form === undefined) return undefined;
    return (value) => {
      const shown = form(value as Message);
      return shown === undefined ? this.fields(type, value as Message) : shown;
    };
  }

  /** If the schema lacks the type of an Any, or its bytes cannot be read as that, `value` has them as base64. */
  #showAny({ typeUrl, value }: Any, depth: number): Value {
    if (typeUrl === "" && value.length === 0) return {};
    const type = this.#registry.getMessage(typeUrl.slice(typeUrl.lastIndexOf("/") + 1));
    if (type !== undefined && depth <= DEPTH_MAX)
      try {
        const message = readPacked(type, value);
        const show = this.#showAsValue(type);
        return show === undefined
          ? { "@type": typeUrl, ...this.#viewOf(type)(message, depth + 1) }
          : { "@type": typeUrl, value: show(message, depth + 1) };
      } catch (error) {
        // Protobuf's parsers do not look inside an Any, so the record around it is valid.
        if (error instanceof TooManyValues) throw error;
      }
    return { "@type": typeUrl, value: value.toBase64() };
  }

  /** Shows entries as a map. With a repeated key they stay a list, because a map would lose one. */
  #showEntries(entry: DescMessage, asList: Show): Show {
    const field = entry.field["value"] as DescField;
    const show = this.#showItem(field);
    const { message: type } = field;
    const showUnset = type && (this.#showAsValue(type) ?? this.#showFields(type));
    return (value, depth) => {
      const items = value as readonly { readonly key: unknown; readonly value: unknown }[];
      const names = items.map(({ key }) => String(key));
      if (new Set(names).size < names.length) return asList(value, depth);
      const entries: Record<string, Value> = {};
      items.forEach(({ value: item }, i) => {
        const isUnset = item === undefined && type !== undefined && showUnset !== undefined;
        const shown = isUnset ? showUnset(create(type), depth) : show(item, depth);
        setField(entries, names[i] as string, shown);
      });
      return entries;
    };
  }
}

const NO_KEYS = new Set([ScalarType.FLOAT, ScalarType.DOUBLE, ScalarType.BYTES]);

/** Whether a field is a list of just the type that the compiler makes for a map of its name. */
export function isEntryOf({ fieldKind, name, parent, message: entry }: DescField): boolean {
  if (fieldKind !== "list" || entry?.parent !== parent || entry.fields.length !== 2) return false;
  const { key, value } = entry.field;
  return (
    entry.name.toLowerCase() === `${name.replaceAll("_", "").toLowerCase()}entry` &&
    key?.number === 1 &&
    value?.number === 2 &&
    key.fieldKind === "scalar" &&
    !NO_KEYS.has(key.scalar) &&
    value.fieldKind !== "list" &&
    value.fieldKind !== "map" &&
    entry.proto.oneofDecl.length === 0
  );
}

const ANY = "google.protobuf.Any";
const STRUCT = "google.protobuf.Struct";
const VALUE = "google.protobuf.Value";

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

const showWrapped = ({ fields: [inner] }: DescMessage): Show =>
  inner?.fieldKind === "scalar" ? showScalar(inner.scalar) : () => null;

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
