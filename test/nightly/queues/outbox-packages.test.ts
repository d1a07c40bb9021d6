// The outbox within each driver, ORM and framework that the manual names, with the real packages.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { buildClient } from "../../../packaging/client.ts";
import { Ayder } from "../../../src/client/mod.ts";
import { npmPackages, pythonPackages } from "../../support/clients/outbox-installs.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { python } from "../../support/packages.ts";
import { hasPostgres, type Postgres, startPostgres } from "../../support/postgres.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(120_000);
const ROOT = join(import.meta.dir, "../../..");
const PROGRAMS = join(ROOT, "test/support/clients");
const [npm = "", site = ""] = hasPostgres()
  ? await Promise.all([npmPackages(), pythonPackages()])
  : [];
const JAVASCRIPT = "pg postgres bun prisma drizzle knex kysely sequelize typeorm".split(" ");
const PYTHON =
  `psycopg psycopg2 django async-psycopg asyncpg sqlalchemy-session-psycopg2 sqlalchemy-connection-psycopg
  sqlalchemy-session-asyncpg sqlalchemy-connection-psycopg_async`.split(/\s+/);
const guide = await Bun.file(join(ROOT, "docs/integrations/outbox.md")).text();
const env = {
  ...process.env,
  PYTHONPATH: `${join(ROOT, "clients/python/src")}:${site}`,
  CHECKPOINT_DISABLE: "1",
  // Prisma would download the engine of its migrations, which no test runs.
  PRISMA_SCHEMA_ENGINE_BINARY: "/bin/false",
};

describe.if(hasPostgres())("the outbox", () => {
  const stack = new AsyncDisposableStack();
  let db: Postgres;
  let node: RunningNode;
  let cwd: string;
  let url: string;

  async function run(...command: string[]): Promise<string> {
    const child = Bun.spawn(command, { cwd, env, stderr: "pipe" });
    const [out, errors] = await Promise.all([child.stdout.text(), child.stderr.text()]);
    expect(await child.exited, out + errors).toBe(0);
    return out;
  }
  const createByManual = () =>
    db.sql.unsafe(`DROP TABLE IF EXISTS ayder_outbox; ${/CREATE TABLE[^`]*/.exec(guide)}`).simple();

  beforeAll(async () => {
    cwd = stack.adopt(temporaryDirectory(), ({ clean }) => clean()).path;
    db = stack.use(await startPostgres());
    node = stack.use(await startNode({ dataDir: join(cwd, "data") }));
    url = `postgresql://postgres@127.0.0.1:${db.port}/postgres`;
    if (npm === "") return;
    symlinkSync(join(npm, "node_modules"), join(cwd, "node_modules"));
    cpSync(join(PROGRAMS, "outbox-packages.mts"), join(cwd, "main.mts"));
    await buildClient(join(cwd, "client"));
    await Bun.write(join(cwd, "ayder.ts"), 'export * from "./client/node.js";');
    await Bun.write(
      join(cwd, "schema.prisma"),
      'generator client {\nprovider = "prisma-client"\noutput = "prisma"\n}\ndatasource db {\nprovider = "postgresql"\n}\n',
    );
    await run("node_modules/.bin/prisma", "generate");
  });
  afterAll(() => stack.disposeAsync());

  for (const [names, folder, ...program] of [
    [JAVASCRIPT, npm, process.execPath, "main.mts"],
    [PYTHON, site, python, join(PROGRAMS, "outbox_packages.py")],
  ] as const)
    for (const name of names)
      test.if(folder !== "")(
        `follows the commits, rollbacks and savepoints of ${name}`,
        async () => {
          await db.sql.unsafe("DROP TABLE IF EXISTS ayder_outbox");
          expect(await run(...program, name, node.url, url)).toBe("refused\nrefused\n");
          const rows: { value: string }[] = await db.sql.unsafe(
            "SELECT value FROM ayder_outbox ORDER BY id",
          );
          expect(rows.map(({ value }) => JSON.parse(value))).toEqual(
            ["first", "kept"].map((step) => ({ step, text: "$1 ? %s :a '" })),
          );
        },
      );

  test.if(npm !== "")("takes these transactions in strict TypeScript", async () => {
    const flags =
      "--strict --noEmit --skipLibCheck --allowImportingTsExtensions --module preserve --target esnext --types node";
    await run(join(ROOT, "node_modules/.bin/tsc"), ...flags.split(" "), "main.mts");
  });

  test.if(site !== "")(
    "runs the manual's FastAPI example, and Alembic keeps its table",
    async () => {
      await createByManual();
      await db.sql.unsafe("CREATE TABLE users (address text UNIQUE)");
      const program = `from ayder import AsyncAyder
ayder, url = AsyncAyder("${node.url}"), "${url}"
${/from contextlib[^`]*/.exec(guide)}
import time, sqlalchemy
from alembic import autogenerate, migration
from fastapi.testclient import TestClient
db = sqlalchemy.create_engine(url.replace("://", "+psycopg://")).connect()
with TestClient(app, raise_server_exceptions=False) as web:
    print([web.post("/users?address=ann").status_code for _ in range(2)])
    while db.scalar(text("SELECT count(*) FROM ayder_outbox")) or any(web.get("/health/outbox").json().values()):
        time.sleep(0.05)
context = migration.MigrationContext.configure(db, opts=dict(${/include_name=[^`]*/.exec(guide)}))
print([it.name for kind, it in autogenerate.compare_metadata(context, sqlalchemy.MetaData()) if kind == "remove_table"])`;
      expect(await run(python, "-c", program)).toBe("[200, 500]\n['users']\n");
      expect((await new Ayder({ nodes: [node.url] }).sql("SELECT key FROM jobs")).rows).toEqual([
        { key: "ann" },
      ]);
    },
  );

  for (const name of [...JAVASCRIPT.slice(0, 3), ...PYTHON.slice(0, 5)]) {
    const isPython = PYTHON.includes(name);
    test.if((isPython ? site : npm) !== "")(
      `${name}'s relay outlasts a restart of PostgreSQL within a round`,
      async () => {
        await createByManual();
        const has = async (from: string) =>
          (await db.sql.unsafe(`SELECT 1 FROM ${from}`)).length > 0;
        const write = () =>
          db.sql.unsafe(
            `INSERT INTO ayder_outbox (topic, headers, value) VALUES ('${name}', '{}', '')`,
          );
        await write();
        const program = isPython
          ? [python, join(PROGRAMS, "outbox.py")]
          : [process.execPath, join(PROGRAMS, "outbox.ts")];
        process.kill(node.pid, "SIGSTOP");
        await using relay = Bun.spawn([...program, "relay", name, node.url, `${db.port}`], {
          cwd,
          env,
        });
        try {
          await waitUntil(
            "the relay waits for the node",
            () =>
              has("pg_stat_activity WHERE state = 'idle in transaction' AND query LIKE '%sized%'"),
            20_000,
          );
          await db.restart();
        } finally {
          process.kill(node.pid, "SIGCONT");
        }
        await write();
        await waitUntil("no row is left", async () => !(await has("ayder_outbox")), 20_000);
        expect(
          (await new Ayder({ nodes: [node.url] }).sql(`SELECT key FROM "${name}"`)).rows,
        ).toHaveLength(2);
        relay.kill("SIGTERM");
        expect(await relay.exited).toBe(0);
      },
    );
  }
});
