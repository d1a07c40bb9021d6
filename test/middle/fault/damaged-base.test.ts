// A real node whose base is damaged after segments were reclaimed.

import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { NodeFiles } from "../../../src/adapters/io/mod.ts";
import { fileName } from "../../../src/engine/log/format/files.ts";
import { manifestOf } from "../../../src/engine/log/format/manifest.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hashOf } from "../../support/process/backup.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import {
  call,
  commit,
  committedOffset,
  createTopic,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";

test("a node starts with all topics, keys and groups after a byte of its base has flipped", async () => {
  const dataDir = testDirectory();
  const env = { ...SMALL_SEGMENTS, RF_SEGMENTS_KEPT: "0" };
  await using node = await startNode({ dataDir, env });
  const { url } = node;
  await createTopic(url, "kept", 1);
  await produceBatch(url, { topic: "kept" }, ["a", "b"]);
  await commit(url, "kept", "billing", 0, 1);
  await call(url, "/kv/config/key", { method: "POST", body: "value" });
  await createTopic(url, "waste", 1);
  for (let i = 0; i < 8; i++)
    await produceBatch(url, { topic: "waste" }, Array(300).fill("x".repeat(1000)));
  await call(url, "/broker/topics/waste", { method: "DELETE" });
  await waitUntil(
    "a segment is reclaimed",
    () => manifestOf(new NodeFiles(dataDir)).compacted !== null,
  );
  const hash = await hashOf(url);
  await node.kill("SIGKILL");
  // The kill may leave the beginning of the next base beside it.
  const path = join(dataDir, fileName(manifestOf(new NodeFiles(dataDir)).base.sequence, "base"));
  const bytes = readFileSync(path);
  bytes.writeUint8(bytes.readUint8(120) ^ 1, 120);
  writeFileSync(path, bytes);

  await using next = await startNode({ dataDir, env });
  await next.line("base_rebuilt");
  expect(await hashOf(next.url)).toEqual(hash);
  expect(await readAll(next.url, "kept", 0)).toHaveLength(2);
  expect(await committedOffset(next.url, "kept", "billing", 0)).toBe(1);
  expect(await (await call(next.url, "/kv/config/key")).json()).toMatchObject({
    value: btoa("value"),
  });
}, 60_000);
