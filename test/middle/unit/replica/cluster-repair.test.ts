// How a node repairs damaged data from its peers. It verifies the received entries with the chain of checksums, and never
// serves damaged data.

import { expect, test } from "bun:test";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import {
  MANIFEST_FILE,
  META_FILE,
  STATE_FILE,
} from "../../../../src/engine/log/format/metadata.ts";
import { CHAIN_START } from "../../../../src/engine/log/format/segment.ts";
import type { DiskJob } from "../../../../src/engine/log/jobs.ts";
import { freshSegment } from "../../../../src/engine/log/live-segment.ts";
import type { FileSetHost } from "../../../../src/engine/log/peer-repair/incoming-files.ts";
import { SegmentRepair } from "../../../../src/engine/log/peer-repair/segment-repair.ts";
import { encodeEntriesHead } from "../../../../src/engine/replica/peers/peer-codec.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

const RECORDS = 40;

/** Small log buffers, so that reads go to the disk, where they find the damage. */
const LITTLE_MEMORY = { tailBytes: 1 << 15, slabBytes: 1 << 15 };

/** Creates a cluster with several sealed and indexed segments. */
function filled(
  scrubPassMs = 1e12,
  seed = 1,
): { readonly cluster: SimCluster; readonly topic: number } {
  const cluster = SimCluster.ready({ limits: { ...LITTLE_MEMORY, scrubPassMs } }, seed);
  const topic = cluster.topic("t");
  for (let i = 0; i < RECORDS; i += 1) cluster.produce(topic, `${i} ${"x".repeat(8000)}`);
  cluster.settle();
  return { cluster, topic };
}

/** The name of a sealed and indexed segment of a node; 0 is the first one. */
function segmentOf(node: SimMember, i = 0): string {
  const segment = node.replica.log.segments.all()[i];
  if (segment?.isDerived !== true) throw new Error(`Segment ${i} is not derived`);
  return fileName(segment.sequence, "log");
}

const isRepaired = (node: SimMember): boolean => node.hasSaid("segment_repaired");

/** Whether the node serves all records. Fails if it serves wrong values. */
function isServed(node: SimMember, topic: number): boolean {
  try {
    const texts = node.texts(topic);
    expect(texts.map((text) => text.split(" ")[0])).toEqual(
      Array.from({ length: RECORDS }, (_, i) => `${i}`),
    );
    return true;
  } catch (error) {
    if (!(error instanceof Error) || !error.message.startsWith("Cannot read")) throw error;
    return false;
  }
}

/** Two ways to lose a sector: reads return wrong bytes, or fail. */
const LOSSES = ["corruptSyncedSector", "breakSyncedSector"] as const;

test.each(LOSSES.flatMap((loss) => [["follower", loss] as const, ["leader", loss] as const]))(
  "a lost sector in a sealed segment of the %s is never served, and is repaired from a peer (%s)",
  (who, loss) => {
    const { cluster, topic } = filled();
    const node = who === "leader" ? cluster.leader() : cluster.followers()[0];
    const name = segmentOf(node, 1);
    node.disk[loss](name, 20_000);

    expect(isServed(node, topic)).toBe(false);
    expect(node.probe.cluster().damagedSegments).toBe(1);
    // Despite the damage, the node still serves other records and accepts writes.
    cluster.produce(cluster.topic("other"), "y");
    cluster.until(() => isRepaired(node));

    expect(isServed(node, topic)).toBe(true);
    expect(node.probe.cluster().damagedSegments).toBe(0);
    expect(node.probe.cluster().damagedEntriesRepaired).toBeGreaterThan(3);
    cluster.settle();
    expect(node.disk.files.list()).not.toContain(name);
    expect(node.entries()).toEqual(cluster.leader().entries());

    node.powerLoss();
    node.start();
    cluster.settle();
    expect(isServed(node, topic)).toBe(true);
    expect(node.hasSaid("log_damaged")).toBe(false);
  },
);

test.each(LOSSES)("the scrub finds damage that no read has found (%s)", (loss) => {
  const { cluster, topic } = filled(5000);
  const [node] = cluster.followers();
  node.disk[loss](segmentOf(node), 20_000);
  cluster.until(() => isRepaired(node), 30_000);

  expect(isServed(node, topic)).toBe(true);
});

test("damage in a segment without entries does not delay other repairs", () => {
  const limits = {
    ...LITTLE_MEMORY,
    startSegmentBytes: 4200,
    scrubPassMs: 3000,
  };
  const cluster = SimCluster.ready({ limits, catchUpBytes: 1 }, 1);
  const topic = cluster.topic("t");
  const fill = (to: number, count: number): void => {
    for (let i = 0; i < count; i += 1) cluster.produce(to, `${i} ${"x".repeat(8000)}`);
    cluster.settle();
  };
  fill(topic, RECORDS);
  const [node] = cluster.followers();
  node.wipe();
  node.start();
  cluster.until(() => node.hasSaid("files_installed"));
  cluster.until(() => node.hasReplica);
  // While cut off and idle, the node appends a write header without entries to its tiny segment. The next entries then do not fit there.
  cluster.isolate(node);
  cluster.pass(300);
  const { active } = node.replica.log.segments;
  expect(active.position).toBeGreaterThan(4096);
  node.disk.corruptSyncedSector(fileName(active.sequence, "log"), 4096);
  cluster.heal();
  fill(cluster.topic("other"), 20);
  expect(active.chain.index).toBeLessThan(active.firstIndex);
  cluster.until(() => node.hasSaid("segment_damaged"), 30_000);
  node.disk.corruptSyncedSector(segmentOf(node, 1), 20_000);
  cluster.until(
    () => node.said.filter(({ event }) => event === "segment_repaired").length === 2,
    60_000,
  );

  expect(node.probe.cluster().damagedSegments).toBe(0);
  expect(isServed(node, topic)).toBe(true);
});

test.each(LOSSES)(
  "damage that a leader finds while a follower needs the entries delays nobody for long (%s)",
  (loss) => {
    const { cluster, topic } = filled();
    const [late] = cluster.followers();
    const leader = cluster.leader();
    late.wipe();
    leader.disk[loss](segmentOf(leader, 2), 20_000);
    late.start();
    cluster.settle();

    expect(isRepaired(leader)).toBe(true);
    expect(isServed(late, topic)).toBe(true);
  },
);

test.each(LOSSES)(
  "damage in the active segment is repaired as soon as writes go to the next segment (%s)",
  (loss) => {
    const { cluster, topic } = filled();
    const [node] = cluster.followers();
    const { active } = node.replica.log.segments;
    const [first = 0] = [active.firstIndex];
    expect(active.chain.index).toBeGreaterThan(first);
    node.disk[loss](fileName(active.sequence, "log"), 5000);

    expect(isServed(node, topic)).toBe(false);
    cluster.until(() => isRepaired(node));

    expect(isServed(node, topic)).toBe(true);
    cluster.settle();
    expect(node.entries()).toEqual(cluster.leader().entries());
  },
);

test("valid entries that differ from the node's own are not accepted for a repair", () => {
  const { cluster, topic } = filled();
  const [node, peer] = cluster.followers();
  const leader = cluster.leader();
  // The first entries of another cluster: each is valid, with a valid chain of checksums, but they belong to another log.
  const other = filled(1e12, 7);
  const segment = node.replica.log.segments.all()[0];
  const foreign = other.cluster.leader().entries(1, segment?.chain.index ?? 0);
  expect(foreign).not.toEqual(leader.entries(1, segment?.chain.index ?? 0));
  let lies = 0;
  node.transport.tap = (delivery) => {
    const isAnswer =
      delivery.kind === "message" && delivery.from.nodeId === leader.id && delivery.bytes[0] === 4;
    if (!isAnswer) return delivery;
    lies += 1;
    return { ...delivery, bytes: new Uint8Array([...encodeEntriesHead(0), ...foreign]) };
  };
  node.disk.corruptSyncedSector(segmentOf(node), 20_000);
  expect(isServed(node, topic)).toBe(false);
  cluster.until(() => isRepaired(node), 60_000);

  expect(lies).toBeGreaterThan(0);
  expect(isServed(node, topic)).toBe(true);
  expect(node.entries()).toEqual(peer.entries());
});

test("entries for a repair that are damaged on the network are requested again", () => {
  const { cluster, topic } = filled();
  const [node] = cluster.followers();
  let damaged = 0;
  node.transport.tap = (delivery) => {
    if (delivery.kind !== "message" || delivery.bytes[0] !== 4 || damaged >= 3) return delivery;
    damaged += 1;
    const bytes = delivery.bytes.slice();
    bytes[5000] = (bytes[5000] ?? 0) ^ 1;
    return { ...delivery, bytes };
  };
  node.disk.corruptSyncedSector(segmentOf(node), 20_000);
  expect(isServed(node, topic)).toBe(false);
  cluster.until(() => isRepaired(node), 60_000);

  expect(damaged).toBe(3);
  expect(isServed(node, topic)).toBe(true);
});

test("a repair waits while the disk is full, and continues together with other work when there is free space", () => {
  const { cluster, topic } = filled();
  const old = cluster.leader();
  cluster.isolate(old);
  old.send(topic, "lost");
  cluster.until(() => old.replica.log.syncedIndex > old.replica.raft.commitIndex);
  const name = segmentOf(old);
  const { freeBytesLimit } = old.disk.files;
  old.disk.files.freeBytesLimit = 0;
  old.disk.corruptSyncedSector(name, 20_000);
  expect(isServed(old, topic)).toBe(false);
  cluster.pass(20_000);
  const said = old.said.length;
  // The manifest must record both the segment's repair and the truncation of uncommitted entries, but the disk is full.
  cluster.heal();
  cluster.pass(10_000);

  expect(old.said.length - said).toBeLessThan(20);
  expect(isRepaired(old)).toBe(false);

  old.disk.files.freeBytesLimit = freeBytesLimit;
  cluster.until(() => isRepaired(old));
  cluster.settle();

  expect(isServed(old, topic)).toBe(true);
  expect(old.entries()).toEqual(cluster.leader().entries());
});

test("a failed repair leaves no files behind, and is not retried immediately", () => {
  const { cluster, topic } = filled();
  const [node] = cluster.followers();
  cluster.settle();
  const files = node.disk.files.list();
  node.disk.corruptSyncedSector(segmentOf(node), 20_000);
  // Leave enough free disk space for the manifest, but not for a segment.
  node.disk.files.freeBytesLimit = 1 << 15;
  // As under a quota, the node cannot see that in advance.
  node.disk.files.freeBytes = () => 2 ** 26;
  expect(isServed(node, topic)).toBe(false);
  cluster.pass(60_000);
  const failed = node.said.filter(({ event }) => event === "repair_failed").length;

  expect(failed).toBeWithin(2, 25);
  expect(node.disk.files.list().filter((name) => !files.includes(name)).length).toBeLessThan(2);

  node.disk.files.freeBytesLimit = 2 ** 26;
  cluster.until(() => isRepaired(node));
  expect(isServed(node, topic)).toBe(true);
});

test("a node whose newest entries are damaged returns as a new incarnation, is re-synced, and votes again", () => {
  const { cluster, topic } = filled();
  const [node] = cluster.followers();
  const { incarnation } = node.replica.self;
  const { sequence } = node.replica.log.segments.active;
  node.kill();
  node.disk.corruptSyncedSector(fileName(sequence, "log"), 5000);
  node.start();

  expect(node.hasSaid("log_damaged")).toBe(true);
  expect(node.replica.self.incarnation).not.toBe(incarnation);
  expect(node.replica.raft.isFenced).toBe(true);

  let wasLearner = false;
  cluster.until(() => {
    wasLearner ||= cluster.leader().replica.membership.learners.includes(node.id);
    return node.hasReplica && wasLearner && !node.replica.membership.learners.includes(node.id);
  });
  cluster.settle();

  expect(node.replica.membership.voters).toEqual(["n1", "n2", "n3"]);
  expect(node.replica.raft.isFenced).toBe(false);
  expect(isServed(node, topic)).toBe(true);
  expect(node.entries()).toEqual(cluster.leader().entries());
});

/** For each kind of essential metadata: the files and byte positions to damage so that the node cannot read it. */
const USELESS: Readonly<Record<string, readonly (readonly [string, number])[]>> = {
  manifest: [[MANIFEST_FILE, 0]],
  state: [
    [STATE_FILE, 100],
    [STATE_FILE, 4200],
  ],
  "meta.json": [[META_FILE, 10]],
  "first segment": [[fileName(1, "log"), 10]],
};

test.each(Object.keys(USELESS))(
  "a node with an unreadable %s moves all its data away, unchanged, and is re-synced",
  (what) => {
    const { cluster, topic } = filled();
    const [node] = cluster.followers();
    node.kill();
    const before = node.disk.files.list();
    for (const [name, position] of USELESS[what] ?? [])
      for (const one of [name, `${name}.copy`])
        if (before.includes(one)) node.disk.corruptSyncedSector(one, position);
    node.start();

    expect(node.hasSaid("data_quarantined")).toBe(true);
    const folder = what === "meta.json" ? "" : `${cluster.leader().replica.self.clusterId}/`;
    expect(node.disk.files.quarantined().sort()).toEqual(
      before.sort().map((name) => folder + name),
    );

    cluster.settle();

    expect(node.replica.membership.voters).toEqual(["n1", "n2", "n3"]);
    expect(isServed(node, topic)).toBe(true);
    expect(node.broker.stateHash()).toEqual(cluster.leader().broker.stateHash());
  },
);

test("the replacement of a segment without entries is as long as its first page, which a start requires", () => {
  const header = { sequence: 1, salt: 1, fileBytes: 1 << 16, clusterId: "c".repeat(32) };
  const jobs: DiskJob[] = [];
  const host = {
    allocate: () => [2],
    noteIncoming: (_: unknown, then: () => void) => then(),
    run: (job: DiskJob) => jobs.push(job),
  } as unknown as FileSetHost;
  const repair = new SegmentRepair(freshSegment(header, CHAIN_START), host, header.clusterId, 2);
  repair.begin(() => undefined);

  expect(repair.isComplete).toBe(true);
  expect(jobs.map((job) => job.kind === "write_piece" && job.bytes.length)).toEqual([
    repair.fresh.position,
  ]);
});

test("a read that waits for a damaged segment during its repair continues in the new file", () => {
  const { cluster, topic } = filled();
  const [node] = cluster.followers();
  node.disk.corruptSyncedSector(segmentOf(node), 20_000);
  const gate = Promise.withResolvers<void>();
  const read = node.disk.read.bind(node.disk);
  node.disk.read = (...args) => {
    node.disk.read = read;
    return read(...args).finally(() => gate.promise);
  };
  const reading = node.broker.records.read({
    topicId: topic,
    partition: 0,
    offset: 0,
    maxRecords: 5,
    maxBytes: 1 << 20,
  });
  expect(isServed(node, topic)).toBe(false);
  cluster.until(() => isRepaired(node));
  gate.resolve();

  expect(cluster.wait(reading).slices).toHaveLength(5);
});

test("a repair ends although every peer takes 4 s for an answer", () => {
  const { cluster, topic } = filled();
  const [node, other] = cluster.followers();
  const answers = [];
  for (const { replica } of [cluster.leader(), other]) {
    const { repairs } = replica.peerRepair;
    const serve = repairs.serve.bind(repairs);
    repairs.serve = (...asked) => answers.push([cluster.nowMs + 4000, () => serve(...asked)]);
  }
  node.disk.corruptSyncedSector(segmentOf(node, 1), 20_000);
  expect(isServed(node, topic)).toBe(false);

  cluster.until(() => {
    while (answers[0]?.[0] <= cluster.nowMs) answers.shift()[1]();
    return isRepaired(node);
  }, 60_000);

  expect(isServed(node, topic)).toBe(true);
});
