// What a Kafka client costs others: its requests under a rate limit, and its waiting fetches.

import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { Shares } from "../../../../src/base/model/shares.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../../src/server/kafka/fetch.ts";
import {
  HEARTBEAT,
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../../src/server/kafka/groups/membership.ts";
import { NamedTopic } from "../../../../src/server/kafka/locate.ts";
import { METADATA } from "../../../../src/server/kafka/metadata.ts";
import { FIRST_REQUESTS } from "../../../../src/server/kafka/tuning.ts";
import { Admission } from "../../../../src/server/serving/mod.ts";
import { limitOf, waitingFetch } from "../../../suites/shares/listener-rows.ts";
import { commit, joining, member, startScene } from "../../../suites/shares/scene.ts";
import { type KafkaClient, only, requestFrame } from "../../../support/kafka.ts";
import { heldBytes } from "../../../support/kafka-buffers.ts";
import { waitUntil } from "../../../support/process/node.ts";

setDefaultTimeout(120_000);

/** `spent` has one request a day. */
const LIMITED = { env: { RF_BEARER_TOKENS: "dev,b@write=b.*,spent@write=b.*@0:0:1" } };

test.each([
  ["Metadata", (client: KafkaClient) => client.ask(METADATA, { topics: [] }, 1)],
  ["the first half of a join", (client) => client.ask(JOIN_GROUP, joining("g", ["b.t"]), 5)],
  ["a stranger's heartbeat", (client) => client.ask(HEARTBEAT, { group: "g", memberId: "m" }, 2)],
] satisfies [string, (client: KafkaClient) => Promise<unknown>][])(
  "%s counts against the rate limit, after the first requests of a connection",
  async (_, ask) => {
    await using scene = await startScene(LIMITED);
    const [client, other] = [await scene.kafka("spent"), await scene.kafka("b")];
    let answered = 0;

    for (let i = 0; i < 30; i++)
      ask(client).then(
        () => answered++,
        () => undefined,
      );

    await waitUntil("the first are answered", () => answered > FIRST_REQUESTS);
    for (let i = 0; i < 60; i++) await ask(other);
    expect(answered).toBe(1 + FIRST_REQUESTS);
    expect((await scene.http("spent", "GET", "/broker/topics")).status).toBe(429);
  },
);

test("a member stays in its group above the rate limit, also behind its commits and fetches", async () => {
  await using scene = await startScene(LIMITED);
  await scene.http("spent", "GET", "/broker/topics");
  const client = await scene.kafka("spent");
  const { self, beat } = await member(client, joining("g", ["b.t"]));

  const commits = Array.from({ length: 30 }, () => commit(client, self, "b.t"));
  const fetched = client.fetch("b.t", 0, 0);

  expect(await beat()).toBe(CODE.none);
  expect(await Promise.all(commits)).toEqual(Array(30).fill(CODE.none));
  expect((await fetched).error).toBe(CODE.none);
  expect(await beat(await scene.kafka("spent"))).toBe(CODE.none);
  const again = await member(client, joining("g", ["b.t"], { memberId: self.memberId }));
  expect(await again.beat()).toBe(CODE.none);
});

test("a member's flood of heartbeats waits", async () => {
  await using scene = await startScene(LIMITED);
  const [client, other] = [await scene.kafka("spent"), await scene.kafka("b")];
  const { beat } = await member(client, joining("g", ["b.t"]));
  let answered = 0;

  for (let i = 0; i < 20_000; i++)
    beat().then(
      () => answered++,
      () => undefined,
    );

  const free = await member(other, joining("free", ["b.t"]));
  await Promise.all(Array.from({ length: 20_000 }, () => free.beat()));
  expect(answered).toBeWithin(1, 10_000);
});

test("padded requests that wait hold none of the writers' memory", async () => {
  await using scene = await startScene();
  const { admission, longPolls } = scene.node.serving;
  const send = (client: KafkaClient, frame: Buffer): void => {
    const padded = Buffer.concat([frame], 1 << 20);
    padded.writeInt32BE(padded.length - 4);
    client.socket.write(padded);
  };
  const [leader, follower] = [await scene.kafka("b"), await scene.kafka("b")];
  const { self, beat } = await member(leader, joining("g", ["b.t"]));
  const joined = follower.ask(JOIN_GROUP, joining("g", ["b.t"]), 3);
  await waitUntil("it rebalances", async () => (await beat()) === CODE.rebalanceInProgress);
  await leader.ask(JOIN_GROUP, joining("g", ["b.t"], { memberId: self.memberId }), 3);
  const sync = spyOn(scene.node.broker.kafkaGroups, "sync");

  send(follower, requestFrame(SYNC_GROUP, { ...(await joined), group: "g" }, 2));
  send(await scene.kafka("b-read"), requestFrame(FETCH, waitingFetch()));

  await waitUntil("both wait", () => longPolls.polls === 1 && sync.mock.calls.length === 1);
  expect(admission.bytes).toBe(0);
  expect(limitOf(scene, "kafka_waiting_bytes").table.total()).toBeWithin(1, 10_000);
});

test("a write wakes only the fetches of its partition, however many they read", async () => {
  await using scene = await startScene();
  await scene.http("dev", "POST", "/broker/topics", { name: "b.wide", partitions: 256 });
  const { longPolls } = scene.node.serving;
  const waits = spyOn(longPolls, "wait");
  const partitions = Array.from({ length: 510 }, (_, i) => ({ index: i % 255, maxBytes: 100 }));
  const request = { ...waitingFetch(), topics: [{ name: "b.wide", partitions }] };
  const fetched = (await scene.kafka("b")).ask(FETCH, request);
  await waitUntil("it waits", () => longPolls.polls === 1);
  const writer = await scene.kafka("b");

  for (let i = 0; i < 3; i++) await writer.produce("b.wide", 255, [{}]);
  await writer.produce("b.wide", 254, [{}]);

  expect(only((await fetched).topics).partitions[254]?.endOffset).toBe(1);
  expect(waits).toHaveBeenCalledTimes(1);
  expect(limitOf(scene, "kafka_waiting_bytes").table.total()).toBe(0);
});

test("many wide fetches begin and wake over several passes of the event loop", async () => {
  await using scene = await startScene();
  const { longPolls } = scene.node.serving;
  await scene.http("dev", "POST", "/broker/topics", { name: "b.quiet", partitions: 1 });
  const [readers, partitions] = [30, 2000];
  const clients = await Array.fromAsync({ length: readers }, () => scene.kafka("b"));
  using looks = spyOn(NamedTopic.prototype, "locate");
  let [seen, most, isDone] = [0, 0, false];
  const count = () => {
    most = Math.max(most, looks.mock.calls.length - seen);
    seen = looks.mock.calls.length;
    if (!isDone) setImmediate(count);
  };
  count();

  const topics = [...waitingFetch().topics, ...waitingFetch(partitions, "b.quiet").topics];
  const fetched = clients.map((client) => client.ask(FETCH, { ...waitingFetch(), topics }));
  await waitUntil("all wait", () => longPolls.polls === readers);
  await (await scene.kafka("b")).produce("b.t", 0, [{}]);
  const replies = await Promise.all(fetched);
  isDone = true;

  expect(replies.map((reply) => reply.topics[0]?.partitions[0]?.endOffset)).toEqual(
    Array(readers).fill(1),
  );
  expect(most).toBeWithin(partitions, (readers / 3) * partitions);
});

test("a wide fetch without records gets what its partitions get in narrow ones", async () => {
  await using scene = await startScene();
  const client = await scene.kafka("b");
  const create = (partitions: number) =>
    scene.http("dev", "POST", "/broker/topics", { name: "b.wide", partitions });
  await create(64);
  await client.produce("b.wide", 1, [{}, {}]);
  const ends = Array.from({ length: 64 }, (_, index) => ({ index, offset: index === 1 ? 2 : 0 }));
  const ask = async (partitions: readonly object[], waitMs: number) => {
    const asked = { ...waitingFetch(), waitMs, topics: [{ name: "b.wide", partitions }] };
    return only((await client.ask(FETCH, asked)).topics).partitions;
  };
  const odd = [{ index: 64 }, { index: 0, offset: 1 }, { index: 0, leaderEpoch: 1 }, { index: 1 }];

  for (const partitions of [ends, ...odd.map((one) => [one, ...ends])]) {
    const narrow = await Array.fromAsync(partitions, (one) => ask([one], 0));
    expect(await ask(partitions, 60)).toEqual(narrow.flat());
  }

  using looks = spyOn(NamedTopic.prototype, "locate");
  await ask(ends, 60);
  expect(looks).toHaveBeenCalledTimes(ends.length);
  const waiting = ask(ends, 50_000);
  await waitUntil("it waits", () => scene.node.serving.longPolls.polls === 1);
  await scene.http("dev", "DELETE", "/broker/topics/b.wide");
  await create(64);
  expect((await waiting).map(({ error }) => error)).toEqual(
    Array(64).fill(CODE.unknownTopicOrPartition),
  );
});

test("a listener that stops gives up the ranges that its readers have shared", async () => {
  const before = heldBytes();
  {
    await using scene = await startScene();
    const [one, other] = [await scene.kafka("b"), await scene.kafka("b")];
    await one.produce("b.t", 0, [{ value: Buffer.alloc(100_000) }]);
    await waitUntil("a range is kept", async () => {
      for (const client of [one, other]) await client.fetch("b.t", 0, 0);
      return heldBytes() > before;
    });
  }

  expect(heldBytes()).toBe(before);
});

test("a scope has one reserve of the memory for requests, over all threads", () => {
  const config = { inflightBytesMax: 1600, httpThreads: 1 };
  const main = new Admission(config, new Shares(["a.*", "b.*"]));
  const thread = new Admission(config, new Shares(["b.*", "a.*"]), undefined, {
    thread: 1,
    memory: main.memory,
  });

  const taken = [
    thread.of("b.*").reserve(1600),
    main.of("b.*").reserve(1),
    main.of("a.*").reserve(60),
    thread.of("a.t").reserve(41),
    thread.of("a.t").reserve(40),
  ];

  expect([taken, main.bytes]).toEqual([[true, false, true, false, true], 1700]);
});
