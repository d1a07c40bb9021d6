// Measures the cost of backups: the time and size of a full backup, of an incremental backup after a little more
// data, and of their verification and restore. Also measures the p99 latency of produce requests with and without a
// concurrent backup, in alternating rounds.
// Usage: bun bench/extra/backup.ts [--binary F] [--gib 1] [--more 0.01] [--rate 5000] [--seconds 10] [--rounds 5]
//        [--name backup]
// Writes bench/results/<name>.json.

import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { produceWork, runLoad } from "../../src/tools/load/mod.ts";
import { circumstances, keepResult, median, milliseconds, printTable } from "../load/report.ts";
import { demandGood } from "../load/rounds.ts";
import { createTopic, freePort, scratchDirectory } from "../load/servers.ts";

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: "dist/ayder-linux-x64" },
    gib: { type: "string", default: "1" },
    more: { type: "string", default: "0.01" },
    rate: { type: "string", default: "5000" },
    seconds: { type: "string", default: "10" },
    rounds: { type: "string", default: "5" },
    name: { type: "string", default: "backup" },
  },
});

const TARGET = { topic: "backup", partition: 0, token: "dev" } as const;
const BATCH_RECORDS = 1000;
const RECORD_BYTES = 500;
/** The benchmark fails if a concurrent backup multiplies the p99 of produce requests by more than this. */
const P99_RATIO_MAX = 1.5;

const directory = scratchDirectory("backup");
const at = (name: string): string => join(directory, name);
mkdirSync(at("data"), { recursive: true });
const port = freePort();
const url = `http://127.0.0.1:${port}`;
const common = { url, protocol: "http1" } as const;

/** Produces records to the benchmarked node until they total `bytes` bytes. */
async function store(bytes: number): Promise<void> {
  const path = `${url}/broker/topics/${TARGET.topic}/produce-ndjson?partition=${TARGET.partition}`;
  for (let done = 0; done < bytes; done += BATCH_RECORDS * RECORD_BYTES) {
    const record = `${done} `.padEnd(RECORD_BYTES, "0123456789");
    const reply = await fetch(path, {
      method: "POST",
      headers: { authorization: `Bearer ${TARGET.token}` },
      body: `${record}\n`.repeat(BATCH_RECORDS),
    });
    if (!reply.ok) throw new Error(`A batch was refused: ${await reply.text()}`);
  }
}

/** Runs a CLI command of the Ayder binary and measures its duration. */
async function timed(step: string, ...argv: readonly string[]) {
  const started = performance.now();
  const child = Bun.spawn([values.binary, ...argv, "--json"], { stdout: "pipe" });
  const [text, code] = await Promise.all([child.stdout.text(), child.exited]);
  const seconds = (performance.now() - started) / 1000;
  if (code !== 0) throw new Error(`${argv.join(" ")} ended with ${code}: ${text}`);
  const { backup_bytes: bytes } = JSON.parse(text) as { readonly backup_bytes?: number };
  return { step, seconds, bytes: bytes ?? 0 };
}

/** Measures the p99 produce latency at a fixed rate. If `isBeside` is true, another client downloads backups at the same time. */
async function p99Of(isBeside: boolean): Promise<number> {
  let isOver = false;
  let reader: ReturnType<typeof Bun.spawn> | undefined;
  const read = async (): Promise<void> => {
    while (isBeside && !isOver) {
      const authorization = `Authorization: Bearer ${TARGET.token}`;
      const words = ["-sf", "-o", "/dev/null", "-H", authorization, `${url}/admin/backup`];
      reader = Bun.spawn(["curl", ...words]);
      const code = await reader.exited;
      if (code !== 0 && !isOver) throw new Error(`curl ended with ${code}`);
    }
  };
  const reading = read();
  const result = await runLoad({
    ...common,
    work: produceWork(TARGET, 64),
    connections: 64,
    durationMs: Number(values.seconds) * 1000,
    warmupMs: 1000,
    ratePerSecond: Number(values.rate),
  });
  isOver = true;
  reader?.kill();
  await reading;
  return demandGood(result).latency.p99;
}

const node = Bun.spawn([values.binary, "--port", String(port), "--data", at("data")], {
  stdout: "ignore",
  stderr: Bun.file(at("log")),
  env: { ...process.env, RF_LOG_LEVEL: "warn" },
});
try {
  const isReady = (): Promise<boolean> =>
    fetch(`${url}/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  while (!(await isReady())) await Bun.sleep(10);
  const around = await circumstances(directory);
  await createTopic(url, TARGET);
  const bytes = Number(values.gib) * 2 ** 30;
  await store(bytes);
  const steps = [
    await timed("backup", "backup", url, at("whole")),
    await timed("verify", "verify", at("whole")),
    await timed("restore", "restore", at("whole"), at("restored")),
  ];
  rmSync(at("restored"), { recursive: true });
  await store(bytes * Number(values.more));
  steps.push(
    await timed("increment", "backup", url, at("increment"), "--since", at("whole")),
    await timed("verify with increment", "verify", at("increment")),
    await timed("restore with increment", "restore", at("increment"), at("restored")),
  );
  printTable(
    ["step", "seconds", "MB"],
    steps.map(({ step, seconds, bytes: own }) => [
      step,
      seconds.toFixed(2),
      own === 0 ? "" : (own / 1e6).toFixed(1),
    ]),
  );

  const rounds = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    // Alternate the order of the runs with and without a backup, so that other load on the machine affects both equally.
    const isFirst = round % 2 === 0;
    const first = await p99Of(!isFirst);
    const second = await p99Of(isFirst);
    const [alone, beside] = isFirst ? [first, second] : [second, first];
    rounds.push({ aloneMs: alone, besideMs: beside, ratio: beside / alone });
  }
  printTable(
    ["produce p99, ms", "alone", "with a backup", "ratio"],
    rounds.map(({ aloneMs, besideMs, ratio }, i) => [
      `round ${i + 1}`,
      milliseconds(aloneMs),
      milliseconds(besideMs),
      ratio.toFixed(2),
    ]),
  );
  const ratio = median(rounds.map((round) => round.ratio));
  console.log(`median ratio ${ratio.toFixed(2)}, the limit is ${P99_RATIO_MAX}`);
  const kept = await keepResult(values.name, { ...around, steps, rounds, ratio });
  console.log(`saved to ${kept}`);
  if (ratio > P99_RATIO_MAX) process.exitCode = 1;
} finally {
  node.kill("SIGKILL");
  await node.exited;
  rmSync(directory, { recursive: true, force: true });
}
