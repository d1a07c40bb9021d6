// Groups that never commit, and jobs that do not move, as the monitors of simulated nodes find them.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { Histogram } from "../../../../src/base/lib/collections/histogram.ts";
import type { QueueSettings, Settlement } from "../../../../src/base/model/queue.ts";
import { type Broker, NodeProbe } from "../../../../src/engine/broker/mod.ts";
import { Monitor } from "../../../../src/server/monitor/mod.ts";
import { Traffic } from "../../../../src/server/serving/mod.ts";
import { subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { clusterWithTopic } from "../../../support/sim/cluster.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const resources = () => ({ diskBytes: 0, memoryBytes: 1, memoryBytesMax: 4 });

function watch(broker: Broker) {
  const monitor = new Monitor({ broker: () => broker, traffic: new Traffic(), resources });
  const probe = new NodeProbe(broker, "sim", new Histogram([1]));
  let nowMs = 0;
  return {
    tick: (): void => {
      nowMs += 1000;
      monitor.tick(nowMs, nowMs);
    },
    said: () => monitor.problems().flatMap(({ topic, message }) => (topic ? message : [])),
    lags: () => Array.from(probe.groups(), ({ group, lag }) => [group, lag]),
    stuckMs: () => [...probe.queues()][0]?.stalledMs,
    chart: () => monitor.history.series("lag").at(-1),
  };
}

function single() {
  const node = SimNode.ready(simDisk(), { tuning: { broker: { firstRebalanceMs: 0 } } });
  const [id, seen] = [node.topic("mail"), watch(node.broker)];
  /** Calls `each` every 10 s. */
  const pass = (seconds: number, each?: () => void): void => {
    for (let second = 0; second < seconds; second++) {
      if (second % 10 === 0) each?.();
      node.clock.pass(1000);
      seen.tick();
      node.wait(Promise.resolve());
    }
  };
  return { node, id, pass, ...seen };
}

function queued(settings: Partial<QueueSettings>) {
  const parts = single();
  const { node, id } = parts;
  const [{ queues }, place] = [node.broker, { topic: "mail", group: "send" }];
  node.good(
    queues.set({ ...place, settings: { isOrderedByKey: true, ...settings }, from: "earliest" }),
  );
  const add = (key: string) => node.produce(id, "x", { key });
  const lease = (): string =>
    node.good(queues.lease({ ...place, limit: 1, leaseMs: undefined, isWaiting: false }).leased)
      .messages[0]?.lease ?? "";
  const settle = (kind: Settlement["kind"], held: string, more = {}) =>
    node.good(
      queues.settle({ ...place, settlements: [{ kind, lease: held, ...more } as Settlement] }),
    );
  const pause = (isPaused: boolean, key?: string) =>
    node.good(queues.admin.pause({ ...place, isPaused, key: key ? encodeText(key) : undefined }));
  return { ...parts, add, lease, settle, pause };
}

test("a group that reads and never commits has a lag at once, and is a problem after 5 minutes", () => {
  const { node, id, pass, said, lags, chart } = single();
  for (const value of "abc") node.produce(id, value);
  const read = () => node.broker.newReaders.note(id, "bill");
  node.broker.newReaders.note(id, "glance");
  pass(290, read);
  expect([said(), chart()]).toEqual([[], 6]);
  pass(30, read);
  expect(said()).toEqual(["Group bill reads, but has never committed: 3 records wait in mail."]);
  pass(300, read);
  expect(lags()).toEqual([["bill", 3]]);
  node.good(commitOne(node.broker, { topic: "mail", group: "bill", partition: 0, offset: 2 }));
  pass(6, read);
  expect([said(), lags(), chart()]).toEqual([[], [["bill", 0]], 0]);
});

test("a Kafka member that never commits is a problem, also once it is restored from the log", () => {
  const { node, id, pass, said } = single();
  node.produce(id, "a");
  const caller = { group: "bill", generation: -1, memberId: "", instanceId: undefined };
  const client = {
    freshId: "one",
    clientId: "c",
    clientHost: "",
    mustRepeat: false,
    canSkipAssignment: false,
  };
  const protocols = [{ name: "range", metadata: subscriptionOf(["mail"]) }];
  const times = { sessionMs: 1_800_000, rebalanceMs: 1_800_000 };
  node.wait(
    node.broker.kafkaGroups.join(
      { ...caller, ...client, ...times, protocolType: "consumer", protocols },
      { scope: "", topics: "" },
    ),
  );
  pass(310);
  expect(said()).toEqual(["Group bill reads, but has never committed: 1 record waits in mail."]);
  const next = watch(node.restarted().broker);
  next.tick();
  expect(next.lags()).toEqual([["bill", 1]]);
});

test("a group that reads at a follower has a lag on all nodes, also after a change of leader", () => {
  const { cluster, topic } = clusterWithTopic();
  cluster.produce(topic, "a");
  const [old, [follower]] = [cluster.leader(), cluster.followers()];
  const watches = cluster.live().map(({ broker }) => watch(broker));
  const pass = (): void => {
    for (const { tick } of watches) tick();
    cluster.pass(1000);
  };
  follower.broker.newReaders.note(topic, "bill");
  for (let i = 0; i < 3; i++) pass();
  cluster.isolate(old);
  cluster.until(() => cluster.live().some((one) => one !== old && one.replica.isLeading));
  pass();
  expect(watches.map(({ lags }) => lags())).toEqual(watches.map(() => [["bill", 1]]));
});

test("a job that a worker extends for ever is named while other jobs move, until it is settled", () => {
  const { add, lease, settle, pass, said, stuckMs } = queued({});
  add("slow");
  const slow = lease();
  add("ada");
  const hung = lease();
  const work = (): void => {
    settle("extend", hung);
    add("bob");
    settle("ack", lease());
  };
  pass(200, () => {
    work();
    settle("extend", slow);
  });
  settle("ack", slow);
  pass(90, work);
  expect(said()).toEqual([]);
  pass(20, work);
  expect(said()).toEqual([
    'Queue send of mail is stuck: a worker has kept job 0:1 (key "ada", 1 attempt) for 5 minutes.',
  ]);
  expect(stuckMs()).toBeGreaterThan(300_000);
  settle("ack", hung);
  pass(2);
  expect([said(), stuckMs()]).toEqual([[], 0]);
});

test.each([{ timeoutMs: 3_600_000 }, { leaseMs: 3_600_000 }])(
  "a long attempt is not stuck with %j",
  (settings) => {
    const { add, lease, settle, pass, said, stuckMs } = queued(settings);
    add("ada");
    add("bob");
    const held = lease();
    pass(320, () => settle("extend", held));
    expect([said(), stuckMs()]).toEqual([[], 0]);
  },
);

test("a job that fails again and again is named with its attempts", () => {
  const { add, lease, settle, pass, said } = queued({ attemptsMax: 100 });
  add("ada");
  pass(310, () => settle("retry", lease(), { delayMs: 9500 }));
  expect(said()).toEqual([
    'Queue send of mail is stuck: job 0:0 (key "ada", 31 attempts) has been failing for 5 minutes.',
  ]);
});

test("the jobs of a paused queue or key are no problem, and a free one behind them is", () => {
  const { node, add, pause, pass, said, stuckMs } = queued({});
  add("ada");
  pause(true);
  pass(320);
  expect([said(), stuckMs()]).toEqual([[], 0]);
  pause(true, "ada");
  pause(false);
  node.wait(node.broker.queues.count("mail", "send"));
  pass(320);
  expect([said(), stuckMs()]).toEqual([[], 0]);
  add("bob");
  pass(310);
  expect(said()).toEqual([
    'Queue send of mail is stuck: no worker has taken job 0:1 (key "bob", 0 attempts) for 5 minutes.',
  ]);
});

test("jobs that the rate holds, or that wait for their retry, are no problem", () => {
  const rated = queued({ rate: { max: 1, perMs: 3_600_000 } });
  const delayed = queued({});
  for (const key of ["ada", "bob"]) rated.add(key);
  rated.settle("ack", rated.lease());
  delayed.add("ada");
  delayed.settle("retry", delayed.lease(), { delayMs: 3_600_000 });
  for (const { pass, said, stuckMs } of [rated, delayed]) {
    pass(320);
    expect([said(), stuckMs()]).toEqual([[], 0]);
  }
});
