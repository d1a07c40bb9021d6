// What guards a request is never ignored, and a request that is typed wrongly gets a message that names the cause.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

let server: Awaited<ReturnType<typeof startHttpNode>>;
let client: ContractClient;
beforeAll(async () => {
  server = await startHttpNode();
  client = await ContractClient.connect(server.url);
  await client.post("/broker/topics", { name: "t", partitions: 1 });
  await client.post("/broker/topics/t/produce", "first");
});
afterAll(() => server[Symbol.asyncDispose]());

const nearest = (name: string, near: string) => [
  `Parameter ${name} was ignored: it is not known; the nearest is ${near}`,
];

test.each([
  ["/broker/topics/t/produce", "a", "?idempotency_key=one"],
  ["/broker/topics/t/produce-ndjson", "a\nb", "?idempotency_key=two"],
  ["/kv/n/k", "a", "?idempotency_key=three"],
])("Idempotency-Key is the idempotency key of %s", async (path, body, query) => {
  const headers = { "idempotency-key": `"${query.split("=")[1]}"` };

  const first = await client.post(path, body, { headers });

  expect(first.json.duplicate).not.toBeTrue();
  expect((await client.post(path, body, { headers })).json.duplicate).toBeTrue();
  expect((await client.post(path + query, body)).json.duplicate).toBeTrue();
  const long = { "idempotency-key": "k".repeat(257) };
  await client.refused(client.post(path, body, { headers: long }), "invalid_parameter");
});

test("Idempotency-Key is the idempotency key of a transaction", async () => {
  const body = { produce: [{ topic: "t", value: "x" }] };

  await client.post("/broker/txn", body, { headers: { "idempotency-key": "four" } });
  const again = await client.post("/broker/txn", { ...body, idempotency_key: "four" });

  expect(again.json.duplicate).toBeTrue();
});

test.each(["dry_run=1", "dry_run", "dry_run=", "dry_run=&_=1", "_=1&dry_run=yes"])(
  "a reset with %s changes nothing",
  async (query) => {
    const { json } = await client.post(`/broker/groups/t/g/reset?${query}`, { to: "latest" });

    expect(json.dry_run).toBeTrue();
    expect(json.warnings).toBeUndefined();
    expect((await client.get("/broker/groups/t")).json.groups).toEqual([]);
  },
);

test.each([
  ["DELETE", "/broker/topics/t?dry_run=1", undefined],
  ["DELETE", "/kv/n/k?dry_run=1", undefined],
  ["POST", "/broker/topics/t/produce?dry_run=1", "x"],
  ["POST", "/broker/topics/t/ingest?dry_run=1", "x"],
  ["POST", "/broker/txn?dry_run=1", '{"produce":[{"topic":"t","value":"x"}]}'],
  ["POST", "/broker/delete-before", '{"topic":"t","partition":0,"before_offset":1,"dry_run":true}'],
  ["DELETE", "/kv/n/k?dry_run=", undefined],
  ["POST", "/broker/topics/t/produce?dry_run=", "x"],
  ["POST", "/broker/topics/t/produce-ndjson?partition=0&dry_run=&key=k", "x"],
  ["POST", "/broker/txn?dry_run=", '{"produce":[{"topic":"t","value":"x"}]}'],
  ["POST", "/broker/groups/t/g/discard?key=k&dry_run=", undefined],
  ["POST", "/broker/delete-before", '{"topic":"t","partition":0,"before_offset":1,"dry_run":""}'],
  ["DELETE", "/broker/topics/t?dry_run=", undefined],
])("%s %s has no dry run, and does nothing", async (method, path, body) => {
  const refused = await client.refused(
    client.call(method, path, body ? { body } : {}),
    "invalid_parameter",
  );

  expect(refused.parameter).toBe("dry_run");
  expect((await client.get("/broker/consume/t/r/0")).json.messages[0].value).toBe("first");
});

test("ingest names a near miss in the URL", async () => {
  expect((await client.post("/broker/topics/t/ingest?keyField=a", "x")).json.warnings).toEqual(
    nearest("keyField", "key_field"),
  );
});

test.each([
  ["/broker/topics", '{"name":"wide"}'],
  ["/broker/txn", '{"produce":[{"topic":"t","value":{"name":"Zoë"}}]}'],
])("%s reads UTF-16", async (path, body) => {
  expect((await client.post(path, Buffer.from(`\ufeff${body}\r\n`, "utf16le"))).json.ok).toBeTrue();
});

test.each<[string, string | Uint8Array, string]>([
  ["/broker/topics", '{"name":"q","partitions":"4"}', 'partitions is the text "4"'],
  ["/broker/topics", "{name:orders}", "a shell may have changed"],
  ["/broker/topics", "'{name:orders}'", "a shell may have changed"],
  ["/broker/topics", "{“name”:“orders”}", "typographic quotes"],
  ["/broker/topics", "name=orders", "It is a form"],
  ["/broker/sql", Buffer.from("select\n'Zoë'", "latin1"), "Request body is not valid text"],
])("%s names what is wrong with %s", async (path, body, cause) => {
  expect((await client.post(path, body)).json.message).toContain(cause);
});

test("the headers of a transaction's record are limited in bytes, unless it copies what 0.2.0 stored", async () => {
  const body = { produce: [{ topic: "t", value: "x", headers: { a: "康".repeat(5500) } }] };

  await client.refused(client.post("/broker/txn", body), "invalid_parameter");
  expect((await client.post("/broker/txn?wide_headers=1", body)).json.ok).toBeTrue();
});
