// Elections tell a dead leader from a silent one, and end on slow disks.

import { expect, test } from "bun:test";
import { step } from "../../../../src/engine/raft/mod.ts";
import { acknowledge, leaderOf, NOTHING, nodeOf, receive } from "../../../raft/node.ts";

const TIMEOUTS = { electionTicks: 50, quickTicks: 10 };
const HEARTBEAT = { kind: "heartbeat", from: "b", to: "a", term: 4, commitIndex: 0, round: 0 };
const preVoteOf = (from, term) => ({
  kind: "preVote",
  from,
  to: "a",
  term,
  lastIndex: 10,
  lastTerm: 4,
  isTransfer: false,
});
const grantOf = (kind, term) => ({ kind, from: "c", to: "a", term, isRejected: false, ...NOTHING });

/** Ticks until the role changes, at most `ticksMax` times. Returns their number. */
function ticksInRole(state, ticksMax = 1000) {
  const { role } = state;
  let ticks = 0;
  for (; state.role === role && ticks < ticksMax; ticks++) step(state, { kind: "tick", random: 0 });
  return ticks;
}

function follower() {
  const state = nodeOf(TIMEOUTS);
  receive(state, HEARTBEAT);
  return state;
}

function candidate(term = 4) {
  const state = nodeOf({ ...TIMEOUTS, term });
  step(state, { kind: "campaign" });
  receive(state, grantOf("preVoteReply", term + 1));
  return state;
}

test.each([
  ["is silent", [], 50],
  ["has closed its connection", ["b"], 10],
  ["has opened its connection again", ["b", HEARTBEAT], 50],
  ["has restarted", ["b", preVoteOf("b", 5)], 10],
  ["is silent, while another node is gone", ["c"], 50],
])("the timeout for a leader that %s", (_, events, ticks) => {
  const state = follower();
  for (const event of events)
    if (typeof event === "string") step(state, { kind: "unreachable", nodeId: event });
    else receive(state, event);
  expect(ticksInRole(state)).toBe(ticks);
});

test("another follower's broken link gets no pre-vote against a leader that is only silent here", () => {
  const state = follower();
  ticksInRole(state, 40);
  expect(receive(state, preVoteOf("c", 5)).messages).toEqual([]);
  step(state, { kind: "unreachable", nodeId: "b" });
  expect(receive(state, preVoteOf("c", 5)).messages).toMatchObject([{ isRejected: false }]);
});

test.each([
  [["b"], 50],
  [["b", "c"], 10],
])("a leader with closed connections to %j bears silence for %d ticks", (closed, ticks) => {
  const state = leaderOf(TIMEOUTS);
  for (const nodeId of closed) step(state, { kind: "unreachable", nodeId });
  expect(ticksInRole(state)).toBe(ticks);
});

test("a connection that has opened again counts as open", () => {
  const state = leaderOf(TIMEOUTS);
  for (const nodeId of ["b", "c"]) step(state, { kind: "unreachable", nodeId });
  step(state, { kind: "reachable", nodeId: "c" });
  expect(ticksInRole(state)).toBe(50);
});

test("a node that saves its vote neither times out nor answers a pre-vote", () => {
  const state = candidate();
  expect(ticksInRole(state)).toBe(1000);
  receive(state, preVoteOf("b", 6));
  const { messages } = step(state, { kind: "stateSaved", term: 5, vote: "a" });
  expect(messages.map(({ kind }) => kind)).toEqual(["vote", "vote"]);
});

test.each([
  [0, 0],
  [20, 20],
  [900, 50],
])("a vote that took %d ticks to save leaves the other voters %d more", (saveTicks, waitTicks) => {
  const state = nodeOf(TIMEOUTS);
  receive(state, { ...preVoteOf("b", 5), kind: "vote" });
  ticksInRole(state, saveTicks);
  step(state, { kind: "stateSaved", term: 5, vote: "b" });
  let ticks = 0;
  while (receive(state, preVoteOf("c", 6)).messages.length === 0) ticks += ticksInRole(state, 1);
  expect([ticks, ticksInRole(state)]).toEqual([waitTicks, 10]);
});

test("a vote that comes after the round has run out still elects, unless the term has a leader", () => {
  const roles = [false, true].map((hasLeader) => {
    const state = candidate();
    step(state, { kind: "stateSaved", term: 5, vote: "a" });
    if (hasLeader) receive(state, { ...HEARTBEAT, term: 5 });
    ticksInRole(state);
    receive(state, grantOf("voteReply", 5));
    return [state.role, state.term];
  });
  expect(roles).toEqual([
    ["leader", 5],
    ["preCandidate", 5],
  ]);
});

test("each term without a leader doubles the round, up to a limit", () => {
  const rounds = [4, 5, 6, 7, 90].map((term) => {
    const state = candidate(term);
    step(state, { kind: "stateSaved", term: term + 1, vote: "a" });
    return ticksInRole(state);
  });
  expect(rounds).toEqual([10, 20, 40, 80, 80]);
});

test("a leader hands over only when it has applied its entries, so that their clients get an answer", () => {
  const state = leaderOf(TIMEOUTS);
  for (const from of ["b", "c"]) acknowledge(state, from, 11);
  expect(step(state, { kind: "transfer", to: "b" }).messages).toEqual([]);
  expect(step(state, { kind: "applied", index: 11 }).messages).toMatchObject([
    { kind: "timeoutNow", to: "b" },
  ]);
});
