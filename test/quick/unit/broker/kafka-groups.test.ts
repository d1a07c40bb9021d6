// Kafka's groups on the leader: rebalances, static members, limits, and positions that they share with HTTP consumers.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import type { Result } from "../../../../src/base/lib/result.ts";
import type { Caller, JoinRequest } from "../../../../src/engine/broker/groups/classic-protocol.ts";
import type { BrokerTuning } from "../../../../src/engine/broker/mod.ts";
import { assignmentOf, subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const HOUR_MS = 3_600_000;
const OUTSIDER: Caller = { group: "g", generation: -1, memberId: "", instanceId: undefined };
const all = { scope: "", topics: "" };

const joining = (freshId: string, fields: Partial<JoinRequest> = {}): JoinRequest => ({
  ...OUTSIDER,
  freshId,
  mustRepeat: false,
  canSkipAssignment: false,
  clientId: "client",
  clientHost: "127.0.0.1",
  sessionMs: 1_800_000,
  rebalanceMs: 60_000,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: subscriptionOf(["t"]) }],
  ...fields,
});

const position = (nextOffset: number, metadata = "", partition = 0) => ({
  topic: "t",
  partition,
  nextOffset,
  leaderEpoch: -1,
  metadata: encodeText(metadata),
});

function granted<T>(result: Result<T, string>): T {
  if (!result.ok) throw new Error(`Refused: ${result.error}`);
  return result.value;
}

const errorOf = (result: Result<unknown, string>): string => (result.ok ? "none" : result.error);

/** A node with the topic `t` of two partitions, whose groups begin without a wait. */
function setUp(tuning: Partial<BrokerTuning> = {}, options: SimNodeOptions = {}) {
  const node = SimNode.ready(simDisk(), {
    ...options,
    tuning: { broker: { firstRebalanceMs: 0, ...tuning } },
  });
  const topicId = node.topic("t", 2);
  const groups = node.broker.kafkaGroups;
  const join = (id: string, fields?: Partial<JoinRequest>) => groups.join(joining(id, fields), all);
  const sync = (caller: Caller, assignment = assignmentOf({ t: [0, 1] })) =>
    node.wait(
      groups.sync({
        ...caller,
        protocolType: undefined,
        protocol: undefined,
        assignments: [{ ...caller, assignment }],
      }),
    );
  /** Forms a stable group of one member. */
  const form = (id: string, fields: Partial<JoinRequest> = {}): Caller => {
    const caller = { ...OUTSIDER, ...fields, ...granted(node.wait(join(id, fields))) };
    granted(sync(caller));
    return caller;
  };
  const commit = (caller: Caller, ...positions: ReturnType<typeof position>[]) =>
    node.wait(groups.commit(caller, positions));
  const pass = (ms: number): void => {
    node.clock.pass(ms);
    node.broker.replica.events.tick();
  };
  return { node, topicId, groups, join, sync, form, commit, pass };
}

test("the first rebalance waits three seconds after each new member, and later ones do not wait", () => {
  const { node, groups, join, pass } = setUp({ firstRebalanceMs: 3000 });
  const first = join("a");
  pass(2000);
  void join("b");
  pass(2900);
  expect(groups.group("g")?.state).toBe("PreparingRebalance");
  pass(100);
  expect(groups.group("g")?.state).toBe("CompletingRebalance");
  expect(granted(node.wait(first))).toMatchObject({
    generation: 1,
    leaderId: "a",
    members: [{ memberId: "a" }, { memberId: "b" }],
  });
  groups.leave("g", { memberId: "a", instanceId: undefined });
  void join("", { memberId: "b" });
  expect(groups.group("g")?.state).toBe("CompletingRebalance");
});

test("a member commits while the others join again, and not after the next generation has begun", () => {
  const { node, groups, join, form, commit, pass } = setUp();
  const old = form("a");
  const next = join("b");
  expect(groups.heartbeat(old)).toBe("rebalanceInProgress");
  expect(granted(commit(old, position(1)))).toEqual([undefined]);
  expect(errorOf(commit(OUTSIDER, position(2)))).toBe("unknownMemberId");
  pass(60_000);
  const { generation } = granted(node.wait(next));
  expect(errorOf(commit(old, position(3)))).toBe("unknownMemberId");
  expect(errorOf(commit({ ...old, memberId: "b" }, position(4)))).toBe("illegalGeneration");
  expect(errorOf(commit({ ...old, memberId: "b", generation }, position(5)))).toBe(
    "rebalanceInProgress",
  );
  expect(groups.positions("g")).toEqual([position(1)]);
});

test("a leader of a group that sends heartbeats but no assignments is removed", () => {
  const { node, groups, join, pass } = setUp();
  const caller = { ...OUTSIDER, ...granted(node.wait(join("a", { sessionMs: 40_000 }))) };
  pass(30_000);
  expect(groups.heartbeat(caller)).toBeUndefined();
  pass(30_000);
  expect(groups.heartbeat(caller)).toBe("unknownMemberId");
});

test("a group can be deleted as soon as its last session has ended, before the next tick", () => {
  const { node, groups, form } = setUp();
  form("a", { instanceId: "i", sessionMs: 6000 });
  expect(errorOf(node.wait(groups.delete("g", all)))).toBe("nonEmptyGroup");
  node.clock.pass(6000);
  expect(errorOf(node.wait(groups.delete("g", all)))).toBe("none");
  expect([...groups.names("")]).toEqual([]);
});

test("a static member that restarts keeps its assignment without a rebalance, and fences its former self", () => {
  const { node, groups, join, sync, form } = setUp();
  const old = form("a", { instanceId: "i" });
  const back = granted(node.wait(join("b", { instanceId: "i" })));
  expect(back).toMatchObject({
    generation: old.generation,
    memberId: "b",
    leaderId: "a",
    members: [],
  });
  expect(granted(sync({ ...old, ...back }, new Uint8Array(0))).assignment).toEqual(
    assignmentOf({ t: [0, 1] }),
  );
  expect(groups.heartbeat(old)).toBe("fencedInstanceId");
  const skipping = granted(node.wait(join("c", { instanceId: "i", canSkipAssignment: true })));
  expect(skipping).toMatchObject({
    generation: old.generation,
    leaderId: "c",
    skipsAssignment: true,
  });
  const protocols = [{ name: "range", metadata: subscriptionOf(["t", "u"]) }];
  expect(granted(node.wait(join("d", { instanceId: "i", protocols }))).generation).toBe(
    old.generation + 1,
  );
});

test("members of both kinds share one limit, and the bytes of Kafka's members are limited", () => {
  const { node, topicId, groups, join, sync, form } = setUp({
    membersMax: 3,
    memberBytesMax: 2000,
    membersBytesMax: 2500,
  });
  const http = (group: string) =>
    node.broker.groupMembers.join({
      topicId,
      group,
      member: "w",
      sessionMs: 30_000,
    });
  const large = (bytes: number) => ({
    protocolType: "connect",
    protocols: [{ name: "p", metadata: new Uint8Array(bytes) }],
  });
  expect(errorOf(node.wait(join("a", large(1900))))).toBe("messageTooLarge");
  const member = { ...OUTSIDER, ...granted(node.wait(join("a", large(1000)))) };
  expect(errorOf(node.wait(join("b", { ...large(1000), group: "h" })))).toBe("groupMaxSizeReached");
  expect(errorOf(sync(member, new Uint8Array(1500)))).toBe("messageTooLarge");
  groups.leave("g", member);
  expect(groups.counts()).toMatchObject({ members: 0, bytes: 0 });

  form("a");
  expect(errorOf(node.wait(join("b", { group: "h", mustRepeat: true })))).toBe("memberIdRequired");
  expect(http("x").ok).toBe(true);
  expect(http("y")).toMatchObject({ error: { code: "limit_exceeded" } });
  expect(errorOf(node.wait(join("c", { group: "i" })))).toBe("groupMaxSizeReached");
  expect(errorOf(node.wait(join("", { group: "h", memberId: "b" })))).toBe("none");
});

test("the metadata of positions is limited, and a full table still takes metadata that is no longer", () => {
  const { node, groups, commit } = setUp({ groupNotesBytesMax: 1500 });
  const long = "x".repeat(1000);
  expect(granted(commit(OUTSIDER, position(1, "x".repeat(4097))))).toEqual([
    "offsetMetadataTooLarge",
  ]);
  const first = groups.commit(OUTSIDER, [position(1, long), position(1, long, 1)]);
  expect(granted(commit(OUTSIDER, position(2, long), position(2, long, 1)))).toEqual([
    undefined,
    "offsetMetadataTooLarge",
  ]);
  expect(granted(node.wait(first))).toEqual([undefined, "offsetMetadataTooLarge"]);
  expect(granted(commit(OUTSIDER, position(3, long)))).toEqual([undefined]);
  expect(granted(commit(OUTSIDER, position(-1)))).toEqual([undefined]);
  expect(granted(commit(OUTSIDER, position(4, long, 1)))).toEqual([undefined]);
  expect(groups.positions("g")).toEqual([position(4, long, 1)]);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  expect(node.broker.replica.state.groups.notes.bytes).toBe(0);
});

test("the positions of one request are one entry, and count against the limit of groups", () => {
  const { node, commit } = setUp({}, { brokerLimits: { groupsMax: 3 } });
  node.topic("u", 2);
  const before = node.broker.appliedBatchId;
  const positions = ["t", "u"].flatMap((topic) =>
    [0, 1].map((partition) => ({ ...position(1, "", partition), topic })),
  );
  expect(granted(commit(OUTSIDER, ...positions))).toEqual([
    undefined,
    undefined,
    undefined,
    "invalidCommitOffsetSize",
  ]);
  expect(node.broker.appliedBatchId).toBe(before + 1);
});

test("HTTP reads a position past the end as the end, and its next commit replaces it", () => {
  const { node, topicId, groups, commit } = setUp();
  node.produce(topicId, "a", { partition: 0 });
  commit(OUTSIDER, position(1000, "note"));
  expect(groups.positions("g")).toEqual([position(1000, "note")]);
  expect(node.broker.committedOffset(topicId, 0, "g")).toBe(0);
  for (const value of "bcd") node.produce(topicId, value, { partition: 0 });
  const committed = node.good(
    commitOne(node.broker, { topic: "t", group: "g", partition: 0, offset: 1 }),
  );
  expect(committed).toEqual({ committedOffset: 1, isIgnored: false });
  expect(node.restarted().broker.kafkaGroups.positions("g")).toEqual([position(2)]);
});

test("metadata is part of the state hash", () => {
  const { node, commit } = setUp();
  const hashes = ["", "a", "b", "a", ""].map((metadata) => {
    commit(OUTSIDER, position(1, metadata));
    return node.broker.stateHash().hash;
  });
  expect(hashes.map((hash) => hashes.indexOf(hash))).toEqual([0, 1, 2, 1, 0]);
});

test("a group whose members only send heartbeats does not expire, and keeps its metadata", () => {
  const { node, groups, form, commit, pass } = setUp(
    { groupRoundMs: 0 },
    { brokerLimits: { groupIdleMsMax: 3 * HOUR_MS } },
  );
  const member = form("a");
  const positions = [position(7, "note"), position(0, "", 1)];
  commit(member, ...positions);
  const idle = (hours: number): void => {
    for (let quarter = 0; quarter < 4 * hours; quarter++) {
      pass(HOUR_MS / 4);
      groups.heartbeat(member);
      node.rest();
    }
  };
  idle(5);
  groups.leave("g", member);
  idle(1);
  expect(groups.positions("g")).toEqual(positions);
  idle(3);
  expect(groups.positions("g")).toEqual([]);
  expect([...groups.names("")]).toEqual([]);
});

test("a deposed leader sends waiting members elsewhere, and the next one has the positions and the unfinished rebalance", () => {
  const cluster = SimCluster.ready();
  cluster.topic("t");
  const old = cluster.leader();
  granted(cluster.wait(old.broker.kafkaGroups.commit(OUTSIDER, [position(5, "note")])));
  const member = {
    ...OUTSIDER,
    ...granted(cluster.wait(old.broker.kafkaGroups.join(joining("a"), all))),
  };
  const waiting = old.broker.kafkaGroups.join(joining("b"), all);
  const others = cluster.followers();
  cluster.isolate(old);
  expect(errorOf(cluster.wait(waiting))).toBe("notCoordinator");
  expect(old.broker.kafkaGroups.counts()).toMatchObject({ groups: 0, members: 0, bytes: 0 });
  cluster.until(() => others.some(({ broker }) => broker.leaderGate() === undefined));
  const next = others.find(({ broker }) => broker.leaderGate() === undefined)?.broker.kafkaGroups;
  expect(next?.heartbeat(member)).toBe("rebalanceInProgress");
  expect(next?.positions("g")).toEqual([position(5, "note")]);
});

test("a commit may have an empty or a long name", () => {
  const { node, join, commit } = setUp();
  const names = ["", "g".repeat(1020)];
  for (const group of names)
    expect(errorOf(commit({ ...OUTSIDER, group }, position(1)))).toBe("none");
  for (const group of ["g".repeat(1021), "é".repeat(511), "\0g"])
    expect(errorOf(commit({ ...OUTSIDER, group }, position(1)))).toBe("invalidGroupId");
  expect(errorOf(node.wait(join("a", { group: "" })))).toBe("invalidGroupId");
  expect(errorOf(node.wait(join("a", { group: names[1]! })))).toBe("none");
  const { kafkaGroups } = node.crashed().broker;
  for (const group of names) expect(kafkaGroups.positions(group)).toEqual([position(1)]);
});

test("a member's commit for an unknown group gets groupIdNotFound", () => {
  const { commit } = setUp();
  const member = { ...OUTSIDER, generation: 1, memberId: "m" };
  expect(errorOf(commit(member, position(1)))).toBe("groupIdNotFound");
  granted(commit(OUTSIDER, position(1)));
  expect(errorOf(commit(member, position(2)))).toBe("unknownMemberId");
});
