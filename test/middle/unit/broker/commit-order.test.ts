// Of several commits of one group in one partition, the one that was sent last wins, whenever its transaction ends. A deletion
// counts like a commit.

import { expect, test } from "bun:test";
import { NO_NOTE } from "../../../../src/base/model/group-commands.ts";
import { ALL_TOPICS } from "../../../../src/base/model/scopes.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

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

const HOUR_MS = 3_600_000;
const OPTIONS = {
  brokerLimits: { groupIdleMsMax: HOUR_MS },
  tuning: { broker: { groupRoundMs: 0 } },
};

/** Plays steps like `x 5` (transaction x adds a position), `x commit`, `plain 9` and `crash`. */
function play(steps: readonly string[], isHasty = false): SimNode {
  let node = SimNode.ready(simDisk(), OPTIONS);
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

const DELETIONS: Record<string, (node: SimNode) => Promise<{ ok: boolean }>> = {
  DeleteGroups: ({ broker }) =>
    broker.kafkaGroups.delete("g", { scope: ALL_TOPICS, topics: ALL_TOPICS }, ALL_TOPICS),
  OffsetDelete: ({ broker }) => broker.kafkaGroups.deletePositions("g", [at(0, 0), at(0, 1)]),
  HTTP: ({ broker }) => broker.deleteGroup({ topic: "t", group: "g" }),
};

test.each(Object.entries(DELETIONS))(
  "no open transaction brings back what %s has deleted",
  (_, remove) => {
    for (const text of ["plain 3, x 7", "plain 3, x 7 1", "x 7", "plain 3, x 7 1, crash"])
      for (const crashes of [false, true]) {
        let node = play(["x 8 0 other", ...text.split(", ")]);
        expect(node.wait(remove(node)).ok).toBe(true);
        if (crashes) node = node.crashed();
        expect(node.wait(node.broker.kafkaTransactions.end({ ...NEW, id: "x" }, true, 8)).ok).toBe(
          true,
        );
        expect(offsetsOf(node)).toEqual([]);
        expect(node.broker.kafkaGroups.positions("other")).toMatchObject([{ nextOffset: 8 }]);
      }
  },
);

test("a group does not expire while a transaction moves it", () => {
  const node = play(["plain 3", "plain 4 1", "plain 1 0 other"]);
  const { groupRounds, kafkaTransactions } = node.broker;
  node.clock.pass(2 * HOUR_MS);
  node.wait(kafkaTransactions.addPositions({ ...NEW, id: "x" }, callerOf("g"), [at(7)]));
  node.rest();
  node.wait(kafkaTransactions.end({ ...NEW, id: "x" }, true, 8));
  expect([offsetsOf(node), groupRounds.expired]).toEqual([[7, 4], 1]);
});
