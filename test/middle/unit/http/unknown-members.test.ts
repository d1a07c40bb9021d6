// Unknown members of JSON bodies are named in a warning or refused, with a message that helps to find the mistake.

import { describe, expect, test } from "bun:test";
import { checkJson, checkParsed } from "../../../../src/server/http/schemas/check.ts";
import { TransactionBody } from "../../../../src/server/http/schemas/keys.ts";
import { CreateTopicBody } from "../../../../src/server/http/schemas/requests.ts";
import { JoinBody, QueryBody } from "../../../../src/server/http/schemas/streams.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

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

test("every route with a JSON body refuses unknown members with strict=1", async () => {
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
    const { status, json } = await client.call(method, `${path}?strict=1`, {
      body: '{"no_such_member":1}',
    });
    expect({ path, status, error: json.error, parameter: json.parameter }).toEqual({
      path,
      status: 400,
      error: "invalid_parameter",
      parameter: "no_such_member",
    });
  }
});

test("only a name that is near is suggested", () => {
  expect(messageFor(CreateTopicBody, { name: "t", replicas: 3 })).toBe(
    "Parameter replicas is 3: it is not known",
  );
});

describe("the routes of 0.1.0", () => {
  const ignored = (name: string) => `Parameter ${name} was ignored: it is not known`;
  const note = "x";
  const side = { topic: "t", limit: "all" };

  test("do their work despite unknown members, and name them", async () => {
    await using server = await startHttpNode();
    const client = await ContractClient.connect(server.url);
    const post = async (path: string, body: object) => (await client.post(path, body)).json;

    expect(await post("/broker/topics", { name: "t", partitions: 1, replicas: 3 })).toMatchObject({
      partitions: 1,
      warnings: [ignored("replicas")],
    });
    expect(
      await post("/broker/txn", { produce: [{ topic: "t", value: { a: 1 }, note }] }),
    ).toMatchObject({
      produced: [{ offset: 0 }],
      warnings: [ignored("produce.0.note")],
    });
    const [message] = (await client.get("/broker/consume/t/g/0")).json.messages;
    expect(await post("/broker/commit", { topic: "t", group: "g", ...message })).toMatchObject({
      committed_offset: 0,
      warnings: expect.arrayContaining([ignored("timestamp_ms"), ignored("value")]),
    });
    expect(await post("/broker/query", { source: { ...side, note } })).toMatchObject({
      stats: { matched: 1, warnings: [ignored("source.note")] },
    });
    const join = { left: side, right: side, on: { left_key: "a", right_key: "a" } };
    expect((await post("/broker/join", { ...join, note })).stats).toMatchObject({
      rows: 1,
      warnings: [ignored("note")],
    });
    for (const [path, body] of [
      ["/broker/retention", { topic: "t", ttl_ms: 86_400_000 }],
      ["/broker/delete-before", { topic: "t", partition: 0, before_offset: 1 }],
      ["/admin/sealed/gc", { max_bytes: 1e12 }],
    ] as const)
      expect(await post(path, { ...body, note })).toMatchObject({
        ok: true,
        warnings: [ignored("note")],
      });
  });

  test.each([
    ["/broker/query", { source: SOURCE, filters: [] }, "filters"],
    ["/broker/topics", { name: "t", partition: 2 }, "partition"],
    ["/broker/retention", { topic: "t", ttlMs: 1, max_bytes: 9 }, "ttlMs"],
    ["/broker/txn", { kv: [{ op: "put", key: "n/k", value: "x", ttl: 1 }] }, "kv.0.ttl"],
    ["/broker/txn?strict=1", { kv: [{ op: "put", key: "n/k", value: "x" }], note }, "note"],
    ["/broker/topics?strict=maybe", { name: "t" }, "strict"],
  ])("%s refuses %j", async (path, body, parameter) => {
    await using server = await startHttpNode();
    const client = await ContractClient.connect(server.url);

    const refused = await client.refused(client.post(path, body), "invalid_parameter");

    expect(refused.parameter).toBe(parameter);
  });

  test("accept a near miss of a member that is there, and name only the first of many", () => {
    const warnings: string[] = [];
    const many = Object.fromEntries(Array.from({ length: 29 }, (_, i) => [`tag${i}`, i]));

    const checked = checkParsed(CreateTopicBody, { name: "t", names: 1, ...many }, warnings);

    expect(checked.ok).toBeTrue();
    expect(warnings).toHaveLength(21);
    expect(warnings[0]).toBe(`${ignored("names")}; the nearest is name`);
    expect(warnings[20]).toBe("10 more were ignored");
  });
});
