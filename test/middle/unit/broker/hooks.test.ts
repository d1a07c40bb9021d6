// The memory of webhooks' events on simulated nodes: what it outlasts, when it ends, and its limit.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import type { HookEvent } from "../../../../src/engine/broker/mod.ts";
import { problemsOfHooks } from "../../../../src/server/monitor/hook-problems.ts";
import { clusterWithTopic, SimCluster } from "../../../support/sim/cluster.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const HOUR_MS = 3_600_000;

const eventOf = (i: number, rememberMs = HOUR_MS, bytes = 0): HookEvent => ({
  topic: "t",
  digest: encodeText(`${i}`.padEnd(16)),
  rememberMs,
  record: { key: undefined, headers: undefined, value: encodeText(`${i}`.padEnd(bytes)) },
});

test("no copy is answered before the record is committed, and a lost record leaves no memory", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  cluster.isolate(leader);
  const copies = [1, 2].map(() => leader.broker.hooks.receive(eventOf(0)));
  for (const copy of copies) expect(cluster.wait(copy).ok).toBe(false);
  cluster.until(() => cluster.leader() !== leader);
  cluster.heal();
  cluster.settle();

  const again = [1, 2].map(() => cluster.leader().broker.hooks.receive(eventOf(0)));

  expect(again.map((copy) => cluster.good(copy).isRepeat)).toEqual([false, true]);
  expect(cluster.leader().texts(topic)).toEqual(["0"]);
});

test.each([1, 2, 3, 4, 5])(
  "the memory outlasts power losses, re-syncs and leaders (seed %d)",
  (seed) => {
    const cluster = SimCluster.ready({ catchUpBytes: 1, limits: { mergeBytesMin: 1 } }, seed);
    const topic = cluster.topic("t");
    cluster.settle();
    for (let count = 20; count <= 100; count += 20) {
      const { broker } = cluster.leader();
      for (let i = 0; i < count; i++) {
        const { isRepeat } = cluster.good(broker.hooks.receive(eventOf(i, HOUR_MS, 4000)));
        expect(isRepeat).toBe(i < count - 20);
        // These expire, so that rows move and removals reach the state files.
        if (!isRepeat) cluster.good(broker.hooks.receive(eventOf(1000 + i, 10 * i)));
      }
      const [wiped] = cluster.followers();
      wiped.wipe();
      wiped.start();
      cluster.settle();
      const old = cluster.leader();
      old.powerLoss();
      cluster.leader();
      old.start();
      cluster.settle();
    }
    cluster.until(() => cluster.leader().broker.hooks.usage.events === 100);
    cluster.settle();
    for (const node of cluster.nodes) {
      expect(node.texts(topic)).toHaveLength(200);
      expect(node.broker.stateHash()).toEqual(cluster.leader().broker.stateHash());
    }
  },
);

test("a full memory refuses new events until old ones expire, and idempotency keys do not touch it", () => {
  const node = SimNode.ready(simDisk(), {
    tuning: { broker: { hookEventsMax: 50, hookEventsSweptMax: 7 } },
    settings: { idempotencyTtlMs: 1000, idempotencyKeysMax: 2 },
  });
  const { hooks } = node.broker;
  const topic = node.topic("t");
  const problems = () =>
    [...problemsOfHooks("n", undefined, node.broker, 0)].map(({ code }) => code);
  const pass = (ms: number): void => {
    node.clock.pass(ms);
    for (let i = 0; i < 30; i++) {
      hooks.tick();
      node.rest();
    }
  };
  const sent = Array.from({ length: 51 }, (_, i) =>
    hooks.receive(eventOf(i, i % 10 ? HOUR_MS : 2 * HOUR_MS)),
  );
  expect(sent.map((one) => node.refusal(one))).toEqual([...Array(50).fill("none"), "overloaded"]);
  expect(problems()).toEqual(["hook_memory_short"]);
  for (let i = 0; i < 10; i++) node.produce(topic, "x", { idempotencyKey: eventOf(i).digest });

  pass(HOUR_MS - 60_000);
  expect(node.good(hooks.receive(eventOf(7)))).toEqual({ partition: 0, offset: 7, isRepeat: true });
  expect(node.refusal(hooks.receive(eventOf(50)))).toBe("overloaded");

  pass(120_000);
  expect(hooks.usage.events).toBe(5);
  expect(problems()).toEqual([]);
  for (let i = 0; i < 50; i++)
    expect(node.good(hooks.receive(eventOf(i))).isRepeat).toBe(i % 10 === 0);
});

test("the deliveries of one body are capped per minute, and their repeats are not", () => {
  const node = SimNode.ready(simDisk(), { tuning: { broker: { hookCopiesMax: 2 } } });
  node.topic("t");
  const send = (i: number) =>
    node.refusal(node.broker.hooks.receive({ ...eventOf(0), delivery: eventOf(i).digest }));

  expect([1, 2, 3, 1].map(send)).toEqual(["none", "none", "rate_limited", "none"]);
  node.clock.pass(60_000);
  expect(send(3)).toBe("none");
});
