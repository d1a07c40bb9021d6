// Records are decoded by the schemas in a registry's topic: in SQL, queries, joins, pages of messages, and on request.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { ContractClient, freshName } from "../../../suites/http/client.ts";
import { runCommand } from "../../../support/process/node.ts";
import { type HttpNode, startHttpNode } from "../../../support/sim/http-node.ts";
import { FIXTURE, QUESTIONS } from "../../../support/streams/debezium.ts";
import {
  append,
  encodedProto,
  framed,
  framedAvro,
  recordOf,
  registered,
  wireOf,
} from "../../../support/streams/registry.ts";

const decode = { type: "registry" };
const skipping = { decode: { ...decode, on_error: "skip" } };
const ORDER = recordOf("shop.Order", { id: "long", city: "string" });
const ORDER_2 = recordOf("shop.Order", { id: "long", city: "string", note: "string" });
const KEY = recordOf("shop.Key", { id: "long" });
const MONEY = 'syntax = "proto3"; package common; message Money { int64 cents = 1; }';
const INVOICE = `syntax = "proto3"; package shop; import "money.proto";
  message Invoice { int32 id = 1; common.Money total = 2; }
  message Refund { int32 id = 1; message Why { string text = 1; } }`;
const PROTO = { schemaType: "PROTOBUF" };
const refers = (name, subject = name, version = 1) => ({ name, subject, version });

let server: HttpNode;
let client: ContractClient;
let ids = 100;

const write = (topic, entries, partitions?) => append(server.url, topic, entries, partitions);
const sql = async (statement, more = {}) =>
  (await client.post("/broker/sql", { sql: statement, decode, ...more })).json;
const decoded = async (value, { key, topic = "any" } = {}) =>
  (await client.post("/broker/decode", { topic, records: [wireOf({ key, value })] })).json
    .records[0];
const contentOf = async (value) => {
  const { json, error } = (await decoded(value)).value;
  return json === undefined ? error : JSON.parse(json);
};

/** Registers a schema under a new id, and returns that. */
async function register(schema, more = {}, subject = freshName("s"), version = 1) {
  ids += 1;
  await write("_schemas", [registered(subject, version, ids, schema, more)]);
  return ids;
}

beforeAll(async () => {
  server = await startHttpNode({
    RF_BEARER_TOKENS: "dev,narrow@read=orders",
    RF_HTTP_ADDR: "127.0.0.1:0",
  });
  client = await ContractClient.connect(server.url);
  await write("_schemas", [
    { key: '{"keytype":"NOOP","magic":0}', value: null },
    {
      key: '{"keytype":"CONFIG","subject":null,"magic":0}',
      value: '{"compatibilityLevel":"FULL"}',
    },
    { key: "no JSON", value: "null" },
    { value: "no key" },
    registered("orders-value", 1, 1, ORDER, { deleted: true }),
    registered("orders-key", 1, 2, KEY),
    registered("orders-value", 2, 3, ORDER_2),
    registered("money.proto", 1, 4, MONEY, PROTO),
    registered("invoices-value", 1, 5, INVOICE, { ...PROTO, references: [refers("money.proto")] }),
    registered("clicks-value", 1, 6, { type: "object" }, { schemaType: "JSON" }),
    registered("names-key", 1, 7, '"string"'),
    registered("copies-value", 4, 1, ORDER),
  ]);
  const key = (id) => framedAvro(2, KEY, { id });
  await write("orders", [
    { key: key(100), value: framedAvro(1, ORDER, { id: 1, city: "München" }) },
    { key: "plain", value: framedAvro(3, ORDER_2, { id: 2, city: "Oslo", note: "gift" }) },
    { key: key(100), value: null },
  ]);
  const invoice = encodedProto([MONEY, INVOICE], "Invoice", { id: 2, total: { cents: 250 } });
  await write("invoices", [{ value: framed(5, [0], invoice) }]);
});

afterAll(() => server.stop());

test("SQL decodes each record by its own schema, also a deleted one, and the key of a tombstone", async () => {
  expect((await sql("select key, value from orders")).rows).toEqual([
    ['{"id":100}', '{"id":1,"city":"München"}'],
    ["plain", '{"id":2,"city":"Oslo","note":"gift"}'],
    ['{"id":100}', null],
  ]);
});

test("SQL and queries tell the type of a record, and select * has it only if it is named", async () => {
  const text =
    'syntax = "proto3"; message Placed { string id = 1; } message Gone { string id = 1; }';
  const id = await register(text, PROTO);
  const headed = framedAvro(1, ORDER, { id: 1, city: "x".repeat(40_000) });
  const values = [framed(id, [0]), framed(id, [2, 2]), null, headed, "{}"];
  await write(
    "typed",
    values.map((value) => ({ value })),
  );
  const types = ["Placed", "Gone", null, "shop.Order", null];

  expect((await sql("select value_type from typed")).rows.flat()).toEqual(types);
  const both = await sql("select value_type, header_list, event_time_ms from typed");
  expect(both.rows).toEqual(types.map((type) => [type, null, null]));
  expect((await sql("select * from typed")).columns).not.toContain("value_type");
  expect((await sql("select * from typed where value_type is null")).columns).toContain(
    "value_type",
  );
  const { json } = await client.post("/broker/query", {
    source: { topic: "typed", decode },
    transform: { emit_rows: 9, left_fields: ["$value_type"] },
  });
  expect(json.rows.map((row) => row.$value_type ?? null)).toEqual(types);
});

test("the records of a union are named, and a field with the same name stays", async () => {
  const payload = [
    "null",
    recordOf("a.Placed", { n: "int" }),
    recordOf("a.Gone", { "@type": "int" }),
  ];
  const id = await register(recordOf("Event", { payload }));
  await write(
    "events",
    [[0], [2, 2], [4, 2]].map((bytes) => ({ value: framed(id, bytes) })),
  );
  expect((await sql("select value->>'payload' from events")).rows.flat()).toEqual([
    null,
    '{"n":1,"@type":"a.Placed"}',
    '{"@type":1,"@@type":"a.Gone"}',
  ]);
  const placed = "select offset from events where (value->>'$.payload.@type')::text = 'a.Placed'";
  expect((await sql(placed)).rows).toEqual([[1]]);
});

test("records of a real Debezium give PostgreSQL's answers, and queries warn of units", async () => {
  const { schemas, records, answers } = await Bun.file(FIXTURE).json();
  const registeredIds: number[] = [];
  for (const schema of schemas) registeredIds.push(await register(schema));
  const entries = records.map((base64) => {
    const bytes = Buffer.from(base64, "base64");
    return { value: framed(registeredIds[bytes.readUInt32BE(1) - 1]!, bytes.subarray(5)) };
  });
  await write("shop.public.kinds", entries);
  for (const { column, ayder } of QUESTIONS) {
    const { rows, message } = await sql(ayder);
    expect([column, message ?? rows[0]]).toEqual([column, answers[column]]);
  }
  const wide = await sql('select max(after.wide)::text from "shop.public.kinds"');
  expect(wide.rows).toEqual([["12345678901234567.891"]]);

  const days = [expect.stringContaining("day of shop.public.kinds is in days")];
  const pasted = {
    type: "avro",
    encoding: "confluent",
    schemas: Object.fromEntries(registeredIds.map((id, at) => [id, schemas[at]])),
  };
  for (const chosen of [decode, pasted]) {
    const { json } = await client.post("/broker/query", {
      source: { topic: "shop.public.kinds", decode: chosen },
      transform: { emit_rows: 9, left_fields: ["after.day"] },
    });
    expect(json.stats.warnings).toEqual(days);
  }
});

test("Avro is joined with Protobuf and with plain JSON", async () => {
  await write("cities", [{ value: '{"city":"Oslo","land":"NO"}' }]);
  const statement = `select i.value->>'$.total.cents', c.value->>'land' from orders o
    join invoices i on i.value->>'id' = o.value->>'id' join cities c on c.value->>'city' = o.value->>'city'`;
  expect((await sql(statement)).rows).toEqual([[250, "NO"]]);

  const { json } = await client.post("/broker/join", {
    left: { topic: "orders", decode },
    right: { topic: "invoices", decode },
    on: { left_key: "id", right_key: "id" },
    window: { size_ms: 60_000 },
    emit: { left_fields: ["city"], right_fields: ["total.cents"] },
  });
  expect(json.rows).toHaveLength(1);
  expect(JSON.stringify(json.rows)).toMatch(/Oslo.*250/);
});

test("a query reads the fields of a key", async () => {
  const { json } = await client.post("/broker/query", {
    source: { topic: "orders", decode },
    filter: [{ field: "$key.id", op: "eq", value: 100 }],
    transform: { emit_rows: 9 },
  });
  expect([json.rows, json.stats.matched]).toMatchObject([[{ city: "München" }, {}], 2]);
});

test("what cannot be decoded is counted and named, and a new schema is known at once", async () => {
  const topic = freshName();
  const late = framedAvro(90, KEY, { id: 1 });
  await write(topic, [{ value: late }, { value: framed(1, [2]) }, { key: late, value: "{}" }]);
  const statsOf = async () => (await sql(`select * from "${topic}"`, skipping)).stats.tables[topic];

  expect(await statsOf()).toMatchObject({
    skipped: 2,
    undecoded_keys: 1,
    first_skipped: { offset: 0, reason: "Written with schema 90, which is not in the registry" },
  });
  await write("_schemas", [registered("late", 1, 90, KEY)]);
  const stats = await statsOf();
  expect([stats.skipped, stats.undecoded_keys]).toEqual([1, undefined]);
  expect(stats.first_skipped.reason).toStartWith("Does not fit schema 1: ");
  expect((await sql(`select * from "${topic}"`)).error).toBe("undecodable_record");
});

test("without a decoder the advice names the registry, and a pasted schema beside it is refused", async () => {
  const statement = "select id from orders";
  expect((await sql(statement, { decode: undefined })).message).toContain('"type":"registry"');
  const { json } = await client.post("/broker/query", { source: { topic: "orders" } });
  expect(json.stats.first_skipped.reason).toContain('"type":"registry"');
  expect((await sql(statement, { decode: { ...decode, schema: KEY } })).message).toContain(
    "schema",
  );
});

test("a string key equals a plain one, and a plain number that looks framed stays", async () => {
  const topic = freshName();
  const long = framed(2, [0x80, 0x80, 0x01]);
  const keys = [framedAvro(7, '"string"', "u17"), long, Buffer.alloc(8)];
  await write(
    topic,
    keys.map((key) => ({ key, value: framed(6, "[9007199254740993]") })),
  );

  const { rows, stats } = await sql(`select hex(key), value from "${topic}"`);
  expect(rows).toEqual(
    ["753137", "0000000002808001", "0000000000000000"].map((key) => [key, "[9007199254740993]"]),
  );
  expect(stats.tables[topic].undecoded_keys).toBe(1);
  for (const related of ["orders", "east.orders-dlq"])
    expect((await decoded(null, { key: long, topic: related })).key.json).toBe('{"id":8192}');
  expect((await decoded(null, { key: long, topic: "orders_count" })).key.json).toBeUndefined();
  const found = await client.get(`/broker/topics/${topic}/messages?decode=registry&key=u17`);
  expect(found.json.messages.map(({ offset }) => offset)).toEqual([0]);
});

test("an id of several subjects shows the topic's own", async () => {
  const value = framedAvro(1, ORDER, { id: 1, city: "" });
  for (const [topic, version] of [
    ["orders", 1],
    ["copies", 4],
  ])
    expect((await decoded(value, { topic })).value).toEqual({
      json: '{"id":1,"city":""}',
      schema_id: 1,
      subject: `${topic}-value`,
      version,
      type: "shop.Order",
    });
});

test("message indexes choose the type", async () => {
  expect(await contentOf(framed(5, [2, 2], [8, 7]))).toEqual({ id: 7 });
  expect(await contentOf(framed(5, [4, 2, 0], [10, 1, 120]))).toEqual({ text: "x" });
  expect(await contentOf(framed(5, [2, 8]))).toContain("no message at this position");
});

test("an Avro reference names a version, brings its inner types, and may arrive later", async () => {
  const [subject, zip] = [freshName("s"), recordOf("a.Zip", { code: "string" })];
  const root = recordOf("a.Person", { home: "Address", zip: "Zip" });
  const id = await register(root, { references: [refers("a.Address", subject, 1)] });
  const value = framed(id, [2, 120, 2, 121]);

  expect(await contentOf(value)).toContain(`version 1 of ${subject}, which is missing`);
  await register(recordOf("a.Address", { zip }), {}, subject, 1);
  await register(recordOf("a.Address", { other: "int", zip }), {}, subject, 2);
  expect(await contentOf(value)).toEqual({ home: { zip: { code: "x" } }, zip: { code: "y" } });
});

test("references in a circle end", async () => {
  const subject = freshName("s");
  const text = 'syntax = "proto3"; import "c.proto"; message C { D d = 1; }';
  const id = await register(text, { ...PROTO, references: [refers("c.proto", subject)] }, subject);
  expect(await contentOf(framed(id, [0]))).toContain("imports itself");
});

test("Protobuf imports can be public, common, or only for options", async () => {
  const all = freshName("s");
  const passing = 'syntax = "proto3"; import public "money.proto";';
  await register(passing, { ...PROTO, references: [refers("money.proto")] }, all);
  const text = (more) => `syntax = "proto3"; import "all.proto"; import "confluent/meta.proto";
    import "google/type/date.proto"; import "google/protobuf/timestamp.proto";
    message M { common.Money a = 1 [(confluent.field_meta) = { doc: "x" }]; google.type.Date b = 2;
      google.protobuf.Timestamp c = 3; ${more} }`;
  const settings = { ...PROTO, references: [refers("all.proto", all)] };
  const payload = [0, 10, 2, 8, 5, 18, 2, 16, 3, 26, 2, 8, 1];

  expect(await contentOf(framed(await register(text(""), settings), payload))).toEqual({
    a: { cents: 5 },
    b: { year: 0, month: 3, day: 0 },
    c: "1970-01-01T00:00:01Z",
  });
  const lacking = await register(text("confluent.Meta d = 4;"), settings);
  expect(await contentOf(framed(lacking, payload))).toContain("Import confluent/meta.proto is not");
});

test("every common Protobuf file can be imported", async () => {
  const { COMMON_FILES } = await import("../../../../src/query/operators/decode/proto-common.ts");
  const { loadWithImports } = await import(
    "../../../../src/query/operators/decode/proto-imports.ts"
  );
  for (const text of COMMON_FILES.values()) {
    const { messages, enums } = loadWithImports(text, []).file;
    expect(messages.length + enums.length).toBeGreaterThan(0);
  }
});

test("a Protobuf schema can be a descriptor, and Avro's bytes have no length", async () => {
  const field = { name: "m", number: 1, type: 11, label: 1, typeName: ".common.Money" };
  const file = create(FileDescriptorProtoSchema, {
    syntax: "proto3",
    dependency: ["money.proto"],
    messageType: [{ name: "M", field: [field] }],
  });
  const text = toBinary(FileDescriptorProtoSchema, file).toBase64();
  const id = await register(text, { ...PROTO, references: [refers("money.proto")] });

  expect(await contentOf(framed(id, [0, 10, 2, 8, 5]))).toEqual({ m: { cents: 5 } });
  expect(await contentOf(framed(await register('"bytes"'), "abc"))).toBe(btoa("abc"));
});

test("a tombstone removes a version, and contexts have ids of their own", async () => {
  const gone = registered("gone", 1, 80, '"int"');
  await write("_schemas", [
    gone,
    { key: gone.key, value: null },
    registered(":.eu:a-value", 1, 81, '"int"'),
    registered(":.us:b-value", 1, 81, '"boolean"'),
  ]);
  const value = framed(81, [0]);

  expect(await contentOf(framed(80, [0]))).toContain("not in the registry");
  expect((await decoded(value, { topic: "a" })).value.json).toBe("0");
  expect((await decoded(value, { topic: "b" })).value.json).toBe("false");
  expect(await contentOf(value)).toContain("several contexts");
});

test("Karapace's empty tombstone removes a version too", async () => {
  const gone = registered("emptied", 1, 82, '"int"');
  await write("_schemas", [gone, { key: gone.key, value: "" }]);
  expect(await contentOf(framed(82, [0]))).toContain("not in the registry");
});

test("no context wins by default, unless all have the same schema", async () => {
  await write("_schemas", [
    registered("flags-value", 1, 83, '"boolean"'),
    registered(":.shop:sums-value", 1, 83, '"int"'),
    registered("same-value", 1, 84, '"int"'),
    registered(":.copy:same-value", 1, 84, '"int"'),
  ]);

  expect(await contentOf(framed(83, [0]))).toEndWith('choose one of ".", ".shop" as context');
  expect(await contentOf(framed(84, [0]))).toBe(0);
  expect((await decoded(framed(84, [0]), { topic: "sums" })).value.error).toContain(
    'not in the context ".shop"',
  );
  await write("_schemas", [registered(":.shop:mixed-value", 1, 84, '"long"')]);
  expect((await decoded(framed(83, [0]), { topic: "mixed" })).value.error).toContain("choose one");
});

test("a dead letter is decoded in the context of its origin, or in the one that is asked for", async () => {
  const [topic, value] = [freshName(), framed(85, [0])];
  const [user, sale] = [recordOf("U", { n: "boolean" }), recordOf("S", { n: "int" })];
  await write("_schemas", [
    registered("users-value", 1, 85, user),
    registered(":.shop:sales-value", 1, 85, sale),
  ]);
  await write(topic, [{ value }]);
  const letters = [
    { origin_topic: "sales" },
    { "kafka_original-topic": "users" },
    { origin_topic: "sales.dead", origin_header_origin_topic: "sales" },
  ];
  await client.post("/broker/txn", {
    produce: letters.map((headers) => ({ topic, headers, ...wireOf({ value }) })),
  });
  const [sold, known] = ['{"n":0}', '{"n":false}'];
  const select = (more = {}) =>
    sql(`select value from "${topic}"`, { decode: { ...skipping.decode, ...more } });
  const page = async (more = "") =>
    (
      await client.get(`/broker/topics/${topic}/messages?decode=registry&order=oldest${more}`)
    ).json.messages.map((one) => one.decoded.value.json);
  const consumed = async (...more) => {
    const { out } = await runCommand(["consume", topic, "--decode", "--url", server.url, ...more]);
    return out
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line).value?.n);
  };

  const { rows, stats } = await select();
  expect([rows.flat(), stats.tables[topic].skipped]).toEqual([[sold, known, sold], 1]);
  const asked = client.post("/broker/query", { source: { topic, decode } });
  await client.refused(asked, "undecodable_record");
  const query = { source: { topic, decode: { ...decode, on_error: "skip" } } };
  expect((await client.post("/broker/query", query)).json.rows).toMatchObject([
    { n: 0 },
    { n: false },
    { n: 0 },
  ]);
  expect(await page()).toEqual([undefined, sold, known, sold]);
  expect(await consumed()).toEqual([undefined, 0, false, 0]);

  for (const context of ["shop", ".shop", ":.shop:"])
    expect((await select({ context })).rows.flat()).toEqual(Array(4).fill(sold));
  expect(await page("&context=.")).toEqual(Array(4).fill(known));
  expect(await consumed("--context", ".shop")).toEqual([0, 0, 0, 0]);
  expect((await select({ context: "shpo" })).message).toContain(
    "must be a context of the registry",
  );
  expect((await select({ type: "json", context: "shop" })).message).toContain(
    "needs the type registry",
  );
}, 30_000);

test("a Protobuf record with too many values costs a statement only itself", async () => {
  const fields = Array.from({ length: 300 }, (_, i) => `int32 f${i} = ${i + 2};`).join(" ");
  const text = `syntax = "proto3"; message M { repeated M items = 1; ${fields} }`;
  const id = await register(text, PROTO);
  await write(
    "swollen",
    [1, 300_000, 1].map((items) => ({ value: framed(id, [0], "\n\0".repeat(items)) })),
  );

  const { rows, stats } = await sql("select offset from swollen", skipping);

  expect(rows.flat()).toEqual([0, 2]);
  expect(stats.tables.swollen.first_skipped.reason).toContain("more than 5000000 values");
});

test("a record that exhausts a query process costs a page only itself", async () => {
  await using small = await startHttpNode({ RF_QUERY_BYTES: String(128 << 20) });
  const fields = Array.from({ length: 300 }, (_, i) => `int32 f${i} = ${i + 2};`).join(" ");
  const text = `syntax = "proto3"; message M { repeated M items = 1; ${fields} }`;
  await append(small.url, "_schemas", [registered("t-value", 1, 1, text, PROTO)]);
  const values = [0, 16_000, 0].map((items) => ({ value: framed(1, [0], "\n\0".repeat(items)) }));
  await append(small.url, "t", values);

  const own = await ContractClient.connect(small.url);
  const { json } = await own.get("/broker/topics/t/messages?decode=registry");

  expect(json.messages.map((one) => one.decoded.value)).toMatchObject([
    { schema_id: 1 },
    { error: expect.stringContaining("Too large to decode") },
    { schema_id: 1 },
  ]);
}, 60_000);

test("of Redpanda's writers the loser of a race does not count", async () => {
  const inKey = { seq: 5000, node: 0 };
  await write("_schemas", [
    registered("race", 1, 70, '"int"', {}, inKey),
    registered("race", 1, 70, '"boolean"', {}, { ...inKey, node: 1 }),
    registered("race", 2, 71, '"boolean"', {}, { seq: 5002, node: 1 }),
  ]);
  expect([await contentOf(framed(70, [0])), await contentOf(framed(71, [0]))]).toEqual([0, false]);
});

test("a token that may not read the registry learns nothing, also from a process that knows it", async () => {
  await sql("select * from orders");
  const source = { topic: "orders", decode };
  for (const [path, body] of [
    ["/broker/sql", { sql: "select * from orders", decode }],
    ["/broker/query", { source }],
    [
      "/broker/join",
      {
        left: source,
        right: source,
        on: { left_key: "id", right_key: "id" },
        window: { size_ms: 60_000 },
      },
    ],
    ["/broker/decode", { topic: "orders", records: [wireOf({ value: framed(1) })] }],
  ])
    await client.refused(client.post(path, body, { token: "narrow" }), "forbidden");

  const list = async (query) =>
    (
      await client.get(`/broker/topics/orders/messages?decode=registry${query}`, {
        token: "narrow",
      })
    ).json;
  const page = await list("");
  expect([page.count, page.messages.some((one) => one.decoded)]).toEqual([3, false]);
  expect(page.undecoded).toContain("_schemas");
  expect((await list("&text=note")).count).toBe(0);
});

test.each(["newest", "oldest"])(
  "a search finds decoded and escaped text once, %s first",
  async (order) => {
    const topic = freshName();
    const cityOf = (id) => (id % 3 === 0 ? "München" : "Oslo");
    const entries = Array.from({ length: 60 }, (_, id) => ({
      value:
        id % 4 === 0
          ? JSON.stringify({ city: cityOf(id) }).replace("ü", "\\u00fc")
          : framedAvro(1, ORDER, { id, city: cityOf(id) }),
    }));
    await write(topic, entries, 4);
    const path = `/broker/topics/${topic}/messages?decode=registry&order=${order}&limit=3&text=`;
    const end = order === "newest" ? "older" : "newer";
    const found = [];
    for (let page = {}, from = ""; page[end] !== 0; from = `&cursor=${page[`${end}_cursor`]}`) {
      page = (await client.get(path + encodeURIComponent('"city":"MÜNCHEN') + from)).json;
      expect(page.count).toBeLessThanOrEqual(3);
      found.push(...page.messages.map(({ partition, offset }) => offset * 4 + partition));
    }
    expect(found.sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, i) => i * 3));
  },
);

test("a page cuts a long decoded value, and one message has all of it", async () => {
  const [topic, city] = [freshName(), "x".repeat(3000)];
  await write(topic, [{ value: framedAvro(1, ORDER, { id: 1, city }) }]);
  const get = async (rest) =>
    (await client.get(`/broker/topics/${topic}/messages${rest}?decode=registry`)).json;

  expect((await get("")).messages[0].decoded.value.truncated).toBe(true);
  expect(JSON.parse((await get("/0/0")).message.decoded.value.json).city).toBe(city);
});

test("a registry's topic that is missing is named, and one that is created again is read anew", async () => {
  await using other = await startHttpNode({ RF_SCHEMAS_TOPIC: "registry" });
  const own = await ContractClient.connect(other.url);
  const body = { topic: "t", records: [wireOf({ value: framed(1, [0]) })] };

  expect((await own.post("/broker/decode", body)).json.message).toContain("RF_SCHEMAS_TOPIC");
  for (const [schema, json] of [
    ['"int"', "0"],
    ['"boolean"', "false"],
  ]) {
    await append(other.url, "registry", [registered("s", 1, 1, schema)]);
    expect((await own.post("/broker/decode", body)).json.records[0].value.json).toBe(json);
    await own.call("DELETE", "/broker/topics/registry");
  }
});

test("schemas decode in the forms that registries store", async () => {
  const status = { type: "enum", name: "S", symbols: ["in-progress"] };
  const avro = await register(recordOf("shop-db.Value", { größe: status }));
  expect(await contentOf(framed(avro, [0]))).toEqual({ größe: "in-progress" });

  const text = `message M { repeated .M.TagsEntry tags = 1; oneof _x { optional int32 x = 2; }
    message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }`;
  const payload = [0, 10, 5, 10, 1, 97, 16, 3, 16, 4];
  const id = await register(text, PROTO);
  expect(await contentOf(framed(id, payload))).toEqual({ tags: { a: 3 }, x: 4 });
  expect(await contentOf(framed(id, [13, 0, 0, 0, 0]))).toContain("no message indexes");
});

test("an index that can mean two messages is not guessed", async () => {
  const text = `syntax = "proto3"; message E { map<string, string> tags = 1;
    message Paid { int32 cents = 1; } message Refunded { int32 refund = 1; } }`;
  const id = await register(text, PROTO);
  const at = (index) => contentOf(framed(id, [4, 0, 2 * index, 8, 5]));

  expect([await at(0), await at(2)]).toEqual([{ cents: 5 }, { refund: 5 }]);
  expect(await at(1)).toContain("can mean Paid or Refunded");
});

test("a record names its type among those of its schema", async () => {
  const union = await register([recordOf("Paid", {}), recordOf("Cancelled", {})]);
  expect((await decoded(framed(union, [2]))).value.type).toBe("Cancelled");
  expect((await decoded(framed(5, [2, 2, 8, 7]))).value.type).toBe("shop.Refund");
});

test("a small record that is huge as JSON stays in the query process", async () => {
  const name = "f".repeat(1000);
  const text = `syntax = "proto3"; message M { repeated M items = 1; int32 ${name} = 2; }`;
  const [topic, id] = [freshName(), await register(text, PROTO)];
  const valueWith = (items) => framed(id, [0], "\n\0".repeat(items));
  await write(topic, [{ value: valueWith(3000) }, { value: valueWith(17_000) }]);
  const get = async (offset) =>
    (await client.get(`/broker/topics/${topic}/messages/0/${offset}?decode=registry`)).json.message;

  expect((await get(0)).decoded.value.truncated).toBe(true);
  expect((await get(1)).decoded.value.error).toContain("characters as JSON");
  const list = async (from) =>
    (await client.get(`/broker/topics/${topic}/messages?decode=registry${from}`)).json;
  const first = await list("");
  const second = await list(`&cursor=${first.older_cursor}`);
  expect([first, second].map((page) => [page.count, page.older])).toEqual([
    [1, 1],
    [1, 0],
  ]);
});

test("numeric keys do not shorten a search", async () => {
  const topic = freshName();
  const others = Array.from({ length: 6000 }, () => ({ key: Buffer.alloc(8), value: "x" }));
  await write(topic, [{ value: "needle" }, ...others]);
  const page = await client.get(`/broker/topics/${topic}/messages?decode=registry&text=needle`);
  expect(page.json.count).toBe(1);
});
