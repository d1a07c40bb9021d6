// Repair of a data directory with which no node can start. After the repair, a node starts and serves all valid
// records. It reports the damaged ones, and assigns no offset twice.

import { expect, test } from "bun:test";
import { DamagedRecords, FatalError } from "../../../../src/base/lib/fatal.ts";
import { Prng } from "../../../../src/base/lib/prng.ts";
import { RECORD_BYTES_MIN } from "../../../../src/base/model/record.ts";
import type { Files } from "../../../../src/engine/log/disk.ts";
import { fileName, parseFileName } from "../../../../src/engine/log/format/files.ts";
import { manifestOf, readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { encodeChecked, MANIFEST_FILE } from "../../../../src/engine/log/format/metadata.ts";
import { SEGMENT_DATA_START } from "../../../../src/engine/log/format/segment.ts";
import { Salvage } from "../../../../src/engine/log/repair/salvage.ts";
import { replaceFile } from "../../../../src/engine/log/run-job.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { runs } from "../../../support/seeded.ts";
import { SimCrash } from "../../../support/sim/directory.ts";
import { SimDisk } from "../../../support/sim/disk.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = {
  limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, mergeBytesMin: 1, segmentsKept: 1 },
};
/** Number of random seeds to test. More seeds find rare errors: `AYDER_SEEDS=1000`. */
const SEEDS = Number(process.env["AYDER_SEEDS"] ?? runs(25));
const PARTITIONS = 3;
/** Id of the topic that is not deleted, whose records the tests read back. */
const KEPT = 2;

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
    if (i === 30) node.good(node.broker.deleteTopic(node.broker.topic("gone")!));
    if (i === 30 && (ends[0] ?? 0) > 3)
      node.good(node.broker.deleteBefore({ topic: "kept", partition: 0, beforeOffset: 3 }));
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

/** All records that a reader gets if it continues at the offsets that the node suggests after damage. */
function readable(node: SimNode): ReadonlySet<string> {
  const read = new Set<string>();
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const { startOffset, nextOffset } = node.broker.partition(KEPT, partition);
    for (let at = startOffset; at < nextOffset; ) {
      try {
        const [value] = node.values(KEPT, partition, at, at + 1);
        const text = new TextDecoder().decode(value);
        expect(text.startsWith(`${partition}/${at}.`)).toBe(true);
        read.add(`${partition}/${at}`);
        at += 1;
      } catch (error) {
        if (!(error instanceof DamagedRecords)) throw error;
        expect(error.nextOffset).toBeGreaterThan(at);
        at = error.nextOffset ?? nextOffset;
      }
    }
  }
  return read;
}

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
  const before = node.disk.files.list().sort();
  const { problems, apply } = plan(node);
  apply();

  expect(problems).toEqual([]);
  expect(node.disk.files.list().sort()).toEqual(before);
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

test("after a repair, the node serves every valid record, refuses the damaged ones, and assigns no offset twice", () => {
  let repairs = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { node, ends } = written(seed);
    const { files } = node.disk;
    const prng = new Prng(1000 + seed);
    const what = Array.from({ length: 1 + prng.below(2) }, () => damage(files, prng));
    settle(files);
    try {
      const whole = wholeIn(files);
      const { problems } = plan(node);
      // The repair of a data directory must find problems if and only if the node cannot start on that directory.
      expect(problems.length > 0).toBe(refusalOf(node) !== undefined);
      if (problems.length === 0) continue;
      repairs += 1;
      repaired(node, 1 + prng.below(100));
      expect(plan(node).problems).toEqual([]);
      const next = node.restarted(SMALL);
      expect([...whole.difference(readable(next))]).toEqual([]);
      for (const partition of ends.keys())
        expect(next.broker.partition(KEPT, partition).bytes).toBeGreaterThanOrEqual(0);
      for (const [partition, end] of ends.entries())
        expect(next.produce(KEPT, "new", { partition })).toBeGreaterThanOrEqual(end);
      next.rest();
      const again = next.restarted(SMALL);
      expect(again.broker.partition(KEPT, 0).nextOffset).toBeGreaterThan(ends[0] ?? 0);
    } catch (error) {
      throw new Error(`Seed ${seed}, ${what.join(", ")}`, { cause: error });
    }
  }
  expect(repairs).toBeGreaterThan(SEEDS / 5);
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
  const { openFrom } = readManifest(node.disk.files);
  const { nextOffset } = node.broker.partition(KEPT, 0);
  hurt(node.disk.files);
  const lossIn = (files: Files) => {
    const { lost, lostEntries, skippedOffsets } = repairOf(files);
    return { lost, lostEntries, skippedOffsets };
  };
  const loss = lossIn(node.disk.files);
  expect(loss.lost.length + loss.skippedOffsets).toBeGreaterThan(0);

  for (let acts = 1, isDone = false; !isDone; acts++) {
    const files = node.disk.files.copy(Number.POSITIVE_INFINITY);
    files.crashAfterPrimitives(acts);
    try {
      repairOf(files).apply();
      isDone = true;
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    files.crashAfterPrimitives(Number.POSITIVE_INFINITY);
    files.crash();
    if (manifestOf(files).openFrom === openFrom) expect(lossIn(files), `${acts}`).toEqual(loss);
    repairOf(files).apply();
    expect(repairOf(files).problems).toEqual([]);
    const next = SimNode.ready(new SimDisk({ prng: new Prng(1) }, files), options);
    expect(next.produce(KEPT, "new")).toBeGreaterThanOrEqual(nextOffset);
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

test.each(["removed", "removed with the manifest", "emptied"])(
  "segments that are %s count as large, although all others are small",
  (how) => {
    const { files, later } = withLater(how === "emptied" ? Number.POSITIVE_INFINITY : 2);
    for (const name of later)
      if (how === "emptied") files.truncate(name, 0);
      else files.remove(name);
    if (how.endsWith("manifest")) files.remove(MANIFEST_FILE);

    const { skippedOffsets } = repairOf(files);

    expect(skippedOffsets).toBeGreaterThanOrEqual((64 << 20) / RECORD_BYTES_MIN);
  },
);

test("the loss of the first entries of an unsealed segment is repaired", () => {
  const node = SimNode.ready(simDisk(1, { writesOnce: false }));
  const topic = node.topic("t");
  for (const text of ["one", "two"]) node.produce(topic, text);
  const { files } = node.disk;
  const name = fileName(readManifest(files).open[0]!, "log");
  files.write(name, SEGMENT_DATA_START, new Uint8Array(200).fill(0xaa));

  const { problems, apply } = plan(node);
  apply();

  expect(problems).toEqual([
    expect.stringMatching(/^the entries before index \d+ cannot be read$/),
  ]);
  expect(node.restarted().values(topic, 0, 1, 2)).toHaveLength(1);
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

test("sorting keeps a placeholder, so its lost offsets do not look like the end", () => {
  const limits = { ...SMALL.limits, segmentsKept: 0, sortLookMs: 0, sortKeysAgeMs: 0 };
  const old = SimNode.ready(simDisk(1, { writesOnce: false }), { limits });
  const topicId = old.topic("t", 20);
  for (let i = 0; i < 500; i++) old.produce(topicId, "x".repeat(200), { partition: i % 20 });
  old.rest();
  const { files } = old.disk;
  const { sequence = 0 } = readManifest(files).segments[1] ?? {};
  for (const kind of ["log", "index"] as const) files.remove(fileName(sequence, kind));
  const { lost, apply } = plan(old);
  apply();
  const node = old.restarted({ limits: { ...limits, sorts: true } });
  node.until(() => node.replica.log.reclaimer.sorter.probe.segments > 2);
  const { partition = 0, firstOffset: offset = 0 } = lost[0] ?? {};
  const request = { topicId, partition, offset, maxRecords: 1, maxBytes: 1 };
  expect(() => node.wait(node.broker.read(request))).toThrow(DamagedRecords);
});
