// The manual's outbox: its table and its relay, against PostgreSQL.

import { expect, test } from "bun:test";
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { buildClient } from "../../../packaging/client.ts";
import { Ayder } from "../../../src/client/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hasPostgres, startPostgres } from "../../support/postgres.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";

const ROOT = join(import.meta.dir, "../../..");
const ROUNDS = 4;
const ROWS = 600;

async function installedRelay() {
  const app = testDirectory();
  await buildClient(join(app, "node_modules/ayder/dist/client"));
  cpSync(join(ROOT, "package.json"), join(app, "node_modules/ayder/package.json"));
  symlinkSync(join(ROOT, "node_modules/pg"), join(app, "node_modules/pg"));
  cpSync(join(ROOT, "docs/examples/outbox.mjs"), join(app, "outbox.mjs"));
  return join(app, "outbox.mjs");
}

test.if(hasTools("node") && hasPostgres())(
  "each committed row of the outbox becomes one job, although the relay is killed",
  async () => {
    await using db = await startPostgres();
    await using node = await startNode({ dataDir: testDirectory() });
    const page = await Bun.file(join(ROOT, "docs/concepts/queues.md")).text();
    await db.sql.unsafe(/CREATE TABLE outbox.*?;/s.exec(page)?.[0] ?? "");
    const ayder = new Ayder({ nodes: [node.url] });
    await ayder.topics.create("jobs", { partitions: 4 });
    const file = await installedRelay();
    const env = { PATH: process.env["PATH"], AYDER_NODES: node.url };
    const database = { PGHOST: "127.0.0.1", PGPORT: `${db.port}`, PGUSER: "postgres" };
    const relay = () => {
      const child = Bun.spawn(["node", file], { env: { ...env, ...database }, stderr: "inherit" });
      return {
        async [Symbol.asyncDispose]() {
          child.kill("SIGKILL");
          await child.exited;
        },
      };
    };
    const count = async (from: string) =>
      Number((await db.sql.unsafe(`SELECT count(*) FROM ${from}`))[0].count);
    const enqueue = (first: number) =>
      `INSERT INTO outbox (topic, key, value) SELECT 'jobs', CASE WHEN n % 2 = 0 THEN 'k' || n % 5 END, n
       FROM generate_series(${first}, ${first + ROWS - 1}) n`;

    for (let round = 0; round < ROUNDS; round++) {
      await db.sql.unsafe(`BEGIN; ${enqueue(-ROWS)}; ROLLBACK`).simple();
      await db.sql.unsafe(enqueue(round * ROWS));
      // The relay can read but not delete, so it dies when its jobs are stored and their rows are still there.
      await db.sql.unsafe("BEGIN; LOCK outbox IN SHARE MODE").simple();
      {
        await using _ = relay();
        await waitUntil(
          "the relay deletes",
          async () => (await count("pg_locks WHERE NOT granted AND locktype = 'relation'")) > 0,
        );
      }
      await db.sql
        .unsafe("SELECT pg_terminate_backend(pid, 10000) FROM pg_locks WHERE NOT granted; COMMIT")
        .simple();
      const before = await count("outbox");
      expect(before).toBeGreaterThanOrEqual(ROWS);
      await using _one = relay();
      await using _other = relay();
      await waitUntil("a relay goes on", async () => (await count("outbox")) < before);
    }
    await using _ = relay();
    await waitUntil("the outbox is empty", async () => (await count("outbox")) === 0);

    const { rows } = await ayder.sql('SELECT key, value FROM jobs ORDER BY "partition", "offset"');
    const numbers = (of: typeof rows) => of.map(({ value }) => Number(value));
    const sorted = (values: number[]) => values.toSorted((a, b) => a - b);
    expect(sorted(numbers(rows))).toEqual(Array.from({ length: ROUNDS * ROWS }, (_, n) => n));
    for (const [key, own] of Map.groupBy(rows, (row) => row["key"]))
      if (key !== null) expect(numbers(own)).toEqual(sorted(numbers(own)));
  },
  300_000,
);
