// Leader epochs, topic ids and the wait of a Fetch, on the binary.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { CREATE_TOPICS, DELETE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { OFFSET_FOR_LEADER_EPOCH } from "../../../src/server/kafka/epoch-ends.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { LIST_GROUPS } from "../../../src/server/kafka/groups/directory.ts";
import { OFFSET_COMMIT, OFFSET_FETCH } from "../../../src/server/kafka/groups/offsets.ts";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { decodeBatches } from "../../support/kafka-batch.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const directory = temporaryDirectory();
let node: RunningNode;
let client: KafkaClient;

async function start(name: string, env = {}): Promise<void> {
  node = await startNode({ dataDir: join(directory.path, name), env: { ...KAFKA_ENV, ...env } });
  client = await KafkaClient.connect(await kafkaPort(node));
}
async function stop(): Promise<void> {
  client[Symbol.dispose]();
  await node.kill("SIGKILL");
}
beforeAll(() => start("data"));
afterAll(async () => {
  await stop();
  directory.clean();
});

/** Creates a topic with two records, and resolves to its id. */
async function create(name: string): Promise<Uint8Array> {
  const made = await client.ask(CREATE_TOPICS, { topics: [{ name, partitions: 1, replicas: 1 }] });
  await client.produce(name, 0, [{ value: "a" }, { value: "b" }]);
  return only(made.topics).id;
}
const partOf = <T>({ topics }: { topics: readonly { partitions: readonly T[] }[] }): T =>
  only(only(topics).partitions);
const epochOf = async (name: string): Promise<number> =>
  partOf(await client.ask(METADATA, { topics: [{ name }] })).leaderEpoch;
const fetchOf = (topic: object, leaderEpoch = -1) => ({
  maxBytes: 1000,
  topics: [{ ...topic, partitions: [{ leaderEpoch, maxBytes: 1000 }] }],
});

test.each([13, 15, 17])("Fetch %d reads a topic by its id, and never its successor", async (v) => {
  const name = `by-id-${v}`;
  const id = await create(name);
  const reply = await client.ask(FETCH, fetchOf({ id }), v);
  expect(only(reply.topics).id).toEqual(id);
  expect(decodeBatches(partOf(reply).records ?? Buffer.of()).length).toBe(2);
  await client.ask(DELETE_TOPICS, { topics: [{ name }] });
  await create(name);
  expect(partOf(await client.ask(FETCH, fetchOf({ id }), v)).error).toBe(CODE.unknownTopicId);
});

test("a fetch by ids lists unknown topics and then unknown partitions last", async () => {
  const id = await create("mixed");
  const asked = (...indexes: number[]) => indexes.map((index) => ({ index, maxBytes: 1000 }));
  const shown = async (...topics: { id: Uint8Array; partitions: ReturnType<typeof asked> }[]) =>
    (await client.ask(FETCH, { maxBytes: 1000, topics }, 13)).topics.map(({ partitions }) =>
      partitions.map(({ index, error }) => `${index}: ${error}`),
    );
  const known = { id, partitions: asked(99, 0) };
  const unknown = { id: new Uint8Array(16).fill(7), partitions: asked(0) };
  expect(await shown(unknown, known)).toEqual([["0: 0"], ["0: 100"], ["99: 3"]]);
  expect(await shown(known)).toEqual([["0: 0", "99: 3"]]);
});

test("a fetch counts the real bytes behind its offset, not those of the average record", async () => {
  await create("uneven");
  await client.produce("uneven", 0, Array(2000).fill({ value: "x" }));
  await client.produce("uneven", 0, [{ value: "y".repeat(100_000) }]);
  // A wait for its whole time would end the test.
  const wait = { minBytes: 10_000, waitMs: 120_000 };
  expect((await client.fetch("uneven", 0, 2002, wait)).records.length).toBe(1);

  await client.produce("uneven", 0, [{ value: "z".repeat(6000) }]);
  const waiting = client.fetch("uneven", 0, 2003, wait);
  using other = await KafkaClient.connect(await kafkaPort(node));
  await other.produce("uneven", 0, [{ value: "z".repeat(6000) }]);
  expect((await waiting).records.length).toBe(2);
}, 300_000);

test("an earlier epoch is fenced and ends at the present end, and a foreign one is served", async () => {
  const name = "epochs";
  await create(name);
  const old = await epochOf(name);
  await stop();
  await start("data");
  const present = await epochOf(name);
  expect([old > 0, present > old]).toEqual([true, true]);

  const asked = (partition: object) => ({ topics: [{ name, partitions: [partition] }] });
  const all = async (leaderEpoch: number) =>
    [
      partOf(await client.ask(FETCH, fetchOf({ name }, leaderEpoch))),
      partOf(await client.ask(LIST_OFFSETS, asked({ leaderEpoch, timeMs: -1 }))),
      partOf(await client.ask(OFFSET_FOR_LEADER_EPOCH, asked({ leaderEpoch, epoch: old }))),
    ] as const;
  expect((await all(old)).map(({ error }) => error)).toEqual(Array(3).fill(CODE.fencedLeaderEpoch));
  for (const leaderEpoch of [-1, 0, present, present + 50]) {
    const [{ records }, listed, ended] = await all(leaderEpoch);
    expect(Buffer.from(records ?? []).readInt32BE(12)).toBe(present);
    expect(listed).toMatchObject({ error: 0, offset: 2, leaderEpoch: present });
    expect(ended).toMatchObject({ error: 0, epoch: old, endOffset: 2 });
  }
});

test("a position reads back as it was committed, but without an epoch that no leader has had", async () => {
  const [name, group] = ["positions", "simple"];
  await create(name);
  const present = await epochOf(name);
  for (const [nextOffset, given, leaderEpoch] of [
    [2 ** 63, present, present],
    [1, present + 1, -1],
  ]) {
    const topics = [{ name, partitions: [{ nextOffset, leaderEpoch: given }] }];
    await client.ask(OFFSET_COMMIT, { group, topics });
    const position = partOf(await client.ask(OFFSET_FETCH, { group, topics: null }, 7));
    expect(position).toMatchObject({ nextOffset, leaderEpoch });
  }
  expect(only((await client.ask(LIST_GROUPS, {})).groups).protocolType).toBe("");
});
