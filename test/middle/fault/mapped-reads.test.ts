// Readers of mapped files get their records or a named error, whatever happens to the files, and the node lives.

import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { MappedReads } from "../../../src/adapters/io/mod.ts";
import { isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { CLUSTER_MS_MAX, startCluster } from "../../support/process/cluster.ts";
import { garble } from "../../support/process/data-directory.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import {
  call,
  createTopic,
  metrics,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";

const canMap = isAvailable("mapped reads", MappedReads.open(tmpdir()) !== undefined);
/** More than the 8 MiB that a node of this size keeps in memory. */
const VALUES = Array.from({ length: 8000 }, (_, i) =>
  `${i} `.padEnd(2000, Bun.hash(`${i}`).toString(36)),
);
const SETTINGS = { ...SMALL_SEGMENTS, RF_MEMORY_BYTES: "512MiB", RF_MMAP_READS: "on" };

async function fill(url, topics = ["t"]) {
  for (const topic of topics) await createTopic(url, topic, 1);
  for (let at = 0; at < VALUES.length; at += 100)
    for (const topic of topics)
      expect((await produceBatch(url, { topic }, VALUES.slice(at, at + 100))).status).toBe(200);
}

const mappedBytes = async (url) => (await metrics(url, ["ayder_mmap_read_bytes_total"]))[0];

/** Checks all records, and returns the bytes that came through mappings. */
async function readBack(url) {
  const before = await mappedBytes(url);
  const values = (await readAll(url, "t", 0)).map(({ value }) => value);
  expect(Bun.deepEquals(values, VALUES)).toBeTrue();
  return (await mappedBytes(url)) - before;
}

const mappingsOf = (pid, dataDir) =>
  readFileSync(`/proc/${pid}/maps`, "utf8")
    .split("\n")
    .filter((line) => line.includes(" r--s ") && line.includes(dataDir));
const segmentsIn = (dataDir) =>
  readdirSync(dataDir)
    .filter((name) => name.endsWith(".log"))
    .sort()
    .map((name) => `${dataDir}/${name}`);

describe.if(canMap).each(["uring", "worker"])("beside %s", (disk) => {
  const env = { ...SETTINGS, RF_DISK: disk };

  test("a reader goes on across compression and reclaiming, and deleted files are unmapped", async () => {
    const dataDir = `${testDirectory()}/data`;
    await using node = await startNode({ dataDir, env: { ...env, RF_COMPRESS_AFTER_MS: "2000" } });
    const readUntil = (what, isDone) =>
      waitUntil(what, async () => (await readBack(node.url)) > 0 && isDone(), 60_000);
    await fill(node.url, ["t", "other"]);
    await readUntil("the files are compressed", () => segmentsIn(dataDir).length < 6);

    await call(node.url, "/broker/topics/other", { method: "DELETE" });
    await call(node.url, "/admin/compact", { method: "POST" });

    await readUntil("there is an archive", () =>
      mappingsOf(node.pid, dataDir).some((line) => !line.includes(".log")),
    );
    await call(node.url, "/broker/topics/t", { method: "DELETE" });
    await call(node.url, "/admin/compact", { method: "POST" });
    await waitUntil("nothing is mapped", () => mappingsOf(node.pid, dataDir).length === 0, 60_000);
  }, 150_000);

  test("after the page cache is dropped, the records come from the disk", async () => {
    const dataDir = `${testDirectory()}/data`;
    await using node = await startNode({ dataDir, env });
    await fill(node.url);
    expect(await readBack(node.url)).toBeGreaterThan(0);

    for (const path of segmentsIn(dataDir))
      await Bun.$`dd if=${path} iflag=nocache count=0`.quiet();

    await readBack(node.url);
  });

  test.each([
    ["damaged", (path) => garble(path, 100_000, 64)],
    ["cut", (path) => truncateSync(path, 100_000)],
  ])("a mapped file that is %s between two reads gives a named error", async (_, harm) => {
    const dataDir = `${testDirectory()}/data`;
    await using node = await startNode({ dataDir, env });
    const read = (offset) => call(node.url, `/broker/consume/t/g/0?offset=${offset}&limit=100`);
    await fill(node.url);
    const [first] = segmentsIn(dataDir);
    const isMapped = () => mappingsOf(node.pid, first).length > 0;
    await waitUntil(
      "the file is mapped",
      async () => (await (await read(0)).json()).count > 0 && isMapped(),
    );

    harm(first);

    await expect(readAll(node.url, "t", 0)).rejects.toThrow("records_damaged");
    expect((await (await read(2000)).json()).messages[0].value).toBe(VALUES[2000]);
  });
});

test.if(canMap)(
  "a re-sync unmaps the old files, and the new ones are read right",
  async () => {
    await using cluster = await startCluster({
      env: { ...SETTINGS, RF_HA_CATCH_UP_BYTES: "1MiB" },
    });
    const leader = await cluster.leader();
    const follower = cluster.nodes.find((node) => node !== leader);
    await fill(leader.url);
    await cluster.same();
    expect(await readBack(follower.url)).toBeGreaterThan(0);

    follower.pause();
    await fill(leader.url, ["a", "b", "c"]);
    follower.resume();

    await follower.line("files_installed");
    await cluster.same();
    expect(mappingsOf(follower.process.pid, "(deleted)")).toEqual([]);
    expect(await readBack(follower.url)).toBeGreaterThan(0);
  },
  CLUSTER_MS_MAX,
);

test("RF_MMAP_READS=off maps no file", async () => {
  const dataDir = `${testDirectory()}/data`;
  await using node = await startNode({ dataDir, env: { ...SETTINGS, RF_MMAP_READS: "off" } });
  await fill(node.url);
  expect([await readBack(node.url), mappingsOf(node.pid, dataDir)]).toEqual([0, []]);
});
