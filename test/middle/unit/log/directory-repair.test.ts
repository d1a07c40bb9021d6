// Repair of a data directory. Lost records become holes, a lost command cuts the log, no offset is assigned twice, and no
// file is destroyed.

import { expect, test } from "bun:test";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import type { RepairPlan } from "../../../../src/engine/lifecycle/repair.ts";
import { backupOf } from "../../../../src/engine/log/backup/directory-backup.ts";
import type { Files } from "../../../../src/engine/log/disk.ts";
import { fileName, parseFileName } from "../../../../src/engine/log/format/files.ts";
import { manifestOf, readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { encodeChecked, MANIFEST_FILE } from "../../../../src/engine/log/format/metadata.ts";
import { SEGMENT_DATA_START } from "../../../../src/engine/log/format/segment.ts";
import { inspectLog } from "../../../../src/engine/log/mod.ts";
import { readPromises, writeState } from "../../../../src/engine/log/recovery/identity.ts";
import { Salvage } from "../../../../src/engine/log/repair/salvage.ts";
import { replaceFile } from "../../../../src/engine/log/run-job.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { Prng } from "../../../support/prng.ts";
import { hasAllCases, runs, seeds } from "../../../support/seeded.ts";
import { SimCrash } from "../../../support/sim/directory.ts";
import { SimDisk } from "../../../support/sim/disk.ts";
import { loseEntries } from "../../../support/sim/lost-entries.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const SMALL = {
  limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, mergeBytesMin: 1, segmentsKept: 1 },
};
const SEEDS = runs(100);
const PARTITIONS = 3;
/** Id of the topic that is not deleted, whose records the tests read back. */
const KEPT = 2;
/** The offsets that a cut skips by default. */
const SKIPPED = 1_000_000_000;

const plan = (node: SimNode): RepairPlan => {
  return repairOf(node.disk.files);
};

/** The reason why the node's next start fails; undefined if it succeeds. */
function refusalOf(node: SimNode): string | undefined {
  try {
    node.restarted(SMALL);
    return undefined;
  } catch (error) {
    if (error instanceof FatalError) return error.reason;
    throw error;
  }
}

/** Creates a node with records, keys and a deleted topic. Its newest segment is not full. */
function written(seed: number): { readonly node: SimNode; readonly ends: readonly number[] } {
  const prng = new Prng(seed);
  const node = SimNode.ready(simDisk(seed, { writesOnce: false }), SMALL);
  const gone = node.topic("gone");
  const kept = node.topic("kept", PARTITIONS);
  const ends = Array.from({ length: PARTITIONS }, () => 0);
  const records = 40 + prng.below(60);
  for (let i = 0; i < records; i++) {
    const partition = prng.below(PARTITIONS);
    const offset = ends[partition] ?? 0;
    node.produce(kept, `${partition}/${offset}`.padEnd(100 + prng.below(2000), "."), { partition });
    ends[partition] = offset + 1;
    if (i % 2 === 0 && i < 30) node.produce(gone, "gone".padEnd(9000, "."));
    if (i % 9 === 0) node.transactKeys([`key ${i % 4}`, `value ${i}`]);
    if (i === 30) node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
    if (i === 30 && (ends[0] ?? 0) > 3)
      node.good(
        node.broker.deletions.deleteBefore({ topic: "kept", partition: 0, beforeOffset: 3 }),
      );
    if (i === 35) node.topic("gone");
    if (i % 20 === 19) node.rest();
  }
  node.rest();
  return { node, ends };
}

/** Partitions and offsets of all records with a valid checksum. */
function wholeIn(files: Files): ReadonlySet<string> {
  const whole = new Set<string>();
  for (const { topicId, partition, firstOffset, baseOffset, count } of new Salvage(files).records())
    for (let offset = firstOffset; topicId === KEPT && offset < baseOffset + count; offset++)
      whole.add(`${partition}/${offset}`);
  return whole;
}

/** Partitions and offsets of all records that a reader gets. */
function readable(node: SimNode): ReadonlySet<string> {
  const read = new Set<string>();
  for (let partition = 0; partition < PARTITIONS; partition++)
    for (const text of node.texts(KEPT, partition)) read.add(text.replace(/\.+$/, ""));
  return read;
}

/** The checksums of all files, by name. */
const contentsOf = (files: Files) =>
  new Map(
    files.list().map((name) => {
      const bytes = new Uint8Array(files.size(name) ?? 0);
      files.read(name, 0, bytes);
      return [name, Bun.hash.crc32(bytes)];
    }),
  );

/** Damages a data directory: corrupts a file that the node needs to start, or removes or truncates any file. */
function damage(files: Files, prng: Prng): string {
  const logs = files.list().filter((name) => parseFileName(name)?.kind === "log");
  const { segments } = readManifest(files);
  const tabled = segments.filter(({ isDerived }) => isDerived).map(({ sequence }) => sequence);
  const open = logs.filter((name) => !tabled.includes(parseFileName(name)?.sequence ?? 0));
  const bases = files.list().filter((name) => name.endsWith(".base"));
  // With its copy, a damaged base needs no repair.
  for (const name of bases) files.remove(name.replace(".base", ".copy"));
  const kind = prng.below(8);
  const some = (
    kind < 2 ? [...logs, ...bases] : kind === 2 && bases.length > 0 ? bases : open
  ).sort();
  const name = some[prng.below(some.length)] ?? "";
  const size = files.size(name) ?? 0;
  if (size < 16) return "no further damage";
  if (kind === 0) {
    files.remove(name);
    return `${name} removed`;
  }
  if (kind === 1) {
    const end = prng.below(size);
    files.truncate(name, end);
    return `${name} cut to ${end}`;
  }
  const at = 8 * prng.below(size / 8 - 1);
  files.write(name, at, new Uint8Array(1 + prng.below(8)).fill(0xaa));
  return `${name} at ${at}`;
}

test("an undamaged directory needs no repair, and is not changed", () => {
  const { node } = written(1);
  const before = contentsOf(node.disk.files);
  const { problems, apply } = plan(node);
  apply();

  expect(problems).toEqual([]);
  expect(contentsOf(node.disk.files)).toEqual(before);
});

/** Syncs all files, so that a power failure does not undo the damage. */
function settle(files: Files): void {
  for (const name of files.list()) files.sync(name);
  files.syncDirectory();
}

/** Repairs a node's data directory. The power fails after `acts` file operations, and then the repair is repeated. */
function repaired(node: SimNode, acts: number): void {
  const { files } = node.disk;
  files.crashAfterPrimitives(acts);
  try {
    plan(node).apply();
    files.crashAfterPrimitives(Number.POSITIVE_INFINITY);
  } catch (error) {
    if (!(error instanceof SimCrash)) throw error;
    files.crash();
    plan(node).apply();
  }
}

/** The plan of a repair; undefined if it refuses. */
function planned(node: SimNode): RepairPlan | undefined {
  try {
    return plan(node);
  } catch (error) {
    if (error instanceof FatalError && error.message.includes("Cannot repair")) return undefined;
    throw error;
  }
}

test("after a repair, the node serves all records up to the cut but the reported ones, and assigns no offset twice", () => {
  let repairs = 0;
  for (const seed of seeds(SEEDS)) {
    const { node, ends } = written(seed);
    const { files } = node.disk;
    const prng = new Prng(1000 + seed);
    const what = Array.from({ length: 1 + prng.below(2) }, () => damage(files, prng));
    settle(files);
    try {
      const [whole, before] = [wholeIn(files), contentsOf(files)];
      const found = planned(node);
      expect(contentsOf(files)).toEqual(before);
      // A directory on which no node can start has problems. One on which it can is never refused.
      if (!found?.problems.length) {
        expect(refusalOf(node) === undefined).toBe(found !== undefined);
        continue;
      }
      const { lost, cutIndex, skippedOffsets } = found;
      repairs += 1;
      repaired(node, 1 + prng.below(100));
      expect(plan(node).problems).toEqual([]);
      expect(inspectLog(files).problems).toEqual([]);
      expect(skippedOffsets).toBe(cutIndex === null ? 0 : SKIPPED);
      const next = node.restarted(SMALL);
      const expected = new Set<string>();
      for (const [partition, end] of ends.entries()) {
        const { startOffset, nextOffset } = next.broker.records.range(KEPT, partition);
        if (cutIndex === null) expect(nextOffset).toBe(end);
        expect(nextOffset - skippedOffsets).toBeWithin(0, end + 1);
        for (let at = startOffset; at < nextOffset - skippedOffsets; at++)
          expected.add(`${partition}/${at}`);
      }
      for (const { topic, partition, firstOffset, nextOffset } of lost)
        for (let at = firstOffset; topic === "kept" && at < nextOffset; at++) {
          expect(whole).not.toContain(`${partition}/${at}`);
          expect(
            expected.delete(`${partition}/${at}`) || (cutIndex !== null && at < ends[partition]),
          ).toBe(true);
        }
      expect(readable(next)).toEqual(expected);
      for (const [partition, end] of ends.entries())
        expect(next.produce(KEPT, "new", { partition })).toBeGreaterThanOrEqual(end);
      next.rest();
      expect(readable(next.restarted(SMALL))).toEqual(expected.add("new"));
    } catch (error) {
      throw new Error(`Seed ${seed}, ${what.join(", ")}`, { cause: error });
    }
  }
  if (hasAllCases) expect(repairs).toBeGreaterThan(SEEDS / 5);
});

/** The newest segment whose tables a start needs. */
const tabled = (files: Files): number =>
  readManifest(files).segments.findLast(({ isDerived }) => isDerived)!.sequence;

test.each(
  Object.entries({
    "a sealed segment and its delta": (files: Files) => {
      for (const kind of ["log", "delta"] as const) {
        const name = fileName(tabled(files), kind);
        files.write(name, files.size(name)! >> 2, new Uint8Array(2000).fill(0xaa));
      }
    },
    "a missing segment": (files: Files) => files.remove(fileName(tabled(files), "log")),
    "a segment that is cut off": (files: Files) =>
      files.truncate(fileName(tabled(files), "log"), 6000),
    "a missing archive": (files: Files) =>
      files.remove(fileName(readManifest(files).archives[0]!.sequence, "archive")),
    "the missing newest segment": (files: Files) =>
      files.remove(fileName(readManifest(files).open[0]!, "log")),
  }),
)("a repair of %s finds the same loss again, wherever it was interrupted", (_, hurt) => {
  const options = { limits: { ...SMALL.limits, mergeBytesMin: 1 << 30, mergeDeltasMax: 99 } };
  const node = written(1).node.restarted(options);
  for (let i = 0; i < 40; i++) node.produce(KEPT, "more".padEnd(2000, "."));
  node.rest();
  const { openFrom, segments, archives, open } = readManifest(node.disk.files);
  const { nextOffset } = node.broker.records.range(KEPT, 0);
  hurt(node.disk.files);
  settle(node.disk.files);
  const copyOf = (files = node.disk.files) => files.copy(Number.POSITIVE_INFINITY);
  const started = (files = node.disk.files) =>
    SimNode.ready(new SimDisk({ prng: new Prng(1) }, files), options);
  const lossIn = (files: Files) => {
    const { lost, cutIndex, lostEntries, skippedOffsets } = repairOf(files);
    return { lost, cutIndex, lostEntries, skippedOffsets };
  };
  const shownBy = (one: SimNode) => [one.broker.records.range(KEPT, 0), readable(one)];
  const loss = lossIn(node.disk.files);
  expect(loss.lost.length + loss.skippedOffsets).toBeGreaterThan(0);
  const used = new Set([...[...segments, ...archives].map(({ sequence }) => sequence), open[0]]);
  const old = node.disk.files
    .list()
    .filter((name) => /\.(log|archive)$/.test(name) && used.has(parseFileName(name)?.sequence));
  const straight = copyOf();
  repairOf(straight).apply();
  const keptIn = (files = straight) => files.quarantined().map((name) => name.split("/")[1]);
  expect([...straight.list(), ...keptIn()]).toEqual(expect.arrayContaining(old));
  const aside = keptIn().sort();
  const reference = started(straight);
  const shown = shownBy(reference);
  expect(reference.produce(KEPT, "new")).toBeWithin(
    Math.max(nextOffset, loss.skippedOffsets),
    nextOffset + loss.skippedOffsets + 1,
  );

  for (let acts = 1, isDone = false; !isDone; acts++) {
    const files = copyOf();
    files.crashAfterPrimitives(acts);
    try {
      repairOf(files).apply();
      isDone = true;
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    files.crashAfterPrimitives(Number.POSITIVE_INFINITY);
    files.crash();
    const manifest = manifestOf(files);
    if (manifest.openFrom === openFrom || manifest.repair !== undefined) {
      expect(() => started(files), `${acts}`).toThrow(FatalError);
      expect(lossIn(files), `${acts}`).toEqual(loss);
      repairOf(files).apply();
    }
    expect(repairOf(files).problems, `${acts}`).toEqual([]);
    // What the interrupted repair had begun to write is quarantined too.
    const kept = keptIn(files).filter(
      (name) => !manifest.incoming.includes(parseFileName(name)?.sequence),
    );
    expect(kept.sort(), `${acts}`).toEqual(aside);
    expect(shownBy(started(files)), `${acts}`).toEqual(shown);
  }
});

/** The files of a stopped node, and the names of those behind its first `kept` segments. */
function withLater(kept: number): { readonly files: Files; readonly later: readonly string[] } {
  const options = { limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13 } };
  const node = SimNode.ready(simDisk(1, { writesOnce: false }), options);
  const topic = node.topic("t");
  for (let i = 0; i < 60; i++) node.produce(topic, "x".repeat(2000));
  const { files } = node.restarted(options).disk;
  const { segments, open } = readManifest(files);
  const first = segments[kept]?.sequence ?? open[0]!;
  const isLater = (name: string) => (parseFileName(name)?.sequence ?? 0) >= first;
  return { files, later: files.list().filter(isLater) };
}

test.each(["removed", "emptied"])("the log is cut before segments that are %s", (how) => {
  const { files, later } = withLater(how === "emptied" ? Number.POSITIVE_INFINITY : 2);
  const { lastIndex } = readManifest(files).segments.at(how === "emptied" ? -1 : 1)!;
  for (const name of later)
    if (how === "emptied") files.truncate(name, 0);
    else files.remove(name);

  expect(repairOf(files)).toMatchObject({ cutIndex: lastIndex, lost: [], skippedOffsets: SKIPPED });
});

/** Expects that a repair refuses, names the ways on, and changes nothing. */
function expectRefusal(files: Files, why: string): void {
  const before = contentsOf(files);
  expect(() => repairOf(files).apply()).toThrow(new RegExp(`${why}.*ayder restore.*ayder export`));
  expect(contentsOf(files)).toEqual(before);
}

test("a log that has lost its last segments and the manifest is not repaired", () => {
  const { files, later } = withLater(2);
  for (const name of [...later, MANIFEST_FILE, `${MANIFEST_FILE}.copy`]) files.remove(name);

  expectRefusal(files, "the manifest is missing or damaged");
});

test("a log that has lost its first entries is not repaired", () => {
  const node = SimNode.ready(simDisk(1, { writesOnce: false }));
  const topic = node.topic("t");
  for (const text of ["one", "two"]) node.produce(topic, text);
  const { files } = node.disk;
  const name = fileName(readManifest(files).open[0]!, "log");
  files.write(name, SEGMENT_DATA_START, new Uint8Array(200).fill(0xaa));

  expectRefusal(files, "no entry of its log is intact");
});

test("a log without any intact entry is not repaired, because no node could start on it", () => {
  const { files, later } = withLater(0);
  for (const name of later) files.remove(name);

  expect(() => repairOf(files)).toThrow("no entry of its log is intact");
});

test("a damaged base is rebuilt at the start if the log still contains all entries", () => {
  const node = SimNode.ready(simDisk(), SMALL);
  const topic = node.topic("kept");
  const texts = Array.from({ length: 60 }, (_, i) => `${i}`.padEnd(2000, "."));
  for (const text of texts) node.produce(topic, text);
  node.transactKeys(["key", "value"]);
  node.rest();
  const { files } = node.disk;
  const { base, compacted } = readManifest(files);
  expect(compacted).toBe(null);
  files.remove(fileName(base?.sequence ?? 0, "copy"));
  files.write(fileName(base?.sequence ?? 0, "base"), 120, new Uint8Array([0xaa]));

  const next = node.restarted(SMALL);
  expect(next.texts(topic)).toEqual(texts);
  next.rest();
  expect(next.restarted(SMALL).texts(topic)).toEqual(texts);
  expect(readManifest(files).base).not.toBe(null);
});

test("damage that a running node recorded in the manifest is repaired, and the record is removed", () => {
  const { node } = written(1);
  const { files } = node.disk;
  const whole = wholeIn(files);
  const damage = "Cannot read the base";
  replaceFile(files, MANIFEST_FILE, encodeChecked({ ...readManifest(files), damage }));
  expect(refusalOf(node)).toBe("log_corrupt");

  const { problems, lost, apply } = plan(node);
  expect(problems).toEqual([`the manifest notes damage: ${damage}`]);
  expect(lost).toEqual([]);
  apply();
  expect(readable(node.restarted(SMALL))).toEqual(whole);
});

test("a cut is refused below the entry at which files were last reclaimed, and not at it", () => {
  const { node } = written(1);
  const { files } = node.disk;
  const { reclaimedAt = 0 } = readManifest(files);
  for (let i = 0; i < 3; i++) node.produce(KEPT, "more");
  node.rest();
  expect(reclaimedAt).toBeGreaterThan(readManifest(files).base?.lastIndex ?? 0);

  loseEntries(files, new Set([reclaimedAt + 1]));
  expect(repairOf(files).cutIndex).toBe(reclaimedAt);
  loseEntries(files, new Set([reclaimedAt]));
  expectRefusal(files, "has since removed records");
  expect(files.quarantined()).toEqual([]);
});

test("damage to the write for which files were removed is no torn write, even if no later write says so", () => {
  const node = SimNode.ready(simDisk(1, { writesOnce: false }), SMALL);
  const { files } = node.disk;
  const topic = node.topic("t");
  for (let i = 0; i < 30; i++) node.produce(topic, "x".repeat(9000));
  node.rest();
  const { counter, state } = readPromises(files);
  node.replica.writes.appendIdleFrame = () => undefined;
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 25 }));
  node.until(() => readManifest(files).reclaimedAt === node.replica.appliedIndex);
  node.rest();
  writeState(files, counter, state);
  loseEntries(files, new Set([node.replica.appliedIndex]));

  expect(inspectLog(files).problems.join()).toContain("was durable");
  expect(() => [...backupOf(files, {})]).toThrow("was durable");
  expectRefusal(files, "has since removed records");
  expect(refusalOf(node)).toBe("log_corrupt");
});

const JOBS = { limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13 } };
const JOB_COUNT = 60;
const job = (offset: number): string => `${offset}`.padEnd(2000, ".");

/** Creates a node whose topic 1, `jobs`, fills several segments. */
function withJobs(): SimNode {
  const node = SimNode.ready(simDisk(1, { writesOnce: false }), JOBS);
  const topic = node.topic("jobs");
  for (let i = 0; i < JOB_COUNT; i++) node.produce(topic, job(i));
  node.rest();
  return node;
}

/** Removes the second segment, whose commands its delta still has. */
const loseRecords = (files: Files): void =>
  files.remove(fileName(readManifest(files).segments[1]!.sequence, "log"));

/** Writes three jobs, and damages the entry of the first. */
function loseEnd(node: SimNode): void {
  const index = node.replica.appliedIndex + 1;
  for (let i = 0; i < 3; i++) node.produce(1, "cut off");
  node.rest();
  loseEntries(node.disk.files, new Set([index]));
}

test("a queue counts its held and its unseen lost jobs at once, and never the skipped offsets", () => {
  let node = withJobs();
  const queue = { topic: "jobs", group: "g" };
  const lease = (limit: number) =>
    node.good(
      node.broker.queues.lease({ ...queue, limit, leaseMs: 3_600_000, isWaiting: false }).leased,
    ).messages;
  const status = () => {
    const shown = node.broker.queues.show("jobs", "g");
    return shown.ok && shown.value.status;
  };
  const held = 20;
  node.good(node.broker.queues.set({ ...queue, settings: {}, from: "earliest" }));
  expect(lease(held)).toHaveLength(held);
  loseEnd(node);
  loseRecords(node.disk.files);

  const { lost, apply } = plan(node);
  apply();
  node = node.restarted(JOBS);

  const [{ firstOffset, nextOffset }] = lost;
  expect(held).toBeWithin(firstOffset + 1, nextOffset);
  const count = nextOffset - firstOffset;
  expect(status()).toMatchObject({ lost: count, leased: firstOffset });
  const beforeOffset = node.produce(1, "new");
  expect(beforeOffset).toBe(JOB_COUNT + SKIPPED);
  node.good(node.broker.deletions.deleteBefore({ topic: "jobs", partition: 0, beforeOffset }));
  expect(lease(100).map(({ offset }) => offset)).toEqual([beforeOffset]);
  // Each job counts once. A worker may still finish the deleted ones that it holds.
  runFor(node, 5000);
  expect(status()).toMatchObject({ lost: JOB_COUNT - firstOffset, leased: firstOffset + 1 });
});

test("the size of a partition, and retention by size, leave out what is lost", () => {
  let node = withJobs();
  const jobBytes = node.broker.records.range(1, 0).bytes / JOB_COUNT;
  loseRecords(node.disk.files);
  plan(node).apply();
  node = node.restarted(JOBS);
  const left = node.texts(1);
  /** The size in jobs. A hole takes a few bytes. */
  const size = () => node.broker.records.range(1, 0).bytes / jobBytes;
  const keep = (jobs: number) => {
    const rule = { ttlMs: 0, maxBytes: jobs * jobBytes + 100 };
    node.good(node.broker.controls.setRetention({ topic: "jobs", partition: undefined, ...rule }));
    node.broker.retentionPass.start();
    runFor(node, 5000);
  };

  expect(left.length).toBeWithin(40, JOB_COUNT - 5);
  expect(size()).toBeCloseTo(left.length, 1);
  // These limits end before the hole, and behind it.
  for (const jobs of [left.length, left.length - 5, 10]) {
    keep(jobs);
    expect(node.texts(1)).toEqual(left.slice(-jobs));
    expect(size()).toBeCloseTo(jobs, 1);
  }
});

test.each([0, 2 ** 31 + 5])("after a cut, a partition skips %d offsets if asked to", (skip) => {
  let node = withJobs();
  loseEnd(node);

  const found = repairOf(node.disk.files, { skipOffsets: skip });
  found.apply();
  node = node.restarted(JOBS);

  const lost = [{ firstOffset: JOB_COUNT, nextOffset: JOB_COUNT + 1 }];
  expect(found).toMatchObject({ lost, lostEntries: 3, skippedOffsets: skip });
  expect(node.produce(1, "new")).toBe(JOB_COUNT + skip);
  node.rest();
  const jobs = Array.from({ length: JOB_COUNT }, (_, i) => job(i));
  expect(node.restarted(JOBS).texts(1)).toEqual([...jobs, "new"]);
  expect(inspectLog(node.disk.files).problems).toEqual([]);
});

test("a log that ends in an archive after a repair without loss is ordinary", () => {
  const node = withJobs();
  const { files } = node.disk;
  files.write(fileName(readManifest(files).open[0]!, "log"), 16, new Uint8Array([0xaa]));

  const found = plan(node);
  found.apply();

  expect(found).toMatchObject({ lost: [], cutIndex: null });
  expect(readManifest(files).compacted?.index).toBe(node.replica.appliedIndex);
  expect(inspectLog(files).problems).toEqual([]);
  expect(() => [...backupOf(files, {})]).not.toThrow();
  expect(node.restarted(JOBS).texts(1)).toHaveLength(JOB_COUNT);
});

test("a partition whose addition is the lost entry skips offsets too", () => {
  const node = SimNode.ready(simDisk(1, { writesOnce: false }));
  const topic = node.topic("t");
  node.topic("t", 2);
  const lost = new Set([node.replica.appliedIndex]);
  for (const text of ["one", "two"]) node.produce(topic, text, { partition: 1 });
  node.rest();
  loseEntries(node.disk.files, lost);

  repairOf(node.disk.files).apply();

  expect(node.restarted().produce(topic, "new", { partition: 1 })).toBe(1e9);
});

test("a listed segment that another has replaced is refused until it is moved away", () => {
  const node = SimNode.ready(simDisk(1, { writesOnce: false }), {
    limits: { segmentBytes: 1 << 17, slabBytes: 1 << 15 },
  });
  const topic = node.topic("t");
  for (let i = 0; i < 9; i++) node.produce(topic, "x".repeat(20_000));
  node.rest();
  const { files } = node.disk;
  const [active, spare] = readManifest(files).open.map((sequence) => fileName(sequence, "log"));
  const bytes = new Uint8Array(files.size(spare));
  files.read(spare, 0, bytes);
  files.write(active, 0, bytes);

  expect(() => plan(node)).toThrow(`${active} has the header of another segment`);
  files.remove(active);
  plan(node).apply();
  expect(node.restarted().produce(topic, "next")).toBeGreaterThanOrEqual(SKIPPED);
});
