// Debezium copies the changes of a PostgreSQL table to three nodes, with the settings and the query of `docs/integrations/engines.md`.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { blockOf, propertiesOf } from "../../../kafka/java/engines-page.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import { hasJava, jarsOf, startJava } from "../../../support/java.ts";
import { hasPostgres, startPostgres } from "../../../support/postgres.ts";
import { kafkaCluster } from "../../../support/process/kafka-cluster.ts";
import { freePorts } from "../../../support/process/network.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { FIXTURE, QUESTIONS, ROWS, TABLE } from "../../../support/streams/debezium.ts";
import { registered, wireOf } from "../../../support/streams/registry.ts";

setDefaultTimeout(900_000);
const WAIT_MS = 300_000;
const TOPIC = '"shop.public.items"';
const insert = (from: number, to: number) =>
  `insert into items select id, 'item', id * 0.37 - 20 from generate_series(${from}, ${to}) id`;

/** Starts a cluster, PostgreSQL, and a worker without connectors. */
async function startWorker() {
  await using stack = new AsyncDisposableStack();
  const { path, clean } = temporaryDirectory();
  stack.defer(clean);
  const [cluster, addresses] = await kafkaCluster();
  stack.use(cluster);
  for (const node of cluster.nodes) node.start();
  await cluster.ready();
  const { port, sql } = stack.use(await startPostgres());

  const url = `http://127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
  const own = [
    `bootstrap.servers=${addresses}`,
    `listeners=${url}`,
    "plugin.discovery=service_load",
  ];
  await Bun.write(join(path, "worker.properties"), blockOf("properties connect") + own.join("\n"));
  const main = "org.apache.kafka.connect.cli.ConnectDistributed";
  const worker = stack.use(startJava(await jarsOf("debezium"), path, main, "worker.properties"));
  const until = (what: string, isDone: () => Promise<boolean>) =>
    waitUntil(
      what,
      async () => {
        if (!worker.isAlive()) throw new Error("The worker has ended");
        await Bun.sleep(500);
        return isDone().catch(() => false);
      },
      WAIT_MS,
    ).catch((cause: unknown) => Promise.reject(new Error(worker.output().slice(-4000), { cause })));
  const connect = (name: string, settings: Record<string, string>) => {
    const body = JSON.stringify({
      ...settings,
      "database.hostname": "127.0.0.1",
      "database.port": port,
    });
    const request = { method: "PUT", body, headers: { "content-type": "application/json" } };
    return until(
      "the connector exists",
      async () => (await fetch(`${url}/connectors/${name}/config`, request)).ok,
    );
  };
  const post = async (path: string, body: object) => {
    const reply = await (await cluster.leader()).ask(path, {
      method: "POST",
      body: JSON.stringify(body),
    });
    if (!reply.ok) throw new Error(await reply.text());
    return (await reply.json()) as { rows: unknown[][] };
  };
  return Object.assign(stack.move(), { cluster, sql, until, connect, post });
}

/** Starts a table of 200 rows, and a connector with `settings`. Resolves when those rows are copied. */
async function startScene(settings: Record<string, string>) {
  await using stack = new AsyncDisposableStack();
  const { cluster, sql, until, connect, post } = stack.use(await startWorker());
  await sql`create table items (id int primary key, name text, price numeric(10, 2))`;
  await sql.unsafe(insert(1, 200));
  await connect("shop", settings);
  const query = async (text: string) => (await post("/broker/sql", { sql: text })).rows;
  const untilCopied = (id: number) =>
    until(
      `row ${id} is copied`,
      async () =>
        (await query(`select 1 from ${TOPIC} where value->>'$.after.id' = ${id}`)).length > 0,
    );
  /** The table's number of rows and sum of prices, as PostgreSQL computes them. */
  const totals = async (): Promise<number[]> =>
    (await sql`select count(*), sum(price) from items`.values())[0].map(Number);
  await untilCopied(200);
  return Object.assign(stack.move(), { cluster, sql, query, untilCopied, totals });
}

/** Takes the schemas of Apicurio's converter, and writes them to `_schemas` as a registry would. */
function startRegistry(post: (path: string, body: object) => Promise<unknown>) {
  const schemas: string[] = [];
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      if (request.method !== "POST") return Response.json([]);
      const sent = await request.text();
      const schema: string = JSON.parse(sent).content ?? sent;
      if (!schemas.includes(schema)) schemas.push(schema);
      const id = schemas.indexOf(schema) + 1;
      const subject = request.headers.get("x-registry-artifactid");
      const record = wireOf(registered(subject, id, id, schema));
      await post("/broker/txn", { produce: [{ topic: "_schemas", partition: 0, ...record }] });
      return Response.json({
        id: subject,
        version: `${id}`,
        type: "AVRO",
        globalId: id,
        contentId: id,
      });
    },
  });
  const settings = {
    "value.converter": "io.apicurio.registry.utils.converter.AvroConverter",
    "value.converter.apicurio.registry.url": `${server.url}apis/registry/v2`,
    "value.converter.apicurio.registry.auto-register": "true",
    "value.converter.apicurio.registry.serializer.dereference-schema": "true",
    "value.converter.apicurio.registry.headers.enabled": "false",
    "value.converter.apicurio.registry.as-confluent": "true",
  };
  return { schemas, settings, [Symbol.asyncDispose]: () => server.stop(true) };
}

describe.if(hasJava() && hasPostgres())("Debezium", () => {
  test("each change is there once across a kill of the leader, and the query agrees with PostgreSQL", async () => {
    await using scene = await startScene({
      ...propertiesOf("debezium"),
      ...propertiesOf("large-rows"),
    });
    const { cluster, sql, query } = scene;
    await sql`update items set price = price + 0.01 where id <= 50`;
    await sql`delete from items where id between 41 and 70`;
    await sql`insert into items values (201, repeat('x', 3000000), 99999.99)`;
    await scene.untilCopied(201);
    await sql.unsafe(insert(202, 3000));
    await (await cluster.leader()).kill();
    await sql.unsafe(insert(3001, 4000));
    await scene.untilCopied(4000);

    expect(
      await query(
        `select value->>'op', count(*), count(distinct key) from ${TOPIC} group by 1 order by 1`,
      ),
    ).toEqual([
      ["c", 3800, 3800],
      ["d", 30, 30],
      ["r", 200, 200],
      ["u", 50, 50],
      [null, 30, 30],
    ]);
    expect(await query(blockOf("sql debezium"))).toEqual([await scene.totals()]);
    expect(await query(`select max(length(value->>'$.after.name')) from ${TOPIC}`)).toEqual([
      [3_000_000],
    ]);
  });

  test("without decimal.handling.mode, prices are base64 and their sum is refused", async () => {
    const { "decimal.handling.mode": _, ...settings } = propertiesOf("debezium");
    await using scene = await startScene(settings);

    // Row 100 costs 17.00, and 1700 is 0x06a4.
    const price = `select value->>'$.after.price' from ${TOPIC} where value->>'$.after.id' = 100`;
    expect(await scene.query(price)).toEqual([[Buffer.from([0x06, 0xa4]).toString("base64")]]);
    await expect(scene.query(blockOf("sql debezium"))).rejects.toThrow("Could not convert");
  });

  test("sums, minimums and maximums of numerics, times, intervals and arrays equal PostgreSQL's", async () => {
    await using worker = await startWorker();
    const { sql, until, connect, post } = worker;
    await post("/broker/topics", { name: "_schemas", partitions: 1 });
    await using registry = startRegistry(post);
    await sql.unsafe(TABLE);
    await sql.unsafe(ROWS[0] ?? "");
    const { "decimal.handling.mode": _, ...settings } = propertiesOf("debezium");
    await connect("avro", { ...settings, ...registry.settings });
    const plain = (text: string) => post("/broker/sql", { sql: text });
    const untilRows = (count: number) =>
      until(
        `${count} rows are copied`,
        async () => (await plain('select 1 from "shop.public.kinds"')).rows.length === count,
      );
    await untilRows(2);
    await sql.unsafe(ROWS[1] ?? "");
    await untilRows(4);

    const answers: Record<string, unknown> = {};
    for (const { column, postgres } of QUESTIONS)
      answers[column] = [...(await sql.unsafe(postgres).values())[0]];
    if (process.env["RECORD"] === "1") {
      const records = (await plain('select value from "shop.public.kinds"')).rows.flat();
      const fixture = { schemas: registry.schemas, records, answers };
      await Bun.write(FIXTURE, `${JSON.stringify(fixture, null, 2)}\n`);
    }
    const decoded = (text: string) =>
      post("/broker/sql", { sql: text, decode: { type: "registry" } });
    const found: Record<string, unknown> = {};
    for (const { column, ayder } of QUESTIONS) found[column] = (await decoded(ayder)).rows[0];
    expect(found).toEqual(answers);
  });
});
