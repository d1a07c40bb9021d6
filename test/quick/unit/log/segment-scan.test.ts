// Tests the scan of a segment file. It returns where the log ends, why it ends there, and the last synced index that the
// write headers (frames) contain.

import { describe, expect, test } from "bun:test";
import { viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { FRAME_BYTES, SEGMENT_DATA_START } from "../../../../src/engine/log/format/segment.ts";
import {
  findMarks,
  type ScanResult,
  scanSegment,
  verifySegment,
  visitEntries,
} from "../../../../src/engine/log/format/segment-scan.ts";
import {
  CLUSTER_ID,
  type EntryParts,
  SegmentBuilder,
} from "../../../support/log/segment-builder.ts";
import { Prng } from "../../../support/prng.ts";
import { SimDirectory } from "../../../support/sim/directory.ts";

const record = (bytes: number, baseOffset: number): EntryParts => ({
  chunks: [{ topicId: 1, partition: 0, baseOffset, values: [new Uint8Array(bytes).fill(9)] }],
});

/** Builds a segment with three writes of 1, 2 and 1 log entries. A final write header without entries marks them as synced. */
const built = (): SegmentBuilder =>
  new SegmentBuilder(1)
    .write([record(100, 0)])
    .write([record(100, 1), record(6000, 2)])
    .write([record(10, 3)])
    .write([]);

function scan(
  segment: SegmentBuilder,
  options: { readonly end?: number } = {},
): ScanResult & { readonly visited: number[] } {
  const files = new SimDirectory(new Prng(1), 4096, 2 ** 30);
  segment.putInto(files);
  const visited: number[] = [];
  const result = scanSegment(
    files,
    segment.name,
    {
      salt: segment.salt,
      from: SEGMENT_DATA_START,
      end: options.end ?? segment.bytes.length,
      chain: segment.previous,
    },
    (_bytes, _view, _at, header) => visited.push(header.index),
  );
  return { ...result, visited };
}

test("a scan ends at the zeros after the last entry, and returns this entry and the last synced index", () => {
  const segment = built();
  const result = scan(segment);

  expect(result).toMatchObject({
    position: segment.position,
    chain: segment.chain,
    firstIndex: 1,
    syncedIndex: 4,
    entries: 4,
    fault: undefined,
    visited: [1, 2, 3, 4],
  });
});

test("a scan stops at the given end, even within a write", () => {
  const segment = built();
  const third = segment.entries[2] ?? 0;

  expect(scan(segment, { end: third })).toMatchObject({
    position: third,
    fault: undefined,
    visited: [1, 2],
  });
});

test("a scan does not read after the given end", () => {
  const segment = built();
  segment.bytes.fill(255, segment.position);

  expect(scan(segment, { end: segment.position })).toMatchObject({ fault: undefined, entries: 4 });
});

describe("a scan ends and reports the reason at", () => {
  const at = (position: number, value: number) => (segment: SegmentBuilder) => {
    segment.bytes[position] = value;
  };
  const entry = (segment: SegmentBuilder, i: number): number => segment.entries[i] ?? 0;
  const cases: [string, (segment: SegmentBuilder) => void, string, number[]][] = [
    ["a damaged first frame", at(SEGMENT_DATA_START + 8, 1), "no valid write frame", []],
    [
      "invalid data after the last write",
      (segment) => at(segment.position + 500, 1)(segment),
      "no valid write frame",
      [1, 2, 3, 4],
    ],
    [
      "an entry without a header",
      (segment) => segment.bytes.fill(0, entry(segment, 1), entry(segment, 1) + 56),
      "no valid entry header",
      [1],
    ],
    [
      "an entry with a damaged header",
      (segment) => at(entry(segment, 1) + 32, 1)(segment),
      "an entry whose checksum does not match",
      [1],
    ],
    [
      "changed records",
      (segment) => at(entry(segment, 2) + 3000, 1)(segment),
      "records whose checksum does not match",
      [1, 2],
    ],
    [
      "an entry that ends past the file",
      (segment) => viewOf(segment.bytes).setUint32(entry(segment, 3), 65_536, true),
      "no valid entry header",
      [1, 2, 3],
    ],
  ];
  test.each(cases)("%s", (_, damage, fault, visited) => {
    const segment = built();
    damage(segment);

    expect(scan(segment)).toMatchObject({ fault, visited });
  });

  test("a valid entry of another log", () => {
    const other = new SegmentBuilder(1, {
      chain: { index: 0, term: 1, checksum: 123, timestampMs: 0 },
    }).write([record(50, 0)]);
    const segment = new SegmentBuilder(1);
    segment.bytes.set(other.bytes.subarray(SEGMENT_DATA_START), SEGMENT_DATA_START);

    expect(scan(segment)).toMatchObject({
      fault: "a write frame that does not follow the entry before it",
      visited: [],
    });
  });

  test("an entry whose term is lower than the one before it", () => {
    const segment = new SegmentBuilder(1).write([{ term: 5 }, { term: 4 }]);

    expect(scan(segment)).toMatchObject({
      fault: "an entry that does not follow the one before it",
      visited: [1],
    });
  });

  test("an entry that is longer than the rest of the file", () => {
    const segment = built();

    expect(scan(segment, { end: (segment.entries[2] ?? 0) + 3000 })).toMatchObject({
      fault: "an entry that ends past the file",
      visited: [1, 2],
    });
  });
});

describe("after damage", () => {
  const find = (segment: SegmentBuilder, from: number): number => {
    const files = new SimDirectory(new Prng(1), 4096, 2 ** 30);
    segment.putInto(files);
    const end = segment.bytes.length;
    return findMarks(files, { name: segment.name, salt: segment.salt, from, end }).syncedIndex;
  };

  test("frames still contain the last synced index", () => {
    const segment = built();
    segment.bytes.fill(0, SEGMENT_DATA_START, segment.position - FRAME_BYTES);

    expect(find(segment, SEGMENT_DATA_START)).toBe(4);
    expect(find(segment, SEGMENT_DATA_START + 3)).toBe(4);
  });

  test("a frame of another segment or position is ignored, so that a record cannot imitate a frame", () => {
    const segment = built();
    const foreign = new SegmentBuilder(2).write([], 99);
    segment.bytes.set(foreign.bytes.subarray(4096, 4144), 8192);
    const moved = new SegmentBuilder(1).write([], 98);
    segment.bytes.set(moved.bytes.subarray(4096, 4144), 16_384);

    expect(find(segment, SEGMENT_DATA_START)).toBe(4);
  });

  test("a frame on the border of two pieces of the scan is found", () => {
    const fileBytes = (1 << 20) + 65_536;
    const segment = new SegmentBuilder(1, { fileBytes });
    const gap = (1 << 20) - 24;
    const late = new SegmentBuilder(1, { fileBytes });
    late.position = SEGMENT_DATA_START + gap;
    late.write([], 55);
    segment.bytes.set(late.bytes.subarray(SEGMENT_DATA_START), SEGMENT_DATA_START);

    expect(find(segment, SEGMENT_DATA_START)).toBe(55);
  });
});

describe("visitEntries()", () => {
  test("stops the node if the disk returns an invalid entry", () => {
    const segment = built();
    const files = new SimDirectory(new Prng(1), 4096, 2 ** 30);
    segment.putInto(files);
    const visit = (): number[] => {
      const visited: number[] = [];
      visitEntries(
        files,
        segment.name,
        SEGMENT_DATA_START,
        segment.position,
        (_bytes, _view, _at, header) => visited.push(header.index),
      );
      return visited;
    };

    expect(visit()).toEqual([1, 2, 3, 4]);
    // Corrupt the Raft term of the segment's first log entry.
    files.file(segment.name).flipBit(SEGMENT_DATA_START + FRAME_BYTES + 16);
    expect(visit).toThrow("no valid entry");
  });

  test("reports an unreadable sector as damage to the log", () => {
    const segment = built();
    const files = new SimDirectory(new Prng(1), 4096, 2 ** 30);
    segment.putInto(files);
    files.file(segment.name).breakSector(SEGMENT_DATA_START);

    expect(() =>
      visitEntries(files, segment.name, SEGMENT_DATA_START, segment.position, () => undefined),
    ).toThrow(expect.objectContaining({ reason: "log_corrupt" }));
  });
});

test("verifySegment() reports a damaged header, although all entries are intact", () => {
  const segment = built();
  const files = new SimDirectory(new Prng(1), 4096, 2 ** 30);
  segment.putInto(files);
  const { sequence, salt, position: validBytes, previous: chain } = segment;
  const verify = () =>
    verifySegment(files, {
      sequence,
      salt,
      clusterId: CLUSTER_ID,
      validBytes,
      chain,
      lastIndex: 4,
    });

  expect(verify()).toEqual(segment.chain);
  files.file(segment.name).flipBit(20);
  expect(verify).toThrow("damaged header");
});
