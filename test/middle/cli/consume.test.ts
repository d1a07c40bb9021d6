// `ayder consume` commits only what its reader has taken, and applies its offsets to no other topic or log.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program, runCommand, startNode } from "../../support/process/node.ts";
import { call, createTopic, produceBatch } from "../../support/process/node-client.ts";
import { startRelay } from "../../support/process/relay.ts";

setDefaultTimeout(60_000);
const directory = temporaryDirectory();
const node = await startNode({ dataDir: directory.path });
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

async function fill(url: string, topic: string, count: number): Promise<void> {
  await createTopic(url, topic, 1);
  await produceBatch(
    url,
    { topic, partition: 0 },
    Array.from({ length: count }, (_, i) => `${i}`),
  );
}
const argsOf = (topic: string, url = node.url) => ["consume", topic, "g", "--raw", "--url", url];
const leftOf = async (topic: string, url = node.url) =>
  (await runCommand(argsOf(topic, url))).out.split("\n").length - 1;

test.each([
  ["reads everything", "wc -l", 0],
  ["takes one line", "read line", 2500],
  ["takes a page and a line", "for i in $(seq 1001); do read line; done", 1500],
])("a pipe whose reader %s leaves the rest to the group", async (_, reader, left) => {
  const topic = `pipe-${left}`;
  await fill(node.url, topic, 2500);

  await runCommand(argsOf(topic), { wrapper: ["sh", "-c", `"$@" | { ${reader}; }`, "sh"] });

  expect(await leftOf(topic)).toBe(left);
});

test("the command says that it waits, and commits nothing once a socket is closed unread", async () => {
  await fill(node.url, "socket", 10);
  const reader = spawn("sleep", ["60"], { stdio: ["pipe", "ignore", "ignore"] });
  const [file = "", ...words] = [...program, ...argsOf("socket")];
  const command = spawn(file, words, { stdio: ["ignore", reader.stdin, "pipe"] });
  const exit = once(command, "exit");

  const [note] = await once(command.stderr, "data");
  reader.kill();

  expect(String(note)).toContain("Waiting for the reader");
  await exit;
  expect(await leftOf("socket")).toBe(10);
});

test.each([
  ["page", 1500, "offsets="],
  ["commit", 10, "ayder.consume"],
])("a topic that is created again before a %s stops the command", async (topic, count, part) => {
  await fill(node.url, topic, count);
  using relay = startRelay(node.url, async (path): Promise<undefined> => {
    if (!path.includes(part)) return;
    await call(node.url, `/broker/topics/${topic}`, { method: "DELETE" });
    await fill(node.url, topic, 2000);
  });

  const { code, err } = await runCommand(argsOf(topic, relay.url));

  expect([code, err]).toEqual([1, expect.stringContaining("was deleted")]);
  expect(await leftOf(topic)).toBe(2000);
});

test("a restore between two pages stops the command", async () => {
  await fill(node.url, "restored", 1500);
  const path = testDirectory();
  await runCommand(["backup", node.url, `${path}/backup`]);
  await runCommand(["restore", `${path}/backup`, `${path}/data`]);
  await using restored = await startNode({ dataDir: `${path}/data` });
  using relay = startRelay(node.url, (path) =>
    path.includes("offsets=") ? call(restored.url, path) : undefined,
  );

  const { code, out, err } = await runCommand(argsOf("restored", relay.url));

  expect([code, err]).toEqual([1, expect.stringContaining("was restored")]);
  expect(out.split("\n")).toHaveLength(1001);
});
