// Creates the record decoder for a query. Parsed schemas are cached by their text (LRU).

import { LRUCache } from "lru-cache";
import { type Json, writeJson } from "../../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalid } from "../path.ts";
import { type AvroEncoding, makeAvroDecoder } from "./avro.ts";
import type { Inflate } from "./avro-file.ts";
import type { Decoder } from "./decoder.ts";
import { framedJsonDecoder, jsonDecoder } from "./json.ts";
import { makeFramedProtoDecoder, makeProtoDecoder } from "./proto.ts";

export { RegistryDecoder } from "./registry.ts";
export { RegistrySchemas } from "./registry-schemas.ts";

/** The options for decoding records, as the HTTP request of a query specifies them. */
export interface DecodeSpec {
  readonly type: "json" | "avro" | "proto" | "protobuf" | "registry";
  readonly encoding?: AvroEncoding | undefined;
  readonly schema_text?: string | undefined;
  readonly schema?: unknown;
  /** For records in Confluent's wire format: the schemas by registry id, as text or as JSON. */
  readonly schemas?: Readonly<Record<string, unknown>> | undefined;
  readonly writer_schema_text?: string | undefined;
  readonly writer_schema?: unknown;
  readonly apply_defaults?: boolean | undefined;
  /** For the type `registry`: the only context whose schemas count. */
  readonly context?: string | undefined;
  readonly message?: string | undefined;
  readonly field_aliases?: Readonly<Record<string, readonly string[]>> | undefined;
}

/** Maximum length of one Avro or Protobuf schema in characters. */
export const SCHEMA_CHARS_MAX = 262_144;
/** Maximum number of cached record decoders, and their maximum total memory. */
const KEPT_MAX = 64;
const KEPT_BYTES_MAX = 33_554_432;

/** Creates record decoders, and caches the most recently used. */
export class Decoders {
  readonly #inflate: Inflate;
  /** The cached record decoders by their decoding options. */
  readonly #kept = new LRUCache<string, Decoder>({ max: KEPT_MAX });

  /** @param inflate Decompresses the blocks of Avro files. */
  constructor(inflate: Inflate) {
    this.#inflate = inflate;
  }

  /** Number of cached record decoders. */
  get size(): number {
    return this.#kept.size;
  }

  /** Approximate bytes of memory of the cached record decoders. */
  get bytes(): number {
    let bytes = 0;
    for (const [asked, decoder] of this.#kept) bytes += decoder.bytes + 2 * asked.length;
    return bytes;
  }

  /** Returns the record decoder for a query's decoding options. Fails with `invalid_schema`, which says where the schema is invalid. */
  get(spec: DecodeSpec, parameter: string): Result<Decoder, Refusal> {
    if (spec.type === "registry") return plainDecoder(spec, parameter);
    if (spec.context !== undefined)
      return fail(invalid(`${parameter}.context`, "needs the type registry"));
    if (spec.type === "json")
      return succeed(spec.encoding === "confluent" ? framedJsonDecoder : jsonDecoder);
    const asked = writeJson(spec as unknown as Json);
    const known = this.#kept.get(asked);
    if (known !== undefined) return succeed(known);
    const made = this.#make(spec, parameter);
    if (made.ok) this.#keep(asked, made.value);
    return made;
  }

  #make(spec: DecodeSpec, parameter: string): Result<Decoder, Refusal> {
    const { encoding = "binary" } = spec;
    const schema = schemaText(spec.schema_text, spec.schema, `${parameter}.schema_text`);
    if (!schema.ok) return schema;
    const schemas = numberedSchemas(spec, `${parameter}.schemas`);
    if (!schemas.ok) return schemas;
    if (spec.type !== "avro") {
      if (encoding === "confluent") {
        if (schema.value === undefined && spec.message === undefined)
          return makeFramedProtoDecoder(schemas.value);
        const rule = "is enough for confluent: each record names its schema and its message";
        return fail(invalid(`${parameter}.schemas`, rule));
      }
      if (schema.value === undefined) return fail(missing(`${parameter}.schema_text`));
      if (encoding !== "binary" && encoding !== "json")
        return fail(
          invalid(`${parameter}.encoding`, "must be binary, json or confluent for proto"),
        );
      return makeProtoDecoder({
        text: schema.value,
        message: spec.message,
        encoding,
        aliases: spec.field_aliases ?? {},
      });
    }
    const writer = schemaText(
      spec.writer_schema_text,
      spec.writer_schema,
      `${parameter}.writer_schema_text`,
    );
    if (!writer.ok) return writer;
    if (schema.value === undefined && encoding !== "ocf" && encoding !== "confluent")
      return fail(missing(`${parameter}.schema_text`));
    return makeAvroDecoder({
      readerText: schema.value,
      writerText: writer.value,
      encoding,
      schemas: schemas.value,
      applyDefaults: spec.apply_defaults ?? false,
      inflate: this.#inflate,
    });
  }

  #keep(asked: string, decoder: Decoder): void {
    this.#kept.set(asked, decoder);
    // Measure the cache again: decoders for Avro container files grow, because they cache the schemas found in the files.
    while (this.bytes > KEPT_BYTES_MAX) this.#kept.pop();
  }
}

/** Beside a registry's records, a topic may have plain JSON. */
function plainDecoder(spec: DecodeSpec, parameter: string): Result<Decoder, Refusal> {
  const [other] = Object.entries(spec).filter(
    ([name, it]) =>
      !["type", "on_error", "context"].includes(name) && it !== undefined && it !== "confluent",
  );
  if (other === undefined) return succeed(jsonDecoder);
  return fail(invalid(`${parameter}.${other[0]}`, "has no effect with the type registry"));
}

const missing = (parameter: string): Refusal =>
  refuse("missing_fields", `Required fields are missing: ${parameter}`, { missing: [parameter] });

/** Returns the text of an Avro or Protobuf schema, which a request may give as text or as JSON. */
function schemaText(
  text: string | undefined,
  schema: unknown,
  parameter: string,
): Result<string | undefined, Refusal> {
  const given = text ?? (schema === undefined ? undefined : writeJson(schema as Json));
  if (given !== undefined && given.length > SCHEMA_CHARS_MAX)
    return fail(tooLong(parameter, given.length));
  return succeed(given);
}

/** Returns the schemas for Confluent's wire format by registry id. Other encodings have no such schemas. */
function numberedSchemas(
  { encoding, schemas }: DecodeSpec,
  parameter: string,
): Result<ReadonlyMap<number, string>, Refusal> {
  const found = new Map<number, string>();
  if (encoding !== "confluent")
    return schemas === undefined
      ? succeed(found)
      : fail(invalid(parameter, "needs encoding confluent"));
  if (schemas === undefined) return fail(missing(parameter));
  let chars = 0;
  for (const [name, schema] of Object.entries(schemas)) {
    if (!/^\d{1,10}$/.test(name))
      return fail(invalid(parameter, "must have the numbers of schemas as names"));
    const text = typeof schema === "string" ? schema : writeJson(schema as Json);
    chars += text.length;
    found.set(Number(name), text);
  }
  return chars > SCHEMA_CHARS_MAX ? fail(tooLong(parameter, chars)) : succeed(found);
}

const tooLong = (parameter: string, chars: number): Refusal =>
  refuse(
    "invalid_schema",
    `Schema in ${parameter} has ${chars} characters: the limit is ${SCHEMA_CHARS_MAX}`,
  );
