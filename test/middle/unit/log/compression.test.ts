// Compression of sealed files, on one simulated node.

import { describe, expect, test } from "bun:test";
import { DamagedRecords } from "../../../../src/base/lib/fatal.ts";
import { readTable } from "../../../../src/engine/log/compression/plain-files.ts";
import { COMPRESS_FILE } from "../../../../src/engine/log/compression/steps.ts";
import {
  type BlockTable,
  blockCount,
  plainName,
} from "../../../../src/engine/log/format/compressed.ts";
import { readWhole } from "../../../../src/engine/log/format/metadata.ts";
import { backupOf, inspectLog, PlainFiles } from "../../../../src/engine/log/mod.ts";
import { readMeta } from "../../../../src/engine/log/recovery/identity.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { Prng } from "../../../support/prng.ts";
import { SimCrash } from "../../../support/sim/disk.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const PLAIN = {
  segmentBytes: 1 << 17,
  reserveBytes: 1 << 18,
  slabBytes: 1 << 14,
  tailBytes: 1 << 15,
  pointSpacingBytes: 4096,
};
const limits = {
  ...PLAIN,
  compresses: true,
  compressAgeMs: 1000,
  compressBlockBytes: 8192,
  compressPieceBytes: 1 << 16,
  readPieceBytes: 20_000,
};
const RECORDS = 150;
const event = (i: number): string => `{"order":${i},"state":"paid"}`.repeat(80);
const EVENTS = Array.from({ length: RECORDS }, (_, i) => event(i));

const compressedIn = ({ disk }: SimNode): string[] =>
  disk.files
    .list()
    .filter((name) => name.endsWith(".zst"))
    .sort();

function pass(node: SimNode, elapsedMs = 3000): SimNode {
  const endMs = node.clock.monotonic + elapsedMs;
  node.until(() => node.clock.monotonic >= endMs);
  node.rest();
  return node;
}

/** A node with two full segments, which has not compressed anything. */
function filled(values: readonly (string | Uint8Array)[] = EVENTS, options: SimNodeOptions = {}) {
  const node = SimNode.ready(simDisk(), { ...options, limits: PLAIN });
  const topicId = node.topic("orders");
  for (const value of values) node.produce(topicId, value);
  node.rest();
  return { plain: node, topicId };
}

function compressed() {
  const { plain, topicId } = filled();
  const node = pass(plain.restarted({ limits }));
  const [name = ""] = compressedIn(node);
  const table = readTable(node.disk.files, name);
  if (table === undefined) throw new Error("Nothing is compressed");
  return { node, topicId, name, table, file: node.disk.files.file(name) };
}

/** The offsets whose reads are refused. All others must have their value. */
const refusedIn = (node: SimNode, topicId: number): number[] =>
  EVENTS.flatMap((value, offset) => {
    try {
      const [found] = node.values(topicId, 0, offset, offset + 1);
      expect(new TextDecoder().decode(found)).toBe(value);
      return [];
    } catch (error) {
      if (error instanceof DamagedRecords) return offset;
      throw error;
    }
  });

describe("compression", () => {
  test("keeps every byte, in a file that any Zstandard decoder reads, and backups stay the same", () => {
    const { plain, topicId } = filled();
    const node = plain.restarted({ limits });
    node.rest();
    expect(compressedIn(node)).toEqual([]);
    const before = node.disk.files.copy(1 << 30);
    const { segmentBytes, storedBytes } = node.replica.log;
    pass(node);
    expect(compressedIn(node)).toHaveLength(2);
    for (const name of compressedIn(node)) {
      const restored = Bun.zstdDecompressSync(readWhole(node.disk.files, name) as Uint8Array);
      expect(restored.equals(readWhole(before, plainName(name)) as Uint8Array)).toBe(true);
      expect(node.disk.files.size(plainName(name))).toBeUndefined();
    }
    const { log } = node.replica;
    expect(log.counts.savedBytes).toBeGreaterThan(200_000);
    // The plain files were rounded up to whole pages.
    expect(segmentBytes - log.counts.savedBytes - log.segmentBytes).toBeWithin(0, 2 * 4096);
    expect(log.storedBytes).toBe(storedBytes);
    const backup = (files: Parameters<typeof backupOf>[0]): number | bigint =>
      Bun.hash(Buffer.concat(Array.from(backupOf(files, {}), (piece) => piece.slice())));
    expect(backup(PlainFiles.of(node.disk.files))).toBe(backup(before));
    expect(inspectLog(node.disk.files)).toMatchObject({ problems: [], compressed: { length: 2 } });

    const off = pass(node.crashed({ limits: PLAIN }));
    expect(off.texts(topicId)).toEqual(EVENTS);
    expect(off.replica.log.counts.savedBytes).toBe(log.counts.savedBytes);
    expect(readMeta(off.disk.files)?.format).toBe(7);
  });

  test.each(["restarted", "crashed"] as const)(
    "loses nothing if the node is %s at any step",
    (end) => {
      let steps = 0;
      for (let isDone = false; !isDone; ) {
        const options = { limits };
        const { plain, topicId } = filled(EVENTS, options);
        const node = plain.restarted(options);
        node.rest();
        node.disk.crashAfterPrimitives(++steps);
        try {
          node.until(() => node.replica.log.counts.compression.compressed > 0);
          isDone = true;
        } catch (error) {
          if (!(error instanceof SimCrash)) throw error;
        }
        const next = node[end](options);
        expect(next.disk.files.list()).not.toContain(COMPRESS_FILE);
        expect(next.texts(topicId)).toEqual(EVENTS);
        const names = compressedIn(pass(next));
        expect(names.map((name) => next.disk.files.size(plainName(name)))).toEqual([
          undefined,
          undefined,
        ]);
        expect(next.crashed({ limits }).texts(topicId)).toEqual(EVENTS);
      }
      expect(steps).toBeGreaterThan(10);
    },
  );

  test("decompresses each block once for a scan, and nothing for the head", () => {
    const { node, topicId } = compressed();
    const { disk } = node.replica;
    node.values(topicId, 0, RECORDS - 1);
    expect(disk.decompressedBlocks).toBe(0);
    expect(node.texts(topicId)).toEqual(EVENTS);
    expect(disk.decompressedBlocks).toBeLessThanOrEqual((2 * limits.segmentBytes) / 8192);
    expect(disk.memoryBytes).toBeGreaterThan(0);
    pass(node);
    expect(disk.memoryBytes).toBe(0);
  });

  test("leaves data alone that does not shrink, also after a restart", () => {
    const prng = new Prng(1);
    const noise = EVENTS.map(() => Uint8Array.from({ length: 2000 }, () => prng.below(256)));
    const node = pass(filled(noise).plain.restarted({ limits }));
    expect(node.replica.log.counts.compression).toMatchObject({ compressed: 0, incompressible: 2 });
    const next = pass(node.crashed({ limits }));
    expect(next.replica.log.counts.compression).toMatchObject({ compressed: 0, incompressible: 0 });
  });

  test("does not compress a damaged file, and reports it", () => {
    const { plain } = filled();
    plain.disk.files.file("000000000001.log").flipBit(50_000);
    const node = pass(plain.restarted({ limits }), 10_000);
    expect(compressedIn(node)).toEqual(["000000000002.log.zst"]);
    expect(node.replica.log.segments.all()[0]?.isDamaged).toBe(true);
    expect(node.disk.files.list()).not.toContain(COMPRESS_FILE);
  });

  test("waits on a disk without room, and frees one that refuses records", () => {
    const { plain, topicId } = filled();
    plain.disk.files.freeBytesLimit = 5000;
    const node = pass(plain.restarted({ limits }));
    expect(compressedIn(node)).toEqual([]);
    node.disk.files.freeBytesLimit = 200_000;
    expect(node.refusedProduce(topicId, "one")).toBe("disk_full");
    pass(node, 8000);
    expect(node.produce(topicId, "one")).toBe(RECORDS);
  });

  test("yields to writes", () => {
    const { plain, topicId } = filled();
    const node = plain.restarted({ limits: { ...limits, compressBytesPerSecond: 50_000 } });
    for (let i = 0; i < 200; i++) {
      node.produce(topicId, event(i));
      node.clock.pass(50);
      node.replica.tick();
    }
    expect(compressedIn(node)).toEqual([]);
    expect(compressedIn(pass(node, 30_000)).length).toBeGreaterThan(3);
  });
});

describe("a damaged compressed file", () => {
  test("loses only the records around a damaged block", () => {
    const { node, topicId, table, file, name } = compressed();
    file.flipBit(table.start(5) + 20);
    const next = node.restarted({ limits });
    const refused = refusedIn(next, topicId);
    expect(refused.length).toBeGreaterThan(0);
    expect(refused.length).toBeLessThan(10);
    expect(inspectLog(next.disk.files).problems.join()).toContain(plainName(name));
  });

  test.each([0, 5, 30, -1, -6, -4000])("loses nothing with a table that is damaged at %d", (at) => {
    const { node, topicId, file, name } = compressed();
    file.flipBit(at < 0 ? file.size + at : at);
    const next = node.restarted({ limits });
    expect(next.texts(topicId)).toEqual(EVENTS);
    expect(inspectLog(next.disk.files).problems.join()).toContain("table is damaged");
    next.replica.log.scrubFiles([plainName(name)]);
    next.rest();
    expect(next.replica.log.segments.all()[0]?.isDamaged).toBe(true);
  });

  test("is found by the scrub if only the unused rest of the segment is damaged", () => {
    const { plain } = filled([event(0)]);
    const node = plain.restarted({ limits: { ...limits, compressBlockBytes: 100 } });
    // One of these records does not fit, and leaves the end of the segment unused.
    for (let i = 0; i < 12; i++) node.produce(1, "x".repeat(12_000));
    const [name = ""] = compressedIn(pass(node));
    const table = readTable(node.disk.files, name) as BlockTable;
    node.disk.files.file(name).flipBit(table.start(blockCount(table)) - 1);
    node.replica.log.scrubFiles([plainName(name)]);
    node.rest();
    expect(node.replica.log.segments.all()[0]?.isDamaged).toBe(true);
  });

  test("is repaired without loss if the block of its header is damaged", () => {
    const { node, topicId, table, file, name } = compressed();
    file.flipBit(table.start(0) + 20);
    expect(() => node.restarted({ limits })).toThrow("checksum does not match");
    const { lost, folder, apply } = repairOf(node.disk.files);
    apply();
    expect(lost).toEqual([]);
    expect(node.disk.files.quarantined()).toContain(`${folder}/${name}`);
    expect(node.restarted({ limits }).texts(topicId)).toEqual(EVENTS);
  });

  test("is given up by a repair, and kept in quarantine, if both tables are damaged", () => {
    const { node, topicId, file, name } = compressed();
    for (const at of [30, file.size - 30]) file.flipBit(at);
    expect(() => node.restarted({ limits })).toThrow(plainName(name));
    const { lost, folder, apply } = repairOf(node.disk.files);
    apply();
    expect(node.disk.files.quarantined()).toContain(`${folder}/${name}`);
    expect(lost).toMatchObject([{ firstOffset: 0 }]);
    const { nextOffset = 0 } = lost[0] ?? {};
    expect(nextOffset).toBeLessThan(RECORDS / 2);
    expect(node.restarted({ limits }).texts(topicId)).toEqual(EVENTS.slice(nextOffset));
  });
});

test("steady small writes slow compression down, and do not stop it", () => {
  const msUntilCompressed = (isBusy: boolean): number => {
    const { plain, topicId } = filled();
    const slow = { ...limits, compressAgeMs: 0, compressBytesPerSecond: 1 << 17 };
    const node = plain.restarted({ limits: slow });
    const startMs = node.clock.monotonic;
    while (compressedIn(node).length < 2 && node.clock.monotonic < startMs + 60_000) {
      if (isBusy) node.produce(topicId, "x");
      const { monotonic } = node.clock;
      node.until(() => node.clock.monotonic > monotonic);
    }
    return node.clock.monotonic - startMs;
  };

  const [quietMs, busyMs] = [msUntilCompressed(false), msUntilCompressed(true)];

  expect(quietMs).toBeLessThan(4000);
  expect(busyMs).toBeGreaterThan(3 * quietMs);
  expect(busyMs).toBeLessThan(60_000);
});
