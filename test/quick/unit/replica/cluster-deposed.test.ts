// What happens after the leader is cut off from the cluster: to its unfinished writes, its log, its idempotency keys and
// its error replies, and what the next leader does with them.

import { expect, test } from "bun:test";
import type { Result } from "../../../../src/base/lib/result.ts";
import type { Refusal } from "../../../../src/base/model/errors.ts";
import { partitionKey } from "../../../../src/engine/log/mod.ts";
import { decodePeer } from "../../../../src/engine/replica/peers/peer-codec.ts";
import { clusterWithTopic, SimCluster } from "../../../support/sim/cluster.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import type { SimMember } from "../../../support/sim/member.ts";

/** Creates a cluster with a topic of one record, and cuts its leader off from the other nodes. */
function cutOff(): {
  readonly cluster: SimCluster;
  readonly topic: number;
  readonly old: SimMember;
} {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "first");
  cluster.settle();
  const old = cluster.leader();
  cluster.isolate(old);
  return { cluster, topic, old };
}

/** Waits until a node other than `old` is the leader. */
function next(cluster: SimCluster, old: SimMember): SimMember {
  cluster.until(() => cluster.live().some((node) => node !== old && node.replica.isLeading));
  cluster.until(() => !old.replica.isLeading);
  return cluster.leader();
}

test("a deposed leader redirects the writes whose entries another leader has replaced, or has not reached", () => {
  const { cluster, topic, old } = cutOff();
  const waiters = ["a", "b", "c"].map((text) => {
    const waiter = old.send(topic, text);
    cluster.pass(20);
    return waiter;
  });
  next(cluster, old);
  expect(waiters.some((waiter) => old.isAnswered(waiter))).toBe(false);
  cluster.heal();
  for (const waiter of waiters) expect(old.refused(waiter).code).toBe("redirect_to_leader");
  cluster.settle();
  expect(old.texts(topic)).toEqual(["first"]);
});

test("a deposed leader confirms the writes that the next one commits, and claims only a majority", () => {
  const { cluster, topic, leader: old } = clusterWithTopic();
  for (const other of cluster.followers()) cluster.network.block(other.id, old.id);
  const waiters = ["majority", "all"].map((ack) => old.send(topic, ack, { ack }));
  const created = old.broker.createTopic({
    name: "u",
    partitions: 1,
    mode: "sealed",
    ttlMs: 0,
    maxBytes: 0,
  });
  next(cluster, old);
  cluster.heal();
  expect(waiters.map((waiter) => old.stored(waiter).synced)).toEqual([1, 0]);
  // This one is safe to repeat, so it did not wait while the node was cut off.
  expect(cluster.wait(created)).toMatchObject({ error: { fields: { outcome: "unknown" } } });
  cluster.settle();
  expect(old.broker.topic("u")).toBeDefined();
});

/** Hands over leadership to a node. */
function handTo(cluster: SimCluster, to: SimMember): void {
  cluster.good(cluster.leader().broker.handOver.request(to.id));
  cluster.until(() => to.replica.isLeading);
}

test("a write that is in the log of a deposed leader ends with an unknown outcome if that stays cut off", () => {
  const { cluster, topic, old } = cutOff();
  const waiter = old.send(topic, "sealed");
  cluster.until(() => old.replica.log.syncedIndex === old.replica.raft.lastIndex);
  next(cluster, old);

  expect(old.refused(waiter)).toMatchObject({ code: "timeout", fields: { outcome: "unknown" } });
});

test("a linearizable read outlasts a short break, and ends at a node that stays cut off", () => {
  const { cluster, old } = cutOff();
  const patient = old.broker.readBarrier(60_000);
  cluster.pass(3000);
  cluster.heal();
  cluster.good(patient);

  cluster.isolate(old);
  const startMs = cluster.nowMs;

  expect(cluster.wait(old.broker.readBarrier(60_000))).toMatchObject({
    error: { code: "no_quorum" },
  });
  expect(cluster.nowMs - startMs).toBeLessThan(10_000);
});

test("a request that waits for the leader's confirmation is refused as soon as the lead is lost", () => {
  const { cluster, old } = cutOff();
  const outcomes: string[] = [];
  old.replica.confirm(
    () => outcomes.push("confirmed"),
    ({ code }) => outcomes.push(code),
  );

  cluster.until(() => !old.replica.isLeading);

  expect(outcomes).toEqual(["not_leader"]);
});

test("a write that was not yet in the log of a deposed leader is redirected", () => {
  const { cluster, topic, old } = cutOff();
  old.disk.isStalled = true;
  const sealed = old.send(topic, "sealed");
  cluster.until(() => !old.replica.log.isIdle);
  const open = old.send(topic, "open");
  next(cluster, old);

  expect(old.refused(sealed).code).toBe("timeout");
  expect(old.refused(open).code).toBe("not_leader");

  old.disk.isStalled = false;
  cluster.heal();
  cluster.settle();

  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(["first"]);
});

test("a deposed leader that knows its successor redirects writes that were not yet in its log", () => {
  const { cluster, topic, leader: old } = clusterWithTopic();
  // The followers receive nothing from the leader, but the leader receives their messages.
  for (const other of cluster.followers()) cluster.network.block(old.id, other.id);
  old.disk.isStalled = true;
  old.send(topic, "sealed");
  cluster.until(() => !old.replica.log.isIdle);
  const open = old.send(topic, "open");
  cluster.until(() => old.isAnswered(open));
  cluster.until(() => old.replica.gate.refusal?.code === "redirect_to_leader");
  const late = old.send(topic, "late");

  expect(["not_leader", "redirect_to_leader"]).toContain(old.refused(open).code);
  expect(old.refused(late).fields).toEqual({ leader_url: `http://${cluster.leader().id}` });
});

test("a deposed leader that returns removes entries that only it had, and their offsets are used for other records", () => {
  const { cluster, topic, old } = cutOff();
  for (let i = 0; i < 3; i += 1) old.send(topic, `lost ${i}`);
  cluster.until(() => old.replica.log.syncedIndex > old.replica.raft.commitIndex);
  const leader = next(cluster, old);
  const { firstOffset } = leader.stored(leader.send(topic, "kept"));
  cluster.heal();
  cluster.settle();

  expect(firstOffset).toBe(1);
  expect(old.hasSaid("log_truncated")).toBe(true);
  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(["first", "kept"]);
  for (const node of cluster.nodes) expect(node.entries()).toEqual(leader.entries());

  // The old leader's truncated entries must stay removed after a restart that reads the whole log.
  old.powerLoss();
  old.start();
  cluster.settle();

  expect(old.texts(topic)).toEqual(["first", "kept"]);
  expect(old.entries()).toEqual(cluster.leader().entries());
});

test("entries that are removed while they are still being written never appear again", () => {
  const { cluster, topic, old } = cutOff();
  old.disk.isStalled = true;
  for (let i = 0; i < 3; i += 1) {
    old.send(topic, `lost ${i}`);
    cluster.pass(20);
  }
  const leader = next(cluster, old);
  leader.stored(leader.send(topic, "kept"));
  cluster.heal();
  cluster.until(() => old.hasSaid("log_truncated"));
  old.powerLoss();
  old.start();
  cluster.settle();

  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(["first", "kept"]);
});

test("a retry with an idempotency key is stored once: the new leader returns the offset of the first request", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "first");
  const old = cluster.leader();
  // The leader receives no replies: the followers have the write, but the leader does not learn this.
  for (const other of cluster.followers()) cluster.network.block(other.id, old.id);
  const waiter = old.send(topic, "once", { idempotencyKey: "k" });
  const leader = next(cluster, old);

  expect(old.refused(waiter).code).toBe("timeout");
  expect(leader.stored(leader.send(topic, "once", { idempotencyKey: "k" }))).toMatchObject({
    firstOffset: 1,
    duplicate: 1,
    synced: -1,
  });
  cluster.heal();
  cluster.settle();
  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(["first", "once"]);
});

test("a retry with an idempotency key is stored exactly once if the first write was lost with its leader", () => {
  const { cluster, topic, old } = cutOff();
  const waiter = old.send(topic, "again", { idempotencyKey: "k" });
  const leader = next(cluster, old);
  expect(old.refused(waiter).code).toBe("timeout");
  const retries = [1, 2, 3].map(() => leader.send(topic, "again", { idempotencyKey: "k" }));

  expect(retries.map((retry) => leader.stored(retry).duplicate)).toEqual([0, 1, 1]);
  expect(retries.map((retry) => leader.stored(retry).firstOffset)).toEqual([1, 1, 1]);
  cluster.heal();
  cluster.settle();
  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(["first", "again"]);
});

test("a deposed leader forgets the idempotency keys of unfinished writes, and can lead again without them", () => {
  const { cluster, topic, old } = cutOff();
  // Give the old leader many uncommitted entries: when it leads again, the log must still end before the index of its lost write.
  for (let i = 0; i < 10; i += 1) {
    old.send(topic, `lost ${i}`);
    cluster.pass(5);
  }
  old.send(topic, "x", { idempotencyKey: "k" });
  cluster.pass(5);
  const { lastIndex } = old.replica.raft;
  next(cluster, old);
  cluster.heal();
  cluster.settle();
  handTo(cluster, old);
  expect(old.replica.appliedIndex).toBeLessThan(lastIndex);
  const stored = old.stored(old.send(topic, "x", { idempotencyKey: "k" }));

  expect(stored).toMatchObject({ duplicate: 0, firstOffset: 1 });
  expect(old.texts(topic)).toEqual(["first", "x"]);
});

test("every leader answers an idempotency key with its first offset, also after a restart of all nodes", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "first");
  cluster.produce(topic, "keyed", { idempotencyKey: "k" });
  cluster.produce(topic, "last");
  for (const node of cluster.nodes) node.kill();
  for (const node of cluster.nodes) node.start();
  for (const node of cluster.nodes) {
    cluster.settle();
    if (!node.replica.isLeading) handTo(cluster, node);
    expect(node.stored(node.send(topic, "keyed", { idempotencyKey: "k" }))).toMatchObject({
      firstOffset: 1,
      duplicate: 1,
    });
    expect(node.stored(node.send(topic, "other", { idempotencyKey: "k" }))).toMatchObject({
      firstOffset: 1,
      duplicate: 2,
    });
  }
});

test("a leader that cannot confirm its leadership does not refuse requests based on its possibly old state", () => {
  const { cluster, topic, old } = cutOff();
  const { broker } = old;
  const create = { partitions: 2, mode: "sealed" as const, ttlMs: 0, maxBytes: 0 };
  const answers: Promise<Result<unknown, Refusal>>[] = [
    broker.createTopic({ name: "t", ...create }),
    broker.deletions.deleteTopic({ id: 0, name: "nothing" }),
    broker.controls.setRetention({
      topic: "nothing",
      partition: undefined,
      ttlMs: 1,
      maxBytes: undefined,
    }),
    commitOne(broker, { topic: "t", group: "g", partition: 0, offset: 5 }),
    commitOne(broker, { topic: "nothing", group: "g", partition: 0, offset: 0 }),
  ];
  const waiters = [
    old.send(topic, "x", { expectedOffset: 7 }),
    old.send(topic, "x", { expectedOffset: 0 }),
  ];
  next(cluster, old);
  const codes = [
    ...answers.map((answer) => cluster.refusal(answer)),
    ...waiters.map((waiter) => old.refused(waiter).code),
  ];

  for (const code of codes) expect(["not_leader", "redirect_to_leader", "timeout"]).toContain(code);
});

test("a deposed leader that is elected again does not refuse a request based on its state before", () => {
  const { cluster, topic, old } = cutOff();
  // The process is frozen while another leader stores a record.
  old.isUp = false;
  cluster.until(() => cluster.leader() !== old);
  const between = cluster.leader();
  between.stored(between.send(topic, "second"));
  old.isUp = true;
  const waiter = old.send(topic, "third", { expectedOffset: 2 });
  // The old leader's request for a confirmation does not reach its successor.
  between.transport.tap = (delivery) => {
    const sent = delivery.kind === "message" ? decodePeer(delivery.bytes) : undefined;
    return sent?.kind === "raft" && sent.message.kind === "readIndex" ? undefined : delivery;
  };
  cluster.heal();
  cluster.until(() => old.replica.appliedIndex === between.replica.appliedIndex);

  handTo(cluster, old);

  expect(old.refused(waiter).code).toBe("redirect_to_leader");
  expect(old.replica.isLeading).toBe(true);
  expect(old.stored(old.send(topic, "third", { expectedOffset: 2 })).firstOffset).toBe(2);
});

test("a requested retention pass does not succeed on a leader that is deposed meanwhile", () => {
  const { cluster, topic, old } = cutOff();

  const collected = cluster.wait(old.broker.deletions.collect({ maxAgeMs: 1, maxBytes: 0 }));

  expect(collected).toMatchObject({ ok: false, error: { code: "not_leader" } });
  expect(next(cluster, old).broker.records.range(topic, 0).startOffset).toBe(0);
});

test("a leader that can confirm its leadership refuses requests based on the committed state", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  const leader = cluster.leader();
  const create = { name: "t", partitions: 2, isStrict: true };
  const stored = leader.send(topic, "x");
  const refused = leader.send(topic, "y", { expectedOffset: 0 });

  expect(leader.refused(refused)).toMatchObject({
    code: "offset_mismatch",
    fields: { next_offset: 1 },
  });
  expect(leader.synced(stored)).toEqual([1]);
  expect(cluster.refusal(leader.broker.createTopic(create))).toBe("topic_exists");
  expect(cluster.refusal(leader.broker.deletions.deleteTopic({ id: 0, name: "nothing" }))).toBe(
    "topic_not_found",
  );
});

test("a segment that loses all records of a partition in a truncation is no longer listed for it", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  const { log, raft } = leader.replica;
  const listed = () => log.segments.of(partitionKey(topic, 0));
  cluster.isolate(leader);
  leader.send(topic, "lost");
  cluster.until(() => log.syncedIndex > raft.commitIndex);
  expect(listed()).toHaveLength(1);
  cluster.until(() => cluster.live().some((node) => node !== leader && node.replica.isLeading));
  cluster.heal();
  cluster.settle();

  // A search by time bisects this list, and would take such a segment for an old one.
  expect(listed()).toHaveLength(0);
});
