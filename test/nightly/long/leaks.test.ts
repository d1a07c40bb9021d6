// One process runs each kind of operation at speed, without a restart, and is judged by the bytes that an operation leaves.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { KAFKA_ENV, kafkaPort } from "../../support/kafka.ts";
import { operationsOn, TTL_MS } from "../../support/leaks/operations.ts";
import { privateMib } from "../../support/process/memory.ts";
import { startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

const LANES = 32;
const ROUND_OPERATIONS = 10_000;
const BYTES_MAX = 100;
/** Compiled code and bounded caches grow at first. A leak never stops, so one level stretch of at least so many rounds acquits. */
const LEVEL_ROUNDS = 3;
/** Topics that come and go raise private memory for about 20 rounds, and two stretches must fit after that. */
const ROUNDS_MAX = 60;
const WARM_ROUNDS = 12;

const directory = mkdtempSync(join(tmpdir(), "ayder-leaks-"));
const HEAP_FILE = join(directory, "heap");
const node = await startNode({
  dataDir: join(directory, "data"),
  env: {
    ...KAFKA_ENV,
    BUN_OPTIONS: `--preload=${join(import.meta.dir, "../../support/leaks/heap-probe.ts")}`,
    HEAP_FILE,
    RF_MEMORY_BYTES: "512MiB",
    RF_SEGMENT_BYTES: "4MiB",
    RF_BODY_BYTES_MAX: "2MiB",
    RF_IDEMPOTENCY_TTL_MS: `${TTL_MS}`,
    RF_GROUP_INITIAL_DELAY_MS: "0",
  },
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true });
});
const operations = await operationsOn(node.url, await kafkaPort(node));
let number = 0;

async function liveHeapBytes() {
  writeFileSync(HEAP_FILE, "");
  process.kill(node.pid, "SIGUSR2");
  while (readFileSync(HEAP_FILE).length === 0) await Bun.sleep(10);
  return Number(readFileSync(HEAP_FILE, "utf8"));
}

/** Private memory shows native leaks too, but its garbage and free pages can hide a small one. The live heap cannot. */
async function runRound(operation) {
  const end = number + ROUND_OPERATIONS;
  let mib = Infinity;
  const runLane = async (_, lane) => {
    while (number < end) {
      if (number % 100 === 0) mib = Math.min(mib, privateMib(node.pid));
      await operation(number++, lane);
    }
  };
  await Promise.all(Array.from({ length: LANES }, runLane));
  return { private: mib * 2 ** 20, heap: await liveHeapBytes() };
}

/** Private memory wanders by tens of MiB, so the stretch grows with the run, which makes that count less. */
function growthOf(sizes) {
  const rounds = Math.max(LEVEL_ROUNDS, Math.floor(sizes.length / 3));
  const before = Math.min(...sizes.slice(-2 * rounds, -rounds));
  return (Math.min(...sizes.slice(-rounds)) - before) / (rounds * ROUND_OPERATIONS);
}

async function bytesPerOperation(operation) {
  // The first round also frees what the operation before has left.
  await runRound(operation);
  const rounds = [];
  const least = { private: Infinity, heap: Infinity };
  const bytes = () => Math.round(Math.max(least.private, least.heap));
  while (rounds.length < ROUNDS_MAX && bytes() > BYTES_MAX) {
    rounds.push(await runRound(operation));
    if (rounds.length < 2 * LEVEL_ROUNDS) continue;
    for (const kind of Object.keys(least))
      least[kind] = Math.min(least[kind], growthOf(rounds.map((round) => round[kind])));
  }
  return bytes();
}

// A fresh process grows for about ten rounds, which must not count against the first operation.
beforeAll(async () => {
  for (let round = 0; round < WARM_ROUNDS; round++) await runRound(operations.produce);
}, 900_000);

test.each(Object.keys(operations))(
  "%s leaves nothing in memory",
  async (name) => {
    const bytes = await bytesPerOperation(operations[name]);
    console.log(
      `${name}: ${bytes} bytes per operation, at ${Math.round(privateMib(node.pid))} MiB`,
    );
    expect(bytes).toBeLessThanOrEqual(BYTES_MAX);
  },
  900_000,
);

test("the judge finds an operation that keeps a value of 200 bytes", async () => {
  const keep = async (i) =>
    (await call(node.url, `/kv/kept/${i}`, { method: "PUT", body: "v".repeat(200) })).text();
  expect(await bytesPerOperation(keep)).toBeGreaterThan(BYTES_MAX);
}, 900_000);
