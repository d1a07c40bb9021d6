// The partitions of a topic that is created by its first use.

import { expect, test } from "bun:test";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { startNode } from "../../support/process/node.ts";
import { produce } from "../../support/process/node-client.ts";

test("a topic gets one partition through Kafka's port, and eight over HTTP", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: KAFKA_ENV });
  using client = await KafkaClient.connect(await kafkaPort(node));
  const partitionsOf = async (name: string) =>
    only((await client.ask(METADATA, { topics: [{ name }] }, 1)).topics).partitions.length;

  await produce(node.url, { topic: "by-http" }, "1");

  expect([await partitionsOf("by-kafka"), await partitionsOf("by-http")]).toEqual([1, 8]);
}, 60_000);
