// The parameters and fields of the OpenAPI document as a page. `ayder docs` has no node to ask, and its search reads only pages.

import { paragraphs, table } from "./markdown.ts";

interface Schema {
  readonly $ref?: string;
  readonly description?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
}

interface Body {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>;
}

interface Operation {
  readonly parameters?: readonly {
    readonly name: string;
    readonly in: string;
    readonly description?: string;
  }[];
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
}

interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

type Row = readonly [name: string, place: string, meaning: string];

/** A schema with such a name is listed with its routes. Any other is a part of many, and has a section of its own. */
const OF_ROUTE = /(Request|Reply)$/;

/** What nearly every route has. The head of the page names it once. */
const COMMON = ["ok", "warnings", "Content-Encoding"];

/** One section for each route that has parameters or fields, and one for each shared object. */
export function fields(document: string): string {
  const { paths, components } = JSON.parse(document) as OpenApi;

  /** The fields at any depth, by their paths: `{"produce":[{"topic":…}]}` gives `produce` and `produce.topic`. */
  function rowsOf(schema: Schema | boolean | undefined, place: string, prefix = ""): Row[] {
    if (typeof schema !== "object") return [];
    const named = schema.$ref?.split("/").at(-1);
    if (named !== undefined)
      return OF_ROUTE.test(named) ? rowsOf(components.schemas[named], place, prefix) : [];
    const { properties = {}, anyOf = [], oneOf = [], allOf = [] } = schema;
    const own = Object.entries(properties).flatMap(([name, field]): Row[] => [
      [prefix + name, place, field.description ?? ""],
      ...rowsOf(field, place, `${prefix}${name}.`),
    ]);
    const inner = [...anyOf, ...oneOf, ...allOf, schema.items, schema.additionalProperties];
    return [...own, ...inner.flatMap((part) => rowsOf(part, place, prefix))];
  }

  const rowsOfBody = (body: Body | undefined, place: string): Row[] =>
    Object.values(body?.content ?? {}).flatMap(({ schema }) => rowsOf(schema, place));

  const ofRoutes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, { parameters = [], requestBody, responses }]) =>
      section(`${method.toUpperCase()} ${path}`, [
        ...parameters.map((one): Row => [one.name, one.in, one.description ?? ""]),
        ...rowsOfBody(requestBody, "body"),
        ...Object.values(responses).flatMap((reply) => rowsOfBody(reply, "reply")),
      ]),
    ),
  );
  const shared = Object.entries(components.schemas)
    .filter(([name]) => !OF_ROUTE.test(name))
    .flatMap(([name, schema]) => section(`The object ${name}`, rowsOf(schema, "object")));
  return paragraphs([...ofRoutes, ...shared]);
}

/** A table of the names that have a description, and a sentence with the others. */
function section(heading: string, all: readonly Row[]): string[] {
  // The variants of a union repeat their common fields.
  const distinct = new Map(all.map((row) => [row.join(), row]));
  const rows = [...distinct.values()].filter(([name]) => !COMMON.includes(name));
  if (rows.length === 0) return [];

  // The path shows its own parameters.
  const hasRow = ([, place, meaning]: Row): boolean => meaning !== "" && place !== "path";
  const described = rows
    .filter(hasRow)
    .map(([name, place, meaning]) => [`\`${name}\``, place, meaning.replace(/\s+/g, " ")]);
  const others = Map.groupBy(
    rows.filter((row) => !hasRow(row)),
    ([, place]) => place,
  );
  const sentences = Array.from(
    others,
    ([place, group]) => `In the ${place}: ${group.map(([name]) => `\`${name}\``).join(", ")}.`,
  );
  return [
    `## \`${heading}\``,
    ...(described.length > 0 ? [table(["name", "in", "meaning"], described)] : []),
    ...(sentences.length > 0 ? [sentences.join(" ")] : []),
  ];
}
