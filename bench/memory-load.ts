// Fills the memory of limited nodes with every kind of state, in turn and together, beside kafkajs, SQL, the largest requests, a
// backup and a restart. Exits with 1 if a node passes its limit, loses something, or refuses growth after deletions. Needs root.
// Usage: bun build.ts && bun bench/memory-load.ts [--mib 512] [--nodes 3] [--seed 1] [--disk worker]

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Prng } from "../test/support/prng.ts";
import { waitUntil } from "../test/support/process/node.ts";
import { call } from "../test/support/process/node-client.ts";
import { createTopics, range, type Subject, send } from "./growth/subject.ts";
import { scratchDirectory } from "./load/servers.ts";
import { mibByOwner, startLimited } from "./memory/limited.ts";
import { sendLargest, startNeighbours } from "./memory/neighbours.ts";
import { OWNERS, usedOf } from "./memory/owners.ts";

const FILLS_MAX = 4;

const text = (fallback: string) => ({ type: "string", default: fallback }) as const;
const { values } = parseArgs({
  options: { mib: text("512"), nodes: text("1"), seed: text("1"), disk: text("auto") },
});
const [mib, count, random] = [
  Number(values.mib),
  Number(values.nodes),
  new Prng(Number(values.seed)),
];
const directory = scratchDirectory("memory");
const stored: Record<string, number> = {};
const peaks: number[] = [];
let round = 0;

await using stack = new AsyncDisposableStack();
stack.defer(() => rmSync(directory, { recursive: true, force: true }));

async function start(i: number) {
  const cluster = {
    RF_HA_ENABLED: "1",
    RF_HA_NODE_ID: `n${i}`,
    RF_HA_NODES: range(count, (j) => `n${j}:127.0.0.1:${19_470 + j}:${100 - 40 * j}`).join(),
  };
  const env = { RF_DISK: values.disk, ...(count > 1 && cluster) };
  return stack.use(await startLimited(mib, { dataDir: join(directory, `${i}`), env }));
}

const nodes = await Promise.all(range(count, start));
const get = async ({ url }: Subject, path: string) =>
  JSON.parse(await (await call(url, path)).text());
const leader = () =>
  waitUntil(
    "n0 leads",
    async () =>
      (await get(nodes[0]!, "/admin/overview")).nodes[0].role === "leader"
        ? { ...nodes[0]!, kafka: await nodes[0]!.connect() }
        : undefined,
    120_000,
  );
// A cluster that is still forming closes Kafka's connections.
if (count > 1) await leader().then(() => Bun.sleep(10_000));
let node = await leader();

async function report(stage: string): Promise<void> {
  const mibs = nodes.map(({ peak }) => peak.take());
  peaks.push(...mibs);
  console.log(`${stage}: peak ${mibs} MiB, ${JSON.stringify(await mibByOwner(node.url))}`);
}

async function add(name: string): Promise<number> {
  const added = await OWNERS[name]!.add(node, round++);
  stored[name] = (stored[name] ?? 0) + added;
  return added;
}

async function filledPart(): Promise<number> {
  const { memory } = await get(node, "/admin/shares");
  return memory.used_bytes / memory.max_bytes;
}

/** Adds to one owner until it is refused, has its most, or has had its time or part of the pool. */
async function fill(name: string, part: number, untilMs = Infinity): Promise<void> {
  while ((stored[name] ?? 0) < OWNERS[name]!.most && Date.now() < untilMs)
    if ((await filledPart()) >= part || (await add(name)) === 0) return;
}

for (const owner of Object.values(OWNERS)) await owner.prepare?.(node);
await createTopics(node, ["t"], 256, "compact");
const neighbours = await startNeighbours(node);
const names = Object.keys(OWNERS)
  .map((name) => ({ name, rank: random.u32() }))
  .sort((a, b) => a.rank - b.rank)
  .map(({ name }) => name);
for (const name of names)
  await fill(name, (await filledPart()) + (2 + random.below(12)) / 100, Date.now() + 10_000);
await report("in turn");
// The pool grows when the process returns garbage, which can happen just after it was full.
let fills = 0;
do {
  assert(fills++ < FILLS_MAX, "The pool is not full");
  await Promise.all(names.map((name) => fill(name, 0.999)));
  for (let i = 0; i < 10; i++)
    await Promise.all(names.filter((name) => i === 0 || name !== "delayed").map(add));
} while ((await filledPart()) <= 0.99);
await report(`together ${JSON.stringify(stored)}`);

const backup = call(node.url, "/admin/backup").then(async (reply) => {
  assert.equal(reply.status, 200);
  await reply.body?.pipeTo(new WritableStream());
});
await report(`largest requests ${JSON.stringify(await sendLargest(node))}`);
await backup;
await report(`backup, neighbours ${JSON.stringify(await neighbours.stop())}`);

const held = () =>
  Promise.all(
    ["keys", "schedule_bytes", "topics", "hook_events"].map((table) => usedOf(node, table)),
  );
const before = await held();
assert.equal(before[0], stored["keys"]! + stored["flags"]!);
if (count > 1) {
  await nodes[1]!.node.kill("SIGKILL");
  rmSync(join(directory, "1"), { recursive: true });
  nodes[1] = await start(1);
  const hashes = () =>
    Promise.all(nodes.map(async (one) => JSON.stringify(await get(one, "/admin/state-hash"))));
  await waitUntil(
    "the states are equal",
    async () => new Set(await hashes()).size === 1 || undefined,
    300_000,
  );
  await report("re-sync");
}
await node.node.kill("SIGKILL");
nodes[0] = await start(0);
node = await leader();
assert.deepEqual(await held(), before);
await neighbours.verify(node);
await report("restart");

for (const path of ["/broker/topics/timers", "/broker/topics/delayed"])
  await send(node, "DELETE", path);
await waitUntil(
  "the memory is free",
  async () => (await filledPart()) < 0.97 || undefined,
  120_000,
);
await OWNERS["timers"]!.prepare?.(node);
assert.equal(await add("timers"), 1000);
await report("deletions");
assert(Math.max(...peaks) < mib, `A node has taken ${Math.max(...peaks)} MiB`);
