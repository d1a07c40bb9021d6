// An export continues from the marks of its destination, which belong to one topic and one log.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync, rmSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produceBatch } from "../../support/process/node-client.ts";
import { releaseOf } from "../../support/process/releases.ts";

setDefaultTimeout(120_000);
const OLD = releaseOf("0.10.0");

const add = (url: string, count: number, partition = 0) =>
  produceBatch(url, { topic: "t", partition }, new Array<string>(count).fill("{}"));
const jsonOf = async (url: string, path: string, body?: object) =>
  (await call(url, path, body && { method: "POST", body: JSON.stringify(body) })).json();

/** The number of exported records, or the exit status with the error. */
async function exported(url: string, to: string, more: readonly string[] = [], chosen = program) {
  const words = ["export", url, "--topic", "t", "--to", to, "--json", ...more];
  const { code, out, err } = await runCommand(words, { program: chosen });
  return code === 0 ? (JSON.parse(out).records as number) : `${code} ${err}`;
}

function moveFilesAway(to: string): void {
  for (const name of readdirSync(to, { recursive: true, encoding: "utf8" }))
    if (name.endsWith(".parquet")) rmSync(`${to}/${name}`);
}

test("each destination gets every record once, also after a loader and added partitions", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const [first, second] = [testDirectory(), testDirectory()];
  await createTopic(node.url, "t", 2);
  await add(node.url, 30);
  expect(await exported(node.url, first)).toBe(30);
  moveFilesAway(first);
  await createTopic(node.url, "t", 3);
  await add(node.url, 5);
  await add(node.url, 2, 2);

  expect(await exported(node.url, second)).toBe(37);
  expect(await jsonOf(node.url, "/broker/groups/t/export")).toMatchObject({ lag: 7 });
  expect(await exported(node.url, first)).toBe(7);
  expect(await jsonOf(node.url, "/broker/groups/t/export")).toMatchObject({ lag: 0 });
  await call(node.url, "/broker/groups/t/export", { method: "DELETE" });
  expect(await exported(node.url, first)).toBe(0);
  expect(readdirSync(`${first}/partition=0`).filter((name) => /^\.next/.test(name))).toHaveLength(
    1,
  );
});

test.if(OLD.isBuilt)(
  "an export of 0.10.0 continues at its group, which no new destination moves",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const [old, named, fresh] = [testDirectory(), testDirectory(), testDirectory()];
    await createTopic(node.url, "t", 2);
    for (const count of [20, 10]) {
      await add(node.url, count);
      expect(await exported(node.url, old, [], OLD.program)).toBe(count);
      expect(await exported(node.url, named, ["--group", "g"], OLD.program)).toBe(count);
    }
    moveFilesAway(old);
    expect(await exported(node.url, fresh)).toBe(30);
    await add(node.url, 4);
    await add(node.url, 3, 1);
    expect(await exported(node.url, fresh)).toBe(7);

    expect(await exported(node.url, old)).toBe(7);
    expect(await exported(node.url, old)).toBe(0);
    expect(await exported(node.url, named, ["--group", "h"])).toMatch(
      /^64 .*ahead of the group h/s,
    );
    expect(await exported(node.url, named, ["--group", "g"])).toBe(7);
  },
);

test("a restored log continues a destination only if it has its last record", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const [path, behind, ahead] = [testDirectory(), testDirectory(), testDirectory()];
  await createTopic(node.url, "t", 2);
  await add(node.url, 10);
  await exported(node.url, behind);
  await runCommand(["backup", node.url, `${path}/backup`]);
  await add(node.url, 5);
  await exported(node.url, ahead);
  moveFilesAway(ahead);
  await runCommand(["restore", `${path}/backup`, `${path}/data`]);
  await using restored = await startNode({ dataDir: `${path}/data` });
  await add(restored.url, 20);

  expect(await exported(restored.url, behind)).toBe(20);
  expect(await exported(restored.url, ahead)).toMatch(/^64 .*before a restore/s);
  expect(await exported(node.url, behind)).toMatch(/^64 .*another cluster/s);
});

test("a new topic of the name takes over only a destination without records", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const [empty, used] = [testDirectory(), testDirectory()];
  await createTopic(node.url, "t", 1);
  await exported(node.url, empty);
  await add(node.url, 3);
  await exported(node.url, used);
  moveFilesAway(used);
  await call(node.url, "/broker/topics/t", { method: "DELETE" });
  await createTopic(node.url, "t", 1);
  await add(node.url, 8);

  expect(await exported(node.url, empty)).toBe(8);
  expect(await exported(node.url, used)).toMatch(/^64 .*another topic/s);
});

test("a loss stops an export also in a partition that was empty at its last run", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 1);
  await exported(node.url, to);
  await add(node.url, 1);
  await jsonOf(node.url, "/broker/retention", { topic: "t", ttl_ms: 1 });
  await waitUntil("retention has deleted the record", async () =>
    JSON.stringify(await jsonOf(node.url, "/broker/topics/t")).includes('"start_offset":1'),
  );

  expect(await exported(node.url, to)).toMatch(/^1 .*offset_out_of_range.*--skip-deleted/s);
  expect(await exported(node.url, to, ["--skip-deleted"])).toBe(0);
  expect(await exported(node.url, to)).toBe(0);
});
