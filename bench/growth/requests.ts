// The single requests that `growth.ts` measures: each has about the longest lists that a node takes.

import { encodeText } from "../../src/base/lib/codecs/bytes.ts";
import { putRecord, recordSize } from "../../src/base/model/record.ts";
import { ALL_APIS } from "../../src/server/kafka/protocol.ts";
import { requestFrame } from "../../test/support/kafka.ts";
import { encodeBatch } from "../../test/support/kafka-batch.ts";
import { createTopics, type Request, range, type Subject, send } from "./subject.ts";

const ITEMS = 99_000;
const names = (count = ITEMS): string[] => range(count, (i) => `name-${i}`);
const named = (more: object = {}, count = ITEMS): object[] =>
  names(count).map((name) => ({ name, ...more }));
/** The topic `t`, whose 256 partitions are each named many times. */
const places = (make: (partition: number) => unknown): object[] => [
  { name: "t", partitions: range(ITEMS, (i) => make(i % 256)) },
];
const numbers = (): object[] => places((partition) => partition);
const positions = (): object[] => places((partition) => ({ partition }));
const setting = { type: 2, settings: [{ name: "retention.ms", value: "1000" }] };

/** A request of Kafka's protocol, beside the compacted topic `t`. The reply is not decoded. */
export const kafka = (
  name: string,
  body: (subject: Subject) => object | Promise<object>,
  version?: number,
): Request => ({
  name,
  async prepare(subject) {
    await createTopics(subject, ["t"], 256, "compact");
    const api = ALL_APIS.find((one) => one.name === name.split(":")[0]);
    if (api === undefined) throw new Error(`No request is named ${name}`);
    const frame = requestFrame(api, await body(subject), version);
    return () => subject.kafka.exchange(frame);
  },
});

/** The most topics and partitions that a node has by default. */
const withAllTopics = (body: object) => async (subject: Subject) => {
  await createTopics(subject, names(9900), 10);
  return body;
};

/** A request of HTTP, beside the queue `q` on the topic `t`, with eight records of 520,000 empty headers. */
const reading = (name: string, work: (subject: Subject) => Promise<unknown>): Request => ({
  name: `${name}: 520,000 headers in each record`,
  async prepare(subject) {
    await createTopics(subject, ["t"]);
    await send(subject, "PUT", "/broker/groups/t/q", '{"mode":"queue"}');
    const [headers, value] = [new Uint8Array(1_040_000), encodeText("v")];
    const record = new Uint8Array(recordSize(-1, headers.length, value.length));
    putRecord(record, 0, undefined, headers, value, 0, value.length);
    for (let i = 0; i < 8; i++)
      await send(subject, "POST", "/broker/topics/t/produce-encoded", record);
    return () => work(subject);
  },
});

export const posting = (
  name: string,
  path: string,
  body: () => string | Uint8Array,
  status = 200,
): Request => ({
  name,
  async prepare(subject) {
    await createTopics(subject, ["t"], 256);
    const bytes = Buffer.from(body());
    return () => send(subject, "POST", path, bytes, status);
  },
});

export const batches = (count: number, records: Uint8Array): object => ({
  acks: -1,
  topics: [{ name: "t", partitions: range(count, (i) => ({ index: i % 256, records })) }],
});

export const REQUESTS: readonly Request[] = [
  kafka("CreateTopics: dry run", () => ({
    topics: named({ partitions: 1, replicas: 1 }),
    isDryRun: true,
  })),
  kafka("OffsetFetch: stable, long group name", () => ({
    groups: [{ group: "g".repeat(32_000), topics: numbers() }],
    isStable: true,
  })),
  kafka("Produce: 2,000 batches without keys", () =>
    batches(2000, encodeBatch(range(1000, () => ({})))),
  ),
  kafka("OffsetCommit", () => ({ group: "g", topics: positions() })),
  kafka("Produce: small batches", () => batches(ITEMS, encodeBatch([{ key: "k" }]))),
  kafka("Produce: empty batches", () => batches(ITEMS, new Uint8Array(0))),
  kafka("Fetch", () => ({ replicaId: -1, topics: places((index) => ({ index })) })),
  kafka("ListOffsets", () => ({ topics: places((index) => ({ index, timeMs: -1 })) })),
  kafka("OffsetForLeaderEpoch", () => ({ topics: places((index) => ({ index })) })),
  kafka("Metadata: unknown topics", () => ({ topics: named(), mayCreate: true })),
  kafka("Metadata: one topic many times", () => ({ topics: named({ name: "t" }) })),
  kafka("Metadata: all topics", withAllTopics({ topics: null })),
  kafka("CreateTopics", () => ({ topics: named({ partitions: 1, replicas: 1 }) })),
  kafka("CreatePartitions", () => ({ topics: named({ partitions: 2 }) })),
  kafka("DeleteTopics", () => ({ topics: named() })),
  kafka("DeleteRecords", () => ({ topics: places((index) => ({ index })) })),
  kafka("DescribeConfigs", withAllTopics({ resources: named({ type: 2 }), wantsSynonyms: true })),
  kafka("AlterConfigs", withAllTopics({ resources: named(setting, ITEMS / 2) })),
  kafka("DescribeLogDirs", withAllTopics({ topics: null })),
  kafka("ElectLeaders", () => ({ topics: numbers() })),
  kafka("AlterPartitionReassignments", () => ({ topics: places((index) => ({ index })) })),
  kafka("OffsetFetch: many groups", () => ({ groups: names().map((group) => ({ group })) })),
  kafka("OffsetDelete", () => ({ group: "g", topics: positions() })),
  kafka("DescribeGroups", () => ({ groups: names() })),
  kafka("ConsumerGroupDescribe", () => ({ groups: names() })),
  kafka("DeleteGroups", () => ({ groups: names() })),
  kafka("LeaveGroup", () => ({ group: "g", members: names().map((memberId) => ({ memberId })) })),
  kafka("FindCoordinator", () => ({ keys: names() })),
  kafka("AddPartitionsToTxn", () => ({ id: "id", topics: numbers() })),
  kafka("TxnOffsetCommit", () => ({ id: "id", group: "g", topics: positions() })),
  kafka("DescribeProducers", () => ({
    topics: range(ITEMS / 2, (i) => ({ name: "t", partitions: [i] })),
  })),
  kafka("DescribeTransactions", () => ({ ids: names() })),
  kafka("WriteTxnMarkers", () => ({ markers: range(ITEMS, (producerId) => ({ producerId })) })),
  reading("consume", (subject) => send(subject, "GET", "/broker/consume/t/g/0?offset=0")),
  reading("lease", (subject) =>
    send(subject, "POST", "/broker/lease", '{"topic":"t","group":"q","limit":100}'),
  ),
  reading("search", (subject) => send(subject, "GET", "/broker/topics/t/messages?text=x")),
  posting("produce-batch: 10,000 records with 50 headers", "/broker/topics/t/produce-batch", () => {
    const list = range(50, () => ({ name: "", value: null }));
    return JSON.stringify({ records: range(10_000, () => ({ value: "", header_list: list })) });
  }),
  posting("produce-ndjson: 100,000 lines", "/broker/topics/t/produce-ndjson", () =>
    "{}\n".repeat(100_000),
  ),
  posting(
    "txn: a list of 5 million parts",
    "/broker/txn",
    () => `{"produce":[${"{},".repeat(5e6)}{}]}`,
    413,
  ),
];
