// What a statement is told that has spent its time waiting.

import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { createLogger } from "../../../src/base/lib/runtime/logger.ts";
import { QueryProcesses } from "../../../src/query/runner/mod.ts";
import { waitedShare } from "../../../src/query/runner/processor-time.ts";
import { program } from "../../support/process/node.ts";
import { temporarySqlSite } from "../../support/process/sql-site.ts";

const MIB = 1 << 20;
const ENDLESS =
  "with recursive r(n) as (select 1 union all select n + 1 from r) select max(n) from r";

/** A pool of one process, which runs on this processor. */
function poolOn(processor?: string) {
  const pool = new QueryProcesses({
    program: processor === undefined ? program : ["/usr/bin/taskset", "-c", processor, ...program],
    logger: createLogger({ level: "error", component: "test", write() {}, now: Date.now }),
    processesMax: 1,
    memoryBytesMax: 512 * MIB,
    limitBytes: 4096 * MIB,
    sqlSite: temporarySqlSite(),
    nodeBytes: () => 120 * MIB,
  });
  const unused = (): never => expect.unreachable();
  const tables = async () => ({ ok: true, value: [] }) as const;
  const run = (sql: string, timeMsMax = 100_000) =>
    pool.run({
      request: { kind: "sql", sql, params: [], form: "json" },
      host: { tables, schemas: unused, records: unused, send: unused },
      timeMsMax,
      signal: new AbortController().signal,
    });
  return { run, [Symbol.dispose]: () => pool.stop() };
}

const waited = (cause: RegExp, max: number) => ({
  error: {
    code: "limit_exceeded",
    message: expect.stringMatching(new RegExp(`^(?!.*narrow).*${cause.source}`)),
    fields: { limit: "time_ms", max },
  },
});

test.skipIf(!existsSync("/usr/bin/taskset") || !existsSync("/proc/self/schedstat"))(
  "a statement that has waited for the processor says so (needs taskset)",
  async () => {
    const status = readFileSync("/proc/self/status", "latin1");
    const processor = /^Cpus_allowed_list:\s+(\d+)/m.exec(status)?.[1] ?? "0";
    using pool = poolOn(processor);
    await pool.run("select 1");
    await using _rival = Bun.spawn(["taskset", "-c", processor, "sh", "-c", "while :; do :; done"]);

    expect(await pool.run(ENDLESS, 3000)).toMatchObject(waited(/for the processor/, 3000));
  },
  120_000,
);

test("a statement that has waited for another one says so", async () => {
  using pool = poolOn();
  await pool.run("select 1");
  void pool.run(ENDLESS);

  expect(await pool.run("select 1", 200)).toMatchObject(waited(/for a free query process/, 200));
}, 120_000);

test("neither work nor a wait for records counts as a wait for the processor", () => {
  const from = { atMs: 0, ranMs: 0, waitedMs: 0 };

  expect(waitedShare(from, { atMs: 1000, ranMs: 100, waitedMs: 900 })).toBe(0.9);
  expect(waitedShare(from, { atMs: 1000, ranMs: 10, waitedMs: 90 })).toBe(0.09);
  expect(waitedShare(from, { atMs: 1000, ranMs: 2000, waitedMs: 2000 })).toBe(0.5);
});
