// One broker of Apache Kafka on a loopback port, with which tests compare a node.

import { join } from "node:path";
import { METADATA } from "../../src/server/kafka/metadata.ts";
import { temporaryDirectory } from "./disk/real-disk.ts";
import { jarsOf, startJava } from "./java.ts";
import { KafkaClient } from "./kafka.ts";
import { freePorts } from "./process/network.ts";
import { waitUntil } from "./process/node.ts";

/** Starts a broker with Kafka's defaults, as far as one node allows. */
export async function startRealKafka(): Promise<AsyncDisposable & { readonly port: number }> {
  const [port = 0, controller] = freePorts("127.0.0.1", 2);
  const { path, clean } = temporaryDirectory();
  const file = join(path, "server.properties");
  const internal = ["offsets.topic", "transaction.state.log"].flatMap((name) => [
    `${name}.replication.factor=1`,
    `${name}.num.partitions=1`,
  ]);
  const settings = [
    ...["node.id=1", "process.roles=broker,controller", `log.dirs=${path}/data`],
    `listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controller}`,
    ...[
      "controller.listener.names=CONTROLLER",
      `controller.quorum.voters=1@127.0.0.1:${controller}`,
    ],
    ...[...internal, "transaction.state.log.min.isr=1", "log.cleaner.dedupe.buffer.size=8000000"],
  ];
  await Bun.write(file, settings.join("\n"));
  const jars = await jarsOf("kafka");
  await startJava(
    jars,
    path,
    "kafka.tools.StorageTool",
    "format",
    "-t",
    "YXlkZXItdGVzdHMtMDAwMQ",
    "-c",
    file,
  ).exited;
  const broker = startJava(jars, path, "kafka.Kafka", file);
  const stop = async (): Promise<void> => {
    await broker[Symbol.asyncDispose]();
    clean();
  };
  const answers = async (): Promise<boolean> => {
    if (!broker.isAlive()) throw new Error(broker.output());
    using client = await KafkaClient.connect(port);
    const reply = await client.ask(METADATA, { topics: [] }, 12).catch(() => undefined);
    return reply?.brokers.length === 1;
  };
  await waitUntil("Kafka answers", answers, 300_000).catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return { port, [Symbol.asyncDispose]: stop };
}
