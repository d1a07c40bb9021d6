// Stands in for Kafka's `kafka-topics.sh`, which some tests of librdkafka call to create, grow and delete topics.

import { parseArgs } from "node:util";
import { Kafka, logLevel } from "kafkajs";

const [flag, text] = [{ type: "boolean" }, { type: "string", default: "" }] as const;
const { values } = parseArgs({
  options: {
    create: flag,
    alter: flag,
    delete: flag,
    "bootstrap-server": text,
    "replication-factor": text,
    topic: text,
    partitions: text,
    config: { type: "string", multiple: true, default: [] },
  },
});
const { topic } = values;
const count = Number(values.partitions);
const configEntries = values.config.map((setting) => {
  const [name = "", value = ""] = setting.split("=");
  return { name, value };
});

const admin = new Kafka({
  brokers: [values["bootstrap-server"]],
  logLevel: logLevel.ERROR,
}).admin();
await admin.connect();
if (values.create)
  await admin.createTopics({ topics: [{ topic, numPartitions: count, configEntries }] });
else if (values.alter) await admin.createPartitions({ topicPartitions: [{ topic, count }] });
else await admin.deleteTopics({ topics: [topic] });
await admin.disconnect();
