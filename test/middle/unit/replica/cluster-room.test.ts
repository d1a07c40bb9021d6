// Re-syncs and repairs on a disk that has room for the compressed log once, or not even that.

import { expect, test } from "bun:test";
import { manifestOf } from "../../../../src/engine/log/format/manifest.ts";
import { encodeSegmentHeader } from "../../../../src/engine/log/format/segment.ts";
import { readMeta } from "../../../../src/engine/log/recovery/identity.ts";
import { decodePeer } from "../../../../src/engine/replica/peers/peer-codec.ts";
import { SimCluster, type SimClusterOptions } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

const KIB = 1 << 10;
const LIMITS = {
  tailBytes: 32 * KIB,
  slabBytes: 32 * KIB,
  reserveBytes: 128 * KIB,
  segmentsKept: 0,
  mergeBytesMin: 1,
  scrubPassMs: 1e12,
  compresses: true,
  compressAgeMs: 0,
};

const compressedOf = ({ disk }: SimMember): string[] =>
  disk.files.list().filter((name) => name.endsWith(".zst"));
const lackingOf = (node: SimMember): number =>
  node.hasReplica ? node.replica.peerRepair.shortage.lacking.count : 0;

/** A log of about 1,600 KiB that shrinks to a fifth. */
function filled(options: SimClusterOptions = {}) {
  const cluster = SimCluster.ready({ limits: LIMITS, ...options });
  const topic = cluster.topic("kept");
  for (let i = 0; i < 80; i += 1) cluster.produce(topic, `${i}`.padEnd(20_000, "x"));
  cluster.pass(2000);
  const [late, other] = cluster.followers();
  const expectWhole = (): void => {
    cluster.settle();
    expect(late.texts(topic)).toHaveLength(80);
    expect(late.broker.stateHash()).toEqual(cluster.leader().broker.stateHash());
    expect(late.replica.membership.voters).toContain(late.id);
    expect(lackingOf(late)).toBe(0);
  };
  /** Stops the late node, and has the others reclaim entries that it lacks. */
  const leaveBehind = (): void => {
    const { lastIndex } = late.replica.raft;
    late.kill();
    const dead = cluster.topic("dead");
    for (let i = 0; i < 12; i += 1) cluster.produce(dead, "d".repeat(20_000));
    cluster.good(
      cluster.leader().broker.deletions.deleteTopic(cluster.leader().broker.topic("dead")!),
    );
    for (const node of cluster.live())
      Object.assign(node.replica.consensus.tuning, { absenceMsMax: 0 });
    cluster.pass(2000);
    for (const node of cluster.live()) node.broker.compact();
    cluster.until(() =>
      cluster.live().every(({ replica }) => replica.log.firstIndex > lastIndex + 2),
    );
  };
  return { cluster, late, other, leaveBehind, expectWhole };
}

/** Counts the pieces of files that a running node receives. */
function countPieces(node: SimMember): { count: number } {
  const pieces = { count: 0 };
  node.transport.tap = (delivery) => {
    if (delivery.kind === "message" && decodePeer(delivery.bytes)?.kind === "piece")
      pieces.count += 1;
    return delivery;
  };
  return pieces;
}

test("a node that cannot fit fetches nothing twice, and goes on with the room that it names", () => {
  const { cluster, late, leaveBehind, expectWhole } = filled({});
  leaveBehind();
  late.wipe();
  late.disk.files.freeBytesLimit = 300 * KIB;
  late.start();
  const pieces = countPieces(late);
  cluster.pass(10_000);
  const { count } = pieces;
  expect(count).toBe(0);
  cluster.pass(20_000);
  expect(pieces.count).toBe(count);
  expect(lackingOf(late)).toBeWithin(128 * KIB, 500 * KIB);
  expect(late.said.filter(({ event }) => event === "disk_too_small")).toHaveLength(1);
  late.disk.files.freeBytesLimit += lackingOf(late);
  expectWhole();
  expect(late.hasSaid("log_dropped")).toBe(false);
});

test("a member drops its outdated log for a copy, but only beside a majority that has the data", () => {
  const { cluster, late, other, leaveBehind, expectWhole } = filled();
  const { incarnation } = late.replica.self;
  leaveBehind();
  late.disk.files.freeBytesLimit = 200 * KIB;
  const own = compressedOf(late);
  other.kill();
  late.start();
  cluster.pass(15_000);
  expect(lackingOf(late)).toBeGreaterThan(0);
  expect(compressedOf(late)).toEqual(own);

  other.start();
  expectWhole();
  expect(late.hasSaid("log_dropped")).toBe(true);
  expect(late.replica.self.incarnation).not.toBe(incarnation);
});

/** Stops the late node with a damaged base and copy, beside files in `quarantine/` that it must keep. */
function damagedBeyondRepair(freeBytes: number) {
  const parts = filled();
  const { cluster, late, leaveBehind } = parts;
  leaveBehind();
  late.start();
  cluster.settle();
  late.broker.compact();
  cluster.pass(3000);
  const own = late.replica.self.clusterId;
  late.kill();
  const { files } = late.disk;
  for (const name of files.list().filter((one) => /\.(base|copy)$/.test(one)))
    late.disk.corruptSyncedSector(name, 100);
  const put = (name: string, bytes: Uint8Array): void => {
    files.create(name);
    files.write(name, 0, bytes);
  };
  const clusterId = "ff".repeat(16);
  for (const folder of [undefined, "repair-1", clusterId]) {
    put("old", new Uint8Array(10));
    files.quarantine("old", folder);
  }
  const foreign = "000000009999.log";
  put(foreign, encodeSegmentHeader({ sequence: 9999, salt: 1, fileBytes: 65_536, clusterId }));
  const kept = [...files.quarantined(), foreign].sort();
  files.freeBytesLimit = freeBytes;
  return { ...parts, own, kept };
}

test("a member drops only what it has set aside, to have room for the copy", () => {
  const { cluster, late, expectWhole, kept } = damagedBeyondRepair(200 * KIB);
  late.start();
  expect(late.hasSaid("data_quarantined")).toBe(true);
  cluster.until(() => late.hasSaid("quarantine_dropped"));
  expectWhole();
  cluster.until(() => !late.replica.log.isFull);
  expect(late.disk.files.quarantined().sort()).toEqual(kept);
  expect(late.hasSaid("log_dropped")).toBe(false);
});

test("a member keeps what it has set aside until it lacks its reserve", () => {
  const { cluster, late, expectWhole, own, kept } = damagedBeyondRepair(2000 * KIB);
  late.start();
  expectWhole();
  cluster.pass(15_000);
  expect(late.disk.files.quarantinedBytes(own)).toBeGreaterThan(200 * KIB);
  late.disk.files.freeBytesLimit = 20 * KIB;
  cluster.until(() => late.hasSaid("quarantine_dropped") && !late.replica.log.isFull);
  expect(late.disk.files.quarantined().sort()).toEqual(kept);
});

test("a member keeps what it has set aside until a majority without it has the data", () => {
  const { cluster, late, other, expectWhole, own } = damagedBeyondRepair(200 * KIB);
  cluster.network.block(other.id, late.id);
  late.start();
  cluster.pass(20_000);
  expect(lackingOf(late)).toBeGreaterThan(0);
  expect(late.disk.files.quarantinedBytes(own)).toBeGreaterThan(200 * KIB);
  expect(late.replica.peerRepair.shortage.quarantinedBytes).toBe(
    late.disk.files.quarantinedBytes(),
  );
  cluster.network.unblock(other.id, late.id);
  expectWhole();
  expect(late.disk.files.quarantinedBytes(own)).toBe(0);
});

test("the files of a former leader make way for those of the next", () => {
  const { cluster, late, other, leaveBehind, expectWhole } = filled();
  leaveBehind();
  late.wipe();
  late.disk.files.freeBytesLimit = 520 * KIB;
  cluster.network.throttle(late.id, 60_000);
  late.start();
  const isHalfDone = (): boolean => compressedOf(late).length >= 15;
  cluster.until(isHalfDone);
  cluster.good(cluster.leader().broker.handOver.request(other.id));
  expectWhole();
  const sources = late.said.filter(({ event }) => event === "received_files");
  expect(sources).toMatchObject([{ fields: { node: other.id } }]);
  expect(late.hasSaid("disk_too_small")).toBe(false);
});

test("a follower compresses entries while it catches up", () => {
  const { cluster, late, expectWhole } = filled({ catchUpBytes: 1 << 30 });
  late.wipe();
  cluster.leader();
  late.disk.files.freeBytesLimit = 700 * KIB;
  late.start();
  expectWhole();
  expect(late.hasSaid("files_installed")).toBe(false);
});

test("a repair waits for its room, and names it", () => {
  const { cluster, late, expectWhole } = filled();
  const name = compressedOf(late)[3] ?? "";
  late.disk.files.releaseBallast();
  late.disk.files.freeBytesLimit = 20 * KIB;
  cluster.pass(2000);
  late.disk.corruptSyncedSector(name, 4200);
  late.replica.log.scrubFiles([name.replace(".zst", "")]);
  cluster.pass(5000);
  expect(late.hasSaid("repair_failed")).toBe(false);
  expect(lackingOf(late)).toBeGreaterThan(0);
  late.disk.files.freeBytesLimit += lackingOf(late);
  cluster.until(() => late.hasSaid("segment_repaired"));
  expectWhole();
});

test("a follower that is stuck in entries returns once the leader has deleted enough", () => {
  const { cluster, late } = filled({ catchUpBytes: 1 << 30 });
  late.wipe();
  late.disk.files.freeBytesLimit = 330 * KIB;
  late.start();
  cluster.pass(15_000);
  expect(lackingOf(late)).toBeGreaterThan(0);
  const { broker } = cluster.leader();
  cluster.good(broker.deletions.deleteBefore({ topic: "kept", partition: 0, beforeOffset: 76 }));
  broker.compact();
  cluster.pass(60_000);
  cluster.settle();
  expect(late.broker.stateHash()).toEqual(broker.stateHash());
});

test.each([3, 8, 14, 20, 40])("power fails in file operation %d of dropping a log", (count) => {
  const { cluster, late, leaveBehind, expectWhole } = filled();
  leaveBehind();
  late.disk.files.freeBytesLimit = 200 * KIB;
  late.start();
  const { shortage } = late.replica.peerRepair;
  cluster.until(() => shortage.dropsLog);
  late.disk.crashAfterPrimitives(count);
  cluster.until(() => cluster.crashed.includes(late));
  late.start();
  expectWhole();
  expect(late.hasSaid("data_quarantined")).toBe(false);
});

test("a wiped node has format 7 before it uses the leader's files of level 6", () => {
  const { cluster, late, leaveBehind } = filled();
  leaveBehind();
  late.wipe();
  late.start();
  const { files } = late.disk;
  cluster.until(() => files.size("manifest") !== undefined && manifestOf(files).base !== null);
  expect(readMeta(files)?.format).toBe(7);
});
