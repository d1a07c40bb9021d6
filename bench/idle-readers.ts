// Measures how long writes and heartbeats take beside readers that wait for 2,048 quiet partitions, or for 256 over HTTP. A
// process of its own plays the readers, so that their replies do not delay the client that measures.
// Usage: bun bench/idle-readers.ts [--binary dist/ayder-linux-x64] [--seconds 10] [--only fetches,polls]

import { rmSync } from "node:fs";
import { connect } from "node:net";
import { parseArgs } from "node:util";
import { FETCH } from "../src/server/kafka/fetch.ts";
import { HEARTBEAT } from "../src/server/kafka/groups/membership.ts";
import { KafkaClient, requestFrame } from "../test/support/kafka.ts";
import { encodeBatch } from "../test/support/kafka-batch.ts";
import { type OwnNode, startOwnNode, threadMs } from "./load/own-node.ts";
import { median, printTable } from "./load/report.ts";
import { freePort, scratchDirectory } from "./load/servers.ts";

const TOPICS = Array.from({ length: 8 }, (_, i) => `wide${i}`);
const PARTITIONS = 256;
const WAIT_MS = 500;

/** How many readers of each kind there are, and whether the measured writes go to their topic, which wakes them all. */
const LOADS = {
  none: { count: 0, isWoken: false },
  fetches: { count: 250, isWoken: false },
  "woken-fetches": { count: 250, isWoken: true },
  "narrow-fetches": { count: 4000, isWoken: false },
  polls: { count: 4000, isWoken: false },
  "woken-tails": { count: 4000, isWoken: true },
};

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    seconds: { type: "string", default: "10" },
    only: { type: "string", default: Object.keys(LOADS).join() },
    /** Set in the readers' process. */
    port: { type: "string" },
  },
});

async function fetchForEver(port: number, names: readonly string[], width: number): Promise<void> {
  const partitions = Array.from({ length: width }, (_, index) => ({ index, maxBytes: 1 << 20 }));
  const topics = names.map((name) => ({ name, partitions }));
  const asked = { replicaId: -1, waitMs: WAIT_MS, minBytes: 1, maxBytes: 1 << 20, topics };
  const frame = requestFrame(FETCH, asked, 11);
  const client = await KafkaClient.connect(port);
  // A reader that has got a record asks for it again, so from then on all are busy.
  void (async () => {
    for (;;) await client.exchange(frame);
  })().catch(() => undefined);
}

function getForEver(port: number, path: string, isRepeated: boolean): Promise<void> {
  const request = `GET ${path} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer dev\r\n\r\n`;
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  socket.on("data", () => isRepeated && socket.write(request));
  return new Promise((resolve) => socket.write(request, () => resolve()));
}

function openReader(load: string, port: number): Promise<void> {
  if (load === "polls") return getForEver(port, `/broker/consume/wide0/g?wait_ms=${WAIT_MS}`, true);
  if (load === "woken-tails") return getForEver(port, "/broker/tail/wide0", false);
  return load === "narrow-fetches"
    ? fetchForEver(port, ["wide0"], 32)
    : fetchForEver(port, TOPICS, PARTITIONS);
}

/** Sends an HTTP write, a Kafka write and a Kafka heartbeat in turn, and returns the times of each, and the main thread's during all. */
async function probe(node: OwnNode, kafka: KafkaClient, topic: string) {
  const batch = encodeBatch([{ value: "v".repeat(600_000) }]);
  const requests = [
    () => node.call("POST", `/broker/topics/${topic}/produce`, "v".repeat(100)),
    () => kafka.produce("busy", 0, batch),
    () => kafka.ask(HEARTBEAT, { group: "g", memberId: "m" }),
  ];
  const times = requests.map(() => [] as number[]);
  const processorMs: number[] = [];
  for (const endMs = performance.now() + 1000 * +values.seconds; performance.now() < endMs; )
    for (const [i, request] of requests.entries()) {
      const [startMs, usedMs] = [performance.now(), threadMs(node.pid)];
      await request();
      times[i]!.push(performance.now() - startMs);
      processorMs.push(threadMs(node.pid) - usedMs);
      await Bun.sleep(40 * Math.random());
    }
  return [...times, processorMs];
}

async function measure(load: keyof typeof LOADS) {
  const [directory, kafkaPort] = [scratchDirectory("idle-readers"), freePort()];
  try {
    const settings = ["env", `RF_KAFKA_ADDR=127.0.0.1:${kafkaPort}`];
    await using node = await startOwnNode(values.binary, directory, settings);
    for (const name of [...TOPICS, "busy"])
      await node.call("POST", "/broker/topics", { name, partitions: PARTITIONS });
    using kafka = await KafkaClient.connect(kafkaPort);
    const port = load.endsWith("fetches") ? kafkaPort : node.port;
    const command = [process.execPath, import.meta.path, "--only", load, "--port", `${port}`];
    await using readers = Bun.spawn(command, { stdout: "pipe", stderr: "inherit" });
    await readers.stdout.getReader().read();
    await Bun.sleep(2000);
    const [startMs, usedMs] = [performance.now(), threadMs(node.pid)];
    const times = await probe(node, kafka, LOADS[load].isWoken ? "wide0" : "busy");
    const busyPercent = (100 * (threadMs(node.pid) - usedMs)) / (performance.now() - startMs);
    const shown = times.map((all) => `${median(all).toFixed(1)}, ${Math.max(...all).toFixed(1)}`);
    return [load, ...shown, busyPercent.toFixed(0)];
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

const loads = values.only.split(",") as (keyof typeof LOADS)[];
if (values.port !== undefined) {
  for (const load of loads)
    for (let i = 0; i < LOADS[load].count; i++) await openReader(load, +values.port);
  console.log("ready");
} else {
  console.log("Milliseconds of a request: the median, and the most");
  printTable(
    ["readers", "HTTP write", "600 KB by Kafka", "heartbeat", "main thread", "its load in %"],
    await Array.fromAsync(loads, measure),
  );
}
