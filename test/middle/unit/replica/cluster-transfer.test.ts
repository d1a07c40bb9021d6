// A re-sync with files ends on its bad days too: a damaged file at the leader, a broken transfer, a very long list of files.

import { expect, spyOn, test } from "bun:test";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { filesOf } from "../../../../src/engine/log/mod.ts";
import { FileSender } from "../../../../src/engine/replica/peer-repair/file-transfer.ts";
import {
  type ControlMessage,
  decodePeer,
  encodeControl,
} from "../../../../src/engine/replica/peers/peer-codec.ts";
import { SimCluster, type SimClusterOptions } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

const LIMITS = {
  tailBytes: 1 << 15,
  slabBytes: 1 << 15,
  segmentsKept: 0,
  mergeBytesMin: 1,
  scrubPassMs: 1e12,
};

/** A cluster whose log has an archive, a base and about 20 segments, and a stopped follower with an empty disk. */
function withWiped(options: SimClusterOptions = {}) {
  const cluster = SimCluster.ready({ limits: LIMITS, latencyMsMax: 5, ...options });
  const kept = cluster.topic("kept");
  const dead = cluster.topic("dead");
  for (let i = 0; i < 20; i += 1) {
    cluster.produce(dead, "d".repeat(8000));
    cluster.produce(kept, `small ${i}`);
  }
  cluster.good(
    cluster.leader().broker.deletions.deleteTopic(cluster.leader().broker.topic("dead")!),
  );
  const fill = (count: number): void => {
    for (let i = 0; i < count; i += 1) cluster.produce(kept, `${i} ${"x".repeat(8000)}`);
  };
  fill(140);
  for (const node of cluster.nodes) node.broker.compact();
  cluster.pass(2000);
  const leader = cluster.leader();
  const [wiped] = cluster.followers();
  wiped.wipe();
  const expectWhole = (): void => {
    cluster.settle();
    expect(wiped.texts(kept)).toEqual(cluster.leader().texts(kept));
    expect(wiped.broker.stateHash()).toEqual(cluster.leader().broker.stateHash());
    expect(wiped.replica.membership.voters).toContain(wiped.id);
  };
  return { cluster, leader, wiped, fill, expectWhole };
}

const said = (node: SimMember, event: string) =>
  node.said.filter((line) => line.event === event).map(({ fields }) => fields);

function offeredBy(node: SimMember) {
  const offer = node.replica.log.offer();
  if (offer === undefined) throw new Error("The node has files to offer");
  return filesOf(offer);
}

/** Counts the pieces of files, and notes the kinds of control messages, that a running node receives. */
function watch(node: SimMember) {
  const seen = { pieces: 0, kinds: [] as string[] };
  node.transport.tap = (delivery) => {
    const peer = delivery.kind === "message" ? decodePeer(delivery.bytes) : undefined;
    if (peer?.kind === "piece") seen.pieces += 1;
    if (peer?.kind === "control") seen.kinds.push(peer.control.kind);
    return delivery;
  };
  return seen;
}

/** Changes the control messages that a running node receives. */
function rewrite(node: SimMember, change: (message: ControlMessage) => ControlMessage): void {
  node.transport.tap = (delivery) => {
    const peer = delivery.kind === "message" ? decodePeer(delivery.bytes) : undefined;
    if (delivery.kind !== "message" || peer?.kind !== "control") return delivery;
    return { ...delivery, bytes: encodeControl(change(peer.control), peer.wallMs) };
  };
}

test.each(["archive", "log"] as const)(
  "the leader repairs a file that the follower rejects, and the follower keeps the others (%s)",
  (kind) => {
    const { cluster, leader, wiped, expectWhole } = withWiped();
    const files = offeredBy(leader);
    const name = files.findLast((file) => file.kind === kind)?.name ?? "";
    leader.disk.corruptSyncedSector(name, 4300);
    wiped.start();
    const seen = watch(wiped);
    cluster.until(() => wiped.hasSaid("files_installed"));

    expect(said(wiped, "files_failed")[0]).toMatchObject({ rejected: name });
    expect(said(leader, "segment_damaged")).toHaveLength(1);
    expect(said(leader, "segment_repaired")).toHaveLength(1);
    // Each file is one piece.
    expect(files.length).toBeGreaterThan(20);
    expect(seen.pieces).toBeLessThan(files.length + 10);
    expectWhole();
  },
);

test("verified files outlast a long loss of the connection, and an offer with more files", () => {
  const { cluster, leader, wiped, fill, expectWhole } = withWiped();
  wiped.start();
  const seen = watch(wiped);
  cluster.until(() => seen.pieces >= 16);
  cluster.isolate(wiped);
  fill(20);
  cluster.pass(40_000);
  expect(wiped.hasSaid("files_failed")).toBe(true);
  const arrived = seen.pieces;
  cluster.heal();
  cluster.until(() => wiped.hasSaid("files_installed"));

  expect(said(wiped, "receiving_files")[1]).toMatchObject({ kept: arrived });
  expect(seen.pieces).toBe(offeredBy(leader).length);
  expectWhole();
  wiped.restart();
  expectWhole();
});

test("an archive of another leader is fetched again", () => {
  const { cluster, leader, wiped, expectWhole } = withWiped();
  const { send } = leader.transport;
  const baseFile = offeredBy(leader).length - 1;
  leader.transport.send = (to, priority, parts) => {
    const peer = decodePeer(new Uint8Array(Buffer.concat(parts)));
    const isBase = peer?.kind === "piece" && peer.file === baseFile;
    return isBase || send.call(leader.transport, to, priority, parts);
  };
  wiped.start();
  const archives = () => wiped.disk.files.list().filter((name) => name.endsWith(".archive"));
  cluster.until(() => archives().length > 0);
  cluster.pass(500);
  const first = archives();
  const [other] = cluster.followers().filter((node) => node !== wiped);
  cluster.good(leader.broker.handOver.request(other?.id ?? ""));
  cluster.until(() => wiped.hasSaid("files_installed"));

  expect(archives().filter((name) => first.includes(name))).toEqual([]);
  expectWhole();
});

test("kept files are removed when the follower gets entries in their place", () => {
  const cluster = SimCluster.ready({ catchUpBytes: 1 << 16, limits: { scrubPassMs: 1e12 } });
  const topic = cluster.topic("t");
  cluster.settle();
  const [late] = cluster.followers();
  late.kill();
  for (let i = 0; i < 80; i += 1) cluster.produce(topic, "x".repeat(8000));
  cluster.settle();
  const leader = cluster.leader();
  const name = offeredBy(leader).findLast(({ kind }) => kind === "log")?.name ?? "";
  leader.disk.corruptSyncedSector(name, 4300);
  late.start();
  cluster.until(() => late.hasSaid("files_failed"));
  cluster.pass(10_000);

  expect(late.hasSaid("files_installed")).toBe(false);
  expect(late.texts(topic)).toHaveLength(80);
  const own = late.replica.log.segments.all().map(({ sequence }) => fileName(sequence, "log"));
  const others = late.disk.files.list().filter((one) => one.endsWith(".log") && !own.includes(one));
  // The spare segment.
  expect(others).toHaveLength(1);
});

test("a list of files of more than 1 MiB arrives", () => {
  const { cluster, leader, wiped, expectWhole } = withWiped({});
  const { log } = leader.replica;
  const offer = log.offer.bind(log);
  // The clean offsets of many partitions make a list as long as many segments do.
  const clean = Object.fromEntries(Array.from({ length: 150_000 }, (_, i) => [1e7 + i, 1]));
  log.offer = () => {
    const files = offer();
    return files && { ...files, clean };
  };
  wiped.start();
  const seen = watch(wiped);
  cluster.until(() => wiped.hasSaid("files_installed"));

  expect(seen.kinds).toContain("listPiece");
  expect(readManifest(wiped.disk.files).clean).toEqual(clean);
  expectWhole();
});

test("a follower whose list is outdated gets the new one instead of a piece of another file", () => {
  const { cluster, leader, wiped, expectWhole } = withWiped();
  let isOutdated = true;
  rewrite(leader, (message) =>
    message.kind === "wantPiece" && isOutdated ? { ...message, list: 1 } : message,
  );
  wiped.start();
  const seen = watch(wiped);
  cluster.until(() => seen.kinds.filter((kind) => kind === "listPiece").length > 8);
  expect(seen.pieces).toBe(0);
  isOutdated = false;
  cluster.until(() => wiped.hasSaid("files_installed"));
  expectWhole();
});

test.each([
  [false, 1],
  [true, 2],
])("files are reclaimed during a transfer (short disk: %p, %d offers)", (isShort, offers) => {
  const { cluster, leader, wiped, expectWhole } = withWiped();
  const name = offeredBy(leader)[5]?.name ?? "";
  let isPaused = true;
  rewrite(leader, (message) =>
    message.kind === "wantPiece" && isPaused ? { ...message, index: 0 } : message,
  );
  wiped.start();
  cluster.until(() => wiped.hasSaid("receiving_files"));
  cluster.good(
    leader.broker.deletions.deleteBefore({ topic: "kept", partition: 0, beforeOffset: 90 }),
  );
  leader.broker.compact();
  cluster.until(() => offeredBy(leader).every((file) => file.name !== name));
  Object.defineProperty(leader.replica.log.space, "isShort", { value: isShort });
  cluster.pass(1000);
  expect(leader.disk.files.size(name) === undefined).toBe(isShort);
  isPaused = false;
  cluster.until(() => wiped.hasSaid("files_installed"), 20_000);

  expect(said(leader, "offering_files")).toHaveLength(offers);
  expectWhole();
  expect(leader.disk.files.size(name)).toBeUndefined();
});

test("a message that the queue of a connected peer refuses is reported, once in a while", () => {
  const { cluster, leader, wiped, expectWhole } = withWiped();
  const { send } = leader.transport;
  let refused = 0;
  leader.transport.send = (to, priority, parts) => {
    const peer = decodePeer(new Uint8Array(Buffer.concat(parts)));
    const isList = peer?.kind === "control" && peer.control.kind === "listPiece";
    if (!isList || refused === 3) return send.call(leader.transport, to, priority, parts);
    refused += 1;
    return false;
  };
  wiped.start();
  cluster.until(() => wiped.hasSaid("files_installed"));

  expect(said(leader, "peer_send_refused")).toMatchObject([{ node: wiped.id, kind: "listPiece" }]);
  expectWhole();
});

test("a follower on a slow link does not ask again for pieces that are on their way", () => {
  const { cluster, leader, wiped, expectWhole } = withWiped();
  const files = offeredBy(leader);
  // The pieces that are requested together take several times `pieceAgainMs`.
  cluster.network.throttle(wiped.id, 60_000);
  wiped.start();
  const seen = watch(wiped);
  cluster.until(() => wiped.hasSaid("files_installed"), 300_000);

  expect(seen.pieces).toBe(files.length);
  expectWhole();
});

test("the leader keeps a transfer whose last pieces take longer than it waits for a request", () => {
  const { cluster, leader, wiped, expectWhole } = withWiped({
    nodeTuning: { replica: { filesGiveUpMs: 4000 } },
  });
  cluster.network.throttle(wiped.id, 60_000);
  wiped.start();
  cluster.until(() => wiped.hasSaid("receiving_files"));
  const isGivenUp = () => leader.replica.raft.progress.get(wiped.id).state !== "snapshot";
  cluster.until(() => wiped.hasSaid("received_files") || isGivenUp(), 900_000);

  expect(wiped.hasSaid("received_files")).toBe(true);
  cluster.network.throttle(wiped.id, Number.POSITIVE_INFINITY);
  expectWhole();
});

test("the leader does not offer a rejected file again before it has repaired it", () => {
  const { cluster, leader, wiped, expectWhole } = withWiped();
  const name = offeredBy(leader).find(({ kind }) => kind === "archive")?.name ?? "";
  leader.disk.corruptSyncedSector(name, 4300);
  const other = cluster.nodes.find((node) => node !== leader && node !== wiped) as SimMember;
  // The only node with a good copy does not hear the requests for it.
  rewrite(other, (message) =>
    message.kind === "wantRecords" ? { kind: "lacksEntries", index: 0 } : message,
  );
  wiped.start();
  cluster.pass(20_000);
  expect(said(wiped, "files_failed")).toHaveLength(1);

  rewrite(other, (message) => message);
  cluster.until(() => wiped.hasSaid("files_installed"));
  expectWhole();
});

test("a follower on a slow link is not sent the same entries at every heartbeat", () => {
  const cluster = SimCluster.ready({ latencyMsMax: 5 });
  const topic = cluster.topic("t");
  const [slow] = cluster.followers();
  slow.kill();
  for (let i = 0; i < 30; i += 1) cluster.produce(topic, "x".repeat(8000));
  cluster.network.throttle(slow.id, 60_000);
  slow.start();
  let bytes = 0;
  slow.transport.tap = (delivery) => {
    if (delivery.kind === "message") bytes += delivery.bytes.length;
    return delivery;
  };
  cluster.until(() => slow.texts(topic).length === 30, 300_000);
  cluster.pass(60_000);

  expect(bytes).toBeLessThan(2.5 * 30 * 8000);
});

test("a follower gets as entries what was written during its copy, however much that is", () => {
  const { cluster, leader, wiped, fill, expectWhole } = withWiped({ catchUpBytes: 1 << 16 });
  cluster.network.throttle(wiped.id, 200_000);
  wiped.start();
  cluster.until(() => wiped.hasSaid("receiving_files"));
  fill(200);
  expect(wiped.hasSaid("files_installed")).toBe(false);
  const { appliedIndex } = leader.replica;
  cluster.until(() => wiped.hasReplica && wiped.replica.appliedIndex >= appliedIndex, 300_000);

  expect(said(wiped, "files_installed")).toHaveLength(1);
  expectWhole();
});

/** A cluster with a stopped follower that lacks so much that it is offered files. */
function withLate(meanwhile: (cluster: SimCluster) => void = () => undefined) {
  const cluster = SimCluster.ready({ catchUpBytes: 1, limits: LIMITS });
  const topic = cluster.topic("t");
  cluster.settle();
  const [late] = cluster.followers();
  late.kill();
  meanwhile(cluster);
  for (let i = 0; i < 30; i += 1) cluster.produce(topic, "x".repeat(8000));
  cluster.settle();
  return { cluster, leader: cluster.leader(), late, topic };
}

test("a follower declines files that end before the entries which it has acknowledged meanwhile", () => {
  const { cluster, leader, late } = withLate();
  late.start();
  const delay = spyOn(late.replica.peerRepair, "newerFiles").mockReturnValue(undefined);
  cluster.until(() => late.hasSaid("received_files"));
  // The leader gives the transfer up, and sends entries.
  leader.replica.peerRepair.handle(late.id, { kind: "filesEnded", index: 0, isInstalled: false });
  cluster.settle();
  delay.mockRestore();
  cluster.pass(200);

  expect(late.hasSaid("files_declined")).toBe(true);
  expect(late.hasSaid("files_installed")).toBe(false);
});

test("a follower uses a membership that it gets only in files", () => {
  const { cluster, late } = withLate((cluster) => {
    const added = { nodeId: "n4", address: "n4:7000", httpUrl: "http://n4" };
    cluster.good(cluster.leader().broker.members.add(added));
  });
  late.start();
  cluster.until(() => late.hasSaid("files_installed") && late.hasReplica);

  expect(late.replica.membership.learners).toEqual(["n4"]);
});

/** A leader that has offered files to a follower, which does not ask for them. */
function withUnanswered() {
  const { cluster, leader, late, topic } = withLate();
  const { log, raft } = leader.replica;
  let isDeaf = true;
  rewrite(leader, (message) =>
    message.kind === "wantFiles" && isDeaf ? { ...message, index: 0 } : message,
  );
  late.start();
  cluster.until(() => leader.hasSaid("offering_files"));
  const progress = raft.progress.get(late.id);
  if (progress === undefined) throw new Error("The leader replicates to the follower");
  const index = progress.pendingSnapshot;
  const reclaim = (): void => {
    for (let i = 0; i < 30; i += 1) cluster.produce(topic, "x".repeat(8000));
    cluster.good(
      leader.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 59 }),
    );
    leader.broker.compact();
    cluster.pass(4000);
  };
  const answer = (): void => {
    isDeaf = false;
    cluster.until(() => late.hasSaid("files_installed"), 20_000);
  };
  return { log, progress, index, reclaim, answer };
}

test("the entries after offered files are held, even if a late rejection lowers the follower's next index", () => {
  const { log, progress, index } = withUnanswered();
  progress.nextIndex = 1;

  const holds = [...log.holds.all()].filter(({ holder }) => holder === "transfer");
  expect(holds).toMatchObject([{ index: index + 1 }]);
});

test("the entry that a follower is sent next is held, even if it has reported a later one", () => {
  const cluster = SimCluster.ready();
  cluster.produce(cluster.topic("t"), "a");
  cluster.pass(3000);
  const { log, raft } = cluster.leader().replica;
  raft.progress.get(cluster.followers()[0].id).nextIndex = 2;

  expect([log.holds.releasedIndex(), log.holds.lackedIndex()]).toEqual([1, 2]);
});

test("an unanswered offer whose index is compacted is replaced by a new one", () => {
  const { log, index, reclaim, answer } = withUnanswered();
  // No entries are held on a short disk.
  Object.defineProperty(log.space, "isShort", { value: true });
  reclaim();

  expect(log.firstIndex).toBeGreaterThan(index + 1);
  answer();
});

/** A sender of a leader's files, whose clock and commit index the test sets. */
function withSender() {
  const { cluster, leader } = withLate();
  const { log, tuning } = leader.replica.consensus;
  const index = log.offer()?.index ?? 0;
  const given = { nowMs: 0, committedIndex: index };
  const sender = new FileSender({
    tuning,
    log,
    disk: leader.replica.disk,
    logger: leader.logger,
    nowMs: () => given.nowMs,
    committedIndex: () => given.committedIndex,
    sendControl: () => undefined,
    sendList: () => undefined,
    sendFragment: () => true,
  });
  const offer = (entryBytes = Number.POSITIVE_INFINITY) => sender.offer("late", 1, entryBytes);
  return { cluster, sender, tuning, index, given, offer, log };
}

test("files are offered only when their last entry is committed", () => {
  const { index, given, offer } = withSender();
  given.committedIndex = index - 1;
  expect(offer()).toBeUndefined();
  given.committedIndex = index;
  expect(offer()?.index).toBe(index);
});

test("a repeated offer up to the same index keeps its list of files", () => {
  const { offer } = withSender();
  const first = offer();

  expect(first).toBeDefined();
  expect(offer()).toBe(first);
});

test("a transfer under way is replaced by a newer snapshot only if the entries after it are gone", () => {
  const { offer, given, index, log } = withSender();
  const first = offer(1e9);
  using _ = spyOn(log, "offer").mockReturnValue({ ...first, index: index + 5 });
  given.committedIndex = index + 5;

  expect([offer(1e9)?.index, offer()?.index]).toEqual([index, index + 5]);
});

test("after a failed transfer, files are soon offered again only if the follower's entries are gone", () => {
  const { sender, tuning, index, given, offer } = withSender();
  sender.end("late", true);
  given.nowMs = tuning.offerAgainMs;

  expect(offer(2 ** 30)).toBeUndefined();
  expect(offer()?.index).toBe(index);
});

test.each(["log", "base"])(
  "no offer follows a rejected %s file before its verification",
  (kind) => {
    const { cluster, sender, tuning, index, given, offer } = withSender();
    const rejected = filesOf(offer()).find((file) => file.kind === kind).name;
    sender.ended("late", { kind: "filesEnded", index, isInstalled: false, rejected });
    given.nowMs = tuning.offerAgainMs;

    expect(offer()).toBeUndefined();
    cluster.settle();
    expect(offer()?.index).toBe(index);
  },
);
