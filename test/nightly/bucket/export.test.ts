// `ayder export <url>`, judged by DuckDB.

import { expect, test } from "bun:test";
import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { DuckDBInstance } from "@duckdb/node-api";
import { listAll } from "../../../src/engine/bucket/port.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produceBatch } from "../../support/process/node-client.ts";
import { startRelay } from "../../support/process/relay.ts";

const duckdb = await (await DuckDBInstance.create(":memory:")).connect();
const rowsOf = async (sql: string) => (await duckdb.runAndReadAll(sql)).getRowsJson();
const totals = async (directory: string) =>
  (
    await rowsOf(
      `select count(*), count(distinct (partition, "offset")), sum((decode(value)->>'n')::bigint) from '${directory}/*/*.parquet'`,
    )
  )[0]?.map(Number);
/** The totals of the records that `fill` writes. */
const expected = (count: number) => [count, count, (count * (count - 1)) / 2];

async function fill(url: string, from: number, to: number, padding = "") {
  for (let at = from; at < to; at += 500) {
    const values = Array.from({ length: 500 }, (_, i) => JSON.stringify({ n: at + i, padding }));
    const reply = await produceBatch(url, { topic: "t", partition: (at / 500) % 2 }, values);
    expect(reply.status).toBe(200);
  }
}
const post = (url: string, path: string, body: object) =>
  call(url, path, { method: "POST", body: JSON.stringify(body) });
const argsOf = (url: string, to: string) => ["export", url, "--topic", "t", "--to", to, "--json"];

/** Replaces the position of partition 0. */
function setPosition(to: string, digits: string): void {
  for (const name of readdirSync(`${to}/partition=0`))
    if (name.startsWith(".next-")) rmSync(`${to}/partition=0/${name}`);
  writeFileSync(`${to}/partition=0/.next-${digits}`, "");
}

test("every record is exported once, over several files and runs", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = `${testDirectory()}/out`;
  const run = async (...more: string[]) => runCommand([...argsOf(node.url, to), ...more]);
  expect((await run()).err).toContain("topic_not_found");
  await createTopic(node.url, "t", 3);
  await fill(node.url, 0, 140_000, "x".repeat(900));
  expect(JSON.parse((await run()).out)).toEqual({
    ok: true,
    records: 140_000,
    files: 4,
    passed_over: 0,
  });
  expect(await totals(to)).toEqual(expected(140_000));
  expect(JSON.parse((await run()).out).records).toBe(0);

  // As after a crash between a file and its mark.
  const last = readdirSync(`${to}/partition=0`).sort().at(-1) ?? "";
  const [stamp] = await rowsOf(
    `select "offset", epoch_ms(time) from '${to}/partition=0/${"0".repeat(16)}.parquet' order by 1 desc limit 1`,
  );
  setPosition(to, [last.slice(0, 16), ...stamp].join("-"));
  await fill(node.url, 140_000, 141_000);
  expect((await run()).code).toBe(0);
  expect(await totals(to)).toEqual(expected(141_000));

  setPosition(to, "0".repeat(16));
  const behind = await run();
  expect(behind.code).toBe(64);
  expect(behind.err).toContain(`partition=0/${last} is ahead of the folder's marks`);
  expect(await totals(to)).toEqual(expected(141_000));
}, 300_000);

test("a file is not replaced once the topic has lost some of its records", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 2);
  await fill(node.url, 0, 500);
  expect((await runCommand(argsOf(node.url, to))).code).toBe(0);
  await post(node.url, "/broker/delete-before", { topic: "t", partition: 0, before_offset: 100 });
  setPosition(to, "");

  const { code, err } = await runCommand(argsOf(node.url, to));

  expect(await totals(to)).toEqual(expected(500));
  expect([code, err]).toEqual([64, expect.stringContaining("that the topic has deleted")]);
}, 300_000);

test("bytes, nulls, event times and headers arrive unchanged", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 1);
  const list = [
    { name: "a", value_b64: "/w==" },
    { name: "a", value_b64: null },
  ];
  const records = [
    { key_b64: "/wA=", value_b64: "gP8A", headers: { source: "wéb" }, event_time_ms: 1234 },
    { key: "k", value: null, header_list: list },
    { value: "", event_time_ms: 0 },
    { value: "", header_list: [{ name: "__proto__", value: "p" }] },
  ];
  const beforeMs = Date.now() - 1000;
  const reply = await post(node.url, "/broker/topics/t/produce-batch", { records });
  expect(await reply.text()).not.toContain("error");
  expect((await runCommand(argsOf(node.url, to))).code).toBe(0);
  expect(
    await rowsOf(
      `select hex(key), hex(value), headers::text, epoch_ms(event_time), epoch_ms(time) > ${beforeMs} from '${to}/*/*.parquet' order by "offset"`,
    ),
  ).toEqual([
    ["FF00", "80FF00", '{"source":"wéb"}', "1234", true],
    ["6B", null, JSON.stringify(list), null, true],
    [null, "", null, "0", true],
    [null, "", '{"__proto__":"p"}', null, true],
  ]);
}, 300_000);

test("an export says how many offsets were deleted before it read them", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 2);
  await fill(node.url, 0, 1000);
  for (const [partition, offset] of [100, 500].entries())
    await post(node.url, "/broker/delete-before", { topic: "t", partition, before_offset: offset });

  const { code, out, err } = await runCommand(argsOf(node.url, to));

  expect([code, JSON.parse(out)]).toMatchObject([0, { records: 400, passed_over: 600 }]);
  expect(err).toContain("Passed over 100 offsets of partition 0");
  expect(err).toContain("Passed over 500 offsets of partition 1");
}, 300_000);

test("marks are empty, and a destination of version 0.3.0 keeps its column types", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  const typesOf = async (partition: number) =>
    rowsOf(
      `select distinct typeof(time), typeof(headers) from '${to}/partition=${partition}/*.parquet'`,
    );
  await createTopic(node.url, "t", 2);
  await fill(node.url, 0, 500);
  await runCommand(argsOf(node.url, to));
  expect(await typesOf(0)).toEqual([["TIMESTAMP WITH TIME ZONE", "VARCHAR"]]);
  const [version = "", owner = ""] = readdirSync(`${to}/partition=0`)
    .filter((name) => /^\.(columns|topic)-/.test(name))
    .sort()
    .map((name) => `${to}/partition=0/${name}`);
  expect([statSync(version).size, statSync(owner).size]).toEqual([0, 0]);

  rmSync(version);
  writeFileSync(owner, "t");
  await fill(node.url, 500, 1000);
  await runCommand(argsOf(node.url, to));

  expect(await typesOf(1)).toEqual([["TIMESTAMP", "JSON"]]);
  expect(statSync(owner).size).toBe(0);
}, 300_000);

/** Deletes the topic, and creates it again with more records. */
async function renew(url: string): Promise<void> {
  await call(url, "/broker/topics/t", { method: "DELETE" });
  await createTopic(url, "t", 2);
  await fill(url, 0, 2000);
}

test("the files of a deleted topic are not replaced by those of a new one", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 2);
  await fill(node.url, 0, 1000);
  expect((await runCommand(argsOf(node.url, to))).code).toBe(0);
  await renew(node.url);
  const { code, err } = await runCommand(argsOf(node.url, to));
  expect(await totals(to)).toEqual(expected(1000));
  expect([code, err]).toEqual([64, expect.stringContaining("another topic")]);
}, 300_000);

test.each(["read", "commit"])(
  "an export stops when its topic is created again before a %s",
  async (step) => {
    await using node = await startNode({ dataDir: testDirectory() });
    const [to, next] = [testDirectory(), testDirectory()];
    await createTopic(node.url, "t", 2);
    await fill(node.url, 0, 500);
    const hasFile = () => existsSync(`${to}/partition=0/${"0".repeat(16)}.parquet`);
    let renewed: Promise<void> | undefined;
    using relay = startRelay(node.url, async (path): Promise<undefined> => {
      if (step === "read" ? path.includes("limit=1000") : hasFile()) renewed ??= renew(node.url);
      await renewed;
    });
    const { code, err } = await runCommand(argsOf(relay.url, to));
    await runCommand(argsOf(node.url, next));
    expect(await totals(next)).toEqual(expected(2000));
    expect(hasFile()).toBe(step === "commit");
    expect([code, err]).toEqual([1, expect.stringContaining("was deleted")]);
  },
  300_000,
);

test.each([
  [["export"], "--data DIR is missing"],
  [["export", "localhost:1", "--to", "x"], "--topic TOPIC is missing"],
  [["export", "localhost:1", "--topic", "t"], "--to PLACE is missing"],
  [["export", "--data", "d", "--to", "x"], "Give either"],
  [["export", "localhost:1", "--every", "5"], "--every 5: must be"],
  [["export", "localhost:1", "--topic", "t", "--to", "gs://b"], "s3://"],
])("%j is refused", async (args, message) => {
  const { code, err } = await runCommand(args);
  expect([code, err]).toEqual([64, expect.stringContaining(message)]);
});

test.if(hasMinio())(
  "a following export to a bucket that is killed again and again has every record once",
  async () => {
    await using minio = await startMinio();
    await using node = await startNode({ dataDir: testDirectory() });
    await createTopic(node.url, "t", 2);
    const command = [...program, ...argsOf(node.url, minio.url), "--follow", "--every", "20ms"];
    let count = 0;
    for (let round = 0; round < 5; round++) {
      await using child = Bun.spawn(command, { env: minio.env, stdout: "pipe" });
      await fill(node.url, count, count + 2000);
      await child.stdout.getReader().read();
      await fill(node.url, count + 2000, count + 3000 + 1000 * round);
      count += 3000 + 1000 * round;
      if (round === 4)
        await waitUntil("the export has caught up", async () => {
          const group = await call(node.url, "/broker/groups/t/export");
          return ((await group.json()) as { lag: number }).lag === 0;
        });
      child.kill("SIGKILL");
    }
    const copy = testDirectory();
    for await (const { key } of listAll(minio.bucket, ""))
      await Bun.write(`${copy}/${key}`, await minio.bucket.get(key));
    expect(await totals(copy)).toEqual(expected(count));
  },
  300_000,
);
