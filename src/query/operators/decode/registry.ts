// Decodes the keys and values of a topic by the schemas that their ids name in a registry.

import { isFramed } from "../../../base/lib/codecs/framing.ts";
import type { Value } from "../compare.ts";
import { idOf, type PayloadReader } from "./confluent.ts";
import { contextNamed, contextOf, namesOf, type Version } from "./registry-index.ts";
import type { RegistrySchemas } from "./registry-schemas.ts";

/** A key or value that is decoded, or why it is not. */
type Decoded =
  { readonly value: Value; readonly version: Version; readonly schema: PayloadReader } | string;

type Part = "key" | "value";

/** A plain 64-bit number begins like a frame. */
const LONG_BYTES = 8;
const COPY_SUFFIX = /[-._](?:dlq|dlt|dead|retry)(?![a-z]).*$/i;

/** Limits the origins for which choices are kept: each record can name another. */
const ORIGINS_MAX = 1000;

type Choices = Readonly<Record<Part, Map<number, Version | string>>>;

const noChoices = (): Choices => ({ key: new Map(), value: new Map() });

/** Decodes the framed keys and values of one topic, for one request. */
export class RegistryDecoder {
  readonly #schemas: RegistrySchemas;
  readonly #topic: string;
  readonly #context: string | undefined;
  readonly #chosen = noChoices();
  readonly #chosenByOrigin = new Map<string, Choices>();

  /** @param context The name of the only context whose schemas count. */
  constructor(schemas: RegistrySchemas, topic: string, context?: string) {
    this.#schemas = schemas;
    this.#topic = topic;
    this.#context = context === undefined ? undefined : contextNamed(context);
  }

  /** What is wrong with the name of the context. */
  get contextRule(): string | undefined {
    const { contexts } = this.#schemas.index;
    if (contexts.has(this.#context ?? "")) return undefined;
    return `must be a context of the registry: ${namesOf(contexts)}`;
  }

  /** Whether the origin of a dead letter can change its schema. */
  get heedsOrigins(): boolean {
    return this.#schemas.index.contexts.size > 1;
  }

  /** Undefined: the value is not framed. @param origin The topic that a dead letter was first written to. */
  value(bytes: Uint8Array, origin?: string): Decoded | undefined {
    if (!isFramed(bytes)) return undefined;
    return this.#read(bytes, this.#versionOf(idOf(bytes), "value", origin));
  }

  /** Undefined: the key is plain. Binary keys can begin like a frame by chance, and a wrong key is worse than its bytes. */
  key(bytes: Uint8Array, origin?: string): Decoded | undefined {
    if (!isFramed(bytes)) return undefined;
    const version = this.#versionOf(idOf(bytes), "key", origin);
    if (typeof version === "string") return bytes.length === LONG_BYTES ? undefined : version;
    const decoded = this.#read(bytes, version);
    if (bytes.length !== LONG_BYTES || this.#isKeyOfTopic(version)) return decoded;
    if (typeof decoded === "string") return undefined;
    return `May be a plain number: no subject of schema ${version.id} is that of this topic's keys`;
  }

  /** The names of mirrors, and of topics for retries and dead letters, contain that of their source. */
  #isKeyOfTopic(version: Version): boolean {
    if (bareSubjectOf(version) === `${this.#topic}-key`) return true;
    return this.#schemas.index.withId(version.id).some((one) => {
      const subject = bareSubjectOf(one);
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

  #versionOf(id: number, part: Part, origin: string | undefined): Version | string {
    const isLetter = origin !== undefined && this.heedsOrigins;
    const choices = (isLetter ? this.#choicesFor(origin) : this.#chosen)[part];
    const known = choices.get(id);
    if (known !== undefined) return known;
    const all = this.#schemas.index.withId(id);
    // Not kept, because binary keys can name any number of ids.
    if (all.length === 0) return `Written with schema ${id}, which is not in the registry`;
    const subjects = [this.#topic, ...(isLetter ? [origin] : [])].map((one) => `${one}-${part}`);
    const chosen = this.#choose(id, all, subjects);
    choices.set(id, chosen);
    return chosen;
  }

  #choicesFor(origin: string): Choices {
    if (this.#chosenByOrigin.size > ORIGINS_MAX) this.#chosenByOrigin.clear();
    return this.#chosenByOrigin.getOrInsertComputed(origin, noChoices);
  }

  /** Each context counts its own ids, and Protobuf fits almost any schema, so no context wins by default. */
  #choose(id: number, all: readonly Version[], subjects: readonly string[]): Version | string {
    const homes =
      this.#context === undefined
        ? subjects.flatMap((subject) => this.#schemas.index.contextsOf(subject))
        : [this.#context];
    const near = homes.length === 0 ? all : all.filter((one) => homes.includes(contextOf(one)));
    const own = near.filter((one) => subjects.includes(bareSubjectOf(one)));
    // A topic's subject with other ids does not prove that this record is of its context.
    const fitting = own.length > 0 ? own : this.#context === undefined ? all : near;
    const offered = own.length > 0 ? own : near;
    const chosen = offered.find((one) => contextOf(one) === "") ?? offered[0];
    if (chosen === undefined)
      return `Written with schema ${id}, which is not in the context ${namesOf(homes)}, but in ${namesOf(all.map(contextOf))}`;
    if (this.#schemas.areAlike(fitting)) return chosen;
    return `Written with schema ${id}, which several contexts of the registry have: choose one of ${namesOf(fitting.map(contextOf))} as context`;
  }
}

const bareSubjectOf = (version: Version): string =>
  version.subject.slice(contextOf(version).length);
