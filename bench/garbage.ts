// Measures the garbage of a lone request: the growth of a warm node's private memory while its collector is off. That includes
// buffers and native objects. The collector's own log would count the heap's free gaps anew at each collection.
// Usage: bun bench/garbage.ts [--binary F] [--requests 3000] [--only produce,lease]

import { parseArgs } from "node:util";
import { KafkaClient } from "../test/support/kafka.ts";
import { megabytesOf } from "./load/proc.ts";
import { circumstances, keepResult, printTable } from "./load/report.ts";
import {
  benchDirectory,
  freePort,
  type RunningServer,
  startAyder,
  startNoop,
} from "./load/servers.ts";

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: "dist/ayder-linux-x64" },
    requests: { type: "string", default: "3000" },
    only: { type: "string" },
  },
});
const REQUESTS = Number(values.requests);
const VALUE = "x".repeat(64);
const QUEUE = { topic: "jobs", group: "workers" };
const NO_COLLECTOR = { BUN_JSC_useGC: "0" };

async function send({ url }: RunningServer, path: string, body: string | object, method = "POST") {
  const reply = await fetch(`${url}/broker/${path}`, {
    method,
    headers: { authorization: "Bearer dev" },
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
  if (!reply.ok) throw new Error(`${path}: ${await reply.text()}`);
  return (await reply.json()) as { readonly messages?: readonly { readonly lease: string }[] };
}

const rows: string[][] = [];

async function measure(name: string, server: RunningServer, request: () => Promise<unknown>) {
  if (values.only?.split(",").some((word) => name.includes(word)) === false) return;
  for (let i = 0; i < 3 * REQUESTS; i++) await request();
  const warmMB = megabytesOf(server.pid, "RssAnon");
  for (let i = 0; i < REQUESTS; i++) await request();
  const grownMB = megabytesOf(server.pid, "RssAnon") - warmMB;
  rows.push([name, ((1000 * grownMB) / REQUESTS).toFixed(1)]);
}

const about = await circumstances(benchDirectory);
const port = freePort();
await using noop = await startNoop(NO_COLLECTOR);
await using node = await startAyder(values.binary, {
  ...NO_COLLECTOR,
  RF_KAFKA_ADDR: `127.0.0.1:${port}`,
});
for (const name of ["records", "jobs"]) await send(node, "topics", { name, partitions: 1 });
await send(node, "groups/jobs/workers", { mode: "queue" }, "PUT");
for (let i = 0; i < 4; i++)
  await send(node, "topics/jobs/produce-ndjson", `${VALUE}\n`.repeat(REQUESTS));

await measure("an empty route", noop, () => send(noop, "topics/records/produce", VALUE));
await measure("a produce", node, () => send(node, "topics/records/produce", VALUE));
await measure("a transaction of one record", node, () =>
  send(node, "txn", { produce: [{ topic: "records", value: VALUE }] }),
);
let ack: string[] = [];
await measure("a lease, with the ack of the last job", node, async () => {
  const { messages = [] } = await send(node, "lease", { ...QUEUE, limit: 1, ack });
  if (messages.length !== 1) throw new Error("The queue gave no job");
  ack = messages.map(({ lease }) => lease);
});
using kafka = await KafkaClient.connect(port);
await measure("a Kafka Produce and its Fetch", node, async () => {
  const { error, offset } = await kafka.produce("records", 0, [{ value: VALUE }]);
  const code = error || (await kafka.fetch("records", 0, offset)).error;
  if (code !== 0) throw new Error(`Kafka's port answered with the error ${code}`);
});

const header = ["", "KB of garbage"];
printTable(header, rows);
await keepResult("garbage", { ...about, settings: values, header, rows });
