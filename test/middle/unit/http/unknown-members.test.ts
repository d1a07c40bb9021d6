// Unknown members of JSON bodies are refused with a message that helps to find the mistake.

import { describe, expect, test } from "bun:test";
import { checkJson } from "../../../../src/server/http/schemas/check.ts";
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

test("without a name that is near, the message has all", () => {
  expect(messageFor(CreateTopicBody, { name: "t", retention: { days: 3 } })).toBe(
    "Parameter retention.days is 3: it is not known; the route takes ttl_ms, max_bytes there",
  );
});

describe("queries and joins", () => {
  const note = "x";
  const join = { left: SOURCE, right: SOURCE, on: { left_key: "a", right_key: "a" } };

  test.each([
    ["/broker/query", { source: SOURCE, filters: [] }, "filters"],
    ["/broker/query", { source: { ...SOURCE, note } }, "source.note"],
    ["/broker/query?strict=0", { source: SOURCE, note }, "note"],
    ["/broker/join", { ...join, note }, "note"],
    ["/broker/query?strict=maybe", { source: SOURCE }, "strict"],
  ])("%s refuses %j", async (path, body, parameter) => {
    await using server = await startHttpNode();
    const client = await ContractClient.connect(server.url);

    const refused = await client.refused(client.post(path, body), "invalid_parameter");

    expect(refused.parameter).toBe(parameter);
  });
});
