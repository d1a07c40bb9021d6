// Topics with settings, and records with traits: one entry for many topics, the feature level, time leads and retention.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { succeed } from "../../../../src/base/lib/result.ts";
import { LEAD_MS_DEFAULT } from "../../../../src/base/model/keyed-commands.ts";
import { traitsOf } from "../../../../src/base/model/record.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const settingsOf = (settings: Record<string, string>) => new Map(Object.entries(settings));

const configure = (node: SimNode, name: string, settings: Record<string, string>) =>
  node.good(
    node.broker.topicChanges.configure([{ name, changesOf: () => succeed(settingsOf(settings)) }]),
  );

test("the topics of a request go into one entry, and a refused one does not stop the others", () => {
  let node = SimNode.ready(simDisk());
  const before = node.replica.appliedIndex;
  const requests = [
    { name: "a", partitions: 2, partitioner: "murmur2" as const },
    { name: "b", partitions: 1, settings: settingsOf({ nonsense: "1" }) },
    { name: "c", partitions: 1, settings: settingsOf({ "retention.ms": "0", "segment.ms": "9" }) },
    { name: "a", partitions: 5 },
  ];
  const idsOf = (isDryRun: boolean) =>
    node
      .good(node.broker.topicChanges.create(requests, isDryRun))
      .map((one) => one.ok && one.value.topicId);

  expect([idsOf(true), node.broker.topic("a")]).toEqual([[1, false, 2, 1], undefined]);
  expect([idsOf(false), node.replica.appliedIndex]).toEqual([[1, false, 2, 1], before + 1]);

  node = node.crashed();
  expect(node.broker.topicSettings(1).partitioner).toBe("murmur2");
  expect([node.broker.topicSettings(2).named, node.broker.retention(2).ttlMs]).toEqual([
    { "segment.ms": "9" },
    1,
  ]);
});

const timed = (eventTimeMs: number) => ({
  partition: 0,
  key: undefined,
  headers: undefined,
  value: encodeText("v"),
  traits: traitsOf(false, false, eventTimeMs),
});

function sendBatch(node: SimNode, topicId: number, eventTimeMs: number) {
  const records = [{ ...timed(eventTimeMs), idempotencyKey: undefined }];
  const rest = { source: encodeText(""), valueBytesMax: 9, idempotencyKey: undefined };
  return node.broker.batches.produce(
    1e6,
    { topicId, records, ack: "configured", ...rest },
    () => 0,
  );
}

function sendTransaction(node: SimNode, eventTimeMs: number): number {
  const produce = [{ topic: "t", ...timed(eventTimeMs) }];
  const rest = { idempotencyKey: undefined, expect: [], commit: [], kv: [], settle: [] };
  node.broker.transactions.transact(2e6, { produce, ack: "configured", ...rest }, () => 0);
  return 2e6;
}

test("an event time raises the time lead on every way in", () => {
  const node = SimNode.ready(simDisk());
  const topicId = node.topic("t");
  const { broker } = node;

  node.produce(topicId, "v", { traits: traitsOf(false, false, broker.now() + 8000) });
  expect(broker.producer.leads.of(topicId, 0)).toBe(2 ** 13);
  sendBatch(node, topicId, broker.now() + 60_000);
  node.outcome(1e6);
  expect(broker.producer.leads.of(topicId, 0)).toBe(2 ** 16);
  node.outcome(sendTransaction(node, broker.now() + 1_000_000));
  expect(broker.producer.leads.of(topicId, 0)).toBe(2 ** 20);
});

test("a record of a batch is refused or has its time lead, also if its event time reaches the limit meanwhile", () => {
  const outcomes = new Set<string>();
  for (let beyondMs = 0; beyondMs < 8; beyondMs++) {
    const node = SimNode.ready(simDisk());
    const topicId = node.topic("t");
    const nowMs = node.broker.now();
    const records = [nowMs, nowMs + LEAD_MS_DEFAULT + beyondMs].map((eventTimeMs) => ({
      ...timed(eventTimeMs),
      idempotencyKey: undefined,
    }));
    const rest = { source: encodeText(""), valueBytesMax: 9, idempotencyKey: undefined };
    node.clock.creepMs = 1;
    node.broker.batches.produce(1e6, { topicId, records, ack: "configured", ...rest }, () => 0);
    node.clock.creepMs = 0;
    node.outcome(1e6);
    outcomes.add(
      `${node.texts(topicId).length} stored, lead ${node.broker.producer.leads.of(topicId, 0)}`,
    );
  }

  expect([...outcomes]).toEqual([`2 stored, lead ${2 ** 22}`, "1 stored, lead 1000"]);
});

test.each([
  [{ "cleanup.policy": "compact" }, 0],
  [{ "retention.ms": "-1" }, 0],
  [{ "cleanup.policy": "compact,delete" }, 1],
])("with %j, retention for all topics deletes %d records", (settings, count) => {
  const node = SimNode.ready(simDisk());
  const topicId = node.topic("t");
  configure(node, "t", settings);
  node.produce(topicId, "v", { key: "k" });
  node.good(
    node.broker.controls.setRetention({ topic: "*", partition: undefined, ttlMs: 1, maxBytes: 0 }),
  );
  node.clock.pass(1000);

  node.broker.compact();
  node.rest();

  expect(node.broker.records.range(topicId, 0).startOffset).toBe(count);
});

test("a message that the dead-letter topic refuses stays, and the queue says why", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const { node } = jobs;
  configure(node, "dead", { "max.message.bytes": "5" });
  jobs.put("too long");
  const settlements = jobs
    .lease()
    .map(({ lease }) => ({ kind: "reject" as const, lease, reason: "" }));

  node.wait(node.broker.queues.settle({ ...QUEUE, settlements }));

  expect(node.broker.queues.show("jobs", "g")).toMatchObject({
    value: { status: { trouble: "dead_letter_refused", dead: 0 } },
  });
});

const COMPACT = { "cleanup.policy": "compact" };
const refusedFor = (reason: string) => ({
  error: { code: "invalid_parameter", message: expect.stringContaining(reason) },
});

test("a topic cannot be compacted while it has a queue, takes dead letters or is in memory", () => {
  const { node } = new Jobs({ deadLetter: "later" });
  const settings = settingsOf(COMPACT);
  const requests = [
    { name: "later", partitions: 1, settings },
    { name: "quick", partitions: 1, settings, mode: "rocket" as const },
  ];

  expect(configure(node, "jobs", COMPACT)).toMatchObject([refusedFor("has the work queue g")]);
  expect(node.good(node.broker.topicChanges.create(requests))).toMatchObject([
    refusedFor("dead letters"),
    refusedFor("in memory"),
  ]);
  node.good(node.broker.queues.delete("jobs", "g"));
  expect(configure(node, "jobs", COMPACT)).toMatchObject([{ ok: true }]);
});

test("work queues refuse a topic that is or was compacted, also after a restart", () => {
  let node = SimNode.ready(simDisk());
  const topicId = node.topic("t");
  node.topic("plain");
  for (const changes of [COMPACT, { "cleanup.policy": "delete" }, { "segment.ms": "9" }]) {
    configure(node, "t", changes);
    node = node.crashed();
    const { queues } = node.broker;
    const set = (topic: string, deadLetter: string) =>
      node.wait(queues.set({ topic, group: "g", settings: { deadLetter }, from: "earliest" }));
    const redriven = node.wait(queues.resend({ topic: "t", max: 1, mayWrite: () => true }));
    for (const outcome of [set("t", ""), set("plain", "t"), redriven])
      expect(outcome).toMatchObject(refusedFor("Topic t is or was compacted"));
  }
  expect(node.broker.topicSettings(topicId).named).toEqual({
    "cleanup.policy": "delete",
    "segment.ms": "9",
  });
});
