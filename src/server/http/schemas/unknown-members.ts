// Finds members of a JSON body that its schema does not have. Valibot ignores them, so that a misspelt `filters` would be the
// same as no filter at all. Valibot also accepts an array in place of an object.

import type { GenericSchema } from "valibot";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import type { MemberVisitor } from "../../../base/lib/json/json-shape.ts";
import { nearOf } from "../../../base/lib/text/nearest.ts";

/** Unknown member names are cut to this length: finding a similar name to suggest takes time per character. */
const NAME_CHARS_MAX = 64;

/** A member of a JSON body that the schema does not allow. */
export interface StrayMember {
  /** Path of the unknown member in the JSON body, such as `source.topics` or `filter.0.opp`. */
  readonly name: string;
  /** The rule that the JSON body violates, for the error message. The text continues a sentence that begins with "it". */
  readonly rule: string;
  readonly value: unknown;
}

/** The parts of Valibot's schemas that contain other schemas. */
interface Schema {
  readonly type: string;
  readonly pipe?: readonly Schema[];
  readonly wrapped?: Schema;
  readonly entries?: Readonly<Record<string, Schema>>;
  readonly item?: Schema;
  readonly options?: readonly Schema[];
  readonly getter?: (input: unknown) => Schema;
}

/** Yields the members of a JSON body that the schema does not define, and the arrays where an object is expected. */
export function strayMembers(
  schema: GenericSchema<unknown, unknown>,
  input: unknown,
): Generator<StrayMember> {
  return find(schema as unknown as Schema, input, []);
}

/** The rule that an unknown name violates. It has the nearest known name, or all if none is near. */
export function unknownRule(
  name: string,
  known: readonly string[],
  near = nearOf(name, known),
): string {
  if (near !== undefined) return `is not known; the nearest is ${near}`;
  return `is not known; the route takes ${known.length === 0 ? "none" : known.join(", ")} there`;
}

/** Finds a member that a body has twice at its top, while `measureJson` reads the body. `JSON.parse` keeps only the last. */
export class RepeatedMember {
  name: string | undefined;
  readonly #bytes: Uint8Array;
  readonly #seen = new Set<string>();

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  readonly visit: MemberVisitor = (depth, start, end, after) => {
    if (depth !== 1) return after;
    const name = decodeText(
      this.#bytes.subarray(start + 1, Math.min(end - 1, start + NAME_CHARS_MAX)),
    );
    if (this.#seen.has(name)) this.name ??= name;
    this.#seen.add(name);
    return after;
  };
}

function* find(outer: Schema, input: unknown, path: readonly string[]): Generator<StrayMember> {
  const schema = innermost(outer);
  if (typeof input !== "object" || input === null) return;
  if (schema.type === "object") yield* findInObject(schema.entries ?? {}, input, path);
  if (schema.type === "array" && schema.item !== undefined && Array.isArray(input)) {
    for (const [i, item] of input.entries())
      if (typeof item === "object") yield* find(schema.item, item, [...path, String(i)]);
  }
  const option = schema.type === "union" ? optionFor(schema.options ?? [], input) : undefined;
  if (option !== undefined) yield* find(option, input, path);
}

/** The option of a union schema that best matches the input: the one that defines most of the input's members. */
function optionFor(options: readonly Schema[], input: object): Schema | undefined {
  const kind = Array.isArray(input) ? "array" : "object";
  const known = ({ entries = {} }: Schema): number =>
    Object.keys(entries).filter((name) => Object.hasOwn(input, name)).length;
  return options
    .map(innermost)
    .filter(({ type }) => type === kind)
    .reduce<Schema | undefined>(
      (best, option) => (best === undefined || known(option) > known(best) ? option : best),
      undefined,
    );
}

function* findInObject(
  entries: Readonly<Record<string, Schema>>,
  input: object,
  path: readonly string[],
): Generator<StrayMember> {
  if (Array.isArray(input)) {
    const name = path.join(".") || "body";
    yield { name, rule: "must be an object", value: input };
    return;
  }
  for (const key of Object.keys(input)) {
    const value: unknown = Reflect.get(input, key);
    const entry = Object.hasOwn(entries, key) ? entries[key] : undefined;
    if (entry === undefined) {
      const name = key.slice(0, NAME_CHARS_MAX);
      const known = Object.keys(entries);
      const lacking = nearOf(
        name,
        known.filter((one) => !Object.hasOwn(input, one)),
      );
      yield {
        name: [...path, name].join("."),
        rule: unknownRule(name, known, lacking),
        value,
      };
    } else if (typeof value === "object" && value !== null) {
      yield* find(entry, value, [...path, key]);
    }
  }
}

/** Unwraps a schema from pipes, recursive references, and optional or nullable wrappers. */
function innermost(schema: Schema): Schema {
  const inner = schema.pipe?.[0] ?? schema.wrapped ?? schema.getter?.(undefined);
  return inner === undefined || inner === schema ? schema : innermost(inner);
}
