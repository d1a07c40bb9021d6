// A disk that stalls for seconds delays acknowledgements, but the node answers other requests and loses nothing.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { canMount, mount } from "../../support/disk/mount.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { LogOracle, recordValue } from "../../support/judge/log-oracle.ts";
import { Load } from "../../support/load/node.ts";
import { Prng } from "../../support/prng.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import {
  createTopic,
  produce,
  readAll,
  type WriteReply,
} from "../../support/process/node-client.ts";
import { canTrace, delayNextSync } from "../../support/process/strace.ts";

setDefaultTimeout(300_000);
const STALL_MS = 3000;
const WAIT_MS_MAX = 60_000;
/** The disk stalls until the test releases it, or for this long. So a request that waits for the disk takes about this long. */
const HELD_MS_MAX = 20_000;
const HEALTH_MS_MAX = HELD_MS_MAX / 2;
const TOPIC = "stalls";
const PARTITIONS = 2;

/** Writes while the disk stalls, and checks all records before and after killing the node. */
async function writeThrough(
  dataDir: string,
  disk: "uring" | "worker",
  stall: (node: RunningNode) => Promise<() => Promise<unknown>>,
): Promise<void> {
  const oracle = new LogOracle(TOPIC, PARTITIONS);
  const shape = { topic: TOPIC, partitions: PARTITIONS, writers: 64, largeBytes: 190_000 };
  const load = new Load({ ...shape, random: new Prng(4), oracle });
  let stillMs = 0;
  let healthMs = 0;
  {
    const env = { RF_DISK: disk, RF_WRITE_TIMEOUT_MS: String(WAIT_MS_MAX) };
    await using node = await startNode({ dataDir, env });
    await createTopic(node.url, TOPIC, PARTITIONS);
    const { ended } = await load.run(node.url, 500);

    const release = await stall(node);
    let answers = load.answers;
    let since = performance.now();
    const begun = since;
    await waitUntil(
      "the disk has stalled and goes on",
      async () => {
        const asked = performance.now();
        expect((await fetch(`${node.url}/health`)).status).toBe(200);
        healthMs = Math.max(healthMs, performance.now() - asked);
        const now = performance.now();
        if (load.answers !== answers) {
          answers = load.answers;
          since = now;
        }
        stillMs = Math.max(stillMs, now - since);
        if (stillMs < STALL_MS) return undefined;
        await release();
        return true;
      },
      WAIT_MS_MAX,
    );
    await waitUntil("writes go on", () => load.answers > answers + 500, WAIT_MS_MAX);
    load.stop();
    await ended;
    await oracle.check(node.url, true);
    expect(oracle.faults).toEqual([]);
    console.log(
      `${disk}: nothing acknowledged for ${stillMs.toFixed(0)} ms of ` +
        `${(performance.now() - begun).toFixed(0)}, slowest health ${healthMs.toFixed(0)} ms`,
    );
    await node.kill("SIGKILL");
  }
  await using node = await startNode({ dataDir, env: { RF_DISK: disk } });
  await load.retry(node.url);
  await oracle.check(node.url, true);

  expect(oracle.faults).toEqual([]);
  expect(load.unanswered).toBe(0);
  expect([...load.refusals]).toEqual([]);
  expect(healthMs).toBeLessThan(HEALTH_MS_MAX);
  expect((await readAll(node.url, TOPIC, 0)).length).toBeGreaterThan(0);
}

test.if(canTrace)("worker disk: a sync of 3 s delays only acknowledgements", async () => {
  const dataDir = testDirectory();
  await writeThrough(dataDir, "worker", async (node) => {
    const strace = await delayNextSync(node.pid, HELD_MS_MAX);
    return () => strace.detach();
  });
});

for (const kind of ["uring", "worker"] as const) {
  test.if(canMount("ext4") && hasTools("fsfreeze"))(
    `${kind} disk: a file system that is frozen for 3 s delays only acknowledgements`,
    async () => {
      using disk = mount("ext4", 768);
      await writeThrough(join(disk?.path ?? "", "data"), kind, () => {
        disk?.stall(true);
        return Promise.resolve(() => {
          disk?.stall(false);
          return Promise.resolve();
        });
      });
    },
  );
}

test.if(canMount("ext4") && hasTools("fsfreeze"))(
  "writes that time out on a stalled disk have an unknown outcome, and a repetition with the same key stores each once",
  async () => {
    using disk = mount("ext4", 768);
    const dataDir = join(disk?.path ?? "", "data");
    await using node = await startNode({ dataDir });
    await createTopic(node.url, TOPIC, PARTITIONS);
    const sendAll = (timeoutMs: number): Promise<readonly WriteReply[]> =>
      Promise.all(
        Array.from({ length: 50 }, (_, i) =>
          produce(
            node.url,
            { topic: TOPIC, partition: 0, idempotencyKey: `key ${i}`, timeoutMs },
            recordValue(`r${i}`, 0, 1, 20_000),
          ),
        ),
      );

    disk?.stall(true);
    const stalled = await sendAll(500);
    const again = sendAll(500);
    disk?.stall(false);
    const statuses = new Set((await again).map((reply) => reply.status));
    const last = await sendAll(WAIT_MS_MAX);

    expect(new Set(stalled.map((reply) => `${reply.status} ${reply.error}`))).toEqual(
      new Set(["504 timeout"]),
    );
    expect([...statuses].every((status) => status === 200 || status === 504)).toBe(true);
    const oracle = new LogOracle(TOPIC, PARTITIONS);
    for (const [i, reply] of last.entries()) oracle.acknowledge(`r${i}`, 1, reply);
    await oracle.check(node.url, true);
    expect(oracle.faults).toEqual([]);
    expect(oracle.seen).toBe(last.length);
    expect(last.every((reply) => reply.isDuplicate)).toBe(true);
  },
);
