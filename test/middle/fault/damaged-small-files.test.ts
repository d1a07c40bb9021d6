// A real node whose `manifest`, `meta.json` and `state` are damaged, while their copies are intact.

import { expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";
import { createTopic, produceBatch, readAll } from "../../support/process/node-client.ts";
import { releaseOf } from "../../support/process/releases.ts";

const OLD = releaseOf("0.5.0");
test("a node mends its small files from their copies, and serves all records", async () => {
  const dataDir = testDirectory();
  const path = (name: string): string => join(dataDir, name);
  await using node = await startNode({ dataDir });
  await createTopic(node.url, "orders", 1);
  await produceBatch(node.url, { topic: "orders" }, ["a", "b"]);
  await node.kill("SIGKILL");
  const manifest = readFileSync(path("manifest"));
  manifest.writeUint8(manifest.readUint8(20) ^ 1, 20);
  writeFileSync(path("manifest"), manifest);
  rmSync(path("meta.json"));
  truncateSync(path("state"), 100);

  await using next = await startNode({ dataDir });
  await next.line("small_file_mended");
  expect(await readAll(next.url, "orders", 0)).toHaveLength(2);
  await next.kill("SIGTERM");
  for (const name of ["manifest", "meta.json", "state"])
    expect(readFileSync(path(name))).toEqual(readFileSync(path(`${name}.copy`)));
}, 60_000);

test.if(OLD.isBuilt)(
  "copies that a rollback by hand has left do not count",
  async () => {
    const [dataDir, snapshot] = [testDirectory(), testDirectory()];
    await using old = await startNode({ dataDir, program: OLD.program });
    await createTopic(old.url, "orders", 1);
    await produceBatch(old.url, { topic: "orders" }, ["a"]);
    await old.kill("SIGTERM");
    cpSync(dataDir, snapshot, { recursive: true });
    await using upgraded = await startNode({ dataDir });
    await produceBatch(upgraded.url, { topic: "orders" }, ["b"]);
    await upgraded.kill("SIGTERM");
    for (const name of readdirSync(dataDir)) if (/^\d/.test(name)) rmSync(join(dataDir, name));
    cpSync(snapshot, dataDir, { recursive: true });

    await using node = await startNode({ dataDir });
    expect(await readAll(node.url, "orders", 0)).toHaveLength(1);
  },
  60_000,
);
