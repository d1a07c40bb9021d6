// Measures three nodes whose links have a delay: the latency with one write in flight, and the rate with many. A TCP proxy
// in front of each node's Raft port holds back all bytes. The client has no delay. The delays are interleaved.
// Usage: bun bench/cluster-delay.ts [--delays 0,1,20] [--in-flight 400] [--bytes 100] [--rounds 3] [--seconds 2]

import { once } from "node:events";
import { rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { produceWork, runLoad } from "../src/tools/load/mod.ts";
import { makeCluster } from "../test/support/process/cluster.ts";
import { freePorts } from "../test/support/process/network.ts";
import { NODES, TARGET } from "./cluster-nodes.ts";
import { circumstances, keepResult, median, milliseconds, printTable } from "./load/report.ts";
import { demandGood } from "./load/rounds.ts";
import { benchDirectory, createTopic, scratchDirectory } from "./load/servers.ts";

const { values } = parseArgs({
  options: {
    delays: { type: "string", default: "0,1,20" },
    "in-flight": { type: "string", default: "400" },
    bytes: { type: "string", default: "100" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "2" },
  },
});
const inFlight = Number(values["in-flight"]);
const WARMUP_MS = 400;

/** The present delay of every link, in each direction. */
let delayMs = 0;

/** Passes on the bytes of one direction of a link, in order even when the delay has just changed. */
function forward(from: Socket, to: Socket): void {
  const held: Buffer[] = [];
  const release = (): void => void to.write(held.shift()!);
  from.setNoDelay(true);
  from.on("data", (bytes: Buffer) => {
    held.push(bytes);
    if (delayMs === 0) release();
    else setTimeout(release, delayMs);
  });
  for (const event of ["error", "close"]) from.on(event, () => to.destroy());
}

async function startProxy(host: string, port: number, nodePort: number): Promise<Disposable> {
  const server = createServer((peer) => {
    const node = connect(nodePort, host);
    forward(peer, node);
    forward(node, peer);
  });
  await once(server.listen(port, host), "listening");
  return { [Symbol.dispose]: () => void server.close() };
}

const around = await circumstances(benchDirectory);
await using stack = new AsyncDisposableStack();
const directory = scratchDirectory("delay");
stack.defer(() => rmSync(directory, { recursive: true, force: true }));
const cluster = stack.use(
  await makeCluster({
    hasFullSegments: true,
    nodes: NODES,
    env: { RF_LOG_LEVEL: "warn" },
    dataDirOf: (node) => join(directory, `node${node + 1}`),
  }),
);
for (const node of cluster.nodes) {
  const { raftHost, raftPort } = node;
  const taken = [raftPort, Number(new URL(node.url).port)];
  const nodePort = freePorts(raftHost, 3).find((port) => !taken.includes(port))!;
  stack.use(await startProxy(raftHost, raftPort, nodePort));
  node.start({ RF_HA_BIND: `${raftHost}:${nodePort}` });
}
await cluster.ready();
await createTopic((await cluster.leader()).url, TARGET);

const write = async (connections: number) =>
  demandGood(
    await runLoad({
      url: (await cluster.leader()).url,
      work: produceWork(TARGET, Number(values.bytes)),
      connections,
      warmupMs: WARMUP_MS,
      durationMs: 1000 * Number(values.seconds),
    }),
  );

// An uncounted run warms up the compilers.
await write(inFlight);
const links = values.delays
  .split(",")
  .map((ms) => ({ ms: Number(ms), p50s: [] as number[], rates: [] as number[] }));
for (let round = 0; round < Number(values.rounds); round++)
  for (const { ms, p50s, rates } of links) {
    delayMs = ms;
    p50s.push((await write(1)).latency.p50);
    rates.push((await write(inFlight)).recordsPerSecond);
  }
const header = ["delay each way", "one in flight, p50 ms", `${inFlight} in flight, records/s`];
const rows = links.map(({ ms, p50s, rates }) => [
  `${ms} ms`,
  milliseconds(median(p50s)),
  median(rates).toFixed(0),
]);
printTable(header, rows);
const path = await keepResult("cluster-delay", { ...around, settings: values, header, rows });
console.log(`saved to ${path}`);
