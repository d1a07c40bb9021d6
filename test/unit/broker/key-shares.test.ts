// Idempotency keys of a topic with few writes are kept, even if another topic writes very many keys.

import { expect, test } from "bun:test";
import { SimNode, type SimNodeOptions, simDisk } from "../../support/sim/node.ts";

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
