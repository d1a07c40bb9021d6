// Commits of several partitions and resets of consumer groups. Their replies must match the stored offsets, also
// after restarts.

import { describe, expect, test } from "bun:test";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };

/** A node with a topic `t` of three partitions, which have 3, 1 and 0 records. */
function filled(): { readonly node: SimNode; readonly topic: number } {
  const node = SimNode.ready(simDisk(), SMALL);
  const topic = node.topic("t", 3);
  for (const partition of [0, 0, 0, 1]) node.produce(topic, "x", { partition });
  return { node, topic };
}

const committed = (node: SimNode, topic: number): readonly (readonly [number, number])[] =>
  [...node.broker.groups(topic)].map(({ partition, committedOffset }) => [
    partition,
    committedOffset,
  ]);

const commit = (node: SimNode, offsets: readonly (readonly [number, number])[]) =>
  node.broker.groupChanges.commit({
    topic: "t",
    group: "g",
    offsets: offsets.map(([partition, offset]) => ({ partition, offset })),
  });

const reset = (node: SimNode, to: "earliest" | "latest" | number | number[], partition?: number) =>
  node.broker.groupChanges.reset({
    topic: node.broker.topic("t")!,
    group: "g",
    partition,
    to,
    isDryRun: false,
  });

describe("a commit of several partitions", () => {
  test("is a single log entry, and ignores only those offsets that are lower than before", () => {
    const { node, topic } = filled();
    node.good(commit(node, [[0, 1]]));
    const before = node.replica.appliedIndex;
    const outcomes = node.good(
      commit(node, [
        [0, 0],
        [1, 0],
        [2, 7],
      ]),
    );

    expect(outcomes).toEqual([
      { committedOffset: 1, isIgnored: true },
      { committedOffset: 0, isIgnored: false },
      { committedOffset: undefined, isIgnored: false },
    ]);
    expect(node.replica.appliedIndex).toBe(before + 1);
    expect(committed(node, topic)).toEqual([
      [0, 1],
      [1, 0],
    ]);
  });

  test("changes nothing if one of the partitions does not exist", () => {
    const { node, topic } = filled();
    const refusal = node.refusal(
      commit(node, [
        [0, 1],
        [3, 0],
      ]),
    );

    expect(refusal).toBe("partition_not_found");
    expect(committed(node, topic)).toEqual([]);
  });
});

describe("a reset", () => {
  test("can decrease the committed offsets, and older commits do not undo this after a restart", () => {
    const first = filled();
    const { topic } = first;
    let { node } = first;
    node.good(
      commit(node, [
        [0, 2],
        [1, 0],
      ]),
    );
    const moved = node.good(reset(node, 1));

    expect(moved).toEqual([
      { partition: 0, committedOffset: 0, previousOffset: 2 },
      { partition: 1, committedOffset: 0, previousOffset: 0 },
      { partition: 2, committedOffset: undefined, previousOffset: undefined },
    ]);
    const places = [
      [0, 0],
      [1, 0],
      [2, -1],
    ] as const;
    expect(committed(node, topic)).toEqual([...places]);
    node = node.crashed(SMALL);
    expect(committed(node, topic)).toEqual([...places]);
    for (let i = 0; i < 30; i++) node.produce(topic, new Uint8Array(8000), { partition: 2 });
    node.rest();
    expect(node.replica.log.counts.merges).toBeGreaterThan(0);
    node = node.restarted(SMALL);
    expect(committed(node, topic)).toEqual([...places]);
    expect(node.broker.stateHash().hash).toMatch(/^[0-9a-f]+$/);
  });

  test("to the first record keeps the group, which can then commit again", () => {
    const { node, topic } = filled();
    node.good(commit(node, [[0, 2]]));
    node.good(reset(node, "earliest", 0));

    expect(committed(node, topic)).toEqual([[0, -1]]);
    expect(node.broker.committedOffset(topic, 0, "g")).toBeUndefined();
    node.good(commit(node, [[0, 0]]));
    expect(committed(node, topic)).toEqual([[0, 0]]);
    node.good(node.broker.deleteGroup({ topic: "t", group: "g" }));
    expect(committed(node, topic)).toEqual([]);
  });

  test("is limited to the readable records, and can set each partition to its own offset", () => {
    const { node, topic } = filled();
    node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 1 }));
    node.good(reset(node, [0, 9, 0]));
    expect(committed(node, topic)).toEqual([
      [0, 0],
      [1, 0],
      [2, -1],
    ]);
    node.good(reset(node, "latest"));
    expect(committed(node, topic)).toEqual([
      [0, 2],
      [1, 0],
      [2, -1],
    ]);
  });

  test("changes nothing as a dry run", () => {
    const { node, topic } = filled();
    const place = { topic: { id: topic, name: "t" }, group: "g", partition: undefined };
    const moved = node.good(
      node.broker.groupChanges.reset({ ...place, to: "latest", isDryRun: true }),
    );
    expect(moved[0]).toEqual({ partition: 0, committedOffset: 2, previousOffset: undefined });
    expect(committed(node, topic)).toEqual([]);
  });
});
