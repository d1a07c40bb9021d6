// Decodes Protobuf records, binary or as JSON. Unknown fields are ignored.

import {
  type DescMessage,
  type FileRegistry,
  fromJson,
  type JsonValue,
  ScalarType,
} from "@bufbuild/protobuf";
import { type Json, parseJson } from "../../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Fields } from "../compare.ts";
import { setField } from "../path.ts";
import { SchemaError } from "./avro-schema.ts";
import { framedId, type PayloadReader, type Referred, schemaOf, unframe } from "./confluent.ts";
import {
  DECLARED_MAX,
  type DeclaredField,
  type DeclaredFields,
  DecodeError,
  type Decoder,
  declare,
} from "./decoder.ts";
import { loadWithImports } from "./proto-imports.ts";
import { nestedAt, storedNestedAt, TypeFinder, withNested } from "./proto-indexes.ts";
import { parseProto } from "./proto-parse.ts";
import { resolveProto } from "./proto-resolve.ts";
import { MessageViewer } from "./proto-values.ts";
import { readMessage } from "./proto-wire.ts";
import { readSchema } from "./quoted-schema.ts";

/** The parameters of a Protobuf decoder. */
export interface ProtoSpec {
  readonly text: string;
  /** Full or short name of the Protobuf message type; undefined when the `.proto` file has only one top-level message. */
  readonly message: string | undefined;
  readonly encoding: "binary" | "json";
  /** Alternative names of fields in JSON records, by the field's name in the `.proto` file. */
  readonly aliases: Readonly<Record<string, readonly string[]>>;
}

const utf8 = new TextDecoder("utf-8", { fatal: true });
const NAMES_SHOWN_MAX = 10;
/** Upper estimates of a Protobuf decoder's memory in bytes, per message type and per character of the schema. */
const MESSAGE_BYTES = 4000;
const CHAR_BYTES = 200;

/** Creates a Protobuf decoder. Fails with `invalid_schema`, which says where the schema is invalid, or lists the messages to choose from. */
export const makeProtoDecoder = (spec: ProtoSpec): Result<Decoder, Refusal> =>
  decoderOf(() => {
    const schema = load(spec.text);
    const { registry } = schema;
    const viewer = new MessageViewer(registry);
    const type = choose(schema.messages, spec.message);
    const json = { ignoreUnknownFields: true, registry };
    const renames = renamesOf(type, spec.aliases);
    const read =
      spec.encoding === "binary"
        ? (bytes: Uint8Array) => readMessage(type, bytes)
        : (bytes: Uint8Array) => fromJson(type, jsonOf(bytes, renames), json);
    return {
      bytes: schema.bytes,
      declared: declaredIn(type),
      read: (bytes) => viewer.fields(type, read(bytes)),
    };
  });

/**
 * Creates a Protobuf decoder for records in Confluent's wire format. Each record has the registry id of its schema, and
 * the position of its message type in the schema.
 */
export const makeFramedProtoDecoder = (
  texts: ReadonlyMap<number, string>,
): Result<Decoder, Refusal> =>
  decoderOf(() => {
    const schemas = new Map(
      [...texts].map(([number, text]) => {
        const { registry, messages, bytes } = load(text);
        const types = new TypeFinder(messages, nestedAt);
        return [number, framedReader(new MessageViewer(registry), types, bytes)];
      }),
    );
    let last: PayloadReader | undefined;
    return {
      get declared() {
        return last?.declared;
      },
      bytes: schemas.values().reduce((sum, { bytes }) => sum + bytes, 0),
      read: (bytes) => {
        const reader = schemaOf(schemas, framedId(bytes));
        last = reader;
        return reader.read(bytes);
      },
    };
  });

/** Reads the records of a registry's Protobuf schema. @throws SchemaError */
export function registeredProto(text: string, referred: readonly Referred[]): PayloadReader {
  const { registry, file } = loadWithImports(text, referred);
  const chars = referred.reduce((sum, one) => sum + one.text.length, text.length);
  const viewer = new MessageViewer(registry, { hasBareEntries: true });
  return framedReader(viewer, new TypeFinder(file.messages, storedNestedAt), chars * CHAR_BYTES);
}

const declaredByType = new WeakMap<DescMessage, DeclaredFields>();

/** The fields of a message, and of those that it leads to. */
const declaredIn = (root: DescMessage): DeclaredFields =>
  declaredByType.getOrInsertComputed(root, () => {
    const declared = new Map<string, DeclaredField>();
    const reached = new Map([[`.${root.typeName}`, { holder: "", type: root }]]);
    for (const { holder, type } of reached.values())
      for (const { name, scalar, message } of declared.size < DECLARED_MAX ? type.fields : []) {
        const isDouble = scalar === ScalarType.DOUBLE || scalar === ScalarType.FLOAT;
        declare(declared, name, isDouble ? { number: "double" } : {});
        declare(declared, `${holder}.${name}`, {});
        if (message !== undefined)
          reached.set(`${name}.${message.typeName}`, { holder: name, type: message });
      }
    return declared;
  });

function framedReader(viewer: MessageViewer, types: TypeFinder, bytes: number) {
  let last: DescMessage | undefined;
  return {
    bytes,
    get declared(): DeclaredFields | undefined {
      return last && declaredIn(last);
    },
    read: (framed: Uint8Array): Fields => {
      const { tap } = unframe(framed);
      const type = types.find(tap);
      last = type;
      return viewer.fields(type, readMessage(type, framed.subarray(tap.at)));
    },
    typeOf: (framed: Uint8Array): string => types.find(unframe(framed).tap).typeName,
  };
}

interface ProtoSchema {
  readonly registry: FileRegistry;
  readonly messages: readonly DescMessage[];
  readonly bytes: number;
}

/** Parses a Protobuf schema. @throws SchemaError or RangeError when it is invalid. */
function load(text: string): ProtoSchema {
  const parsed = readSchema(text, parseProto);
  const registry = resolveProto(parsed);
  const messages = [...registry.files]
    .filter(({ proto }) => proto === parsed.file)
    .flatMap((file) => file.messages);
  const bytes = parsed.file.messageType.length * MESSAGE_BYTES + text.length * CHAR_BYTES;
  return { registry, messages, bytes };
}

/** Creates a Protobuf decoder from a function that prepares its schemas. Schema errors become refusals; decoding errors become texts. */
function decoderOf(
  prepare: () => Pick<Decoder, "bytes" | "declared"> & {
    readonly read: (bytes: Uint8Array) => Fields;
  },
): Result<Decoder, Refusal> {
  try {
    const schema = prepare();
    return succeed({
      bytes: schema.bytes,
      get declared() {
        return schema.declared;
      },
      decode(bytes, take) {
        let fields: Fields;
        try {
          fields = schema.read(bytes);
        } catch (error) {
          return error instanceof Error ? error.message : String(error);
        }
        take(fields);
        return undefined;
      },
    });
  } catch (error) {
    if (error instanceof SchemaError || error instanceof RangeError)
      return fail(refuse("invalid_schema", `Protobuf schema is not valid: ${error.message}`));
    throw error;
  }
}

function choose(messages: readonly DescMessage[], name: string | undefined): DescMessage {
  const shown = (some: readonly DescMessage[]): string =>
    some
      .slice(0, NAMES_SHOWN_MAX)
      .map(({ typeName }) => typeName)
      .join(", ");
  if (name === undefined) {
    const [only, ...others] = messages;
    if (only === undefined) throw new SchemaError("The schema has no message");
    if (others.length > 0)
      throw new SchemaError(
        `"message" must name one of the messages in the schema: ${shown(messages)}`,
      );
    return only;
  }
  const all = withNested(messages);
  const wanted = name.replace(/^\./, "");
  const exact = all.find(({ typeName }) => typeName === wanted);
  if (exact !== undefined) return exact;
  const short = all.filter((message) => message.name === wanted);
  if (short.length > 1) throw new SchemaError(`Message ${wanted} is ambiguous: ${shown(short)}`);
  const [found] = short;
  if (found === undefined)
    throw new SchemaError(
      `The schema has no message ${wanted.slice(0, 80)}, only ${shown(messages)}`,
    );
  return found;
}

/** Maps each alternative JSON name of a field to the field's name in the `.proto` file. */
function renamesOf(type: DescMessage, aliases: ProtoSpec["aliases"]): ReadonlyMap<string, string> {
  const renames = new Map<string, string>();
  for (const [name, others] of Object.entries(aliases)) {
    if (!type.fields.some((field) => field.name === name))
      throw new SchemaError(
        `"field_aliases" names ${name.slice(0, 80)}, which is not a field of ${type.name}`,
      );
    for (const other of others) renames.set(other, name);
  }
  return renames;
}

function jsonOf(bytes: Uint8Array, renames: ReadonlyMap<string, string>): JsonValue {
  const value = parseJson(utf8.decode(bytes));
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new DecodeError("Not a JSON object");
  if (renames.size === 0) return plain(value);
  const renamed: Record<string, Json> = {};
  for (const [key, item] of Object.entries(value)) {
    const name = renames.get(key) ?? key;
    // If a JSON record has the Protobuf field under its own name, the field's alternative names are ignored.
    if (name !== key && Object.hasOwn(value, name)) continue;
    setField(renamed, name, item);
  }
  return plain(renamed);
}

/** Converts large integers to texts, as the Protobuf library expects them. */
function plain(value: Json): JsonValue {
  if (typeof value === "bigint") return value.toString();
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(plain);
  const fields: Record<string, JsonValue> = {};
  for (const [key, item] of Object.entries(value)) {
    if (key === "__proto__") continue;
    fields[key] = plain(item);
  }
  return fields;
}
