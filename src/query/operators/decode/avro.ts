// Decodes Avro records in five encodings and resolves them to the reader's schema. Only values that are objects are accepted.

import { parseJson } from "../../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Fields, Value } from "../compare.ts";
import { isFields } from "../path.ts";
import { type Inflate, readBlocks, readHeader } from "./avro-file.ts";
import { fingerprint } from "./avro-fingerprint.ts";
import { type AvroRead, type CompiledAvro, compileAvro } from "./avro-read.ts";
import { AvroReferences } from "./avro-references.ts";
import { type AvroType, labelOf, parseAvroSchema, SchemaError } from "./avro-schema.ts";
import { recordBudget, Tap, TapWriter } from "./avro-tap.ts";
import { writeAvro } from "./avro-write.ts";
import { type PayloadReader, payloadOf, type Referred, schemaOf, unframe } from "./confluent.ts";
import { type DeclaredFields, DecodeError, type Decoder } from "./decoder.ts";

/** The supported wire encodings of Avro records. */
export type AvroEncoding = "binary" | "json" | "single_object" | "ocf" | "confluent";

/** The parameters of an Avro decoder. */
export interface AvroSpec {
  /** The Avro reader's schema. Undefined: the writer's schema, which only the encodings `ocf` and `confluent` identify in the record. */
  readonly readerText: string | undefined;
  /** The Avro writer's schema. Undefined: the same as the reader's schema. */
  readonly writerText: string | undefined;
  readonly encoding: AvroEncoding;
  /** The writer schemas by schema registry id, for records in Confluent's wire format. */
  readonly schemas: ReadonlyMap<number, string>;
  readonly applyDefaults: boolean;
  readonly inflate: Inflate;
}

const utf8 = new TextDecoder("utf-8", { fatal: true });
const SINGLE_OBJECT = [0xc3, 0x01];
const FINGERPRINT_BYTES = 8;

/** Creates an Avro decoder. Fails with `invalid_schema`, which says which schema is invalid, and where. */
export function makeAvroDecoder(spec: AvroSpec): Result<Decoder, Refusal> {
  try {
    const references = new AvroReferences(spec.schemas);
    const reader =
      spec.readerText === undefined ? undefined : parse(references, "", spec.readerText);
    const writer =
      spec.writerText === undefined ? reader : parse(references, "writer ", spec.writerText);
    if (spec.encoding === "ocf")
      return succeed(fileDecoder(new Writers(reader, references), spec.inflate));
    if (spec.encoding === "confluent") {
      for (const [number, text] of spec.schemas) parse(references, `schema ${number}, `, text);
      return succeed(framedDecoder(new Writers(reader, references), spec.schemas));
    }
    if (reader === undefined || writer === undefined) throw new SchemaError("It is missing");
    if (spec.encoding === "json") return succeed(jsonDecoder(writer, reader, spec.applyDefaults));
    const compiled = compileAvro(writer, reader);
    const readRecord =
      spec.encoding === "single_object"
        ? singleObject(fingerprint(writer), compiled.read)
        : (bytes: Uint8Array) => [readWhole(new Tap(bytes), compiled.read)];
    return succeed(decoderOf(readRecord, compiled));
  } catch (error) {
    if (error instanceof SchemaError)
      return fail(refuse("invalid_schema", `Avro schema is not valid: ${error.message}`));
    if (error instanceof RangeError)
      return fail(refuse("invalid_schema", `Avro schema is not valid: ${error.message}`));
    throw error;
  }
}

/** Reads the records of a registry's Avro schema. @throws SchemaError */
export function registeredAvro(text: string, referred: readonly Referred[]): PayloadReader {
  const known = new Map<string, AvroType>();
  const find = (name: string): AvroType | undefined => known.get(name);
  for (const one of referred) {
    const named = new Map<string, AvroType>();
    parseAvroSchema(one.text, find, { named });
    for (const [name, type] of named) if (!known.has(name)) known.set(name, type);
  }
  const type = parseAvroSchema(text, find, { named: new Map() });
  const { read, bytes, declared } = compileAvro(type, type);
  // For the schema `bytes`, serializers leave out the length.
  const tapOf = (framed: Uint8Array): Tap =>
    type.kind === "bytes" ? withLength(payloadOf(framed)) : unframe(framed).tap;
  return {
    bytes,
    declared,
    read: (framed) => readWhole(tapOf(framed), read),
    typeOf: (framed) =>
      labelOf((type.kind === "union" && type.branches[tapOf(framed).int()]) || type),
  };
}

function withLength(payload: Uint8Array): Tap {
  const binary = new TapWriter(recordBudget(Number.MAX_SAFE_INTEGER));
  binary.long(payload.length);
  binary.raw(payload);
  return new Tap(binary.view());
}

function parse(references: AvroReferences, which: string, text: string): AvroType {
  try {
    return references.parse(text);
  } catch (error) {
    if (error instanceof SchemaError) throw new SchemaError(`${which}${error.message}`);
    throw error;
  }
}

/** Reads the Avro objects in one record of a topic. */
type ReadRecord = (bytes: Uint8Array) => Iterable<Value>;

/**
 * Creates an Avro decoder from a read function. The decoder converts exceptions to an error text, and passes on a record's
 * objects only after all of them were read.
 */
function decoderOf(read: ReadRecord, schemas: Pick<Decoder, "bytes" | "declared">): Decoder {
  return {
    get bytes() {
      return schemas.bytes;
    },
    get declared() {
      return schemas.declared;
    },
    decode(bytes, take) {
      const objects: Fields[] = [];
      try {
        for (const value of read(bytes)) {
          if (!isFields(value)) return "Not a record";
          objects.push(value);
        }
      } catch (error) {
        return error instanceof Error ? error.message : String(error);
      }
      for (const fields of objects) take(fields);
      return undefined;
    },
  };
}

function readWhole(tap: Tap, read: AvroRead): Value {
  const value = read(tap);
  if (!tap.isAtEnd) throw new DecodeError("Record has extra bytes at its end");
  return value;
}

/** A record in which the branch of a union is guessed names no branch. */
function jsonDecoder(writer: AvroType, reader: AvroType, applyDefaults: boolean): Decoder {
  const named = compileAvro(writer, reader);
  const unnamed = compileAvro(writer, reader, false);
  let { read } = named;
  const onGuess = (): void => {
    ({ read } = unnamed);
  };
  const form = { applyDefaults, isDefault: false, onGuess };
  const binary = new TapWriter(recordBudget(Number.MAX_SAFE_INTEGER));
  const readRecord: ReadRecord = (bytes) => {
    ({ read } = named);
    binary.reset();
    writeAvro(binary, writer, parseJson(utf8.decode(bytes)), form);
    return [readWhole(new Tap(binary.view()), read)];
  };
  return decoderOf(readRecord, { bytes: named.bytes + unnamed.bytes, declared: named.declared });
}

function singleObject(mark: Uint8Array, read: AvroRead): ReadRecord {
  return (bytes) => {
    if (!SINGLE_OBJECT.every((byte, i) => bytes[i] === byte))
      throw new DecodeError("Not in single-object encoding");
    const start = SINGLE_OBJECT.length;
    if (!mark.every((byte, i) => bytes[start + i] === byte))
      throw new DecodeError("Written with another schema: its fingerprint differs");
    return [readWhole(new Tap(bytes, start + FINGERPRINT_BYTES), read)];
  };
}

/** Memory limit of the cache of Avro writer schemas: the records of one topic usually share a few schemas. */
const WRITERS_BYTES_MAX = 8_388_608;

/** Compiles each Avro writer's schema when the first record needs it, and caches the read functions. */
class Writers {
  readonly #reader: AvroType | undefined;
  readonly #reads = new Map<string, CompiledAvro>();
  readonly #references: AvroReferences;
  #bytes = 0;
  declared: DeclaredFields | undefined;

  constructor(reader: AvroType | undefined, references: AvroReferences) {
    this.#reader = reader;
    this.#references = references;
  }

  get bytes(): number {
    return this.#bytes + this.#references.bytes;
  }

  readOf(schemaText: string): AvroRead {
    const { read, declared } = this.#reads.get(schemaText) ?? this.#compile(schemaText);
    this.declared = declared;
    return read;
  }

  #compile(schemaText: string): CompiledAvro {
    const writer = this.#references.parse(schemaText);
    const made = compileAvro(writer, this.#reader ?? writer);
    if (this.#bytes + made.bytes > WRITERS_BYTES_MAX) {
      this.#reads.clear();
      this.#bytes = 0;
    }
    this.#reads.set(schemaText, made);
    this.#bytes += made.bytes + 2 * schemaText.length;
    return made;
  }
}

function fileDecoder(writers: Writers, inflate: Inflate): Decoder {
  return decoderOf((bytes) => {
    const header = readHeader(bytes);
    return readBlocks(bytes, header, writers.readOf(header.schemaText), inflate);
  }, writers);
}

function framedDecoder(writers: Writers, schemas: ReadonlyMap<number, string>): Decoder {
  return decoderOf((bytes) => {
    const { number, tap } = unframe(bytes);
    return [readWhole(tap, writers.readOf(schemaOf(schemas, number)))];
  }, writers);
}
