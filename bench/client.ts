// Compares `produce` of the client library with ioredis, which sends `XADD` with auto-pipelining to Redis with
// `appendfsync always`. Each caller awaits one record at a time. The two take turns. Needs redis-server.
// Usage: bun bench/client.ts [--callers 64] [--seconds 2] [--rounds 7] [--bytes 100] [--partitions 1]

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Redis } from "ioredis";
import { Ayder } from "../src/client/mod.ts";
import { freePorts } from "../test/support/process/network.ts";
import { cpuSeconds, startNode } from "../test/support/process/node.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";

const { values } = parseArgs({
  options: {
    callers: { type: "string", default: "64" },
    seconds: { type: "string", default: "2" },
    rounds: { type: "string", default: "7" },
    bytes: { type: "string", default: "100" },
    /** Redis has one stream, so the default is one partition. */
    partitions: { type: "string", default: "1" },
    name: { type: "string", default: "client" },
  },
});
const VALUE = "x".repeat(Number(values.bytes));
const HEADER = ["client", "records/s", "client µs/record", "server µs/record"];
/** A node compiles its code during the first thousands of requests. */
const WARM_UP_SECONDS = 4;

/** A server with its client. */
interface Candidate extends AsyncDisposable {
  readonly name: string;
  readonly pid: number;
  /** Resolves when one record is durable. */
  append(): Promise<unknown>;
  /** The number of records that the server has. */
  count(): Promise<number>;
}

const directory = mkdtempSync(join(tmpdir(), "ayder-client-"));

async function ayder(): Promise<Candidate> {
  const node = await startNode({ dataDir: join(directory, "ayder") });
  const client = new Ayder({ nodes: [node.url] });
  await client.topics.create("events", { partitions: Number(values.partitions) });
  return {
    name: "ayder/client",
    pid: node.pid,
    append: () => client.produce("events", VALUE),
    count: async () =>
      (await client.topics.get("events")).partitions.reduce((sum, it) => sum + it.nextOffset, 0),
    [Symbol.asyncDispose]: () => node[Symbol.asyncDispose](),
  };
}

function redis(): Candidate {
  const [port = 0] = freePorts("127.0.0.1", 1);
  const place = ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", directory];
  // A rewrite of the file would also run during Ayder's turn.
  const rewrite = ["--auto-aof-rewrite-percentage", "0", "--save", ""];
  const server = Bun.spawn(
    ["redis-server", ...place, ...rewrite, "--appendonly", "yes", "--appendfsync", "always"],
    { stdout: "ignore", stderr: "inherit" },
  );
  const client = new Redis({ host: "127.0.0.1", port, enableAutoPipelining: true });
  // The first connections come before the server listens.
  client.on("error", () => undefined);
  return {
    name: "ioredis",
    pid: server.pid,
    append: () => client.xadd("events", "*", "value", VALUE),
    count: () => client.xlen("events"),
    [Symbol.asyncDispose]: async () => {
      client.disconnect();
      server.kill();
      await server.exited;
    },
  };
}

/** Runs one turn, and returns the figures of `HEADER`. */
async function measure(candidate: Candidate, seconds: number): Promise<readonly number[]> {
  const before = await candidate.count();
  const [ours, theirs, startMs] = [
    process.cpuUsage(),
    cpuSeconds(candidate.pid),
    performance.now(),
  ];
  let records = 0;
  const call = async (): Promise<void> => {
    for (; performance.now() < startMs + seconds * 1000; records++) await candidate.append();
  };
  await Promise.all(Array.from({ length: Number(values.callers) }, call));
  const { user, system } = process.cpuUsage(ours);
  const figures = [
    (records * 1000) / (performance.now() - startMs),
    (user + system) / records,
    ((cpuSeconds(candidate.pid) - theirs) * 1e6) / records,
  ];
  const stored = (await candidate.count()) - before;
  if (stored !== records) throw new Error(`${candidate.name} has ${stored} of ${records} records`);
  return figures;
}

try {
  await using ours = await ayder();
  await using theirs = redis();
  const turns = [ours, theirs].map((candidate) => ({
    candidate,
    found: [] as (readonly number[])[],
  }));
  for (const { candidate } of turns) await measure(candidate, WARM_UP_SECONDS);
  for (let round = 0; round < Number(values.rounds); round++)
    for (const { candidate, found } of round % 2 === 0 ? turns : turns.toReversed())
      found.push(await measure(candidate, Number(values.seconds)));
  const rows = turns.map(({ candidate, found }) => [
    candidate.name,
    ...[0, 1, 2].map((at) => median(found.map((it) => it[at] ?? 0)).toFixed(at === 0 ? 0 : 2)),
  ]);
  printTable(HEADER, rows);
  const result = { ...(await circumstances(directory)), settings: values, header: HEADER, rows };
  await keepResult(values.name, result);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
