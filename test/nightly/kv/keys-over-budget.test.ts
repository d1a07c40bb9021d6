// A node applies the keys that a leader has accepted, whatever its own limits are: also those at which version 0.3.0 stopped.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startCluster } from "../../support/process/cluster.ts";
import {
  refusedStart,
  runCommand,
  startNode,
  waitUntil,
  within,
} from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

setDefaultTimeout(300_000);
const OLD = RELEASES.find(({ version, isBuilt }) => version === "0.3.0" && isBuilt);
const program = OLD?.program ?? [];
const LARGE = "x".repeat(1_000_000);

/** The status of a transaction; 0 if the node ended first. */
const transact = (url: string, kv: readonly object[]): Promise<number> =>
  call(url, "/broker/txn", { method: "POST", body: JSON.stringify({ kv }) }).then(
    ({ status }) => status,
    () => 0,
  );
const puts = (keys: readonly string[], value: string) =>
  keys.map((key) => ({ op: "put", key, value }));
const numbered = (count: number, name: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => name(i));

async function metric(url: string, name: string): Promise<number> {
  const text = await (await call(url, "/metrics")).text();
  return Number(new RegExp(`^${name} (.*)$`, "m").exec(text)?.[1]);
}

/** Puts keys in descending order behind a full block. Returns how many were acknowledged. */
async function descend(url: string): Promise<number> {
  const first = numbered(256, (i) => `app/a-${1000 + i}`);
  expect(await transact(url, puts(first, "v"))).toBe(200);
  let stored = 0;
  for (; stored < 52_000; stored += 1000) {
    const keys = numbered(1000, (i) => `app/b-${999_999 - stored - i}`);
    if ((await transact(url, puts(keys, "v"))) !== 200) break;
  }
  return first.length + stored;
}

/** Deletes one large key under 15 spellings of its namespace, and puts 14 others. */
function respell(url: string, round: number): Promise<number> {
  const spelt = (bits: number): string =>
    [..."test"].map((c, i) => ((bits >> i) & 1 ? `%${c.charCodeAt(0).toString(16)}` : c)).join("");
  const old = numbered(15, (bits) => `${spelt(bits)}/${round - 1}-0`);
  const fresh = numbered(14, (i) => `test/${round}-${i}`);
  return transact(url, [...old.map((key) => ({ op: "delete", key })), ...puts(fresh, LARGE)]);
}

test("keys in descending order take little memory", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: { RF_KV_BYTES: "16MiB" } });

  expect(await descend(node.url)).toBe(52_256);
  expect(await metric(node.url, "ayder_key_memory_bytes")).toBeLessThan(5 << 20);
});

test("a key that a transaction deletes under several spellings makes room once", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: { RF_KV_BYTES: "4MiB" } });
  await transact(node.url, puts(["test/0-0"], LARGE));

  expect(await respell(node.url, 1)).toBe(503);
  expect(await transact(node.url, puts(["test/k", "%74est/k"], "v"))).toBe(200);
  expect(await metric(node.url, "ayder_keys")).toBe(2);
});

test.if(OLD !== undefined)("keys in descending order that stopped 0.3.0 open", async () => {
  const options = { dataDir: testDirectory(), env: { RF_KV_BYTES: "16MiB" } };
  await using old = await startNode({ ...options, program });
  const stored = await descend(old.url);
  expect((await within(20_000, "it stops", old.exited)).code).toBe(6);
  expect((await refusedStart({ ...options, program })).code).toBe(6);

  await using node = await startNode(options);

  // The transaction at which the node stopped is committed, though not acknowledged.
  expect(await metric(node.url, "ayder_keys")).toBe(stored + 1000);
  expect(await transact(node.url, puts(["app/new"], "v"))).toBe(200);
});

test.if(OLD !== undefined)("transactions that took 0.3.0 past its limit open", async () => {
  const options = { dataDir: testDirectory(), env: { RF_KV_BYTES: "4MiB" } };
  await using old = await startNode({ ...options, program });
  await transact(old.url, puts(["test/0-0"], LARGE));
  let rounds = 1;
  while ((await respell(old.url, rounds)) === 200) rounds += 1;
  expect((await within(20_000, "it stops", old.exited)).code).toBe(6);
  expect((await refusedStart({ ...options, program })).code).toBe(6);

  await using node = await startNode(options);

  expect(await metric(node.url, "ayder_keys")).toBe(1 + 13 * rounds);
  for (let round = 1; round <= rounds; round++)
    expect(await (await call(node.url, `/kv/test/${round}-13`)).json()).toMatchObject({
      value: btoa(LARGE),
    });
  await node.line("keys_over_budget");
  expect(await transact(node.url, puts(["test/more"], "v"))).toBe(503);
  expect(await transact(node.url, [{ op: "delete", key: "test/1-1" }])).toBe(200);
});

test.if(OLD !== undefined)("empty namespaces that filled the store of 0.3.0 go away", async () => {
  const options = { dataDir: testDirectory(), env: { RF_KV_BYTES: "1MiB" } };
  await using old = await startNode({ ...options, program });
  for (let job = 0; ; job += 50) {
    const keys = numbered(50, (i) => `job-${job + i}/lock`);
    if ((await transact(old.url, puts(keys, "1"))) !== 200) break;
    await transact(
      old.url,
      keys.map((key) => ({ op: "delete", key })),
    );
  }
  expect(await metric(old.url, "ayder_key_namespaces")).toBeGreaterThan(1500);
  await old.kill("SIGTERM");

  await using node = await startNode(options);
  const isRemoved = async () => (await metric(node.url, "ayder_key_namespaces")) <= 128;
  await waitUntil("they are removed", isRemoved, 20_000);

  const again = await call(node.url, "/kv/job-0/lock", { method: "POST", body: LARGE });
  expect(await again.json()).toMatchObject({ cas: 3 });
  const file = join(testDirectory(), "backup");
  expect((await runCommand(["backup", node.url, file])).code).toBe(0);
  // A restore fails unless its state has the hash of the backed-up node.
  expect((await runCommand(["restore", file, testDirectory()])).code).toBe(0);
});

test("a follower with a lower limit stores what the leader accepts, and reports it", async () => {
  await using cluster = await startCluster({
    priorities: [100, 50, 50],
    envOf: (number) => ({ RF_KV_BYTES: number === 2 ? "1MiB" : "128MiB" }),
  });
  const [leader, small] = [cluster.node(0), cluster.node(2)];
  await waitUntil("the first node leads", () => leader.takesWrites());
  for (let round = 0; round < 8; round++) {
    const keys = numbered(10, (i) => `test/${round}-${i}`);
    expect(await transact(leader.url, puts(keys, LARGE))).toBe(200);
  }

  await cluster.same(cluster.nodes);
  await small.line("keys_over_budget");
  expect(await metric(small.url, "ayder_keys_over_budget")).toBe(1);
  expect(await metric(leader.url, "ayder_keys_over_budget")).toBe(0);
  await waitUntil("the leader shows the problem", async () =>
    (await (await call(leader.url, "/admin/problems")).text()).includes("keys_over_budget"),
  );
});
