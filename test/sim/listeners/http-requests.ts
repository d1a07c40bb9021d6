// Draws HTTP requests from the descriptions of the routes, so that a new route or field is drawn without a change here.

import { toJsonSchema } from "@valibot/to-json-schema";
import * as v from "valibot";
import type { RouteDoc } from "../../../src/server/http/route.ts";
import type { ParameterSchema } from "../../../src/server/http/schemas/check.ts";
import { escaped, kindOf, type Values } from "./values.ts";

/** A request to a route. */
export interface HttpRequest {
  readonly method: string;
  /** The path of the route, with `:name` for its parameters. */
  readonly path: string;
  readonly params?: Readonly<Record<string, string>>;
  readonly query?: Readonly<Record<string, unknown>>;
  readonly headers?: Readonly<Record<string, string>>;
  /** A string is sent as it is, anything else as JSON. */
  readonly body?: unknown;
  /** Set if the URL has every byte of the parameters percent-encoded. */
  readonly isEscaped?: boolean;
  /** Replaces the token of the seed's clients. */
  readonly token?: string | undefined;
}

/** The part of JSON Schema that the routes use. */
interface Schema {
  readonly type?: string;
  readonly $ref?: string;
  readonly $defs?: Readonly<Record<string, Schema>>;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly maxLength?: number;
}

/** The schemas of a route, and the kinds of all their fields. */
interface Shape {
  readonly params: Schema;
  readonly query: Schema;
  readonly headers: Schema;
  readonly body: Schema | undefined;
  readonly kinds: ReadonlySet<string>;
}

const DEPTH_MAX = 6;
const shapes = new Map<string, Shape>();

/** Draws a request to a route. */
export function drawHttp(values: Values, doc: RouteDoc): HttpRequest {
  const shape = shapeOf(doc);
  values.begin(shape.kinds);
  const draw = (schema: Schema, extras: number): Record<string, unknown> =>
    drawValue({ values, extras, defs: schema.$defs }, schema, []) as Record<string, unknown>;
  const extras = values.pick([0.2, 0.5, 1, 3]);
  const texts = (drawn: object, spell: (text: string) => string): Record<string, string> =>
    Object.fromEntries(Object.entries(drawn).map(([name, value]) => [name, spell(`${value}`)]));
  const accept = values.pick(["*/*", ...(doc.otherForms ?? [])]);
  return {
    method: doc.method,
    path: doc.path,
    params: texts(draw(shape.params, 1), String),
    query: draw(shape.query, extras),
    headers: { ...texts(draw(shape.headers, extras / 8), encodeURIComponent), accept },
    body: doc.body === "bytes" ? values.content() : shape.body && draw(shape.body, extras),
    isEscaped: values.isOdd(),
  };
}

/** The path and query of a request's URL. */
export function targetOf({ path, params = {}, query = {}, isEscaped }: HttpRequest): string {
  const spell = isEscaped === true ? escaped : encodeURIComponent;
  const filled = path.replaceAll(/:(\w+)|\*/g, (_, name = "key") => spell(params[name] ?? "x"));
  const pairs = Object.entries(query).map(([name, value]) => `${name}=${spell(`${value}`)}`);
  return pairs.length === 0 ? filled : `${filled}?${pairs.join("&")}`;
}

/** The kinds of a route's fields. */
export const kindsOfRoute = (doc: RouteDoc): ReadonlySet<string> => shapeOf(doc).kinds;

const shapeOf = (doc: RouteDoc): Shape =>
  shapes.getOrInsertComputed(`${doc.method} ${doc.path}`, () => newShape(doc));

function newShape({ params, query, headers = [], body }: RouteDoc): Shape {
  const schemas = {
    params: { ...parametersOf(params), required: Object.keys(params?.entries ?? {}) },
    query: parametersOf(query),
    headers: { properties: Object.fromEntries(headers.map(({ name, schema }) => [name, schema])) },
    body:
      typeof body === "object"
        ? (toJsonSchema(body, { typeMode: "input", errorMode: "ignore" }) as Schema)
        : undefined,
  };
  return { ...schemas, kinds: kindsIn(schemas) };
}

const kindsBySchema = new WeakMap<object, ReadonlySet<string>>();

/** The kinds of the fields in a schema, at any depth. */
const kindsIn = (schema: object): ReadonlySet<string> =>
  kindsBySchema.getOrInsertComputed(schema, () => {
    const kinds = new Set<string>();
    JSON.stringify(schema, (key, value) => {
      if (key === "properties") for (const name of Object.keys(value)) kinds.add(kindOf(name));
      return value;
    });
    return kinds;
  });

function parametersOf(schema: ParameterSchema | undefined): Schema {
  const entries = Object.entries(schema?.entries ?? {}).map(([name, entry]) => {
    const described = ("wrapped" in entry ? entry.wrapped : entry) as v.GenericSchema;
    return [name, (v.getMetadata(described) as { schema?: Schema }).schema ?? {}];
  });
  return { properties: Object.fromEntries(entries) };
}

interface Drawing {
  readonly values: Values;
  /** The mean number of optional fields in an object. */
  readonly extras: number;
  readonly defs: Schema["$defs"];
}

function drawValue(drawing: Drawing, schema: Schema, names: readonly string[]): unknown {
  const { values, defs } = drawing;
  const kind = kindOf(names.at(-1) ?? "", names.at(-2));
  const options = schema.anyOf ?? schema.oneOf;
  if (schema.$ref !== undefined)
    return drawValue(drawing, defs?.[schema.$ref.split("/").at(-1) ?? ""] ?? {}, names);
  if (options !== undefined) return drawValue(drawing, values.pick(options), names);
  if (schema.const !== undefined) return schema.const;
  if (schema.enum !== undefined) return values.pick(schema.enum);
  if (schema.properties !== undefined) return objectOf(drawing, schema, names);
  const { minimum = -Number.MAX_SAFE_INTEGER, maximum = Number.MAX_SAFE_INTEGER } = schema;
  switch (schema.type) {
    case "null":
      return null;
    case "boolean":
      return values.prng.chance(0.5);
    case "integer":
    case "number":
      return values.integer(kind, minimum, maximum);
    case "string":
      return values.text(kind).slice(0, schema.maxLength);
    case "array": {
      const item = (): unknown => drawValue(drawing, schema.items ?? {}, names);
      return values.list(item, schema.minItems, schema.maxItems);
    }
    case "object": {
      const { additionalProperties: items } = schema;
      const key = (): string =>
        kind === "offsets"
          ? values.pick(["0", "1", "0", "00"])
          : values.text(names.at(-1) === "settings" ? "setting" : "key");
      const entry = () => [
        key(),
        drawValue(drawing, typeof items === "object" ? items : {}, names),
      ];
      return Object.fromEntries(values.list(entry));
    }
    default:
      return values.pick([values.content(), { v: 1 }, 1, null, []]);
  }
}

function objectOf(drawing: Drawing, schema: Schema, names: readonly string[]): object {
  const { values, extras } = drawing;
  const optional = Object.keys(schema.properties ?? {}).length - (schema.required?.length ?? 0);
  const share = Math.min(0.6, extras / optional);
  const isWanted = (name: string, member: Schema): boolean =>
    schema.required?.includes(name) === true ||
    ((kindOf(name) === values.focus || kindsIn(member).has(values.focus)) &&
      names.length === 0 &&
      values.prng.chance(0.7)) ||
    (names.length < DEPTH_MAX &&
      // A record or a key needs its value, although the schema allows it in two forms.
      values.prng.chance(name === "value" ? 0.9 : name === "value_b64" ? 0.1 : share));
  return Object.fromEntries(
    Object.entries(schema.properties ?? {})
      .filter(([name, member]) => isWanted(name, member))
      .map(([name, member]) => [name, drawValue(drawing, member, [...names, name])]),
  );
}
