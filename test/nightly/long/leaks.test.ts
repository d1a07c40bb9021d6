// One process runs each kind of operation at speed, without a restart, and is judged by the bytes that an operation leaves.
// It runs without the last compiler, whose data grows for hours, and with the others compiling early and keeping their code.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { KAFKA_ENV, kafkaPort } from "../../support/kafka.ts";
import { operationsOn, TTL_MS } from "../../support/leaks/operations.ts";
import { trendOf } from "../../support/months/figures.ts";
import { privateMib } from "../../support/process/memory.ts";
import { startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

const LANES = 32;
const ROUND_OPERATIONS = 5000;
const BYTES_MAX = 12;
/** Private memory shows other threads and allocators too. It wanders, so its bytes count for less. */
const PRIVATE_WEIGHT = 0.1;
/** Compiled code and bounded caches grow at first. A leak never stops, so one level stretch of at least so many rounds acquits. */
const LEVEL_ROUNDS = 6;
const ROUNDS_MAX = 100;

const directory = mkdtempSync(join(tmpdir(), "ayder-leaks-"));
const HEAP_FILE = join(directory, "heap");
const node = await startNode({
  dataDir: join(directory, "data"),
  env: {
    ...KAFKA_ENV,
    BUN_OPTIONS: `--preload=${join(import.meta.dir, "../../support/leaks/heap-probe.ts")}`,
    BUN_JSC_useFTLJIT: "0",
    BUN_JSC_jitPolicyScale: "0.01",
    BUN_JSC_forceCodeBlockLiveness: "1",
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

async function liveBytes() {
  writeFileSync(HEAP_FILE, "");
  process.kill(node.pid, "SIGUSR2");
  while (readFileSync(HEAP_FILE).length === 0) await Bun.sleep(10);
  return JSON.parse(readFileSync(HEAP_FILE, "utf8"));
}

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
  return { ...(await liveBytes()), private: mib * 2 ** 20 * PRIVATE_WEIGHT };
}

/** The most that an operation can have left, by the later half of the rounds. A fall counts too, because it could hide a rise. */
function boundOf(sizes) {
  const { slope, error } = trendOf(sizes.slice(-Math.max(LEVEL_ROUNDS, sizes.length >> 1)));
  return (Math.abs(slope) + 2 * error) / ROUND_OPERATIONS;
}

async function bytesPerOperation(
  operation,
  roundsMax = ROUNDS_MAX,
  kinds = ["heap", "native", "private"],
) {
  // The first round also frees what the operation before has left.
  await runRound(operation);
  const rounds = [];
  const least = Object.fromEntries(kinds.map((kind) => [kind, Infinity]));
  const bytes = () => Math.round(Math.max(...Object.values(least)));
  while (rounds.length < roundsMax && bytes() > BYTES_MAX) {
    rounds.push(await runRound(operation));
    if (rounds.length < LEVEL_ROUNDS) continue;
    for (const kind of kinds)
      least[kind] = Math.min(least[kind], boundOf(rounds.map((round) => round[kind])));
  }
  return bytes();
}

// The buffer of the log's newest entries fills slowly with small ones.
beforeAll(async () => {
  for (let round = 0; round < 8; round++) await runRound(operations.produce);
}, 900_000);

test.each(Object.keys(operations))(
  "%s leaves nothing in memory",
  async (name) => {
    const bytes = await bytesPerOperation(operations[name]);
    console.log(`${name}: ${bytes} bytes per operation`);
    expect(bytes).toBeLessThanOrEqual(BYTES_MAX);
  },
  1_800_000,
);

test("the judge finds a leak of about 16 bytes an operation", async () => {
  // A stored key takes about 160 bytes with this value.
  const keep = async (i, lane) => {
    await operations.refusal(i, lane);
    if (i % 10 === 0)
      await (
        await call(node.url, `/kv/kept/${i}`, { method: "PUT", body: "v".repeat(100) })
      ).text();
  };
  expect(await bytesPerOperation(keep, 20, ["heap"])).toBeWithin(BYTES_MAX + 1, 2 * BYTES_MAX);
}, 900_000);
