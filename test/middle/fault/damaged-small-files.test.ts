// A real node whose `manifest`, `meta.json` and `state` are damaged, while their copies are intact.

import { expect, test } from "bun:test";
import { readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";
import { createTopic, produceBatch, readAll } from "../../support/process/node-client.ts";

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
