// Times and fixed words in requests work in every spelling that users have, or are refused.

import { afterAll, expect, test } from "bun:test";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const server = await startHttpNode();
afterAll(() => server[Symbol.asyncDispose]());

async function call(path: string, body?: object | string) {
  const reply = await fetch(server.url + path, {
    headers: { authorization: "Bearer dev" },
    ...(body !== undefined && {
      method: "POST",
      body: typeof body === "string" ? body : JSON.stringify(body),
    }),
  });
  return JSON.parse(await reply.text());
}

let topics = 0;
/** Creates a topic whose records have these JSON values in the field `at`. */
async function topicOf(...values: readonly string[]): Promise<string> {
  const name = `t${topics++}`;
  await call("/broker/topics", { name, partitions: 1 });
  await call(
    `/broker/topics/${name}/produce-ndjson`,
    values.map((at) => `{"at":${at}}`).join("\n"),
  );
  return name;
}

const query = (topic: string, rest: object) =>
  call("/broker/query", { source: { topic }, ...rest });
const filter = async (topic: string, op: string, value: unknown) =>
  (await query(topic, { filter: [{ field: "at", op, value }] })).stats;

const TEXTS = [
  '"2024-05-01 10:00:00"',
  '"2024-05-01T12:00:00+02:00"',
  '"20240501T100000Z"',
  '"Wed, 01 May 2024 10:00:00 GMT"',
];
const NUMBERS = [
  "1714557600",
  "1714557600000",
  '"1714557600000"',
  "1714557600000000",
  "1714557600000000000",
  '"20240501100000"',
];

test("a filter finds an instant in every spelling, and says when it guessed a unit", async () => {
  const topic = await topicOf(...TEXTS, ...NUMBERS);
  for (const [op, value, matched] of [
    ["eq", "2024-05-01T10:00Z", 10],
    ["ne", "2024-05-01T10:00Z", 0],
    ["in", ["2024-05-01T11:00+01"], 10],
    ["gt", "2024-05-01T09:59:59.999Z", 10],
    ["lt", "2024-05-01T10:00:00.001Z", 10],
    ["lt", "2024-05-01T11:00+02:00", 0],
  ] as const) {
    const stats = await filter(topic, op, value);
    expect([op, stats.matched, stats.warnings.length]).toEqual([op, matched, 1]);
  }
  const texts = await topicOf(...TEXTS);
  expect(await filter(texts, "ge", "2024-05-01")).not.toHaveProperty("warnings");
  expect((await filter(texts, "EQ", 1_714_557_600)).matched).toBe(4);
  expect((await filter(texts, "ge", "01/05/2024")).warnings[0]).toContain("compared as a text");
}, 60_000);

test("times are sorted as instants, to the nanosecond", async () => {
  const sorted = [
    "2024-05-01T12:00+03:00",
    "2024-05-01T10:00:00Z",
    "2024-05-01T10:00:00.000000001Z",
    "10",
    "9",
  ];
  const topic = await topicOf(...sorted.toReversed().map((text) => `"${text}"`));
  const { rows } = await query(topic, { transform: { order_by: [{ field: "at" }], emit_rows: 9 } });
  expect(rows).toEqual(sorted.map((at) => ({ at })));
  expect((await filter(topic, "eq", "2024-05-01 10:00")).matched).toBe(1);
}, 60_000);

test("a window reads the digits of a date in a text, unless a unit is set", async () => {
  const window = { type: "Tumbling", size_ms: 1, field: "at" };
  const topic = await topicOf('"20240501"');
  const guessed = await query(topic, { window });
  expect(guessed.aggregates[0].window_start_ms).toBe(Date.UTC(2024, 4, 1));
  expect(guessed.stats.warnings[0]).toContain("read as dates");
  const told = await query(topic, { window: { ...window, unit: "MS" } });
  expect(told.aggregates[0].window_start_ms).toBe(20_240_501);
  expect((await query(await topicOf("20240501"), { window })).stats.warnings[0]).toContain(
    "look like dates",
  );
}, 60_000);

test("since and since_ms take a time, and refuse an ambiguous date", async () => {
  const topic = await topicOf("1");
  const read = (parameter: string) => call(`/broker/consume/${topic}/g?${parameter}`);
  for (const name of ["since", "since_ms"]) {
    expect(await read(`${name}=1960-01-01`)).toMatchObject({ count: 1 });
    expect(await read(`${name}=2999-01-01T12:00:00+02:00`)).toMatchObject({ count: 0 });
    expect((await read(`${name}=01/06/2025`)).message).toContain("year first");
    const body = { sql: `select count(*) from ${topic}`, [name]: "2999-01-01" };
    expect((await call("/broker/sql", body)).rows).toEqual([[0]]);
    expect(
      (await call("/broker/query", { source: { topic, [name]: "2999-01-01" } })).stats.scanned,
    ).toBe(0);
  }
}, 60_000);

test("seconds in place of milliseconds are refused by reads too", async () => {
  const topic = await topicOf("1");
  const time = 1_714_557_600;
  for (const reply of [
    await call(`/broker/consume/${topic}/g?since_ms=${time}`),
    await call(`/broker/consume/${topic}/g/0?since_ms=${time}`),
    await call(`/broker/consume/missing/g?since_ms=${time}`),
    await call(`/broker/tail/${topic}?since_ms=${time}`),
    await call("/broker/query", { source: { topic, since_ms: time } }),
    await call("/broker/sql", { sql: `select 1 from ${topic}`, since_ms: time }),
  ])
    expect(reply.message).toEndWith("looks like seconds");
}, 60_000);

test("fixed words take any letter case, and flags take words", async () => {
  const topic = await topicOf("1");
  const { messages } = await call(`/broker/consume/${topic}/g?encoding=B64&strict=True`);
  expect(messages[0].value_b64).toBe(btoa('{"at":1}'));
  const produce = (timing: string) =>
    call(`/broker/topics/${topic}/produce?ack=Leader&timing=${timing}`, "x");
  const names = async (timing: string) => Object.keys(await produce(timing));
  expect(await names("yes")).toEqual(await names("1"));
  expect(await names("NO")).toEqual(await names("0"));
  const reset = await call(`/broker/groups/${topic}/g/reset`, { to: "Latest" });
  expect(reset.partitions[0].committed_offset).toBe(4);
  await call("/broker/txn", { kv: [{ op: "PUT", key: "n/k", value: "x" }] });
  expect((await call("/kv/n/k")).value).toBe(btoa("x"));
}, 60_000);
