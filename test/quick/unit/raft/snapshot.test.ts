// Snapshots, which replace log entries that the leader no longer has: the leader's side and the follower's side.

import { describe, expect, test } from "bun:test";
import { nextAppend, type RaftState, step, termAt } from "../../../../src/engine/raft/mod.ts";
import { Cluster } from "../../../raft/cluster.ts";
import { membersAre } from "../../../raft/driver.ts";
import { acknowledge, appendOf, leaderOf, nodeOf, receive } from "../../../raft/node.ts";

const offerOf = (index: number, indexTerm: number) =>
  ({ kind: "snapshot", from: "b", to: "a", term: 5, index, indexTerm }) as const;

/** Creates a Raft leader whose compacted log starts at index 8, with a connected follower whose log ends at index 3. */
function compacted(): RaftState {
  const state = leaderOf();
  step(state, { kind: "compacted", index: 7 });
  receive(state, {
    kind: "appendReply",
    from: "b",
    to: "a",
    term: 5,
    index: 10,
    isRejected: true,
    hintIndex: 3,
    hintTerm: 1,
  });
  return state;
}

describe("a leader", () => {
  test("offers a snapshot if the log no longer contains the entries for a follower, and waits for its end", () => {
    const state = compacted();
    expect(nextAppend(state, "b")).toEqual({ kind: "snapshot" });
    const ready = step(state, { kind: "snapshotStarted", to: "b", index: 7 });

    expect(ready.messages).toMatchObject([{ kind: "snapshot", to: "b", index: 7, indexTerm: 1 }]);
    expect(nextAppend(state, "b")).toBeUndefined();
    expect(state.progress.get("b")).toMatchObject({ state: "snapshot", pendingSnapshot: 7 });
  });

  test("offers no snapshot to a follower that does not reply", () => {
    const state = compacted();
    step(state, { kind: "unreachable", nodeId: "b" });
    for (let i = 0; i < 10; i += 1) {
      step(state, { kind: "tick", random: 0 });
      receive(state, { kind: "heartbeatReply", from: "c", to: "a", term: 5, round: 0 });
    }

    expect(state.role).toBe("leader");
    expect(nextAppend(state, "b")).toBeUndefined();
  });

  test("continues with entries as soon as the follower has a state to which they can be added", () => {
    const state = compacted();
    step(state, { kind: "snapshotStarted", to: "b", index: 7 });
    acknowledge(state, "b", 9);

    expect(nextAppend(state, "b")).toMatchObject({ kind: "append", prevIndex: 9 });
    expect(state.progress.get("b")?.state).toBe("replicate");
  });

  test("offers another snapshot if the log was compacted again in the meantime", () => {
    const state = compacted();
    step(state, { kind: "snapshotStarted", to: "b", index: 7 });
    step(state, { kind: "persisted", index: 11, term: 5 });
    acknowledge(state, "c", 11);
    step(state, { kind: "compacted", index: 11 });
    acknowledge(state, "b", 7);

    expect(nextAppend(state, "b")).toEqual({ kind: "snapshot" });
  });

  test.each([
    [
      "fails, it is repeated after the next heartbeat reply",
      "snapshotFailed",
      { kind: "snapshot" },
    ],
    [
      "succeeds, entries follow after the next heartbeat reply",
      "snapshotFinished",
      { prevIndex: 7 },
    ],
  ] as const)("when the transfer %s", (_, kind, expected) => {
    const state = compacted();
    step(state, { kind: "snapshotStarted", to: "b", index: 7 });
    step(state, { kind, to: "b", index: 7 });
    expect(nextAppend(state, "b")).toBeUndefined();
    receive(state, { kind: "heartbeatReply", from: "b", to: "a", term: 5, round: 0 });

    expect(nextAppend(state, "b")).toMatchObject(expected);
  });

  test("a transfer goes on when the follower's log is forgotten", () => {
    const state = compacted();
    step(state, { kind: "snapshotStarted", to: "b", index: 7 });
    step(state, { kind: "forget", nodeId: "b" });
    receive(state, { kind: "heartbeatReply", from: "b", to: "a", term: 5, round: 0 });

    expect(nextAppend(state, "b")).toBeUndefined();
    expect(state.progress.get("b")).toMatchObject({ matchIndex: 0, pendingSnapshot: 7 });
  });

  test("entries follow a transfer that succeeds after it was given up", () => {
    const state = compacted();
    step(state, { kind: "snapshotStarted", to: "b", index: 7 });
    step(state, { kind: "snapshotFailed", to: "b" });
    step(state, { kind: "snapshotFinished", to: "b", index: 7 });
    receive(state, { kind: "heartbeatReply", from: "b", to: "a", term: 5, round: 0 });

    expect(nextAppend(state, "b")).toMatchObject({ prevIndex: 7 });
  });

  test("offers no snapshot at an index that is not committed or whose term is unknown", () => {
    const state = compacted();

    expect(() => step(state, { kind: "snapshotStarted", to: "b", index: 9 })).toThrow();
    expect(() => step(state, { kind: "snapshotStarted", to: "b", index: 5 })).toThrow();
  });

  test("keeps the term of the last compacted entry", () => {
    const state = compacted();

    expect([6, 7, 8].map((index) => termAt(state, index))).toEqual([undefined, 1, 1]);
    expect(() => step(state, { kind: "compacted", index: 8 })).toThrow("only 7 is committed");
  });
});

describe("a follower", () => {
  test("accepts a snapshot with entries that it does not have", () => {
    const ready = receive(nodeOf({ term: 5 }), offerOf(20, 5));

    expect(ready.snapshotOffered).toEqual({ from: "b", index: 20, term: 5 });
    expect(ready.messages).toEqual([]);
  });

  test("refuses a snapshot up to its commit index, and replies with this index", () => {
    const ready = receive(nodeOf({ term: 5 }), offerOf(7, 1));

    expect(ready.snapshotOffered).toBeUndefined();
    expect(ready.messages).toMatchObject([{ kind: "appendReply", index: 7 }]);
  });

  test("refuses a snapshot whose last entry it has already compacted", () => {
    const state = nodeOf({ term: 5 });
    step(state, { kind: "compacted", index: 7 });

    expect(receive(state, offerOf(5, 1)).snapshotOffered).toBeUndefined();
  });

  test("needs no snapshot if it has its last entry, and commits the entries up to there", () => {
    const ready = receive(nodeOf({ term: 5 }), offerOf(9, 4));

    expect(ready).toMatchObject({ commitIndex: 9, messages: [{ index: 9, isRejected: false }] });
    expect(ready.snapshotOffered).toBeUndefined();
  });

  test("continues after an installed snapshot, and acknowledges it", () => {
    const state = nodeOf({ term: 5 });
    receive(state, offerOf(20, 5));
    const configuration = membersAre(["a", "b"]);
    const ready = step(state, {
      kind: "snapshotInstalled",
      index: 20,
      term: 5,
      configuration,
      configurationIndex: 15,
    });

    expect(ready).toMatchObject({ commitIndex: 20, messages: [{ index: 20, to: "b" }] });
    const { lastIndex, lastTerm, appliedIndex, durableIndex, configurationIndex } = state;
    expect({ lastIndex, lastTerm, appliedIndex, durableIndex, configurationIndex }).toEqual({
      lastIndex: 20,
      lastTerm: 5,
      appliedIndex: 20,
      durableIndex: 20,
      configurationIndex: 15,
    });
    const next = appendOf({
      prevIndex: 20,
      prevTerm: 5,
      lastIndex: 21,
      runs: [{ index: 21, term: 5 }],
    });
    expect(receive(state, next).accepted).toEqual({ firstIndex: 21, lastIndex: 21 });
  });

  test("never installs an older snapshot", () => {
    const installed = { configuration: membersAre(["a"]), configurationIndex: 0 };

    expect(() =>
      step(nodeOf(), { kind: "snapshotInstalled", index: 6, term: 1, ...installed }),
    ).toThrow("Cannot go back");
    expect(() =>
      step(leaderOf(), { kind: "snapshotInstalled", index: 20, term: 5, ...installed }),
    ).toThrow("does not replace");
  });
});

test("a node catches up although the log was compacted while it was disconnected", () => {
  const cluster = new Cluster();
  cluster.elect("a");
  cluster.cutOff.add("c");
  for (let i = 0; i < 20; i += 1) cluster.node("a").propose(`v${i}`);
  cluster.settle();
  cluster.node("a").compact();
  cluster.cutOff.clear();
  cluster.node("a").propose("after");
  cluster.tick(6);

  expect(cluster.delivered.some(({ kind }) => kind === "snapshot")).toBe(true);
  expect(cluster.node("c").values).toEqual(cluster.node("a").values);
});
