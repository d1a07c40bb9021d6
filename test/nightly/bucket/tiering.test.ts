// History in a real bucket, on the binary: ten times the local budget is written while leaders die and the bucket stops.

import { expect, test } from "bun:test";
import { readdirSync, statSync } from "node:fs";
import { listAll } from "../../../src/engine/bucket/port.ts";
import { isLongRun } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { makeTopic, send } from "../../support/process/cluster-client.ts";
import { hasMinio, type Minio, startMinio } from "../../support/process/minio.ts";
import { runCommand, SMALL_SEGMENTS, waitUntil } from "../../support/process/node.ts";
import { headersOf, produceBatch, readAll } from "../../support/process/node-client.ts";

const LOCAL_BYTES = (isLongRun ? 12 : 6) << 20;
/** The budget leaves out preallocated segments, indexes and saved state. */
const SPARE_BYTES = 5 << 20;
const PARTITIONS = 4;
const RECORD_BYTES = 4096;
const BATCH_RECORDS = 32;
const BATCHES = (10 * LOCAL_BYTES) / (BATCH_RECORDS * RECORD_BYTES);
const RECORDS = (BATCHES * BATCH_RECORDS) / PARTITIONS;
const TEST_MS = 600_000;

const valueAt = (partition: number, offset: number): string =>
  Bun.SHA256.hash(`${partition} ${offset}`, "hex").repeat(RECORD_BYTES / 64);

const diskBytes = ({ dataDir }: ClusterNode): number =>
  readdirSync(dataDir)
    .filter((name) => /^\d/.test(name))
    .map((name) => statSync(`${dataDir}/${name}`, { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, bytes) => sum + bytes, 0);

const packsIn = async ({ bucket }: Minio): Promise<string[]> =>
  (await Array.fromAsync(listAll(bucket, ""), ({ key }) => key)).filter((key) =>
    key.includes("/pack/"),
  );

/** Writes a share of all batches, each exactly once. */
async function writeShare(cluster: Cluster, share: number, shares: number): Promise<void> {
  const batches = BATCHES / PARTITIONS / shares;
  const writePartition = async (partition: number): Promise<void> => {
    let leader: ClusterNode | undefined;
    for (let batch = share * batches; batch < (share + 1) * batches; batch++) {
      const first = batch * BATCH_RECORDS;
      const values = Array.from({ length: BATCH_RECORDS }, (_, i) => valueAt(partition, first + i));
      const target = { topic: "history", partition, idempotencyKey: `${partition}-${batch}` };
      const offset = await cluster.until(`batch ${batch} is stored`, async () => {
        leader ??= await cluster.leaderNow();
        const reply =
          leader && (await produceBatch(leader.url, target, values).catch(() => undefined));
        if (reply?.status === 200) return reply.offset;
        leader = undefined;
        return undefined;
      });
      expect(offset).toBe(first);
    }
  };
  await Promise.all(
    Array.from({ length: PARTITIONS }, (_, partition) => writePartition(partition)),
  );
}

async function expectHistory({ url }: ClusterNode): Promise<void> {
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const records = await readAll(url, "history", partition);
    expect(records.length).toBe(RECORDS);
    const wrong = records.findIndex(
      ({ offset, value }, i) => offset !== i || value !== valueAt(partition, i),
    );
    expect(wrong).toBe(-1);
  }
}

async function expectNearBudget(nodes: readonly ClusterNode[]): Promise<void> {
  const isNear = (node: ClusterNode): boolean => diskBytes(node) <= LOCAL_BYTES + SPARE_BYTES;
  try {
    await waitUntil("the disks are near their budget", () => nodes.every(isNear), 120_000);
  } catch (error) {
    for (const node of nodes) {
      const metrics = await (await node.ask("/metrics")).text();
      const events = node.lines.filter(({ event }) => event !== "slow_turn").slice(-15);
      console.log(
        node.id,
        diskBytes(node),
        metrics.match(/^ayder_(log|bucket|backup)_.*/gm),
        events,
      );
    }
    throw error;
  }
}

/** A backup in a file lacks the packed records, and every command that reads it says so. */
async function expectReports(leader: ClusterNode, directory: string): Promise<void> {
  const file = `${directory}/backup`;
  const token = ["--token", headersOf(leader.url).authorization.replace("Bearer ", "")];
  const line = /Only in the bucket: topic history, partition 0, offsets 100 to \d+/;
  for (const words of [
    ["backup", leader.url, file, ...token],
    ["verify", file],
  ])
    expect(await runCommand(words)).toMatchObject({ code: 0, output: expect.stringMatching(line) });
  const restore = ["restore", file, leader.url, "--topic", "history", "--as", "recent", ...token];
  expect(await runCommand(restore)).toMatchObject({ code: 3, err: expect.stringMatching(line) });
  await leader.kill("SIGTERM");
  expect((await runCommand(["inspect", leader.dataDir])).out).toMatch(line);
  const exported = await runCommand(["export", "--data", leader.dataDir, "--topic", "history"]);
  expect(exported).toMatchObject({ code: 3, err: expect.stringMatching(line) });
  leader.start();
}

/** A size limit raises the start offsets into the packs, and the packs before them leave the bucket. */
async function expectRetention(cluster: Cluster, minio: Minio): Promise<void> {
  const [oldest = ""] = await packsIn(minio);
  const rule = { topic: "history", max_bytes: (RECORDS / 2) * (RECORD_BYTES + 3) };
  const { status } = await send(await cluster.leader(), "POST", "/broker/retention", rule);
  expect(status).toBe(200);
  await cluster.until("half of each partition is deleted", async () => {
    const reply = await cluster.node(0).ask("/broker/topics/history");
    const shown = (await reply.json()) as { partition_details: { start_offset: number }[] };
    return shown.partition_details.every(({ start_offset }) => start_offset === RECORDS / 2);
  });
  const isGone = async (): Promise<boolean> => !(await packsIn(minio)).includes(oldest);
  await waitUntil("the oldest pack is deleted", isGone, 120_000);
}

test.skipIf(!hasMinio())(
  "history beyond the local budget stays readable on every node, and leaves the bucket with its topic",
  async () => {
    await using minio = await startMinio();
    const { path, clean } = temporaryDirectory();
    using _directory = { [Symbol.dispose]: clean };
    await using cluster = await startCluster({
      env: {
        ...minio.env,
        ...SMALL_SEGMENTS,
        RF_LOCAL_BYTES: String(LOCAL_BYTES),
        RF_BACKUP_INTERVAL_MS: "1000",
        RF_BACKUP_KEEP_MS: "6000",
      },
    });
    await makeTopic(cluster, "history", PARTITIONS);
    const killLeader = async (): Promise<void> => {
      const { length } = await packsIn(minio);
      await waitUntil("a round runs", async () => (await packsIn(minio)).length > length);
      const leader = await cluster.leader();
      await leader.kill();
      leader.start();
    };
    const faults = [
      killLeader,
      () => minio.stop(),
      () => minio.start(),
      killLeader,
      () => minio.pause(),
      () => minio.resume(),
    ];
    for (const [share, fault] of faults.entries())
      await Promise.all([fault(), writeShare(cluster, share, faults.length)]);

    await cluster.ready();
    await expectNearBudget(cluster.nodes);
    await cluster.same();
    for (const node of cluster.nodes) await expectHistory(node);
    const ratios = cluster.nodes.map((node) => (diskBytes(node) / LOCAL_BYTES).toFixed(2));
    console.log(`disk ÷ RF_LOCAL_BYTES: ${ratios.join(" ")}`);

    const wiped = await cluster.follower();
    await wiped.kill();
    wiped.wipe();
    wiped.start();
    await cluster.ready();
    await cluster.same();
    // The leader has no more than this to send.
    await expectNearBudget(cluster.nodes);
    await expectHistory(wiped);

    const leader = await cluster.leader();
    const before = { topic: "history", partition: 0, before_offset: 100 };
    const { fields } = await send(leader, "POST", "/broker/delete-before", before);
    expect(fields).toMatchObject({ deleted_count: 100, freed_bytes: 100 * (RECORD_BYTES + 3) });
    await expectReports(leader, path);

    await cluster.ready();
    await expectRetention(cluster, minio);
    for (const topic of ["history", "recent"])
      await cluster.until(`${topic} is deleted`, async () => {
        const { status } = await send(await cluster.leader(), "DELETE", `/broker/topics/${topic}`);
        return status === 200 || status === 404;
      });
    await waitUntil("no pack is left", async () => (await packsIn(minio)).length === 0, 120_000);
  },
  TEST_MS,
);
