// What the leader does in the bucket for the room of other disks than its own.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { BucketCluster } from "../../../support/sim/bucket-cluster.ts";

const KIB = 1 << 10;
const limits = { reserveBytes: 128 * KIB, segmentsKept: 0, mergeBytesMin: 1 };
const countOf = ({ cluster }: BucketCluster, wanted: string): number =>
  cluster.leader().said.filter(({ event }) => event === wanted).length;

test("records move to the bucket when full followers stop the writes", () => {
  const world = new BucketCluster({ limits, settings: { localBytes: 1 << 30, intervalMs: 100 } });
  const { cluster } = world;
  const topic = cluster.topic("t");
  for (let i = 0; i < 30; i++) cluster.produce(topic, "x".repeat(20_000));
  cluster.pass(2000);
  expect(countOf(world, "pack_stored")).toBe(0);
  for (const { disk } of cluster.followers()) disk.files.freeBytesLimit = 100 * KIB;
  const { gate } = cluster.leader().replica;
  cluster.until(() => gate.diskRefusal !== undefined);
  cluster.until(() => gate.diskRefusal === undefined);
  expect(countOf(world, "pack_stored")).toBeGreaterThan(0);
});

test.each([
  [800, 1],
  [80_000, 0],
])("with %d KiB free, records that pass through lead to %d checkpoints", (free, checkpoints) => {
  const world = new BucketCluster({ limits, settings: { intervalMs: 100 } });
  const { cluster } = world;
  cluster.pass(2000);
  const before = countOf(world, "checkpoint_stored");
  const prng = new Prng(1);
  const noise = Uint8Array.from({ length: 20_000 }, () => prng.below(256));
  const topic = cluster.topic("t");
  for (let i = 0; i < 30; i++) cluster.produce(topic, noise);
  const { broker, disk } = cluster.leader();
  disk.files.freeBytesLimit = (free - 450) * KIB;
  cluster.good(broker.deletions.deleteTopic({ name: "t", id: topic }));
  cluster.pass(5000);
  expect(countOf(world, "checkpoint_stored") - before).toBe(checkpoints);
});
