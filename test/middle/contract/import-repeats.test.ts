// `ayder import` stores a file that differs from its earlier import only when it is told to.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { runCommand, startNode } from "../../support/process/node.ts";

test("a corrected file, or the same with other options, is refused", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const file = join(testDirectory(), "stock.csv");
  const run = (...words: string[]) => runCommand([...words, "--url", node.url]);
  const count = async () => (await run("consume", "t", "--raw")).out.trim().split("\n").length;
  const refused = { code: 64, err: expect.stringContaining("--again") };
  await Bun.write(file, "item,count\nnut,4\nbolt,7\n");
  await run("import", "t", file);

  // The same rows twice are of use to nobody, so `--again` is no advice here.
  expect(await run("import", "t", file, "--text", "count")).toMatchObject({
    code: 64,
    err: expect.stringContaining("a new topic, or delete the topic first\n"),
  });
  await Bun.write(file, "item,count\nnut,5\nbolt,7\n");
  expect(await run("import", "t", file)).toMatchObject(refused);
  expect(await count()).toBe(2);

  expect((await run("import", "t", file, "--again")).code).toBe(0);
  expect(await count()).toBe(4);
}, 60_000);
