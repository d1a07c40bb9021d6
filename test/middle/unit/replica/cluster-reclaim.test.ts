// How nodes of a cluster reclaim space, each on its own. A node that misses reclaimed entries is re-synced with files.
// Damaged records are repaired from another node even after their log entries are gone.

import { expect, spyOn, test } from "bun:test";
import { partsOf } from "../../../../src/engine/log/backup/format.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { encodeChecked, MANIFEST_FILE } from "../../../../src/engine/log/format/metadata.ts";
import { FRAME_BYTES } from "../../../../src/engine/log/format/segment.ts";
import type { LiveSegment } from "../../../../src/engine/log/mod.ts";
import { replaceFile } from "../../../../src/engine/log/run-job.ts";
import { RecordRepairs } from "../../../../src/engine/replica/peer-repair/record-repairs.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const LIMITS = {
  tailBytes: 1 << 15,
  slabBytes: 1 << 15,
  segmentsKept: 0,
  mergeBytesMin: 1,
  scrubPassMs: 1e12,
  // Disable background reclaiming of disk space: live records move to archive files only when the test requests it.
  reclaimBytesPerSecond: 0,
};
/** Number of records of 8 KiB, most of which are deleted. Seven of them fill a segment. */
const RECORDS = 60;
const FLOOR = 50;

/** Fills one topic whose records are mostly deleted, and one topic that keeps all records. */
function fill(cluster: SimCluster): { readonly flow: number; readonly kept: number } {
  const flow = cluster.topic("flow");
  const kept = cluster.topic("kept");
  for (let i = 0; i < RECORDS; i += 1) {
    cluster.produce(flow, `${i} ${"x".repeat(8000)}`);
    cluster.produce(kept, `kept ${i}`);
  }
  const request = { topic: "flow", partition: 0, beforeOffset: FLOOR };
  let isDone = false;
  cluster
    .leader()
    .broker.deletions.deleteBefore(request)
    .then(() => {
      isDone = true;
    });
  cluster.until(() => isDone);
  cluster.settle();
  return { flow, kept };
}

function reclaim(cluster: SimCluster, nodes: readonly SimMember[] = cluster.live()): void {
  for (const node of nodes) node.broker.compact();
  cluster.until(() => nodes.every((node) => node.replica.log.counts.archives > 0));
  for (let i = 0; i < 10; i += 1) cluster.pass(100);
  cluster.settle();
}

function expectWhole(
  cluster: SimCluster,
  { flow, kept }: { readonly flow: number; readonly kept: number },
): void {
  const hash = cluster.leader().broker.stateHash();
  for (const node of cluster.live()) {
    expect(node.texts(flow).map((text) => text.split(" ")[0])).toEqual(
      Array.from({ length: RECORDS - FLOOR }, (_, i) => `${FLOOR + i}`),
    );
    expect(node.texts(kept)).toEqual(Array.from({ length: RECORDS }, (_, i) => `kept ${i}`));
    expect(node.broker.stateHash()).toEqual(hash);
  }
}

/** The name of a node's archive file, and a position in the middle of that file's records. */
function archiveOf(node: SimMember): { readonly name: string; readonly middle: number } {
  const archive = node.replica.log.segments.all().find(({ kind }) => kind === "archive");
  if (archive === undefined) throw new Error("There is an archive");
  const name = fileName(archive.sequence, "archive");
  return { name, middle: Math.floor((4096 + archive.position) / 2) };
}

test("every node reclaims the space of the same records, and keeps working", () => {
  const cluster = SimCluster.ready({ limits: LIMITS });
  const topics = fill(cluster);
  const before = cluster.leader().replica.log.segmentBytes;
  reclaim(cluster);

  expect(cluster.leader().replica.log.segmentBytes).toBeLessThan(before / 2);
  expect(cluster.leader().replica.log.firstIndex).toBeGreaterThan(RECORDS);
  expectWhole(cluster, topics);
  for (const node of cluster.live()) {
    node.powerLoss();
    node.start();
  }
  cluster.settle();
  expectWhole(cluster, topics);
});

test("a node that misses reclaimed entries is re-synced with files, including archives", () => {
  const cluster = SimCluster.ready({ limits: { ...LIMITS, holdBytesMax: 0 } });
  const [late] = cluster.followers();
  late.kill();
  const topics = fill(cluster);
  reclaim(cluster);
  late.start();
  cluster.settle();

  expect(late.hasSaid("files_installed")).toBe(true);
  expect(late.replica.log.counts.archives).toBeGreaterThan(0);
  expectWhole(cluster, topics);
  late.powerLoss();
  late.start();
  cluster.settle();
  expectWhole(cluster, topics);
});

test("a node that lost its disk is re-synced while the other nodes reclaim space", () => {
  const cluster = SimCluster.ready({ limits: LIMITS });
  const topics = fill(cluster);
  const [late] = cluster.followers();
  late.wipe();
  late.start();
  for (const node of cluster.live()) node.broker.compact();
  cluster.settle();
  reclaim(cluster);

  expectWhole(cluster, topics);
});

test.each(["follower", "leader"] as const)(
  "a damaged sector in an archive of the %s is never served, and its records are repaired from a peer",
  (who) => {
    const cluster = SimCluster.ready({ limits: LIMITS });
    const topics = fill(cluster);
    reclaim(cluster);
    const node = who === "leader" ? cluster.leader() : cluster.followers()[0];
    const { name, middle } = archiveOf(node);
    node.disk.corruptSyncedSector(name, middle);

    expect(() => node.texts(topics.kept)).toThrow("Cannot read");
    cluster.until(() => node.hasSaid("segment_repaired"));
    cluster.settle();

    expectWhole(cluster, topics);
    expect(node.disk.files.list()).not.toContain(name);
    node.powerLoss();
    node.start();
    cluster.settle();
    expectWhole(cluster, topics);
  },
);

test("a repair takes records that arrive after it has asked another peer", () => {
  const cluster = SimCluster.ready({ limits: LIMITS });
  const topics = fill(cluster);
  reclaim(cluster);
  const [node] = cluster.followers();
  const { name, middle } = archiveOf(node);
  const { serve } = RecordRepairs.prototype;
  const answers = [];
  using slow = spyOn(RecordRepairs.prototype, "serve");
  slow.mockImplementation(function (...asked) {
    answers.push([cluster.nowMs + 4000, () => serve.apply(this, asked)]);
  });
  node.disk.corruptSyncedSector(name, middle);
  expect(() => node.texts(topics.kept)).toThrow("Cannot read");

  cluster.until(() => {
    while (answers[0]?.[0] <= cluster.nowMs) answers.shift()[1]();
    return node.hasSaid("segment_repaired");
  }, 9000);

  expectWhole(cluster, topics);
});

test("a late answer about deleted records costs no records of another partition", () => {
  const cluster = SimCluster.ready({ limits: LIMITS });
  const gone = cluster.topic("gone");
  for (let i = 0; i < RECORDS; i++) cluster.produce(gone, "g");
  const topics = fill(cluster);
  reclaim(cluster);
  const [node] = cluster.followers();
  const { name, middle } = archiveOf(node);
  const { serve } = RecordRepairs.prototype;
  const answers = [];
  using slow = spyOn(RecordRepairs.prototype, "serve");
  slow.mockImplementation(function (...asked) {
    answers.push([cluster.nowMs + 7000, () => serve.apply(this, asked)]);
  });
  node.disk.corruptSyncedSector(name, middle);
  node.replica.log.scrubFiles([name]);
  cluster.until(() => answers.length > 0);
  const request = { topic: "gone", partition: 0, beforeOffset: RECORDS };
  cluster.good(cluster.leader().broker.deletions.deleteBefore(request));

  cluster.until(() => {
    while (answers[0]?.[0] <= cluster.nowMs) answers.shift()[1]();
    return node.hasSaid("segment_repaired");
  }, 120_000);

  expect(node.replica.peerRepair.gaps.findAll()).toEqual([]);
  expectWhole(cluster, topics);
});

test("a repair does not wait for the reads of consumers on its peers", () => {
  const cluster = SimCluster.ready({ limits: LIMITS });
  const topics = fill(cluster);
  reclaim(cluster);
  const [node, other] = cluster.followers();
  const { name, middle } = archiveOf(node);
  const readers = [cluster.leader(), other].map(({ replica }) => replica.log.reader);
  for (const { buffers, tuning } of readers)
    for (let i = 0; i < tuning.diskReadsMax; i++) expect(buffers.enter()).toBeUndefined();
  node.disk.corruptSyncedSector(name, middle);
  expect(() => node.texts(topics.kept)).toThrow("Cannot read");

  cluster.until(() => node.hasSaid("segment_repaired"), 2000);

  for (const { buffers } of readers) buffers.leave();
  expectWhole(cluster, topics);
});

test.each(["none", "sealed", "archive", "base", "open"])(
  "a backup finds a last byte that goes bad after its file was verified: %s",
  (kind) => {
    const cluster = SimCluster.ready({ limits: LIMITS });
    const { flow } = fill(cluster);
    reclaim(cluster);
    cluster.produce(flow, "y".repeat(40_000));
    cluster.produce(flow, "y".repeat(40_000));
    cluster.settle();
    const node = cluster.leader();
    const { offer, open } = node.replica.log.filesUpTo(node.replica.appliedIndex);
    const parts = partsOf({ offer, open, tables: [] });
    const bad = {
      sealed: parts[offer.segments.length - 1],
      archive: parts.find((part) => part.kind === "archive"),
      base: parts.find((part) => part.kind === "base"),
      open: parts.at(-1),
    }[kind];
    expect([offer.segments, offer.archives, open].map(({ length }) => length)).not.toContain(0);
    expect(bad === undefined).toBe(kind === "none");
    // The open segment ends with a frame without entries, which no restore needs.
    const back = kind === "open" ? FRAME_BYTES + 1 : 1;
    // Only reads through the descriptor go bad, as they can once a file was compressed and its plain form removed.
    const read = node.disk.read.bind(node.disk);
    node.disk.read = async (file, position, into, length) => {
      const count = await read(file, position, into, length);
      if (file.name === bad?.name && position + count === bad.bytes) into[count - back] ^= 1;
      return count;
    };

    const stream = node.broker.backups.open().value;
    while (cluster.wait(stream.next()) !== undefined);

    expect(stream.damage()?.message).toBe(
      bad && `Cannot read ${bad.name}: it has changed since it was verified`,
    );
  },
);

/** Fills `count` segments with a topic, and deletes it. */
function fillWithDead(cluster: SimCluster, count: number): void {
  const dead = cluster.topic("dead");
  for (let i = 0; i < 7 * count; i += 1) cluster.produce(dead, "d".repeat(8000));
  cluster.good(
    cluster.leader().broker.deletions.deleteTopic(cluster.leader().broker.topic("dead")!),
  );
}

test("a repair that ends while reclaiming writes the manifest keeps the new compaction point", () => {
  const cluster = SimCluster.ready({ limits: LIMITS });
  const topics = fill(cluster);
  reclaim(cluster);
  const [node] = cluster.followers();
  const { log } = node.replica;
  // Reclaiming rests until the repaired archive is being verified, and then removes the dead segments.
  const step = log.reclaim.bind(log);
  let due: Parameters<typeof step> | undefined;
  log.reclaim = (...view) => {
    due = view;
  };
  fillWithDead(cluster, 4);
  log.reclaimer.wantsBase = true;
  cluster.pass(1000);
  const { name, middle } = archiveOf(node);
  node.disk.corruptSyncedSector(name, middle);
  const run = node.disk.run.bind(node.disk);
  let isVerifying = false;
  node.disk.run = (job, token) => {
    isVerifying ||= job.kind === "derive_archive";
    run(job, token);
  };
  const before = log.firstIndex;
  while (!node.hasSaid("segment_damaged")) {
    log.scrub();
    cluster.until(() => log.jobs.isQuiet);
  }
  cluster.until(() => isVerifying);
  if (due !== undefined) step(...due);
  cluster.until(() => node.hasSaid("segment_repaired"));

  expect(log.firstIndex).toBeGreaterThan(before);
  expect(readManifest(node.disk.files).compacted?.index).toBe(log.firstIndex - 1);
  node.restart();
  cluster.settle();
  expect(node.hasSaid("compaction_point_restored")).toBe(false);
  expectWhole(cluster, topics);
});

test.each([0, 20])(
  "a directory whose compaction point was written back opens with all its data (%d later records)",
  (laterCount) => {
    const cluster = SimCluster.ready({ limits: LIMITS });
    const topics = fill(cluster);
    reclaim(cluster);
    const [node] = cluster.followers();
    const { compacted } = readManifest(node.disk.files);
    fillWithDead(cluster, 4);
    reclaim(cluster);
    const later = cluster.topic("later");
    for (let i = 0; i < laterCount; i += 1) cluster.produce(later, "l".repeat(8000));
    cluster.pass(1000);
    const { lastIndex } = node.replica.raft;
    const { incarnation } = node.replica.self;
    node.kill();
    const { files } = node.disk;
    replaceFile(files, MANIFEST_FILE, encodeChecked({ ...readManifest(files), compacted }));

    node.start();

    expect(node.hasSaid("compaction_point_restored")).toBe(true);
    expect(node.replica.raft.lastIndex).toBe(lastIndex);
    expect(node.replica.self.incarnation).toBe(incarnation);
    cluster.settle();
    expect(node.hasSaid("receiving_files")).toBe(false);
    expect(node.texts(later)).toHaveLength(laterCount);
    expectWhole(cluster, topics);
  },
);

test("a damaged segment is repaired with records if its entries no longer exist on the other nodes", () => {
  const cluster = SimCluster.ready({ limits: LIMITS });
  const topics = fill(cluster);
  const [node, other] = cluster.followers();
  const [segment] = node.replica.log.segments.all();
  const name = fileName(segment?.sequence ?? 0, "log");
  reclaim(cluster, [cluster.leader(), other]);
  node.disk.corruptSyncedSector(name, 20_000);

  // Reads do not find the damage, because the damaged records are deleted.
  for (let i = 0; i < 20 && !node.hasSaid("segment_damaged"); i += 1) {
    node.replica.log.scrub();
    cluster.pass(100);
  }
  cluster.until(() => node.hasSaid("segment_repaired"), 60_000);
  cluster.settle();
  expect(node.disk.files.list()).not.toContain(name);
  expectWhole(cluster, topics);
});

test("on a single node, a damaged archive costs only its own records, and the node keeps working", () => {
  const disk = simDisk(1, { reads: "step" });
  const node = SimNode.ready(disk, {
    limits: { ...LIMITS, segmentBytes: 1 << 16, slabBytes: 1 << 14 },
  });
  const flow = node.topic("flow");
  const kept = node.topic("kept");
  for (let i = 0; i < RECORDS; i += 1) {
    node.produce(flow, `${i} ${"x".repeat(8000)}`);
    node.produce(kept, `kept ${i}`);
  }
  const request = { topic: "flow", partition: 0, beforeOffset: FLOOR };
  node.good(node.broker.deletions.deleteBefore(request));
  node.broker.compact();
  for (let i = 0; i < 100 && node.replica.log.counts.archives === 0; i += 1) {
    node.clock.pass(100);
    node.replica.tick();
    node.rest();
  }
  const archive = node.replica.log.segments.all().find(({ kind }) => kind === "archive");
  const name = fileName(archive?.sequence ?? 0, "archive");
  disk.corruptSyncedSector(name, 4200);

  expect(() => node.values(kept)).toThrow(name);
  node.rest();
  const again = node.restarted();
  expect(() => again.values(kept)).toThrow(name);
  expect(again.produce(kept, "goes on")).toBe(RECORDS);
  expect(again.values(kept, 0, RECORDS)).toHaveLength(1);
});

test("a segment without entries is deleted, and the log before it remains", () => {
  const limits = {
    tailBytes: 1 << 15,
    slabBytes: 1 << 15,
    startSegmentBytes: 4200,
    mergeBytesMin: 1,
  };
  const cluster = SimCluster.ready({ limits, catchUpBytes: 1 }, 1);
  const topic = cluster.topic("t");
  for (let i = 0; i < 40; i += 1) cluster.produce(topic, `${i} ${"x".repeat(8000)}`);
  cluster.settle();
  const [late] = cluster.followers();
  late.wipe();
  late.start();
  cluster.settle();
  for (let i = 0; i < 30; i += 1) cluster.produce(topic, `${i} ${"x".repeat(8000)}`);
  cluster.settle();
  cluster.pass(5000);

  const { segments } = late.replica.log;
  expect(late.hasSaid("files_installed")).toBe(true);
  expect(segments.compacted.index).toBe(0);
  const isEmpty = ({ firstIndex, chain }: LiveSegment): boolean =>
    chain.index > 0 && chain.index < firstIndex;
  expect(segments.all().filter(isEmpty)).toEqual([]);
});
