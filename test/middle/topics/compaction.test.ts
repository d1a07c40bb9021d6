// Compacts topics by key on running nodes: the last record of each key survives kills and a wiped node, tombstones go only
// when every member is clean, and space comes back.

import { expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { fill, makeTopic } from "../../support/process/cluster-client.ts";
import { garble } from "../../support/process/data-directory.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

type Update = readonly [key: string, value: string | null];

async function post(url: string, path: string, body: object): Promise<void> {
  const reply = await call(url, path, { method: "POST", body: JSON.stringify(body) });
  expect(reply.ok, await reply.text()).toBe(true);
}

const create = (url: string, settings: object, rule = {}): Promise<void> =>
  post(url, "/broker/topics", {
    name: "state",
    partitions: 1,
    settings: { "cleanup.policy": "compact", ...settings },
    ...rule,
  });

const write = (url: string, updates: readonly Update[]): Promise<void> =>
  post(url, "/broker/topics/state/produce-batch", {
    records: updates.map(([key, value]) => ({ key, value })),
  });

/** One update of each of the keys `k0` and so on. */
const round = (keys: number, tag: number): Update[] =>
  Array.from({ length: keys }, (_, i) => [`k${i}`, `${tag}`.padEnd(200, ".")]);

/** The offset, key and value of every record that a node has. */
async function replay(url: string): Promise<[number, ...Update][]> {
  const found: [number, ...Update][] = [];
  for (let offset = 0; ; ) {
    const reply = await call(url, `/broker/consume/state/g/0?offset=${offset}&limit=1000`);
    if (!reply.ok) return found;
    const page = (await reply.json()) as {
      messages: { offset: number; key: string; value: string | null }[];
      next_offset: number;
    };
    if (page.messages.length === 0) return found;
    for (const { offset: at, key, value } of page.messages) found.push([at, key, value]);
    offset = page.next_offset;
  }
}

const untilCount = (url: string, count: number): Promise<unknown> =>
  waitUntil(`${count} records`, async () => (await replay(url)).length === count || undefined);

async function sizeOf(url: string): Promise<{ bytes: number; start_offset: number }> {
  const topic = (await (await call(url, "/broker/topics/state")).json()) as {
    partition_details: [{ bytes: number; start_offset: number }];
  };
  return topic.partition_details[0];
}

test("/admin/compact leaves the last record of each key at its offset, and the topic's size follows", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: SMALL_SEGMENTS });
  const { url } = node;
  await create(url, {});
  for (let tag = 0; tag < 30; tag++) await write(url, round(500, tag));
  await write(url, [["k0", null]]);
  await post(url, "/admin/compact", {});
  await untilCount(url, 500);
  const last = round(500, 29).map((update, i): [number, ...Update] => [14_500 + i, ...update]);
  expect(await replay(url)).toEqual([...last.slice(1), [15_000, "k0", null]]);
  await waitUntil("the new size", async () => (await sizeOf(url)).bytes < 110_000 || undefined);
  expect((await sizeOf(url)).bytes).toBeGreaterThan(499 * 200);
  expect(await metrics(url, ["ayder_compaction_removed_records_total"])).toEqual([14_501]);
});

test("max_bytes counts what compaction has left, and not what was written", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: SMALL_SEGMENTS });
  const { url } = node;
  await create(url, {
    "cleanup.policy": "compact,delete",
    "segment.ms": "100",
    "min.cleanable.dirty.ratio": "0.1",
  });
  await write(url, [["first", "stays"]]);
  for (let tag = 0; tag < 20; tag++) await write(url, round(100, tag));
  await post(url, "/admin/compact", {});
  await untilCount(url, 101);
  await post(url, "/broker/retention", { topic: "state", max_bytes: 50_000 });
  await write(url, round(100, 20));
  await untilCount(url, 101);
  expect((await replay(url))[0]).toEqual([0, "first", "stays"]);
  for (let i = 0; i < 10; i++) await write(url, [[`large${i}`, "x".repeat(10_000)]]);
  await waitUntil("retention", async () => (await sizeOf(url)).bytes <= 50_000 || undefined);
  expect((await replay(url)).map(([, key]) => key)).toEqual([6, 7, 8, 9].map((i) => `large${i}`));
});

test("tombstones stay while a member is down, and then go from every node, also from a wiped one", async () => {
  await using cluster = await startCluster({ env: { ...SMALL_SEGMENTS, RF_HA_ABSENCE_MS: "0" } });
  const { url } = await cluster.leader();
  const absent = await cluster.follower();
  await create(url, { "max.compaction.lag.ms": "200", "delete.retention.ms": "0" });
  for (let tag = 0; tag < 20; tag++) await write(url, round(400, tag));
  await absent.kill();
  await write(
    url,
    round(100, 0).map(([key]) => [key, null]),
  );
  await write(url, [["end", "1"]]);
  await untilCount(url, 401);
  const passes = async (): Promise<number> =>
    (await metrics(url, ["ayder_compaction_passes_total"]))[0] ?? 0;
  await waitUntil(
    "the mark",
    async () => (await metrics(url, ["ayder_compaction_waiting_partitions"]))[0] || undefined,
  );
  for (let i = 0; i < 3; i++) {
    const before = await passes();
    await post(url, "/admin/compact", {});
    await waitUntil("a pass", async () => (await passes()) > before || undefined);
  }
  const kept = await replay(url);
  expect(kept.filter(([, , value]) => value === null)).toHaveLength(100);
  const expected = kept.filter(([, , value]) => value !== null);
  expect(expected.slice(0, -1).map(([, ...update]): Update => update)).toEqual(
    round(400, 19).slice(100),
  );
  const isPurged = async (): Promise<void> => {
    await cluster.ready();
    for (const node of cluster.nodes) {
      await untilCount(node.url, expected.length);
      expect(await replay(node.url)).toEqual(expected);
    }
    await cluster.same();
  };
  absent.start();
  await isPurged();
  await absent.kill();
  absent.wipe();
  absent.start();
  await isPurged();
  for (const node of cluster.nodes) await node.kill();
  for (const node of cluster.nodes) node.start();
  await isPurged();
});

/** Damages the files of a directory where they have this text. */
function damage(dataDir: string, text: string): void {
  const paths = readdirSync(dataDir)
    .filter((name) => /\.(log|archive)$/.test(name))
    .map((name) => join(dataDir, name))
    .filter((path) => readFileSync(path).includes(text));
  expect(paths).not.toBeEmpty();
  for (const path of paths) garble(path, readFileSync(path).indexOf(text), 1);
}

test("a repair does not bring a deleted key back to a member that returns on an old copy of its directory", async () => {
  await using cluster = await startCluster({
    env: { ...SMALL_SEGMENTS, RF_COMPRESS_FILES: "off" },
  });
  const urlOfLeader = async () => (await cluster.leader()).url;
  await create(await urlOfLeader(), { "cleanup.policy": "delete" });
  await makeTopic(cluster, "other");
  await write(await urlOfLeader(), [["gone", "old"]]);
  await fill(cluster, "other", 2 << 20);
  await write(await urlOfLeader(), [
    ["gone", null],
    ["end", "beside the tombstone"],
  ]);
  await fill(cluster, "other", 3 << 20);
  await cluster.same();
  const node = await cluster.follower();
  const copy = `${node.dataDir}-copy`;
  await node.kill("SIGTERM");
  cpSync(node.dataDir, copy, { recursive: true });
  node.start();

  await post(await urlOfLeader(), "/broker/topics/state/settings", {
    settings: {
      "cleanup.policy": "compact",
      "max.compaction.lag.ms": "200",
      "delete.retention.ms": "0",
    },
  });
  const expected: [number, ...Update][] = [[2, "end", "beside the tombstone"]];
  const isPurged = async (url: string) => Bun.deepEquals(await replay(url), expected);
  await cluster.ready();
  for (const { url } of cluster.nodes) await cluster.until("the purge", () => isPurged(url));

  await node.kill("SIGTERM");
  node.wipe();
  cpSync(copy, node.dataDir, { recursive: true });
  damage(node.dataDir, "beside the tombstone");
  node.start();
  const has = (event: string) => node.newLines.some((line) => line.event === event);
  await cluster.until(
    "the damage is handled",
    async () => !node.isAlive || has("segment_repaired"),
  );
  if (node.isAlive) expect(await replay(node.url)).toEqual(expected);
  expect((await node.process.exited).code).toBe(3);
  node.start();
  await cluster.ready();
  await cluster.until("the re-sync", () => isPurged(node.url));

  // A clean member knows that it is, also after a re-sync and a restart, and repairs the same file.
  await node.kill("SIGTERM");
  damage(node.dataDir, "beside the tombstone");
  node.start();
  await cluster.ready();
  await cluster.until("the repair", () => isPurged(node.url));
  await node.line("segment_repaired");
});
