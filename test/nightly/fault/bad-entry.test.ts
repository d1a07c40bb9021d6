// Runs the steps of docs/operating/recovery.md for a log entry that cannot be applied, on a single node and on a cluster.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hashOf } from "../../support/process/backup.ts";
import { makeCluster } from "../../support/process/cluster.ts";
import {
  type LogLine,
  refusedStart,
  runCommand,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { call, createTopic, produceBatch, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const ROOT = join(import.meta.dir, "../../..");
const PLANTED = [
  process.execPath,
  "--preload",
  join(ROOT, "test/support/defects/bad-entry.ts"),
  join(ROOT, "src/main.ts"),
];
const RECORDS = 3000;

const put = (url: string, path: string): Promise<Response> =>
  call(url, `/kv/${path}`, { method: "POST", body: "v" });

/** Writes several segments. Returns the state hash. */
async function fill(url: string): Promise<string> {
  await createTopic(url, "orders", 1);
  for (let i = 0; i < RECORDS; i += 300)
    await produceBatch(url, { topic: "orders" }, Array(300).fill("x".repeat(1000)));
  expect((await put(url, "good/before")).status).toBe(200);
  return hashOf(url);
}

function namedIndex(fatal: LogLine | undefined): number {
  expect(fatal?.reason).toBe("broken_invariant");
  const [, index, before] =
    /^Cannot apply log entry (\d+): .* go back to index (\d+) /.exec(fatal?.message ?? "") ?? [];
  expect(Number(before)).toBe(Number(index) - 1);
  return Number(index);
}

const contentOf = (directory: string) =>
  readdirSync(directory)
    .filter((name) => !name.includes("lock"))
    .sort()
    .map((name) => [name, Bun.hash(readFileSync(join(directory, name)))]);

/** Backs a directory up to before an entry, moves it away, and restores the backup in its place. Returns what is left out. */
async function goBack(dataDir: string, index: number, hash: string): Promise<object> {
  const kept = join(testDirectory(), "old");
  const file = join(testDirectory(), "before.backup");
  const content = contentOf(dataDir);
  const command = ["backup", dataDir, file, "--index", String(index - 1)];
  expect((await runCommand(command)).out).toContain(`Left out: entries ${index} to `);
  const backup = await runCommand([...command, "--json"]);
  renameSync(dataDir, kept);
  const restore = await runCommand(["restore", file, dataDir, "--node-id", "node1", "--json"]);
  expect(JSON.parse(restore.out)).toMatchObject({ applied_index: index - 1, state_hash: hash });
  expect(contentOf(kept)).toEqual(content);
  return JSON.parse(backup.out).left_out;
}

async function expectBack(url: string): Promise<void> {
  expect(await readAll(url, "orders", 0)).toHaveLength(RECORDS);
  expect((await call(url, "/kv/good/before")).status).toBe(200);
  expect((await call(url, "/kv/good/after")).status).toBe(404);
  expect((await put(url, "good/new")).status).toBe(200);
}

test("a single node names the entry at every start, and goes back to the state before it", async () => {
  const dataDir = join(testDirectory(), "data");
  const env = SMALL_SEGMENTS;
  const planted = { dataDir, env: { ...env, IGNORES_BAD_ENTRY: "1" }, program: PLANTED };
  await using first = await startNode(planted);
  const hash = await fill(first.url);
  expect((await put(first.url, "bad/key")).status).toBe(200);
  await produceBatch(first.url, { topic: "orders" }, ["late", "later"]);
  await put(first.url, "good/after");
  await first.kill("SIGKILL");

  const index = namedIndex((await refusedStart({ dataDir, env })).fatal);
  expect(await refusedStart({ dataDir, env })).toMatchObject({
    code: 4,
    fatal: { message: expect.stringContaining(`entry ${index}:`) },
  });
  expect((await runCommand(["export", "--data", dataDir])).out).toContain('"later"');
  for (const wrong of [1, index + 100]) {
    const file = join(testDirectory(), "none");
    const refused = await runCommand(["backup", dataDir, file, "--index", String(wrong)]);
    expect(refused).toMatchObject({ code: 64, err: expect.stringContaining("must be from") });
  }

  expect(await goBack(dataDir, index, hash)).toMatchObject({
    first_index: index,
    records: 2,
    key_changes: 2,
  });
  await using node = await startNode({ dataDir, env });
  await expectBack(node.url);
});

test("a cluster that an entry has stopped is formed again from the state before it", async () => {
  await using cluster = await makeCluster({ env: SMALL_SEGMENTS });
  for (const node of cluster.nodes) {
    node.program = PLANTED;
    node.start();
  }
  await cluster.ready();
  const leader = await cluster.leader();
  await waitUntil("the level is raised", async () => ((await leader.featureLevel()) ?? 0) > 0);
  const hash = await fill(leader.url);
  await put(leader.url, "bad/key").catch(() => undefined);
  await waitUntil("no majority is left", () => cluster.running.length < 2);
  const index = namedIndex(await leader.line("fatal"));
  for (const node of cluster.running) await node.kill("SIGTERM");

  const [first, ...others] = [cluster.node(0), cluster.node(1), cluster.node(2)] as const;
  for (const node of cluster.nodes) node.program = undefined;
  for (const node of cluster.nodes) if (node !== leader) node.wipe();
  expect(await goBack(leader.dataDir, index, hash)).toMatchObject({ first_index: index });
  if (leader !== first) renameSync(leader.dataDir, first.dataDir);
  first.start();
  await cluster.ready([first]);
  for (const node of others) {
    node.start();
    const body = { node_id: node.id, advertise_addr: node.raftAddress, http_addr: node.url };
    for (const step of ["add", "promote"])
      await waitUntil(`${step} succeeds`, async () => {
        const sent = step === "add" ? { ...body, priority: 100 } : { node_id: node.id };
        const init = { method: "POST", body: JSON.stringify(sent) };
        return (await call(first.url, `/ha/membership/${step}`, init)).ok;
      });
  }

  await cluster.ready();
  await expectBack((await cluster.leader()).url);
  await cluster.same();
  expect((await cluster.members(first)).filter((member) => member.is_voter)).toHaveLength(3);
});
