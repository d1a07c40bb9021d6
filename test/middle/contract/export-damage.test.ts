// `ayder export --data` on the binary: a loss that leaves no gap in the offsets, and files of another cluster.

import { afterAll, expect, test } from "bun:test";
import { cpSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { lockDirectory } from "../../../src/adapters/io/mod.ts";
import { Ayder } from "../../../src/client/mod.ts";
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

test("the records of two clusters are never mixed, and a wrong meta.json hides none", async () => {
  const at = (...parts: string[]) => join(directory.path, ...parts);
  for (const [name, count] of [
    ["own", 1],
    ["other", 3],
  ] as const) {
    await using node = await startNode({ dataDir: at(name) });
    const ayder = new Ayder({ nodes: [node.url] });
    for (let i = 0; i < count; i++) await ayder.produce(name, name, { partition: 0 });
  }
  const exported = async () => {
    const { code, out, err } = await runCommand(["export", "--data", at("own")]);
    return [code, Bun.JSONL.parse(out).map(({ topic, value }) => `${topic}: ${value}`), err];
  };
  const stray = "000000000009.log";

  cpSync(at("other", "000000000001.log"), at("own", stray));
  expect(await exported()).toEqual([3, ["own: own"], expect.stringContaining(`Left out ${stray}`)]);
  for (const name of new Bun.Glob("meta*").scanSync(at("own"))) rmSync(at("own", name));
  expect(await exported()).toEqual([3, [], expect.stringContaining(`has ${stray}`)]);
  rmSync(at("own", stray));
  cpSync(at("other", "meta.json"), at("own", "meta.json"));
  expect(await exported()).toEqual([3, ["own: own"], expect.any(String)]);
});
