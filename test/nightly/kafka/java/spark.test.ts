// Spark reads a topic and its Parquet files, with the options and commands of `docs/integrations/engines.md`.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { DELETE_RECORDS } from "../../../../src/server/kafka/admin/records.ts";
import { blockOf, propertiesOf } from "../../../kafka/java/engines-page.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import {
  hasJava,
  type JavaProcess,
  jarsOf,
  startJava,
  startProgram,
} from "../../../support/java.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../../support/kafka.ts";
import { transactor } from "../../../support/kafka-transactor.ts";
import { kafkaCluster } from "../../../support/process/kafka-cluster.ts";
import { program, startNode, waitUntil } from "../../../support/process/node.ts";
import { createTopic, produceBatch } from "../../../support/process/node-client.ts";

setDefaultTimeout(900_000);
/** Spark's own launcher opens these packages, too. */
const OPENED = ["java.lang.invoke", "java.nio", "java.net", "sun.nio.ch", "sun.util.calendar"].map(
  (name) => `--add-opens=java.base/${name}=ALL-UNNAMED`,
);

const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => `${from + i}`);
const optionsOf = (address: string) => ({
  ...propertiesOf("spark"),
  "kafka.bootstrap.servers": address,
});

async function startSpark(directory: string, ...words: string[]): Promise<JavaProcess> {
  const source = join(import.meta.dir, "../../../kafka/java/SparkReader.java");
  return startJava(await jarsOf("spark"), directory, ...OPENED, source, ...words);
}

/** The results that Spark has written completely. */
function resultsIn(directory: string): unknown[] {
  const file = join(directory, "results");
  const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n") : [];
  return lines.slice(0, -1).map((line) => JSON.parse(line));
}

/** Runs statements in one session. Returns the rows of each, or its error. */
async function sparkSql(directory: string, ...statements: string[]): Promise<unknown[]> {
  await using spark = await startSpark(directory, "sql", ...statements);
  expect(await spark.exited, spark.output().slice(-4000)).toBe(0);
  return resultsIn(directory);
}

/** Reads one batch for each set of options. Returns its sorted values, or its error. */
async function readBatches(directory: string, ...sets: object[]): Promise<unknown[]> {
  const statements = sets.flatMap((options) => [
    `create or replace temporary view batch using kafka options (${Object.entries(options).map(([name, value]) => `'${name}' '${value}'`)})`,
    "select cast(value as string) as text from batch",
  ]);
  return (await sparkSql(directory, ...statements))
    .filter((_, i) => i % 2 === 1)
    .map((result) => (Array.isArray(result) ? sorted(result.map(({ text }) => text)) : result));
}

const sorted = (values: string[]): string[] => values.toSorted((a, b) => Number(a) - Number(b));

/** A node with the empty topic `orders`, and a directory for Spark. */
async function startScene() {
  await using stack = new AsyncDisposableStack();
  const { path, clean } = temporaryDirectory();
  stack.defer(clean);
  const node = stack.use(await startNode({ dataDir: join(path, "data"), env: KAFKA_ENV }));
  const port = await kafkaPort(node);
  const client = stack.use(await KafkaClient.connect(port));
  await createTopic(node.url, "orders", 2);
  const write = async (partition: number, values: string[]) =>
    expect((await produceBatch(node.url, { topic: "orders", partition }, values)).status).toBe(200);
  const options = optionsOf(`127.0.0.1:${port}`);
  return Object.assign(stack.move(), { path, url: node.url, client, write, options });
}

describe.if(hasJava())("Spark", () => {
  test("a batch has each committed record once, and waits for an open transaction only without read_committed", async () => {
    await using scene = await startScene();
    await scene.write(0, numbers(0, 500));
    await scene.write(1, numbers(500, 1000));
    for (const [value, isCommit] of [["aborted", false], ["1000", true], ["open"]] as const) {
      const producer = await transactor(() => scene.client, value);
      expect(await producer.open("orders")).toBe(0);
      expect(await producer.send(0, value, 0, "orders")).toBe(0);
      if (isCommit !== undefined) expect(await producer.end(isCommit)).toBe(0);
    }
    const { "kafka.isolation.level": _, ...careless }: Record<string, string> = scene.options;
    const impatient = { ...careless, "kafkaConsumer.pollTimeoutMs": 5000 };

    expect(await readBatches(scene.path, scene.options, impatient)).toEqual([
      numbers(0, 1001),
      expect.stringContaining("TimeoutException"),
    ]);
  });

  test("deleted records fail a batch, unless failOnDataLoss is false", async () => {
    await using scene = await startScene();
    await scene.write(0, numbers(0, 500));
    const topics = [{ name: "orders", partitions: [{ index: 0, offset: 200 }] }];
    await scene.client.ask(DELETE_RECORDS, { topics, timeoutMs: 60_000 });
    const strict = { ...scene.options, startingOffsets: '{"orders":{"0":100,"1":0}}' };

    expect(await readBatches(scene.path, strict, { ...strict, failOnDataLoss: false })).toEqual([
      expect.stringContaining("Some data may have been lost"),
      numbers(200, 500),
    ]);
  });

  test("a stream has each record once across a kill of the leader", async () => {
    const { path, clean } = temporaryDirectory();
    using _directory = { [Symbol.dispose]: clean };
    const [made, addresses] = await kafkaCluster();
    await using cluster = made;
    for (const node of cluster.nodes) node.start();
    await cluster.ready();
    await createTopic((await cluster.leader()).url, "orders", 2);
    const given = { ...optionsOf(addresses.join()), ...propertiesOf("spark-stream") };
    const options = Object.entries(given).map((pair) => pair.join("="));
    await using spark = await startSpark(path, "stream", ...options);
    const values = () => (resultsIn(path).flat() as { value: string }[]).map(({ value }) => value);
    let fed = 0;
    const feed = async () => {
      for (const partition of [0, 1]) {
        const target = { topic: "orders", partition, idempotencyKey: `${fed}` };
        const batch = numbers(fed, fed + 500);
        await cluster.until("the batch is stored", async () => {
          const writing = produceBatch((await cluster.leader()).url, target, batch);
          return (await writing.catch(() => undefined))?.status === 200 || undefined;
        });
        fed += batch.length;
      }
    };
    const catchUp = () =>
      waitUntil(
        `Spark has read ${fed} records`,
        () => {
          if (!spark.isAlive()) throw new Error(spark.output().slice(-4000));
          return values().length >= fed;
        },
        300_000,
      );

    await feed();
    await catchUp();
    await feed();
    await (await cluster.leader()).kill();
    await feed();
    await catchUp();

    expect(sorted(values())).toEqual(numbers(0, fed));
  });

  test("the Parquet files of two exports hold each order once", async () => {
    await using scene = await startScene();
    const command = blockOf("sh export").replace("http://127.0.0.1:1109", scene.url);
    const orders = (count: number, price: string) => Array(count).fill(`{"price":${price}}`);
    for (const price of ["0.10", "19.99"]) {
      await scene.write(0, orders(1000, price));
      await scene.write(1, orders(7, price));
      const words = command.trim().split(" ").slice(1);
      await using exporter = startProgram(scene.path, ...program, ...words);
      expect(await exporter.exited, exporter.output()).toBe(0);
    }

    expect(await sparkSql(scene.path, blockOf("sql parquet"))).toEqual([
      [
        { partition: 0, orders: 2000, total: 20_090 },
        { partition: 1, orders: 14, total: 140.63 },
      ],
    ]);
  });
});
