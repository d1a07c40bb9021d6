// One node has a full or frozen disk: the cluster continues without it, and the log and the metrics report the problem.

import { expect, setDefaultTimeout, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { canMount, type FileSystem, type Mount, mount } from "../../support/disk/mount.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import {
  makeTopic,
  names,
  send,
  store,
  valuesOf,
  write,
} from "../../support/process/cluster-client.ts";
import { SMALL_SEGMENTS } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const TOPIC = "disks";
/** Size of the volume that the test fills. The node keeps an eighth of it in reserve, and has three segments from the start. */
const FULL_DISK_MIB = 160;
const FOREIGN_MIB = 145;
const FROZEN_DISK_MIB = 768;
/** Timeout of writes with `ack=all`. A majority must sync them in this time, even on a busy machine. */
const SYNC_MS = 2000;

/** Starts a cluster whose second node has its own file system. */
async function withDisk(
  kind: FileSystem,
  mebibytes: number,
): Promise<{ cluster: Cluster; own: ClusterNode; disk: Mount; stack: AsyncDisposableStack }> {
  await using stack = new AsyncDisposableStack();
  const disk = mount(kind, mebibytes);
  if (disk === undefined) throw new Error("Cannot mount");
  stack.use(disk);
  const cluster = stack.use(
    await startCluster({
      env: SMALL_SEGMENTS,
      dataDirOf: (node) => (node === 1 ? join(disk.path, "data") : undefined),
    }),
  );
  // A process that waits for a frozen disk cannot be killed.
  stack.defer(() => thaw(disk));
  await makeTopic(cluster, TOPIC);
  return { cluster, own: cluster.node(1), disk, stack: stack.move() };
}

function thaw(disk: Mount): void {
  try {
    disk.stall(false);
  } catch {
    // Unfreezing a file system fails if it is not frozen, which is harmless.
  }
}

/** Transfers leadership to `node` if `isWanted` is true, otherwise away from `node`. */
async function lead(cluster: Cluster, node: ClusterNode, isWanted: boolean): Promise<void> {
  const leader = await cluster.leader();
  if ((leader === node) === isWanted) return;
  const to = isWanted ? node : cluster.nodes.find((other) => other !== node);
  await cluster.transfer(to);
  await cluster.until("it leads", async () => ((await cluster.leader()) === node) === isWanted);
}

function occupy(disk: Mount): string {
  const file = join(disk.path, "foreign");
  Bun.spawnSync(["fallocate", "-l", `${FOREIGN_MIB}M`, file]);
  return file;
}

test.if(canMount("tmpfs"))(
  "a leader with a full disk returns 507 and hands over leadership, and accepts records again once it has space",
  async () => {
    const { cluster, own, disk, stack } = await withDisk("tmpfs", FULL_DISK_MIB);
    await using _ = stack;
    await lead(cluster, own, true);
    const foreign = occupy(disk);

    const refused = await cluster.until("a write is refused", async () => {
      const reply = await write(own, TOPIC, "room");
      return reply.status === 200 ? undefined : reply;
    });
    expect(refused).toMatchObject({ status: 507, fields: { error: "disk_full" } });
    await own.line("disk_full");
    await cluster.until("another one leads", async () => (await cluster.leader()) !== own);
    expect(await own.line("leadership_offered")).toMatchObject({ why: "the disk is full" });
    await store(cluster, TOPIC, names("meanwhile", 20));
    expect(await cluster.leader()).not.toBe(own);

    rmSync(foreign);
    await own.line("disk_has_space");
    await cluster.same();
    await lead(cluster, own, true);
    expect((await write(own, TOPIC, "again")).status).toBe(200);
    expect((await valuesOf(own, TOPIC)).filter((value) => value !== "room")).toEqual([
      ...names("meanwhile", 20),
      "again",
    ]);
  },
);

test.if(canMount("tmpfs"))(
  "a follower with a full disk delays only writes with ack=all, and catches up once it has space",
  async () => {
    const { cluster, own, disk, stack } = await withDisk("tmpfs", FULL_DISK_MIB);
    await using _ = stack;
    await lead(cluster, own, false);
    const filler = join(disk.path, "filler");
    Bun.spawnSync(["dd", "if=/dev/zero", `of=${filler}`, "bs=64k"]);
    const leader = await cluster.leader();

    // Although its disk is full, the follower can still write into its preallocated segments.
    const value = "x".repeat(200_000);
    await cluster.until("the follower stores no more", async () => {
      expect((await write(leader, TOPIC, value)).fields).toMatchObject({ synced: true });
      const wide = await write(leader, TOPIC, value, { ack: "all", timeoutMs: SYNC_MS });
      return wide.fields.synced === false;
    });
    await own.line("disk_full");
    const lag = `ayder_ha_peer_lag_entries{peer="${own.id}"}`;
    expect((await leader.haMetrics()).get(lag)).toBeGreaterThan(0);
    expect(await own.isReady()).toBe(true);
    expect((await send(own, "GET", `/broker/consume/${TOPIC}/g/0?offset=0&limit=1`)).status).toBe(
      200,
    );

    rmSync(filler);
    await own.line("disk_has_space");
    await cluster.same();
    expect((await write(leader, TOPIC, "x", { ack: "all" })).fields).toMatchObject({
      synced: true,
    });
  },
);

const canFreeze = canMount("ext4") && hasTools("fsfreeze");

test.if(canFreeze)(
  "a leader with a frozen disk hands over leadership, and its writes in progress are stored once or not at all",
  async () => {
    const { cluster, own, disk, stack } = await withDisk("ext4", FROZEN_DISK_MIB);
    await using _ = stack;
    await store(cluster, TOPIC, names("before", 3));
    await lead(cluster, own, true);

    disk.stall(true);
    const underWay = await write(own, TOPIC, "under way", { timeoutMs: 8000, key: "u" });
    // The next leader commits a write that has reached the followers. Any other is redirected to it.
    expect([200, 307]).toContain(underWay.status);
    const stored = [...names("before", 3), ...(underWay.status === 200 ? ["under way"] : [])];
    expect(await own.line("leadership_offered")).toMatchObject({ why: "the disk does not answer" });
    const others = cluster.nodes.filter((node) => node !== own);
    const leader = await cluster.leader(others);
    expect((await write(leader, TOPIC, "after", { timeoutMs: 5000 })).status).toBe(200);
    expect(await valuesOf(own, TOPIC)).toEqual(names("before", 3));
    disk.stall(false);

    await cluster.same();
    expect(await valuesOf(own, TOPIC)).toEqual(await valuesOf(leader, TOPIC));
    expect(await valuesOf(own, TOPIC)).toEqual([...stored, "after"]);
    const again = await write(leader, TOPIC, "under way", { key: "u" });
    expect(again.status).toBe(200);
    expect(again.fields.duplicate === true).toBe(underWay.status === 200);
  },
);

test.if(canFreeze)("a follower with a frozen disk delays only writes with ack=all", async () => {
  const { cluster, own, disk, stack } = await withDisk("ext4", FROZEN_DISK_MIB);
  await using _ = stack;
  await lead(cluster, own, false);
  const leader = await cluster.leader();

  disk.stall(true);
  const begun = performance.now();
  for (const value of names("stalled", 20))
    expect((await write(leader, TOPIC, value)).fields).toMatchObject({ synced: true });
  expect(performance.now() - begun).toBeLessThan(5000);
  const wide = await write(leader, TOPIC, "wide", { ack: "all", timeoutMs: SYNC_MS });
  expect(wide.fields).toMatchObject({ synced: false });
  disk.stall(false);

  await cluster.same();
  expect(await valuesOf(own, TOPIC)).toEqual([...names("stalled", 20), "wide"]);
});
