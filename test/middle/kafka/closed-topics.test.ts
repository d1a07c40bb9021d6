// Closing and expiry, as Kafka's producers meet them.

import { expect, setDefaultTimeout, test } from "bun:test";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

setDefaultTimeout(120_000);

const post = async (url, path, body?) =>
  (await call(url, `/broker/topics/${path}`, { method: "POST", body })).json();

test("an open transaction keeps its topic open, and a closed topic refuses the next one", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: KAFKA_ENV });
  await createTopic(node.url, "t", 1);
  using client = await KafkaClient.connect(await kafkaPort(node));
  const producer = await transactor(() => client, "t", { isVersionTwo: true });
  expect(await producer.send(0, "last")).toBe(0);

  expect((await post(node.url, "t/close")).message).toMatch(/has an open transaction/);
  expect(await producer.end(true)).toBe(0);
  expect((await post(node.url, "t/close")).closed).toBe(true);

  expect(await producer.send(0, "late")).toBe(CODE.policyViolation);
  const page = await (await call(node.url, "/broker/consume/t/g")).json();
  expect(page).toMatchObject({ messages: [{ value: "last" }], closed: true });
});

test("an open transaction keeps its topic from expiring", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: KAFKA_ENV });
  await createTopic(node.url, "t", 1);
  using client = await KafkaClient.connect(await kafkaPort(node));
  const producer = await transactor(() => client, "t", { isVersionTwo: true });
  await producer.send(0, "open");
  const isGone = async (name) => (await call(node.url, `/broker/topics/${name}`)).status === 404;

  await post(node.url, "t/settings", '{"settings":{"expire.after.ms":1}}');
  await post(node.url, "other/produce?expire_after_ms=1000", "v");
  await waitUntil("the other topic has expired", () => isGone("other"));

  expect(await isGone("t")).toBe(false);
  expect(await producer.end(false)).toBe(0);
  await waitUntil("the topic has expired", () => isGone("t"));
});
