// A topic that `ayder restore --topic` or `ayder reload` creates puts each key into the partition that it had at its source.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program, runCommand, startNode } from "../../support/process/node.ts";
import { RELEASES } from "../../support/process/releases.ts";

const PARTITIONS = 64;
const KEYS = ["ann", "bob", "cy", "di"];
const headers = { authorization: "Bearer dev" };
const previous = RELEASES.at(-1);

async function post(url: string, path: string, body: object) {
  const reply = await fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) });
  return JSON.parse(await reply.text());
}

async function placesOf(url: string, topic: string): Promise<number[]> {
  const write = (key: string) => post(url, `/broker/topics/${topic}/produce?key=${key}`, {});
  return (await Promise.all(KEYS.map(write))).map(({ partition }) => partition);
}

/** Writes the keys to the topic `t` of a new node, and saves a backup and an export with the same program. */
async function sourceOf(own: readonly string[], partitioner?: string) {
  const [dataDir, backup, lines] = ["data", "backup", "lines"].map((name) =>
    join(testDirectory(), name),
  ) as [string, string, string];
  await using node = await startNode({ dataDir, program: own });
  await post(node.url, "/broker/topics", { name: "t", partitions: PARTITIONS, partitioner });
  const places = await placesOf(node.url, "t");
  const run = (...words: string[]) => Bun.spawn([...own, ...words]).stdout.text();
  await run("backup", node.url, backup, "--token", "dev");
  await Bun.write(lines, await run("export", "--data", dataDir));
  return { places, backup, lines };
}

test.each([undefined, "xxhash32", "crc32"])(
  "a restore and a reload keep the partitioner %p",
  async (partitioner) => {
    const { places, backup, lines } = await sourceOf(program, partitioner);
    await using node = await startNode({ dataDir: join(testDirectory(), "data") });

    await runCommand(["restore", backup, node.url, "--topic", "t", "--as", "copy"]);
    await runCommand(["reload", lines, "--url", node.url]);

    expect(await placesOf(node.url, "copy")).toEqual(places);
    expect(await placesOf(node.url, "t")).toEqual(places);
  },
  60_000,
);

test.skipIf(!previous?.isBuilt)(
  "a restore keeps the default partitioner of the last release",
  async () => {
    const { places, backup } = await sourceOf(previous?.program ?? []);
    await using node = await startNode({ dataDir: join(testDirectory(), "data") });

    const { out } = await runCommand(["restore", backup, node.url, "--topic", "t", "--json"]);

    expect(JSON.parse(out)).toMatchObject({ stored: KEYS.length });
    expect(await placesOf(node.url, "t")).toEqual(places);
  },
  60_000,
);

test("a restore and a reload store nothing in a topic whose partitioner would split the keys", async () => {
  const { backup, lines } = await sourceOf(program, "xxhash32");
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  await post(node.url, "/broker/topics", { name: "t", partitions: 2 });

  for (const words of [
    ["restore", backup, node.url, "--topic", "t"],
    ["reload", lines, "--url", node.url],
  ])
    expect(await runCommand(words)).toMatchObject({
      code: 1,
      err: expect.stringContaining("has the partitioner murmur2"),
    });
  expect((await runCommand(["consume", "t", "--url", node.url])).out).toBe("");
  const { out } = await runCommand(["topics", "--url", node.url]);
  expect(JSON.parse(out).partitions).toBe(2);
}, 60_000);

test.each([
  [PARTITIONS + 1, false, "so a key would be in two partitions"],
  [2, true, "not from this backup"],
])("a restore leaves a topic of %d partitions as it is", async (partitions, isLive, cause) => {
  const { backup } = await sourceOf(program);
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  await post(node.url, "/broker/topics", { name: "t", partitions });
  if (isLive) await post(node.url, "/broker/topics/t/produce", {});

  const restore = await runCommand(["restore", backup, node.url, "--topic", "t"]);

  expect(restore).toMatchObject({ code: 1, err: expect.stringContaining(cause) });
  const { out } = await runCommand(["topics", "--url", node.url]);
  expect(JSON.parse(out).partitions).toBe(partitions);
});
