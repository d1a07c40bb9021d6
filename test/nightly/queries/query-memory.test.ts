// Query processes that share little memory, and SQL tables of more than 1 GiB.

import { expect, spyOn, test } from "bun:test";
import { createLogger } from "../../../src/base/lib/logger.ts";
import { putRecord, RecordCursor, recordSize } from "../../../src/base/model/record.ts";
import { DatabaseImage } from "../../../src/query/runner/child/database-image.ts";
import { openDatabase } from "../../../src/query/runner/child/sql-statement.ts";
import { type QueryHost, QueryProcesses } from "../../../src/query/runner/mod.ts";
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
  /** Sorts so many megabytes, and holds them until `send` resolves. */
  const sort = (
    megabytes: number,
    send: QueryHost["send"] = () => Promise.resolve(true),
    signal = new AbortController().signal,
  ) =>
    pool.run({
      request: {
        kind: "sql",
        sql: `with recursive r(n) as (select 1 union all select n + 1 from r where n < ${megabytes}) select hex(substr(b, 1, 20000)) from (select randomblob(1000000) as b from r order by b limit -1)`,
        params: [],
        form: "lines",
        tableBytesMax: MIB,
      },
      host: {
        tables: () => Promise.reject(new Error("No tables")),
        records: () => undefined,
        send,
      },
      timeMsMax: 280_000,
      signal,
    });
  return { pool, sort, [Symbol.dispose]: () => pool.stop() };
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
  const killed = shared.sort(120, hold, client.signal);
  await holds.promise;
  client.abort();
  mayEnd.resolve(false);
  await killed;

  const beside = await shared.sort(280);
  const lingeringBytes = shared.pool.lingeringBytes;
  letDie();

  expect(beside).toMatchObject({ error: { code: "overloaded" } });
  expect(lingeringBytes).toBeGreaterThan(120 * MIB);
  await waitUntil("it has ended", () => shared.pool.lingeringBytes === 0);
  expect((await shared.sort(280)).ok).toBe(true);
});

test("a query that does not fit beside an older one fails as overloaded, and fits afterwards", async () => {
  using shared = poolWith(450);
  const [holds, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>()];
  const older = shared.sort(120, () => {
    holds.resolve();
    return mayEnd.promise;
  });
  await holds.promise;

  expect(await shared.sort(280)).toMatchObject({ error: { code: "overloaded" } });

  expect(await shared.sort(1)).toMatchObject({ ok: true });
  mayEnd.resolve(true);
  expect(await older).toMatchObject({ ok: true });
  expect(await shared.sort(280)).toMatchObject({ ok: true });
  expect(shared.pool.counts.interrupted).toMatchObject({ memory_shared: 1, memory_bytes: 0 });
}, 300_000);

test("a query that does not fit alone exceeds a limit", async () => {
  using shared = poolWith(300);

  expect(await shared.sort(2000)).toMatchObject({ error: { code: "limit_exceeded" } });
}, 300_000);

test("an idle process gives way before a request takes its memory", async () => {
  using shared = poolWith(100);
  const { pool } = shared;
  const beside = (mib: number): number => {
    pool.promisedBytes = () => mib * MIB;
    pool.giveWay();
    return pool.counts.processes;
  };
  expect(await shared.sort(1)).toMatchObject({ ok: true });

  expect([beside(10), beside(90)]).toEqual([1, 0]);
});

test("tables of more than 1 GiB leave out SQLite's lock-byte page", () => {
  const value = new Uint8Array(1_000_000).fill(97);
  const bytes = new Uint8Array(recordSize(-1, -1, value.length));
  putRecord(bytes, 0, undefined, undefined, value, 0, value.length);
  const cursor = new RecordCursor().reset(bytes, 0, bytes.length);
  cursor.next();
  const image = new DatabaseImage(1_100_000_000);
  image.beginTable();
  for (let offset = 0; offset < 1080; offset++)
    image.addRow(0, offset, 0, cursor, { bytes: value, start: 0, end: value.length }, undefined);
  image.endTable("t");

  using database = openDatabase(image.finish());

  const read = database.prepare("select count(*), sum(length(value)) from t").all();
  expect(read as unknown).toEqual([[1080n, 1_080_000_000n]]);
}, 300_000);
