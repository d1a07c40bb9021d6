// Tests archive files, into which compaction moves the surviving records of old log segments. Moved records are unchanged,
// and all damage is detected.

import { beforeEach, describe, expect, test } from "bun:test";
import { FileError } from "../../../../src/engine/log/disk.ts";
import {
  encodeArchiveHeader,
  encodeKept,
  encodeLead,
  endOfKept,
  indexArchive,
  scanArchive,
} from "../../../../src/engine/log/format/archive.ts";
import { ChunkCursor } from "../../../../src/engine/log/format/chunks.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { IndexFile } from "../../../../src/engine/log/format/index-file.ts";
import { readWhole } from "../../../../src/engine/log/format/metadata.ts";
import { partitionKey } from "../../../../src/engine/log/format/offset-index.ts";
import { SEGMENT_DATA_START } from "../../../../src/engine/log/format/segment.ts";
import type { ArchiveSource } from "../../../../src/engine/log/jobs.ts";
import { liveContents } from "../../../../src/engine/log/reclaim/contents.ts";
import { runJob } from "../../../../src/engine/log/run-job.ts";
import { deriveArchive } from "../../../../src/engine/log/state/derive.ts";
import { LOG_TUNING } from "../../../../src/engine/log/tuning.ts";
import { logDirectory } from "../../../support/log/log-directory.ts";
import { CLUSTER_ID, encodeRecords, SegmentBuilder } from "../../../support/log/segment-builder.ts";
import type { SimDirectory } from "../../../support/sim/directory.ts";

const SEQUENCE = 9;
const value = (text: string): Uint8Array => new TextEncoder().encode(text);
const chunk = (topicId: number, partition: number, baseOffset: number, texts: string[]) => ({
  topicId,
  partition,
  baseOffset,
  values: texts.map(value),
});

/** Builds two log segments in which the records of three partitions alternate. */
function builders(): readonly SegmentBuilder[] {
  const first = new SegmentBuilder(1)
    .write([{ chunks: [chunk(2, 0, 0, ["a0", "a1"]), chunk(1, 1, 0, ["b0"])] }])
    .write([{ chunks: [chunk(1, 0, 0, ["c0"])] }, { chunks: [chunk(2, 0, 2, ["a2"])] }]);
  const second = new SegmentBuilder(2, { chain: first.chain })
    .write([{ chunks: [chunk(1, 0, 1, ["c1", "c2", "c3"]), chunk(2, 0, 3, ["a3"])] }])
    .write([{ chunks: [chunk(1, 1, 1, ["b1"])] }]);
  return [first, second];
}

const sourceOf = (segment: SegmentBuilder): ArchiveSource => ({
  kind: "log",
  sequence: segment.sequence,
  salt: segment.salt,
  clusterId: CLUSTER_ID,
  validBytes: segment.position,
  chain: segment.previous,
  lastIndex: segment.chain.index,
});

/** Small entries and windows, so that seven chunks need several. */
const TUNING = { ...LOG_TUNING, rewriteWindowBytes: 200, reclaimPieceBytes: 90 };
let isSorted = false;

/** Moves all records at or above the start offsets `floors` into one archive, and returns its size. */
function move(
  files: SimDirectory,
  sources: readonly ArchiveSource[],
  floors: ReadonlyMap<number, number>,
  sequence = SEQUENCE,
): number {
  const live = sources.map((source) => ({ source, floors: Float64Array.from([...floors].flat()) }));
  const steps = liveContents(live, { isSorted, entryBytes: 2, firstIndex: 1 }, TUNING, false);
  let step = steps.next();
  while (step.done !== true) step = steps.next(runJob(files, step.value));
  const lead = isSorted ? encodeLead(1) : new Uint8Array();
  const bytes = SEGMENT_DATA_START + lead.length + step.value.bytes;
  let rest: Uint8Array = Buffer.concat([encodeArchiveHeader(sequence, bytes, CLUSTER_ID), lead]);
  let position = 0;
  for (const content of step.value.pieces) {
    const name = fileName(sequence, "archive");
    runJob(
      files,
      "kind" in content ? content : { kind: "write_archive", name, position, rest, content },
    );
    if ("kind" in content) continue;
    position += rest.length + content.bytes;
    rest = new Uint8Array();
  }
  return position;
}

const ALL = new Map([
  [partitionKey(1, 0), 0],
  [partitionKey(1, 1), 0],
  [partitionKey(2, 0), 0],
]);

/** Lists the content of an archive file: partition, offset, time, and the records. */
function contentOf(files: SimDirectory, validBytes: number): unknown[] {
  const found: unknown[] = [];
  const chunk = new ChunkCursor();
  const archive = { sequence: SEQUENCE, clusterId: CLUSTER_ID, validBytes };
  scanArchive(files, archive, (bytes, view, at, header) => {
    for (chunk.open(bytes, view, at, header); chunk.next(); ) {
      const data = bytes.slice(at + chunk.start, at + chunk.start + chunk.bytes).toHex();
      found.push([
        `${chunk.topicId}/${chunk.partition}`,
        chunk.baseOffset,
        chunk.timestampMs,
        data,
      ]);
    }
  });
  return found;
}

let files: SimDirectory;
let segments: readonly SegmentBuilder[];
let validBytes: number;

function make(sorted: boolean): void {
  isSorted = sorted;
  segments = builders();
  files = logDirectory({ segments });
  validBytes = move(files, segments.map(sourceOf), ALL);
}

beforeEach(() => make(false));

const hex = (...texts: string[]): string => encodeRecords(texts.map(value)).toHex();

describe.each([false, true])("moving records, sorted entries: %p", (sorted) => {
  beforeEach(() => make(sorted));

  test("copies chunks unchanged, sorted by partition and offset, with the time of their entries", () => {
    expect(contentOf(files, validBytes)).toEqual([
      ["1/0", 0, 2, hex("c0")],
      ["1/0", 1, 4, hex("c1", "c2", "c3")],
      ["1/1", 0, 1, hex("b0")],
      ["1/1", 1, 5, hex("b1")],
      ["2/0", 0, 1, hex("a0", "a1")],
      ["2/0", 2, 3, hex("a2")],
      ["2/0", 3, 4, hex("a3")],
    ]);
  });

  test("skips deleted topics, and chunks that are completely below the start offset", () => {
    const floors = new Map([
      [partitionKey(1, 0), 2],
      [partitionKey(2, 0), 3],
    ]);
    files = logDirectory({ segments });
    validBytes = move(files, segments.map(sourceOf), floors);

    expect(contentOf(files, validBytes)).toEqual([
      ["1/0", 1, 4, hex("c1", "c2", "c3")],
      ["2/0", 3, 4, hex("a3")],
    ]);
  });

  test("from an archive keeps the same chunks", () => {
    const before = contentOf(files, validBytes);
    const source: ArchiveSource = {
      kind: "archive",
      sequence: SEQUENCE,
      salt: 0,
      clusterId: CLUSTER_ID,
      validBytes,
      chain: { index: 0, term: 0, checksum: 0, timestampMs: 0 },
      lastIndex: 5,
    };
    move(files, [source], ALL, SEQUENCE + 1);
    move(
      files,
      [
        {
          ...source,
          sequence: SEQUENCE + 1,
          validBytes: files.size(fileName(SEQUENCE + 1, "archive")) ?? 0,
        },
      ],
      ALL,
    );

    expect(contentOf(files, files.size(fileName(SEQUENCE, "archive")) ?? 0)).toEqual(before);
  });

  test("stops at damaged records, and names their file", () => {
    const [, second] = segments;
    const at = Buffer.from(second?.bytes ?? []).indexOf("c2");
    files.write(fileName(2, "log"), at, value("C"));

    expect(() => move(files, segments.map(sourceOf), ALL)).toThrow("000000000002.log");
  });

  test("ignores damage in deleted records", () => {
    const [first] = segments;
    const at = Buffer.from(first?.bytes ?? []).indexOf("c0");
    files.write(fileName(1, "log"), at, value("C"));
    const floors = new Map(ALL).set(partitionKey(1, 0), 1);

    expect(move(files, segments.map(sourceOf), floors)).toBeLessThan(validBytes);
  });
});

describe("damage", () => {
  const scan = (sequence = SEQUENCE, bytes = validBytes): void =>
    scanArchive(files, { sequence, clusterId: CLUSTER_ID, validBytes: bytes }, () => undefined);

  test.each([false, true])("every changed bit is detected, sorted entries: %p", (sorted) => {
    make(sorted);
    const name = fileName(SEQUENCE, "archive");
    const whole = readWhole(files, name) ?? new Uint8Array(0);
    scan();
    const missed: number[] = [];
    for (let at = 0; at < whole.length; at++) {
      // Skip the zeros that pad the archive file's header to a whole page.
      if (at > 64 && at < SEGMENT_DATA_START - 8) continue;
      for (let bit = 0; bit < 8; bit++) {
        const byte = whole[at] ?? 0;
        files.write(name, at, Uint8Array.of(byte ^ (1 << bit)));
        try {
          scan();
          missed.push(at * 8 + bit);
        } catch (error) {
          expect(error).toBeInstanceOf(FileError);
        }
        files.write(name, at, Uint8Array.of(byte));
      }
    }
    expect(missed).toEqual([]);
  });

  test("truncation at any position is detected", () => {
    const name = fileName(SEQUENCE, "archive");
    const whole = readWhole(files, name) ?? new Uint8Array(0);
    for (let bytes = whole.length - 1; bytes >= SEGMENT_DATA_START - 8; bytes--) {
      files.truncate(name, bytes);
      expect(() => scan(), `cut to ${bytes}`).toThrow(FileError);
      expect(() => scan(SEQUENCE, bytes), `taken to end at ${bytes}`).toThrow(FileError);
    }
  });

  test("a missing, repeated or misplaced chunk is detected", () => {
    const name = fileName(SEQUENCE, "archive");
    const whole = readWhole(files, name) ?? new Uint8Array(0);
    const starts: number[] = [];
    const archive = { sequence: SEQUENCE, clusterId: CLUSTER_ID, validBytes };
    scanArchive(files, archive, (_bytes, _view, _at, _header, position) => starts.push(position));
    const [first = 0, second = 0, third = 0] = starts;
    files.write(name, first, whole.subarray(second, third));
    files.write(name, first + third - second, whole.subarray(first, second));

    expect(() => scan()).toThrow("does not follow");
  });

  test("an archive of another cluster is refused", () => {
    const clusterId = "f".repeat(32);
    expect(() =>
      scanArchive(files, { sequence: SEQUENCE, clusterId, validBytes }, () => undefined),
    ).toThrow("no valid header");
  });
});

describe("index", () => {
  test("contains the same ranges and positions as a scan of the archive", () => {
    const job = { sequence: SEQUENCE, clusterId: CLUSTER_ID, validBytes };
    deriveArchive(files, { kind: "derive_archive", ...job });
    const bytes = readWhole(files, fileName(SEQUENCE, "index")) ?? new Uint8Array(0);
    const index = IndexFile.open(bytes, SEQUENCE, CLUSTER_ID);
    const walked = indexArchive(files, job);

    for (const key of ALL.keys()) {
      const { chunks, firstOffset, nextOffset, bytes } = index?.range(key) ?? {};
      expect(walked.range(key)).toMatchObject({ chunks, firstOffset, nextOffset, bytes } as object);
      expect(index?.find(key, 1)).toEqual(walked.find(key, 1));
      expect(index?.findAfter(key, 0)).toBeUndefined();
    }
    expect(index?.range(partitionKey(2, 0))).toMatchObject({ chunks: 3, nextOffset: 4 });
  });
});

describe("records for a peer", () => {
  const slice = (baseOffset: number, ...texts: string[]) => {
    const bytes = encodeRecords(texts.map(value));
    const count = texts.length;
    return {
      bytes,
      start: 0,
      end: bytes.length,
      baseOffset,
      count,
      timestampMs: 5,
      raftIndex: 7,
      term: 2,
    };
  };
  const key = partitionKey(3, 1);

  test("start at the requested offset, and report where they end", () => {
    const kept = encodeKept(key, [slice(4, "a", "b"), slice(6, "c")]);

    expect(endOfKept(kept, key, 5)).toBe(7);
    expect(endOfKept(kept, key, 4)).toBe(7);
    expect(endOfKept(new Uint8Array(0), key, 4)).toBe(4);
  });

  test("are refused if they belong to another partition, have a gap, or have a changed bit", () => {
    const kept = encodeKept(key, [slice(4, "a", "b"), slice(6, "c")]);
    const gap = encodeKept(key, [slice(4, "a", "b"), slice(7, "c")]);
    expect(endOfKept(kept, key + 1, 4)).toBeUndefined();
    expect(endOfKept(kept, key, 3)).toBeUndefined();
    expect(endOfKept(kept, key, 6)).toBeUndefined();
    expect(endOfKept(gap, key, 4)).toBeUndefined();
    for (let at = 0; at < kept.length; at++) {
      const changed = kept.slice();
      changed[at] = (changed[at] ?? 0) ^ 4;
      expect(endOfKept(changed, key, 4), `byte ${at}`).toBeUndefined();
    }
  });
});
