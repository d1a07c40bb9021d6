// The page on moving from Kafka: MirrorMaker 2 copies a topic and a group from a real broker to a node, and back.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { DESCRIBE_CONFIGS } from "../../../../src/server/kafka/admin/settings.ts";
import { CREATE_TOPICS } from "../../../../src/server/kafka/admin/topics.ts";
import { FIND_COORDINATOR } from "../../../../src/server/kafka/groups/membership.ts";
import { OFFSET_COMMIT, OFFSET_FETCH } from "../../../../src/server/kafka/groups/offsets.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import { hasJava, jarsOf, startJava } from "../../../support/java.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../../support/kafka.ts";
import { startNode, waitUntil } from "../../../support/process/node.ts";
import { startRealKafka } from "../../../support/real-kafka.ts";

setDefaultTimeout(900_000);
const PAGE = await Bun.file(join(import.meta.dir, "../../../../docs/integrations/kafka.md")).text();
const RECORDS = Array.from({ length: 100 }, (_, i) => ({
  key: `k${i}`,
  value: i % 10 === 0 ? null : `v${i}`,
  timeMs: Date.now() - 86_400_000 + i,
}));

async function fill(client: KafkaClient): Promise<void> {
  const settings = [{ name: "retention.ms", value: "2592000000" }];
  const topics = [{ name: "orders", partitions: 1, replicas: 1, settings }];
  await client.ask(CREATE_TOPICS, { topics, timeoutMs: 60_000 });
  await waitUntil(
    "the records are stored",
    async () => (await client.produce("orders", 0, RECORDS)).error === 0,
  );
  const position = [{ name: "orders", partitions: [{ partition: 0, nextOffset: RECORDS.length }] }];
  await waitUntil("the group has committed", async () => {
    await client.ask(FIND_COORDINATOR, { keys: ["billing"] });
    const reply = await client.ask(OFFSET_COMMIT, { group: "billing", topics: position }, 8);
    return only(only(reply.topics).partitions).error === 0;
  });
}

test.if(hasJava()).each(["to Ayder", "back to Kafka"])(
  "MirrorMaker copies %s",
  async (direction) => {
    const { path, clean } = temporaryDirectory();
    using _directory = { [Symbol.dispose]: clean };
    await using kafka = await startRealKafka();
    await using node = await startNode({ dataDir: join(path, "data"), env: KAFKA_ENV });
    const ports = [kafka.port, await kafkaPort(node)];
    const [fromPort = 0, toPort = 0] = direction === "to Ayder" ? ports : ports.toReversed();
    using from = await KafkaClient.connect(fromPort);
    using to = await KafkaClient.connect(toPort);
    await fill(from);
    const given = PAGE.split("```properties mirror\n")[1]?.split("```")[0] ?? "";
    // Kafka has only one broker here.
    const copies = [
      "",
      "checkpoints.topic.",
      "heartbeats.topic.",
      "offset-syncs.topic.",
      "offset.storage.",
      "status.storage.",
      "config.storage.",
    ];
    const own = [
      ...copies.map((name) => `${name}replication.factor=1`),
      "plugin.discovery=service_load",
      "listeners=http://127.0.0.1:0",
    ];
    const settings = given
      .replace("kafka:9092", `127.0.0.1:${fromPort}`)
      .replace("ayder:9092", `127.0.0.1:${toPort}`);
    await Bun.write(join(path, "mirror.properties"), `${settings}${own.join("\n")}`);

    const main = "org.apache.kafka.connect.mirror.MirrorMaker";
    await using mirror = startJava(
      await jarsOf("mirror"),
      path,
      main,
      "mirror.properties",
      "--clusters",
      "new",
    );

    const committed = await waitUntil(
      "the group is copied",
      async () => {
        if (!mirror.isAlive()) throw new Error(mirror.output());
        await Bun.sleep(500);
        await to.ask(FIND_COORDINATOR, { keys: ["billing"] });
        const { groups } = await to.ask(
          OFFSET_FETCH,
          { groups: [{ group: "billing", topics: null }] },
          8,
        );
        return only(groups).topics[0]?.partitions[0]?.nextOffset;
      },
      400_000,
    );
    expect(committed).toBeWithin(1, RECORDS.length + 1);
    const recordsOf = async (client: KafkaClient) => (await client.fetch("orders", 0, 0)).records;
    await waitUntil(
      "the records are copied",
      async () => (await recordsOf(to)).length === RECORDS.length,
    );
    expect(await recordsOf(to)).toEqual(await recordsOf(from));
    const resources = [{ type: 2, name: "orders", only: ["retention.ms"] }];
    expect(JSON.stringify(await to.ask(DESCRIBE_CONFIGS, { resources }))).toContain('"2592000000"');
  },
);
