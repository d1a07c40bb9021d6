// At the real size of the table, one team's idempotent producers do not push out another's.

import { expect, test } from "bun:test";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import { startNode } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

const IDS_PER_REQUEST = 67_000;

test("a retry is stored once after another team has used 201,000 producer ids", async () => {
  const env = { ...KAFKA_ENV, RF_BEARER_TOKENS: "dev,team-a@write=a.*,team-b@write=b.*" };
  await using node = await startNode({ dataDir: testDirectory(), env });
  for (const name of ["a.t", "b.t"]) await createTopic(node.url, name, 1);
  const port = await kafkaPort(node);
  using a = await KafkaClient.connect(port, { token: "team-a" });
  using b = await KafkaClient.connect(port, { token: "team-b" });
  const pay = () => a.produce("a.t", 0, [{ value: "v" }], { producerId: 7, sequence: 0 });
  expect(await pay()).toMatchObject({ error: 0, offset: 0 });

  for (let request = 0; request < 3; request++) {
    const partitions = Array.from({ length: IDS_PER_REQUEST }, (_, i) => {
      const producerId = 100 + request * IDS_PER_REQUEST + i;
      return { index: 0, records: encodeBatch([{ value: "v" }], { producerId, sequence: 0 }) };
    });
    await b.ask(PRODUCE, { acks: -1, timeoutMs: 60_000, topics: [{ name: "b.t", partitions }] });
  }

  expect(await pay()).toMatchObject({ error: 0, offset: 0 });
  expect((await b.fetch("b.t", 0, 0)).endOffset).toBe(3 * IDS_PER_REQUEST);
  expect(await (await call(node.url, "/admin/shares")).text()).toContain(
    '{"scope":"b.*","used":199999,"refusals":0}',
  );
}, 300_000);
