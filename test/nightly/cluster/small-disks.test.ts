// A recovery needs no more room than operation: disks that are 70% full of compressed files, whose plain log would not fit.

import { expect, setDefaultTimeout, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Problem } from "../../../src/base/model/vitals.ts";
import { canMount, type Mount, mount } from "../../support/disk/mount.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { run } from "../../support/process/backup.ts";
import { type Cluster, type ClusterNode, makeCluster } from "../../support/process/cluster.ts";
import { makeTopic, send, store } from "../../support/process/cluster-client.ts";
import { SMALL_SEGMENTS } from "../../support/process/node.ts";
import { readAll } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

setDefaultTimeout(300_000);
const MIB = 1 << 20;
const DISK_MIB = 44;
const ENV = { ...SMALL_SEGMENTS, RF_COMPRESS_AFTER_MS: "0", RF_HA_ABSENCE_MS: "1000" };
const OLD = RELEASES.at(-1);
const TOPIC = "orders";
/** Half a segment, which shrinks by half. */
const BATCH = Array.from({ length: 50 }, () =>
  randomBytes(4500).toString("base64").padEnd(10_000, "x"),
).join("\n");

const filesOf = ({ dataDir }: { readonly dataDir: string }, end: string): string[] =>
  readdirSync(dataDir).filter((name) => name.endsWith(end));
const said = (node: ClusterNode, event: string): number =>
  node.newLines.filter((line) => line.event === event).length;

async function metric(node: ClusterNode, name: string): Promise<number> {
  const text = await (await node.ask("/metrics")).text();
  return Number(new RegExp(`^ayder_${name} (.*)$`, "m").exec(text)?.[1]);
}

async function produce(cluster: Cluster, batches: number): Promise<void> {
  const path = `/broker/topics/${TOPIC}/produce-ndjson?partition=0`;
  for (let i = 0; i < batches; i++)
    await cluster.until(
      "a batch is stored",
      async () => (await send(await cluster.leader(), "POST", path, BATCH)).status === 200,
    );
}

/** Starts three nodes and fills their disks. The first one leads, and runs `program`. */
async function filled(stack: AsyncDisposableStack, program?: readonly string[]): Promise<Cluster> {
  const cluster = await makeCluster({
    env: ENV,
    priorities: [100, 90, 80],
    dataDirOf: () => join(stack.use(mount("tmpfs", DISK_MIB) as Mount).path, "data"),
  });
  stack.use(cluster);
  cluster.node(0).program = program;
  for (const node of cluster.nodes) node.start();
  await cluster.leader([cluster.node(0)]);
  await makeTopic(cluster, TOPIC);
  for (;;) {
    const { bavail, blocks } = statfsSync(cluster.node(0).dataDir);
    const missingMib = (bavail / blocks - 0.3) * DISK_MIB;
    if (missingMib <= 0) return cluster;
    await produce(cluster, Math.ceil(2 + 1.5 * missingMib));
    await cluster.until("the files are compressed", () =>
      cluster.nodes.every((node) => filesOf(node, ".log").length <= 2),
    );
  }
}

/** Makes the running nodes reclaim entries that are newer than all so far, so that only files can bring a member back. */
async function reclaimNewest(cluster: Cluster): Promise<void> {
  const leader = await cluster.leader();
  const lastIndex = (await leader.lastIndex()) ?? 0;
  await makeTopic(cluster, "dead");
  await store(
    cluster,
    "dead",
    Array.from({ length: 14 }, (_, i) => `${i}`.padEnd(250_000, "d")),
  );
  await send(await cluster.leader(), "DELETE", "/broker/topics/dead");
  await reclaimPast(cluster, lastIndex);
}

async function reclaimPast(cluster: Cluster, lastIndex: number): Promise<void> {
  for (const node of cluster.running)
    await cluster.until(`${node.id} has reclaimed`, async () => {
      await send(node, "POST", "/admin/compact");
      return (await metric(node, "log_compacted_index")) > lastIndex;
    });
}

/** Writes until a node that has lost its log votes again, and compares it with the others. */
async function expectReturn(cluster: Cluster, node: ClusterNode): Promise<void> {
  await cluster.until(`${node.id} votes again`, async () => {
    await store(cluster, TOPIC, [crypto.randomUUID()]);
    if (!(await node.isReady())) return false;
    const members = await cluster.members(await cluster.leader());
    return members.every(({ is_voter }) => is_voter);
  });
  await cluster.same();
  expect(said(node, "files_failed")).toBe(0);
}

async function replace(cluster: Cluster, node: ClusterNode): Promise<void> {
  await node.kill();
  node.wipe();
  node.start();
  await expectReturn(cluster, node);
}

/** Gives a node an empty disk of which half is taken, until the leader shows what it lacks. */
async function replaceByHalf(cluster: Cluster, node: ClusterNode): Promise<void> {
  await node.kill();
  node.wipe();
  const foreign = join(node.dataDir, "../foreign");
  writeFileSync(foreign, new Uint8Array((DISK_MIB / 2) * MIB));
  node.start();
  const { message } = await cluster.until("the leader shows the problem", async () => {
    const reply = await (await cluster.leader()).ask("/admin/problems");
    const { problems } = (await reply.json()) as { readonly problems: readonly Problem[] };
    return problems.find((one) => one.code === "disk_too_small" && one.node === node.id);
  });
  // The files take 31 MiB, and the reserve 9.
  expect(Number(/lacks (\d+) MiB/.exec(message)?.[1])).toBeWithin(15, 23);
  expect((await metric(node, "disk_lacking_bytes")) / MIB).toBeWithin(14, 23);
  rmSync(foreign);
  await expectReturn(cluster, node);
  expect(await metric(node, "disk_lacking_bytes")).toBe(0);
}

async function expectSameRecords(one: ClusterNode, other: ClusterNode): Promise<void> {
  const hashesOf = async ({ url }: ClusterNode) =>
    (await readAll(url, TOPIC, 0)).map(({ value }) => Bun.hash(value));
  const hashes = await hashesOf(one);
  expect(hashes.length * 10_000).toBeGreaterThan(DISK_MIB * MIB);
  expect(await hashesOf(other)).toEqual(hashes);
}

test.if(canMount("tmpfs"))("a member and a backup fit a disk of the same size", async () => {
  await using stack = new AsyncDisposableStack();
  const cluster = await filled(stack);
  const node = cluster.node(2);
  await replace(cluster, node);
  expect([said(node, "files_installed"), said(node, "disk_too_small")]).toEqual([0, 0]);
  await replaceByHalf(cluster, node);

  await node.kill();
  await reclaimNewest(cluster);
  node.start();
  await expectReturn(cluster, node);
  expect([said(node, "log_dropped"), said(node, "files_installed")]).toEqual([1, 1]);

  await replace(cluster, node);
  expect([said(node, "files_installed"), said(node, "disk_too_small")]).toEqual([1, 0]);
  await expectSameRecords(cluster.node(0), node);

  const { path, clean } = temporaryDirectory();
  stack.defer(clean);
  const backup = join(path, "backup");
  const { hash } = await cluster.same();
  expect((await run("backup", node.url, backup)).code).toBe(0);
  const target = stack.use(mount("tmpfs", DISK_MIB) as Mount);
  const restored = await run("restore", backup, target.path, "--json");
  expect(restored).toMatchObject({ code: 0, json: { state_hash: hash } });
});

test.if(canMount("tmpfs") && OLD?.isBuilt === true)(
  "the previous release and this one re-sync each other",
  async () => {
    await using stack = new AsyncDisposableStack();
    const cluster = await filled(stack, OLD?.program);
    const [old, node] = [cluster.node(0), cluster.node(2)];
    const oldest = { topic: TOPIC, partition: 0, before_offset: 250 };
    await send(await cluster.leader([old]), "POST", "/broker/delete-before", oldest);
    await reclaimPast(cluster, 0);
    await replaceByHalf(cluster, node);
    expect(await node.line("received_files")).toMatchObject({ node: old.id });

    await replace(cluster, old);
    expect([said(old, "files_installed"), said(old, "peer_message_malformed")]).toEqual([1, 0]);
    await expectSameRecords(old, node);
  },
);
