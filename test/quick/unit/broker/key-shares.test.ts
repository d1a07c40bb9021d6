// Idempotency keys of a topic with few writes are kept, even if another topic writes very many keys.

import { expect, test } from "bun:test";
import { Shares } from "../../../../src/base/model/shares.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const OPTIONS: SimNodeOptions = { settings: { idempotencyTtlMs: 1e9, idempotencyKeysMax: 160 } };

/** Produces many records with idempotency keys, and lets the node's timer tick from time to time. */
function writeMuch(node: SimNode, topic: number, from: number, count: number): void {
  for (let i = from; i < from + count; i++) {
    node.produce(topic, "x", { idempotencyKey: `much-${i}` });
    if (i % 4 > 0) continue;
    node.clock.pass(50);
    node.replica.tick();
  }
}

test("a retry is recognized, even after another topic has written ten times as many keys as fit into memory", () => {
  let node = SimNode.ready(simDisk(), OPTIONS);
  const [payments, logs] = [node.topic("payments"), node.topic("logs")];
  for (let i = 0; i < 10; i++) node.produce(payments, `${i}`, { idempotencyKey: `payment-${i}` });
  const isKnown = (i: number) =>
    node.outcome(node.send(payments, `${i}`, { idempotencyKey: `payment-${i}` }));

  writeMuch(node, logs, 0, 1600);

  expect(node.replica.state.keys.size).toBe(160);
  for (let i = 0; i < 10; i++) expect(isKnown(i)).toMatchObject({ firstOffset: i, duplicate: 1 });
  // The newest idempotency keys of the busy topic are also kept.
  const again = node.outcome(node.send(logs, "x", { idempotencyKey: "much-1550" }));
  expect(again).toMatchObject({ duplicate: 1 });
  node = node.restarted(OPTIONS);
  for (let i = 0; i < 10; i++) expect(isKnown(i)).toMatchObject({ firstOffset: i, duplicate: 1 });
});

test("keys are not renewed while no new keys arrive, and not after they have expired", () => {
  const node = SimNode.ready(simDisk(), {
    settings: { idempotencyTtlMs: 60_000, idempotencyKeysMax: 160 },
  });
  const [payments, logs] = [node.topic("payments"), node.topic("logs")];
  node.produce(payments, "x", { idempotencyKey: "payment" });
  writeMuch(node, logs, 0, 400);
  node.rest();
  const { renewed } = node.broker.keyShares;
  expect(renewed).toBeGreaterThan(0);
  for (let i = 0; i < 20; i++) node.rest();
  expect(node.broker.keyShares.renewed).toBe(renewed);

  node.clock.pass(120_000);
  writeMuch(node, logs, 1000, 400);

  expect(node.broker.keyShares.renewed).toBe(renewed);
});

const scoped = (): SimNodeOptions => ({
  settings: { idempotencyTtlMs: 1e9, idempotencyKeysMax: 640 },
  brokerLimits: { shares: new Shares(["a.*", "b.*"]) },
});

/** Writes keys to many topics of team B, a hundred per log entry, without a tick in between. */
function burst(node: SimNode, topics: readonly number[], from: number): void {
  for (let i = from; i < from + 3000; i++) {
    const waiter = node.send(topics[i % topics.length]!, "x", { idempotencyKey: `${i}` });
    if (i % 100 < 99) continue;
    node.clock.pass(1);
    node.until(() => node.outcomes.has(waiter));
  }
}

test("a scope keeps its newest keys through bursts to many topics of another, and through restarts", () => {
  let node = SimNode.ready(simDisk(), scoped());
  const own = node.topic("a.t");
  const others = Array.from({ length: 50 }, (_, i) => node.topic(`b.${i}`));
  const pay = (i: number) => node.outcome(node.send(own, "x", { idempotencyKey: `${i}` }));
  for (let i = 0; i < 100; i++) {
    node.clock.pass(1);
    pay(i);
  }

  for (const from of [0, 3000, 6000]) {
    burst(node, others, from);

    for (let i = 60; i < 100; i++) expect(pay(i)).toMatchObject({ firstOffset: i, duplicate: 1 });
    // Its reserve is 40 keys, and one that is close to eviction is there twice.
    expect(node.replica.state.keys.sizeOf(own)).toBeLessThanOrEqual(80);
    node = node.restarted(scoped());
  }
});
