// Entries that a new leader has replaced stay in their file. The tools that read files without a node must pass over them.

import { expect, test } from "bun:test";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { manifestOf } from "../../../../src/engine/log/format/manifest.ts";
import { MANIFEST_FILE } from "../../../../src/engine/log/format/metadata.ts";
import { Salvage } from "../../../../src/engine/log/repair/salvage.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";

/** A node with two records, which as a cut-off leader has deleted their topic in vain. */
function deposed() {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "first");
  cluster.settle();
  const old = cluster.leader();
  cluster.isolate(old);
  for (const value of ["lost", "lost too", "also lost"]) {
    old.send(topic, value);
    cluster.pass(5);
  }
  const before = old.replica.raft.lastIndex;
  void old.broker.deletions.deleteTopic(old.broker.topic("t")!);
  cluster.until(() => old.replica.log.syncedIndex > before);
  cluster.until(() => cluster.followers().length > 0 && !old.replica.isLeading);
  cluster.until(() => cluster.live().some(({ replica }) => replica.isLeading));
  cluster.produce(topic, "second");
  cluster.heal();
  cluster.settle();
  expect(old.hasSaid("log_truncated")).toBe(true);
  return { cluster, topic, old, files: old.disk.files };
}

test.each([true, false])("an export obeys no replaced command, manifest: %p", (hasManifest) => {
  const { old, files } = deposed();
  old.kill();
  if (!hasManifest) files.remove(MANIFEST_FILE);

  const found = Array.from(
    new Salvage(files).records(),
    ({ topic, firstOffset, bytes, start, end }) => [
      topic,
      firstOffset,
      /first|second|lost/.exec(Buffer.from(bytes.subarray(start, end)).toString())?.[0],
    ],
  );

  expect(found).toEqual([
    ["t", 0, "first"],
    ["t", 1, "second"],
  ]);
});

test("an export shows no replaced record when the next segment is gone", () => {
  const { old, files } = deposed();
  old.kill();
  for (const sequence of manifestOf(files).open) files.remove(fileName(sequence, "log"));

  const found = Array.from(new Salvage(files).records(), (one) => [one.topic, one.firstOffset]);

  expect(found).toEqual([["t", 0]]);
});

test("a repair without the manifest brings no replaced entry back", () => {
  const { cluster, topic, old, files } = deposed();
  // Only a node without peers can be repaired.
  cluster.good(cluster.leader().broker.handOver.request(old.id));
  cluster.until(() => old.replica.isLeading);
  for (const other of cluster.nodes.filter((node) => node !== old)) {
    cluster.good(old.broker.members.remove(other.id));
    other.kill();
  }
  cluster.pass(1000);
  old.kill();
  for (const name of [MANIFEST_FILE, `${MANIFEST_FILE}.copy`]) files.remove(name);

  const plan = repairOf(files);
  plan.apply();

  expect(plan).toMatchObject({ lost: [], lostEntries: 0, skippedOffsets: 0 });
  old.start();
  cluster.until(() => old.replica.isLeading);
  expect(old.texts(topic)).toEqual(["first", "second"]);
});

test("an export shows no replaced record when the manifest and the next segment are gone", () => {
  const { cluster, old, files } = deposed();
  const { sequence } = old.replica.log.segments.active;
  const other = cluster.topic("other");
  for (let i = 0; i < 20; i++) cluster.produce(other, "x".repeat(5000));
  cluster.settle();
  old.kill();
  for (const name of [MANIFEST_FILE, `${MANIFEST_FILE}.copy`, fileName(sequence, "log")])
    files.remove(name);

  const found = Array.from(new Salvage(files).records()).filter(({ topic }) => topic === "t");

  expect(found.map(({ firstOffset }) => firstOffset)).toEqual([0]);
});
