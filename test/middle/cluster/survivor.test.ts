// A node that is restarted while both of its peers are dead.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { send } from "../../support/process/cluster-client.ts";
import { program, runCommand, startNode } from "../../support/process/node.ts";

setDefaultTimeout(120_000);

const post = (body: object) => ({ method: "POST", body: JSON.stringify(body) });
const RECORDS = "/broker/consume/t/g/0?offset=0";

let cluster: Cluster;
let node: ClusterNode;
let peers: readonly ClusterNode[];

beforeAll(async () => {
  cluster = await startCluster();
  node = await cluster.leader();
  peers = await cluster.followers();
  await send(node, "POST", "/broker/topics", { name: "t", partitions: 1 });
  await send(node, "POST", "/kv/flags/k", "on");
  await send(node, "POST", "/broker/topics/t/produce", "agreed");
  for (const peer of peers) peer.pause();
  // This entry is on the survivor's disk alone.
  const lone = await send(node, "POST", "/broker/topics/t/produce?timeout_ms=1000", "alone");
  expect(lone.status).toBe(504);
  for (const one of cluster.nodes) await one.kill("SIGKILL");
  node.start();
  await cluster.until("it listens", () => node.ask("/health").then(Boolean, () => false));
});
afterAll(() => cluster[Symbol.asyncDispose]());

test("a local backup waits until the node serves it, and restores only committed records", async () => {
  const path = testDirectory();
  const file = join(path, "backup");
  const dataDir = join(path, "restored");

  const backup = await runCommand(["backup", node.url, file, "--consistency", "local"]);

  expect(backup).toMatchObject({ code: 0, err: expect.stringContaining("may lack the newest") });
  expect(await runCommand(["restore", file, dataDir])).toMatchObject({ code: 0 });
  await using restored = await startNode({ dataDir });
  const consumed = await runCommand(["consume", "t", "--raw", "--url", restored.url]);
  expect(consumed.out).toBe("agreed\n");
});

test("a local read has the committed records, and no others", async () => {
  expect(await (await node.ask("/ready")).json()).toMatchObject({
    reason: "no_leader",
    stale: true,
  });
  const page = await (await node.ask(`${RECORDS}&consistency=local`)).json();
  expect(page).toMatchObject({ messages: [{ offset: 0 }] });
});

test.each([
  [RECORDS],
  ["/broker/topics?limit=5"],
  ["/broker/topics/t?strict=1"],
  ["/broker/topics/t/messages?limit=1"],
  ["/kv/flags/k?timeout_ms=100"],
  ["/kv/flags?timeout_ms=100"],
  ["/broker/sql?timeout_ms=60000", post({ sql: "select count(*) from t" })],
  ["/broker/query?timeout_ms=60000", post({ source: { topic: "t" } })],
])("answers %s only if the read is explicitly local", async (path, init = {}) => {
  expect((await node.ask(path, { ...init })).status).toBe(503);
  expect((await node.ask(`${path}&consistency=local`, { ...init })).status).toBe(200);
});

test("ayder tail waits for a leader, but not for an address at which nothing answers", async () => {
  const dead = peers.map(({ url }) => url).join();
  expect(await runCommand(["tail", "t", "--url", dead])).toMatchObject({ code: 1 });
  const words = ["tail", "t", "--since", "1h", "--raw", "--url", `${node.url},${dead}`];
  await using tail = Bun.spawn([...program, ...words], { stdout: "pipe", stderr: "ignore" });
  expect(await Promise.race([tail.exited, Bun.sleep(4000)])).toBeUndefined();

  peers[0]?.start();

  const { value } = await tail.stdout.getReader().read();
  expect(new TextDecoder().decode(value)).toStartWith("agreed\n");
});
