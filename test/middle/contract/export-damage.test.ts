// `ayder export --data` on the binary: a loss that leaves no gap in the offsets.

import { afterAll, expect, test } from "bun:test";
import { truncateSync } from "node:fs";
import { join } from "node:path";
import { lockDirectory } from "../../../src/adapters/io/mod.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { runCommand, startNode } from "../../support/process/node.ts";

const directory = temporaryDirectory();
afterAll(() => directory.clean());

test("an emptied segment is named, with status 3 unless a process uses the directory", async () => {
  const dataDir = join(directory.path, "data");
  const node = await startNode({ dataDir });
  await node.kill("SIGKILL");
  const words = ["export", "--data", dataDir, "--json"];
  expect((await runCommand(words)).code).toBe(0);
  truncateSync(join(dataDir, "000000000001.log"));

  const { code, err } = await runCommand(words);
  expect(code).toBe(3);
  expect(JSON.parse(err).problems).toEqual([expect.stringContaining("000000000001.log")]);

  const lock = lockDirectory(dataDir);
  const inUse = await runCommand(words).finally(lock.release);
  expect(inUse).toMatchObject({ code: 0, err: expect.stringContaining('"in_use":true') });
});
