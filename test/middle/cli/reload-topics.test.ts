// The progress of `ayder reload` does not count for a later topic of the same name.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { runCommand, startNode } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

test("a reload begins again when all its topics are new, and fails when only some are", async () => {
  await using node = await startNode({ dataDir: testDirectory() });
  const file = `${testDirectory()}/records.jsonl`;
  const lineOf = (topic: string) =>
    JSON.stringify({ topic, partition: 0, offset: 0, timestamp_ms: 1, value: "v" });
  await Bun.write(file, `${lineOf("a")}\n${lineOf("b")}\n`);
  const reload = () => runCommand(["reload", file, "--url", node.url]);
  expect((await reload()).out).toContain('"records":2');

  await call(node.url, "/broker/topics/a", { method: "DELETE" });
  await createTopic(node.url, "a", 1);
  expect(await reload()).toMatchObject({
    code: 1,
    err: expect.stringContaining("The topic a was deleted"),
  });

  await call(node.url, "/broker/topics/b", { method: "DELETE" });
  expect((await reload()).out).toContain('"records":2');
  expect((await reload()).out).toContain('"already_there":2');
}, 60_000);
