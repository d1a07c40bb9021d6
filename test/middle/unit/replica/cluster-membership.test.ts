// Changes of the membership: one node at a time. A node uses a new membership only after it has saved it.

import { expect, test } from "bun:test";
import { mayChangeConfiguration } from "../../../../src/engine/raft/mod.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

/** Builds the request that adds a node to the cluster's membership. */
const requestOf = (node: SimMember): Parameters<SimMember["broker"]["members"]["add"]>[0] => ({
  nodeId: node.id,
  address: `${node.id}:7000`,
  httpUrl: `http://${node.id}`,
  priority: 100,
});

/** A cluster of three voters, and a fourth node that is not a member yet. */
function withSpare(): { readonly cluster: SimCluster; readonly topic: number } {
  const cluster = SimCluster.ready({ spares: 1 });
  const topic = cluster.topic("t");
  for (let i = 0; i < 5; i += 1) cluster.produce(topic, `${i}`);
  cluster.node(4).start();
  cluster.pass(2000);
  return { cluster, topic };
}

const changeOf = (
  cluster: SimCluster,
  act: "add" | "promote" | "remove",
  node: SimMember,
): number => {
  const { broker } = cluster.leader();
  if (act === "add") return cluster.good(broker.members.add(requestOf(node))).index;
  const answer =
    act === "promote" ? broker.members.promote(node.id) : broker.members.remove(node.id);
  return cluster.good(answer).index;
};

test("a node that was not added belongs to no cluster, and waits", () => {
  const { cluster } = withSpare();

  expect(cluster.node(4).hasReplica).toBe(false);
  expect(cluster.leader().replica.membership.voters).toEqual(["n1", "n2", "n3"]);
});

test("the log is kept for an added node from the moment it is a member", () => {
  const { cluster } = withSpare();
  const { replica, broker } = cluster.leader();

  void broker.members.add(requestOf(cluster.node(4)));
  cluster.until(() => replica.membership.members.length === 4);

  expect([...replica.log.holds.all()].map(({ nodeId }) => nodeId)).toContain("n4");
});

test("an added node receives entries but does not vote; a promoted node votes", () => {
  const { cluster, topic } = withSpare();
  const spare = cluster.node(4);
  changeOf(cluster, "add", spare);
  cluster.settle();

  expect(spare.texts(topic)).toHaveLength(5);
  expect(cluster.leader().hasSaid("member_returned_empty")).toBe(false);
  expect(spare.replica.membership).toMatchObject({
    voters: ["n1", "n2", "n3"],
    learners: ["n4"],
  });
  expect(spare.probe.cluster().role).toBe("learner");

  // Two of three voters are stopped. The learner does not count for the majority.
  const [first, second] = cluster.followers();
  first.kill();
  second.kill();
  const leader = cluster.leader();
  const waiter = leader.send(topic, "x");
  expect(leader.refused(waiter).code).toBe("timeout");
  first.start();
  second.start();
  cluster.settle();
  cluster.until(() => cluster.leader().replica.raft.progress.get(spare.id)?.isActive === true);

  changeOf(cluster, "promote", spare);
  cluster.settle();

  for (const { replica } of cluster.nodes)
    expect(replica.membership).toMatchObject({ voters: ["n1", "n2", "n3", "n4"], learners: [] });
  // With four voters, a quorum needs three of them.
  const [, , third] = [...cluster.followers()];
  third?.kill();
  cluster.produce(topic, "y");
});

test("an unreachable learner is not promoted; it can be promoted after it has caught up", () => {
  const { cluster } = withSpare();
  const spare = cluster.node(4);
  spare.kill();
  changeOf(cluster, "add", spare);
  cluster.until(() => !cluster.leader().replica.consensus.isSavingMembership);

  expect(cluster.refusal(cluster.leader().broker.members.promote("n4"))).toBe("not_ready");
  spare.start();
  cluster.settle();

  changeOf(cluster, "promote", spare);
  expect(cluster.leader().replica.membership.voters).toContain("n4");
});

test("a removed node is no longer waited for, and cannot become leader", () => {
  const { cluster, topic } = withSpare();
  const [removed, other] = cluster.followers();
  changeOf(cluster, "remove", removed);
  other.disk.isStalled = true;
  const leader = cluster.leader();
  const waiter = leader.send(topic, "x");
  cluster.pass(500);

  // With two voters, a write needs both of them, so it waits for the stalled disk.
  expect(leader.isAnswered(waiter)).toBe(false);
  other.disk.isStalled = false;
  leader.stored(waiter);
  cluster.pass(5000);
  expect(removed.replica.raft.role).toBe("follower");
  expect(leader.replica.isLeading).toBe(true);
});

test("a leader that is removed replicates its removal, and another node becomes leader", () => {
  const { cluster, topic } = withSpare();
  const old = cluster.leader();
  changeOf(cluster, "remove", old);
  cluster.until(() => !old.replica.isLeading);
  const leader = cluster.leader();

  expect(leader).not.toBe(old);
  expect(leader.replica.membership.voters).not.toContain(old.id);
  cluster.produce(topic, "x");
  cluster.pass(10_000);
  expect(leader.replica.isLeading).toBe(true);
  expect(old.replica.raft.role).toBe("follower");
});

test("only one membership change runs at a time: a second one is refused until the first is answered", () => {
  const { cluster } = withSpare();
  const leader = cluster.leader();
  const [first] = cluster.followers();
  const added = leader.broker.members.add(requestOf(cluster.node(4)));
  const refused = leader.broker.members.remove(first.id);

  expect(cluster.refusal(refused)).toBe("change_in_progress");
  cluster.good(added);
  // The leader is still saving the first membership change, and then records that the new node has joined. Neither must force
  // the client to retry its next change.
  cluster.good(leader.broker.members.remove(first.id));
  expect(leader.replica.membership.voters).not.toContain(first.id);
});

test("a membership change that waits for another change fails when the leader loses leadership", () => {
  const { cluster } = withSpare();
  const old = cluster.leader();
  changeOf(cluster, "add", cluster.node(4));
  // Wait until the leader starts the membership change that marks the new node as joined. Once isolated, it cannot commit it.
  cluster.until(
    () => !old.replica.consensus.isSavingMembership && !mayChangeConfiguration(old.replica.raft),
  );
  cluster.isolate(old);
  const removed = old.broker.members.remove(cluster.followers()[0].id);
  cluster.until(() => !old.replica.isLeading);

  expect(["not_leader", "not_ready"]).toContain(cluster.refusal(removed));
  cluster.heal();
  cluster.settle();
  // The membership change was reported as failed, so it must not take effect later.
  expect(cluster.leader().replica.membership.voters).toEqual(["n1", "n2", "n3"]);
  changeOf(cluster, "remove", cluster.followers()[0]);
});

test("adding a member again changes nothing; another address or priority is refused", () => {
  const { cluster } = withSpare();
  const leader = cluster.leader();
  const spare = cluster.node(4);
  changeOf(cluster, "add", spare);
  const before = leader.replica.membership;
  const voter = before.members.find(({ nodeId }) => nodeId === "n2");
  const { nodeId, address } = voter ?? { nodeId: "", address: "" };

  const again = leader.broker.members.add({ nodeId, address });
  expect(cluster.good(again)).toMatchObject({ isVoter: true });
  expect(cluster.good(leader.broker.members.add(requestOf(spare)))).toMatchObject({
    isVoter: false,
  });
  for (const other of [
    { nodeId, address: "elsewhere:1" },
    { nodeId, address, priority: 7 },
    // A new node id with the address of another member is invalid: one of the two nodes could never be reached.
    { nodeId: "n9", address },
  ])
    expect(cluster.refusal(leader.broker.members.add(other))).toBe("node_exists");
  expect(leader.replica.membership.members.filter(({ nodeId: id }) => id !== "n4")).toEqual(
    before.members.filter(({ nodeId: id }) => id !== "n4"),
  );
});

test("a node that knows that it was removed is not ready and reports no leader until it is added again", () => {
  const { cluster, topic } = withSpare();
  const [removed] = cluster.followers();
  changeOf(cluster, "remove", removed);
  cluster.until(() => removed.replica.raft.isFenced);

  expect(removed.broker.status()).toMatchObject({ ready: false, reason: "removed" });
  expect(removed.probe.cluster()).toMatchObject({
    isReady: false,
    hasFreshQuorum: false,
    leaderId: "",
    leaderUrl: "",
  });
  cluster.pass(20_000);
  expect(removed.broker.status().ready).toBe(false);

  changeOf(cluster, "add", removed);
  cluster.produce(topic, "x");
  cluster.until(() => removed.broker.status().ready);
  expect(removed.texts(topic)).toHaveLength(6);
});

test("a founding member that is removed before it has applied an entry reports its removal", () => {
  const cluster = new SimCluster();
  for (const node of cluster.founders) node.start();
  cluster.until(() => cluster.live().length === 3);
  const away = cluster.node(3);
  away.kill();
  cluster.settle();
  changeOf(cluster, "remove", away);

  away.start();
  cluster.pass(5000);

  expect(away.broker.status()).toMatchObject({ ready: false, reason: "removed" });
});

test("a removed node that starts with an empty disk waits to be added", () => {
  const cluster = SimCluster.ready();
  const [node] = cluster.followers();
  changeOf(cluster, "remove", node);

  node.wipe();
  node.start();
  cluster.pass(5000);

  expect(node.broker.status()).toMatchObject({ ready: false, reason: "waits_to_be_added" });
});

test("a new node never reports that it was removed while it is added and catches up", () => {
  const { cluster, topic } = withSpare();
  changeOf(cluster, "remove", cluster.followers()[0]);
  for (let i = 0; i < 100; i += 1) cluster.produce(topic, "x".repeat(10_000));
  const reasons = new Set<string | undefined>();
  const fourth = cluster.node(4);

  void cluster.leader().broker.members.add(requestOf(fourth));
  cluster.until(() => {
    const status = fourth.hasReplica ? fourth.broker.status() : undefined;
    reasons.add(status?.reason);
    return status?.ready === true;
  });

  expect(reasons).toContain("replaying");
  expect(reasons).not.toContain("removed");
});

test("a leader that was removed is not ready either", () => {
  const { cluster } = withSpare();
  const old = cluster.leader();
  changeOf(cluster, "remove", old);
  cluster.until(() => !old.replica.isLeading);

  expect(old.broker.status()).toMatchObject({ ready: false, reason: "removed" });
});

test("invalid changes are refused: unknown nodes, the last voter, invalid names and addresses", () => {
  const cluster = SimCluster.ready();
  const { broker } = cluster.leader();
  const request = { nodeId: "n9", address: "n9:1", httpUrl: "", priority: 100 };

  expect(cluster.refusal(broker.members.promote("n9"))).toBe("not_found");
  expect(cluster.refusal(broker.members.remove("n9"))).toBe("not_found");
  expect(cluster.refusal(broker.members.add({ ...request, nodeId: "a b" }))).toBe(
    "invalid_parameter",
  );
  expect(cluster.refusal(broker.members.add({ ...request, address: "n9" }))).toBe(
    "invalid_parameter",
  );
  for (let i = 0; i < 2; i += 1) {
    const [other] = cluster
      .followers()
      .filter(({ id }) => cluster.leader().replica.membership.voters.includes(id));
    changeOf(cluster, "remove", other as SimMember);
    cluster.until(() => !cluster.leader().replica.consensus.isSavingMembership);
  }
  const last = cluster.leader();
  expect(cluster.refusal(last.broker.members.remove(last.id))).toBe("invalid_parameter");
});

test("the membership survives a power failure of all nodes", () => {
  const { cluster, topic } = withSpare();
  const [removed] = cluster.followers();
  changeOf(cluster, "add", cluster.node(4));
  cluster.settle();
  changeOf(cluster, "promote", cluster.node(4));
  cluster.settle();
  changeOf(cluster, "remove", removed);
  cluster.until(() => !cluster.leader().replica.consensus.isSavingMembership);
  cluster.pass(500);
  const voters = ["n1", "n2", "n3", "n4"].filter((id) => id !== removed.id);
  removed.kill();
  const rest = cluster.nodes.filter((node) => node !== removed);
  for (const node of rest) node.powerLoss();
  for (const node of rest) node.start();
  cluster.settle();

  for (const { replica } of rest) {
    expect(replica.membership.voters).toEqual(voters);
    expect(replica.raft.configuration.voters).toEqual(voters);
  }
  cluster.produce(topic, "x");
});

test("a node that crashes before it has saved a new membership applies it after the restart", () => {
  const { cluster } = withSpare();
  const [node] = cluster.followers();
  cluster
    .leader()
    .broker.members.add(requestOf(cluster.node(4)))
    .catch(() => undefined);
  cluster.until(() => node.replica.consensus.isSavingMembership);

  expect(node.replica.membership.learners).toEqual(["n4"]);
  expect(node.replica.raft.configuration.learners).toEqual([]);

  node.powerLoss();
  node.start();
  cluster.settle();

  expect(node.replica.raft.configuration.learners).toEqual(["n4"]);
});

test("a power failure during a membership change leaves a working cluster with one membership", () => {
  for (let primitives = 1; primitives <= 8; primitives += 1) {
    for (const who of ["leader", "follower"] as const) {
      const { cluster, topic } = withSpare();
      const node = who === "leader" ? cluster.leader() : cluster.followers()[0];
      cluster
        .leader()
        .broker.members.add(requestOf(cluster.node(4)))
        .catch(() => undefined);
      node.disk.crashAfterPrimitives(primitives);
      cluster.pass(1000);
      if (!node.isUp) node.start();
      cluster.produce(topic, "x");
      const { replica } = cluster.leader();
      cluster.until(() =>
        cluster.founders.every(
          ({ replica: { appliedIndex, consensus } }) =>
            !consensus.isSavingMembership && appliedIndex === replica.raft.lastIndex,
        ),
      );

      for (const founder of cluster.founders) {
        expect(founder.replica.raft.configuration).toEqual(replica.raft.configuration);
        expect(founder.texts(topic)).toHaveLength(6);
      }
    }
  }
});

test("a node is refused if the addresses of all members become too long to be saved", () => {
  const { cluster } = withSpare();
  const { broker } = cluster.leader();
  const add = (i: number, httpUrl: string) =>
    broker.members.add({ nodeId: `x${i}`, address: `${"h".repeat(200)}${i}:7000`, httpUrl });

  expect(cluster.refusal(add(0, `http://${"h".repeat(3900)}`))).toBe("invalid_parameter");
  const outcomes = Array.from({ length: 9 }, (_, i) => {
    const outcome = cluster.refusal(add(i, `http://${"h".repeat(200)}`));
    cluster.pass(200);
    return outcome;
  });

  expect(outcomes).toContain("none");
  expect(outcomes.at(-1)).toBe("invalid_parameter");
  cluster.produce(cluster.topic("after"), "x");
});

test("a learner that has caught up may be promoted even just after the leader has checked its quorum", () => {
  const { cluster } = withSpare();
  const spare = cluster.node(4);
  changeOf(cluster, "add", spare);
  cluster.settle();
  const { raft, members } = cluster.leader().replica;
  cluster.until(() => raft.progress.get(spare.id)?.isActive === false);

  expect(members.missing(spare.id)).toBeUndefined();
});
