// The members of groups in the log: what they keep across leaders, and when they learn it.

import { expect, test } from "bun:test";
import type { Result } from "../../../../src/base/lib/result.ts";
import { GROUP_PART, placeOfRow } from "../../../../src/base/model/group-rows.ts";
import type { Caller, JoinRequest } from "../../../../src/engine/broker/groups/classic-protocol.ts";
import type { Broker } from "../../../../src/engine/broker/mod.ts";
import { assignmentOf, subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const SESSION_MS = 60_000;
const BOTH = assignmentOf({ t: [0, 1] });
const POSITION = { topic: "t", partition: 0, nextOffset: 1, leaderEpoch: -1, metadata: BOTH };

type Waiter = Pick<SimNode, "wait">;

function granted<T>(result: Result<T, unknown>): T {
  if (!result.ok) throw new Error(`Refused: ${JSON.stringify(result.error)}`);
  return result.value;
}

const join = ({ kafkaGroups }: Broker, freshId: string, fields: Partial<JoinRequest> = {}) =>
  kafkaGroups.join(
    {
      group: "g",
      memberId: "",
      instanceId: undefined,
      freshId,
      mustRepeat: false,
      canSkipAssignment: false,
      clientId: "client",
      clientHost: "127.0.0.1",
      sessionMs: SESSION_MS,
      rebalanceMs: 0,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: subscriptionOf(["t"]) }],
      ...fields,
    },
    { scope: "", topics: "" },
  );

const sync = (
  { kafkaGroups }: Broker,
  caller: Caller,
  ids = [caller.memberId],
  assignment = BOTH,
) =>
  kafkaGroups.sync({
    ...caller,
    protocolType: undefined,
    protocol: undefined,
    assignments: ids.map((memberId) => ({ memberId, assignment })),
  });

function enter(
  waiter: Waiter,
  broker: Broker,
  id: string,
  fields: Partial<JoinRequest> = {},
): Caller {
  const { generation, memberId } = granted(waiter.wait(join(broker, id, fields)));
  return { group: "g", generation, memberId, instanceId: fields.instanceId };
}

/** Forms a stable Kafka group of one member. */
function form(waiter: Waiter, broker: Broker, id: string, fields?: Partial<JoinRequest>): Caller {
  const caller = enter(waiter, broker, id, fields);
  granted(waiter.wait(sync(broker, caller)));
  return caller;
}

/** Asks for a page as an HTTP member of the group `h`. */
function ask({ groupMembers }: Broker, topicId: number, member: string) {
  const joining = { topicId, group: "h", member, sessionMs: SESSION_MS };
  const share = groupMembers.assignment(granted(groupMembers.join(joining)), joining, 0)!;
  return { ...share, confirmed: groupMembers.confirm(joining)! };
}

function single(options: SimNodeOptions = {}) {
  const node = SimNode.ready(simDisk(), options);
  return { node, topicId: node.topic("t", 2) };
}

function pass(node: SimNode, ms: number): void {
  node.clock.pass(ms);
  node.broker.replica.events.tick();
  node.rest();
}

function three() {
  const cluster = SimCluster.ready();
  const topicId = cluster.topic("t", 2);
  const old = cluster.leader();
  const others = cluster.followers();
  /** Waits for the leader that follows the isolated one. */
  const heir = (): Broker => {
    cluster.until(() => others.some(({ replica }) => replica.isLeading));
    return others.find(({ replica }) => replica.isLeading)!.broker;
  };
  return { cluster, topicId, old, heir };
}

const rowBytes = ({ broker }: SimNode): number => broker.replica.state.groupRows.memoryBytes;

test("a stable group goes on after a crash with a new session, and heartbeats write nothing", () => {
  const { node } = single();
  const member = form(node, node.broker, "a", { instanceId: "i" });
  const [shown] = node.broker.kafkaGroups.group("g")!.members();
  const { clientId, clientHost, instanceId, metadata, topics } = shown!;
  pass(node, SESSION_MS - 1000);

  const next = node.crashed();
  const groups = next.broker.kafkaGroups;
  expect(groups.group("g")).toMatchObject({ state: "Stable", protocol: "range" });
  expect(groups.group("g")?.members()).toMatchObject([
    { clientId, clientHost, instanceId, metadata, topics, assignment: BOTH },
  ]);
  const before = next.broker.appliedBatchId;
  for (let round = 0; round < 3; round++) {
    pass(next, SESSION_MS - 1000);
    expect(groups.heartbeat(member)).toBeUndefined();
  }
  expect(next.broker.appliedBatchId).toBe(before);
  expect(granted(next.wait(groups.commit(member, [POSITION])))).toEqual([undefined]);
});

test("a member that left or timed out stays away, and the generations of an empty group go on", () => {
  const { node } = single();
  const first = form(node, node.broker, "a");
  node.wait(node.broker.kafkaGroups.commit(first, [POSITION]));
  node.broker.kafkaGroups.leave("g", first);
  granted(node.wait(node.broker.kafkaGroups.stored("g")));

  const next = node.crashed();
  expect(next.broker.kafkaGroups.heartbeat(first)).toBe("unknownMemberId");
  const second = form(next, next.broker, "b");
  for (const ms of [SESSION_MS, 3_600_000]) pass(next, ms);

  const last = next.crashed();
  expect(last.broker.kafkaGroups.heartbeat(second)).toBe("unknownMemberId");
  const third = form(last, last.broker, "c");
  expect([first, second, third].map(({ generation }) => generation)).toEqual([1, 3, 5]);
});

test("the former id of a static member stays fenced", () => {
  const { node } = single();
  const old = form(node, node.broker, "a", { instanceId: "i" });
  const back = enter(node, node.broker, "b", { instanceId: "i" });

  const next = node.crashed();
  expect(next.broker.kafkaGroups.heartbeat(old)).toBe("fencedInstanceId");
  expect(granted(next.wait(sync(next.broker, back, []))).assignment).toEqual(BOTH);
  expect(back.generation).toBe(old.generation);
});

test("a leader that is cut off hands out no assignment, and the next one begins a later generation", () => {
  const { cluster, old, heir } = three();
  const member = enter(cluster, old.broker, "a", { rebalanceMs: SESSION_MS });
  cluster.isolate(old);
  expect(cluster.wait(sync(old.broker, member))).toEqual({ ok: false, error: "notCoordinator" });

  const next = heir();
  expect(next.kafkaGroups.heartbeat(member)).toBe("rebalanceInProgress");
  expect(form(cluster, next, "", { memberId: "a" }).generation).toBe(member.generation + 1);
});

test("a group that takes several entries is restored whole, and rebalances if a row is missing", () => {
  const { node } = single();
  const bytes = Math.min(200_000, node.broker.replica.log.writeBytesMax >> 2);
  const ids = Array.from({ length: 12 }, (_, i) => `m${i}`);
  const protocols = [{ name: "p", metadata: new Uint8Array(bytes) }];
  const fields = { protocolType: "connect", protocols, rebalanceMs: 1000 };
  const joins = ids.map((id) => join(node.broker, id, fields));
  pass(node, 1000);
  const leader = { ...granted(node.wait(joins[0]!)), group: "g", instanceId: undefined };
  const assignment = new Uint8Array(bytes).fill(7);
  granted(node.wait(sync(node.broker, leader, ids, assignment)));

  const next = node.crashed();
  const group = next.broker.kafkaGroups.group("g");
  expect(group?.state).toBe("Stable");
  expect(group?.members().map((one) => one.assignment)).toEqual(ids.map(() => assignment));

  const lost = placeOfRow(
    { topicId: 0, group: "g" },
    { part: GROUP_PART.assignment, member: "m9" },
  );
  next.broker.replica.writes.propose([{ kind: "keyedRemoved", ...lost }]);
  next.rest();
  expect(next.crashed().broker.kafkaGroups.heartbeat(leader)).toBe("rebalanceInProgress");
});

test.each([false, true])("a large change is stored in steps, crash between two: %p", (crashes) => {
  const { node } = single({ tuning: { broker: { groupStepBytes: 25_000 } } });
  const ids = Array.from({ length: 12 }, (_, i) => `m${i}`);
  const protocols = [{ name: "p", metadata: new Uint8Array(1) }];
  const fields = { protocolType: "connect", protocols, rebalanceMs: 1000 };
  const joins = ids.map((id) => join(node.broker, id, fields));
  pass(node, 1000);
  const leader = { ...granted(node.wait(joins[0]!)), group: "g", instanceId: undefined };
  const before = rowBytes(node);
  const assignment = new Uint8Array(10_000).fill(7);

  const syncing = sync(node.broker, leader, ids, assignment);
  node.until(() => rowBytes(node) > before);

  expect(Math.floor((rowBytes(node) - before) / assignment.length)).toBe(3);
  expect(Bun.peek.status(syncing)).toBe("pending");
  if (!crashes) granted(node.wait(syncing));
  const group = node.crashed().broker.kafkaGroups.group("g");
  expect(group?.state).toBe(crashes ? "PreparingRebalance" : "Stable");
  expect(group?.members()).toHaveLength(12);
});

test("a subscription or an assignment that no entry can hold is refused", () => {
  const { node } = single({ tuning: { broker: { memberBytesMax: 1 << 30 } } });
  const huge = new Uint8Array(node.broker.replica.log.writeBytesMax);
  const protocols = [{ name: "p", metadata: huge }];
  const refusal = { ok: false, error: "messageTooLarge" } as const;
  expect(node.wait(join(node.broker, "a", { protocolType: "x", protocols }))).toEqual(refusal);
  expect(node.wait(sync(node.broker, enter(node, node.broker, "a"), ["a"], huge))).toEqual(refusal);
});

test("no rows remain of a deleted group, a forgotten one, or the members of a deleted topic", () => {
  const { node, topicId } = single();
  const groups = node.broker.kafkaGroups;
  groups.leave("g", form(node, node.broker, "a"));
  granted(node.wait(groups.delete("g", { scope: "", topics: "" }, "")));
  expect(rowBytes(node)).toBe(0);

  const member = form(node, node.broker, "a");
  node.wait(groups.commit(member, [POSITION]));
  groups.leave("g", member);
  node.good(node.broker.deleteGroup({ topic: "t", group: "g" }));
  pass(node, 100);
  expect([rowBytes(node), [...groups.names({ scope: "", topics: "" })]]).toEqual([0, []]);

  form(node, node.broker, "b");
  node.good(ask(node.broker, topicId, "w").confirmed);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  expect(rowBytes(node)).toBeGreaterThan(0);
  for (const ms of [SESSION_MS, 600_000]) pass(node, ms);
  expect([rowBytes(node), rowBytes(node.restarted())]).toEqual([0, 0]);
});

test("members go on while the disk has no space at all, and are stored afterwards", () => {
  const { node, topicId } = single();
  Object.defineProperty(node.broker.replica.log.space, "isOut", {
    value: true,
    configurable: true,
  });
  const member = form(node, node.broker, "a");
  const page = ask(node.broker, topicId, "w");
  node.good(page.confirmed);
  expect(rowBytes(node)).toBe(0);

  Reflect.deleteProperty(node.broker.replica.log.space, "isOut");
  pass(node, 100);
  const { broker } = node.crashed();
  expect(broker.kafkaGroups.heartbeat(member)).toBeUndefined();
  expect(broker.groupMembers.list(topicId, "h")).toMatchObject([{ partitions: [0, 1] }]);
});

test("an HTTP member keeps its partitions, and commits the page of the last leader", () => {
  const { cluster, topicId, old, heir } = three();
  cluster.produce(topicId, "x", { partition: 0 });
  const { generation, confirmed } = ask(old.broker, topicId, "w");
  cluster.good(confirmed);
  cluster.isolate(old);
  // This page would repeat what its member commits at the next leader.
  expect(cluster.wait(ask(old.broker, topicId, "w").confirmed).ok).toBeFalse();

  const next = heir();
  expect(ask(next, topicId, "v").partitions).toEqual([]);
  const offsets = [{ partition: 0, offset: 0 }];
  const commit = () =>
    next.groupChanges.commit({ topic: "t", group: "h", member: "w", generation, offsets });
  expect(cluster.good(commit())).toEqual([{ committedOffset: 0, isIgnored: false }]);
  cluster.good(next.groupMembers.leave({ topic: "t", group: "h", member: "w" }));
  expect(ask(next, topicId, "v").partitions).toEqual([0, 1]);
  expect(cluster.refusal(commit())).toBe("partition_reassigned");
});
