// A file that was copied from another cluster is never used, and costs no record.

import { expect, spyOn, test } from "bun:test";
import { backupOf } from "../../../../src/engine/log/backup/directory-backup.ts";
import { readParts } from "../../../../src/engine/log/backup/reader.ts";
import { Restore } from "../../../../src/engine/log/backup/restore.ts";
import { verifyBackup } from "../../../../src/engine/log/backup/verify.ts";
import { manifestOf } from "../../../../src/engine/log/format/manifest.ts";
import { encodeChecked, readWhole } from "../../../../src/engine/log/format/metadata.ts";
import { inspectLog } from "../../../../src/engine/log/mod.ts";
import { mergeBase } from "../../../../src/engine/log/state/merge.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const silent = () => undefined;
const contentsOf = (files) =>
  new Map(files.list().map((name) => [name, Bun.hash(readWhole(files, name))]));

function put(files, name, bytes) {
  files.write(name, 0, bytes);
  files.truncate(name, bytes.length);
  files.sync(name);
}

/** A node, and a way to replace its file with this ending by that of a like cluster. */
function twins(end) {
  const [node, other] = [1, 2].map((seed) => {
    const one = SimNode.ready(simDisk(seed, { writesOnce: false }), {
      randomId: `${seed}`.repeat(32),
      limits: {
        segmentBytes: 1 << 17,
        slabBytes: 1 << 15,
        ...(end === ".base" && { mergeBytesMin: 1 }),
      },
    });
    const topic = one.topic(`t${seed}`);
    for (let i = 0; i < 9; i++) one.produce(topic, "x".repeat(20_000));
    one.rest();
    return one;
  });
  const { files } = node.disk;
  const name = files.list().find((one) => one.endsWith(end));
  return { node, files, name, replace: () => put(files, name, readWhole(other.disk.files, name)) };
}

test.each([".delta", ".base", "meta.json", "meta.json.copy", "manifest", "state"])(
  "another cluster's %s is refused by name, and nothing is lost",
  (end) => {
    const { node, files, name, replace } = twins(end);
    replace();
    const before = contentsOf(files);
    const named = `${"2".repeat(32)} has ${name}`;

    expect(() => repairOf(files)).toThrow(named);
    expect(inspectLog(files).problems).toEqual([expect.stringContaining(named)]);
    expect(() => [...backupOf(files, {})]).toThrow(named);
    expect(contentsOf(files)).toEqual(before);
    const disk = node.disk.reopened();
    expect(() => SimNode.ready(disk)).toThrow(named);
    disk.files.remove(name);
    const restarted = SimNode.ready(disk);
    expect(restarted.produce(restarted.broker.topic("t1").id, "next")).toBe(9);
  },
);

test("a start that refuses a manifest deletes none of the files that it calls unused", () => {
  const disk = twins("manifest").node.disk.reopened();
  const wrong = { ...manifestOf(disk.files), segments: [], incoming: [1], revision: 1000 };
  put(disk.files, "manifest", encodeChecked(wrong));
  const before = contentsOf(disk.files);

  expect(() => SimNode.ready(disk)).toThrow("Nothing was changed");
  expect(contentsOf(disk.files)).toEqual(before);
});

test("a repair quarantines the files that a wrong manifest calls unused", () => {
  const { files } = twins("manifest");
  const wrong = { ...manifestOf(files), open: [], incoming: [2], damage: "any", revision: 1000 };
  put(files, "manifest", encodeChecked(wrong));
  const quarantine = spyOn(files, "quarantine");
  repairOf(files).apply();

  expect(quarantine).toHaveBeenCalledWith("000000000002.log", expect.stringContaining("repair-"));
});

test("a repair fails if a start would refuse its result", () => {
  const { files } = twins("manifest");
  put(files, "manifest", encodeChecked({ ...manifestOf(files), damage: "any", revision: 1000 }));
  const { apply } = repairOf(files);
  files.remove("000000000001.log");

  expect(apply).toThrow("cannot start after the repair");
});

test("a cluster of one takes no peers from another cluster's state, and keeps its data in place", () => {
  const { files: foreign } = SimCluster.ready({}, 2).leader().disk;
  const node = SimCluster.ready({ voters: 1 }).leader();
  node.kill();
  for (const name of ["state", "state.copy"])
    put(node.disk.files, name, readWhole(foreign, "state"));

  expect(() => node.start()).toThrow("several clusters");
});

test("a backup with another cluster's base is neither verified nor restored", () => {
  const { files, replace } = twins(".base");
  const pieces = backupOf(files, {});
  const head = pieces.next().value;
  replace();
  const bytes = Buffer.concat([head, ...pieces]);
  const read = (position, into) => bytes.copy(into, 0, position, position + into.length);
  const backup = { name: "the backup", bytes: bytes.length, read };
  const restore = new Restore(simDisk().files, { nodeId: "n", randomId: () => "3".repeat(32) });

  expect(() => verifyBackup(backup, undefined, silent)).toThrow("belongs to cluster");
  expect(() => readParts(backup, undefined, restore, silent)).toThrow("another cluster");
});

test("a running node neither merges nor backs up another cluster's base, and its scrub replaces it", () => {
  const { node, files, replace } = twins(".base");
  replace();
  const { base } = manifestOf(files);
  const { clusterId } = node.replica.self;
  const job = { sequence: 99, clusterId, baseSequence: base.sequence, deltaSequences: [] };
  expect(() => mergeBase(files, job)).toThrow("belongs to cluster");

  const stream = node.broker.backups.open().value;
  while (stream.damage() === undefined && node.wait(stream.next()) !== undefined);
  expect(stream.damage()?.message).toContain("belongs to cluster");
  stream.close();
  for (const _ of files.list()) {
    node.replica.log.scrub();
    runFor(node, 100);
  }
  expect(node.restarted().broker.topic("t1")).toBeDefined();
});
