// `--decode` of `ayder consume`, `tail`, `sql` and `export`. DuckDB judges the export.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { DuckDBInstance } from "@duckdb/node-api";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import {
  program,
  type RunningNode,
  runCommand,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { startRelay } from "../../support/process/relay.ts";
import {
  append,
  framed,
  framedAvro,
  recordOf,
  registered,
} from "../../support/streams/registry.ts";

setDefaultTimeout(300_000);
const ORDER = recordOf("Order", { city: "string" });
const KEY = recordOf("Key", { id: "long" });
const BIG = '{"id":9007199254740993}';
const UNKNOWN = "Written with schema 99, which is not in the registry";
const order = (city: string) => framedAvro(1, ORDER, { city });
const refusal = (status: number, error: string) =>
  Response.json({ ok: false, error, message: "Not now" }, { status });

const directory = temporaryDirectory();
let node: RunningNode;

beforeAll(async () => {
  const env = {
    RF_BEARER_TOKENS: "dev,narrow@write=orders",
    RF_BODY_BYTES_MAX: "4096",
    RF_RECORD_BYTES_MAX: "4000",
  };
  node = await startNode({ dataDir: directory.path, env });
  await append(node.url, "_schemas", [
    registered("orders-value", 1, 1, ORDER),
    registered("orders-key", 1, 2, KEY),
    registered("ids-value", 3, 3, {}, { schemaType: "JSON" }),
    registered("names-key", 1, 4, '"string"'),
  ]);
  await append(node.url, "orders", [
    { key: framedAvro(2, KEY, { id: 7 }), value: order("München") },
    { key: "plain", value: framed(3, BIG) },
    { key: Buffer.from([0, 0, 0, 0, 0, 0, 0, 5]), value: framed(99, [255]) },
    { key: framedAvro(4, '"string"', "ann"), value: '{"city":"Oslo"}' },
    { value: null },
    { value: "words" },
  ]);
});

afterAll(async () => {
  await node?.[Symbol.asyncDispose]();
  directory.clean();
});

const run = (...args: string[]) => runCommand([...args, "--url", node.url]);
const linesOf = (out: string) => out.split("\n").filter(Boolean);
const exportOf = (to: string, group: string, url = node.url, topic = "orders") => [
  ...["export", url, "--topic", topic],
  ...["--to", to, "--group", group, "--json"],
];
const committed = async (group: string) => (await run("groups")).out.includes(`"${group}"`);

test("consume prints JSON with exact integers, and keeps and names what it cannot decode", async () => {
  const [{ out, err, code }, plain, raw] = await Promise.all([
    run("consume", "orders", "--decode"),
    run("consume", "orders"),
    run("consume", "orders", "--decode", "--raw", "--limit", "2"),
  ]);
  const lines = linesOf(out);
  expect(JSON.parse(lines[0])).toMatchObject({
    key: { id: 7 },
    key_schema: { id: 2, subject: "orders-key", version: 1 },
    value: { city: "München" },
    value_schema: { id: 1, subject: "orders-value", version: 1 },
  });
  expect(lines[1]).toContain(`"value":${BIG}`);
  expect(JSON.parse(lines[1]).key).toBe("plain");
  expect(JSON.parse(lines[2])).toMatchObject({ value_b64: "AAAAAGP/", value_error: UNKNOWN });
  expect(JSON.parse(lines[3])).toMatchObject({ key: "ann", value: '{"city":"Oslo"}' });
  expect(lines.slice(4)).toEqual(linesOf(plain.out).slice(4));
  expect([code, err]).toEqual([
    0,
    `Not decoded: 1 value keeps its bytes. The first is at offset 2 of partition 0: ${UNKNOWN}\n`,
  ]);
  expect(raw.out).toBe(`{"city":"München"}\n${BIG}\n`);
});

test("sql decodes and names what it leaves out, and --curl shows the decoding", async () => {
  const statement = "select (key->>'id')::int as id, value->>'city' as city from orders limit 1";
  expect((await run("sql", statement, "--decode")).err).toContain("undecodable_record");
  const { out, err } = await run("sql", statement, "--decode", "--skip-undecodable");
  expect(JSON.parse(out)).toEqual({ id: 7, city: "München" });
  expect(err).toContain("2 records of orders are left out. The first is at offset 2");
  expect((await run("sql", "select 1", "--decode", "--curl")).out).toContain('{"type":"registry"}');
  expect(linesOf((await run("tail", "orders", "--decode", "--curl")).out)).toEqual([
    expect.stringContaining("encoding=b64"),
    expect.stringMatching(/^# /),
    expect.stringContaining("/broker/decode?consistency=linearizable"),
  ]);
});

test("requests are split to fit the body limit, and a record that cannot fit is named", async () => {
  const cities = ["a", "b", "c", "d"].map((letter) => letter.repeat(1500));
  const [headers, path] = [{ authorization: "Bearer dev" }, "/broker/topics/large/produce"];
  await append(node.url, "large", []);
  for (const city of cities.toSpliced(2, 0, "x".repeat(3500)))
    await fetch(node.url + path, { method: "POST", headers, body: order(city) });
  const { out, err } = await run("consume", "large", "--decode");
  const got = linesOf(out).map((line) => JSON.parse(line).value?.city);
  expect(got).toEqual(cities.toSpliced(2, 0, undefined));
  expect(err).toContain("offset 2 of partition 0: Too large to send for decoding");
});

test("without a readable registry nothing is printed, written or committed", async () => {
  await using bare = await startNode({ dataDir: testDirectory() });
  await append(bare.url, "orders", []);
  const to = testDirectory();
  for (const [url, token, words] of [
    [node.url, "narrow", "403 forbidden"],
    [bare.url, "dev", "There is no topic _schemas"],
  ]) {
    const commands = [
      ["consume", "orders", "denied", "--url", url],
      ["tail", "orders", "--url", url],
      ["sql", "select * from orders", "--url", url],
      exportOf(to, "denied", url).slice(0, -1),
    ];
    const ends = commands.map((args) => runCommand([...args, "--decode", "--token", token]));
    for (const { code, out, err } of await Promise.all(ends))
      expect([code > 0, out, err]).toEqual([true, "", expect.stringContaining(words)]);
  }
  expect([readdirSync(to), await committed("denied")]).toEqual([[], false]);
});

test("a tail keeps its order while decoding is refused for a time", async () => {
  let calls = 0;
  using relay = startRelay(node.url, (path) =>
    path.startsWith("/broker/decode") && ++calls % 3 > 0
      ? refusal(503, calls % 3 === 1 ? "overloaded" : "not_leader")
      : undefined,
  );
  await append(node.url, "live", []);
  const args = ["tail", "live", "--decode", "--raw", "--url", relay.url];
  await using child = Bun.spawn([...program, ...args], { stdout: "pipe" });
  await waitUntil("the tail has begun", () => calls > 0);
  const cities = Array.from({ length: 40 }, (_, i) => `c${i}`);
  const entries = cities.map((city, i) => ({
    value: i % 2 ? order(city) : JSON.stringify({ city }),
  }));
  for (const at of [0, 20]) await append(node.url, "live", entries.slice(at, at + 20));
  let out = "";
  for await (const piece of child.stdout) {
    out += Buffer.from(piece);
    if (out.includes("c39")) break;
  }
  expect(linesOf(out).map((line) => JSON.parse(line).city)).toEqual(cities);
});

test("a failed request is never stored or committed as an undecodable record", async () => {
  let calls = 0;
  // Each command's first request has no records.
  using relay = startRelay(node.url, (path) =>
    path.startsWith("/broker/decode") && ++calls % 2 === 0
      ? refusal(500, "internal_error")
      : undefined,
  );
  const to = testDirectory();
  const exported = await runCommand([...exportOf(to, "failed", relay.url), "--decode"]);
  const read = await runCommand(["consume", "orders", "failed", "--decode", "--url", relay.url]);
  for (const { err } of [exported, read]) expect(err).toContain("Cannot decode orders");
  // The mark `.next-` has no offset until the partition has been read.
  expect(readdirSync(`${to}/partition=0`).filter((name) => /parquet|next-./.test(name))).toEqual(
    [],
  );
  expect([read.out, await committed("failed")]).toEqual(["", false]);
});

test("a record that exhausts a query process keeps its bytes, and holds up no other", async () => {
  const values = ["a", "huge", "b"].map(order);
  await append(
    node.url,
    "huge",
    values.map((value) => ({ value })),
  );
  const reply = { ok: false, error: "limit_exceeded", message: "Too much", limit: "memory_bytes" };
  using proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const { method, headers } = request;
      const [{ pathname, search }, body] = [new URL(request.url), await request.text()];
      if (body.includes(values[1].toBase64())) return Response.json(reply, { status: 422 });
      return fetch(node.url + pathname + search, { method, headers, body: body || undefined });
    },
  });

  const { out } = await runCommand(["consume", "huge", "--decode", "--url", proxy.url.origin]);

  expect(linesOf(out).map((line) => JSON.parse(line))).toMatchObject([
    { value: { city: "a" } },
    { value_error: "Too large to decode: Too much" },
    { value: { city: "b" } },
  ]);
});

test("an export has JSON where it can, and otherwise the bytes with the reason", async () => {
  const to = testDirectory();
  const { out, err } = await runCommand([...exportOf(to, "whole"), "--decode"]);
  expect(JSON.parse(out)).toMatchObject({ records: 6, undecoded: 2 });
  expect(err).toContain("2 values keep their bytes");
  const duckdb = await (await DuckDBInstance.create(":memory:")).connect();
  const read = await duckdb.runAndReadAll(
    `select key, hex(key_bytes), coalesce(value->>'city', value->>'id'), value_subject, value_version, hex(value_bytes), value_error
     from '${to}/*/*.parquet' order by "offset"`,
  );
  expect(read.getRowsJson()).toEqual([
    ['{"id":7}', null, "München", "orders-value", 1, null, null],
    ["plain", null, "9007199254740993", "ids-value", 3, null, null],
    [null, "0000000000000005", null, null, null, "0000000063FF", UNKNOWN],
    ["ann", null, "Oslo", null, null, null, null],
    [null, null, null, null, null, null, null],
    [null, null, null, null, null, "776F726473", "Neither framed nor JSON"],
  ]);
});

test("a destination is not continued the other way, also where a partition was empty", async () => {
  const [plain, decoded] = [testDirectory(), testDirectory()];
  const go = (to: string, more: string[]) =>
    runCommand([...exportOf(to, to === plain ? "p" : "d", node.url, "two"), ...more], {});
  await append(node.url, "two", [{ value: order("a") }], 2);
  expect([(await go(plain, [])).code, (await go(decoded, ["--decode"])).code]).toEqual([0, 0]);
  const body = order("b");
  const headers = { authorization: "Bearer dev" };
  await fetch(`${node.url}/broker/topics/two/produce?partition=1`, {
    method: "POST",
    headers,
    body,
  });

  expect((await go(plain, ["--decode"])).err).toContain("was begun without --decode");
  expect((await go(decoded, [])).err).toContain("was begun with --decode");
  expect(JSON.parse((await go(decoded, ["--decode"])).out).records).toBe(1);
  const offline = await runCommand(["export", "--data", plain, "--decode"]);
  expect([offline.code, offline.err]).toEqual([64, expect.stringContaining("with --data")]);
});
