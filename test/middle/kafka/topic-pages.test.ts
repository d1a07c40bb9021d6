// DescribeTopicPartitions on a running node. The pages in the table are those that Kafka 4 returns.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { DESCRIBE_TOPIC_PARTITIONS, METADATA } from "../../../src/server/kafka/metadata.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import { createTopic } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

const directory = temporaryDirectory();
let node: RunningNode;

beforeAll(async () => {
  const env = { ...KAFKA_ENV, RF_BEARER_TOKENS: "dev,narrow@read=b" };
  node = await startNode({ dataDir: directory.path, env });
  for (const name of ["c", "a", "b"]) await createTopic(node.url, name, 3);
});

afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

/** A page as text: each topic with its partitions or its error, and the next cursor. */
async function page(
  names: string,
  partitionsMax: number,
  from = "",
  token = "dev",
): Promise<string> {
  using client = await KafkaClient.connect(await kafkaPort(node), { token });
  const [name, index] = from.split(":");
  const { topics, next } = await client.ask(DESCRIBE_TOPIC_PARTITIONS, {
    topics: names === "" ? [] : names.split(",").map((name) => ({ name })),
    partitionsMax,
    cursor: from === "" ? null : { name, index: Number(index) },
  });
  const shown = topics.map(({ name, error, partitions }) =>
    error === 0 ? `${name}[${partitions.map(({ index }) => index)}]` : `${name}!${error}`,
  );
  return shown.join(" ") + (next === null ? "" : ` > ${next.name}:${next.index}`);
}

test.each([
  ["c,a,a", 100, "", "a[0,1,2] c[0,1,2]"],
  ["a,aa,b,z,x y", 40, "", "a[0,1,2] aa!3 b[0,1,2] x y!17 z!3"],
  ["", 9, "", "a[0,1,2] b[0,1,2] c[0,1,2]"],
  ["", 3, "", "a[0,1,2] > b:0"],
  ["", 0, "", "a[0] > a:1"],
  ["", 4, "b:1", "b[1,2] c[0,1] > c:2"],
  ["", 4, "aa:1", "b[0,1,2] c[0] > c:1"],
  ["", 4, "a:9", "a[] b[0,1,2] c[0] > c:1"],
  ["a,b,c", 4, "b:2", "b[2] c[0,1,2]"],
  ["a,b", 4, "a:-1", "a!42 b!42"],
  ["a,b", 4, "c:0", "a!42 b!42"],
])("the page of %p with %d partitions from %p is %p", async (names, max, from, expected) => {
  expect(await page(names, max, from)).toBe(expected);
});

test("neither a page nor its cursor tells which forbidden topics exist", async () => {
  expect(await page("", 3, "", "narrow")).toBe("b[0,1,2]");
  expect(await page("a,aa,b", 3, "", "narrow")).toBe("a!29 aa!29 b[0,1,2]");
});

test("a topic is described as in Metadata", async () => {
  using client = await KafkaClient.connect(await kafkaPort(node));
  const request = { topics: [{ name: "a" }], wantsTopicOperations: true };
  const { topics } = await client.ask(METADATA, request);
  expect(await client.ask(DESCRIBE_TOPIC_PARTITIONS, request)).toMatchObject({ topics });
});

test("a page ends after 2,000 partitions, whatever the client asks for", async () => {
  for (let i = 0; i < 8; i++) await createTopic(node.url, `wide${i}`, 256);
  expect(await page("", 2 ** 31 - 1, "wide0:0")).toEndWith(",207] > wide7:208");
});
