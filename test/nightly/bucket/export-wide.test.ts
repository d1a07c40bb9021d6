// `ayder export <url>` reads partitions with small backlogs together.

import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Partition } from "../../../src/server/http/schemas/reply-types.ts";
import { Connection } from "../../../src/tools/cli/connection.ts";
import { TopicReader } from "../../../src/tools/cli/parquet/reader.ts";
import { TopicOrigin } from "../../../src/tools/cli/topic-origin.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { entriesWithRecords } from "../../support/process/data-directory.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produceBatch } from "../../support/process/node-client.ts";
import { startRelay } from "../../support/process/relay.ts";

async function fill(url: string, partitions: number, records: number): Promise<void> {
  const values = Array.from({ length: records }, () => "{}");
  const replies = Array.from({ length: partitions }, (_, partition) =>
    produceBatch(url, { topic: "t", partition }, values),
  );
  for (const reply of await Promise.all(replies)) expect(reply.status).toBe(200);
}

async function exported(url: string, to: string): Promise<unknown> {
  const { out, err } = await runCommand(["export", url, "--topic", "t", "--to", to, "--json"]);
  expect(err).toBe("");
  return JSON.parse(out);
}

const positionsIn = (to: string, partition: number): number[] =>
  readdirSync(`${to}/partition=${partition}`)
    .filter((name) => name.endsWith(".parquet"))
    .sort()
    .map((name) => Number.parseInt(name, 10));

test.each([2, 200])(
  "a pass over %d partitions with few records takes one consume request",
  async (partitions) => {
    await using node = await startNode({ dataDir: testDirectory() });
    const to = testDirectory();
    await createTopic(node.url, "t", partitions);
    let consumes = 0;
    using relay = startRelay(node.url, (path): undefined => {
      if (path.includes("limit=1000")) consumes += 1;
    });
    for (const records of [3, 2, 0]) {
      if (records > 0) await fill(node.url, partitions, records);
      consumes = 0;
      expect(await exported(relay.url, to)).toMatchObject({ records: partitions * records });
      expect(consumes).toBe(1);
    }
    expect(positionsIn(to, partitions - 1)).toEqual([0, 3]);
  },
  300_000,
);

test("short pages end no file", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 3);
  using relay = startRelay(node.url, (path) => {
    if (path.includes("limit=1000")) return call(node.url, path.replace("limit=1000", "limit=2"));
    return undefined;
  });
  for (let pass = 0; pass < 2; pass++) {
    await fill(node.url, 3, 5);
    expect(await exported(relay.url, to)).toMatchObject({ records: 15, files: 3 });
  }
  for (const partition of [0, 1, 2]) expect(positionsIn(to, partition)).toEqual([0, 5]);
}, 300_000);

test.each([
  ["are in several sets", 1500],
  ["exceed their estimate", 1],
])(
  "partitions that %s get one whole file each",
  async (_, estimate) => {
    await using node = await startNode({ dataDir: testDirectory() });
    await createTopic(node.url, "t", 5);
    await fill(node.url, 5, 1500);
    const access = { urls: [new URL(node.url)] as const, token: "dev", ca: undefined };
    const connection = new Connection(access);
    const ask = connection.asking("read");
    const details = (await ask("/broker/topics/t"))["partition_details"] as readonly Partition[];
    const stored: number[][] = [];
    let alone = 0;
    const reader = new TopicReader({
      ask: (path) => {
        if (path.startsWith("/broker/consume/t/ayder.consume/")) alone += 1;
        return ask(path);
      },
      topic: "t",
      origin: new TopicOrigin(connection, "t"),
      consistency: "linearizable",
      decoding: undefined,
      sharedBytesMax: 600_000,
      store: async ({ bounds, position, nextOffset, file }) => {
        stored.push([bounds.partition, position, nextOffset, file.records]);
      },
    });

    await reader.readAll(
      details.map((one) => ({ ...one, next_offset: estimate })),
      [],
    );

    expect(stored.sort()).toEqual([0, 1, 2, 3, 4].map((partition) => [partition, 0, 1500, 1500]));
    expect(alone).toBeGreaterThan(0);
  },
  300_000,
);

test("a damaged partition costs no file of those that are read with it", async () => {
  const [dataDir, to] = [testDirectory(), testDirectory()];
  await using writer = await startNode({ dataDir, env: SMALL_SEGMENTS });
  await createTopic(writer.url, "t", 3);
  await produceBatch(writer.url, { topic: "t", partition: 1 }, ["to be damaged"]);
  await fill(writer.url, 3, 5);
  await createTopic(writer.url, "filler", 1);
  for (let i = 0; i < 8; i++)
    await produceBatch(writer.url, { topic: "filler" }, ["x".repeat(2e5)]);
  const manifest = () => readFileSync(`${dataDir}/manifest`, "utf8");
  await waitUntil("an index", () => manifest().includes('"isDerived":true'));
  await writer.kill("SIGTERM");
  const { path = "" } = entriesWithRecords(dataDir)[0] ?? {};
  const bytes = readFileSync(path);
  bytes.write("X", bytes.indexOf("to be damaged"));
  writeFileSync(path, bytes);

  await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
  const { code, err } = await runCommand(["export", node.url, "--topic", "t", "--to", to]);
  expect([code, err]).toEqual([1, expect.stringContaining("records_damaged")]);
  expect([positionsIn(to, 0), positionsIn(to, 2)]).toEqual([[0], [0]]);
}, 300_000);
