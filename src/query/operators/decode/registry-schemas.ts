// Compiles the schemas of a registry, with those that they refer to, when the first record needs them.

import * as v from "valibot";
import { parseExactJson } from "../../../base/lib/json/json.ts";
import type { Value } from "../compare.ts";
import { registeredAvro } from "./avro.ts";
import { SchemaError } from "./avro-schema.ts";
import { type PayloadReader, payloadOf, type Referred } from "./confluent.ts";
import { registeredProto } from "./proto.ts";
import {
  contextOf,
  objectIn,
  RegistryIndex,
  type SchemaLocation,
  type Version,
} from "./registry-index.ts";

/** Reads the value of a record of the registry's topic. Throws if that is gone. */
export type ReadSchema = (place: SchemaLocation) => Uint8Array;

/** A schema that can read records, or why it cannot. */
export type Compiled = PayloadReader | string;

const Stored = v.object({
  schema: v.string(),
  schemaType: v.nullish(v.string(), "AVRO"),
  references: v.nullish(
    v.array(v.object({ name: v.string(), subject: v.string(), version: v.number() })),
    [],
  ),
});

/** Limits of one schema with all that it refers to. */
const REFERRED_MAX = 1000;
const CHARS_MAX = 4_194_304;
const KEPT_BYTES_MAX = 33_554_432;
/** The least memory that a kept schema counts for. */
const ENTRY_BYTES = 1024;

const utf8 = new TextDecoder("utf-8", { fatal: true });
const JSON_READER: PayloadReader = {
  bytes: 0,
  read: (framed): Value => parseExactJson(utf8.decode(payloadOf(framed))),
};

/** The schemas of one registry's topic. */
export class RegistrySchemas {
  readonly index = new RegistryIndex();
  readonly #read: ReadSchema;
  readonly #kept = new Map<Version, Compiled>();
  #bytes = 0;

  constructor(read: ReadSchema) {
    this.#read = read;
  }

  /** Call this when the topic has new records: they can bring or remove a reference. */
  forget(): void {
    this.#kept.clear();
    this.#bytes = 0;
  }

  compiled(version: Version): Compiled {
    const known = this.#kept.get(version);
    if (known !== undefined) return known;
    const made = this.#compile(version);
    if (this.#bytes > KEPT_BYTES_MAX) this.forget();
    this.#kept.set(version, made);
    this.#bytes += ENTRY_BYTES + (typeof made === "string" ? 0 : made.bytes);
    return made;
  }

  /** Whether versions with one id are one schema, as they are in one context, or after a copy to another. */
  areAlike(versions: readonly Version[]): boolean {
    const [first, ...others] = new Map(versions.map((one) => [contextOf(one), one])).values();
    if (first === undefined || others.length === 0) return true;
    const textOf = (version: Version): string => {
      const stored = this.#stored(version);
      return JSON.stringify([stored.schemaType, stored.schema, this.#referredBy(version, stored)]);
    };
    try {
      const text = textOf(first);
      return others.every((other) => textOf(other) === text);
    } catch (error) {
      if (error instanceof SchemaError || error instanceof RangeError) return false;
      throw error;
    }
  }

  #compile(version: Version): Compiled {
    try {
      const stored = this.#stored(version);
      const { schema, schemaType } = stored;
      if (schemaType === "JSON") return JSON_READER;
      if (schemaType === "AVRO") return registeredAvro(schema, this.#referredBy(version, stored));
      if (schemaType === "PROTOBUF")
        return registeredProto(schema, this.#referredBy(version, stored));
      throw new SchemaError(`Its type ${schemaType} is not supported`);
    } catch (error) {
      if (!(error instanceof SchemaError || error instanceof RangeError)) throw error;
      return `Schema ${version.id} cannot be used: ${error.message}`;
    }
  }

  #stored(version: Version): v.InferOutput<typeof Stored> {
    const stored = v.safeParse(Stored, objectIn(this.#read(version)));
    if (stored.success) return stored.output;
    throw new SchemaError(`Record ${version.offset} of the registry's topic is not a schema`);
  }

  /** All schemas that one refers to, each after those that it needs. Of two with one name the first counts, as in Confluent's clients. */
  #referredBy(root: Version, stored: v.InferOutput<typeof Stored>): readonly Referred[] {
    const found: Referred[] = [];
    const names = new Set<string>();
    let chars = 0;
    const visit = (from: Version, { schema, references }: typeof stored): void => {
      chars += schema.length;
      if (chars > CHARS_MAX || names.size > REFERRED_MAX)
        throw new SchemaError(`It has over ${REFERRED_MAX} references or ${CHARS_MAX} characters`);
      for (const { name, subject, version } of references) {
        if (names.has(name)) continue;
        names.add(name);
        const target = this.index.referred(from, subject, version);
        if (target === undefined)
          throw new SchemaError(`It refers to version ${version} of ${subject}, which is missing`);
        const inner = this.#stored(target);
        visit(target, inner);
        found.push({ name, text: inner.schema });
      }
    };
    visit(root, stored);
    return found;
  }
}
