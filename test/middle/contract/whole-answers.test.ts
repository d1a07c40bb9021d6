// Queries and joins answer from all records, or are refused with the cause.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { ContractClient, freshName } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";

const directory = temporaryDirectory();
let node: RunningNode;
let client: ContractClient;

beforeAll(async () => {
  node = await startNode({ dataDir: directory.path });
  client = await ContractClient.connect(node.url);
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

const numbered = (count, more = {}, from = 0) =>
  Array.from({ length: count }, (_, i) => ({ id: from + i, ...more }));

async function store(topic, records) {
  for (let at = 0; at < records.length; at += 1000) {
    const lines = records.slice(at, at + 1000).map((one) => JSON.stringify(one));
    const path = `/broker/topics/${topic}/produce-ndjson?partition=0`;
    expect((await client.post(path, lines.join("\n"))).status).toBe(200);
  }
  return topic;
}
const topicOf = async (records) => store(await client.topic(), records);
const query = (body, url = "") => client.post(`/broker/query${url}`, body);
const join = (body, url = "") => client.post(`/broker/join${url}`, body);
const joinOf = (left, right, more = {}) => ({
  left: { topic: left },
  right: { topic: right },
  on: { left_key: "id", right_key: "id" },
  ...more,
});

async function pagesOf(body, first = "start") {
  const pages = [];
  for (let cursor = first; pages.at(-1)?.stats.covers !== "all"; { cursor } = pages.at(-1)) {
    const { status, json } = await join({ ...body, cursor });
    expect({ status, error: json.error }).toEqual({ status: 200, error: undefined });
    pages.push(json);
  }
  return pages;
}

async function expire(topic) {
  await client.post("/broker/retention", { topic, ttl_ms: 1 });
  await waitUntil(
    "retention has emptied the topic",
    async () => (await query({ source: { topic } })).json.rows?.length === 0,
  );
  await client.post("/broker/retention", { topic, ttl_ms: 0 });
}

test("without a limit, aggregates, orders, rows and joins cover the whole topic", async () => {
  const source = { topic: await topicOf(numbered(6000, { cents: 100 })) };
  const measures = [{ op: "sum", field: "cents" }];
  const order = { order_by: [{ field: "id", desc: true }] };

  const sum = await query({ source, aggregate: { measures } });
  const ordered = await query({ source, transform: order });
  const last = await query({ source, filter: [{ field: "id", op: "ge", value: 5999 }] });
  const joined = await join(joinOf(source.topic, source.topic));

  expect(sum.json).toMatchObject({ rows: [], aggregates: [{ sum_cents: 600_000 }] });
  expect([ordered.json.rows.length, ordered.json.rows[0].id]).toEqual([6000, 5999]);
  expect(last.json.rows).toEqual([{ id: 5999, cents: 100 }]);
  expect(joined.json.stats).toMatchObject({ rows: 6000, rows_left_out: 0, covers: "all" });
});

test("rows beyond the size of a reply are refused with both ways, or follow on the next page", async () => {
  const topic = await topicOf(numbered(3000, { pad: "x".repeat(7000) }));
  const body = joinOf(topic, topic, { emit: { right_fields: ["id"] } });
  const order = { order_by: [{ field: "id" }] };

  const refused = await client.refused(join(body), "limit_exceeded");
  const pages = await pagesOf(body);
  const first = (await query({ source: { topic } })).json;
  const rest = (await query({ source: { topic, offset: first.source.next_offset } })).json;

  expect(refused.message).toMatch(/NDJSON.*cursor/);
  expect(pages).toHaveLength(2);
  expect(pages[0].next_offsets.left).toEqual([pages[0].rows.length, 0]);
  expect(new Set(pages.flatMap(({ rows }) => rows.map(({ key }) => key))).size).toBe(3000);
  expect([first.stats.covers, first.rows.length + rest.rows.length]).toEqual(["page", 3000]);
  await client.refused(query({ source: { topic }, transform: order }), "limit_exceeded");
}, 60_000);

describe("a cursor is refused", () => {
  const paged = async (more) => {
    const body = joinOf(await topicOf(numbered(5)), await topicOf(numbered(5)), more);
    body.left.limit = 2;
    return { ...body, cursor: (await join({ ...body, cursor: "start" })).json.cursor };
  };
  const causeOf = async (body) => (await client.refused(join(body), "invalid_cursor")).message;

  test("if it is damaged, or belongs to another request", async () => {
    const body = await paged();

    for (const cursor of ["", "first", body.cursor.slice(0, -9), body.cursor.slice(1)])
      expect(await causeOf({ ...body, cursor })).toContain("whole cursor");
    for (const other of [{ window: { size_ms: 5 } }, { left: body.right }])
      expect(await causeOf({ ...body, ...other })).toContain("another request");
  });

  test("if a topic was created again", async () => {
    const body = await paged();
    await client.call("DELETE", `/broker/topics/${body.right.topic}`);
    expect(await causeOf(body)).toContain(body.right.topic);

    await store(await client.topic(2, body.right.topic), numbered(5));

    expect(await causeOf(body)).toContain(body.right.topic);
  });

  test("if compaction has removed a record that a later page needs", async () => {
    const name = freshName();
    const settings = { "cleanup.policy": "compact" };
    await client.post("/broker/topics", { name, partitions: 1, settings });
    const writeAll = async () => {
      for (const { id } of numbered(5))
        await client.post(`/broker/topics/${name}/produce?key=${id}`, { id });
    };
    await writeAll();
    const body = await paged({ right: { topic: name }, join: { type: "left" } });
    await writeAll();
    expect((await pagesOf(body, body.cursor)).at(-1).stats.outer_left).toBe(0);

    await client.post("/admin/compact", "");
    await waitUntil(
      "the topic is compacted",
      async () => (await query({ source: { topic: name } })).json.rows.length === 5,
    );

    expect(await causeOf(body)).toContain("compacted");
    expect((await join(body, "?strict=0")).status).toBe(200);
  }, 60_000);

  test("if an outer join would show the partners of deleted records as unmatched", async () => {
    const body = await paged({ join: { type: "left" } });
    const { topic } = body.right;
    await client.post("/broker/delete-before", { topic, partition: 0, before_offset: 5 });

    expect(await causeOf(body)).toContain("deleted");
  });

  test("in the next round, if records were appended and have expired between two pages", async () => {
    const body = await paged({ right: { topic: await client.topic() } });
    await expire(await store(body.right.topic, numbered(5)));

    const { cursor } = (await pagesOf(body, body.cursor)).at(-1);

    await client.refused(join({ ...body, cursor }), "offset_out_of_range");
  });

  test("after the last page of a join that cannot go on", async () => {
    const body = await paged({ join: { type: "left" } });
    const { cursor } = (await pagesOf(body, body.cursor)).at(-1);

    expect(await causeOf({ ...body, cursor })).toContain("last page");
  });

  test("if retention has deleted records that it needs, unless the request accepts that", async () => {
    const body = await paged();
    await expire(body.right.topic);

    await client.refused(join(body), "offset_out_of_range");
    expect((await join(body, "?strict=0")).status).toBe(200);
  });
});

test("a live join finds topics and partitions that come later, and lets old records expire", async () => {
  const [left, right] = [freshName(), freshName()];
  const window = { size_ms: 10, allowed_lateness_ms: 10, left_field: "ts", right_field: "ts" };
  const body = joinOf(left, right, { window });
  let cursor = "start";
  const goOn = async () => {
    const pages = await pagesOf(body, cursor);
    ({ cursor } = pages.at(-1));
    return pages.flatMap(({ rows }) => rows.map(({ key }) => key));
  };
  expect(await goOn()).toEqual([]);
  await store(await client.topic(2, left), [{ id: 1, ts: 0 }]);
  await store(await client.topic(2, right), [{ id: 1, ts: 5 }]);
  expect(await goOn()).toEqual(["1"]);
  await store(left, [{ id: 2, ts: 1000 }]);
  await store(right, [{ id: 3, ts: 1000 }]);
  expect(await goOn()).toEqual([]);

  for (const topic of [left, right])
    await client.post("/broker/delete-before", { topic, partition: 0, before_offset: 1 });
  await client.post("/broker/topics", { name: right, partitions: 3 });
  await client.post(`/broker/topics/${right}/produce?partition=2`, { id: 2, ts: 995 });

  expect(await goOn()).toEqual(["2"]);
  expect(await goOn()).toEqual([]);
});

test.each([
  ["append times", { size_ms: 1 }],
  ["event times", { size_ms: 10, allowed_lateness_ms: 10, left_field: "ts", right_field: "ts" }],
])("a live join by %s goes on after a quiet time longer than the retention", async (_, window) => {
  const topics = [await client.topic(), await client.topic()];
  const body = joinOf(...topics, { window });
  const pair = (id) =>
    client.post("/broker/txn", {
      produce: topics.map((topic) => ({ topic, value: { id, ts: 1000 * id } })),
    });
  await pair(1);
  const [{ cursor }] = await pagesOf(body);
  for (const topic of topics) await expire(topic);
  const [quiet] = await pagesOf(body, cursor);
  await pair(2);

  for (const from of [cursor, quiet.cursor])
    expect((await pagesOf(body, from))[0].rows.map(({ key }) => key)).toEqual(["2"]);
});

test.each([
  [9000, { status: 200, json: { rows: [{ key: "2" }] } }],
  [1005, { status: 410 }],
])(
  "a live join judges a record at %d by the expired times, not by later ones",
  async (ts, reply) => {
    const [left, right] = [
      await topicOf([{ id: 1, ts: 1000, text: "x".repeat(1000) }]),
      await topicOf([{ id: 1, ts: 1000 }]),
    ];
    const window = { size_ms: 10, allowed_lateness_ms: 10, left_field: "ts", right_field: "ts" };
    const body = joinOf(left, right, { window });
    const [first] = await pagesOf(body);
    await store(left, [{ id: 2, ts: 9000 }]);
    const [{ cursor }] = await pagesOf(body, first.cursor);
    await client.post("/broker/retention", { topic: left, max_bytes: 400 });
    await waitUntil(
      "retention has deleted the first record",
      async () => (await query({ source: { topic: left } })).json.rows?.length === 1,
    );
    await store(right, [{ id: 2, ts }]);

    expect(await join({ ...body, cursor })).toMatchObject(reply);
  },
);

test("a live join is refused once a new record could have matched an expired one", async () => {
  const [left, right] = [await topicOf(numbered(2)), await topicOf(numbered(1))];
  const body = joinOf(left, right, { window: { size_ms: 3_600_000 } });
  const [{ cursor }] = await pagesOf(body);
  await expire(left);
  const [quiet] = await pagesOf(body, cursor);
  await store(right, numbered(1, {}, 1));

  for (const from of [cursor, quiet.cursor])
    expect(await join({ ...body, cursor: from })).toMatchObject({
      status: 410,
      json: { partition: 0, lost_from: 0, lost_to: 1, first_offset: 2 },
    });
  const { json } = await join({ ...body, cursor: quiet.cursor }, "?strict=0");
  await store(right, numbered(1));
  expect((await join({ ...body, cursor: json.cursor })).status).toBe(200);
});

test.each([10, 20])("records below %d that were deleted on request are passed", async (end) => {
  const [topic, other] = [await topicOf(numbered(20)), await topicOf(numbered(20))];
  const body = joinOf(other, topic, { window: { size_ms: 3_600_000 } });
  const { cursor } = (await pagesOf(body)).at(-1);
  await client.post("/broker/delete-before", { topic, partition: 0, before_offset: end });
  await store(other, numbered(20));

  const { rows, source, stats } = (await query({ source: { topic, offset: 5 } })).json;
  const { json } = await join({ ...body, cursor });

  expect([rows.length, source.next_offset, stats.covers]).toEqual([20 - end, [20, 0], "all"]);
  expect(json.stats).toMatchObject({ rows: 20 - end, covers: "all" });
});

test("a page that ends among the partners of a record goes on after the last one", async () => {
  const partners = numbered(30).map(({ id: n }) => ({ id: 0, n }));
  const body = joinOf(await topicOf(numbered(1)), await topicOf(partners), {
    emit: { max_rows: 10 },
  });
  const { cursor } = (await join({ ...body, cursor: "start" })).json;
  await client.post("/broker/delete-before", {
    topic: body.right.topic,
    partition: 0,
    before_offset: 10,
  });

  const rows = (await pagesOf(body, cursor)).flatMap((page) => page.rows);

  expect(rows.map(({ right }) => right)).toEqual(partners.slice(10));
});

test("a start that retention has passed is refused, with the exceptions of a consume", async () => {
  const topic = await topicOf(numbered(5));
  await client.post("/broker/commit", { topic, group: "slow", partition: 0, offset: 1 });
  await expire(topic);
  await store(topic, numbered(1, {}, 5));

  for (const start of [{ offset: 2 }, { group: "slow" }]) {
    const source = { topic, ...start };
    const refused = await client.refused(query({ source }), "offset_out_of_range");
    expect(refused).toMatchObject({ lost_from: 2, lost_to: 4 });
    await client.refused(join({ ...joinOf(topic, topic), right: source }), "offset_out_of_range");
    expect((await query({ source }, "?strict=0")).json.rows).toEqual([{ id: 5 }]);
  }
  for (const start of [{}, { offset: 0 }, { offset: 5 }, { group: "new" }, { since: "1h" }])
    expect((await query({ source: { topic, ...start } })).json.rows).toEqual([{ id: 5 }]);
});

test("a needed field that no record of a whole topic has is refused, and of a part is named", async () => {
  const topic = await topicOf(numbered(5, { cents: 1 }));
  const sum = { aggregate: { measures: [{ op: "sum", field: "cent" }] } };
  const misspelt = { ...joinOf(topic, topic), on: { left_key: "ids", right_key: "id" } };
  const needs = [
    sum,
    { aggregate: { group_by: ["cent"] } },
    { window: { type: "tumbling", size_ms: 1, field: "cent" } },
  ];

  for (const need of needs)
    expect(
      await client.refused(query({ source: { topic }, ...need }), "unknown_field"),
    ).toMatchObject({ field: "cent", message: expect.stringContaining("did you mean cents?") });
  await client.refused(join(misspelt), "unknown_field");
  await client.refused(join({ ...misspelt, cursor: "start" }), "unknown_field");
  for (const part of [{ limit: 2 }, { offset: 1 }, { partition: 0 }]) {
    const { stats } = (await query({ source: { topic, ...part }, ...sum })).json;
    expect(stats.warnings).toEqual([expect.stringContaining("Field cent is in none")]);
  }
  expect((await query({ source: { topic: await client.topic() }, ...sum })).status).toBe(200);
  const lists = { source: { topic: await topicOf(numbered(1, { items: [] })) }, unnest: "items" };
  expect((await query({ ...lists, aggregate: { group_by: ["id"] } })).status).toBe(200);
  expect((await query({ ...lists, ...sum })).status).toBe(200);
  await client.refused(query({ ...lists, unnest: "item", aggregate: {} }), "unknown_field");
});

test("unnest takes a single value as one item, and judges a measure by the items", async () => {
  const topic = await client.topic();
  const orders = [{ items: [{ p: 1 }, { p: 2 }] }, { items: { p: 4 } }, { items: null, total: 5 }];
  await client.produce(topic, ...orders.map((order) => JSON.stringify(order)));
  const sumOf = (field) =>
    query({
      source: { topic },
      unnest: "items",
      aggregate: { measures: [{ op: "sum", field, as: "sum" }] },
    });

  expect((await sumOf("items.p")).json.aggregates).toMatchObject([{ sum: 7 }]);
  await client.refused(sumOf("total"), "unknown_field");
});

test("a record that its schema cannot decode is refused, and one that is not JSON is counted", async () => {
  const topic = await client.topic();
  await client.produce(topic, Uint8Array.of(8, 1), Uint8Array.of(0xff, 0xff));
  const decode = { type: "proto", schema_text: 'syntax = "proto3"; message M { int32 n = 1; }' };
  const sum = { aggregate: { measures: [{ op: "sum", field: "n" }] } };

  await client.refused(query({ source: { topic, decode }, ...sum }), "undecodable_record");
  const skipping = await query({
    source: { topic, decode: { ...decode, on_error: "skip" } },
    ...sum,
  });
  const undecoded = await client.refused(query({ source: { topic }, ...sum }), "unknown_field");

  expect(skipping.json).toMatchObject({ aggregates: [{ sum_n: 1 }], stats: { skipped: 1 } });
  expect((await query({ source: { topic } })).json.stats.skipped).toBe(2);
  expect(undecoded.message).toContain("2 records of");
});
