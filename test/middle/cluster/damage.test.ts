// Changed bytes on a disk: a member of a cluster repairs them from the other nodes, and a single node refuses them,
// because it has the only copy.

import { expect, setDefaultTimeout, test } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import {
  fill,
  makeTopic,
  names,
  send,
  store,
  valuesOf,
} from "../../support/process/cluster-client.ts";
import {
  type EntryInFile,
  entriesWithRecords,
  garble,
  snapshot,
} from "../../support/process/data-directory.ts";
import { runCommand, SMALL_SEGMENTS, within } from "../../support/process/node.ts";

const TEST_MS_MAX = 300_000;
setDefaultTimeout(TEST_MS_MAX);
const TOPIC = "damage";
/** Exit status of a node that stops because its log is corrupt (`log_corrupt`). */
const CORRUPT = 3;

/** Corrupts a log entry on disk by inverting a byte in its record values. */
function damage(entry: EntryInFile | undefined): void {
  if (entry === undefined) throw new Error("There is no entry to damage");
  garble(entry.path, entry.position + entry.bytes - 100, 1);
}

/** Starts a cluster with several sealed segments, and stops a follower. */
async function withStoppedFollower(): Promise<{ cluster: Cluster; follower: ClusterNode }> {
  const cluster = await startCluster({ env: SMALL_SEGMENTS });
  try {
    await makeTopic(cluster, TOPIC);
    await fill(cluster, TOPIC, 4 << 20);
    await store(cluster, TOPIC, names("last", 5));
    await cluster.same();
    const follower = await cluster.follower();
    await follower.kill("SIGTERM");
    return { cluster, follower };
  } catch (error) {
    await cluster[Symbol.asyncDispose]();
    throw error;
  }
}

/** Waits until all nodes have the same records and can vote. */
async function whole(cluster: Cluster): Promise<void> {
  await cluster.ready(cluster.nodes);
  const leader = await cluster.leader();
  await cluster.until("everybody votes", async () =>
    (await cluster.members(leader)).every((member) => member.is_voter),
  );
  await cluster.same();
  const expected = await valuesOf(leader, TOPIC);
  for (const node of cluster.nodes) expect(await valuesOf(node, TOPIC)).toEqual(expected);
}

/** Waits until some node has logged `event`. A line can reach the test later than the replies that follow it. */
const logged = (cluster: Cluster, event: string): Promise<unknown> =>
  cluster.until(`a node says ${event}`, () =>
    cluster.nodes.some(({ lines }) => lines.some((line) => line.event === event)),
  );

test("a member repairs the damage that its backup meets, and is backed up", async () => {
  const { cluster, follower } = await withStoppedFollower();
  await using _ = cluster;
  follower.start();
  await cluster.ready();
  const entries = entriesWithRecords(follower.dataDir);
  damage(entries[0]);
  damage(entries.at(-1));
  const file = join(testDirectory(), "member.backup");

  expect(await runCommand(["backup", follower.url, file])).toMatchObject({ code: 0, err: "" });
  expect((await runCommand(["verify", file])).code).toBe(0);
  const inspected = await runCommand(["inspect", file]);
  expect(inspected.code).toBe(10);
  expect(inspected.err).toContain("it is a file, not a data directory");
  await whole(cluster);
});

test("a follower repairs a damaged sealed segment from a peer while it runs", async () => {
  const { cluster, follower } = await withStoppedFollower();
  await using _ = cluster;
  const [first] = entriesWithRecords(follower.dataDir);
  damage(first);
  follower.start();
  await cluster.ready();

  // Reads of the damaged records fail; all other reads must still work.
  const path = `/broker/consume/${TOPIC}/g/0?offset=0&limit=10`;
  await cluster.until("the damaged records are read", async () => {
    const reply = await send(follower, "GET", path);
    if (reply.status !== 200)
      expect(reply).toMatchObject({ status: 503, fields: { error: "not_ready" } });
    return reply.status === 200;
  });

  const found = await follower.line("segment_damaged");
  const repaired = await follower.line("segment_repaired");
  expect(found).toMatchObject({ component: "replica" });
  expect(repaired.entries).toBeGreaterThan(0);
  const metrics = await follower.haMetrics();
  expect(metrics.get("ayder_ha_repaired_entries_total")).toBe(repaired.entries as number);
  await whole(cluster);
  // The repaired segment file must be correct: the node finds no damage at its next start.
  await follower.kill("SIGKILL");
  const inspected = await runCommand(["inspect", follower.dataDir]);
  expect(inspected.code, inspected.output).toBe(0);
  follower.start();
  await whole(cluster);
});

test("a follower with a damaged newest segment has no vote until a peer has repaired it", async () => {
  const { cluster, follower } = await withStoppedFollower();
  await using _ = cluster;
  // Damage the fifth record from the end. The later writes prove that it was durable, so it is not a torn write.
  const entry = entriesWithRecords(follower.dataDir).at(-5);
  damage(entry);

  follower.start();

  await follower.line("log_damaged");
  await follower.line("ready");
  await whole(cluster);
  const leader = await cluster.leader();
  await logged(cluster, "member_returned_empty");
  await logged(cluster, "member_votes_again");
  expect(follower.lines.some(({ event }) => event === "data_quarantined")).toBe(false);
  expect(leader.lines.some(({ event }) => event === "fatal")).toBe(false);
  // The node must not report the repaired damage again at its next start.
  await follower.kill("SIGKILL");
  follower.start();
  await whole(cluster);
  expect(follower.newLines.some(({ event }) => event === "log_damaged")).toBe(false);
});

/** Destroys a small file and its copy. */
function garbleTwice(path: string): void {
  for (const one of [path, `${path}.copy`]) garble(one, 0, Bun.file(one).size);
}

for (const [what, name, events] of [
  ["manifest", "manifest", ["data_quarantined"]],
  ["state", "state", ["data_quarantined"]],
  ["meta.json", "meta.json", ["data_quarantined"]],
] as const) {
  test(`a follower with an unreadable ${what} moves its data away and re-syncs`, async () => {
    const { cluster, follower } = await withStoppedFollower();
    await using _ = cluster;
    garbleTwice(`${follower.dataDir}/${name}`);

    follower.start();

    for (const event of events) await follower.line(event);
    await whole(cluster);
    await logged(cluster, "member_returned_empty");
  });
}

test("if all nodes have moved their data away, they form no new cluster, and continue after the files are restored", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  await store(cluster, TOPIC, names("kept", 5));
  await cluster.same();
  await Promise.all(cluster.nodes.map((node) => node.kill("SIGTERM")));
  for (const node of cluster.nodes) {
    cpSync(node.dataDir, `${node.dataDir}-copy`, { recursive: true });
    garbleTwice(`${node.dataDir}/state`);
    node.start();
  }

  for (const node of cluster.nodes) await node.line("waiting_for_resync");
  for (const node of cluster.nodes) await node.line("peer_lost_data");
  // After a restart, the node must still wait for a re-sync and report that its peers lost data.
  await cluster.node(0).kill("SIGKILL");
  cluster.node(0).start();
  await cluster.node(0).line("waiting_for_resync");
  await cluster.node(0).line("peer_lost_data");
  for (const node of cluster.nodes) {
    expect(await send(node, "GET", "/ready")).toMatchObject({
      status: 503,
      fields: { reason: "waiting_for_peers" },
    });
    expect(node.newLines.some(({ event }) => event === "cluster_founded")).toBe(false);
  }

  for (const node of cluster.nodes.slice(0, 2)) {
    await node.kill("SIGTERM");
    node.wipe();
    cpSync(`${node.dataDir}-copy`, node.dataDir, { recursive: true });
    node.start();
  }
  await whole(cluster);
  expect(await valuesOf(cluster.node(2), TOPIC)).toEqual(names("kept", 5));
});

test("a single node with a damaged sealed segment serves all other records and keeps its data", async () => {
  await using cluster = await startCluster({ nodes: 1, env: SMALL_SEGMENTS });
  const node = cluster.node(0);
  await makeTopic(cluster, TOPIC);
  await fill(cluster, TOPIC, 3 << 20);
  await store(cluster, TOPIC, names("last", 5));
  await node.kill("SIGTERM");
  const entries = entriesWithRecords(node.dataDir);

  // The segment is sealed, so only a read finds the damage.
  damage(entries[0]);
  node.start();
  await cluster.ready();
  const refused = await send(node, "GET", `/broker/consume/${TOPIC}/g/0?offset=0`);
  expect(refused).toMatchObject({ status: 500, fields: { error: "records_damaged" } });
  await store(cluster, TOPIC, names("more", 5));
  await node.kill("SIGTERM");
  node.start();
  await cluster.ready();
  expect(node.newLines.some(({ event }) => event === "data_quarantined")).toBe(false);
});

test("a single node with damage in its newest records refuses to start and changes nothing", async () => {
  await using cluster = await startCluster({ nodes: 1 });
  const node = cluster.node(0);
  await makeTopic(cluster, TOPIC);
  await store(cluster, TOPIC, names("last", 20));
  await node.kill("SIGTERM");
  damage(entriesWithRecords(node.dataDir)[5]);
  const before = snapshot(node.dataDir);

  await refuses(node);

  expect(snapshot(node.dataDir)).toEqual(before);
});

async function refuses(node: ClusterNode): Promise<void> {
  node.start();
  expect(await within(TEST_MS_MAX, "the node refuses", node.process.exited)).toMatchObject({
    code: CORRUPT,
  });
  const fatal = node.newLines.find(({ event }) => event === "fatal");
  expect(fatal?.reason).toBe("log_corrupt");
  expect(fatal?.message).toContain("ayder inspect");
  expect(node.newLines.some(({ event }) => event === "data_quarantined")).toBe(false);
}
