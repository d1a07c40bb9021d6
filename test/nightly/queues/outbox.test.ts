// The outbox of both clients against PostgreSQL, with each driver.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import pg from "pg";
import { Ayder, type OpenTelemetryApi } from "../../../src/client/mod.ts";
import { hasPython } from "../../support/clients/outbox-installs.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { python } from "../../support/packages.ts";
import { hasPostgres, type Postgres, startPostgres } from "../../support/postgres.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(120_000);
const ROOT = join(import.meta.dir, "../../..");
const ROWS = 600;
const JAVASCRIPT = ["pg", "bun"];
const PYTHON = hasPython ? ["psycopg", "psycopg2", "django", "async-psycopg", "asyncpg"] : [];
const HEADERS = { task: 'é\0"%s' };

describe.if(hasPostgres())("the outbox", () => {
  const stack = new AsyncDisposableStack();
  let db: Postgres;
  let node: RunningNode;
  let ayder: Ayder;
  let url: string;

  beforeAll(async () => {
    const { path, clean } = temporaryDirectory();
    stack.defer(clean);
    db = stack.use(await startPostgres());
    node = stack.use(await startNode({ dataDir: path }));
    ayder = new Ayder({ nodes: [node.url] });
    url = `postgres://postgres@127.0.0.1:${db.port}/postgres`;
    await ayder.outbox.create(db.sql);
  });
  afterAll(() => stack.disposeAsync());

  const env = { ...process.env, PYTHONPATH: join(ROOT, "clients/python/src") };
  const count = async (from: string) =>
    Number((await db.sql.unsafe(`SELECT count(*) FROM ${from}`))[0].count);
  const emptied = () => waitUntil("no row is left", async () => !(await count("ayder_outbox")));
  const insert = (rows: string) =>
    db.sql.unsafe(`INSERT INTO ayder_outbox (topic, key, headers, value) ${rows}`);
  const recordsOf = async (topic: string) =>
    (await ayder.sql(`SELECT key, value FROM "${topic}" ORDER BY "partition", "offset"`)).rows;

  /** Disposing kills the program with SIGKILL. */
  function start(action: string, driver: string) {
    const program = JAVASCRIPT.includes(driver)
      ? [process.execPath, join(ROOT, "test/support/clients/outbox.ts")]
      : [python, join(ROOT, "test/support/clients/outbox.py")];
    const child = Bun.spawn([...program, action, driver, node.url, `${db.port}`], { env });
    let printed = "";
    void (async () => {
      for await (const bytes of child.stdout) printed += Buffer.from(bytes);
    })();
    return {
      child,
      printed: () => printed,
      async [Symbol.asyncDispose]() {
        child.kill("SIGKILL");
        await child.exited;
      },
    };
  }

  async function write(driver: string): Promise<void> {
    if (PYTHON.includes(driver)) return expect(await start("write", driver).child.exited).toBe(0);
    const client = driver === "pg" ? new pg.Client(url) : undefined;
    await client?.connect();
    const [to, { outbox }] = [client ?? db.sql, ayder];
    const run = (text: string) => client?.query(text) ?? db.sql.unsafe(text);
    await run("BEGIN");
    await outbox.produce(to, driver, "undone");
    await run("ROLLBACK");
    await run("BEGIN");
    for (const [value, options] of [
      [Uint8Array.of(255), {}],
      ["\0", {}],
      ["x", { partition: 1 }],
      ["x", { delayMs: Infinity }],
      ["x", { headers: { n: 1 } }],
    ] as [string, object][])
      expect(await outbox.produce(to, driver, value, options).catch((e) => e)).toBeInstanceOf(
        TypeError,
      );
    await outbox.produce(to, driver, { n: 1 }, { key: "k", headers: HEADERS, delayMs: 60_000 });
    await outbox.produce(to, driver, "plain");
    await run("COMMIT");
    await client?.end();
  }

  const DRIVERS = [...JAVASCRIPT, ...PYTHON];

  test.each(DRIVERS)("%s writes a record exactly if its transaction commits", async (driver) => {
    await ayder.topics.create(driver, { partitions: 1 });
    const beganMs = Date.now();
    await write(driver);
    const wroteMs = Date.now();
    expect(await count("ayder_outbox")).toBe(2);
    await using _ = start("relay", JAVASCRIPT.includes(driver) ? (PYTHON[0] ?? "pg") : "pg");
    await emptied();
    expect(await recordsOf(driver)).toHaveLength(2);
    const records = ayder.tail(driver, { from: "earliest" });
    const [first, second] = [(await records.next()).value, (await records.next()).value];
    await records.return();
    expect([first?.key, first?.text(), second?.text()]).toEqual(["k", '{"n":1}', "plain"]);
    const { "not-before-ms": dueMs, ...headers } = first?.headers ?? {};
    expect([headers, second?.headers]).toEqual([HEADERS, {}]);
    expect(Number(dueMs) - 60_000).toBeWithin(beganMs, wroteMs + 2);
  });

  test.each(DRIVERS)("each row is stored once, although %s's relay is killed", async (driver) => {
    const topic = `killed-${driver}`;
    await ayder.topics.create(topic, { partitions: 4 });
    await insert(`SELECT '${topic}', 'k' || n % 5, '{}', n FROM generate_series(0, ${ROWS - 1}) n`);
    // The relay can read but not delete, so it dies when its records are stored and their rows are still there.
    await db.sql.unsafe("BEGIN; LOCK ayder_outbox IN SHARE MODE").simple();
    {
      await using _ = start("relay", driver);
      await waitUntil(
        "the relay deletes",
        async () => (await count("pg_locks WHERE NOT granted")) > 0,
      );
    }
    await db.sql.unsafe("COMMIT");
    expect([await count("ayder_outbox"), (await recordsOf(topic)).length]).toEqual([ROWS, 500]);
    await using _one = start("relay", "pg");
    await using _other = start("relay", PYTHON[0] ?? "bun");
    await emptied();
    const rows = await recordsOf(topic);
    const numbers = (of: typeof rows) => of.map(({ value }) => Number(value));
    const sorted = (values: number[]) => values.toSorted((a, b) => a - b);
    expect(sorted(numbers(rows))).toEqual(Array.from({ length: ROWS }, (_, n) => n));
    for (const own of Map.groupBy(rows, (row) => row["key"]).values())
      expect(numbers(own)).toEqual(sorted(numbers(own)));
  });

  test.each(DRIVERS)("%s's relay outlasts refused rows and a lost connection", async (driver) => {
    const [held, free] = [`held-${driver}`, `free-${driver}`];
    for (const topic of [held, free]) await ayder.topics.create(topic, { partitions: 1 });
    await insert(
      `VALUES ('${held}', 'k', 'no JSON', ''), ('..', null, '{}', ''), ('${"n".repeat(300)}', null, '{}', '')`,
    );
    await insert(`SELECT '${held}', 'k', '{}', n FROM generate_series(1, ${ROWS}) n`);
    await insert(`VALUES ('${free}', null, '{}', 'before')`);
    await using relay = start("relay", driver);
    const isMoved = async () => !(await count(`ayder_outbox WHERE topic = '${free}'`));
    await waitUntil("the other topic goes on", isMoved);
    await waitUntil(
      "three rows are reported",
      () => relay.printed().split("of ayder_outbox").length > 3,
    );
    await db.sql.unsafe(
      "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()",
    );
    await insert(`VALUES ('${free}', null, '{}', 'after')`);
    await waitUntil("the relay connects again", isMoved);
    expect([await count("ayder_outbox"), await recordsOf(held)]).toEqual([ROWS + 3, []]);
    await db.sql.unsafe("DELETE FROM ayder_outbox WHERE value = ''");
    // The key is held for a second, so only one driver of each language waits for it.
    if (driver.endsWith("pg")) await emptied();
    relay.child.kill("SIGTERM");
    expect(await relay.child.exited).toBe(0);
    await db.sql.unsafe("DELETE FROM ayder_outbox");
  });

  const LANGUAGES = ["pg", ...PYTHON.slice(0, 1)];
  const leaves = (rows: number) =>
    waitUntil(`${rows} rows are left`, async () => (await count("ayder_outbox")) === rows, 20_000);

  test.each(LANGUAGES)(
    "a refused row holds back only its key in two relays of %s",
    async (driver) => {
      const topic = `keys-${driver}`;
      await ayder.topics.create(topic, { partitions: 1, settings: { "max.message.bytes": "100" } });
      await ayder.topics.create("memory", { mode: "rocket" });
      const add = (key: string, sizes: string) =>
        insert(`SELECT '${topic}', ${key}, '{}', repeat('x', n) FROM unnest(${sizes}) n`);
      await add("'a'", "ARRAY[5, 99, 7, 100, 200, 1]");
      await add("null", "array_fill(101, ARRAY[1200]) || 2");
      await add("'b'", "ARRAY[3, 17000000, 4]");
      await insert("VALUES ('memory', null, '{}', '')");
      const wroteMs = Date.now();
      await using one = start("relay", driver);
      await using other = start("relay", driver);
      await leaves(1206);
      for (const { child, printed } of [one, other]) {
        await waitUntil(
          "it has met every row",
          () => printed().includes("the topic memory"),
          20_000,
        );
        const ageMs = Date.now() - wroteMs;
        child.kill("SIGHUP");
        const [, refused, age] = await waitUntil(
          "it answers",
          () => /health (\d+) (\S+)\n/.exec(printed()) ?? undefined,
        );
        expect(refused).toBe("1202");
        expect(Number(age) * 1000).toBeWithin(ageMs - 100, ageMs + 60_000);
      }
      const sizes = async () =>
        (await recordsOf(topic))
          .filter(({ key }) => key === "a")
          .map(({ value }) => `${value}`.length);
      expect(await sizes()).toEqual([5, 99, 7]);
      await db.sql.unsafe(
        "UPDATE ayder_outbox SET value = 'mended' WHERE length(value) IN (100, 17000000)",
      );
      await leaves(1203);
      await ayder.topics.delete(topic);
      await leaves(1);
      expect(await sizes()).toEqual([200, 1]);
      await db.sql.unsafe("DELETE FROM ayder_outbox");
    },
  );

  test.each(LANGUAGES)("%s's relay waits for its table, not for another schema", async (driver) => {
    await db.sql
      .unsafe(`CREATE SCHEMA of_${driver}; SET search_path = of_${driver}, public`)
      .simple();
    await ayder.outbox.create(db.sql);
    const call = (verb: string) =>
      db.sql.unsafe(
        `SELECT pg_advisory_${verb}(hashtext('ayder_outbox'), 'ayder_outbox'::regclass::oid::int)`,
      );
    await call("lock");
    await db.sql.unsafe("RESET search_path");
    await using _ = start("relay", driver);
    for (let round = 0; round < 2; round++) {
      await call("lock");
      await insert("VALUES ('locks', null, '{}', '')");
      await Bun.sleep(300);
      expect(await count("ayder_outbox")).toBe(1);
      await call("unlock");
      await leaves(0);
    }
    await db.sql.unsafe("SELECT pg_advisory_unlock_all()");
  });

  test("create needs no lock and no right if the table exists", async () => {
    await db.sql.unsafe("BEGIN; CREATE ROLE web; SET LOCAL ROLE web").simple();
    await ayder.outbox.create(db.sql);
    expect(await count("pg_locks WHERE locktype = 'advisory'")).toBe(0);
    await db.sql.unsafe("ROLLBACK");
  });

  test("a row has the trace of its send", async () => {
    const ids = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceFlags: 1 };
    const span = { spanContext: () => ids, end: () => undefined };
    const trace = {
      context: { active: () => undefined },
      trace: { getTracer: () => ({ startSpan: () => span }) },
    } as unknown as OpenTelemetryApi;
    await new Ayder({ nodes: [node.url], trace }).outbox.produce(db.sql, "traced", "x");
    const written = () => db.sql.unsafe("DELETE FROM ayder_outbox RETURNING headers");
    expect((await written())[0].headers).toBe(
      `{"traceparent":"00-${ids.traceId}-${ids.spanId}-01"}`,
    );
    if (!hasPython) return;
    const program = `import ayder, psycopg
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
trace.set_tracer_provider(TracerProvider())
with psycopg.connect("${url}") as db:
    ayder.Ayder("${node.url}", trace=True).outbox.produce(db, "traced", "x")`;
    expect(await Bun.spawn([python, "-c", program], { env }).exited).toBe(0);
    expect((await written())[0].headers).toMatch(/^\{"traceparent":"00-\w{32}-\w{16}-\w\w"\}$/);
  });

  test("the manual's examples send their jobs", async () => {
    const page = await Bun.file(join(ROOT, "docs/integrations/outbox.md")).text();
    const section = page.slice(page.indexOf("## Enqueue in a PostgreSQL"));
    const block = (kind: string) => section.split(`\`\`\`${kind}\n`)[1]?.split("```")[0];
    await db.sql.unsafe("CREATE TABLE orders (id int, state text)");
    const programs = [
      [
        process.execPath,
        "-e",
        `${block("js")}`
          .replace("ayder/client", "./src/client/mod.ts")
          .replace("http://localhost:1109", node.url)
          .replace("process.env.DATABASE_URL", JSON.stringify(url)),
      ],
      [
        python,
        "-c",
        `import psycopg; from ayder import Ayder
ayder, url = Ayder("${node.url}"), "${url}"\n${block("python")}`,
      ],
    ].slice(0, hasPython ? 2 : 1);
    await ayder.topics.create("jobs", { partitions: 1 });
    for (const [at, program] of programs.entries()) {
      const child = Bun.spawn(program, { env, cwd: ROOT });
      try {
        await waitUntil("the job is stored", async () => (await recordsOf("jobs")).length > at);
        await emptied();
      } finally {
        child.kill("SIGKILL");
        await child.exited;
      }
    }
    expect(await recordsOf("jobs")).toMatchObject(programs.map(() => ({ key: "order-17" })));
  });
});
