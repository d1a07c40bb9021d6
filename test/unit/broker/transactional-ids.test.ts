// Transactional ids: their limit, when they are forgotten, and their stored form.

import { expect, test } from "bun:test";
import { NO_NOTE } from "../../../src/model/group-commands.ts";
import { decodeIdState, encodeIdState } from "../../../src/model/transactional-id.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../support/sim/node.ts";

const HOUR_MS = 3_600_000;
const GRACE_MS = 600_000;

function start(options: SimNodeOptions = {}): SimNode {
  const node = SimNode.ready(simDisk(), options);
  node.topic("t");
  return node;
}

/** Asks for all ids before the first is applied. Resolves with the epoch or the error of each. */
async function init(node: SimNode, ...ids: string[]): Promise<(number | string)[]> {
  const asked = ids.map((id) =>
    node.broker.kafkaTransactions.init({ id, scope: "", producerId: -1, epoch: -1 }, 1000, 7),
  );
  node.rest();
  return (await Promise.all(asked)).map((given) => (given.ok ? given.value.epoch : given.error));
}

function pass(node: SimNode, ...spans: number[]): number {
  for (const elapsedMs of spans) {
    node.clock.pass(elapsedMs);
    node.rest();
  }
  return node.broker.kafkaTransactions.counts().ids;
}

test("an id survives a restart, and is forgotten a week and a grace period after its last use", async () => {
  let node = start();
  await init(node, "idle", "büsy");
  expect(pass(node, 6 * 24 * HOUR_MS, GRACE_MS)).toBe(2);
  node = node.crashed();
  expect(await init(node, "büsy")).toEqual([1]);
  expect(pass(node, 24 * HOUR_MS)).toBe(2);
  expect(pass(node, GRACE_MS)).toBe(1);
  expect(await init(node, "idle", "büsy")).toEqual([0, 2]);
});

test("ids beyond the limit are refused, until others have been idle for an hour", async () => {
  const node = start({ tuning: { broker: { transactionalIdsMax: 2 } } });
  expect(await init(node, "a", "a", "b", "c", "b")).toEqual([0, 1, 0, "policyViolation", 1]);
  expect(pass(node, HOUR_MS, GRACE_MS)).toBe(0);
  expect(await init(node, "c")).toEqual([0]);
});

test("the last epoch is followed by a new producer id", async () => {
  const node = start();
  const epochs = await init(node, ...Array<string>(2 ** 15).fill("a"));
  expect(epochs.slice(-2)).toEqual([2 ** 15 - 2, 0]);
});

test("the state of an id is decoded as it was encoded", () => {
  const state = {
    timeMs: 2 ** 41,
    producerId: 2 ** 53 - 1,
    epoch: 32_766,
    timeoutMs: 900_000,
    phase: "aborted",
    replaced: { producerId: -1, epoch: 0 },
    scope: "shop.*",
  } as const;
  expect(decodeIdState(encodeIdState(state))).toEqual(state);
});

test("a position in a deleted topic is not committed to a new topic of that name", () => {
  const node = start();
  const { kafkaTransactions: transactions, kafkaGroups } = node.broker;
  const sender = { id: "a", scope: "", producerId: 7, epoch: 0 };
  const caller = { group: "g", generation: -1, memberId: "", instanceId: undefined };
  const position = { topic: "t", partition: 0, nextOffset: 5, ...NO_NOTE };
  node.wait(transactions.init({ ...sender, producerId: -1 }, 60_000, 7));
  node.wait(transactions.open(sender));
  expect(node.wait(transactions.stagePositions(sender, caller, [position])).ok).toBe(true);
  node.good(node.broker.deleteTopic(node.broker.topic("t")!));
  node.topic("t");

  const ended = node.wait(transactions.end(sender, true));

  expect(kafkaGroups.positions("g")).toEqual([]);
  expect(ended).toEqual({ ok: false, error: "unknownProducerId" });
});
