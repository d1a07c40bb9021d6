// Measures how consumers that read a whole topic affect the writers and the leader. Sends produce requests at a fixed
// rate, alternately without and with such consumers, and counts the elections.
// Usage: bun bench/extra/replay.ts [--mib 1024] [--readers 16] [--rate 1000] [--seconds 15] [--rounds 2] [--nodes 3]
//        [--settle 60]

import { parseArgs } from "node:util";
import { batchWork, consumeWork, produceWork, runLoad } from "../../src/tools/load/mod.ts";
import { startMeasured, TARGET } from "../cluster-nodes.ts";
import { circumstances, keepResult, median, printTable } from "../load/report.ts";

const { values } = parseArgs({
  options: {
    mib: { type: "string", default: "1024" },
    readers: { type: "string", default: "16" },
    rate: { type: "string", default: "1000" },
    seconds: { type: "string", default: "15" },
    rounds: { type: "string", default: "2" },
    nodes: { type: "string", default: "3" },
    /** Seconds between filling the topic and the first round. A virtual disk is slow for a while after gigabytes of writes. */
    settle: { type: "string", default: "60" },
    name: { type: "string", default: "replay" },
    /** URL of the leader. Only for internal use: this program starts itself with this option to run the consumers. */
    from: { type: "string" },
  },
});
const durationMs = Number(values.seconds) * 1000;

if (values.from !== undefined) {
  const work = consumeWork(TARGET, 1000);
  const connections = Number(values.readers);
  const load = { url: values.from, work, connections, durationMs, protocol: "http1" } as const;
  const { recordsPerSecond, bytesReceived, seconds } = await runLoad({ ...load, warmupMs: 0 });
  console.log(
    JSON.stringify({ recordsPerSecond, mibPerSecond: bytesReceived / seconds / 2 ** 20 }),
  );
  process.exit(0);
}

await using measured = await startMeasured({ nodes: Number(values.nodes) });
const { cluster, leader } = measured;
const VALUE_BYTES = 1000;
const batch = batchWork(TARGET, VALUE_BYTES, 1000);
for (let written = 0; written < Number(values.mib); written += 1) {
  const { method, path, headers, body } = batch.request;
  const reply = await fetch(leader.url + path, {
    method,
    headers,
    body: body as unknown as string,
  });
  if (!reply.ok) throw new Error(`Cannot fill the topic: ${await reply.text()}`);
}
await Bun.sleep(Number(values.settle) * 1000);
const termNow = async (): Promise<number> =>
  (await leader.haMetrics()).get("ramforge_ha_term") ?? 0;
const term = await termNow();

const write = () =>
  runLoad({
    url: leader.url,
    work: produceWork(TARGET, 100),
    connections: 16,
    durationMs: durationMs - 2000,
    warmupMs: 1000,
    protocol: "http1",
    ratePerSecond: Number(values.rate),
    serverPids: cluster.nodes.map(({ process }) => process.pid),
  });

const alone: number[] = [];
const beside: number[] = [];
let read = { recordsPerSecond: 0, mibPerSecond: 0 };
for (let round = 0; round < Number(values.rounds); round++) {
  alone.push((await write()).latency.p99);
  const args = ["--from", leader.url, "--readers", values.readers, "--seconds", values.seconds];
  const reader = Bun.spawn([process.execPath, import.meta.path, ...args], { stdout: "pipe" });
  const output = reader.stdout.text();
  beside.push((await write()).latency.p99);
  await reader.exited;
  read = JSON.parse(await output);
  console.log(
    `round ${round + 1}: p99 ${alone.at(-1)} ms alone, ${beside.at(-1)} ms beside readers`,
  );
}
const result = {
  ...(await circumstances(import.meta.dir)),
  readers: Number(values.readers),
  produceP99MsAlone: median(alone),
  produceP99MsBeside: median(beside),
  ratio: median(beside) / median(alone),
  elections: (await termNow()) - term,
  read,
};
printTable(
  ["", "alone", "beside readers"],
  [["produce p99, ms", median(alone).toFixed(1), median(beside).toFixed(1)]],
);
console.log(
  `${result.elections} elections; ${read.mibPerSecond.toFixed(0)} MiB/s read by ${values.readers} consumers`,
);
console.log(await keepResult(values.name, result));
