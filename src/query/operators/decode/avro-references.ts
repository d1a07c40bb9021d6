// Resolves references between the Avro schemas of one request: as in a schema registry, a schema can use the outermost
// type of another one by its name.

import { type AvroType, definedName, parseAvroSchema, SchemaError } from "./avro-schema.ts";
import { readSchema } from "./quoted-schema.ts";

/** Maximum length of a chain of schemas that refer to each other. */
const CHAIN_MAX = 32;
/** Upper estimate of the bytes of a parsed schema, per character of its text. */
const CHAR_BYTES = 32;

/** Parses Avro schemas that may refer to the given ones. */
export class AvroReferences {
  /** The ids of the schemas that define a name, by their text. */
  readonly #definitions = new Map<string, Map<string, number>>();
  readonly #types = new Map<string, AvroType>();
  /** The names whose schemas are being parsed. */
  readonly #open = new Set<string>();
  /** Approximate memory of the types that were referred to. */
  bytes = 0;

  constructor(schemas: ReadonlyMap<number, string>) {
    for (const [number, text] of schemas) {
      const name = definedName(text);
      if (name === undefined) continue;
      const texts = this.#definitions.get(name) ?? new Map<string, number>();
      this.#definitions.set(name, texts.set(text, number));
    }
  }

  /** @throws SchemaError when the schema is invalid, or a reference is unknown or ambiguous. */
  parse(text: string): AvroType {
    return readSchema(text, (inner) => parseAvroSchema(inner, (name) => this.#find(name)));
  }

  #find(name: string): AvroType | undefined {
    const known = this.#types.get(name);
    if (known !== undefined) return known;
    const [first, second] = this.#definitions.get(name) ?? [];
    if (first === undefined) return undefined;
    // Avro data has no field names, so a guess between two versions could give wrong values without an error.
    if (second !== undefined)
      throw new SchemaError(
        `Schemas ${first[1]} and ${second[1]} both define ${name}: write the right one in place of the reference`,
      );
    if (this.#open.has(name)) throw new SchemaError(`Schemas refer to ${name} in a circle`);
    if (this.#open.size === CHAIN_MAX)
      throw new SchemaError(`References are nested deeper than ${CHAIN_MAX} at ${name}`);
    const [text] = first;
    this.#open.add(name);
    try {
      const type = this.parse(text);
      this.#types.set(name, type);
      this.bytes += text.length * CHAR_BYTES;
      return type;
    } finally {
      this.#open.delete(name);
    }
  }
}
