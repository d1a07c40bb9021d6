// A step of the memory gate leaves it while it waits for the bucket, a query process or a client, and is admitted again before it builds.

import { expect, spyOn, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { silentLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { FETCH } from "../../../../src/server/kafka/fetch.ts";
import { LIST_OFFSETS } from "../../../../src/server/kafka/list-offsets.ts";
import { KafkaListener } from "../../../../src/server/kafka/mod.ts";
import { KAFKA_ENV, KafkaClient, only } from "../../../support/kafka.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { call, createTopic } from "../../../support/process/node-client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

/** More than one class runs at once, and more than may wait for the disk. */
const READERS = 20;

/** A node whose topic `old` has its job in a bucket that answers when it is told to. The job of `new` is on the disk. */
async function stalledNode() {
  const node = await startHttpNode({ ...KAFKA_ENV, RF_HTTP_THREADS: "0" });
  const { url, broker, serving } = node;
  for (const name of ["old", "new"]) {
    await createTopic(url, name, 1);
    await call(url, `/broker/groups/${name}/q`, { method: "PUT", body: '{"mode":"queue"}' });
    await call(url, `/broker/topics/${name}/produce`, { method: "POST", body: `${name} job` });
    await call(url, `/broker/groups/${name}/q/jobs`);
  }
  const topic = broker.replica.state.byName("old")!;
  const request = { topicId: topic.id, partition: 0, offset: 0, maxRecords: 1, maxBytes: 1 };
  const slices = (await broker.records.read(request)).slices.map((slice) => ({
    ...slice,
    bytes: slice.bytes.slice(),
  }));
  const answered = Promise.withResolvers<void>();
  const bucket = { waits: 0, answer: answered.resolve };
  const later = <T>(value: T): Promise<T> => {
    bucket.waits += 1;
    return answered.promise.then(() => value);
  };
  broker.records.cold = { read: () => later(slices), offsetSince: () => later(0) };
  [topic.packedEnd, topic.packedMs] = [Float64Array.of(1), Float64Array.of(Date.now())];
  const stop = async (): Promise<void> => {
    bucket.answer();
    await node.stop();
  };
  return { ...node, bucket, gate: serving.memoryGate, [Symbol.asyncDispose]: stop };
}

test.each([
  "topics/TOPIC/messages/0/0",
  "topics/TOPIC/messages",
  "topics/TOPIC/messages?time=1h&order=oldest",
  "groups/TOPIC/q/jobs",
  "groups/TOPIC/q/jobs/0/0",
  "groups/TOPIC/q/search",
])(
  "%s holds nothing while the bucket stalls, and builds only once it is admitted",
  async (path) => {
    await using node = await stalledNode();
    const { bucket, gate } = node;
    const get = (topic: string) => call(node.url, `/broker/${path.replace("TOPIC", topic)}`);

    const cold = Array.from({ length: READERS }, () => get("old"));
    await waitUntil("all wait for the bucket", () => bucket.waits === READERS, 3000);

    expect(gate.heldBytes).toBe(0);
    expect(await (await get("new")).text()).toContain("new job");

    using opened = spyOn(node.broker.replica.log.reader.opened, "open");
    const full = spyOn(gate, "headroomBytes").mockReturnValue(0);
    bucket.answer();
    await waitUntil("all wait at the gate", () => gate.waiting === READERS, 1500);
    expect(opened).not.toHaveBeenCalled();

    full.mockRestore();
    for (const reply of await Promise.all(cold)) expect(await reply.text()).toContain("old job");
    expect([gate.heldBytes, gate.waiting]).toEqual([0, 0]);
  },
);

test("a read that finds no memory after its wait is refused", async () => {
  await using node = await stalledNode();
  const reply = call(node.url, "/broker/topics/old/messages/0/0");
  await waitUntil("it waits for the bucket", () => node.bucket.waits === 1);

  node.gate.headroomBytes = () => 0;
  node.bucket.answer();

  expect(await (await reply).json()).toMatchObject({ error: "overloaded" });
  expect([node.gate.heldBytes, node.gate.waiting]).toEqual([0, 0]);
});

test("a list of queues gives up on the bucket, and is admitted again before it builds", async () => {
  await using node = await stalledNode();
  const { begun } = node.gate.counts;

  const reply = await call(node.url, "/broker/queues?activity=1");

  expect(await reply.json()).toMatchObject({ queues: [{ topic: "new" }, { topic: "old" }] });
  expect([node.bucket.waits, node.gate.counts.begun, node.gate.heldBytes]).toEqual([
    1,
    begun + 2,
    0,
  ]);
});

test("a page holds nothing while a query process decodes it", async () => {
  await using node = await stalledNode();
  const { url, gate } = node;
  await createTopic(url, "_schemas", 1);
  const framed = Uint8Array.of(0, 0, 0, 0, 1, 2);
  await call(url, "/broker/topics/new/produce", { method: "POST", body: framed });
  const decoded = Promise.withResolvers<never>();
  using run = spyOn(node.serving.queries, "run").mockReturnValue(decoded.promise);

  const reply = call(url, "/broker/topics/new/messages/0/1?decode=registry");
  await waitUntil("the process is asked", () => run.mock.calls.length === 1, 3000);
  const { heldBytes } = gate;
  const { begun } = gate.counts;
  decoded.resolve(succeed({ piece: Buffer.from('{"records":[{"value":{"json":7}}]}') }) as never);

  expect(await (await reply).json()).toMatchObject({
    message: { decoded: { value: { json: 7 } } },
  });
  expect([heldBytes, gate.counts.begun]).toEqual([0, begun + 1]);
});

/** Connects to a new Kafka listener of the node. */
async function kafkaOf({ serving }: Awaited<ReturnType<typeof stalledNode>>) {
  const options = { logger: silentLogger, connectionsMax: () => 100, die: () => undefined };
  const listener = new KafkaListener(serving, serving.config.kafka!, options);
  const client = await KafkaClient.connect((await listener.start()).port);
  const stop = async (): Promise<void> => {
    client[Symbol.dispose]();
    await listener.stop(true);
  };
  return { client, listener, [Symbol.asyncDispose]: stop };
}

/** A search by time in `old`, which so many other items make a step. */
const WIDE_SEARCH = {
  topics: [
    { name: "old", partitions: [{ index: 0, timeMs: 1000 }] },
    { name: "new", partitions: Array(3000).fill({ index: 0, timeMs: -1 }) },
  ],
};

test("a wide search by time of Kafka holds nothing while the bucket stalls", async () => {
  await using node = await stalledNode();
  await using kafka = await kafkaOf(node);

  const reply = kafka.client.ask(LIST_OFFSETS, WIDE_SEARCH);
  await waitUntil("it waits for the bucket", () => node.bucket.waits === 1);
  const { heldBytes } = node.gate;
  node.bucket.answer();

  expect((await reply).topics[0]?.partitions).toMatchObject([{ error: 0, offset: 0 }]);
  expect(heldBytes).toBe(0);
});

test("a request of Kafka that finds no memory after its wait loses its connection", async () => {
  await using node = await stalledNode();
  await using kafka = await kafkaOf(node);
  const reply = kafka.client.ask(LIST_OFFSETS, WIDE_SEARCH);
  await waitUntil("it waits for the bucket", () => node.bucket.waits === 1);

  node.gate.headroomBytes = () => 0;
  node.bucket.answer();

  expect(await reply.catch(() => "closed")).toBe("closed");
  expect(kafka.listener.stats.closed.get("memory")).toBe(1);
});

test("a wide fetch holds nothing while other clients have the memory for replies", async () => {
  await using node = await stalledNode();
  await using kafka = await kafkaOf(node);
  const { replyMemory } = node.serving;
  const unread = replyMemory.hold("", 2 ** 40, () => undefined);
  using waits = spyOn(replyMemory, "waitForHeadroom");
  const atEnd = Array(4000).fill({ index: 0, offset: 1, maxBytes: 1000 });
  const partitions = [{ index: 0, offset: 0, maxBytes: 1000 }, ...atEnd];

  const reply = kafka.client.ask(FETCH, { maxBytes: 1000, topics: [{ name: "new", partitions }] });
  await waitUntil("it waits for memory", () => waits.mock.calls.length > 0);
  const { heldBytes } = node.gate;
  unread.release();

  expect(only((await reply).topics).partitions[0]?.records?.length).toBeGreaterThan(0);
  expect([heldBytes, node.gate.counts.refused]).toEqual([0, 0]);
});
