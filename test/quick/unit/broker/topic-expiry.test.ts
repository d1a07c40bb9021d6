// A topic expires on time across restarts, and never early.

import { expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { FEATURE } from "../../../../src/base/model/features.ts";
import { onlyOutcome } from "../../../../src/engine/broker/mod.ts";
import { EXPIRY } from "../../../../src/engine/topics/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const expiry = (ms) => new Map([[EXPIRY, `${ms}`]]);
const create = (node, ms = DAY) =>
  node.broker.createTopic({ name: "t", partitions: 1, settings: expiry(ms) });

/** Lets time pass, and returns whether the topic is still there. */
async function lasts(node, ms) {
  node.clock.pass(ms);
  for (let step = 0; step < 3; step++) {
    node.broker.topicExpiry.tick();
    node.rest();
    await Promise.resolve();
  }
  return node.broker.topic("t") !== undefined;
}

/** Restarts a node, after so many other records that those of the topic are only in saved state. */
function restartedFromState(node) {
  const other = node.topic("other");
  for (let i = 0; i < 40; i++) node.produce(other, "x".repeat(100_000));
  node.rest();
  const next = node.restarted();
  expect(next.replica.state.byName("t").writtenMs).toBe(0);
  return next;
}

test("each record renews the expiry, and so does the closing", async () => {
  const node = SimNode.ready(simDisk());
  const { topicId } = node.good(create(node));

  expect(await lasts(node, DAY - HOUR)).toBe(true);
  node.produce(topicId, "v");
  expect(await lasts(node, DAY - HOUR)).toBe(true);
  node.good(node.broker.closeTopic("t"));

  expect([await lasts(node, DAY - MINUTE), await lasts(node, MINUTE)]).toEqual([true, false]);
});

test("a restart does not begin the period anew once the topic has been quiet", async () => {
  const before = SimNode.ready(simDisk());
  before.produce(before.good(create(before)).topicId, "v");
  await lasts(before, 12 * HOUR);

  const node = restartedFromState(before);

  expect([await lasts(node, 11 * HOUR), await lasts(node, HOUR)]).toEqual([true, false]);
});

test("a record after the last mark counts from the restart", async () => {
  const before = SimNode.ready(simDisk());
  const { topicId } = before.good(create(before));
  before.produce(topicId, "v");
  await lasts(before, 23 * HOUR);
  before.produce(topicId, "v");

  const node = restartedFromState(before);

  const seen = [await lasts(node, 0), await lasts(node, 23 * HOUR), await lasts(node, HOUR)];
  expect(seen).toEqual([true, true, false]);
});

test("after an outage, a writer has a minute to go on", async () => {
  const before = SimNode.ready(simDisk());
  before.good(create(before, HOUR));
  before.clock.pass(DAY);

  const node = before.restarted();

  expect([await lasts(node, MINUTE / 2), await lasts(node, MINUTE)]).toEqual([true, false]);
});

test("an expiry that is set later counts from then", async () => {
  const node = SimNode.ready(simDisk());
  node.produce(node.topic("t"), "v");
  expect(await lasts(node, 400 * DAY)).toBe(true);

  const request = { name: "t", changesOf: () => succeed(expiry(DAY)) };
  node.good(node.broker.topicChanges.configure([request]).then(onlyOutcome));

  expect([await lasts(node, DAY - MINUTE), await lasts(node, MINUTE)]).toEqual([true, false]);
});

test("a record that is not applied yet keeps its topic", async () => {
  const node = SimNode.ready(simDisk());
  const { topicId } = node.good(create(node));
  node.clock.pass(DAY);

  node.send(topicId, "in time");

  expect(await lasts(node, 0)).toBe(true);
});

test("a queue that is not applied yet keeps its topic from being closed", () => {
  const node = SimNode.ready(simDisk());
  node.topic("t");

  void node.broker.queues.set({ topic: "t", group: "q", settings: {} });

  expect(node.refusal(node.broker.closeTopic("t"))).toBe("topic_in_use");
});

test("below their feature level, closing and expiry are refused by name", () => {
  const node = SimNode.ready(simDisk(), { featureLevelMax: FEATURE.topicEnds - 1 });
  node.topic("u");

  const byWriter = node.broker.createTopic({ name: "v", partitions: 1, writer: { isAdmin: true } });

  for (const answer of [create(node), byWriter, node.broker.closeTopic("u")])
    expect(node.wait(answer).error.message).toMatch(/below feature level 10/);
});
