// Measures the disk space that Ayder and then Kafka keep for JSON events that the producer does not compress. Only Ayder
// gets time after the last write: Kafka never rewrites such a topic. Needs what `run.ts` needs.
// Usage: bun bench/kafka/disk.ts [--mb 2000] [--wait 120] [--no-save] [--ayder-only] [--binary FILE]
// The last two options imply --no-save.

import { parseArgs } from "node:util";
import { circumstances, keepResult } from "../load/report.ts";
import { benchDirectory } from "../load/servers.ts";
import { type Broker, startAyderBroker, startKafka } from "./brokers.ts";
import { buildClient, connectClient } from "./client.ts";

const { values } = parseArgs({
  options: {
    mb: { type: "string", default: "2000" },
    wait: { type: "string", default: "120" },
    "no-save": { type: "boolean" },
    "ayder-only": { type: "boolean" },
    binary: { type: "string" },
  },
});
const { mb, wait, ...unsaved } = values;
const work = { bytes: 1000, records: Number(mb) * 1000 };

/** Fills a broker, and stops it. @returns the bytes that its data directory occupies after the wait. */
async function keptBy(started: Broker, waitSeconds: number): Promise<number> {
  await using broker = started;
  const run = async (kind: "write" | "read") =>
    (await connectClient(broker.address, "events", { kind, ...work }))();
  await run("write");
  await Bun.sleep(waitSeconds * 1000);
  // `du` fails if a file vanishes under it, and still prints the sum.
  const bytes = Number.parseInt(await Bun.$`du -sB1 ${broker.data}`.nothrow().text(), 10);
  // The size counts only if every record is still there.
  const { records, seconds } = await run("read");
  const rate = Math.round(records / seconds);
  console.log(`${broker.name}: ${(bytes / 1e9).toFixed(2)} GB, read back at ${rate} records/s`);
  return bytes;
}

const around = await circumstances(benchDirectory);
await buildClient();
const ayder = await keptBy(await startAyderBroker(values), Number(wait));
const kafka = values["ayder-only"] ? undefined : await keptBy(await startKafka("kafka"), 0);
if (Object.keys(unsaved).length === 0) {
  const result = { ...around, settings: { mb, wait }, ayder, kafka };
  console.log(`saved to ${await keepResult("kafka-disk", result)}`);
}
