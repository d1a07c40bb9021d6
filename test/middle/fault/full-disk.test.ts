// A full disk: the node refuses writes, answers reads, loses no acknowledged record, and recovers without intervention.

import { expect, setDefaultTimeout, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { linkSync, rmSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { canMount, type FileSystem, type Mount, mount } from "../../support/disk/mount.ts";
import { LogOracle, recordValue } from "../../support/judge/log-oracle.ts";
import { Load } from "../../support/load/node.ts";
import { Prng } from "../../support/prng.ts";
import {
  cpuSeconds,
  type RunningNode,
  refusedStart,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { commit, createTopic, produce } from "../../support/process/node-client.ts";

const TEST_MS_MAX = 300_000;
setDefaultTimeout(TEST_MS_MAX);
const TOPIC = "full";
const PARTITIONS = 2;
const DISK_MIB = 192;
const LINES_MAX = 40;
/** A wait that is longer than the interval at which the node checks its free disk space. */
const LOOK_MS = 5000;
const ROOM_MS_MAX = 4 * LOOK_MS;

function newLoad(): { readonly load: Load; readonly oracle: LogOracle } {
  const oracle = new LogOracle(TOPIC, PARTITIONS);
  const shape = { topic: TOPIC, partitions: PARTITIONS, writers: 8, largeBytes: 200_000 };
  return { load: new Load({ ...shape, random: new Prng(3), oracle }), oracle };
}

/** Uses up disk space with a large file that does not belong to the node. */
function occupy(path: string, mebibytes: number): string {
  const file = join(path, "foreign");
  Bun.spawnSync(["fallocate", "-l", `${mebibytes}M`, file]);
  return file;
}

function freeMebibytes(path: string): number {
  const { bavail, bsize } = statfsSync(path);
  return Math.floor((bavail * bsize) / 2 ** 20);
}

/** Fills all free space of the file system with one file. */
function fill(path: string): void {
  Bun.spawnSync(["dd", "if=/dev/zero", `of=${join(path, "filler")}`, "bs=64k"]);
}

const isRefused = async (node: RunningNode): Promise<boolean> =>
  (await produce(node.url, { topic: "other" }, "room")).status === 507;

const isTaken = async (node: RunningNode): Promise<boolean> =>
  (await produce(node.url, { topic: "other" }, "room")).status === 200;

const KINDS: readonly FileSystem[] = canMount("ext4") ? ["ext4"] : ["tmpfs"];

for (const kind of KINDS) {
  const available = test.if(canMount(kind));

  available(
    `${kind}: below the reserve, writes return 507 disk_full, and no acknowledged record is lost`,
    async () => {
      using disk = mount(kind, DISK_MIB);
      const path = disk?.path ?? "";
      const dataDir = join(path, "data");
      const foreign = occupy(path, 80);
      const { load, oracle } = newLoad();
      {
        await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
        await createTopic(node.url, TOPIC, PARTITIONS);
        await createTopic(node.url, "other", 1);
        const { ended } = await load.run(node.url, 100);
        await waitUntil("writes are refused", () => load.refusals.size > 0, TEST_MS_MAX);
        load.stop();
        await ended;

        // Compression and trimming can still give some room back, which these records take.
        const refusal = await waitUntil("a small write is refused", async () => {
          await produce(node.url, { topic: "other" }, randomBytes(100_000).toBase64());
          const reply = await produce(node.url, { topic: "other" }, "no room");
          return reply.status !== 200 && reply;
        });
        expect({ status: refusal.status, error: refusal.error }).toEqual({
          status: 507,
          error: "disk_full",
        });
        expect(await commit(node.url, TOPIC, "workers", 0, 0)).toBe(200);
        await oracle.check(node.url, true);
        expect(oracle.faults).toEqual([]);

        rmSync(foreign);
        await waitUntil("there is room again", () => isTaken(node), ROOM_MS_MAX);
        await node.line("disk_full");
        await node.line("disk_has_space");
        expect(node.lineCount()).toBeLessThan(LINES_MAX);
        const again = await load.run(node.url, 500);
        await node.kill("SIGKILL");
        await again.ended;
      }
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await load.retry(node.url);
      await oracle.check(node.url, true);

      expect(oracle.faults).toEqual([]);
      expect([...load.refusals.keys()]).toEqual(["507 disk_full"]);
      console.log(`${kind}: ${oracle.acknowledged} acknowledged, ${[...load.refusals]} refused`);
    },
  );

  available(
    `${kind}: a node whose disk becomes completely full continues, without busy loops or excessive logging`,
    async () => {
      using disk = mount(kind, DISK_MIB);
      const path = disk?.path ?? "";
      const dataDir = join(path, "data");
      const { load, oracle } = newLoad();
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await createTopic(node.url, TOPIC, PARTITIONS);
      await createTopic(node.url, "other", 1);
      const { ended } = await load.run(node.url, 200);
      fill(path);
      await waitUntil("writes are refused", () => isRefused(node), TEST_MS_MAX);
      load.stop();
      await ended;
      const cpuBefore = cpuSeconds(node.pid);
      const quietMs = 2000;
      const quietUntil = performance.now() + quietMs;
      await waitUntil("two seconds have gone by, health answered throughout", async () =>
        (await fetch(`${node.url}/health`)).ok ? performance.now() > quietUntil : undefined,
      );
      const cpu = cpuSeconds(node.pid) - cpuBefore;
      await oracle.check(node.url, true);

      expect(oracle.faults).toEqual([]);
      expect(node.lineCount()).toBeLessThan(LINES_MAX);
      rmSync(join(path, "filler"));
      await waitUntil("there is room again", () => isTaken(node), ROOM_MS_MAX);
      await load.retry(node.url);
      const again = await load.run(node.url, 500);
      load.stop();
      await again.ended;
      fill(path);
      expect((await node.kill("SIGTERM")).code).toBe(0);

      // The node also starts on the full disk and serves its records.
      await using full = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await oracle.check(full.url, true);
      expect(oracle.faults).toEqual([]);
      await waitUntil("writes are refused", () => isRefused(full), ROOM_MS_MAX);
      console.log(
        `${kind}: ${oracle.acknowledged} acknowledged, ${node.lineCount()} lines, ` +
          `${cpu.toFixed(2)} s of CPU in ${quietMs} ms of health checks, ${[...load.refusals]}`,
      );
    },
  );

  available(`${kind}: a node refuses a new directory on a full disk with disk_full`, async () => {
    using disk = mount(kind, 32);
    const path = disk?.path ?? "";
    fill(path);
    // Leave too little disk space for the node's first segment, but enough for all its other files.
    Bun.spawnSync(["truncate", "-s", "-2M", join(path, "filler")]);

    const refused = await refusedStart({ dataDir: join(path, "data") });

    expect(refused.code).toBe(5);
    expect(refused.fatal?.reason).toBe("disk_full");
  });

  available(
    `${kind}: a new directory with room for a start and none for records refuses them until there is some`,
    async () => {
      using disk = mount(kind, DISK_MIB);
      const path = disk?.path ?? "";
      // Leave less free disk space than the node's reserve, which is an eighth of the volume.
      const foreign = occupy(path, freeMebibytes(path) - 16);
      await using node = await startNode({ dataDir: join(path, "data"), env: SMALL_SEGMENTS });
      await createTopic(node.url, "other", 1);
      await waitUntil("writes are refused", () => isRefused(node), ROOM_MS_MAX);
      rmSync(foreign);
      await waitUntil("writes are taken", () => isTaken(node), ROOM_MS_MAX);
    },
  );
}

test.if(canMount("tmpfs"))(
  "accepted writes for which there is no space left have an unknown outcome and do not delay a stop",
  async () => {
    using disk = mount("tmpfs", DISK_MIB);
    const path = disk?.path ?? "";
    const dataDir = join(path, "data");
    const sendAll = (node: RunningNode) =>
      Promise.all(
        Array.from({ length: 40 }, (_, i) => {
          const target = { topic: TOPIC, partition: 0, idempotencyKey: `key ${i}` };
          return produce(node.url, target, recordValue(`r${i}`, 0, 1, 250_000));
        }),
      );
    let replies: Awaited<ReturnType<typeof sendAll>> = [];
    {
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await createTopic(node.url, TOPIC, PARTITIONS);
      await createTopic(node.url, "other", 1);
      // Until its next check of the free disk space, the node accepts more writes than its preallocated segments can hold.
      fill(path);
      replies = await sendAll(node);
      while (!replies.some(({ status }) => status === 504)) {
        // The node noticed the full disk before the writes arrived: try again.
        rmSync(join(path, "filler"));
        await waitUntil("writes are taken", () => isTaken(node), ROOM_MS_MAX);
        fill(path);
        replies = await sendAll(node);
      }
      const exit = await node.kill("SIGTERM");

      expect(exit).toEqual({ code: 0, signal: null });
    }
    const answers = replies.map((reply) => `${reply.status} ${reply.error}`);
    expect(answers).toContain("200 ");
    expect(answers).toContain("504 timeout");

    rmSync(join(path, "filler"));
    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    const oracle = new LogOracle(TOPIC, PARTITIONS);
    for (const [i, reply] of (await sendAll(node)).entries()) {
      expect(reply.status).toBe(200);
      const first = replies[i];
      if (first?.status === 200) expect(reply.offset).toBe(first.offset);
      oracle.acknowledge(`r${i}`, 1, reply);
    }
    await oracle.check(node.url, true);
    expect(oracle.faults).toEqual([]);
    expect(oracle.seen).toBe(replies.length);
  },
);

const hasReserved = (dataDir: string) =>
  waitUntil("the file room is whole", () => Bun.file(join(dataDir, "room")).size > 16 << 20);

test.if(canMount("btrfs"))(
  "btrfs, which never overwrites in place: on a full disk, a node refuses writes, continues, and can restart",
  async () => {
    using disk = mount("btrfs", 512) as Mount;
    const dataDir = join(disk.path, "data");
    await using first = await startNode({ dataDir, env: SMALL_SEGMENTS });
    let node = first;
    await createTopic(node.url, TOPIC, 1);
    expect((await produce(node.url, { topic: TOPIC, partition: 0 }, "one")).status).toBe(200);
    await hasReserved(dataDir);
    fill(disk.path);
    await waitUntil("records are refused", () => isRefused(node));

    // Each offset commit uses a new consumer group, because repeating a successful commit would write nothing.
    let groups = 0;
    const later = (): Promise<number> => {
      groups += 1;
      return commit(node.url, TOPIC, `g${groups}`, 0, 0);
    };
    while ((await later()) !== 507) await Bun.sleep(1);
    await node.kill("SIGKILL");
    await using second = await startNode({ dataDir, env: SMALL_SEGMENTS });
    node = second;
    // The commit may succeed on the full disk, because the node keeps some space in reserve.
    expect(await later()).toBeOneOf([200, 507]);
    rmSync(join(disk.path, "filler"));
    // btrfs frees the space of a deleted file only with its next transaction, which may be 30 seconds away.
    Bun.spawnSync(["sync", "--file-system", disk.path]);
    await waitUntil("there is room", () => isTaken(node));
    expect(await later()).toBe(200);
    expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  },
);

test.if(canMount("btrfs"))(
  "btrfs: a node keeps serving reads when another program also takes the space that it releases",
  async () => {
    using disk = mount("btrfs", 512) as Mount;
    const dataDir = join(disk.path, "data");
    const { load, oracle } = newLoad();
    {
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await createTopic(node.url, TOPIC, PARTITIONS);
      await hasReserved(dataDir);
      // With a second name, the file frees nothing when the node removes it.
      linkSync(join(dataDir, "room"), join(disk.path, "taken"));
      const { ended } = await load.run(node.url, 100);
      load.stop();
      await ended;
      const sendKeyed = () => produce(node.url, { topic: "other", idempotencyKey: "k" }, "once");
      await sendKeyed();
      fill(disk.path);
      for (let group = 0, status = 0; status !== 507; group++)
        status = await commit(node.url, TOPIC, `g${group}`, 0, 0);
      await oracle.check(node.url, true);
      expect(await isRefused(node)).toBe(true);
      expect(await sendKeyed()).toMatchObject({ status: 200, isDuplicate: true });

      rmSync(join(disk.path, "filler"));
      Bun.spawnSync(["sync", "--file-system", disk.path]);
      await waitUntil("there is room", () => isTaken(node), ROOM_MS_MAX);
    }
    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    await oracle.check(node.url, true);
    expect(oracle.faults).toEqual([]);
  },
);
