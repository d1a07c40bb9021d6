// Tests Raft in normal operation: a single node, and three nodes that elect a leader, replicate entries, and continue without one
// of them.

import { describe, expect, test } from "bun:test";
import { type RaftState, step } from "../../../../src/engine/raft/mod.ts";
import { Cluster } from "../../../raft/cluster.ts";
import { membersAre } from "../../../raft/driver.ts";
import { nodeOf } from "../../../raft/node.ts";

const alone = (over: Parameters<typeof nodeOf>[0] = {}): RaftState =>
  nodeOf({
    configuration: membersAre(["a"]),
    vote: "a",
    inflightBytesMax: 1 << 20,
    inflightMessagesMax: 8,
    ...over,
  });

/** Creates a Raft leader whose term begins after log index 10. */
function leader(): RaftState {
  const state = alone();
  step(state, { kind: "campaign" });
  step(state, { kind: "stateSaved", term: 5, vote: "a" });
  return state;
}

describe("a start", () => {
  test("limits the commit index to the end of the log", () => {
    expect(alone({ commitIndex: 50 }).commitIndex).toBe(10);
  });

  test("uses the term of the last entry if it is later than the saved one, without a vote in it", () => {
    const state = alone({ term: 3, vote: "b" });

    expect([state.term, state.vote]).toEqual([4, ""]);
  });

  test.each([
    ["no id", { nodeId: "" }],
    ["an applied index after the end of the log", { appliedIndex: 11 }],
    ["an election timeout that is not longer than the heartbeat interval", { electionTicks: 2 }],
    [
      "decreasing terms",
      {
        runs: [
          { index: 1, term: 4 },
          { index: 5, term: 3 },
        ],
      },
    ],
    ["a log without terms", { runs: [] }],
  ])("refuses %s", (_, over) => {
    expect(() => alone(over)).toThrow();
  });
});

describe("a single node", () => {
  test("becomes a candidate after its timeout, saves its vote, and sends no messages", () => {
    const state = alone();
    for (let i = 0; i < 9; i += 1)
      expect(step(state, { kind: "tick", random: 0 })).toEqual({ messages: [], commitIndex: 7 });

    expect(step(state, { kind: "tick", random: 0 })).toEqual({
      messages: [],
      hardState: { term: 5, vote: "a" },
      commitIndex: 7,
    });
    expect(state.role).toBe("candidate");
  });

  test("becomes leader only after its vote for the current term is saved", () => {
    const state = alone();
    step(state, { kind: "campaign" });
    expect(step(state, { kind: "stateSaved", term: 4, vote: "a" }).becameLeader).toBeUndefined();
    expect(step(state, { kind: "stateSaved", term: 5, vote: "" }).becameLeader).toBeUndefined();
    expect(state.role).toBe("candidate");

    expect(step(state, { kind: "stateSaved", term: 5, vote: "a" }).becameLeader).toBe(true);
    expect([state.role, state.leaderId, state.termStartIndex]).toEqual(["leader", "a", 11]);
    expect(step(state, { kind: "stateSaved", term: 5, vote: "a" }).becameLeader).toBeUndefined();
  });

  test("commits durable entries as soon as one of its own term is durable (Raft §5.4.2)", () => {
    const state = leader();
    step(state, { kind: "proposed", entries: 3 });

    expect(step(state, { kind: "persisted", index: 10, term: 4 }).commitIndex).toBe(7);
    expect(step(state, { kind: "persisted", index: 12, term: 5 }).commitIndex).toBe(12);
    expect(step(state, { kind: "persisted", index: 11, term: 5 }).commitIndex).toBe(12);
    expect(step(state, { kind: "persisted", index: 13, term: 5 }).commitIndex).toBe(13);
  });

  test("answers reads only after an entry of its own term is committed, and then immediately", () => {
    const state = leader();
    step(state, { kind: "proposed", entries: 1 });
    expect(step(state, { kind: "read", context: 1 }).reads).toBeUndefined();

    const ready = step(state, { kind: "persisted", index: 11, term: 5 });
    expect(ready.reads).toEqual([{ context: 1, index: 11 }]);
    expect(step(state, { kind: "read", context: 2 }).reads).toEqual([{ context: 2, index: 11 }]);
  });

  test("becomes a candidate only after it has applied all committed entries", () => {
    const state = alone({ appliedIndex: 6 });
    expect(step(state, { kind: "campaign" }).hardState).toBeUndefined();

    step(state, { kind: "applied", index: 7 });
    expect(step(state, { kind: "campaign" }).hardState).toEqual({ term: 5, vote: "a" });
  });

  test("that is not the leader accepts no proposals, and refuses reads", () => {
    const state = alone();

    expect(() => step(state, { kind: "proposed", entries: 1 })).toThrow("Only a leader");
    expect(step(state, { kind: "read", context: 3 }).failedReads).toEqual([3]);
  });
});

describe("three nodes", () => {
  test("elect the node whose timeout ends first, and learn that it is the leader", () => {
    const cluster = new Cluster();
    cluster.tick(10, "b");

    expect(cluster.node("b").state.role).toBe("leader");
    for (const nodeId of ["a", "c"]) {
      const { role, leaderId, term } = cluster.node(nodeId).state;
      expect({ role, leaderId, term }).toEqual({ role: "follower", leaderId: "b", term: 1 });
    }
  });

  test("apply the same values in the same order", () => {
    const cluster = new Cluster();
    const leading = cluster.elect("a");
    for (const value of ["x", "y", "z"]) leading.propose(value);
    cluster.settle();

    for (const node of cluster.nodes.values())
      expect(node.values).toEqual(["1/1 ", "1/2 x", "1/3 y", "1/4 z"]);
  });

  test("continue without their leader, which becomes a follower when it returns", () => {
    const cluster = new Cluster();
    cluster.elect("a").propose("x");
    cluster.settle();
    cluster.cutOff.add("a");
    // Propose a log entry that only the old leader will have.
    cluster.node("a").propose("lost");
    cluster.tick(10, "b");
    // A node that recently heard from a leader refuses other candidates until its own timeout has passed.
    expect(cluster.node("b").state.role).toBe("preCandidate");
    cluster.tick(10, "c");
    cluster.tick(10, "b");
    const leading = [...cluster.nodes.values()].find((node) => node.state.term > 1);
    expect(leading).toBeDefined();
    cluster.tick(20);
    cluster.cutOff.clear();
    cluster.tick(20);

    const leaders = [...cluster.nodes.values()].filter(({ state }) => state.role === "leader");
    expect(leaders).toHaveLength(1);
    leaders[0]?.propose("y");
    cluster.settle();
    const expected = leaders[0]?.values ?? [];
    expect(expected.some((value) => value.endsWith(" x"))).toBe(true);
    expect(expected.some((value) => value.endsWith("lost"))).toBe(false);
    for (const node of cluster.nodes.values()) expect(node.values).toEqual(expected);
  });

  test("refuse a candidate that lacks committed entries", () => {
    const cluster = new Cluster();
    cluster.cutOff.add("c");
    cluster.elect("a").propose("x");
    cluster.settle();
    cluster.cutOff.clear();
    cluster.cutOff.add("a");
    cluster.tick(12, "b");
    cluster.cutOff.add("b");
    cluster.tick(12, "c");
    cluster.cutOff.delete("b");
    cluster.tick(12, "c");

    expect(cluster.node("c").state.role).not.toBe("leader");
  });
});
