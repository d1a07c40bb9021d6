// An export continues from the marks of its destination, in any log that agrees with them.

import { expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, readdirSync, rmSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produceBatch } from "../../support/process/node-client.ts";
import { startRelay } from "../../support/process/relay.ts";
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

function removeAll(to: string, part: string): void {
  for (const name of readdirSync(to, { recursive: true, encoding: "utf8" }))
    if (name.includes(part)) rmSync(`${to}/${name}`);
}
const moveFilesAway = (to: string) => removeAll(to, ".parquet");

/** Starts a node on a backup of another. */
async function restoredFrom(url: string) {
  const path = testDirectory();
  await runCommand(["backup", url, `${path}/backup`]);
  await runCommand(["restore", `${path}/backup`, `${path}/data`]);
  return startNode({ dataDir: `${path}/data` });
}

/** Returns two data directories of one log, whose topic has 10 records. */
async function twoCopies(): Promise<readonly [string, string]> {
  const [dataDir, copy] = [testDirectory(), testDirectory()];
  await using node = await startNode({ dataDir });
  await createTopic(node.url, "t", 1);
  await add(node.url, 10);
  await node.kill("SIGTERM");
  cpSync(dataDir, copy, { recursive: true });
  return [dataDir, copy];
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

test("a restored log continues a destination only if it has lost none of its records", async () => {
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
  expect(await exported(restored.url, ahead)).toMatch(/^64 .*another record at offset 14/s);
  expect(await exported(node.url, behind)).toMatch(/^64 .*ends at offset 15/s);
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

test("an older copy of the data directory does not continue a destination that is ahead of it", async () => {
  const [dataDir, copy] = await twoCopies();
  await using node = await startNode({ dataDir });
  const to = testDirectory();
  await add(node.url, 6);
  expect(await exported(node.url, to)).toBe(16);
  moveFilesAway(to);
  await using older = await startNode({ dataDir: copy });

  expect(await exported(older.url, to)).toMatch(/^64 .*ends at offset 10/s);
  await add(older.url, 9);
  expect(await exported(older.url, to)).toMatch(/^64 .*another record at offset 15/s);
});

test("a following export stops when its node comes back on an older copy", async () => {
  const [dataDir, copy] = await twoCopies();
  await using node = await startNode({ dataDir });
  await using older = await startNode({ dataDir: copy });
  await add(node.url, 6);
  await add(older.url, 9);
  let hasCommitted = false;
  using relay = startRelay(node.url, (path) => {
    if (path === "/broker/commit") hasCommitted = true;
    else if (hasCommitted) return call(older.url, path);
    return undefined;
  });
  const words = ["export", relay.url, "--topic", "t", "--to", testDirectory()];

  const { code, err } = await runCommand([...words, "--follow", "--every", "20ms"], {
    boundMs: 30_000,
  });

  expect([code, err]).toEqual([64, expect.stringContaining("another record at offset 15")]);
});

test("a restored log continues a destination whose last record retention has deleted", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 2);
  await add(node.url, 3, 1);
  await exported(node.url, to);
  await jsonOf(node.url, "/broker/retention", { topic: "t", partition: 1, ttl_ms: 1 });
  await waitUntil("retention has deleted the records", async () =>
    JSON.stringify(await jsonOf(node.url, "/broker/topics/t")).includes('"start_offset":3'),
  );
  await using restored = await restoredFrom(node.url);
  await add(restored.url, 2);

  expect(await exported(restored.url, to)).toBe(2);
});

test.if(hasMinio())("an export needs no right to delete in a bucket after a restore", async () => {
  await using minio = await startMinio();
  await using node = await startNode({ dataDir: testDirectory() });
  await using guard = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const { method, headers } = request;
      if (method === "DELETE")
        return new Response("<Error><Code>AccessDenied</Code></Error>", { status: 403 });
      const { pathname, search } = new URL(request.url);
      const body = method === "PUT" ? await request.bytes() : null;
      const url = minio.env["RF_BUCKET_ENDPOINT"] + pathname + search;
      return fetch(url, { method, headers, body, decompress: false });
    },
  });
  const env = { ...minio.env, RF_BUCKET_ENDPOINT: guard.url.origin };
  const run = (url: string) =>
    runCommand(["export", url, "--topic", "t", "--to", minio.url], { env });
  const fine = (count: number) => ({ code: 0, out: expect.stringContaining(` ${count} new`) });
  await createTopic(node.url, "t", 1);
  await add(node.url, 3);
  expect(await run(node.url)).toMatchObject(fine(3));
  await using restored = await restoredFrom(node.url);
  await add(restored.url, 2);

  expect(await run(restored.url)).toMatchObject(fine(2));
  expect(await run(restored.url)).toMatchObject(fine(0));
});

test.if(OLD.isBuilt)(
  "the group of a destination of 0.10.0 counts also where it has no file, and the export names it",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const [earlier, to] = [testDirectory(), testDirectory()];
    await createTopic(node.url, "t", 3);
    for (const partition of [0, 1, 2]) await add(node.url, 20, partition);
    await exported(node.url, earlier, [], OLD.program);
    await add(node.url, 4, 1);
    expect(await exported(node.url, to, [], OLD.program)).toBe(4);
    await add(node.url, 1, 2);

    const { out, err } = await runCommand(["export", node.url, "--topic", "t", "--to", to]);

    expect(out).toContain("Exported 1 new");
    expect(err).toContain("continues it at the commits of the group export");
  },
);

test.if(OLD.isBuilt)(
  "after runs of 0.10.0, a destination whose positions are removed continues at its group",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const to = testDirectory();
    await createTopic(node.url, "t", 2);
    for (const chosen of [program, OLD.program, OLD.program]) {
      await add(node.url, 7);
      expect(await exported(node.url, to, [], chosen)).toBe(7);
    }
    await add(node.url, 2);

    expect(await exported(node.url, to)).toMatch(/^64 .*remove the marks \.next-/s);
    removeAll(to, ".next-");
    expect(await exported(node.url, to)).toBe(2);
  },
);

test("a new destination says once that it ignores the commits of its group", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const [first, second] = [testDirectory(), testDirectory()];
  await createTopic(node.url, "t", 1);
  await add(node.url, 3);

  const notes = [];
  for (const to of [first, second, second])
    notes.push((await runCommand(["export", node.url, "--topic", "t", "--to", to])).err);

  expect(notes).toEqual(["", expect.stringContaining("gets every record"), ""]);
});

test("a restored log does not continue a folder that began behind its records", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const to = testDirectory();
  await createTopic(node.url, "t", 1);
  await add(node.url, 2);
  await using restored = await restoredFrom(node.url);
  await add(node.url, 8);
  await jsonOf(node.url, "/broker/delete-before", { topic: "t", partition: 0, before_offset: 10 });
  expect(await exported(node.url, to)).toBe(0);
  await add(restored.url, 10);

  expect(await exported(restored.url, to)).toMatch(/^64 .*another record at offset 0/s);
});
