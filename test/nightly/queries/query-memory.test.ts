// Query processes that share little memory.

import { expect, spyOn, test } from "bun:test";
import { createLogger } from "../../../src/base/lib/runtime/logger.ts";
import { type QueryHost, QueryProcesses } from "../../../src/query/runner/mod.ts";
import { QueryProcess } from "../../../src/query/runner/query-process.ts";
import { program, waitUntil } from "../../support/process/node.ts";
import { temporarySqlSite } from "../../support/process/sql-site.ts";

const MIB = 1 << 20;
/** This process is the node, but its real memory changes whenever it collects the garbage of earlier test files. */
const NODE_BYTES = 100 * MIB;

/** A pool in which the node leaves `mib` of memory. */
function poolWith(mib: number) {
  const pool = new QueryProcesses({
    program,
    logger: createLogger({
      level: "error",
      component: "test",
      write: () => undefined,
      now: Date.now,
    }),
    processesMax: 4,
    memoryBytesMax: 4096 * MIB,
    limitBytes: NODE_BYTES + mib * MIB,
    sqlSite: temporarySqlSite(),
    nodeBytes: () => NODE_BYTES,
  });
  // Queries and joins take what they need. Without DuckDB's own limit a statement does too, and needs no records for it.
  const { ask } = QueryProcess.prototype;
  const unlimited = spyOn(QueryProcess.prototype, "ask").mockImplementation(function (
    one,
    ...rest
  ) {
    const engine = "engine" in one && { engine: { ...one.engine, memoryBytesMax: 4096 * MIB } };
    return ask.call(this, { ...one, ...engine }, ...rest);
  });
  const stop = (): void => {
    pool.stop();
    unlimited.mockRestore();
  };
  /** Fills so many megabytes with one chunk of 2,000 rows, and holds them until `send` resolves. */
  const fill = (
    megabytes: number,
    send: QueryHost["send"] = () => Promise.resolve(true),
    signal = new AbortController().signal,
  ) =>
    pool.run({
      request: {
        kind: "sql",
        sql: `select right(text, 1000) from (select repeat((n % 10)::text, ${500 * megabytes}) as text from range(2000) r(n))`,
        params: [],
        form: "lines",
      },
      host: {
        tables: () => Promise.reject(new Error("No tables")),
        records: () => undefined,
        send,
      },
      timeMsMax: 280_000,
      signal,
    });
  return { pool, fill, [Symbol.dispose]: stop };
}

test("a killed process counts until it has given its memory back", async () => {
  using shared = poolWith(450);
  const spawn = Bun.spawn;
  let letDie = (): void => undefined;
  // As a process of low priority on a busy machine, which gets no turn to exit.
  using _slowToDie = spyOn(Bun, "spawn").mockImplementationOnce((...args) => {
    const child = spawn(...args);
    letDie = () => void process.kill(child.pid, "SIGKILL");
    child.kill = () => void process.kill(child.pid, "SIGSTOP");
    return child;
  });
  const [holds, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>()];
  const client = new AbortController();
  const hold = () => {
    holds.resolve();
    return mayEnd.promise;
  };
  const killed = shared.fill(120, hold, client.signal);
  await holds.promise;
  client.abort();
  mayEnd.resolve(false);
  await killed;

  const beside = await shared.fill(280);
  const lingeringBytes = shared.pool.lingeringBytes;
  letDie();

  expect(beside).toMatchObject({ error: { code: "overloaded" } });
  expect(lingeringBytes).toBeGreaterThan(120 * MIB);
  await waitUntil("it has ended", () => shared.pool.lingeringBytes === 0);
  expect((await shared.fill(280)).ok).toBe(true);
});

test("a query that does not fit beside an older one fails as overloaded, and fits afterwards", async () => {
  using shared = poolWith(450);
  const [holds, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>()];
  const older = shared.fill(120, () => {
    holds.resolve();
    return mayEnd.promise;
  });
  await holds.promise;

  expect(await shared.fill(280)).toMatchObject({ error: { code: "overloaded" } });

  expect(await shared.fill(1)).toMatchObject({ ok: true });
  mayEnd.resolve(true);
  expect(await older).toMatchObject({ ok: true });
  expect(await shared.fill(280)).toMatchObject({ ok: true });
  expect(shared.pool.counts.interrupted).toMatchObject({ memory_shared: 1, memory_bytes: 0 });
}, 300_000);

test("a query that does not fit alone exceeds a limit", async () => {
  using shared = poolWith(300);

  expect(await shared.fill(2000)).toMatchObject({ error: { code: "limit_exceeded" } });
}, 300_000);

test("an idle process gives way before a request takes its memory", async () => {
  using shared = poolWith(100);
  const { pool } = shared;
  const beside = (mib: number): number => {
    pool.promisedBytes = () => mib * MIB;
    pool.giveWay();
    return pool.counts.processes;
  };
  expect(await shared.fill(1)).toMatchObject({ ok: true });

  expect([beside(10), beside(90)]).toEqual([1, 0]);
});
