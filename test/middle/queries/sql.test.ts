// SQL statements that exhaust time or memory, query processes that crash, and nodes that are killed: the node keeps serving,
// and no process is left behind.

import { expect, test } from "bun:test";
import {
  copyFileSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program, startNode, waitUntil } from "../../support/process/node.ts";
import { mainThreadMs } from "../../support/process/resources.ts";

const ENDLESS =
  "with recursive r(n) as (select 1 union all select n + 1 from r) select max(n) from r";
/** The longest limit. On a busy machine a query process, with its low priority, may get only a hundredth of a processor. */
const TIMEOUT_MS = 120_000;
const SECRET = "a-token-that-nobody-else-has";

/** The process ids of the child processes that run a node's queries. */
function queryProcesses(node: number): number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .filter((pid) => {
      try {
        const stat = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
        const words = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
        return Number(stat[1]) === node && words.includes("run-queries");
      } catch {
        return false; // The process has exited, so its files in /proc are gone.
      }
    })
    .map(Number);
}

function isRunning(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}

async function start(env: Readonly<Record<string, string>> = {}, started = program) {
  const node = await startNode({
    dataDir: testDirectory(),
    program: started,
    env: { RF_BEARER_TOKENS: SECRET, RF_HTTP_ADDR: "127.0.0.1:0", ...env },
  });
  const sql = async (statement: string, signal?: AbortSignal): Promise<Record<string, unknown>> => {
    const reply = await fetch(`${node.url}/broker/sql?timeout_ms=${TIMEOUT_MS}`, {
      method: "POST",
      headers: { authorization: `Bearer ${SECRET}` },
      body: statement,
      signal,
    });
    return (await reply.json()) as Record<string, unknown>;
  };
  /** Sends an endless statement to a query process that has started before, and waits until it has computed for `busyMs`. */
  const compute = async <T>(send: () => Promise<T>, busyMs = 200) => {
    expect(await sql("select 1")).toMatchObject({ rows: [[1]] });
    const [pid = 0] = queryProcesses(node.pid);
    const idleMs = mainThreadMs(pid);
    const answer = send();
    await waitUntil("the process computes", () => mainThreadMs(pid) > idleMs + busyMs, TIMEOUT_MS);
    return { pid, answer };
  };
  return { node, sql, compute };
}

test("a node that is killed leaves no process behind, even if it computes", async () => {
  const { node, sql, compute } = await start();
  await using _ = node;
  const { pid, answer } = await compute(() => sql(ENDLESS).catch(() => "cut off"));
  expect(isRunning(pid)).toBe(true);

  await node.kill("SIGKILL");

  expect(await answer).toBe("cut off");
  await waitUntil("the process has ended", () => !isRunning(pid), 10_000);
}, 300_000);

test("a process knows no secret of the node and has none of its files open", async () => {
  const { node, sql } = await start();
  await using _ = node;
  expect(await sql("select 1")).toMatchObject({ rows: [[1]] });
  const [pid = 0] = queryProcesses(node.pid);

  const environment = readFileSync(`/proc/${pid}/environ`, "utf8").split("\0").filter(Boolean);
  const files = readdirSync(`/proc/${pid}/fd`).map((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`));

  expect(environment).toEqual(["BUN_FEATURE_FLAG_NO_ORPHANS=1"]);
  expect(readlinkSync(`/proc/${pid}/cwd`)).toBe("/");
  expect(files.filter((file) => file.startsWith("/") && !/^\/(dev|proc|sys)\//.test(file))).toEqual(
    [],
  );
  expect(readFileSync(`/proc/${pid}/cmdline`, "utf8")).not.toContain(SECRET);
}, 300_000);

test("a statement that wants all memory is ended, and the next one runs", async () => {
  const { node, sql } = await start({ RF_QUERY_BYTES: String(128 << 20) });
  await using _ = node;
  const hungry = "select len(list(repeat(n::varchar, 1000))) from range(1000000) r(n)";

  expect(await sql(hungry)).toMatchObject({
    error: "limit_exceeded",
    limit: "memory_bytes",
  });
  expect(await sql("select 1")).toMatchObject({ rows: [[1]] });
}, 300_000);

test.each([200, 1000])(
  "a process that crashes after %d ms fails its own statement only",
  async (busyMs) => {
    const { node, sql, compute } = await start();
    await using _ = node;
    const { pid: first, answer: other } = await compute(() => sql(ENDLESS), busyMs);
    const answer = sql("select 2");
    process.kill(first, "SIGSEGV");

    expect(await other).toMatchObject({ error: "internal_error" });
    expect(await answer).toMatchObject({ rows: [[2]] });
    await node.line("query_process_ended");
  },
  300_000,
);

test("a stopping node does not wait for statements", async () => {
  const { node, sql, compute } = await start();
  await using _ = node;
  const { answer } = await compute(() => sql(ENDLESS));
  const started = performance.now();

  expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });

  expect(await answer).toMatchObject({ error: "not_ready" });
  expect(performance.now() - started).toBeLessThan(8000);
}, 300_000);

test("a node whose program was replaced runs queries with its own version", async () => {
  const directory = testDirectory();
  const copy = join(directory, "ayder");
  const [executable = "", ...rest] = program;
  copyFileSync(executable, copy);
  const { node, sql } = await start({}, [copy, ...rest]);
  await using _ = node;
  rmSync(copy);
  writeFileSync(copy, "another version");

  expect(await sql("select 1")).toMatchObject({ rows: [[1]] });
}, 300_000);

test("a statement ends when its client leaves", async () => {
  const { node, sql, compute } = await start();
  await using _ = node;
  const leaving = new AbortController();
  const { pid, answer } = await compute(() => sql(ENDLESS, leaving.signal).catch(() => "left"));
  expect(isRunning(pid)).toBe(true);

  leaving.abort();

  expect(await answer).toBe("left");
  await waitUntil("the process has ended", () => !isRunning(pid), 10_000);
}, 300_000);

test("the kernel schedules a query process as a batch job, but not the node", async () => {
  const { node, sql } = await start();
  await using _ = node;
  await sql("select 1");
  // Field 41 of /proc/PID/stat is the scheduling policy, and 3 is SCHED_BATCH.
  const isBatch = (pid: number): boolean =>
    readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ")[38] === "3";

  await waitUntil("a process is a batch job", () => queryProcesses(node.pid).some(isBatch));
  expect(isBatch(node.pid)).toBe(isBatch(process.pid));
}, 300_000);
