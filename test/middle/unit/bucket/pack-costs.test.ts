// The requests for packs follow the data of a topic, and not the traffic of others or the size of the memory.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";

const SEGMENT_BYTES = 1 << 15;
const OPTIONS = { limits: { segmentBytes: SEGMENT_BYTES, slabBytes: 1 << 13, tailBytes: 1 << 15 } };

const noise = (prng: Prng): Uint8Array => Uint8Array.from({ length: 2000 }, () => prng.below(256));

/** Writes a small record to a quiet topic for each segment of a busy one. */
function quietBesideBusy(localBytes: number) {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const tiering = startTiering(node, { localBytes });
  const [busy, quiet, prng] = [node.topic("busy"), node.topic("quiet"), new Prng(1)];
  const values = Array.from({ length: 40 }, (_, i) => `quiet ${i}`);
  for (const value of values) {
    node.produce(quiet, value);
    for (let i = 0; i < 16; i++) node.produce(busy, noise(prng));
    runFor(node, 200);
  }
  runFor(node, 6000);
  const { packs } = node.replica.state;
  expect(packs.nextNumber(busy)).toBeGreaterThan(10);
  return { node, ...tiering, quiet, values, packs: packs.nextNumber(quiet) };
}

test("a quiet topic stays local while the budget has room for it", () => {
  const { node, status, quiet, values, packs } = quietBesideBusy(6 * SEGMENT_BYTES);
  expect(packs).toBe(0);
  expect(status.backlogBytes).toBe(0);
  expect(node.texts(quiet)).toEqual(values);
});

test("a small pack takes one GET", () => {
  const { node, store, quiet, values, packs } = quietBesideBusy(1);
  const { get } = store.counts;
  expect(packs).toBeGreaterThan(30);
  expect(node.texts(quiet)).toEqual(values);
  expect(store.counts.get - get).toBe(packs);
});

test.each([1 << 24, 400_000])(
  "40 topics get one pack each with %d bytes of memory",
  (memoryBytes) => {
    const node = SimNode.ready(simDisk(), OPTIONS);
    const topics = Array.from({ length: 40 }, (_, i) => node.topic(`t${i}`));
    const prng = new Prng(1);
    for (let i = 0; i < 12; i++) for (const topic of topics) node.produce(topic, noise(prng));
    node.rest();
    const { store } = startTiering(node, { memoryBytes });
    runFor(node, 10_000);

    expect(store.counts.put).toBe(topics.length);
    expect(topics.map((topic) => node.values(topic).length)).toEqual(topics.map(() => 12));
  },
);

test("small topics that expire soon get no packs while the disk has room", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const settings = new Map([["expire.after.ms", "86400000"]]);
  const topics = Array.from(
    { length: 40 },
    (_, i) =>
      node.good(node.broker.createTopic({ name: `t${i}`, partitions: 1, settings })).topicId,
  );
  const year = new Map([["expire.after.ms", `${365 * 86_400_000}`]]);
  const lasting = node.good(
    node.broker.createTopic({ name: "lasting", partitions: 1, settings: year }),
  ).topicId;
  const prng = new Prng(1);
  for (let i = 0; i < 6; i++)
    for (const topic of [...topics, lasting]) node.produce(topic, noise(prng));
  node.rest();
  const { store, status } = startTiering(node, {});
  runFor(node, 10_000);

  expect(node.replica.state.packs.topicIds()).toEqual([lasting]);
  expect([store.counts.put, status.backlogBytes]).toEqual([1, 0]);
  expect(topics.map((topic) => node.values(topic).length)).toEqual(topics.map(() => 6));
});
