// The monitor, retention and the maintenance of the log leave out what rests, and miss nothing by that.

import { expect, spyOn, test } from "bun:test";
import type { Broker } from "../../../../src/engine/broker/mod.ts";
import { Monitor } from "../../../../src/server/monitor/mod.ts";
import { Traffic } from "../../../../src/server/serving/mod.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { clusterWithTopic } from "../../../support/sim/cluster.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const HOUR_MS = 3_600_000;
const resources = () => ({ diskBytes: 0, memoryBytes: 1, memoryBytesMax: 4 });
const rule = (topic: string, ttlMs: number, maxBytes = 0, partition?: number) =>
  ({ topic, partition, ttlMs, maxBytes }) as const;

/** A node with a monitor. `second` lets one pass, and returns how many topics the monitor and retention have visited. */
function scene() {
  const node = SimNode.ready(simDisk());
  const { broker, clock, replica } = node;
  const traffic = new Traffic();
  const monitor = new Monitor({ broker: () => broker, traffic, resources });
  const surveyed = spyOn(broker.firings, "refusedIn");
  const ruled = spyOn(replica.state, "ruleOf");
  const second = (): { monitor: number; retention: number } => {
    surveyed.mockClear();
    ruled.mockClear();
    clock.pass(700);
    broker.retentionPass.start();
    node.rest();
    monitor.tick(clock.monotonic, clock.wall);
    const retention = new Set(ruled.mock.calls.map(([topic]) => topic)).size;
    return { monitor: surveyed.mock.calls.length, retention };
  };
  const pass = (seconds: number): void => {
    for (let i = 0; i < seconds; i++) second();
  };
  return { node, broker, traffic, monitor, second, pass };
}

test("idle topics with rules, groups and queues get no visit, and a write or a read wakes only its topic", () => {
  const { node, broker, traffic, monitor, second, pass } = scene();
  const ids = Array.from({ length: 8 }, (_, i) => {
    const [topic, id] = [`t${i}`, node.topic(`t${i}`)];
    node.good(broker.controls.setRetention(rule(topic, HOUR_MS, 1000)));
    node.produce(id, "x");
    node.good(commitOne(broker, { topic, group: "g", partition: 0, offset: 0 }));
    const settings = { isRetaining: true, deadLetter: "dead" } as const;
    node.good(broker.queues.set({ topic, group: "q", settings, from: "latest" }));
    return id;
  });
  expect(second()).toEqual({ monitor: 8, retention: 8 });
  pass(1);
  expect(second()).toEqual({ monitor: 0, retention: 0 });
  expect([...monitor.topics()]).toHaveLength(8);

  pass(10);
  const [written = 0, read = 0] = ids;
  node.produce(written, "y");
  traffic.of(read).recordsOut += 100;
  expect(second()).toEqual({ monitor: 2, retention: 1 });
  // The reads count for the last second, not for the whole rest.
  expect(monitor.ratesOf(read).reads).toBeCloseTo(100 * (1 - Math.exp(-1 / 3)), 0);
  expect(monitor.cluster).toMatchObject({ lag: 1, readyJobs: 1 });
});

test.each([
  ["the rule of the topic", rule("t", 1000)],
  ["the rule of a partition", rule("t", 1000, 0, 0)],
  ["the rule of all topics", rule("*", 0, 1)],
])("a resting topic loses its records in the first pass after %s has changed", (_, change) => {
  const { node, broker, second, pass } = scene();
  const id = node.topic("t");
  node.good(broker.controls.setRetention(rule("t", HOUR_MS)));
  for (const text of ["a", "b"]) node.produce(id, text);
  pass(3);
  expect(second().retention).toBe(0);
  node.good(broker.controls.setRetention(change));
  second();
  expect(node.texts(id)).toEqual(change.maxBytes > 0 ? ["b"] : []);
});

test("retention wakes a topic when its oldest record is due by the log's clock, whatever the wall clock does", () => {
  const { node, broker, second, pass } = scene();
  const id = node.topic("t");
  node.good(broker.controls.setRetention(rule("t", HOUR_MS)));
  const dueMs = broker.now() + HOUR_MS;
  node.produce(id, "old");
  pass(3);
  node.clock.wall -= 24 * HOUR_MS;
  expect(second().retention).toBe(0);
  node.clock.wall += 48 * HOUR_MS;
  while (broker.now() < dueMs) {
    expect(node.texts(id)).toEqual(["old"]);
    broker.retentionPass.start();
    node.clock.pass(1000);
    node.replica.tick();
    node.clock.pass(60_000);
  }
  second();
  expect(node.texts(id)).toEqual([]);
});

test("records behind a transaction lose their protection from retention when it is aborted", () => {
  const { node, broker, second, pass } = scene();
  const id = node.topic("t");
  node.good(broker.controls.setRetention(rule("t", 1000)));
  const producer = new SimTransactor(() => node, "tx");
  producer.write(id, 0, ["open"]);
  node.produce(id, "behind");
  pass(3);
  expect([second().retention, broker.records.range(id, 0).startOffset]).toEqual([0, 0]);
  producer.end(false);
  second();
  expect(broker.records.range(id, 0).startOffset).toBe(2);
});

test("the monitor visits a resting topic once an hour, because its groups age by the hour", () => {
  const { node, second, pass } = scene();
  node.topic("t");
  pass(2);
  node.clock.pass(HOUR_MS);
  expect([second().monitor, second().monitor]).toEqual([1, 0]);
});

test("a topic that is created again has neither the lag nor the due time of its predecessor", () => {
  const { node, broker, monitor, second, pass } = scene();
  const old = node.topic("t");
  node.good(broker.controls.setRetention(rule("t", 48 * HOUR_MS)));
  for (const text of ["a", "b", "c"]) node.produce(old, text);
  node.good(commitOne(broker, { topic: "t", group: "g", partition: 0, offset: 0 }));
  node.clock.pass(30 * HOUR_MS);
  pass(3);
  expect([second().monitor, monitor.cluster?.lag]).toEqual([0, 2]);

  node.good(broker.deletions.deleteTopic({ id: old, name: "t" }));
  const id = node.topic("t");
  node.produce(id, "new");
  node.clock.pass(30 * HOUR_MS);
  pass(2);
  expect([[...monitor.topics()].length, monitor.cluster?.lag]).toEqual([1, 0]);
  expect(node.texts(id)).toEqual(["new"]);
});

test("a topic rests once its lagging group is abandoned, and wakes when the group has a member", () => {
  const { node, broker, monitor, second, pass } = scene();
  const topicId = node.topic("t");
  for (const text of ["a", "b"]) node.produce(topicId, text);
  node.good(commitOne(broker, { topic: "t", group: "g", partition: 0, offset: 0 }));
  const said = (): string[] =>
    monitor.problems().flatMap(({ group, message }) => (group ? message : []));
  pass(10);
  expect([second().monitor, said()]).toEqual([1, ["Group g has stopped: 1 record waits in t."]]);
  for (let i = 0; i < 3600; i++) {
    node.clock.pass(1000);
    monitor.tick(node.clock.monotonic, node.clock.wall);
  }
  expect([second().monitor, said(), monitor.cluster?.lag]).toEqual([0, [], 1]);

  spyOn(broker.groupMembers, "groups").mockReturnValue([{ topicId, group: "g" }]);
  spyOn(broker.groupMembers, "count").mockReturnValue({ members: 1, protocol: "kafka" });
  second();
  expect(said()).toEqual(["Group g has members, but commits nothing: 1 record waits in t."]);
});

test("a new leader deletes and counts what has not changed since it followed, also after a re-sync", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  const [next] = cluster.followers();
  const broker = (): Broker | undefined => (next.hasReplica ? next.broker : undefined);
  const monitor = new Monitor({ broker, traffic: new Traffic(), resources });
  const pass = (seconds: number): void => {
    for (let i = 0; i < seconds; i++) {
      cluster.pass(1000);
      broker()?.retentionPass.start();
      monitor.tick(cluster.nowMs, cluster.nowMs);
    }
  };
  const jobs = cluster.topic("jobs");
  cluster.good(
    leader.broker.queues.set({ topic: "jobs", group: "q", settings: {}, from: "latest" }),
  );
  cluster.good(leader.broker.controls.setRetention(rule("t", 1000)));
  pass(2);
  next.kill();
  cluster.produce(topic, "old");
  cluster.produce(jobs, "job");
  next.wipe();
  next.start();
  cluster.settle();
  pass(3);
  expect([...monitor.topics()].map(({ bytes }) => bytes > 0)).toEqual([true, true]);
  expect(next.texts(topic)).toEqual(["old"]);

  cluster.good(leader.broker.handOver.request(next.id));
  cluster.until(() => next.replica.isLeading);
  pass(2);
  expect(next.texts(topic)).toEqual([]);
  expect(monitor.cluster?.readyJobs).toBe(1);
});

test("an idle log looks after its files once a second, and at each tick after a write or a request to compact", () => {
  const { node, broker } = scene();
  const id = node.topic("t");
  const reclaim = spyOn(node.replica.log, "reclaim");
  const looksIn = (ticks: number): number => {
    reclaim.mockClear();
    const untilMs = node.clock.monotonic + 50 * ticks;
    node.until(() => node.clock.monotonic >= untilMs);
    return reclaim.mock.calls.length;
  };
  for (const stir of [() => node.produce(id, "x"), () => broker.compact()]) {
    // The node saves its position once more, within ten seconds.
    looksIn(260);
    expect(looksIn(300)).toBe(15);
    stir();
    expect(looksIn(20)).toBe(20);
  }
});

/** Makes one random change of a node's topics, and returns without waiting for background work. */
function changer(node: SimNode, prng: Prng): () => void {
  const { broker } = node;
  const producer = new SimTransactor(() => node, "tx");
  let isOpen = false;
  return () => {
    const [topic, partition] = [`t${prng.below(4)}`, prng.below(2)];
    const id = broker.topic(topic)?.id ?? node.topic(topic, 2);
    const queue = { topic, group: "q" };
    const offset = broker.records.range(id, partition).nextOffset - 1 - prng.below(2);
    const work = (): void => {
      const request = { ...queue, limit: 5, leaseMs: 5000, isWaiting: false };
      const leased = node.wait(broker.queues.lease(request).leased);
      const kind = prng.below(3) === 0 ? "reject" : "ack";
      const messages = leased.ok ? leased.value.messages : [];
      const settlements = messages.map(({ lease }) => ({ kind, lease, reason: "" }) as const);
      if (messages.length > 0) node.wait(broker.queues.settle({ ...queue, settlements }));
    };
    const transact = (): void => {
      if (isOpen) producer.end(prng.below(2) === 0);
      else producer.write(id, partition, ["open"]);
      isOpen = !isOpen;
    };
    const ttlMs = prng.below(3) * 20_000;
    const changes: (() => unknown)[] = [
      () => node.produce(id, "x", { partition }),
      () => node.produce(id, "y", { partition }),
      () => offset >= 0 && node.wait(commitOne(broker, { topic, group: "g", partition, offset })),
      () => node.wait(broker.deleteGroup({ topic, group: prng.below(2) === 0 ? "g" : "q" })),
      () => broker.newReaders.note(id, "new"),
      () => node.wait(broker.queues.set({ ...queue, settings: {}, from: "earliest" })),
      work,
      transact,
      () =>
        node.wait(
          broker.controls.setRetention(rule(prng.below(4) ? topic : "*", ttlMs, prng.below(2))),
        ),
      () =>
        isOpen || prng.below(3) > 0 || node.wait(broker.deletions.deleteTopic({ id, name: topic })),
      () => isOpen || prng.below(3) > 0 || node.clock.pass(13 * HOUR_MS),
    ];
    changes[prng.below(changes.length)]?.();
  };
}

test.each(seeds(runs(16)))(
  "the monitor and retention find what they would find in all topics, seed %d",
  (seed) => {
    const { node, broker, monitor, second } = scene();
    const { clock, replica } = node;
    const prng = new Prng(seed);
    const change = changer(node, prng);
    const traffic = new Traffic();
    const thorough = new Monitor({ broker: () => broker, traffic, resources });
    const shown = (one: Monitor) => ({
      topics: [...one.topics()].map(({ topic, bytes }) => [topic, bytes]),
      lag: one.cluster?.lag,
      readyJobs: one.cluster?.readyJobs,
      writes: one.cluster?.writesPerSecond,
      problems: one.problems(),
    });
    for (let step = 0; step < 50; step++) {
      change();
      for (let left = prng.below(3) === 0 ? 15 : 1; left > 0; left--) {
        const dueMs = broker.now();
        second();
        for (const { id } of broker.topics()) traffic.onRecords(id);
        thorough.tick(clock.monotonic, clock.wall);
        expect(shown(monitor)).toEqual(shown(thorough));
        if (left > 1) continue;
        const starts = (): number[][] =>
          Array.from(replica.state.topics(), (one) => [...one.startOffset]);
        const before = starts();
        // The limits of the time at which the last pass began.
        const pass = broker.retentionPass.run((topic, partition) => {
          const { ttlMs, maxBytes } = replica.state.ruleOf(topic, partition);
          return { ttlMs: ttlMs && ttlMs + broker.now() - dueMs, maxBytes };
        });
        node.good(pass);
        expect(starts()).toEqual(before);
      }
    }
  },
);
