// Of several commits of one group in one partition, the one that was sent last wins, whenever its transaction ends.

import { expect, test } from "bun:test";
import { NO_NOTE } from "../../../src/model/group-commands.ts";
import { SimNode, simDisk } from "../../support/sim/node.ts";

const NEW = {
  scope: "",
  scopeName: "",
  producerId: 7,
  epoch: 0,
  connectedMs: Infinity,
  isVersionTwo: true,
};
const callerOf = (group: string) => ({
  group,
  generation: -1,
  memberId: "",
  instanceId: undefined,
});
const at = (nextOffset: number, partition = 0) => ({
  topic: "t",
  partition,
  nextOffset,
  ...NO_NOTE,
});

/** Plays steps like `x 5` (transaction x adds a position), `x commit`, `plain 9` and `crash`. */
function play(steps: readonly string[], isHasty = false): SimNode {
  let node = SimNode.ready(simDisk());
  node.topic("t", 2);
  for (const id of ["x", "y", "z"])
    node.wait(node.broker.kafkaTransactions.init({ ...NEW, id, producerId: -1 }, 600_000, 7));
  for (const step of steps) {
    const [id = "", what = "", partition = 0, group = "g"] = step.split(" ");
    if (id === "crash") {
      node.rest();
      node = node.crashed();
      continue;
    }
    const { kafkaGroups, kafkaTransactions } = node.broker;
    const positions = [at(Number(what), Number(partition))];
    const asked: Promise<{ ok: boolean }> =
      id === "plain"
        ? kafkaGroups.commit(callerOf(group), positions)
        : what === "commit" || what === "abort"
          ? kafkaTransactions.end({ ...NEW, id }, what === "commit", 8)
          : kafkaTransactions.addPositions({ ...NEW, id }, callerOf(group), positions);
    if (!isHasty) expect(node.wait(asked).ok).toBe(true);
  }
  node.rest();
  return node;
}

const offsetsOf = ({ broker }: SimNode): number[] =>
  broker.kafkaGroups.positions("g").map(({ nextOffset }) => nextOffset);

test.each<[string, number[]]>([
  ["x 5, plain 9, x commit", [9]],
  ["x 9, plain 5, x commit", [5]],
  ["plain 9, x 5, x commit", [5]],
  ["x 5, plain 9, x 6, x commit", [6]],
  ["x 5, plain -1, x commit", []],
  ["x 5, x 6 1, plain 9, x commit", [9, 6]],
  ["x 5, plain 9 0 other, x commit", [5]],
  ["x 5, y 9, y commit, x commit", [9]],
  ["x 5, y 9, x commit, y commit", [9]],
  ["x 5, y 9, y abort, x commit", [5]],
  ["x 5, y 9, x 6, y commit, x commit", [6]],
  ["x 5, y 9, x 6, x commit, y commit", [6]],
  ["x 5, y 6, z 7, y commit, z abort, x commit", [6]],
])("after %s the group is at %p, also in one entry and across crashes", (text, offsets) => {
  const steps = text.split(", ");
  expect(offsetsOf(play(steps))).toEqual(offsets);
  expect(offsetsOf(play(steps, true))).toEqual(offsets);
  expect(offsetsOf(play(steps.flatMap((step) => [step, "crash"])))).toEqual(offsets);
});

test("a position that a later commit has overtaken is stable, and takes no memory", () => {
  const { broker } = play(["x 5 1", "x 5", "plain 9"]);
  const isUnstable = broker.kafkaTransactions.unstable("g");
  expect([isUnstable(at(0, 0)), isUnstable(at(0, 1))]).toEqual([false, true]);
  expect(broker.kafkaTransactions.counts().bytes).toBe(
    play(["x 5 1"]).broker.kafkaTransactions.counts().bytes,
  );
});
