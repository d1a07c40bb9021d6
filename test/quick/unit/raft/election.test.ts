// Tests Raft elections: votes, the persisted term and vote, timeouts, and nodes that must not become leader.

import { describe, expect, test } from "bun:test";
import { type RaftState, step } from "../../../../src/engine/raft/mod.ts";
import { Cluster } from "../../../raft/cluster.ts";
import { membersAre } from "../../../raft/driver.ts";
import { acknowledge, appendOf, leaderOf, NOTHING, nodeOf, receive } from "../../../raft/node.ts";

const voteOf = (over: object = {}) =>
  ({
    kind: "vote",
    from: "b",
    to: "a",
    term: 5,
    lastIndex: 10,
    lastTerm: 4,
    isTransfer: false,
    ...over,
  }) as const;

const tick = (state: RaftState, ticks: number) => {
  for (let i = 0; i < ticks; i += 1) step(state, { kind: "tick", random: 0 });
};

describe("term and vote are saved before anything depends on them", () => {
  test("a vote is sent only after it is saved", () => {
    const state = nodeOf();
    const asked = receive(state, voteOf());
    expect(asked).toMatchObject({ messages: [], hardState: { term: 5, vote: "b" } });

    expect(step(state, { kind: "stateSaved", term: 5, vote: "b" }).messages).toMatchObject([
      { kind: "voteReply", to: "b", term: 5, isRejected: false },
    ]);
  });

  test("saving an earlier term or vote does not release the message", () => {
    const state = nodeOf();
    receive(state, voteOf());

    expect(step(state, { kind: "stateSaved", term: 5, vote: "" }).messages).toEqual([]);
    expect(step(state, { kind: "stateSaved", term: 4, vote: "b" }).messages).toEqual([]);
  });

  test("a candidate requests votes and counts its own only after it has saved its vote", () => {
    const state = nodeOf({ isPreVote: false });
    expect(step(state, { kind: "campaign" }).messages).toEqual([]);
    receive(state, {
      kind: "voteReply",
      from: "b",
      to: "a",
      term: 5,
      isRejected: false,
      ...NOTHING,
    });
    expect(state.role).toBe("candidate");

    const saved = step(state, { kind: "stateSaved", term: 5, vote: "a" });
    expect(saved.messages.map(({ kind, to }) => `${kind} ${to}`)).toEqual(["vote b", "vote c"]);
    expect(saved.becameLeader).toBe(true);
  });

  test("the reply to an append of a new term is sent only after the term is saved", () => {
    const state = nodeOf();
    receive(state, appendOf({ lastIndex: 10, runs: [] }));

    expect(step(state, { kind: "stateSaved", term: 5, vote: "" }).messages).toMatchObject([
      { kind: "appendReply", to: "b", term: 5, index: 10 },
    ]);
  });

  test("a node votes once per term: the same candidate gets the same reply again, and another one is refused", () => {
    const state = nodeOf({ term: 5, vote: "b" });

    expect(receive(state, voteOf()).messages).toMatchObject([{ isRejected: false }]);
    expect(receive(state, voteOf({ from: "c" })).messages).toMatchObject([{ isRejected: true }]);
  });
});

describe("a vote depends on the candidate's log", () => {
  test.each([
    ["ends in an earlier term, and is longer", { lastIndex: 99, lastTerm: 3 }, true],
    ["ends in the same term, and is shorter", { lastIndex: 9, lastTerm: 4 }, true],
    ["is the same", { lastIndex: 10, lastTerm: 4 }, false],
    ["ends in the same term, and is longer", { lastIndex: 11, lastTerm: 4 }, false],
    ["ends in a later term, and is shorter", { lastIndex: 1, lastTerm: 5 }, false],
  ])("a log that %s", (_, position, isRejected) => {
    for (const kind of ["vote", "preVote"] as const) {
      const state = nodeOf();
      const ready = receive(state, voteOf({ kind, term: 6, ...position }));
      const { term, vote } = state;
      const { messages } = ready.hardState
        ? step(state, { kind: "stateSaved", term, vote })
        : ready;

      expect(messages).toMatchObject([{ kind: `${kind}Reply`, isRejected }]);
      expect(state.vote).toBe(kind === "vote" && !isRejected ? "b" : "");
    }
  });
});

describe("a fenced node", () => {
  test("gives neither votes nor pre-votes", () => {
    for (const kind of ["vote", "preVote"] as const) {
      const state = nodeOf({ isFenced: true });
      receive(state, voteOf({ kind, lastIndex: 99, isTransfer: true }));
      step(state, { kind: "stateSaved", term: state.term, vote: state.vote });

      expect(state.vote).toBe("");
    }
    const state = nodeOf({ isFenced: true, term: 5 });
    expect(receive(state, voteOf()).messages).toMatchObject([{ isRejected: true }]);
  });

  test("never becomes a candidate: not after a timeout, not on request, and not if the leader asks for it", () => {
    const state = nodeOf({ isFenced: true });
    tick(state, 50);
    step(state, { kind: "campaign" });
    receive(state, { kind: "timeoutNow", from: "b", to: "a", term: 4 });

    expect([state.role, state.term]).toEqual(["follower", 4]);
  });

  test("accepts entries, and acknowledges those that are durable", () => {
    const state = nodeOf({ isFenced: true, term: 5 });
    receive(state, appendOf());

    expect(step(state, { kind: "persisted", index: 11, term: 5 }).messages).toMatchObject([
      { kind: "appendReply", index: 11, isRejected: false },
    ]);
  });

  test("gives up leadership when its damage is found", () => {
    const state = leaderOf();

    expect(step(state, { kind: "fence", isFenced: true }).lostLeadership).toBe(true);
    step(state, { kind: "fence", isFenced: false });
    expect(step(state, { kind: "campaign" }).hardState).toEqual({ term: 6, vote: "a" });
  });
});

describe("candidates", () => {
  test.each([
    ["a learner", membersAre(["b", "c"], ["a"])],
    ["a node that is not a member", membersAre(["b", "c"])],
    ["a node without any members", membersAre([])],
  ])("%s does not become a candidate", (_, configuration) => {
    const state = nodeOf({ configuration });
    tick(state, 50);
    step(state, { kind: "campaign" });

    expect([state.role, state.term]).toEqual(["follower", 4]);
  });

  test("a learner votes if it is asked, because it may already be a voter without knowing it", () => {
    const state = nodeOf({ configuration: membersAre(["b"], ["a"]), term: 5 });

    receive(state, voteOf());
    expect(state.vote).toBe("b");
  });

  test("votes of learners do not count", () => {
    const state = nodeOf({
      configuration: membersAre(["a", "b", "c"], ["d", "e"]),
      isPreVote: false,
    });
    step(state, { kind: "campaign" });
    step(state, { kind: "stateSaved", term: 5, vote: "a" });
    for (const from of ["d", "e"])
      receive(state, { kind: "voteReply", from, to: "a", term: 5, isRejected: false, ...NOTHING });

    expect(state.role).toBe("candidate");
  });

  test("a node whose pre-vote fails keeps its term", () => {
    const state = nodeOf();
    step(state, { kind: "campaign" });
    expect(state.role).toBe("preCandidate");
    for (const from of ["b", "c"])
      receive(state, {
        kind: "preVoteReply",
        from,
        to: "a",
        term: 4,
        isRejected: true,
        ...NOTHING,
      });

    expect([state.role, state.term]).toEqual(["follower", 4]);
  });

  test("a refused candidate learns the commit index, and applies a newer configuration", () => {
    // Candidate a does not know yet that it is the only voter left. Node b refuses the vote, and already knows that it is no longer a voter.
    const configuration = membersAre(["a", "b"]);
    const state = nodeOf({ configuration });
    step(state, { kind: "campaign" });
    const refusal = {
      kind: "preVoteReply",
      from: "b",
      to: "a",
      term: 4,
      isRejected: true,
    } as const;
    expect(receive(state, { ...refusal, commitIndex: 9, commitTerm: 4 }).commitIndex).toBe(9);
    expect(state.role).toBe("preCandidate");

    step(state, { kind: "configured", configuration: membersAre(["a"]), index: 8 });
    expect(step(state, { kind: "applied", index: 9 }).hardState).toEqual({ term: 5, vote: "a" });
  });

  test("a refused candidate learns nothing about entries that differ from its own", () => {
    const state = nodeOf();
    step(state, { kind: "campaign" });
    const refusal = {
      kind: "preVoteReply",
      from: "b",
      to: "a",
      term: 4,
      isRejected: true,
    } as const;
    receive(state, { ...refusal, commitIndex: 9, commitTerm: 3 });

    expect(receive(state, { ...refusal, commitIndex: 12, commitTerm: 4 }).commitIndex).toBe(7);
  });

  test("a reply to an earlier pre-vote does not count", () => {
    const state = nodeOf();
    step(state, { kind: "campaign" });
    receive(state, {
      kind: "preVoteReply",
      from: "b",
      to: "a",
      term: 4,
      isRejected: false,
      ...NOTHING,
    });

    expect(state.role).toBe("preCandidate");
  });
});

describe("timeouts", () => {
  test("an election timeout has a random length between the configured one and twice that", () => {
    for (const [random, ticks] of [
      [0, 10],
      [0.5, 15],
      [0.999, 19],
    ] as const) {
      const state = nodeOf({ random });
      tick(state, ticks - 1);
      expect(state.role).toBe("follower");
      tick(state, 1);
      expect(state.role).toBe("preCandidate");
    }
  });

  test("a node with a leader ignores candidates, except for a leadership transfer", () => {
    const state = nodeOf({ term: 5 });
    receive(state, appendOf({ lastIndex: 10, runs: [] }));
    tick(state, 9);
    expect(receive(state, voteOf({ from: "c", term: 6 })).messages).toEqual([]);
    expect(state.term).toBe(5);
    receive(state, voteOf({ from: "c", term: 6, isTransfer: true }));
    expect([state.term, state.vote]).toEqual([6, "c"]);
  });

  test("a leader without replies from a majority steps down after an election timeout", () => {
    const state = leaderOf();
    receive(state, { kind: "heartbeatReply", from: "b", to: "a", term: 5, round: 0 });
    tick(state, 10);
    expect(state.role).toBe("leader");

    tick(state, 9);
    expect(state.role).toBe("leader");
    expect(step(state, { kind: "tick", random: 0 }).lostLeadership).toBe(true);
    expect([state.role, state.leaderId, state.term]).toEqual(["follower", undefined, 5]);
  });

  test("replies of learners and of non-members do not keep a leader in office", () => {
    const state = leaderOf({ configuration: membersAre(["a", "b", "c"], ["d"]) });
    for (let i = 0; i < 20; i += 1) {
      tick(state, 1);
      for (const from of ["d", "x"])
        receive(state, { kind: "heartbeatReply", from, to: "a", term: 5, round: 0 });
    }

    expect(state.role).not.toBe("leader");
  });
});

describe("terms", () => {
  test.each(["appendReply", "heartbeatReply", "voteReply"] as const)(
    "a leader that receives a later term in a %s steps down",
    (kind) => {
      const state = leaderOf();
      const reply = {
        from: "b",
        to: "a",
        term: 6,
        isRejected: true,
        round: 0,
        index: 0,
        ...NOTHING,
      };
      const ready = receive(state, { kind, ...reply, hintIndex: 0, hintTerm: 0 });

      expect(ready).toMatchObject({ lostLeadership: true, hardState: { term: 6, vote: "" } });
    },
  );

  test("leaders and candidates of an earlier term are told the current one", () => {
    const state = nodeOf();
    const old = appendOf({ term: 3, prevTerm: 1, prevIndex: 8, lastIndex: 8, runs: [] });

    expect(receive(state, old).messages).toMatchObject([{ kind: "appendReply", term: 4 }]);
    expect(receive(state, voteOf({ kind: "preVote", term: 3 })).messages).toMatchObject([
      { kind: "preVoteReply", term: 4, isRejected: true },
    ]);
    expect(receive(state, voteOf({ term: 3 })).messages).toEqual([]);
  });

  test("two leaders in the same term violate an invariant", () => {
    expect(() => receive(leaderOf(), appendOf())).toThrow("Both a and b lead term 5");
  });

  test("a message to another node or from the node itself is ignored", () => {
    const state = nodeOf();
    receive(state, voteOf({ to: "z", term: 9 }));
    receive(state, voteOf({ from: "a", term: 9 }));

    expect(state.term).toBe(4);
  });
});

describe("a leadership transfer", () => {
  test("to a voter with all entries happens immediately and without a pre-vote", () => {
    const cluster = new Cluster();
    cluster.elect("a").propose("x");
    cluster.settle();
    cluster.node("a").step({ kind: "transfer", to: "b" });
    expect(cluster.node("a").state.transferee).toBe("b");
    expect(cluster.node("a").propose("y")).toBe(false);
    cluster.settle();

    expect(cluster.node("b").state.role).toBe("leader");
    expect(
      cluster.delivered.filter(({ kind, from }) => kind === "preVote" && from === "b"),
    ).toEqual([]);
    expect(cluster.node("a").state).toMatchObject({ role: "follower", leaderId: "b" });
  });

  /** A leader that has applied its last entry, which only `c` has too. */
  function settledLeader() {
    const state = leaderOf();
    step(state, { kind: "persisted", index: 11, term: 5 });
    acknowledge(state, "c", 11);
    step(state, { kind: "applied", index: 11 });
    return state;
  }

  test("waits until the target has all entries", () => {
    const state = settledLeader();
    expect(step(state, { kind: "transfer", to: "b" }).messages).toEqual([]);
    const reply = { kind: "appendReply", from: "b", to: "a", term: 5, isRejected: false } as const;
    const ready = receive(state, { ...reply, index: 11, hintIndex: 0, hintTerm: 0 });

    expect(ready.messages).toMatchObject([{ kind: "timeoutNow", to: "b" }]);
  });

  test("is repeated with each heartbeat reply of the target, which may not have applied all entries before", () => {
    const state = settledLeader();
    step(state, { kind: "transfer", to: "b" });
    const reply = { kind: "appendReply", from: "b", to: "a", term: 5, isRejected: false } as const;
    receive(state, { ...reply, index: 11, hintIndex: 0, hintTerm: 0 });
    const sign = { kind: "heartbeatReply", to: "a", term: 5, round: 0 } as const;

    expect(receive(state, { ...sign, from: "c" }).messages).toEqual([]);
    expect(receive(state, { ...sign, from: "b" }).messages).toMatchObject([
      { kind: "timeoutNow", to: "b" },
    ]);
  });

  test("ends without success after an election timeout", () => {
    const state = leaderOf();
    step(state, { kind: "transfer", to: "b" });
    for (let i = 0; i < 10; i += 1) {
      receive(state, { kind: "heartbeatReply", from: "c", to: "a", term: 5, round: 0 });
      tick(state, 1);
    }

    expect([state.role, state.transferee]).toEqual(["leader", undefined]);
  });

  test.each(["a", "d", "x"])("to %s is refused: itself, a learner, a non-member", (to) => {
    const state = leaderOf({ configuration: membersAre(["a", "b", "c"], ["d"]) });
    step(state, { kind: "transfer", to });

    expect(state.transferee).toBeUndefined();
  });
});
