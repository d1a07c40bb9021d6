// Generates the OpenAPI document from the descriptions of the routes. The Elysia plugin gets finished JSON schemas: it
// cannot convert valibot schemas, and would print their internal objects.

import { swagger } from "@elysiajs/swagger";
import { type ConversionConfig, toJsonSchema, toJsonSchemaDefs } from "@valibot/to-json-schema";
import { Elysia } from "elysia";
import * as v from "valibot";
import { PACKINGS } from "./body/packed-body.ts";
import { inDialect } from "./openapi-dialect.ts";
import { type HeaderDoc, isWrite, type RouteDoc } from "./route.ts";
import type { ParameterSchema } from "./schemas/check.ts";
import { BODY_EXAMPLES, ORDER, pathExample } from "./schemas/examples.ts";
import type { ParameterSpec } from "./schemas/parameters.ts";
import {
  ErrorReply,
  GroupInfo,
  RecordReply,
  RedirectReply,
  TopicInfo,
  warnings,
} from "./schemas/replies.ts";
import { ConditionBody } from "./schemas/streams.ts";

const TAGS: Readonly<Record<RouteDoc["tag"], string>> = {
  topics: "Create, list and delete topics",
  records: "Produce and consume records",
  groups: "Consumer groups and their committed offsets",
  queues: "Work queues: messages are handed out one by one",
  schedules: "Schedules and timers, which write a record at due times",
  retention: "Retention rules and deletion of records",
  streams: "Queries and joins over records",
  keys: "A key-value store: compare-and-set, time to live, watch",
  cluster: "Nodes, membership and leadership",
  node: "Health, metrics and administration",
  docs: "This documentation",
};

/** Schemas that several request or reply schemas share, by their name in the OpenAPI document. */
const PARTS = {
  Message: RecordReply,
  Topic: TopicInfo,
  Group: GroupInfo,
  Condition: ConditionBody,
  Error: ErrorReply,
  Redirect: RedirectReply,
};

/** The schemas that the OpenAPI document defines by name, so that generated clients have types with these names. */
class NamedSchemas {
  readonly #names = new Map<v.GenericSchema, string>();

  /** Names the request and reply schemas of each route after its OpenAPI operation id. */
  constructor(routes: readonly RouteDoc[]) {
    const add = (name: string, schema: v.GenericSchema): void => {
      if (!this.#names.has(schema)) this.#names.set(schema, name);
    };
    for (const [name, schema] of Object.entries(PARTS)) add(name, schema as v.GenericSchema);
    for (const { id, body, reply } of routes) {
      const name = id.charAt(0).toUpperCase() + id.slice(1);
      if (typeof body === "object") add(`${name}Request`, body);
      if (typeof reply !== "string") add(`${name}Reply`, reply);
    }
  }

  /** Converts a Valibot schema to OpenAPI, or returns a reference if the schema has a name in the OpenAPI document. */
  of(schema: v.GenericSchema): object {
    const name = this.#names.get(schema);
    return name === undefined
      ? inDialect(toJsonSchema(schema, { ...CONVERSION, definitions: this.#definitions }))
      : { $ref: refOf(name) };
  }

  /** All schemas that the OpenAPI document defines by name. */
  get all(): Record<string, object> {
    const all = toJsonSchemaDefs(this.#definitions, CONVERSION);
    // Every reply can warn about a misspelt URL parameter.
    const member = toJsonSchema(warnings.wrapped, CONVERSION);
    for (const [name, { properties }] of Object.entries(all))
      if (name.endsWith("Reply") && properties !== undefined) properties["warnings"] ??= member;
    const isSent = (name: string): boolean => name.endsWith("Request") || name === "Condition";
    return Object.fromEntries(
      Object.entries(all).map(([name, schema]) => [name, inDialect(schema, isSent(name))]),
    );
  }

  get #definitions(): Record<string, v.GenericSchema> {
    return Object.fromEntries(Array.from(this.#names, ([schema, name]) => [name, schema]));
  }
}

const refOf = (name: string): string => `#/components/schemas/${name}`;

const CONVERSION = {
  // The default JSON Schema dialect of Valibot's converter is not valid in OpenAPI 3.0.
  target: "openapi-3.0",
  typeMode: "input",
  // Custom Valibot checks cannot be converted to JSON Schema. Skip them: each such rule is also stated as a pattern or a description.
  ignoreActions: ["check", "raw_transform"],
  overrideRef: ({ referenceId }) => refOf(referenceId),
} satisfies ConversionConfig;

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly description: string | undefined;
}

/** Generated code has a variable `headers` of its own, and gives `Idempotency-Key` the name of `idempotency_key`. */
const survivesGenerators = ({ name }: Parameter, { query }: RouteDoc): boolean =>
  name === "Idempotency-Key" ? !(query && "idempotency_key" in query.entries) : name !== "headers";

function parametersOf(
  place: "path" | "query",
  schema: ParameterSchema | undefined,
  route?: RouteDoc,
): Parameter[] {
  return Object.entries(schema?.entries ?? {}).map(([name, entry]) => {
    const described =
      (entry as { readonly wrapped?: v.GenericSchema }).wrapped ?? (entry as v.GenericSchema);
    const spec = v.getMetadata(described) as unknown as ParameterSpec;
    return {
      name,
      in: place,
      required: place === "path",
      description: v.getDescription(described),
      schema: inDialect(spec.schema),
      ...(route && { example: pathExample(route, name) ?? spec.example }),
    };
  });
}

const TEXT = { schema: { type: "string" } };
const BINARY = { schema: { type: "string", format: "binary" } };

/**
 * A request body of arbitrary bytes. JSON is listed first, so that Swagger UI shows a text field and generated clients send
 * objects as JSON. With `application/octet-stream` beside it, the code of openapi-python-client could send neither.
 */
const ANY_BYTES = { "text/plain": TEXT, "*/*": BINARY };

const OCTETS = { "application/octet-stream": BINARY };
const PROTOBUF = { "application/x-protobuf": BINARY };

function requestBodyOf({ id, body }: RouteDoc, schemas: NamedSchemas): object {
  if (body === undefined) return {};
  const { [id]: example } = BODY_EXAMPLES;
  const json = { "application/json": { schema: {}, example: example ?? ORDER } };
  // Generated code would send the whole text of `lines` as one JSON string, if JSON were among its forms.
  const forms = {
    bytes: { ...json, ...ANY_BYTES },
    lines: { "text/plain": { ...TEXT, example: JSON.stringify(ORDER) }, ...OCTETS },
    binary: OCTETS,
    otlp: { ...json, ...PROTOBUF },
  };
  const content =
    typeof body === "string"
      ? forms[body]
      : { "application/json": { schema: schemas.of(body), ...(example && { example }) } };
  return { requestBody: { required: true, content } };
}

function replyOf(
  schemas: NamedSchemas,
  reply: RouteDoc["reply"],
  description: string,
  otherForms: readonly string[] = [],
): object {
  const asText = (type: string) => [type, { schema: { type: "string" } }] as const;
  const form =
    typeof reply === "string"
      ? asText(reply)
      : (["application/json", { schema: schemas.of(reply) }] as const);
  return { description, content: Object.fromEntries([form, ...otherForms.map(asText)]) };
}

const CONTENT_ENCODING: HeaderDoc = {
  name: "Content-Encoding",
  description: "How the body is compressed. The node decompresses it first.",
  schema: { type: "string", enum: PACKINGS },
};

const OTLP_STATUS = {
  description: "The `Status` of OTLP. An exporter repeats the request after 429, 502, 503 and 504.",
  content: {
    "application/json": {
      schema: {
        type: "object",
        required: ["code", "message"],
        properties: { code: { type: "integer" }, message: { type: "string" } },
      },
    },
    ...PROTOBUF,
  },
};

/** Describes a route as an OpenAPI operation: the `detail` object that Elysia's OpenAPI plugin reads. */
function detailOf(route: RouteDoc, schemas: NamedSchemas): Record<string, unknown> {
  const others = Object.entries(route.otherReplies ?? {}).map(([status, schema]) => [
    status,
    replyOf(schemas, schema, "Not available now"),
  ]);
  const parameters = [
    ...parametersOf("path", route.params, route),
    ...parametersOf("query", route.query),
    // Without a token nothing is decompressed.
    ...(route.body === undefined || route.access === "open" ? [] : [CONTENT_ENCODING])
      .concat(route.headers ?? [])
      .map((header) => ({ ...header, in: "header", required: false })),
  ];
  const unlisted = parameters.filter((one) => !survivesGenerators(one, route));
  return {
    operationId: route.id,
    summary: route.summary,
    description: [
      route.description ?? `${route.summary}.`,
      ...unlisted.map((one) => `The ${one.in} parameter \`${one.name}\`: ${one.description}`),
    ].join("\n\n"),
    tags: [route.tag],
    parameters: parameters.filter((one) => !unlisted.includes(one)),
    ...requestBodyOf(route, schemas),
    responses: {
      "200": replyOf(schemas, route.reply, "Done", route.otherForms),
      ...Object.fromEntries(others),
      ...((route.mayRedirect ?? (isWrite(route) && route.isAlwaysForwarded !== true)) && {
        "307": { $ref: "#/components/responses/Redirected" },
        "308": { $ref: "#/components/responses/Redirected" },
      }),
      ...(route.access !== "open" && { "401": { $ref: "#/components/responses/Unauthorized" } }),
      "4XX": { $ref: "#/components/responses/Refused" },
      "5XX": { $ref: "#/components/responses/Failed" },
      ...(route.body === "otlp" && { "401": OTLP_STATUS, "4XX": OTLP_STATUS, "5XX": OTLP_STATUS }),
    },
    ...(route.access === "open" && { security: [] }),
  };
}

const errorContent = { "application/json": { schema: { $ref: "#/components/schemas/Error" } } };

/** Generates the OpenAPI document as JSON text. */
export async function openApiText(version: string, routes: readonly RouteDoc[]): Promise<string> {
  const schemas = new NamedSchemas(routes);
  const plugin = swagger({
    provider: "swagger-ui",
    path: "/ui",
    // Give the OpenAPI plugin a path of its own: the node's real route for the OpenAPI document is among the routes that the plugin must describe.
    specPath: "/document",
    excludeStaticFile: false,
    documentation: {
      info: {
        title: "Ayder",
        version,
        description:
          "An HTTP-native durable event log. [Documentation](/docs) · [Errors](/docs/reference/errors)",
        license: { name: "MIT", url: "https://opensource.org/license/mit" },
      },
      servers: [{ url: "/" }],
      security: [{ bearer: [] }],
      tags: Object.entries(TAGS)
        .filter(([name]) => routes.some((route) => route.tag === name))
        .map(([name, description]) => ({ name, description })),
      components: {
        securitySchemes: {
          bearer: {
            type: "http",
            scheme: "bearer",
            description: "A node without settings takes the token `dev`.",
          },
        },
        schemas: schemas.all,
        responses: {
          Redirected: {
            description: "Writes go to the leader. A setting selects status 307 or 308.",
            headers: {
              Location: {
                description: "The same path and query on the leader",
                schema: { type: "string" },
              },
              "Retry-After": { schema: { type: "integer" } },
            },
            content: {
              "application/json": { schema: { $ref: "#/components/schemas/Redirect" } },
            },
          },
          Unauthorized: {
            description: "The token is missing or unknown",
            headers: { "WWW-Authenticate": { schema: { type: "string" } } },
            content: errorContent,
          },
          Refused: { description: "The request was refused", content: errorContent },
          Failed: {
            description:
              "The node cannot handle the request now, or does not know whether it was carried out",
            content: errorContent,
          },
        },
      },
    } as NonNullable<Parameters<typeof swagger>[0]>["documentation"] & object,
  });
  // This Elysia app never listens. It only generates the OpenAPI document once.
  const app = new Elysia().use(plugin);
  for (const route of routes) {
    // The OpenAPI plugin omits paths with a wildcard, so the document shows the key of a key-value route as one path segment.
    app.route(route.method, route.path.replace("*", ":key"), () => "", {
      detail: detailOf(route, schemas) as { operationId: string },
    });
  }
  const reply = await app.handle(new Request("http://localhost/document"));
  return reply.text();
}
