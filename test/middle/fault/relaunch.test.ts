// A node starts over once to turn off the runtime's collection timer. Nothing else about its process may change.

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

const wordsOf = (pid, file) =>
  readFileSync(`/proc/${pid}/${file}`, "utf8").split("\0").slice(0, -1);
const timerOf = (pid) => wordsOf(pid, "environ").filter((one) => one.startsWith("BUN_GC_TIMER_"));
const linux = test.if(process.platform === "linux");

linux("the process keeps its id, its arguments and an inherited pipe", async () => {
  const dataDir = `${testDirectory()}/ä b`;
  const wrapper = ["bash", "-c", `exec "$@" --config <(echo 'record_bytes_max = 2048')`, "bash"];
  await using node = await startNode({ dataDir, wrapper });
  expect(timerOf(node.pid)).toEqual(["BUN_GC_TIMER_DISABLE=1"]);
  expect(wordsOf(node.pid, "cmdline")).toContain(dataDir);
  expect((await node.line("starting")).pid).toBe(node.pid);
  const write = { method: "POST", body: "x".repeat(3000) };
  expect((await call(node.url, "/kv/a/b", write)).status).toBe(413);
});

linux("a value that the operator has set stays", async () => {
  await using node = await startNode({
    dataDir: testDirectory(),
    env: { BUN_GC_TIMER_DISABLE: "0" },
  });
  expect(timerOf(node.pid)).toEqual(["BUN_GC_TIMER_DISABLE=0"]);
});

linux("a node with a debugger starts, and keeps the timer", async () => {
  const free = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const env = { BUN_INSPECT: `ws://127.0.0.1:${free.port}/debugger` };
  free.stop(true);
  await using node = await startNode({ dataDir: testDirectory(), env });
  expect((await call(node.url, "/health")).status).toBe(200);
  expect(timerOf(node.pid)).toEqual([]);
});
