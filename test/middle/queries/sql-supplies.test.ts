// The life of the spill directories and of DuckDB's library, and the shares of memory and disk that statements get.

import { expect, spyOn, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { landlockVersion } from "../../../src/adapters/io/mod.ts";
import { createLogger } from "../../../src/base/lib/runtime/logger.ts";
import { QueryProcesses, type SqlSite } from "../../../src/query/runner/mod.ts";
import { QueryProcess } from "../../../src/query/runner/query-process.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { temporarySqlSite } from "../../support/process/sql-site.ts";

const MIB = 1 << 20;
const ENDLESS =
  "with recursive r(n) as (select 1 union all select n + 1 from r) select max(n) from r";
const SOURCE = [process.execPath, join(import.meta.dir, "../../../src/main.ts")];

/** A pool in a node that takes 120 MiB itself. */
function poolWith(changes: Partial<SqlSite> = {}, limitBytes = 4096 * MIB) {
  const site = { ...temporarySqlSite(), ...changes };
  const pool = new QueryProcesses({
    program,
    logger: createLogger({ level: "error", component: "test", write() {}, now: Date.now }),
    processesMax: 4,
    memoryBytesMax: 256 * MIB,
    limitBytes,
    sqlSite: site,
    nodeBytes: () => 120 * MIB,
  });
  const asked = spyOn(QueryProcess.prototype, "ask");
  const unused = (): never => expect.unreachable();
  const run = (sql: string, timeMsMax = 50_000) =>
    pool.run({
      request: { kind: "sql", sql, params: [], form: "json" },
      host: {
        tables: async () => ({ ok: true, value: [] }),
        schemas: unused,
        records: unused,
        send: unused,
      },
      timeMsMax,
      signal: new AbortController().signal,
    });
  /** What the statements have got so far. */
  const engines = () => asked.mock.calls.flatMap(([one]) => ("engine" in one ? [one.engine] : []));
  const begun = (count: number) => waitUntil("statements run", () => engines().length === count);
  const stop = (): void => {
    pool.stop();
    asked.mockRestore();
  };
  return { site, run, engines, begun, [Symbol.dispose]: stop };
}

test("a process that has left a file in its spill directory is replaced, and the directory is removed", async () => {
  using pool = poolWith();
  await pool.run("select 1");
  const [{ spillDirectory } = expect.unreachable()] = pool.engines();
  if (existsSync(spillDirectory)) writeFileSync(join(spillDirectory, "left"), "records");

  await pool.run("select 1");
  await pool.run("select 1");

  expect(pool.engines().at(-1)?.spillDirectory).not.toBe(spillDirectory);
  await waitUntil("it is removed", () => !existsSync(spillDirectory));
});

test("a statement that runs out of time is told how to narrow it, and its spill directory is removed", async () => {
  using pool = poolWith();
  await pool.run("select 1");

  const outcome = await pool.run(ENDLESS, 300);

  const message = expect.stringMatching(/since, from_offsets or records_max.*timeout_ms/);
  expect(outcome).toMatchObject({ error: { code: "limit_exceeded", message } });
  await waitUntil("it is removed", () => readdirSync(pool.site.directory).length === 0);
});

test("statements share the spare disk space, and give way when the log needs it", async () => {
  let spareBytes = 800 * MIB;
  using pool = poolWith({ spareDiskBytes: () => spareBytes });
  const outcomes = Promise.all([1, 2, 3].map(() => pool.run(ENDLESS)));
  await pool.begun(3);
  const engines = pool.engines();

  spareBytes = -1;

  expect(engines.map(({ spillBytesMax }) => spillBytesMax / MIB).sort()).toEqual([100, 200, 400]);
  expect(new Set(engines.map(({ spillDirectory }) => spillDirectory)).size).toBe(3);
  expect(await outcomes).toMatchObject(Array(3).fill({ error: { code: "overloaded" } }));
  expect(await pool.run("select 1")).toMatchObject({ ok: true });
  expect(pool.engines().at(-1)?.spillBytesMax).toBe(0);
});

test("in a node of 256 MiB, statements take turns, each with DuckDB's least memory", async () => {
  using pool = poolWith({}, 256 * MIB);

  const outcomes = await Promise.all([1, 2, 3].map(() => pool.run("select 1")));

  expect(outcomes).toMatchObject(Array(3).fill({ ok: true }));
  expect(pool.engines().map(({ memoryBytesMax }) => memoryBytesMax / MIB)).toEqual([32, 32, 32]);
});

test("the memory limits of statements that run together fit into what the node leaves", async () => {
  using pool = poolWith({}, 768 * MIB);

  for (let i = 0; i < 3; i++) void pool.run(ENDLESS);
  await pool.begun(3);

  const limits = pool.engines().map(({ memoryBytesMax }) => memoryBytesMax / MIB);
  expect(limits.reduce((all, limit) => all + limit + 50, 120)).toBeLessThan(768 - 80);
  expect(Math.max(...limits)).toBeGreaterThan(128);
});

test("a library that is missing or does not load gives an error that says what to install", async () => {
  let attempts = 0;
  using pool = poolWith({
    findLibrary: async () => {
      if (attempts++ === 0) throw new Error("Package is missing");
      return { path: import.meta.path, pinnedBytes: 0 };
    },
  });

  for (const text of ["Package is missing", "Install libstdc++6"])
    expect(await pool.run("select 1")).toMatchObject({
      error: { code: "sql_unavailable", message: expect.stringContaining(text) },
    });
});

const post = async (url: string, body: string): Promise<unknown> =>
  (await fetch(url, { method: "POST", headers: { authorization: "Bearer dev" }, body })).json();

const childrenOf = (pid: number): number[] =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, "latin1").match(/\d+/g)?.map(Number) ?? [];

test("spill directories go with a crashed process, at the start after a crashed node, and at a stop", async () => {
  const dataDir = testDirectory();
  const spill = join(dataDir, "sql-spill");
  const unpacked = (pid: number): string[] =>
    readdirSync(`/proc/${pid}/fd`).filter(
      (fd) =>
        existsSync(`/proc/${pid}/fd/${fd}`) && /duckdb/.test(readlinkSync(`/proc/${pid}/fd/${fd}`)),
    );
  await using first = await startNode({ dataDir });
  expect([existsSync(spill), unpacked(first.pid)]).toEqual([false, []]);

  await post(`${first.url}/broker/sql`, "select 1");
  for (const pid of childrenOf(first.pid)) process.kill(pid, "SIGSEGV");
  await waitUntil("no file is left", () => readdirSync(spill).length === 0);
  expect(await post(`${first.url}/broker/sql`, "select 1")).toMatchObject({ rows: [[1]] });
  expect(unpacked(first.pid)).toHaveLength(program.length === 1 ? 1 : 0);

  await first.kill("SIGKILL");
  await Bun.write(join(spill, "2/left"), "records");
  const backup = join(testDirectory(), "backup");
  for (const words of [
    ["inspect", dataDir],
    ["backup", dataDir, backup],
  ])
    expect(await runCommand(words)).toMatchObject({ code: 0 });
  await using second = await startNode({ dataDir });
  expect(existsSync(spill)).toBe(false);

  await post(`${second.url}/broker/sql`, "select 1");
  await second.kill("SIGTERM");
  expect(existsSync(spill)).toBe(false);
});

test.each([
  ["the program", program],
  ["its sources", SOURCE],
])("a confined process of %s still decodes records for a query", async (_, started) => {
  await using node = await startNode({
    dataDir: testDirectory(),
    program: started,
    env: { RF_QUERY_PROCESSES: "1" },
  });
  await post(`${node.url}/broker/topics`, '{"name":"t","partitions":1}');
  await post(`${node.url}/broker/topics/t/produce`, '{"item":"pen"}');
  const isConfined = (pid: number): boolean =>
    landlockVersion() === 0 || /NoNewPrivs:\s1/.test(readFileSync(`/proc/${pid}/status`, "latin1"));
  const schema = 'syntax = "proto3"; message Item { string item = 1; }';
  const decode = { type: "proto", encoding: "json", schema_text: schema };
  const query = { source: { topic: "t", offset: 0, decode }, transform: { left_fields: ["item"] } };

  // On a busy machine, the node replaces a process that was slow.
  await waitUntil("a confined process has answered", async () => {
    await post(`${node.url}/broker/sql`, "select 1");
    const [pid = 0] = childrenOf(node.pid);
    const reply = await post(`${node.url}/broker/query`, JSON.stringify(query));
    expect(reply).toMatchObject({ rows: [{ item: "pen" }] });
    return childrenOf(node.pid).includes(pid) && isConfined(pid);
  });
});

/** Its table takes about 100 MB. */
const LARGE = "select count(distinct md5(n::varchar)) from range(1500000) r(n)";

test("statements that exceed a small node's memory spill, and leave no file", async () => {
  using pool = poolWith({}, 256 * MIB);

  const outcomes = await Promise.all([1, 2].map(() => pool.run(LARGE)));

  expect(outcomes).toMatchObject([{ ok: true }, { ok: true }]);
  await waitUntil("no file is left", () =>
    pool
      .engines()
      .every(({ spillDirectory: path }) => !existsSync(path) || readdirSync(path).length === 0),
  );
});

test("a statement cannot spill more than its share of the disk", async () => {
  using pool = poolWith({ spareDiskBytes: () => 2 * MIB }, 256 * MIB);

  expect(await pool.run(LARGE)).toMatchObject({ error: { code: "limit_exceeded" } });
});
