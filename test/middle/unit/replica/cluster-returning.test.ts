// Tests a voter that lost its data. Its votes and acknowledgements do not count until the other nodes have made it a voter again,
// because it no longer knows what it had acknowledged.

import { expect, spyOn, test } from "bun:test";
import { decodePeer } from "../../../../src/engine/replica/peers/peer-codec.ts";
import { clusterWithTopic, SimCluster } from "../../../support/sim/cluster.ts";

/** Creates a cluster in which a write is on the leader and on one follower, which is then wiped. The other follower lacks the write. */
function promiseLost(): {
  readonly cluster: SimCluster;
  readonly topic: number;
} & Record<"leader" | "wiped" | "behind", SimCluster["nodes"][number]> {
  const { cluster, topic, leader } = clusterWithTopic();
  const [wiped, behind] = cluster.followers();
  behind.kill();
  leader.stored(leader.send(topic, "acknowledged"));
  cluster.until(() => wiped.texts(topic).length === 1);
  wiped.wipe();
  return { cluster, topic, leader, wiped, behind };
}

test("a voter that lost its disk does not elect a node that misses what the voter had acknowledged", () => {
  const { cluster, topic, leader, wiped, behind } = promiseLost();
  leader.kill();
  wiped.start();
  behind.start();
  cluster.pass(20_000);

  // The wiped node has rejoined the cluster by now, but does not vote.
  expect(wiped.hasReplica).toBe(true);
  expect(wiped.replica.raft.isFenced).toBe(true);
  expect(behind.replica.raft.role).not.toBe("leader");

  leader.start();
  cluster.settle();

  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(["acknowledged"]);
  expect(wiped.replica.raft.isFenced).toBe(false);
  expect(wiped.replica.membership.voters).toEqual(["n1", "n2", "n3"]);
});

test("a leader cannot commit a write with only a voter that lost its disk", () => {
  const { cluster, topic, leader, wiped, behind } = promiseLost();
  const { commitIndex } = leader.replica.raft;
  wiped.start();
  const waiter = leader.send(topic, "not yet");
  cluster.until(() => wiped.hasReplica);
  cluster.pass(10_000);

  expect(leader.replica.raft.commitIndex).toBe(commitIndex);
  expect(leader.refused(waiter).code).toBe("timeout");

  behind.start();
  cluster.settle();

  for (const node of cluster.nodes) expect(node.texts(topic)[0]).toBe("acknowledged");
});

test("a leader stops counting the old acknowledgements of a voter when it meets the voter's new incarnation", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "x");
  cluster.settle();
  const leader = cluster.leader();
  const [wiped] = cluster.followers();
  const matchOf = (): number => leader.replica.raft.progress.get(wiped.id)?.matchIndex ?? -1;
  expect(matchOf()).toBe(leader.replica.raft.lastIndex);
  wiped.wipe();
  wiped.start();
  cluster.until(() => leader.hasSaid("member_returned_empty"));

  // The new membership is only proposed so far, so the wiped node is still listed as a voter.
  expect(leader.replica.membership.voters).toContain(wiped.id);
  expect(matchOf()).toBe(0);
});

test("a voter that lost its disk becomes a learner first, and a voter again when it has all entries", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  for (let i = 0; i < 10; i += 1) cluster.produce(topic, `${i}`);
  const [wiped] = cluster.followers();
  const leader = cluster.leader();
  wiped.wipe();
  wiped.start();
  cluster.until(() => leader.replica.membership.learners.includes(wiped.id));

  expect(leader.replica.membership.voters).toHaveLength(2);
  cluster.until(() => wiped.hasReplica);
  const member = leader.replica.membership.members.find(({ nodeId }) => nodeId === wiped.id);
  expect(member).toMatchObject({ isReturning: true, incarnation: wiped.replica.self.incarnation });

  let texts = 0;
  cluster.until(() => {
    const isVoter = leader.replica.membership.voters.includes(wiped.id);
    if (!isVoter) texts = wiped.texts(topic).length;
    return isVoter;
  });
  cluster.settle();

  expect(texts).toBe(10);
  expect(wiped.replica.membership.voters).toEqual(["n1", "n2", "n3"]);
});

test("a voter that loses its disk repeatedly before it has caught up votes again in the end", () => {
  const cluster = SimCluster.ready({ latencyMsMax: 10 });
  const topic = cluster.topic("t");
  for (let i = 0; i < 10; i += 1) cluster.produce(topic, `${i}`);
  const [wiped] = cluster.followers();
  for (let i = 0; i < 12; i += 1) {
    wiped.wipe();
    wiped.start();
    cluster.pass(i * 100);
  }
  cluster.settle();

  expect(wiped.replica.membership.voters).toEqual(["n1", "n2", "n3"]);
  expect(wiped.texts(topic)).toHaveLength(10);
});

test("late messages of an earlier incarnation of a node are ignored", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  const [wiped, other] = cluster.followers();
  const held: Parameters<typeof leader.transport.forge>[0][] = [];
  leader.transport.tap = (delivery) => {
    if (delivery.kind !== "message" || delivery.from.nodeId !== wiped.id) return delivery;
    held.push(delivery);
    return undefined;
  };
  cluster.produce(topic, "x");
  cluster.until(() => held.length > 3);
  leader.transport.tap = (delivery) => delivery;
  wiped.wipe();
  wiped.start();
  cluster.until(() => leader.replica.membership.learners.includes(wiped.id));
  other.disk.isStalled = true;
  const { commitIndex } = leader.replica.raft;
  leader.send(topic, "y");
  for (const delivery of held) leader.transport.forge(delivery);
  cluster.pass(300);

  expect(leader.replica.raft.commitIndex).toBe(commitIndex);
  other.disk.isStalled = false;
  cluster.settle();
  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(["x", "y"]);
});

test("if nodes lose their disks one after another, the cluster loses no record", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  for (const [i, node] of [...cluster.nodes, ...cluster.nodes].entries()) {
    cluster.produce(topic, `${i}`, { idempotencyKey: `key ${i}` });
    cluster.settle();
    node.wipe();
    cluster.produce(topic, `without ${node.id}`);
    node.start();
    cluster.settle();
  }
  const hash = cluster.leader().broker.stateHash();

  for (const node of cluster.nodes) {
    expect(node.texts(topic)).toHaveLength(12);
    expect(node.broker.stateHash()).toEqual(hash);
    expect(node.replica.membership.voters).toEqual(["n1", "n2", "n3"]);
  }
});

test("a node whose files contain another history than the leader's moves them away, and is re-synced", () => {
  const value = (cluster: SimCluster, topic: number, text: string): void => {
    const leader = cluster.leader();
    leader.stored(leader.send(topic, text));
    cluster.settle();
  };
  // Two clusters with the same seed have the same ids and the same entries, except for one value.
  const [own, other] = ["ours", "theirs"].map((text) => {
    const cluster = SimCluster.ready();
    const topic = cluster.topic("t");
    value(cluster, topic, text);
    return { cluster, topic };
  }) as [{ cluster: SimCluster; topic: number }, { cluster: SimCluster; topic: number }];
  const [exchanged] = own.cluster.followers();
  exchanged.kill();
  const twin = other.cluster.nodes.find(({ id }) => id === exchanged.id);
  twin?.kill();
  exchanged.disk = twin?.disk ?? exchanged.disk;
  exchanged.start();
  own.cluster.settle();
  own.cluster.leader().send(own.topic, "next");
  expect(() => own.cluster.settle()).toThrow("holds other entries than this node's");
  // The node has stopped with a fatal error: restart its process, as a supervisor would.
  exchanged.restart();
  own.cluster.settle();

  for (const node of own.cluster.nodes) expect(node.texts(own.topic)).toEqual(["ours", "next"]);
});

test("a follower recognises the old copy of a member that acknowledged a write 100 ms before it stopped", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  const [copied] = cluster.followers();
  const copy = copied.disk.files.copy(2 ** 26);
  copied.restart();
  cluster.settle();
  cluster.produce(topic, "after the copy");
  cluster.until(() => copied.texts(topic).length === 1);
  cluster.pass(100);

  leader.kill();
  copied.wipe(copy);
  copied.start();
  cluster.pass(3000);

  expect(copied.hasSaid("data_is_old_copy")).toBe(true);
});

test("an old copy starts no background job while it waits to take a new incarnation", () => {
  const { cluster, topic } = clusterWithTopic();
  const [copied] = cluster.followers();
  const copy = copied.disk.files.copy(2 ** 26);
  cluster.produce(topic, "after the copy");
  cluster.pass(1000);
  copied.wipe(copy);
  copied.start();
  const { log } = copied.replica;
  // A slow disk: some job is always in progress.
  Object.defineProperty(log, "isQuiet", { value: false, configurable: true });
  cluster.until(() => copied.hasSaid("data_is_old_copy"));
  cluster.pass(200);
  using run = spyOn(log.jobs, "run");
  cluster.pass(10_000);

  expect(run).toHaveBeenCalledTimes(0);
  Reflect.deleteProperty(log, "isQuiet");
  cluster.settle();
  expect(copied.texts(topic)).toEqual(["after the copy"]);
});

test("a leader that stops remembers the last acknowledgement of each member", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  const { raft, consensus, membership } = leader.replica;
  const { raftIndex } = leader.stored(leader.send(topic, "last"));
  cluster.until(() => raft.progress.values().every(({ matchIndex }) => matchIndex === raftIndex));

  leader.replica.stop();

  expect(consensus.positions.save(membership)).toEqual([raftIndex, raftIndex, raftIndex]);
});

test("a member ignores the candidacy of a node that it knows to run on an old copy", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  const [copied, other] = cluster.followers();
  const copy = copied.disk.files.copy(2 ** 26);
  cluster.produce(topic, "after the copy");
  cluster.pass(1000);
  leader.kill();
  copied.wipe(copy);
  copied.start();
  // The old copy hears nothing, so it becomes a candidate.
  copied.transport.tap = (delivery) => (delivery.kind === "message" ? undefined : delivery);
  using drive = spyOn(other.replica.consensus, "drive");
  using send = spyOn(copied.transport, "send");
  cluster.pass(2000);

  expect(other.hasSaid("peer_went_back")).toBe(true);
  const sent = send.mock.calls.map(([, , parts]) => decodePeer(Buffer.concat(parts)));
  expect(sent.some((peer) => peer?.kind === "raft" && peer.message.kind === "preVote")).toBe(true);
  expect(drive.mock.calls.filter(([event]) => event.kind === "received")).toEqual([]);
});

test("a member still knows an old copy after its own re-sync", () => {
  const { cluster, topic } = clusterWithTopic({
    catchUpBytes: 1,
    limits: { tailBytes: 1 << 15, slabBytes: 1 << 15 },
  });
  const [copied, other] = cluster.followers();
  const hello = copied.replica.self;
  const copy = copied.disk.files.copy(2 ** 26);
  cluster.produce(topic, "after the copy");
  cluster.pass(1000);
  copied.wipe(copy);
  copied.start();
  cluster.until(() => copied.hasSaid("data_is_old_copy") && other.hasSaid("peer_went_back"));
  cluster.settle();
  other.transport.tap = (delivery) => (delivery.kind === "message" ? undefined : delivery);
  for (let i = 0; i < 30; i += 1) cluster.produce(topic, "x".repeat(8000));
  other.transport.tap = (delivery) => delivery;
  cluster.until(() => other.hasSaid("files_installed") && other.hasReplica, 5000);

  expect(other.replica.consensus.positions.lostBy(hello)).toBeDefined();
});

test("an old copy whose disk was full for a write takes a new incarnation once there is space", () => {
  const { cluster, topic } = clusterWithTopic();
  const [copied] = cluster.followers();
  const copy = copied.disk.files.copy(2 ** 26);
  cluster.produce(topic, "after the copy");
  cluster.pass(1000);
  copied.wipe(copy);
  copied.start();
  copied.disk.files.refusesAppends = true;
  cluster.until(() => copied.replica.log.appendIdleFrame(0) || !copied.replica.log.isIdle);
  cluster.pass(3000);
  expect(copied.hasSaid("data_is_old_copy")).toBe(true);
  expect(copied.replica.log.isIdle).toBe(false);

  copied.disk.files.refusesAppends = false;
  cluster.pass(10_000);

  expect(copied.texts(topic)).toEqual(["after the copy"]);
});
