// Decodes the keys and values of a topic by the schemas that their ids name in a registry.

import { isFramed } from "../../../base/lib/framing.ts";
import type { Value } from "../compare.ts";
import { idOf, type PayloadReader } from "./confluent.ts";
import { contextOf, type Version } from "./registry-index.ts";
import type { RegistrySchemas } from "./registry-schemas.ts";

/** A key or value that is decoded, or why it is not. */
type Decoded =
  { readonly value: Value; readonly version: Version; readonly schema: PayloadReader } | string;

type Part = "key" | "value";

/** A plain 64-bit number begins like a frame. */
const LONG_BYTES = 8;
const COPY_SUFFIX = /[-._](?:dlq|dlt|dead|retry)(?![a-z]).*$/i;

/** Decodes the framed keys and values of one topic, for one request. */
export class RegistryDecoder {
  readonly #schemas: RegistrySchemas;
  readonly #topic: string;
  readonly #chosen = { key: new Map<number, Version>(), value: new Map<number, Version>() };

  constructor(schemas: RegistrySchemas, topic: string) {
    this.#schemas = schemas;
    this.#topic = topic;
  }

  /** Undefined: the value is not framed. */
  value(bytes: Uint8Array): Decoded | undefined {
    return isFramed(bytes) ? this.#read(bytes, this.#versionOf(idOf(bytes), "value")) : undefined;
  }

  /** Undefined: the key is plain. Binary keys can begin like a frame by chance, and a wrong key is worse than its bytes. */
  key(bytes: Uint8Array): Decoded | undefined {
    if (!isFramed(bytes)) return undefined;
    const version = this.#versionOf(idOf(bytes), "key");
    if (typeof version === "string") return bytes.length === LONG_BYTES ? undefined : version;
    const decoded = this.#read(bytes, version);
    if (bytes.length !== LONG_BYTES || this.#isOwn(version, "key") || this.#isKeyOfTopic(version))
      return decoded;
    if (typeof decoded === "string") return undefined;
    return `May be a plain number: no subject of schema ${version.id} is that of this topic's keys`;
  }

  /** The names of mirrors, and of topics for retries and dead letters, contain that of their source. */
  #isKeyOfTopic({ id }: Version): boolean {
    return this.#schemas.index.withId(id).some((one) => {
      const subject = one.subject.slice(contextOf(one).length);
      // The other strategies name a subject after the full name of a record.
      if (!subject.endsWith("-key")) return subject.includes(".") && !subject.endsWith("-value");
      const source = `.${subject.slice(0, -"-key".length)}`;
      return [this.#topic, this.#topic.replace(COPY_SUFFIX, "")].some((topic) =>
        `.${topic}`.endsWith(source),
      );
    });
  }

  #read(bytes: Uint8Array, version: Version | string): Decoded {
    if (typeof version === "string") return version;
    const schema = this.#schemas.compiled(version);
    if (typeof schema === "string") return schema;
    try {
      return { value: schema.read(bytes), version, schema };
    } catch (error) {
      return `Does not fit schema ${version.id}: ${error instanceof Error ? error.message : error}`;
    }
  }

  /** Many subjects can have one id. The topic's own comes first, then the default context. */
  #versionOf(id: number, part: Part): Version | string {
    const known = this.#chosen[part].get(id);
    if (known !== undefined) return known;
    const all = this.#schemas.index.withId(id);
    const own = all.filter((one) => this.#isOwn(one, part));
    const fitting = own.length > 0 ? own : all;
    const chosen = fitting.find((one) => contextOf(one) === "") ?? fitting[0];
    if (chosen === undefined) return `Written with schema ${id}, which is not in the registry`;
    const context = contextOf(chosen);
    if (context !== "" && fitting.some((one) => contextOf(one) !== context))
      return `Written with schema ${id}, which several contexts of the registry have`;
    this.#chosen[part].set(id, chosen);
    return chosen;
  }

  #isOwn(version: Version, part: Part): boolean {
    return version.subject === `${contextOf(version)}${this.#topic}-${part}`;
  }
}
