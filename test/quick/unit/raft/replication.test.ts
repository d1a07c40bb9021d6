// Tests the replication of Raft log entries, their acknowledgement and their commitment.

import { describe, expect, test } from "bun:test";
import {
  makeAppend,
  nextAppend,
  type RaftState,
  step,
  termAt,
} from "../../../../src/engine/raft/mod.ts";
import { Cluster } from "../../../raft/cluster.ts";
import { membersAre } from "../../../raft/driver.ts";
import { acknowledge, appendOf, leaderOf, NOTHING, nodeOf, receive } from "../../../raft/node.ts";

/** Takes all append messages that the leader can send to a follower, and marks each as sent with a size of `bytes`. */
function pull(state: RaftState, to: string, bytes = 100): string[] {
  const sent: string[] = [];
  for (let i = 0; i < 20; i += 1) {
    const next = nextAppend(state, to);
    if (next?.kind !== "append") return next === undefined ? sent : [...sent, next.kind];
    const lastIndex = Math.min(next.prevIndex + 1, next.lastIndex);
    sent.push(`${next.prevIndex}-${lastIndex}`);
    step(state, { kind: "sent", to, prevIndex: next.prevIndex, lastIndex, bytes });
  }
  return sent;
}

const reject = (state: RaftState, from: string, index: number, hint: [number, number]) =>
  receive(state, {
    kind: "appendReply",
    from,
    to: "a",
    term: state.term,
    index,
    isRejected: true,
    hintIndex: hint[0],
    hintTerm: hint[1],
  });

describe("commitment", () => {
  test("a leader counts itself only after its own sync", () => {
    const state = leaderOf();
    expect(acknowledge(state, "b", 11).commitIndex).toBe(7);

    expect(step(state, { kind: "persisted", index: 11, term: 5 }).commitIndex).toBe(11);
  });

  test("a new leader counts entries from before its election only after their sync", () => {
    const state = nodeOf({ term: 5, isPreVote: false });
    receive(state, appendOf());
    step(state, { kind: "stateSaved", term: 5, vote: "" });
    step(state, { kind: "campaign" });
    step(state, { kind: "stateSaved", term: 6, vote: "a" });
    receive(state, {
      kind: "voteReply",
      from: "c",
      to: "a",
      term: 6,
      isRejected: false,
      ...NOTHING,
    });
    step(state, { kind: "proposed", entries: 1 });

    expect([state.role, state.progress.get("a")?.matchIndex]).toEqual(["leader", 10]);
    expect(acknowledge(state, "c", 12).commitIndex).toBe(7);
    expect(step(state, { kind: "persisted", index: 12, term: 6 }).commitIndex).toBe(12);
  });

  test("a majority of followers commits an entry even before the leader's own sync", () => {
    const state = leaderOf();
    acknowledge(state, "b", 11);

    expect(acknowledge(state, "c", 11).commitIndex).toBe(11);
    expect(state.durableIndex).toBe(10);
  });

  test("an entry of an earlier term is never committed by counting its replicas (Raft, figure 8)", () => {
    const state = leaderOf();
    // All nodes have entry 10 of the earlier term 4, but only the leader has the first entry of its own term.
    expect(acknowledge(state, "b", 10).commitIndex).toBe(7);
    expect(acknowledge(state, "c", 10).commitIndex).toBe(7);

    acknowledge(state, "b", 11);
    expect(acknowledge(state, "c", 11).commitIndex).toBe(11);
  });

  test("acknowledgements of learners do not count", () => {
    const state = leaderOf({ configuration: membersAre(["a", "b", "c"], ["d", "e"]) });
    step(state, { kind: "persisted", index: 11, term: 5 });
    acknowledge(state, "d", 11);

    expect(acknowledge(state, "e", 11).commitIndex).toBe(7);
    expect(acknowledge(state, "b", 11).commitIndex).toBe(11);
  });

  test("acknowledgements of non-members, of another term or of missing entries do not count", () => {
    const state = leaderOf();
    step(state, { kind: "persisted", index: 11, term: 5 });
    acknowledge(state, "x", 11);
    acknowledge(state, "b", 12);
    const reply = { kind: "appendReply", from: "b", to: "a", term: 4, index: 11 } as const;
    receive(state, { ...reply, isRejected: false, hintIndex: 0, hintTerm: 0 });

    expect(state.commitIndex).toBe(7);
  });
});

describe("a follower", () => {
  test("accepts nothing from a leader of an earlier term", () => {
    const state = nodeOf({ term: 6 });
    const ready = receive(state, appendOf());

    expect(ready.accepted).toBeUndefined();
    expect([state.lastIndex, state.leaderId]).toEqual([10, undefined]);
  });

  test("acknowledges entries when they are durable, and several appends with one reply", () => {
    const state = nodeOf({ term: 5 });
    const first = receive(state, appendOf());
    expect(first).toMatchObject({ messages: [], accepted: { firstIndex: 11, lastIndex: 11 } });
    receive(state, appendOf({ prevIndex: 11, prevTerm: 5, lastIndex: 13, runs: runs(12, 5) }));

    expect(step(state, { kind: "persisted", index: 13, term: 5 }).messages).toMatchObject([
      { kind: "appendReply", index: 13, isRejected: false },
    ]);
  });

  test("acknowledges immediately if it already has all entries", () => {
    const state = nodeOf({ term: 5 });
    const old = appendOf({ prevIndex: 8, prevTerm: 1, lastIndex: 10, runs: runs(9, 4) });

    expect(receive(state, old)).toMatchObject({ messages: [{ index: 10 }] });
  });

  test("acknowledges only entries of the leader, because later entries in its own log may differ", () => {
    const state = nodeOf({ term: 5 });
    const probe = appendOf({ prevIndex: 8, prevTerm: 1, lastIndex: 8, runs: [] });

    expect(receive(state, probe).messages).toMatchObject([{ index: 8 }]);
    expect([state.lastIndex, state.commitIndex]).toEqual([10, 7]);
  });

  test("acknowledges durable entries only up to the last one that it has compared with the current leader", () => {
    const state = nodeOf({ term: 5 });
    receive(state, appendOf({ lastIndex: 12, runs: runs(11, 5) }));
    receive(state, appendOf({ from: "c", term: 6, lastIndex: 11 }));
    step(state, { kind: "stateSaved", term: 6, vote: "" });

    // Entry 12 is from the leader of term 5. The leader of term 6 may have another entry there, so the follower acknowledges only 11.
    expect(step(state, { kind: "persisted", index: 12, term: 5 }).messages).toMatchObject([
      { to: "c", term: 6, index: 11 },
    ]);
  });

  test("ignores the commit index of a leader until the logs were compared", () => {
    const state = nodeOf({ term: 5 });
    receive(state, appendOf({ lastIndex: 11 }));
    const beat = { kind: "heartbeat", from: "c", to: "a", term: 6, round: 1 } as const;

    expect(receive(state, { ...beat, commitIndex: 11 }).commitIndex).toBe(7);
  });

  test("removes conflicting entries, and ignores the completion of their writes", () => {
    const state = nodeOf({ term: 5, lastIndex: 12, commitIndex: 7 });
    const ready = receive(
      state,
      appendOf({ prevIndex: 8, prevTerm: 1, lastIndex: 10, runs: runs(9, 5) }),
    );

    expect(ready).toMatchObject({ truncateFrom: 9, accepted: { firstIndex: 9, lastIndex: 10 } });
    expect(step(state, { kind: "persisted", index: 10, term: 4 }).messages).toEqual([]);
    expect([state.durableIndex, termAt(state, 9), termAt(state, 11)]).toEqual([8, 5, undefined]);
    expect(step(state, { kind: "persisted", index: 10, term: 5 }).messages).toMatchObject([
      { index: 10 },
    ]);
  });

  test("keeps later entries if an old append arrives again", () => {
    const state = nodeOf({ term: 5 });
    receive(state, appendOf({ lastIndex: 13, runs: runs(11, 5) }));
    const ready = receive(state, appendOf());

    expect([ready.truncateFrom, ready.accepted, state.lastIndex]).toEqual([
      undefined,
      undefined,
      13,
    ]);
  });

  test("never removes committed entries, and replies with its commit index instead", () => {
    const state = nodeOf({ term: 5 });
    const wrong = appendOf({ prevIndex: 3, prevTerm: 1, lastIndex: 6, runs: runs(4, 3) });

    expect(receive(state, wrong)).toMatchObject({ messages: [{ index: 7, isRejected: false }] });
    expect(() =>
      receive(state, appendOf({ prevIndex: 7, prevTerm: 1, lastIndex: 8, runs: runs(8, 5) })),
    ).not.toThrow();
  });

  test("commits only entries that are known to match the leader's log", () => {
    const state = nodeOf({ term: 5 });
    const probe = appendOf({ prevIndex: 8, prevTerm: 1, lastIndex: 8, runs: [], commitIndex: 10 });
    expect(receive(state, probe).commitIndex).toBe(8);

    const beat = { kind: "heartbeat", from: "b", to: "a", term: 5, round: 1 } as const;
    expect(receive(state, { ...beat, commitIndex: 10 }).commitIndex).toBe(8);
    receive(state, appendOf({ lastIndex: 10, runs: [], commitIndex: 9 }));
    expect(receive(state, { ...beat, commitIndex: 10 }).commitIndex).toBe(10);
  });

  test.each([
    ["ends before the append", { prevIndex: 15, prevTerm: 4 }, [10, 4]],
    ["has another term at this index", { prevIndex: 10, prevTerm: 5 }, [10, 4]],
    [
      "has a later term at this index, which it skips completely",
      { prevIndex: 10, prevTerm: 3 },
      [8, 1],
    ],
  ])("replies with the last index that can match if its own log %s", (_, position, hint) => {
    const state = nodeOf({ term: 5 });
    const lastIndex = position.prevIndex;
    const ready = receive(state, appendOf({ ...position, lastIndex, runs: [] }));

    expect(ready.messages).toMatchObject([
      { index: position.prevIndex, isRejected: true, hintIndex: hint[0], hintTerm: hint[1] },
    ]);
  });
});

describe("sent messages", () => {
  test("only one probe is in flight, and a reply to it or to a heartbeat allows the next one", () => {
    const state = leaderOf();
    expect(pull(state, "b")).toEqual(["10-11"]);
    step(state, { kind: "proposed", entries: 1 });
    expect(pull(state, "b")).toEqual([]);

    receive(state, { kind: "heartbeatReply", from: "b", to: "a", term: 5, round: 0 });
    expect(pull(state, "b")).toEqual(["10-11"]);
    acknowledge(state, "b", 11);
    expect(pull(state, "b")).toEqual(["11-12"]);
  });

  test("entries are sent without waiting for replies until the limit of messages or bytes in flight is reached", () => {
    for (const [bytes, expected] of [
      [100, ["11-12", "12-13", "13-14", "14-15"]],
      [600, ["11-12", "12-13"]],
    ] as const) {
      const state = leaderOf();
      acknowledge(state, "b", 11);
      step(state, { kind: "proposed", entries: 9 });
      expect(pull(state, "b", bytes)).toEqual([...expected]);
      expect(state.progress.get("b")).toMatchObject({ isPaused: true, isFull: true });

      acknowledge(state, "b", 12);
      expect(pull(state, "b", bytes)).toHaveLength(1);
    }
  });

  test("a slow follower does not delay the others", () => {
    const state = leaderOf();
    step(state, { kind: "persisted", index: 11, term: 5 });
    for (const from of ["b", "c"]) acknowledge(state, from, 11);
    for (let index = 12; index < 100; index += 1) {
      step(state, { kind: "proposed", entries: 1 });
      step(state, { kind: "persisted", index, term: 5 });
      pull(state, "c");
      expect(pull(state, "b")).toContain(`${index - 1}-${index}`);

      expect(acknowledge(state, "b", index).commitIndex).toBe(index);
    }
  });

  test("a new commit index is sent even without entries", () => {
    const state = leaderOf();
    pull(state, "b");
    step(state, { kind: "persisted", index: 11, term: 5 });
    acknowledge(state, "b", 11);

    expect(nextAppend(state, "b")).toMatchObject({ prevIndex: 11, lastIndex: 11, commitIndex: 11 });
    expect(pull(state, "b")).toEqual(["11-11"]);
    expect(pull(state, "b")).toEqual([]);
  });

  test("after a broken connection, unacknowledged entries are sent again", () => {
    const state = leaderOf();
    acknowledge(state, "b", 11);
    step(state, { kind: "proposed", entries: 3 });
    expect(pull(state, "b")).toEqual(["11-12", "12-13", "13-14"]);
    step(state, { kind: "unreachable", nodeId: "b" });

    expect(pull(state, "b")).toEqual(["11-12"]);
  });

  test("after a refusal, the leader continues at the last index that can match, but not before the acknowledged one", () => {
    const state = leaderOf();
    pull(state, "b");
    reject(state, "b", 10, [9, 3]);
    // The leader's log has no entry of term 3. Entry 8 of term 1 is the last entry that the follower's log can share with it.
    expect(pull(state, "b")).toEqual(["8-9"]);
    acknowledge(state, "b", 9);
    pull(state, "b");
    reject(state, "b", 9, [2, 1]);

    expect(state.progress.get("b")).toMatchObject({ matchIndex: 9, state: "replicate" });
  });

  test("a follower that has lost its data is probed again from the end of the log", () => {
    const state = leaderOf();
    acknowledge(state, "b", 11);
    step(state, { kind: "forget", nodeId: "b" });
    expect(state.progress.get("b")).toMatchObject({ matchIndex: 0, nextIndex: 12, state: "probe" });
    expect(pull(state, "b")).toEqual(["11-11"]);
    reject(state, "b", 11, [0, 0]);

    expect(pull(state, "b")).toEqual(["0-1"]);
  });

  test("an append contains the terms of its entries", () => {
    const state = leaderOf();

    expect(makeAppend(state, "b", 6, 11)).toEqual({
      kind: "append",
      from: "a",
      to: "b",
      term: 5,
      prevIndex: 6,
      prevTerm: 1,
      commitIndex: 7,
      lastIndex: 11,
      runs: [
        { index: 7, term: 1 },
        { index: 9, term: 4 },
        { index: 11, term: 5 },
      ],
    });
  });

  test("nothing is sent to the node itself, to non-members, or by a follower", () => {
    expect(nextAppend(leaderOf(), "a")).toBeUndefined();
    expect(nextAppend(leaderOf(), "x")).toBeUndefined();
    expect(nextAppend(nodeOf(), "b")).toBeUndefined();
  });

  test("notifications about messages that are no longer relevant are ignored", () => {
    const state = leaderOf();
    step(state, { kind: "sent", to: "b", prevIndex: 4, lastIndex: 9, bytes: 1 });
    step(state, { kind: "sent", to: "x", prevIndex: 10, lastIndex: 11, bytes: 1 });

    expect(pull(state, "b")).toEqual(["10-11"]);
  });
});

describe("figure 8 of the Raft paper, with complete nodes", () => {
  test("an old entry on a majority of the nodes can still be replaced, and then no node applies it", () => {
    const cluster = new Cluster(membersAre(["a", "b", "c", "d", "e"]), { isCheckQuorum: false });
    for (const away of ["c", "d", "e"]) cluster.cutOff.add(away);
    cluster.cutOff.clear();
    cluster.elect("a");
    for (const away of ["c", "d", "e"]) cluster.cutOff.add(away);
    cluster.node("a").propose("old");
    cluster.settle();
    cluster.cutOff.clear();
    for (const away of ["a", "b"]) cluster.cutOff.add(away);
    cluster.elect("e");
    cluster.node("e").propose("new");
    cluster.settle();
    cluster.cutOff.clear();
    cluster.tick(4);

    for (const node of cluster.nodes.values()) {
      expect(node.values.some((value) => value.endsWith(" new"))).toBe(true);
      expect(node.values.some((value) => value.endsWith(" old"))).toBe(false);
    }
  });
});

const runs = (index: number, term: number) => [{ index, term }];
