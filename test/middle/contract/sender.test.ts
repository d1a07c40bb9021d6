// What the commands that send runs of encoded records must do themselves: choose partitions, and notice other writers.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, runCommand, startNode } from "../../support/process/node.ts";
import { startRelay } from "../../support/process/relay.ts";

const directory = temporaryDirectory();
const dataDir = join(directory.path, "data");
let node: RunningNode;
beforeAll(async () => {
  node = await startNode({ dataDir });
}, 60_000);
afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

async function ask(path: string, body?: object) {
  const init = body && { method: "POST", body: JSON.stringify(body) };
  const reply = await fetch(node.url + path, { headers: { authorization: "Bearer dev" }, ...init });
  return JSON.parse(await reply.text());
}
async function fileOf(rows: readonly object[]): Promise<string> {
  const path = join(directory.path, `${crypto.randomUUID()}.ndjson`);
  await Bun.write(path, rows.map((row) => JSON.stringify(row)).join("\n"));
  return path;
}
async function valuesOf(topic: string, partition = 0): Promise<readonly string[]> {
  const { messages } = await ask(`/broker/consume/${topic}/g/${partition}?offset=0&limit=1000`);
  return messages.map(({ value }: { readonly value: string }) => value);
}

test.each(["murmur2", "xxhash32"])(
  "an import puts short and long rows where the node's %s would",
  async (partitioner) => {
    const [imported, produced] = [`imported-${partitioner}`, `produced-${partitioner}`];
    for (const name of [imported, produced])
      await ask("/broker/topics", { name, partitions: 3, partitioner });
    const rows = Array.from({ length: 40 }, (_, i) => ({
      id: `é${i % 13}`,
      text: "x".repeat(i === 20 ? 300_000 : i),
    }));
    const produce = rows.map((value) => ({ topic: produced, key: value.id, value }));
    await ask("/broker/txn", { produce });

    const words = ["import", imported, await fileOf(rows), "--key", "id", "--url", node.url];
    for (const stored of [40, 0])
      expect(JSON.parse((await runCommand(words)).out)).toMatchObject({ stored });

    for (const partition of [0, 1, 2])
      expect(await valuesOf(imported, partition)).toEqual(await valuesOf(produced, partition));
  },
);

test("rows without keys spread evenly", async () => {
  const file = await fileOf(Array.from({ length: 40_000 }, (_, id) => ({ id })));

  await runCommand(["import", "even", file, "--url", node.url]);

  const { partition_details: details } = await ask("/broker/topics/even");
  for (const { next_offset: rows } of details) expect(rows).toBeWithin(4900, 5200);
});

test("the keys of an import follow partitions that are added meanwhile", async () => {
  await ask("/broker/topics", { name: "growing", partitions: 1 });
  using relay = startRelay(node.url, async (path) => {
    if (path.includes("ack=majority"))
      await ask("/broker/topics", { name: "growing", partitions: 2 });
  });
  const file = await fileOf(Array.from({ length: 25_000 }, (_, id) => ({ id })));

  await runCommand(["import", "growing", file, "--key", "id", "--url", relay.url]);

  const { partition_details: details } = await ask("/broker/topics/growing");
  expect(details[0].next_offset + details[1].next_offset).toBe(25_000);
  expect(details[1].next_offset).toBeGreaterThan(4000);
});

test("a restore stores a value that fills a whole body, with its key, header and time", async () => {
  const value = "x".repeat(16 << 20);
  const settings = { "max.message.bytes": "2147483647" };
  await ask("/broker/topics", { name: "full", partitions: 1, settings });
  await fetch(`${node.url}/broker/topics/full/produce?key=k&event_time_ms=5`, {
    method: "POST",
    headers: { authorization: "Bearer dev", "record-a": "1" },
    body: value,
  });
  const backup = join(directory.path, "full.backup");
  await runCommand(["backup", node.url, backup]);

  const words = ["restore", backup, node.url, "--topic", "full", "--as", "copy"];
  expect(await runCommand(words)).toMatchObject({ code: 0 });

  const [copy] = (await ask("/broker/consume/copy/g/0?offset=0")).messages;
  expect({ ...copy, value: copy.value === value }).toMatchObject({
    key: "k",
    headers: { a: "1" },
    event_time_ms: 5,
    value: true,
  });
});

test("a restore stores nothing behind the record of another writer", async () => {
  await ask("/broker/topics", { name: "saved", partitions: 1 });
  await ask("/broker/topics/saved/produce", { from: "backup" });
  const backup = join(directory.path, "saved.backup");
  await runCommand(["backup", node.url, backup]);
  using relay = startRelay(node.url, async (path): Promise<undefined> => {
    if (path.startsWith("/broker/txn")) await ask("/broker/topics/shared/produce", {});
  });

  const { err } = await runCommand([
    "restore",
    backup,
    relay.url,
    "--topic",
    "saved",
    "--as",
    "shared",
  ]);

  expect(err).toContain("another client writes to it");
  expect(await valuesOf("shared")).toEqual(["{}"]);
});
