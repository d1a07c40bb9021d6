// Every request that waits for the log or for a quorum, over both protocols, against everything that can be replaced meanwhile.
// Each gets an answer, and none touches a topic that was created during its wait. `overtaken-waits.test.ts` has the reads.

import { expect, test } from "bun:test";
import { silentLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { INCREMENTAL_ALTER_CONFIGS } from "../../../../src/server/kafka/admin/settings.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
} from "../../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { DELETE_GROUPS, LIST_GROUPS } from "../../../../src/server/kafka/groups/directory.ts";
import { JOIN_GROUP } from "../../../../src/server/kafka/groups/membership.ts";
import {
  OFFSET_COMMIT,
  OFFSET_DELETE,
  OFFSET_FETCH,
} from "../../../../src/server/kafka/groups/offsets.ts";
import { METADATA } from "../../../../src/server/kafka/metadata.ts";
import { KafkaListener } from "../../../../src/server/kafka/mod.ts";
import {
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  INIT_PRODUCER_ID,
} from "../../../../src/server/kafka/transactions.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { KAFKA_ENV, KafkaClient } from "../../../support/kafka.ts";
import { subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

/** Both listeners of a simulated cluster's leader. Topic `t` has two records, a group `g`, and a queue `q` with a dead letter. */
async function startScene() {
  const node = await startHttpNode({ ...KAFKA_ENV, RF_HTTP_THREADS: "0" });
  const { serving } = node;
  const cluster = SimCluster.ready();
  const [leader] = cluster.followers();
  leader.listeners = { sink: serving.completions, use: () => undefined };
  leader.restart();
  const lead = (): void => {
    cluster.settle();
    if (cluster.leader() !== leader)
      cluster.good(cluster.leader().broker.handOver.request(leader.id));
    cluster.until(() => leader.broker.writeGate() === undefined);
  };
  lead();
  const { broker } = leader;
  serving.liveBroker = broker;
  const listener = new KafkaListener(serving, serving.config.kafka!, {
    logger: silentLogger,
    connectionsMax: () => 10,
    die: (error) => {
      throw error;
    },
  });
  const turns = setInterval(() => {
    cluster.pass(10);
    // A tick during a re-sync closes the connections, and would race with the answers.
    if (serving.liveBroker !== undefined) listener.tick();
  }, 1);
  const kafka = await KafkaClient.connect((await listener.start()).port);
  const client = await ContractClient.connect(node.url);
  for (const name of ["t", "dead"]) await client.topic(1, name);
  await client.produce("t", "old", "old");
  await client.post("/broker/groups/t/g/reset", { to: "earliest" });
  await client.call("PUT", "/broker/groups/t/q", { body: '{"mode":"queue","dead_letter":"dead"}' });
  const leased = await client.post("/broker/lease", { topic: "t", group: "q", limit: 2 });
  const [first, lease] = leased.json.messages.map((one: { lease: string }) => one.lease);
  await client.post("/broker/settle", { topic: "t", group: "q", reject: [first] });
  await client.call("PUT", "/kv/n/k", { body: "old" });
  const stop = async (): Promise<void> => {
    kafka[Symbol.dispose]();
    await listener.stop(true);
    await node.stop();
    clearInterval(turns);
  };
  const { url } = node;
  const parts = { url, serving, cluster, leader, broker, client, kafka, lease, lead };
  return { ...parts, [Symbol.asyncDispose]: stop };
}

type Scene = Awaited<ReturnType<typeof startScene>>;

const CHANGES: Readonly<Record<string, (scene: Scene) => void>> = {
  "a re-sync": ({ serving }) => {
    serving.liveBroker = undefined;
  },
  "a re-created topic": ({ cluster, broker }) => {
    const old = broker.topic("t");
    if (old !== undefined) cluster.wait(broker.deletions.deleteTopic(old));
    cluster.topic("t");
  },
  "a lead that is lost and regained": ({ cluster, leader, lead }) => {
    cluster.isolate(leader);
    cluster.until(() => !leader.replica.isLeading);
    cluster.heal();
    lead();
  },
};

/** The partition and the reconnection after it can outlast the time that a read waits for a majority. */
const ANY_READ = "ok or redirect_to_leader or not_leader or no_quorum";

/**
 * The next leader has committed another entry in the place of the write, so it is safe to send again. The node may learn that
 * just as it stands for election, and then knows no leader.
 */
const REPLACED = "redirect_to_leader or not_leader";

/** A write that is safe to repeat does not wait at a leader that is cut off. */
const GIVEN_UP = "timeout";

/** A request of Kafka that needs the broker again after a re-sync has begun. The next tick closes all connections anyway. */
const CLOSED = "Connection closed";

/** A request, and the method of the broker or of its part after whose call it waits. */
type Row = readonly [waitsIn: string, ask: (scene: Scene) => Promise<unknown>];

const http = (waitsIn: string, method: string, path: string, body?: object | string): Row => [
  waitsIn,
  async ({ client, lease }) => {
    const text = typeof body === "object" ? JSON.stringify(body).replace("LEASE", lease) : body;
    const { status, json } = await client.call(method, path, text ? { body: text } : {});
    return status < 300 ? "ok" : json.error;
  },
];

/** The first error anywhere in a reply. */
const errorIn = (reply: unknown): string => {
  const code = Number(/"error":(?!0)(-?\d+)/.exec(JSON.stringify(reply))?.[1] ?? 0);
  return code === 0 ? "ok" : (Object.entries(CODE).find(([, one]) => one === code)?.[0] ?? "");
};

const kafka = (waitsIn: string, api: object, request: object, version?: number): Row => [
  waitsIn,
  (scene) =>
    scene.kafka
      .ask(api as never, request as never, version)
      .then(errorIn, ({ message }) => message),
];

const transactional = (waitsIn: string, api: object, request: object): Row => [
  waitsIn,
  async (scene) => {
    const given = await scene.kafka.ask(INIT_PRODUCER_ID, { id: "x", timeoutMs: 60_000 });
    const sender = { id: "x", producerId: given.producerId, epoch: given.epoch };
    const topics = [{ name: "t", partitions: [0] }];
    if (api === END_TXN) await scene.kafka.ask(ADD_PARTITIONS_TO_TXN, { ...sender, topics });
    return errorIn(
      await scene.kafka.ask(api as never, { ...sender, topics, ...request } as never, 3),
    );
  },
];

const watch: Row = [
  "keyChanges.read",
  async ({ url }) => {
    const headers = { authorization: "Bearer dev" };
    const reply = await fetch(`${url}/kv/n?watch=1&from=1&encoding=text`, { headers });
    let text = "";
    for await (const piece of reply.body ?? []) {
      text += Buffer.from(piece).toString();
      if (text.includes("old")) return "ok";
    }
    return /"(?:reason|error)":"(\w+)"/.exec(text)?.[1];
  },
];

const backup: Row = [
  "readBarrier",
  async ({ url }) => {
    const reply = await fetch(`${url}/admin/backup`, { headers: { authorization: "Bearer dev" } });
    const text = await reply.text();
    return reply.ok ? "ok" : JSON.parse(text).error;
  },
];

const T = "/broker/topics/t";
const POSITION = { topic: "t", group: "g", partition: 0, offset: 0 };
const inT = (partition: object) => [{ name: "t", partitions: [{ partition: 0, ...partition }] }];
const SETTING = { name: "retention.ms", operation: 0, value: "5000000" };
const JOIN = {
  group: "j",
  sessionMs: 30_000,
  rebalanceMs: 30_000,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: subscriptionOf(["t"]) }],
};

/** What each request is answered, in the order of `CHANGES`. A read barrier is confirmed by whichever node leads by then. */
const TABLE: readonly (readonly [name: string, row: Row, ...answers: string[]])[] = [
  ["a produce", http("produce", "POST", `${T}/produce`, "x"), "ok", "ok", REPLACED],
  [
    "a batch",
    http("batches.produce", "POST", `${T}/produce-batch`, { records: [{ value: 1 }] }),
    "ok",
    "ok",
    REPLACED,
  ],
  [
    "a transaction",
    http("transactions.transact", "POST", "/broker/txn", {
      produce: [{ topic: "t", value: "x" }],
      commit: [POSITION],
    }),
    "ok",
    "ok",
    REPLACED,
  ],
  [
    "a timer",
    http("transactions.transact", "PUT", `${T}/schedules/n`, { at_ms: 4e12 }),
    "ok",
    "ok",
    REPLACED,
  ],
  [
    "a list of schedules",
    http("readBarrier", "GET", `${T}/schedules`),
    "ok",
    // The barrier may be confirmed between the deletion and the creation.
    "ok or topic_not_found",
    ANY_READ,
  ],
  ["a put", http("writeKey", "PUT", "/kv/n/k", "new"), "ok", "ok", REPLACED],
  ["a get", http("readBarrier", "GET", "/kv/n/k"), "not_ready", "ok", ANY_READ],
  ["a list of keys", http("readBarrier", "GET", "/kv/n"), "not_ready", "ok", ANY_READ],
  [
    "a deletion by prefix",
    http("readBarrier", "DELETE", "/kv/n?prefix=k"),
    "not_ready",
    "ok",
    ANY_READ,
  ],
  ["a watch", watch, "not_ready", "ok", "ok"],
  ["a backup", backup, "not_ready", "ok", ANY_READ],
  [
    "a new topic",
    http("createTopic", "POST", "/broker/topics", { name: "v" }),
    "ok",
    "ok",
    GIVEN_UP,
  ],
  ["a topic's deletion", http("deletions.deleteTopic", "DELETE", T), "ok", "ok", GIVEN_UP],
  [
    "a change of settings",
    http("bound", "POST", `${T}/settings`, { settings: { "retention.ms": "5000000" } }),
    "not_ready",
    "ok",
    GIVEN_UP,
  ],
  [
    "a retention rule",
    http("bound", "POST", "/broker/retention", { topic: "t", ttl_ms: 5e6 }),
    "ok",
    "ok",
    GIVEN_UP,
  ],
  [
    "a deletion of records",
    http("bound", "POST", "/broker/delete-before", { topic: "t", partition: 0, before_offset: 1 }),
    "ok",
    "ok",
    GIVEN_UP,
  ],
  [
    "a reset",
    http("groupChanges.reset", "POST", "/broker/groups/t/g/reset", { to: "latest" }),
    "ok",
    "topic_not_found",
    ANY_READ,
  ],
  ["a group's deletion", http("deleteGroup", "DELETE", "/broker/groups/t/g"), "ok", "ok", GIVEN_UP],
  [
    "a member's poll",
    http("begin", "GET", "/broker/consume/dead/m?member=a&wait_ms=2000"),
    "not_ready",
    "ok",
    "not_leader",
  ],
  [
    "a new queue",
    http("bound", "PUT", "/broker/groups/t/r", { mode: "queue" }),
    "ok",
    // The topic may be deleted while the dead-letter topic is created.
    "ok or topic_not_found",
    GIVEN_UP,
  ],
  [
    "a settlement",
    http("bound", "POST", "/broker/settle", { topic: "t", group: "q", ack: ["LEASE"] }),
    "ok",
    "ok",
    GIVEN_UP,
  ],
  ["a redrive", http("bound", "POST", "/broker/redrive", { from: "dead" }), "ok", "ok", ANY_READ],
  [
    "Produce",
    [
      "encoded.produce",
      async (scene) => errorIn(await scene.kafka.produce("t", 0, [{ value: "x" }])),
    ],
    "ok",
    "ok",
    "requestTimedOut",
  ],
  [
    "Metadata",
    kafka("readBarrier", METADATA, { topics: [{ name: "t" }] }),
    CLOSED,
    "ok",
    "ok or leaderNotAvailable",
  ],
  [
    "Metadata that creates",
    kafka("create", METADATA, { topics: [{ name: "v" }] }),
    CLOSED,
    "ok",
    "leaderNotAvailable",
  ],
  [
    "CreateTopics",
    kafka("bound", CREATE_TOPICS, { topics: [{ name: "v", partitions: 1, replicas: 1 }] }),
    CLOSED,
    "ok",
    "requestTimedOut",
  ],
  [
    "CreatePartitions",
    kafka("bound", CREATE_PARTITIONS, { topics: [{ name: "t", partitions: 3 }] }),
    "ok",
    "ok",
    "requestTimedOut",
  ],
  [
    "DeleteTopics",
    kafka("bound", DELETE_TOPICS, { topics: [{ name: "t" }] }),
    "ok",
    "ok",
    "requestTimedOut",
  ],
  [
    "IncrementalAlterConfigs",
    kafka("bound", INCREMENTAL_ALTER_CONFIGS, {
      resources: [{ type: 2, name: "t", settings: [SETTING] }],
    }),
    "ok",
    "ok",
    "requestTimedOut",
  ],
  [
    "OffsetCommit",
    kafka("bound", OFFSET_COMMIT, { group: "g", topics: inT({ nextOffset: 1 }) }),
    "ok",
    "ok",
    "notCoordinator",
  ],
  [
    "OffsetDelete",
    kafka("bound", OFFSET_DELETE, { group: "g", topics: inT({}) }),
    "ok",
    "ok",
    "notCoordinator",
  ],
  [
    "OffsetFetch",
    kafka("readBarrier", OFFSET_FETCH, { groups: [{ group: "g", topics: null }] }),
    CLOSED,
    "ok",
    "ok or notCoordinator",
  ],
  ["ListGroups", kafka("groups", LIST_GROUPS, {}), "coordinatorLoading", "ok", "ok"],
  ["DeleteGroups", kafka("bound", DELETE_GROUPS, { groups: ["g"] }), "ok", "ok", "notCoordinator"],
  ["JoinGroup", kafka("join", JOIN_GROUP, JOIN, 3), "ok", "ok", "notCoordinator"],
  [
    "InitProducerId",
    kafka("init", INIT_PRODUCER_ID, { id: "x", timeoutMs: 60_000 }),
    "ok",
    "ok",
    "notCoordinator",
  ],
  [
    "AddPartitionsToTxn",
    transactional("open", ADD_PARTITIONS_TO_TXN, {}),
    "ok",
    "ok",
    "notCoordinator",
  ],
  ["EndTxn", transactional("end", END_TXN, { isCommit: true }), "ok", "ok", "notCoordinator"],
];

/** Lets `change` happen right after the first call of a method. */
function after({ serving, broker }: Scene, name: string, change: () => void): Promise<void> {
  const owners = [broker, broker.kafkaTransactions, broker.kafkaGroups, broker.wantedTopics];
  const [service, method] = name.includes(".") ? name.split(".") : [undefined, name];
  const owner =
    broker[service] ??
    [...owners, serving.deadlines, serving.longPolls].find((one) => method in one);
  const methods = owner as unknown as Record<string, (...all: unknown[]) => unknown>;
  const original = methods[method]!.bind(owner);
  const done = Promise.withResolvers<void>();
  methods[method] = (...all) => {
    methods[method] = original;
    Promise.resolve().then(change).then(done.resolve, done.reject);
    return original(...all);
  };
  return done.promise;
}

for (const [name, [waitsIn, ask], ...answers] of TABLE)
  for (const [i, [what, change]] of Object.entries(CHANGES).entries())
    test(`${name} during ${what} gets ${answers[i]}`, async () => {
      await using scene = await startScene();
      const { broker, cluster, leader, serving } = scene;
      const oldId = broker.topic("t")?.id;
      const changed = after(scene, waitsIn, () => change(scene));

      const [answer] = await Promise.all([ask(scene), changed]);

      expect(answers[i]?.split(" or ")).toContain(answer as string);
      expect([serving.longPolls.polls, serving.deadlines.size]).toEqual([0, 0]);
      cluster.settle();
      const { state } = leader.replica;
      const topic = state.byName("t");
      if (topic === undefined || topic.id === oldId) return;
      expect([topic.partitions, topic.nextOffset[0], topic.settingsText, topic.rule.ttlMs]).toEqual(
        [1, 0, '{"partitioner":"murmur2"}', 0],
      );
      expect([state.groups.sizeOf(topic.id), [...state.queues.all(topic.id)]]).toEqual([0, []]);
    });
