// Transactional ids: their limit, when they are forgotten, and their stored form.

import { expect, test } from "bun:test";
import { NO_NOTE } from "../../../../src/base/model/group-commands.ts";
import {
  decodeIdState,
  encodeIdState,
  NOBODY,
  placeOfId,
} from "../../../../src/base/model/transactional-id.ts";
import { IdTable } from "../../../../src/engine/topics/id-table.ts";
import { TOPICS_TUNING } from "../../../../src/engine/topics/tuning.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const HOUR_MS = 3_600_000;
const GRACE_MS = 600_000;
const TAG = "0123456789abcdef";
const NEW = {
  scope: "",
  scopeName: "",
  producerId: -1,
  epoch: -1,
  connectedMs: Infinity,
  isVersionTwo: false,
};

const STATE = {
  timeMs: 2 ** 41,
  producerId: 2 ** 53 - 1,
  epoch: 32_766,
  timeoutMs: 900_000,
  phase: "open",
  replaced: NOBODY,
  scope: "shop.*",
  transaction: 2 ** 40,
  committed: { producerId: 5, epoch: 3 },
  isStrict: true,
  isFirst: false,
} as const;

function start(options: SimNodeOptions = {}): SimNode {
  const node = SimNode.ready(simDisk(), options);
  node.topic("t");
  return node;
}

/** Asks for all ids before the first is applied. Resolves with the epoch or the error of each. */
async function init(node: SimNode, ...ids: string[]): Promise<(number | string)[]> {
  const asked = ids.map((id) => node.broker.kafkaTransactions.init({ ...NEW, id }, 600_000, 7));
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

test("beyond the limit the oldest ids go, also after a restart, but none that is open", async () => {
  const options = {
    tuning: { broker: { transactionalIdsMax: 4 } },
    limits: { segmentBytes: 1 << 16, mergeDeltasMax: 0 },
  };
  let node = start(options);
  for (const id of ["open", "d", "c", "b"]) {
    await init(node, id);
    if (id === "open")
      node.wait(node.broker.kafkaTransactions.open({ ...NEW, id, producerId: 7, epoch: 0 }));
  }
  for (let i = 0; i < 10; i++) node.produce(1, "x".repeat(20_000));
  node.rest();
  node = node.restarted(options);

  await init(node, "a", "z");

  const ids = node.broker.transactionViews.recent(NEW).map(({ id }) => id);
  expect(ids).toEqual(["open", "z", "a", "b"]);
  expect(node.broker.kafkaTransactions.counts().evictedIds).toBe(2);
});

test("an id takes less than 200 bytes", () => {
  const table = new IdTable(TOPICS_TUNING);
  const value = encodeIdState(STATE, true, TAG);
  const count = 2 ** 17 - 1;
  for (let i = 0; i < count; i++) {
    const id = `orders-to-invoices-sink-${i % 32}-${1e6 + i}`;
    table.apply({ kind: "keyedSet", ...placeOfId(id), value });
  }
  expect(table.size).toBe(count);
  expect(table.memoryBytes / count).toBeLessThan(200);
});

test("the last epoch is followed by a new producer id", async () => {
  const node = start();
  const epochs = await init(node, ...Array<string>(2 ** 15).fill("a"));
  expect(epochs.slice(-2)).toEqual([2 ** 15 - 2, 0]);
});

test("the state of an id is decoded as it was encoded, in all forms", () => {
  const first = { ...STATE, isFirst: true };
  expect(decodeIdState(encodeIdState(first, true, TAG))).toEqual(first);
  expect(decodeIdState(encodeIdState(STATE, true))).toEqual(STATE);
  const short = { ...STATE, transaction: 0, committed: NOBODY, isStrict: false };
  expect(decodeIdState(encodeIdState(STATE, false))).toEqual(short);
});

test("a position in a deleted topic is not committed to a new topic of that name", () => {
  const node = start({});
  const { kafkaTransactions: transactions, kafkaGroups } = node.broker;
  const sender = { ...NEW, id: "a", producerId: 7, epoch: 0 };
  const caller = { group: "g", generation: -1, memberId: "", instanceId: undefined };
  const position = { topic: "t", partition: 0, nextOffset: 5, ...NO_NOTE };
  node.wait(transactions.init({ ...sender, producerId: -1 }, 60_000, 7));
  node.wait(transactions.open(sender));
  expect(node.wait(transactions.addPositions(sender, caller, [position])).ok).toBe(true);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  node.topic("t");

  const ended = node.wait(transactions.end(sender, true, 8));

  expect(kafkaGroups.positions("g")).toEqual([]);
  expect(ended.ok).toBe(true);
});

test.each([
  ["abort", 0, { producerId: 7, epoch: 1 }],
  ["init", 0, { producerId: 7, epoch: 1 }],
  ["abort", 32_766, { producerId: 8, epoch: 0 }],
  ["init", 32_766, { producerId: 8, epoch: 0 }],
])(
  "after a timeout, an %s in epoch %d gets the next one, until another producer comes",
  async (how, epoch, value) => {
    const node = start();
    const { kafkaTransactions: transactions } = node.broker;
    await init(node, ...Array<string>(epoch + 1).fill("a"));
    const sender = { ...NEW, id: "a", producerId: 7, epoch, isVersionTwo: how === "abort" };
    const recover = () =>
      node.wait(
        how === "init" ? transactions.init(sender, 1000, 8) : transactions.end(sender, false, 8),
      );
    node.wait(transactions.open(sender));
    pass(node, HOUR_MS);

    expect(node.wait(transactions.end(sender, true, 8)).ok).toBe(false);
    expect([recover(), recover()]).toMatchObject([{ value }, { value }]);
    await init(node, "a");
    expect(recover().ok).toBe(false);
  },
);

test.each([
  ["nothing", true],
  ["a transaction", false],
  ["an empty abort", false],
])(
  "with %s earlier in the epoch, a connection from before the term may commit: %p",
  async (earlier, ok) => {
    let node = start();
    await init(node, "a");
    const sender = { ...NEW, id: "a", producerId: 7, epoch: 0, connectedMs: 0 };
    if (earlier === "a transaction") node.wait(node.broker.kafkaTransactions.open(sender));
    if (earlier !== "nothing") node.wait(node.broker.kafkaTransactions.end(sender, false, 8));
    node.wait(node.broker.kafkaTransactions.open(sender));
    node = node.crashed();
    expect(node.wait(node.broker.kafkaTransactions.end(sender, true, 8))).toMatchObject(
      ok ? { ok } : { error: "connectionTooOld" },
    );
  },
);
