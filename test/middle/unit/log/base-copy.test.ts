// The second copy of the base, from which a node replaces a damaged base after segments were reclaimed.

import { expect, test } from "bun:test";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { readWhole } from "../../../../src/engine/log/format/metadata.ts";
import { inspectLog, Salvage } from "../../../../src/engine/log/mod.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { SimCrash } from "../../../support/sim/disk.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const KIB = 1024;
const limits = {
  segmentBytes: 64 * KIB,
  reserveBytes: 64 * KIB,
  slabBytes: 16 * KIB,
  tailBytes: 16 * KIB,
  segmentsKept: 0,
  mergeBytesMin: 1 << 30,
};

const baseOf = ({ disk }: SimNode, kind: "base" | "copy" = "base"): string =>
  fileName(readManifest(disk.files).base?.sequence ?? 0, kind);
const copiesIn = ({ disk }: SimNode): string[] =>
  disk.files.list().filter((name) => /^\d+\.copy$/.test(name));
const damage = (node: SimNode, kind: "base" | "copy" = "base"): void =>
  node.disk.corruptSyncedSector(baseOf(node, kind), 0);

function pass(node: SimNode, times = 20): SimNode {
  for (let i = 0; i < times; i++) {
    node.clock.pass(100);
    node.replica.tick();
    node.until(() => node.disk.pending === 0 && !node.isTurnRequested);
  }
  return node;
}

/** Fills two segments with deleted records, so that a merge and reclaiming are due. */
function waste(node: SimNode): void {
  const topic = node.topic("flow");
  for (let i = 0; i < 16; i++) node.produce(topic, new Uint8Array(8000));
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("flow")!));
}

/** A node whose topic `kept` is only in the base. */
function reclaimed(options: SimNodeOptions = {}): SimNode {
  const node = SimNode.ready(simDisk(), { limits, ...options });
  node.produce(node.topic("kept"), "record");
  node.transactKeys(["key", "former value"]);
  waste(node);
  expect(readManifest(pass(node).disk.files).compacted).not.toBeNull();
  return node;
}

function expectWhole(node: SimNode): void {
  expect(node.texts(node.broker.topic("kept")?.id ?? 0)).toEqual(["record"]);
  expect(copiesIn(pass(node, 3))).toEqual([baseOf(node, "copy")]);
  const { files } = node.disk;
  expect(readWhole(files, baseOf(node, "copy"))).toEqual(readWhole(files, baseOf(node)));
  expect(inspectLog(files).problems).toEqual([]);
}

/** Scrubs every file once. */
function scrub(node: SimNode): void {
  for (let i = 0; i <= node.replica.log.segments.all().length; i++) {
    node.replica.log.scrub();
    pass(node, 1);
  }
}

test.each<[string, (node: SimNode) => void]>([
  ["damaged", damage],
  ["unreadable", (node) => node.disk.breakSyncedSector(baseOf(node), 0)],
  ["missing", (node) => node.disk.files.remove(baseOf(node))],
])("a start replaces a base that is %s", (_, harm) => {
  const node = reclaimed();
  harm(node);
  expectWhole(node.restarted({ limits }));
});

test.each(["base", "copy"] as const)("the scrub replaces a damaged %s", (kind) => {
  const node = reclaimed();
  damage(node, kind);
  scrub(node);
  expectWhole(node);
});

test("a merge replaces a damaged base, and goes on", () => {
  const node = reclaimed();
  const { merges } = node.replica.log.counts;
  damage(node);
  waste(node);
  expectWhole(pass(node));
  expect(node.replica.log.counts.merges).toBeGreaterThan(merges);
});

test("the node stops for good if both are damaged", () => {
  const node = reclaimed();
  damage(node);
  damage(node, "copy");
  const name = baseOf(node);
  expect(() => scrub(node)).toThrow(name);
  expect(() => node.restarted({ limits })).toThrow(name);
});

test("with a damaged copy too, a log with all entries gets a new base while the node runs", () => {
  const options = { limits: { ...limits, mergeBytesMin: 1 } };
  const node = SimNode.ready(simDisk(), options);
  const topic = node.topic("kept");
  for (let i = 0; i < 16; i++) node.produce(topic, new Uint8Array(8000));
  damage(pass(node));
  damage(node, "copy");
  const damaged = baseOf(node);
  scrub(node);
  pass(node, 100);
  expect(baseOf(node)).not.toBe(damaged);
  expect(node.disk.files.size(damaged)).toBeUndefined();
  expect(node.restarted(options).values(topic)).toHaveLength(16);
});

test("a short disk drops the copy until it has room again", () => {
  const node = reclaimed();
  const { files } = node.disk;
  const { freeBytesLimit } = files;
  files.freeBytesLimit = 100 * KIB;
  expect(copiesIn(pass(node, 100))).toEqual([]);
  files.freeBytesLimit = freeBytesLimit;
  expectWhole(pass(node, 100));
});

test("after a purge no file has a former value", () => {
  const node = reclaimed();
  const { files } = node.disk;
  const holders = (): string[] =>
    files
      .list()
      .filter((name) => Buffer.from(readWhole(files, name) ?? []).includes("former value"));
  expect(holders()).toContain(baseOf(node, "copy"));
  node.transactKeys(["key", "new"]);
  const { appliedIndex: index, log } = node.replica;
  log.purge.begin({ index, hasKeys: true, sparedIndex: () => Infinity });
  node.until(() => log.purge.isDone);
  pass(node, 1);
  expect(holders()).toEqual([]);
});

test("salvage and repair use the copy of a damaged base", () => {
  const node = reclaimed();
  damage(node);
  const { files } = node.disk;
  expect(Array.from(new Salvage(files).records(), ({ topic }) => topic)).toEqual(["kept"]);
  const plan = repairOf(files);
  const problems = [`${baseOf(node)} is missing or damaged`];
  expect(plan).toMatchObject({ problems, lost: [], cutIndex: null });
  plan.apply();
  expectWhole(node.restarted({ limits }));
});

test.each([
  ["restarted", "a merge"],
  ["crashed", "a merge"],
  ["restarted", "a replacement"],
  ["crashed", "a replacement"],
] as const)("the state survives damage if the node is %s at any step of %s", (end, work) => {
  let steps = 0;
  for (let isDone = false; !isDone; ) {
    const node = reclaimed();
    const before = baseOf(node);
    if (work === "a merge") waste(node);
    else damage(node);
    node.disk.crashAfterPrimitives(++steps);
    try {
      if (work === "a merge") pass(node);
      else scrub(node);
      isDone = true;
      expect(baseOf(node)).not.toBe(before);
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    if (end === "crashed") node.disk.crash();
    const disk = node.disk.reopened();
    // Whichever base the manifest names must have its copy.
    disk.files.remove(fileName(readManifest(disk.files).base?.sequence ?? 0, "base"));
    expectWhole(SimNode.ready(disk, { limits }));
  }
  expect(steps).toBeGreaterThan(15);
});
