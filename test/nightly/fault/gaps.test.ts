// A directory in which release 0.7.0 has deleted an intact file, after damage to its index. Every reader says so, the records
// after the gap stay readable, and a repair accepts the loss.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { Kafka, logLevel } from "kafkajs";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, kafkaPort } from "../../support/kafka.ts";
import { garble } from "../../support/process/data-directory.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics, produceBatch } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

const OLD = RELEASES.find(({ version }) => version === "0.7.0");
const RECORDS = 6000;

describe.skipIf(!OLD.isBuilt)("a gap", () => {
  const directory = temporaryDirectory();
  const at = (name) => join(directory.path, name);
  const copy = (name) => {
    cpSync(at("gap"), at(name), { recursive: true });
    return at(name);
  };
  const post = (url, path, body) => call(url, path, { method: "POST", body: JSON.stringify(body) });
  let gap = { offset: 0, end_offset: 0 };

  beforeAll(async () => {
    await using node = await startNode({
      dataDir: at("gap"),
      env: SMALL_SEGMENTS,
      program: OLD.program,
    });
    await createTopic(node.url, "orders", 1);
    for (let from = 0; from < RECORDS; from += 200)
      await produceBatch(
        node.url,
        { topic: "orders" },
        Array.from({ length: 200 }, (_, i) =>
          JSON.stringify({ n: from + i, pad: "x".repeat(1000) }),
        ),
      );
    const indexes = () =>
      readdirSync(at("gap"))
        .filter((name) => name.endsWith(".index"))
        .sort();
    await waitUntil("five files have an index", () => indexes().length >= 5);
    await Bun.sleep(1000);
    const [, index] = indexes();
    garble(join(at("gap"), index), 49, 1);
    await createTopic(node.url, "other", 1);
    await waitUntil("the file is deleted", () => !indexes().includes(index));
    await node.kill("SIGTERM");
    const { code, out } = await runCommand(["inspect", at("gap"), "--json"]);
    expect(code).toBe(3);
    [gap] = JSON.parse(out).missing;
    expect(gap).toMatchObject({ topic: "orders", partition: 0 });
  });
  afterAll(() => directory.clean());

  test("is an error for every reader, and a problem of the node", async () => {
    await using node = await startNode({
      dataDir: copy("read"),
      env: { ...SMALL_SEGMENTS, ...KAFKA_ENV },
    });
    const { url } = node;
    const expectGap = async (reply) => {
      expect(await reply.json()).toMatchObject({
        error: "records_damaged",
        message: expect.stringContaining("ayder repair"),
      });
      expect(reply.status).toBe(500);
    };

    expect(await node.line("records_missing")).toMatchObject({
      topic: "orders",
      offset: gap.offset,
      end_offset: gap.end_offset,
    });
    expect(await metrics(url, ["ayder_missing_records"])).toEqual([gap.end_offset - gap.offset]);
    await waitUntil("the problem shows", async () =>
      (await (await call(url, "/admin/problems")).text()).includes("records_missing"),
    );
    const refused = await call(url, `/broker/consume/orders/g/0?offset=${gap.offset + 1}`);
    expect((await refused.clone().json()).next_offset).toBe(gap.end_offset);
    await expectGap(refused);
    const after = await call(url, `/broker/consume/orders/g/0?offset=${gap.end_offset}&limit=5`);
    expect((await after.json()).count).toBe(5);
    await expectGap(
      await call(url, "/broker/sql", { method: "POST", body: "select count(*) from orders" }),
    );
    await expectGap(
      await post(url, "/broker/query", {
        source: { topic: "orders", limit: "all" },
        aggregate: { measures: [{ op: "count" }] },
      }),
    );
    expect(await (await call(url, `/broker/tail/orders/0?offset=${gap.offset}`)).text()).toContain(
      "records_damaged",
    );
    const exported = await runCommand(["export", url, "--topic", "orders", "--to", at("parquet")]);
    expect(exported.code).not.toBe(0);
    expect(exported.output).toContain("missing from the log");

    await call(url, "/broker/groups/orders/work", {
      method: "PUT",
      body: '{"mode":"queue","from":"earliest"}',
    });
    await expectGap(
      await waitUntil("a lease meets the gap", async () => {
        const reply = await post(url, "/broker/lease", {
          topic: "orders",
          group: "work",
          limit: 100,
        });
        return reply.status !== 200 && reply;
      }),
    );

    const logged = [];
    const logCreator =
      () =>
      ({ log }) =>
        logged.push(log.error);
    const kafka = new Kafka({
      brokers: [`127.0.0.1:${await kafkaPort(node)}`],
      logLevel: logLevel.DEBUG,
      logCreator,
    });
    const consumer = kafka.consumer({ groupId: "k" });
    let next = 0;
    await consumer.subscribe({ topic: "orders", fromBeginning: true });
    await consumer.run({
      eachBatch: async ({ batch }) => {
        next = Number(batch.lastOffset()) + 1;
      },
    });
    await waitUntil("a fetch fails", () => logged.some((error) => /Disk error/.test(error)));
    await consumer.disconnect();
    expect(next).toBe(gap.offset);
  });

  test("is named by a backup, which is complete, and by its verification and restore", async () => {
    const dataDir = copy("backed");
    const line = `Missing from topic orders, partition 0: offsets ${gap.offset} to ${gap.end_offset - 1}`;
    const expectNamed = async (words, code = 3) =>
      expect(await runCommand(words)).toMatchObject({
        code,
        output: expect.stringContaining(line),
      });

    await expectNamed(["inspect", dataDir]);
    await expectNamed(["export", "--data", dataDir]);
    await expectNamed(["backup", dataDir, at("stopped.backup")]);
    await expectNamed([
      "backup",
      dataDir,
      at("stopped-later.backup"),
      "--since",
      at("stopped.backup"),
    ]);
    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    await node.line("records_missing");
    await expectNamed(["backup", node.url, at("live.backup")]);
    await expectNamed(["backup", node.url, at("later.backup"), "--since", at("live.backup")]);
    await expectNamed(["verify", at("later.backup")]);
    await expectNamed(["restore", at("later.backup"), at("restored")], 0);
  });

  test("is passed by retention, of which a reader behind it is told", async () => {
    await using node = await startNode({ dataDir: copy("expired"), env: SMALL_SEGMENTS });
    await node.line("records_missing");

    expect((await post(node.url, "/broker/retention", { topic: "orders", ttl_ms: 1000 })).ok).toBe(
      true,
    );

    await waitUntil(
      "the gap is gone",
      async () => (await metrics(node.url, ["ayder_missing_records"]))[0] === 0,
    );
    const late = await call(node.url, `/broker/consume/orders/g/0?offset=${gap.offset + 1}`);
    expect(await late.json()).toMatchObject({ error: "offset_out_of_range" });
    expect(late.status).toBe(410);
  });

  test("becomes a hole by a repair, which readers pass", async () => {
    const dataDir = copy("repaired");
    expect((await runCommand(["repair", dataDir])).code).toBe(3);
    expect((await runCommand(["repair", dataDir, "--accept-loss"])).code).toBe(0);
    expect((await runCommand(["inspect", dataDir])).code).toBe(0);

    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    const reply = await call(node.url, "/broker/sql", {
      method: "POST",
      body: "select count(*) from orders",
    });
    expect((await reply.json()).rows).toEqual([[RECORDS - (gap.end_offset - gap.offset)]]);
    expect(await metrics(node.url, ["ayder_missing_records"])).toEqual([0]);
  });
});
