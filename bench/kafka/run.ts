// Compares one node of Ayder with Apache Kafka, with its defaults and with `flush.messages=1`, through the same client. The
// brokers are interleaved, and all but the measured one are paused. Needs Go, Java, and Maven or the jars in `KAFKA_LIBS`.
// Usage: bun bench/kafka/run.ts [--rounds 3] [--no-save] [--only LOAD,... | reads | writes | wide] [--limit 20] [--scale 1]
//        [--ayder-only | --beside kafka,kafka-fsync,BINARY] [--binary FILE] [--profile DIR]
// Every option but --rounds implies --no-save. bench/README.md explains them.

import { parseArgs } from "node:util";
import { circumstances, keepResult, printTable } from "../load/report.ts";
import { benchDirectory } from "../load/servers.ts";
import { kafkaRows } from "../pages/kafka.ts";
import { adopt, type Broker, DEFAULT_STORAGE, startAyderBroker, startKafka } from "./brokers.ts";
import { buildClient } from "./client.ts";
import { chooseLoads } from "./loads.ts";
import { compare } from "./rounds.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    "no-save": { type: "boolean" },
    only: { type: "string" },
    "ayder-only": { type: "boolean" },
    beside: { type: "string" },
    binary: { type: "string" },
    limit: { type: "string" },
    scale: { type: "string" },
    profile: { type: "string" },
  },
});
const [rounds, scale] = [Number(values.rounds), Number(values.scale ?? 1)];
const limitSeconds = Number(values.limit ?? 20);
if (!(Number.isInteger(rounds) && rounds >= 1 && scale > 0 && limitSeconds > 0))
  throw new Error("--rounds must be a positive integer, and --scale and --limit positive numbers");
const loads = chooseLoads(values.only?.split(","));
const others = values["ayder-only"] ? [] : (values.beside ?? "kafka,kafka-fsync").split(",");
const isKafka = (name: string) => name === "kafka" || name === "kafka-fsync";
if (others.filter((name) => !isKafka(name)).length > 1)
  throw new Error("--beside takes kafka, kafka-fsync and at most one binary");
/** The delay is long enough for a reader to finish before the compression begins, and short enough to wait for in each round. */
const storage = { ...DEFAULT_STORAGE, compressAfterMs: 5000 };

const around = await circumstances(benchDirectory);
const client = await buildClient();
await using stack = new AsyncDisposableStack();
const brokers: Broker[] = [adopt(stack, await startAyderBroker({ ...values, storage }))];
for (const other of others) {
  const started = isKafka(other)
    ? startKafka(other)
    : startAyderBroker({ name: "before", binary: other, storage });
  brokers.push(adopt(stack, await started));
}
const rows = await compare(brokers, loads, { rounds, scale, limitSeconds });
const shown = kafkaRows(rows);
printTable(shown.header, shown.rows);
if (Object.keys(values).every((name) => name === "rounds")) {
  const method = { compressAfterMs: storage.compressAfterMs, limitSeconds };
  const result = { ...around, settings: values, client, kafka: brokers[1]?.version, method, rows };
  console.log(`saved to ${await keepResult("kafka", result)}`);
}
