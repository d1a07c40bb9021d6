// Counts the system calls of a write with io_uring, and checks that batches grow with the number of connections.

import { expect, setDefaultTimeout, test } from "bun:test";
import { REPLICA_TUNING } from "../../../src/engine/replica/tuning.ts";
import { hasRing } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { Prng } from "../../support/prng.ts";
import { preparedSegments } from "../../support/process/data-directory.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { createTopic, metrics, produce } from "../../support/process/node-client.ts";
import { canTrace, countCalls } from "../../support/process/strace.ts";

setDefaultTimeout(300_000);
const CONNECTIONS = [1, 16, 64] as const;
const WRITES = 1500;
const TOPIC = "calls";
const COUNTERS = ["ayder_log_sync_duration_seconds_count", "ayder_log_write_bytes_count"];
/** Allowed number of extra system calls each time that the node saves its position, which it does by the clock. */
const STRAY_CALLS_MAX = 4;

const hasUring = await hasRing();

/** Sends produce requests to a node over several connections. */
async function write(url: string, connections: number, writes: number): Promise<void> {
  const random = new Prng(5);
  let left = writes;
  const one = async (): Promise<void> => {
    while (left-- > 0) {
      const target = { topic: TOPIC, partition: random.below(4) };
      expect((await produce(url, target, "x".repeat(100))).status).toBe(200);
    }
  };
  await Promise.all(Array.from({ length: connections }, one));
}

test.if(canTrace && hasUring)(
  "with io_uring, a batch needs one system call, and batches grow with the number of connections",
  async () => {
    const dataDir = testDirectory();
    await using node = await startNode({ dataDir, env: { RF_DISK: "uring" } });
    const { url, pid } = node;
    await createTopic(url, TOPIC, 4);
    // Wait until the next log segment is preallocated, because its many writes and syncs would distort the counts.
    await waitUntil("the spare is ready", () => preparedSegments(dataDir) === 2);
    const rows: { connections: number; perSync: number; [figure: string]: number }[] = [];

    for (const connections of CONNECTIONS) {
      await write(url, connections, connections);
      const [syncsBefore = 0, writesBefore = 0] = await metrics(url, COUNTERS);
      const startMs = performance.now();
      const { counts } = await countCalls(pid);
      await write(url, connections, WRITES);
      const calls = await counts();
      const saves = Math.ceil((performance.now() - startMs) / REPLICA_TUNING.positionSaveMs);
      const [syncsAfter = 0, writesAfter = 0] = await metrics(url, COUNTERS);
      const syncs = syncsAfter - syncsBefore;
      const writes = writesAfter - writesBefore;
      const blocking =
        (calls.get("fdatasync") ?? 0) + (calls.get("fsync") ?? 0) + (calls.get("pwrite64") ?? 0);
      const enters = calls.get("io_uring_enter") ?? 0;
      rows.push({
        connections,
        writes: WRITES,
        syncs,
        perSync: Number((WRITES / syncs).toFixed(1)),
        enters,
        blocking,
      });

      // Allow one extra sync: at each measurement, the idle node may be appending the log marker that its last write is synced.
      expect(Math.abs(syncs - writes)).toBeLessThanOrEqual(1);
      expect(blocking).toBeLessThanOrEqual(saves * STRAY_CALLS_MAX);
      // Allow a small difference: strace attaches shortly after the first measurement, and detaches shortly before the last one.
      expect(Math.abs(enters - syncs)).toBeLessThanOrEqual(10 + syncs * 0.02);
    }

    console.table(rows);
    const perSync = rows.map((row) => row.perSync);
    expect(perSync[0]).toBeLessThan(2);
    expect(perSync[1]).toBeGreaterThan(4);
    expect(perSync[2]).toBeGreaterThan(1.5 * (perSync[1] ?? 0));
    await node.kill("SIGTERM");
  },
);
