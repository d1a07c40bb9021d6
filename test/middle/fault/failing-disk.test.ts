// A failing or slow disk below a real file system: the node acknowledges nothing that is not on the disk, ends with a
// documented status or continues, and starts again on the repaired disk.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { EXIT_CODES } from "../../../src/base/lib/fatal.ts";
import { hasTools } from "../../support/available.ts";
import { hasPowerCuts, powerMount } from "../../support/disk/power-mount.ts";
import { LogOracle } from "../../support/judge/log-oracle.ts";
import { Load } from "../../support/load/node.ts";
import { Prng } from "../../support/prng.ts";
import { openSegments, storedWrites } from "../../support/process/data-directory.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produce } from "../../support/process/node-client.ts";

const TOPIC = "failing";

/**
 * Whether a node has nothing left to write: its full segments are indexed, the next one is preallocated, and its last write
 * is marked as synced. A write may need a disk read, so read errors injected earlier could also fail a write.
 */
function isAtRest(dataDir: string): boolean {
  const open = openSegments(dataDir);
  if (open.length !== 2) return false;
  const last = storedWrites(dataDir).at(-1);
  return last?.path === open[0] && last?.entries.length === 0;
}

const DISK_MIB = 256;
const TEST_MS_MAX = 300_000;
const HOLD_MS_MAX = 30_000;

for (const kind of ["uring", "worker"] as const)
  for (const what of ["flush", "write"] as const)
    test.skipIf(!hasPowerCuts)(
      `${kind} disk: if every ${what} fails, the node ends with sync_failed and keeps all acknowledged records`,
      async () => {
        await using disk = await powerMount(DISK_MIB);
        const dataDir = join(disk.path, "data");
        const env = { ...SMALL_SEGMENTS, RF_DISK: kind };
        const random = new Prng(3);
        const oracle = new LogOracle(TOPIC, 2);
        const load = new Load({
          topic: TOPIC,
          partitions: 2,
          writers: 8,
          largeBytes: 10_000,
          random,
          oracle,
        });
        {
          await using node = await startNode({ dataDir, env });
          await createTopic(node.url, TOPIC, 2);
          const { ended } = await load.run(node.url, 50);
          disk.fail(what);
          const { code } = await node.exited;
          await ended;
          expect(code).toBe(EXIT_CODES.sync_failed);
          expect(node.lines.find(({ event }) => event === "fatal")?.reason).toBe("sync_failed");
        }
        await disk.restore();
        await using node = await startNode({ dataDir, env });
        await load.retry(node.url);
        await oracle.check(node.url, true);
        expect(oracle.faults).toEqual([]);
        expect(oracle.acknowledged).toBeGreaterThan(0);
      },
      TEST_MS_MAX,
    );

test.skipIf(!hasPowerCuts)(
  "a flush of one second delays acknowledgements, but not reads",
  async () => {
    await using disk = await powerMount(DISK_MIB);
    await using node = await startNode({ dataDir: join(disk.path, "data"), env: SMALL_SEGMENTS });
    await createTopic(node.url, TOPIC, 1);
    await produce(node.url, { topic: TOPIC, partition: 0 }, "before");
    disk.hold();
    const begun = performance.now();
    let isDone = false;
    const target = { topic: TOPIC, partition: 0, timeoutMs: HOLD_MS_MAX };
    const done = produce(node.url, target, "slow").finally(() => {
      isDone = true;
    });
    try {
      // The flush lasts until the reads are answered, so a read that waits for it times out.
      const signal = AbortSignal.timeout(HOLD_MS_MAX);
      for (let reads = 0; reads <= 5 || performance.now() - begun < 1000; reads++) {
        const path = `/broker/consume/${TOPIC}/g/0?offset=0&limit=10`;
        const reply = await call(node.url, path, { signal });
        expect(reply.status).toBe(200);
        await reply.text();
        await Bun.sleep(20);
      }
      expect(isDone).toBe(false);
    } finally {
      disk.mend();
    }
    expect((await done).status).toBe(200);
    expect((await produce(node.url, { topic: TOPIC, partition: 0 }, "after")).status).toBe(200);
  },
  TEST_MS_MAX,
);

test.skipIf(!hasPowerCuts || !hasTools("dd"))(
  "failing reads return an error, and the records are available once the disk works again",
  async () => {
    await using disk = await powerMount(DISK_MIB);
    const dataDir = join(disk.path, "data");
    const values = Array.from({ length: 60 }, (_, i) => `${i}`.padEnd(100_000, "r"));
    {
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await createTopic(node.url, TOPIC, 1);
      for (const value of values) {
        const reply = await produce(node.url, { topic: TOPIC, partition: 0 }, value);
        expect(reply.status).toBe(200);
      }
      await node.kill("SIGKILL");
    }
    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    await waitUntil("the node is at rest", () => isAtRest(dataDir));
    // Only the first segment leaves the page cache, which the tests that run meanwhile share.
    await Bun.$`dd if=${storedWrites(dataDir)[0]?.path} iflag=nocache count=0 status=none`;
    disk.fail("read");
    const failed = await call(node.url, `/broker/consume/${TOPIC}/g/0?offset=0&limit=5`).then(
      async (reply) => ({ status: reply.status, fields: (await reply.json()) as object }),
    );
    expect(failed.status).toBe(500);
    expect(failed.fields).toMatchObject({ ok: false, error: "records_damaged" });
    expect(node.isAlive()).toBe(true);
    disk.mend();
    const read = async (): Promise<boolean> => {
      const reply = await call(node.url, `/broker/consume/${TOPIC}/g/0?offset=0&limit=60`);
      const { messages } = (await reply.json()) as { messages?: { readonly value: string }[] };
      return messages?.[0]?.value === values[0];
    };
    await waitUntil("the first record can be read again", read, 20_000);
  },
  TEST_MS_MAX,
);
