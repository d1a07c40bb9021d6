// What lets a node have very many topics which come and go.

import { expect, test } from "bun:test";
import { EARLIER_TOPICS_MAX, FEATURE } from "../../../../src/base/model/features.ts";
import { topicSlotOf } from "../../../../src/base/model/topic-slots.ts";
import { partitionKey } from "../../../../src/engine/log/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };
const brokerLimits = { topicsMax: 250_000, partitionsMax: 250_000 };

const limitOf = ({ broker }: SimNode, name: string) =>
  Array.from(broker.shares.limits()).find(({ table }) => table.name === name);

test.each([
  [FEATURE.manyTopics - 1, EARLIER_TOPICS_MAX, 100_000],
  [FEATURE.manyTopics, 250_000, 250_000],
])("at feature level %d the limits are %d topics and %d partitions", (level, ...limits) => {
  const node = SimNode.ready(simDisk(), { brokerLimits, featureLevelMax: level });
  expect(["topics", "partitions"].map((name) => limitOf(node, name)?.max)).toEqual(limits);
});

test("the topics and partitions of each scope follow every change, and new scopes", () => {
  const node = SimNode.ready(simDisk());
  const usage = () =>
    ["topics", "partitions"].map((name) => limitOf(node, name)?.usage().get("a.*"));
  const id = node.topic("a.one", 2);
  node.topic("b", 5);
  expect(usage()).toEqual([undefined, undefined]);
  node.broker.shares.configure(["a.*"]);
  expect(usage()).toEqual([1, 2]);
  node.topic("a.two", 1);
  node.topic("a.two", 4);
  expect(usage()).toEqual([2, 6]);
  node.good(node.broker.deletions.deleteTopic({ name: "a.one", id }));
  expect(usage()).toEqual([1, 4]);
});

test("topics share their empty figures and equal settings, and a change concerns only one", () => {
  const node = SimNode.ready(simDisk());
  const [one, other] = ["one", "other"].map((name) => node.replica.state.byId(node.topic(name)));
  expect(one?.settings).toBe(other?.settings);
  node.produce(one?.id ?? 0, "x");
  node.good(node.broker.deletions.deleteBefore({ topic: "one", partition: 0, beforeOffset: 1 }));
  node.good(node.broker.controls.setRetention({ topic: "one", partition: 0, ttlMs: 5000 }));
  expect([one, other].map((it) => [it?.startOffset[0], it?.partitionRules.size])).toEqual([
    [1, 1],
    [0, 0],
  ]);
});

test("an agenda hears only of the records that it wants, and of every other change", () => {
  const node = SimNode.ready(simDisk());
  const [one, other] = [node.topic("one"), node.topic("other")];
  const agenda = node.replica.state.newAgenda(({ name }) => name === "one");
  const take = (): number[] => [...agenda.take(0, () => [])];
  take();
  for (const topic of [one, other]) node.produce(topic, "x");
  expect(take()).toEqual([one]);
  node.good(node.broker.controls.setRetention({ topic: "other", partition: 0, ttlMs: 5000 }));
  expect(take()).toEqual([other]);
});

test("a deletion outdates only the slot of its topic", () => {
  const node = SimNode.ready(simDisk());
  const [kept, gone] = [node.topic("kept"), node.topic("gone")];
  const { broker } = node;
  const before = broker.topicsChanged;
  node.good(broker.deletions.deleteTopic({ name: "gone", id: gone }));
  const isOutdated = (id: number): boolean =>
    (broker.topicsChangedAt[topicSlotOf(id)] ?? 0) > before;
  expect([kept, gone].map(isOutdated)).toEqual([false, true]);
});

test("the log forgets the partitions of deleted topics before it reclaims their files", () => {
  let node = SimNode.ready(simDisk());
  const kept = node.topic("kept");
  node.produce(kept, "stays");
  const ids = Array.from({ length: 50 }, () => {
    const id = node.topic("t");
    node.produce(id, "goes");
    node.good(node.broker.deletions.deleteTopic({ name: "t", id }));
    return id;
  });
  const listed = () =>
    ids.filter((id) => node.replica.log.segments.of(partitionKey(id, 0)).length > 0);
  expect(listed().length).toBeLessThan(4);
  node = node.restarted();
  expect([listed(), node.texts(kept)]).toEqual([[], ["stays"]]);
});

test.each([2 ** 24, 2 ** 30 - 2 ** 20])("topics with ids beyond %d work", (topicId) => {
  let node = SimNode.ready(simDisk(), SMALL);
  const first = { topicId, name: "first", partitions: 1, mode: 0, createdMs: 0 };
  node.replica.writes.add({ kind: "topicCreated", ...first });
  node.rest();
  const [topic, gone] = [node.topic("t", 256), node.topic("gone")];
  expect(topic).toBe(topicId + 1);
  node.produce(topic, "old");
  node.produce(topic, "kept");
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 1 }));
  for (let i = 0; i < 30; i++) node.produce(gone, new Uint8Array(8000));
  node.good(node.broker.deletions.deleteTopic({ name: "gone", id: gone }));
  for (let i = 0; i < 30; i++) node.produce(topicId, new Uint8Array(8000));
  node.rest();
  expect(node.replica.log.counts.merges).toBeGreaterThan(0);
  const { hash } = node.broker.stateHash();

  node = node.crashed(SMALL);

  expect(node.broker.stateHash().hash).toBe(hash);
  expect(node.texts(topic)).toEqual(["kept"]);
  expect(node.topic("next")).toBe(topicId + 3);
});
