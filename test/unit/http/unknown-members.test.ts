// JSON bodies with unknown fields are refused, with a message that helps to find the mistake.

import { expect, test } from "bun:test";
import { checkJson } from "../../../src/http/schemas/check.ts";
import { TransactionBody } from "../../../src/http/schemas/keys.ts";
import { CreateTopicBody } from "../../../src/http/schemas/requests.ts";
import { JoinBody, QueryBody } from "../../../src/http/schemas/streams.ts";
import { ContractClient } from "../../suites/http/client.ts";
import { startHttpNode } from "../../support/sim/http-node.ts";

const SOURCE = { topic: "t" };

/** The error message with which the node refuses a JSON body; undefined if the body is accepted. */
function messageFor(schema: Parameters<typeof checkJson>[0], body: unknown): string | undefined {
  const checked = checkJson(schema, new TextEncoder().encode(JSON.stringify(body)));
  return checked.ok ? undefined : checked.error.message;
}

test.each([
  [
    QueryBody,
    { source: SOURCE, filters: [] },
    "filters is []: it is not known; the nearest is filter",
  ],
  [
    QueryBody,
    { source: { topic: "t", topics: 1 } },
    "source.topics is 1: it is not known; the nearest is topic",
  ],
  [
    QueryBody,
    { source: SOURCE, filter: [{ any: [{ field: "a", op: "eq", vale: 1 }] }] },
    "filter.0.any.0.vale is 1: it is not known; the nearest is value",
  ],
  [QueryBody, { source: SOURCE, aggregate: [] }, "aggregate is []: it must be an object"],
  [QueryBody, { source: SOURCE, aggregate: null }, "aggregate is null: it must be an object"],
  [JoinBody, { left: SOURCE, right: SOURCE, on: [] }, "on is []: it must be an object"],
  [CreateTopicBody, { nme: "t" }, "nme is t: it is not known; the nearest is name"],
  [
    TransactionBody,
    { kv: [{ op: "put", key: "n/k", value: "x", ttl: 1 }] },
    "kv.0.ttl is 1: it is not known; the nearest is ttl_ms",
  ],
] as const)("%#: the message names the unknown member", (schema, body, message) => {
  expect(messageFor(schema, body)).toBe(`Parameter ${message}`);
});

test("values of any form are accepted where the schema allows them", () => {
  const decode = { type: "avro", schema: { type: "record", name: "R", fields: [{ any: {} }] } };
  const filter = [{ field: "a", op: "eq", value: { any: ["thing"] } }];

  expect(
    messageFor(QueryBody, { source: { ...SOURCE, decode, offset: [0, 1] }, filter }),
  ).toBeUndefined();
});

test("every route with a JSON body refuses unknown members", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const document = (await (await fetch(`${server.url}/openapi.json`)).json()) as {
    readonly paths: Readonly<
      Record<
        string,
        Readonly<
          Record<
            string,
            {
              readonly requestBody?: {
                readonly content: Readonly<Record<string, { readonly schema: object }>>;
              };
            }
          >
        >
      >
    >;
  };
  const routes = Object.entries(document.paths).flatMap(([path, operations]) =>
    Object.entries(operations)
      // Skip routes whose body is a record's value: it can be any JSON, so its schema is empty.
      .filter(([, { requestBody }]) => {
        const { schema = {} } = requestBody?.content["application/json"] ?? {};
        return Object.keys(schema).length > 0;
      })
      .map(([method]) => [method.toUpperCase(), path] as const),
  );

  expect(routes.length).toBeGreaterThan(10);
  for (const [method, path] of routes) {
    const { status, json } = await client.call(method, path, { body: '{"no_such_member":1}' });
    expect({ path, status, error: json.error, parameter: json.parameter }).toEqual({
      path,
      status: 400,
      error: "invalid_parameter",
      parameter: "no_such_member",
    });
  }
});
