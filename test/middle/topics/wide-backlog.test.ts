// A backlog of single records in many partitions, on the binary: the pages of its readers, and its sorting.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { decodeBatches } from "../../support/kafka-batch.ts";
import {
  type RunningNode,
  runCommand,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import {
  call,
  createTopic,
  headersOf,
  metrics,
  produce,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";
import { scatter, scatteredValue } from "../../support/process/scattered.ts";

setDefaultTimeout(300_000);

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

describe("a backlog that is not sorted", () => {
  const [PARTITIONS, ROUNDS, BYTES] = [100, 500, 1000];
  /** The partitions from this one on have only records that are newer than the backlog. */
  const LATE = PARTITIONS;
  const [LATE_PARTITIONS, LATE_ROUNDS] = [12, 60];
  /** Its records are larger than a short read. */
  const LARGE = LATE + LATE_PARTITIONS;
  /** It has one such record between two small ones. */
  const MIXED = LARGE + 1;
  let node: RunningNode;
  let clean: () => void;

  beforeAll(async () => {
    const folder = temporaryDirectory();
    clean = folder.clean;
    const options = { dataDir: folder.path, env: { ...KAFKA_ENV, RF_SORT_SEGMENTS: "off" } };
    await using writer = await startNode(options);
    await createTopic(writer.url, "t", MIXED + 1);
    await scatter(writer, "t", { partitions: PARTITIONS, rounds: ROUNDS, bytes: BYTES });
    await createTopic(writer.url, "other", PARTITIONS);
    // Their records lie far apart, so that a read of all of them would use a page's budget.
    for (let round = 0; round < LATE_ROUNDS; round++) {
      for (let partition = LATE; partition < LARGE; partition++)
        await produce(writer.url, { topic: "t", partition }, "late");
      if (round < 3)
        await produce(writer.url, { topic: "t", partition: LARGE }, "x".repeat(50_000));
      await scatter(writer, "other", { partitions: PARTITIONS, rounds: 1, bytes: 2000 });
    }
    for (const value of ["small", "x".repeat(50_000), "small"])
      await produce(writer.url, { topic: "t", partition: MIXED }, value);
    await writer.kill("SIGTERM");
    node = await startNode(options);
  });
  afterAll(async () => {
    await node?.[Symbol.asyncDispose]();
    clean();
  });

  /** Fetches the partitions of `offsets`, and advances them. Returns the number of records. */
  async function fetchPage(
    client: KafkaClient,
    offsets: Map<number, number>,
    maxBytes = 1 << 20,
  ): Promise<number> {
    const partitions = [...offsets].map(([index, offset]) => ({ index, offset, maxBytes }));
    const request = { replicaId: -1, maxBytes: 1 << 20, topics: [{ name: "t", partitions }] };
    let count = 0;
    for (const { index, records } of only((await client.ask(FETCH, request)).topics).partitions)
      for (const { offset, value } of decodeBatches(records ?? new Uint8Array(0))) {
        expect(offset).toBe(offsets.get(index) ?? -1);
        if (index < LATE) expect(String(value)).toBe(scatteredValue(index, offset, BYTES));
        offsets.set(index, offset + 1);
        count += 1;
      }
    return count;
  }

  test("a Fetch of two partitions ends before it has searched the whole log, and the next ones go on", async () => {
    using client = await KafkaClient.connect(await kafkaPort(node));
    const offsets = new Map([3, 70].map((index) => [index, 0]));
    const counts: number[] = [];
    while ([...offsets.values()].some((offset) => offset < ROUNDS) && counts.length < 20)
      counts.push(await fetchPage(client, offsets));
    expect([...offsets.values()]).toEqual([ROUNDS, ROUNDS]);
    expect(counts.length).toBeGreaterThan(1);
    expect(counts).not.toContain(0);
  });

  test("a Fetch serves newer partitions beside a backlog, which keeps its speed", async () => {
    using client = await KafkaClient.connect(await kafkaPort(node));
    const offsets = new Map(range(LARGE + 1).map((index) => [index, 0]));
    const counts: number[] = [];
    for (let page = 0; page < 6; page++) counts.push(await fetchPage(client, offsets));
    expect([...offsets].filter(([index, offset]) => index >= LATE && offset === 0)).toEqual([]);
    expect(Math.min(...counts)).toBeGreaterThan(700);
    expect(offsets.get(0)).toBeLessThan(ROUNDS / 4);
  });

  test("the first partition of every Fetch gets a record that exceeds its limit", async () => {
    using client = await KafkaClient.connect(await kafkaPort(node));
    const offsets = new Map([LARGE, ...range(LARGE)].map((index) => [index, 0]));
    for (let page = 1; page <= 3; page++) {
      await fetchPage(client, offsets, 20_000);
      expect(offsets.get(LARGE)).toBe(page);
    }
  });

  test("so does one that has only small records besides", async () => {
    using client = await KafkaClient.connect(await kafkaPort(node));
    const offsets = new Map([MIXED, ...range(LARGE)].map((index) => [index, 0]));
    for (let page = 0; page < 4; page++) await fetchPage(client, offsets, 20_000);
    expect(offsets.get(MIXED)).toBe(3);
  });

  test("a tail serves every partition long before the backlog ends", async () => {
    await createTopic(node.url, "u", 16);
    const values = range(100).map(() => "x".repeat(200));
    for (const [first, rounds] of [
      [0, 80],
      [8, 40],
    ] as const)
      for (let i = 0; i < 8 * rounds; i++)
        await produceBatch(node.url, { topic: "u", partition: first + (i % 8) }, values);
    const headers = { ...headersOf(node.url), accept: "application/x-ndjson" };
    const leaving = new AbortController();
    const { signal } = leaving;
    const { body } = await fetch(`${node.url}/broker/tail/u?offset=0`, { headers, signal });
    const seen = new Set<string>();
    let bytes = 0;
    for await (const piece of body ?? []) {
      bytes += piece.length;
      for (const [one] of Buffer.from(piece)
        .toString()
        .matchAll(/"partition":\d+,/g))
        seen.add(one);
      if (seen.size === 16) break;
    }
    leaving.abort();
    expect(bytes).toBeLessThan(12e6);
  });

  test("consume serves a newer partition early, and returns every record once", async () => {
    const seen = range(MIXED + 1).map(() => 0);
    let pagesBeforeLate = 0;
    for (let from = "", isTruncated = true; isTruncated; ) {
      const reply = await call(node.url, `/broker/consume/t/g?limit=500${from}`);
      const page = JSON.parse(await reply.text());
      expect(page.count).toBeGreaterThan(0);
      for (const { partition, offset } of page.messages) {
        expect(offset).toBe(seen[partition]);
        seen[partition] = offset + 1;
      }
      pagesBeforeLate += Number(seen.slice(LATE).every((count) => count === 0));
      from = `&offsets=${seen.map((offset, partition) => `${partition}:${offset}`)}`;
      isTruncated = page.truncated;
    }
    expect(seen).toEqual([
      ...range(PARTITIONS).map(() => ROUNDS),
      ...range(LATE_PARTITIONS).map(() => LATE_ROUNDS),
      3,
      3,
    ]);
    expect(pagesBeforeLate).toBeLessThan(40);
  });
});

test("a node sorts what it wrote with sorting off, and older exports fail on the result", async () => {
  const [dataDir, partitions, rounds] = [testDirectory(), 50, 500];
  const env = { ...KAFKA_ENV, ...SMALL_SEGMENTS };
  const stateOf = ({ url }: RunningNode) =>
    metrics(url, ["ayder_sorted_segments_total", "ayder_log_scattered_bytes"]);
  await using off = await startNode({ dataDir, env: { ...env, RF_SORT_SEGMENTS: "off" } });
  await createTopic(off.url, "t", partitions);
  await scatter(off, "t", { partitions, rounds });
  await waitUntil("five segments wait", async () => ((await stateOf(off))[1] ?? 0) > 5e6);
  const before = await readAll(off.url, "t", 7);
  expect((await stateOf(off))[0]).toBe(0);
  await off.kill("SIGTERM");

  await using node = await startNode({ dataDir, env });
  await waitUntil("three are sorted", async () => ((await stateOf(node))[0] ?? 0) >= 3);
  expect(before.map(({ value }) => value)).toEqual(range(rounds).map((i) => scatteredValue(7, i)));
  expect(await readAll(node.url, "t", 7)).toEqual(before);
  await node.kill("SIGTERM");

  const words = ["export", "--data", dataDir, "--topic", "t"];
  const { code, out } = await runCommand(words);
  expect([code, out.trim().split("\n").length]).toEqual([0, partitions * rounds]);
  for (const release of RELEASES.filter((one) => one.isBuilt && [4, 5].includes(one.featureLevel)))
    expect((await runCommand(words, release)).code, release.version).not.toBe(0);
});
