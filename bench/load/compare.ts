// Compares Ayder's produce requests with a no-op route in interleaved rounds. The ratio shows how much of the
// throughput of Bun's HTTP server remains. With `--before`, compares produce and consume requests with those of
// another build.
// Usage: bun bench/load/compare.ts [--binary dist/ayder-linux-x64] [--url U --pid N] [--rounds 5] [--seconds 2]
//        [--connections 64] [--http2 --streams 32] [--both] [--bytes 64] [--noop-only]
//        [--before OTHER/ayder-linux-x64] [--name compare]

import { parseArgs } from "node:util";
import { consumeWork, type LoadResult, produceWork, type Work } from "../../src/tools/load/mod.ts";
import { runLoadOver } from "./protocols.ts";
import { circumstances, keepResult, printTable } from "./report.ts";
import {
  type Contender,
  demandGood,
  runRounds,
  STANDING_HEADER,
  standingRow,
  standings,
} from "./rounds.ts";
import {
  benchDirectory,
  createTopic,
  type RunningServer,
  startAyder,
  startNoop,
} from "./servers.ts";

const { values } = parseArgs({
  options: {
    binary: { type: "string" },
    url: { type: "string" },
    pid: { type: "string" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "2" },
    connections: { type: "string", default: "64" },
    http2: { type: "boolean", default: false },
    streams: { type: "string", default: "32" },
    both: { type: "boolean", default: false },
    bytes: { type: "string", default: "64" },
    "noop-only": { type: "boolean", default: false },
    before: { type: "string" },
    name: { type: "string", default: "compare" },
  },
});

const target = { topic: "bench", partition: 0, token: "dev" };
const WARMUP_MS = 300;
// With `--both`, HTTP/2 uses few connections with many streams, as the specification recommends.
const BOTH_HTTP2_CONNECTIONS = 8;
const PAGE_RECORDS = 100;
/** Name of the baseline server, with which all other benchmarked servers are compared. */
const REFERENCE = values.before === undefined ? "noop" : "before";

function contenders(
  name: string,
  server: Pick<RunningServer, "url" | "pid">,
  work: Work = produceWork(target, Number(values.bytes)),
): Contender<LoadResult>[] {
  const slice = (protocol: "http1" | "http2", connections: number) => (): Promise<LoadResult> =>
    runLoadOver({
      url: server.url,
      serverPids: [server.pid],
      work,
      connections,
      streams: Number(values.streams),
      protocol,
      warmupMs: WARMUP_MS,
      durationMs: Number(values.seconds) * 1000,
    }).then(demandGood);
  const connections = Number(values.connections);
  const what = work.name === "consume" ? "consume " : "";
  const http1 = {
    name: `${name} ${what}http/1.1`,
    against: `${REFERENCE} ${what}http/1.1`,
    slice: slice("http1", connections),
  };
  const http2Connections = values.both ? BOTH_HTTP2_CONNECTIONS : connections;
  const http2 = {
    name: `${name} ${what}http/2`,
    against: `${REFERENCE} ${what}http/2`,
    slice: slice("http2", http2Connections),
  };
  if (values.both) return [http1, http2];
  return values.http2 ? [http2] : [http1];
}

async function main(): Promise<void> {
  const around = await circumstances(benchDirectory);
  await using reference =
    values.before === undefined ? await startNoop() : await startAyder(values.before);
  await using started =
    values["noop-only"] || values.url !== undefined ? undefined : await startAyder(values.binary);
  const given = values.url === undefined ? undefined : { url: values.url, pid: Number(values.pid) };
  const ayder = started ?? given;
  if (ayder !== undefined) await createTopic(ayder.url, target);
  if (values.before !== undefined) await createTopic(reference.url, target);
  const works =
    values.before === undefined ? [undefined] : [undefined, consumeWork(target, PAGE_RECORDS)];
  const all = works.flatMap((work) => [
    ...contenders(REFERENCE, reference, work),
    ...(ayder === undefined ? [] : contenders("ayder", ayder, work)),
  ]);
  // Discard the first measurement of each server: the JIT compiler is still warming up.
  for (const contender of all) await contender.slice();
  const slices = await runRounds(all, Number(values.rounds));
  const table = standings(all, slices);
  printTable(STANDING_HEADER, table.map(standingRow));
  const statuses = Object.fromEntries(
    [...slices].map(([name, own]) => [name, own.map((slice) => slice.statuses)]),
  );
  const path = await keepResult(values.name, {
    ...around,
    settings: values,
    table,
    statuses,
    slices: Object.fromEntries(slices),
  });
  console.log(`saved to ${path}`);
}

await main();
