// When the slices of periodic work run.

import { expect, test } from "bun:test";
import { Slices } from "../../../../src/engine/replica/maintenance/slices.ts";

/** Slices with three parts that take 0.125 ms each. */
function withParts() {
  const node = { ms: 0, isWriting: false, turnsWanted: 0, ran: "", jobs: { isEnding: false } };
  const consensus = {
    clock: { monotonicMs: () => node.ms },
    tuning: { sliceMs: 0.2, sliceWaitMs: 5 },
    log: { jobs: node.jobs },
    wantTurn: () => node.turnsWanted++,
  };
  node.slices = new Slices(consensus, { enter: () => undefined }, () => node.isWriting);
  for (const name of "abc")
    node.slices.add(name, () => Object.assign(node, { ran: node.ran + name, ms: node.ms + 0.125 }));
  node.turn = () => {
    node.turnsWanted = 0;
    node.slices.runSome();
    node.slices.turnEnds();
    return [node.ran, node.turnsWanted];
  };
  return node;
}

test("a turn runs one slice, and asks for another turn while work is left", () => {
  const node = withParts();
  expect([node.turn(), node.turn()]).toEqual([
    ["ab", 1],
    ["abc", 0],
  ]);
});

test("work waits for writes in flight, but only for a while", () => {
  const node = withParts();
  node.isWriting = true;
  expect(node.turn()).toEqual(["", 0]);
  node.ms = 5;
  expect(node.turn()).toEqual(["ab", 1]);
});

test("a replica that ends drops its work", () => {
  const node = withParts();
  node.jobs.isEnding = true;
  expect(node.turn()).toEqual(["", 0]);
});
