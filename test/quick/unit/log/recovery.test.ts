// Tests every row of the crash table in src/engine/log/CRASHES.md: the files after a crash, and the result of the next start.

import { describe, expect, test } from "bun:test";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { aloneAs } from "../../../../src/base/model/cluster.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import {
  encodeChecked,
  META_FILE,
  readWhole,
  STATE_FILE,
} from "../../../../src/engine/log/format/metadata.ts";
import {
  encodeSegmentHeader,
  FRAME_BYTES,
  SEGMENT_DATA_START,
} from "../../../../src/engine/log/format/segment.ts";
import { inspectLog } from "../../../../src/engine/log/inspect/inspect.ts";
import { joinCluster, openIdentity } from "../../../../src/engine/log/recovery/identity.ts";
import { replaceFile } from "../../../../src/engine/log/run-job.ts";
import { deriveSegment } from "../../../../src/engine/log/state/derive.ts";
import {
  logDirectory,
  putSpare,
  type Recovered,
  recoverFrom,
  sealedEntry,
  withoutFile,
} from "../../../support/log/log-directory.ts";
import {
  CLUSTER_ID,
  type EntryParts,
  SegmentBuilder,
} from "../../../support/log/segment-builder.ts";
import { Prng } from "../../../support/prng.ts";
import { SimCrash, SimDirectory } from "../../../support/sim/directory.ts";

const EMPTY: EntryParts = {};
const record = (bytes: number, baseOffset = 0): EntryParts => ({
  chunks: [{ topicId: 1, partition: 0, baseOffset, values: [new Uint8Array(bytes).fill(7)] }],
});

/** Builds a log segment of `writes` writes with one entry each. A final write header without entries marks them as synced. */
function segmentOf(sequence: number, writes: number, options = {}): SegmentBuilder {
  const built = new SegmentBuilder(sequence, options);
  for (let i = 0; i < writes; i++) built.write([EMPTY]);
  return built.write([]);
}

/** The reason and the message with which a node's start on these files fails, or "none". */
function refusalOf(files: SimDirectory): string {
  try {
    recoverFrom(files);
    return "none";
  } catch (error) {
    if (!(error instanceof FatalError)) throw error;
    return `${error.reason}: ${error.message}`;
  }
}

const flip = (files: SimDirectory, name: string, position: number): void =>
  files.file(name).flipBit(position);

describe("a data directory", () => {
  test("that is empty is initialized, and the next start accepts it", () => {
    const files = new SimDirectory(new Prng(1), 512, 2 ** 30);
    const first = recoverFrom(files).log;
    const again = recoverFrom(files).log;

    expect(again.meta).toEqual(first.meta);
    expect(again.active.sequence).toBe(first.active.sequence);
    expect(again.hardState.membership.voters).toEqual(["node1"]);
  });

  test("with data but without metadata is refused, and not changed", () => {
    const files = logDirectory({ segments: [segmentOf(1, 1)] });
    files.remove(META_FILE);
    const before = files.list().sort();

    expect(refusalOf(files)).toStartWith("data_unusable: Cannot start: meta.json is missing");
    expect(files.list().sort()).toEqual(before);
  });

  test("of another format version is refused, and the message contains the version", () => {
    const files = logDirectory({});
    replaceFile(files, META_FILE, encodeChecked({ format: 99 }));

    expect(refusalOf(files)).toStartWith("data_format: Cannot open a data directory of format 99");
  });

  test.each([META_FILE, "manifest"])("with a damaged %s is refused", (name) => {
    const files = logDirectory({});
    flip(files, name, 3);

    expect(refusalOf(files)).toStartWith(`data_unusable: Cannot read ${name}`);
  });

  test("with one damaged slot of the state file uses the other slot, and is refused if both are damaged", () => {
    const files = logDirectory({});
    flip(files, STATE_FILE, 10);
    expect(recoverFrom(files).log.stateCounter).toBe(1);
    flip(files, STATE_FILE, 4096 + 10);

    expect(refusalOf(files)).toStartWith("data_unusable: Cannot read state");
  });

  test("with damage that a running node recorded is refused, and the message describes the damage", () => {
    const files = logDirectory({ manifest: { damage: "segment 4 is torn" } });

    expect(refusalOf(files)).toStartWith(
      "log_corrupt: Cannot start on a damaged log: segment 4 is torn",
    );
  });
});

describe("the open log", () => {
  test("continues at the zeros after the last entry", () => {
    const built = segmentOf(1, 3);
    const { log, replayed } = recoverFrom(logDirectory({ segments: [built] }));

    expect(replayed).toEqual([1, 2, 3]);
    expect(log.active.position).toBe(built.position);
    expect(log.active.chain).toEqual(built.chain);
  });

  test("removes an incomplete write that was never synced, and continues in a new file", () => {
    const built = new SegmentBuilder(1).write([EMPTY]).write([EMPTY, record(9000)]);
    built.bytes.fill(0, built.position - 4096);
    const files = logDirectory({ segments: [built] });
    const { log, replayed, events } = recoverFrom(files);

    expect(replayed).toEqual([1, 2]);
    expect(events).toEqual(["torn_tail_cut"]);
    expect(log.active.sequence).toBeGreaterThan(1);
    expect(log.sealed.map(({ sequence }) => sequence)).toEqual([1]);
    expect(log.manifest.segments.map(({ lastIndex }) => lastIndex)).toEqual([2]);
    expect(recoverFrom(files).replayed).toEqual([1, 2]);
  });

  test("is damaged if a synced entry is incomplete", () => {
    const built = new SegmentBuilder(1).write([EMPTY]).write([record(9000)]);
    const end = built.position;
    built.write([]);
    built.bytes.fill(0, end - 5000, end - 4000);

    expect(refusalOf(logDirectory({ segments: [built] }))).toContain("index 2 was durable");
  });

  test("is damaged if it ends before the commit index in the state file", () => {
    const files = logDirectory({ segments: [segmentOf(1, 2)], hardState: { commitIndex: 3 } });

    expect(refusalOf(files)).toContain("index 3 was durable");
  });

  test("deletes a segment that contains only an incomplete write, and continues in the previous one", () => {
    const first = segmentOf(1, 2);
    const second = new SegmentBuilder(2, { chain: first.chain }).write([record(9000)]);
    second.bytes.fill(0, SEGMENT_DATA_START + 4096);
    const files = logDirectory({ segments: [first, second] });
    const { log } = recoverFrom(files);

    expect(log.active.sequence).toBe(1);
    expect(files.size(fileName(2, "log"))).toBeUndefined();
  });

  test("contains several segments, ordered by their chain of checksums", () => {
    const first = segmentOf(1, 2);
    const second = segmentOf(2, 2, { chain: first.chain });
    const { log, replayed } = recoverFrom(logDirectory({ segments: [first, second] }));

    expect(replayed).toEqual([1, 2, 3, 4]);
    expect(log.sealed.map(({ sequence }) => sequence)).toEqual([1]);
    expect(log.active.sequence).toBe(2);
  });

  test("keeps one of two prepared segments without writes, so that the sequence has no gap", () => {
    const built = segmentOf(1, 1);
    const files = logDirectory({ segments: [built] });
    putSpare(files, 2);
    putSpare(files, 3);
    const { log } = recoverFrom(files);

    expect(log.active.sequence).toBe(1);
    expect(log.spare?.sequence).toBe(2);
    expect(log.nextSequence).toBe(4);
    segmentOf(4, 1, { chain: built.chain }).putInto(files);
    withoutFile(files, 2);
    expect(recoverFrom(files).replayed).toEqual([1, 2]);
  });

  test("is damaged if a segment in its manifest is missing, even if it was empty", () => {
    for (const gone of [1, 2]) {
      const files = logDirectory({ segments: [segmentOf(1, 1)] });
      putSpare(files, 2);
      recoverFrom(files);
      files.remove(fileName(gone, "log"));

      expect(() => recoverFrom(files)).toThrow(
        `Cannot find 00000000000${gone}.log, which the manifest lists`,
      );
      expect(inspectLog(files).problems).toEqual([
        `00000000000${gone}.log is missing, although the manifest lists it`,
      ]);
    }
  });

  test("ignores a replaced segment, because it may have been replaced due to its damage", () => {
    const kept = segmentOf(2, 1);
    const sealed = [sealedEntry(kept)];
    const files = logDirectory({ segments: [kept], sealed, manifest: { openFrom: 3 } });
    const name = fileName(1, "log");
    segmentOf(1, 1).putInto(files);
    files.syncDirectory();
    files.file(name).sync();
    files.file(name).breakSector(0);

    const { segments, problems } = inspectLog(files);
    expect({ states: segments.map(({ state }) => state), problems }).toEqual({
      states: ["sealed", "replaced"],
      problems: [],
    });
    expect(recoverFrom(files).replayed).toEqual([1]);
    expect(files.quarantined()).toEqual([name]);
  });

  test("is damaged if an empty segment precedes one with entries", () => {
    const first = segmentOf(1, 1);
    const third = segmentOf(3, 1, { chain: first.chain });
    const files = logDirectory({ segments: [first, third] });
    putSpare(files, 2);

    expect(refusalOf(files)).toContain("Cannot follow the log from 000000000002.log");
    expect(files.size(fileName(2, "log"))).toBe(65_536);
  });

  test("deletes a file of zeros, whose preparation was interrupted, but a segment with an invalid header is damage", () => {
    const files = logDirectory({ segments: [segmentOf(1, 1)] });
    files.create(fileName(2, "log"));
    files.write(fileName(2, "log"), 0, new Uint8Array(8192));
    recoverFrom(files);
    expect(files.size(fileName(2, "log"))).toBeUndefined();
    flip(files, fileName(1, "log"), 20);

    expect(refusalOf(files)).toContain("Cannot read 000000000001.log: damaged header");
  });

  test("moves a segment of another cluster to the quarantine, without reading it", () => {
    const files = logDirectory({ segments: [segmentOf(1, 1)] });
    putSpare(files, 2);
    const name = fileName(2, "log");
    files.write(
      name,
      0,
      encodeSegmentHeader({ sequence: 2, salt: 1, fileBytes: 65_536, clusterId: "ff".repeat(16) }),
    );
    recoverFrom(files);

    expect(files.quarantined()).toEqual([name]);
  });
});

describe("the sealed log", () => {
  /** Builds a log of two sealed segments and an open one. Only the first has its index and its file of state changes. */
  function sealedLog(): { files: SimDirectory; first: SegmentBuilder; second: SegmentBuilder } {
    const first = segmentOf(1, 2);
    const second = segmentOf(2, 2, { chain: first.chain });
    const third = segmentOf(3, 1, { chain: second.chain });
    const files = logDirectory({
      segments: [first, second, third],
      sealed: [sealedEntry(first, true), sealedEntry(second)],
    });
    deriveSegment(files, {
      kind: "derive_segment",
      sequence: 1,
      salt: first.salt,
      clusterId: CLUSTER_ID,
      validBytes: first.position,
      chain: first.previous,
      lastIndex: 2,
    });
    return { files, first, second };
  }

  test("is loaded from derived files, and only segments without them are replayed", () => {
    const { files } = sealedLog();

    expect(recoverFrom(files).replayed).toEqual([3, 4, 5]);
  });

  test("rebuilds a missing or damaged index from its segment", () => {
    const { files } = sealedLog();
    flip(files, fileName(1, "index"), 5);
    const damaged = recoverFrom(files);
    expect(damaged.events).toEqual(["index_rebuilt"]);
    expect(damaged.replayed).toEqual([3, 4, 5]);
    files.remove(fileName(1, "index"));

    expect(recoverFrom(files).replayed).toEqual([3, 4, 5]);
  });

  test("rebuilds a missing or damaged delta from the entries", () => {
    const { files } = sealedLog();
    flip(files, fileName(1, "delta"), 50);
    const damaged = recoverFrom(files);
    expect(damaged.events).toEqual(["delta_rebuilt"]);
    expect(damaged.replayed).toEqual([1, 2, 3, 4, 5]);
    expect(damaged.log.sealed[0]?.isDerived).toBe(false);
    files.remove(fileName(1, "delta"));

    expect(recoverFrom(files).replayed).toEqual([1, 2, 3, 4, 5]);
  });

  test("replays the entries after a damaged delta, although their own deltas are intact", () => {
    const first = segmentOf(1, 2);
    const second = segmentOf(2, 2, { chain: first.chain });
    const files = logDirectory({
      segments: [first, second, segmentOf(3, 1, { chain: second.chain })],
      sealed: [sealedEntry(first, true), sealedEntry(second, true)],
    });
    for (const { sequence, salt, position, previous, chain } of [first, second])
      deriveSegment(files, {
        kind: "derive_segment",
        sequence,
        salt,
        clusterId: CLUSTER_ID,
        validBytes: position,
        chain: previous,
        lastIndex: chain.index,
      });
    flip(files, fileName(1, "delta"), 50);

    expect(recoverFrom(files).replayed).toEqual([1, 2, 3, 4, 5]);
  });

  test.each([
    ["a missing segment", (files: SimDirectory) => files.remove(fileName(1, "log"))],
    ["a short segment", (files: SimDirectory) => files.truncate(fileName(2, "log"), 4096)],
    ["a damaged segment", (files: SimDirectory) => flip(files, fileName(2, "log"), 4200)],
    ["a damaged header", (files: SimDirectory) => flip(files, fileName(2, "log"), 20)],
  ])("is damaged if it contains %s", (_, damage) => {
    const { files } = sealedLog();
    damage(files);

    expect(refusalOf(files)).toStartWith("log_corrupt: Cannot");
  });

  test("deletes files of interrupted background jobs", () => {
    const { files } = sealedLog();
    for (const name of [
      "manifest.tmp",
      fileName(2, "index"),
      fileName(2, "delta"),
      fileName(9, "base"),
    ])
      files.create(name);
    recoverFrom(files);

    expect(files.list().sort()).toEqual([
      fileName(1, "delta"),
      fileName(1, "index"),
      fileName(1, "log"),
      fileName(2, "log"),
      fileName(3, "log"),
      "manifest",
      META_FILE,
      STATE_FILE,
    ]);
  });
});

describe("crashes during a start", () => {
  /** Builds a log with a torn write, preallocated segments and temporary files, all of which recovery must remove. */
  function tornLog(seed: number): SimDirectory {
    const first = segmentOf(1, 2);
    const second = new SegmentBuilder(2, { chain: first.chain })
      .write([EMPTY])
      .write([EMPTY, record(9000)]);
    second.bytes.fill(0, second.position - 4096);
    const files = logDirectory({ segments: [first, second], seed });
    putSpare(files, 3);
    putSpare(files, 4);
    files.create("manifest.tmp");
    return files;
  }

  test("after a crash at any file operation of a start, the next start succeeds", () => {
    let wasCutOff = true;
    for (let count = 1; wasCutOff; count++) {
      wasCutOff = false;
      for (let seed = 1; seed <= 10; seed++) {
        const files = tornLog(seed);
        files.crashAfterPrimitives(count);
        try {
          recoverFrom(files);
        } catch (error) {
          if (!(error instanceof SimCrash)) throw error;
          wasCutOff = true;
        }
        files.crash();
        const recovered: Recovered = recoverFrom(files);
        expect(recovered.replayed).toEqual([1, 2, 3, 4]);
      }
      expect(count).toBeLessThan(100);
    }
  });

  test("everything that a start has read is durable when it returns, even if the last process never synced it", () => {
    for (let seed = 1; seed <= 60; seed++) {
      const built = new SegmentBuilder(1).write([EMPTY, record(9000)]).write([record(20_000, 1)]);
      const files = logDirectory({ seed });
      files.create(built.name);
      files.write(built.name, 0, built.bytes.subarray(0, 65_536));
      files.write(STATE_FILE, 0, readWhole(files, STATE_FILE) ?? new Uint8Array(0));
      const before = recoverFrom(files);
      files.crash();

      expect(recoverFrom(files).replayed).toEqual(before.replayed);
    }
  });

  test("data that only the page cache contains after a failed sync is written again, because a later sync would not write it", () => {
    for (let seed = 1; seed <= 60; seed++) {
      const built = new SegmentBuilder(1).write([EMPTY]).write([]);
      const files = logDirectory({ seed, segments: [built] });
      const end = built.position;
      built.write([EMPTY, record(9000)]);
      files.write(built.name, end, built.bytes.subarray(end, built.position));
      files.failNextSync();
      expect(() => files.sync(built.name)).toThrow("EIO");
      const before = recoverFrom(files);
      files.crash();

      expect(recoverFrom(files).replayed).toEqual(before.replayed);
    }
  });
});

describe("a cluster member", () => {
  const others = { ...aloneAs("node1", CLUSTER_ID), voters: ["node1", "node2", "node3"] };

  test("that lost synced entries logs this once, and does not vote until it is re-synced", () => {
    const segment = segmentOf(1, 5);
    const files = logDirectory({
      segments: [segment],
      hardState: { membership: others, commitIndex: 4 },
    });
    flip(files, segment.name, SEGMENT_DATA_START + FRAME_BYTES + 16);

    expect(recoverFrom(files).events).toContain("log_damaged");
    expect(recoverFrom(files).events).not.toContain("log_damaged");
  });

  test("that lost synced entries does not treat more of its log as committed than before", () => {
    const segment = segmentOf(1, 6);
    const files = logDirectory({
      segments: [segment],
      hardState: { membership: others, commitIndex: 2 },
    });
    // Damage entry 5. The log then ends at entry 4, which is still beyond the commit index 2.
    flip(files, segment.name, (segment.entries[4] ?? 0) + 16);

    expect(recoverFrom(files).log.appliedChain.index).toBe(2);
    const again = recoverFrom(files);
    expect(again.log.active.previous.index).toBe(4);
    expect(again.log.appliedChain.index).toBe(2);
  });

  test("that joins a cluster can start again after any two failed syncs", () => {
    const options = { nodeId: "node1", randomId: () => CLUSTER_ID, startsAlone: false };
    for (let seed = 1; seed <= 40; seed++) {
      const files = new SimDirectory(new Prng(seed), 512, 2 ** 30);
      for (let round = 0; round < 2; round++) {
        const identity = openIdentity(files, options);
        files.failNextSync();
        expect(() => joinCluster(files, identity, CLUSTER_ID, others)).toThrow("EIO");
        if (round === 0) files.restart();
        else files.crash();
      }
      expect(openIdentity(files, options).meta.clusterId).toBe("");
    }
  });
});
