// Reading of all valid records from a data directory with damaged or missing files. Each record is returned once, and
// deleted ones are not.

import { expect, test } from "bun:test";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import type { Files } from "../../../../src/engine/log/disk.ts";
import { nameOf } from "../../../../src/engine/log/live-segment.ts";
import { Salvage } from "../../../../src/engine/log/repair/salvage.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };

/** All records that can be salvaged from a node's data directory, as `topic/partition/offset value`. */
function found(node: SimNode): { readonly records: readonly string[]; readonly damaged: number } {
  const salvage = new Salvage(node.disk.files);
  const records: string[] = [];
  for (const {
    topic,
    partition,
    baseOffset,
    firstOffset,
    bytes,
    start,
    end,
  } of salvage.records()) {
    const cursor = new RecordCursor().reset(bytes, start, end);
    for (let offset = baseOffset; cursor.next(); offset++) {
      const value = new TextDecoder().decode(bytes.subarray(cursor.valueStart, cursor.valueEnd));
      if (offset >= firstOffset)
        records.push(`${topic}/${partition}/${offset} ${value.slice(0, 8)}`);
    }
  }
  return { records: records.sort(), damaged: salvage.damagedPlaces };
}

/** A node whose log has several segments, archives and a state snapshot (base file). */
function written(): { readonly node: SimNode; readonly expected: readonly string[] } {
  const node = SimNode.ready(simDisk(), SMALL);
  const kept = node.topic("kept", 2);
  const gone = node.topic("gone");
  for (let i = 0; i < 60; i++) {
    node.produce(kept, `kept ${i}`.padEnd(900, "."), { partition: i % 2 });
    node.produce(gone, "gone".padEnd(3000, "."));
  }
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
  node.good(node.broker.deletions.deleteBefore({ topic: "kept", partition: 0, beforeOffset: 7 }));
  node.rest();
  const expected = Array.from({ length: 60 }, (_, i) => ({ partition: i % 2, offset: i >> 1, i }))
    .filter(({ partition, offset }) => partition === 1 || offset >= 7)
    .map(({ partition, offset, i }) => `kept/${partition}/${offset} ${`kept ${i}`.padEnd(8, ".")}`)
    .sort();
  return { node, expected };
}

test("an undamaged directory returns every record that was not deleted, once", () => {
  const { node, expected } = written();

  expect(found(node)).toEqual({ records: expected, damaged: 0 });
});

test("the result is the same without manifest, state and indexes", () => {
  const { node, expected } = written();
  const { files } = node.disk;
  for (const name of files.list())
    if (!name.endsWith(".log") && !name.endsWith(".archive") && !name.endsWith(".base"))
      files.remove(name);

  expect(found(node)).toEqual({ records: expected, damaged: 0 });
});

/** Finds the files of a data directory that contain a text, with the text's first position in each. */
const placesOf = (files: Files, text: string): readonly { name: string; at: number }[] =>
  files.list().flatMap((name) => {
    const bytes = Buffer.alloc(files.size(name) ?? 0);
    files.read(name, 0, bytes);
    const at = bytes.indexOf(text);
    return at < 0 ? [] : [{ name, at }];
  });

test("only damaged records are missing, and the damage is counted", () => {
  const { node, expected } = written();
  const { files } = node.disk;
  for (const { name, at } of placesOf(files, "kept 40."))
    files.write(name, at, new Uint8Array(64).fill(0xaa));

  const { records, damaged } = found(node);
  const missing = expected.filter((record) => !records.includes(record));
  expect(damaged).toBeGreaterThan(0);
  expect(missing.length).toBeLessThan(10);
  expect(missing.some((record) => record.includes("kept 40"))).toBe(true);
  expect(records.filter((record) => !expected.includes(record))).toEqual([]);
});

test("only records in an unreadable sector are missing", () => {
  const { node, expected } = written();
  const { files } = node.disk;
  for (const { name, at } of placesOf(files, "kept 40.")) files.file(name).breakSector(at);

  const { records, damaged } = found(node);
  const missing = expected.filter((record) => !records.includes(record));
  expect(damaged).toBeGreaterThan(0);
  expect(missing.length).toBeLessThan(10);
  expect(missing.some((record) => record.includes("kept 40"))).toBe(true);
});

test("a deleted topic stays deleted when only the base tells that", () => {
  const node = SimNode.ready(simDisk(), { limits: { ...SMALL.limits, mergeDeltasMax: 1 } });
  const [gone, kept] = [node.topic("gone"), node.topic("kept")];
  const fill = (): void => {
    for (let i = 0; i < 100; i++) node.produce(kept, "k".repeat(2000));
    node.rest();
  };
  node.produce(gone, "deleted");
  fill();
  const files = node.disk.files;
  const active = nameOf(node.replica.log.segments.active);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
  fill();
  // Reclaiming replaces such a segment by an archive, which has no commands.
  files.remove(active);

  expect(found(node).records.filter((record) => !record.startsWith("kept/"))).toEqual([]);
});
