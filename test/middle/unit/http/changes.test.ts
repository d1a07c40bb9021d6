// A request that changes something is understood completely, or changes nothing.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { type HttpNode, startHttpNode } from "../../../support/sim/http-node.ts";

/** An operation of the OpenAPI document, which the node generates from its table of routes. */
interface Operation {
  readonly operationId: string;
  readonly requestBody?: {
    readonly content: Readonly<
      Record<string, { readonly schema: object; readonly example?: object }>
    >;
  };
}

/** These only read, or must take whatever their senders add. */
const EXEMPT = [
  "query",
  "join",
  "sql",
  "decode",
  "receiveHook",
  "ingest",
  "ingestByPut",
  "ingestLogs",
  "ingestTraces",
  "ingestMetrics",
];
const NAMES: Readonly<Record<string, string>> = { topic: "orders", group: "shipping" };
const SECONDS = 1_900_000_000;

describe.each(["0", "2"])("with %s HTTP threads", (RF_HTTP_THREADS) => {
  let node: HttpNode;
  let client: ContractClient;
  beforeAll(async () => {
    node = await startHttpNode({ RF_HTTP_THREADS });
    client = await ContractClient.connect(node.url);
    await client.post("/broker/topics", { name: "orders", partitions: 1 });
    await client.post("/broker/topics/orders/produce", "first");
    await client.call("PUT", "/broker/groups/orders/shipping", { body: '{"mode":"queue"}' });
    await client.call("PUT", "/broker/topics/orders/schedules/x", { body: '{"every_ms":1e9}' });
    await client.post("/kv/x/x", "first");
  });
  afterAll(() => node.stop());

  const state = async (): Promise<object> => (await client.get("/admin/state-hash")).json;
  const refusal = (method: string, path: string, body?: string) =>
    client.refused(client.call(method, path, body ? { body } : {}), "invalid_parameter");

  test("every change refuses an unknown parameter and an unknown field, and changes nothing", async () => {
    const document = (await (await fetch(`${node.url}/openapi.json`)).json()) as {
      readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
    };
    const changes = Object.entries(document.paths).flatMap(([pattern, operations]) =>
      Object.entries(operations)
        .filter(([method, { operationId }]) => method !== "get" && !EXEMPT.includes(operationId))
        .map(([method, { requestBody }]) => ({
          method: method.toUpperCase(),
          path: pattern.replace(/\{(\w+)\}/g, (_, name: string) => NAMES[name] ?? "x"),
          content: requestBody && (requestBody.content["application/json"] ?? { schema: {} }),
        })),
    );
    const before = await state();

    expect(changes.length).toBeGreaterThan(40);
    for (const { method, path, content } of changes) {
      const usual = content && JSON.stringify(content.example ?? "a value");
      const named = [(await refusal(method, `${path}?colour=red`, usual)).parameter];
      // The value of a record or a key has an empty schema: it can have any fields.
      const hasFields = content === undefined || Object.keys(content.schema).length > 0;
      const stray = JSON.stringify({ ...content?.example, colour: "red" });
      if (hasFields) named.push((await refusal(method, path, stray)).parameter);
      expect([method, path, ...new Set(named)]).toEqual([method, path, "colour"]);
    }
    expect(await state()).toEqual(before);
  });

  test.each([
    ["/broker/retention", '{"name":"logs","ttl_ms":1}', "takes topic, partition, ttl_ms"],
    ["/broker/retention?name=logs", '{"ttl_ms":1}', "takes topic, partition, ttl_ms"],
    ["/broker/retention", '{"topic":"logs","ttl_ms":1,"topic":"*"}', "topic is repeated"],
    ["/admin/sealed/gc", '{"topic":"logs","max_age_ms":1}', "takes max_age_ms, max_bytes"],
    ["/broker/txn", '{"kv":[{"op":"put","key":"x/x","value":"","cas":9}]}', "kv.0.cas"],
    ["/broker/txn", '{"expect":[],"kv":[{"op":"delete","key":"x/x"}],"expect":[]}', "repeated"],
    ["/broker/txn?idempotency_key=a", '{"kv":[{"op":"delete","key":"x/x"}]}', "in the body"],
    ["/auth/token?topics=logs", "{}", "belongs in the body"],
    ["/kv/x/x?ttl=1", "a", "the nearest is ttl_ms"],
    ["/kv/x/x?CAS=9", "a", "the nearest is cas"],
    ["/broker/topics/orders/produce?key=k&delay=9", "a", "the nearest is delay_ms"],
    ["/broker/topics/new/produce?idempotencyKey=a", "a", "the nearest is idempotency_key"],
    [`/broker/topics/orders/produce?not_before_ms=${SECONDS}`, "a", "looks like seconds"],
    [`/broker/topics/orders/produce-ndjson?not_before_ms=${SECONDS}000000`, "a", "microseconds"],
    [
      "/broker/txn",
      `{"produce":[{"topic":"orders","value":"","not_before_ms":${SECONDS}}]}`,
      "looks like seconds",
    ],
    ["/broker/txn", '{"schedule":[{"topic":"orders","name":"y","at_ms":20300101}]}', "a date"],
    ["/broker/groups/orders/g/reset", `{"to":{"time_ms":${SECONDS}}}`, "looks like seconds"],
  ])("%s with %s is refused with its cause", async (path, body, cause) => {
    const before = await state();

    expect((await refusal("POST", path, body)).message).toContain(cause);
    expect(await state()).toEqual(before);
  });

  test.each([
    [{ delay: 5 }, "the nearest is delay_ms"],
    [{ not_before_ms: SECONDS }, "looks like seconds"],
    [{ not_before_ms: SECONDS + 0.5 }, "must be a whole number"],
  ])("%j in one record refuses its whole batch", async (field, cause) => {
    const before = await state();
    const records = [{ value: "a" }, { value: "b", ...field }];

    const { message } = await refusal("POST", "/broker/topics/orders/produce-batch", { records });

    expect(message).toContain(cause);
    expect(await state()).toEqual(before);
  });

  test.each([
    ["POST", "/broker/topics/orders/produce?durable=1&partition=&_=17&key=a?b&", "a"],
    ["POST", "/broker/topics/orders/produce-ndjson?durable=1", "a"],
    ["POST", `/broker/topics/orders/produce?event_time_ms=${SECONDS}`, "a"],
    ["POST", "/broker/topics/orders/produce?not_before_ms=1970-01-20T00:00Z", "a"],
    ["POST", "/broker/topics/orders/ingest?ddsource=nginx&api-key=k", "a"],
    ["POST", "/broker/retention?strict=1", '{"topic":"orders","max_bytes":1e9}'],
    ["POST", "/broker/topics/orders/schedules/x/pause", "{}"],
    ["DELETE", "/broker/groups/orders/g/members/m", "{}"],
    ["DELETE", "/kv/x/y?cas=", "{}"],
  ])("%s %s is accepted", async (method, path, body) => {
    const { status, json } = await client.call(method, path, { body });

    expect([status, json.warnings]).toEqual([200, undefined]);
  });

  test.each([
    ["produce", "", true],
    ["produce-ndjson", "", true],
    ["produce-encoded", "", true],
    ["ingest", "", true],
    ["ingest", "?idempotency_key=k", false],
  ])("%s%s refuses other records under a known key", async (route, query, hasHeader) => {
    const topic = await client.topic(1);
    const headers = hasHeader ? { "idempotency-key": "k" } : {};
    const send = (value: string) => {
      // An encoded record has its flags and its length first.
      const body = route === "produce-encoded" ? `\0\x01${value}` : value;
      return client.post(`/broker/topics/${topic}/${route}${query}`, body, { headers });
    };

    await send("a");
    // An HTTP thread serves a topic by itself only from the second request on.
    for (let i = 0; i < 4; i++) await client.refused(send("b"), "idempotency_key_reused");

    expect((await send("a")).json.duplicate).toBeTrue();
    expect((await client.get(`/broker/consume/${topic}/g`)).json.messages).toMatchObject([
      { value: "a" },
    ]);
    expect(await (await fetch(`${node.url}/metrics`)).text()).toContain(
      "\nayder_differing_duplicates_total 0\n",
    );
  });
});
