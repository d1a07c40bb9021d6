// What each request of Kafka's protocol needs. A client sends the rows in this order, and some build on earlier replies.

import { ALL_APIS } from "../../../src/server/kafka/protocol.ts";
import type { KafkaClient } from "../../support/kafka.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import { subscriptionOf } from "../../support/kafka-consumer-bytes.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { commit } from "../shares/scene.ts";
import { type Needs, RIGHTS } from "./actors.ts";
import { MOVES_REDRIVE } from "./http-rows.ts";
import { ANYBODY, here, named, onAll, type Row, type Scene, somewhere } from "./scene.ts";

/** Kafka's error numbers. */
const UNKNOWN_TOPIC = 3;
const BEING_CREATED = 5;
const UNKNOWN_MEMBER = 25;
const ILLEGAL_SASL_STATE = 34;
const POLICY_VIOLATION = 44;
const INVALID_TXN_STATE = 48;
const SECURITY_DISABLED = 54;
const DELEGATION_DISABLED = 61;
const GROUP_NOT_FOUND = 69;
const ELECTION_NOT_NEEDED = 84;
const NO_REASSIGNMENT = 85;
const UNKNOWN_TRANSACTIONAL_ID = 105;
const TOPIC_RESOURCE = 2;
const TRANSACTIONAL = 16;

interface More extends Pick<Row, "variant" | "passes" | "refuses" | "shows"> {
  readonly version?: number;
  /** Keeps what a successful reply has given. */
  readonly keep?: (scene: Scene, reply: never) => void;
}

const apiOf = (wanted: string) =>
  ALL_APIS.find(({ name }) => name === wanted) as Parameters<KafkaClient["ask"]>[0];

/** The newest version of each request that a node takes, by its key. */
export async function versionsOf(kafka: KafkaClient): Promise<ReadonlyMap<number, number>> {
  const reply = await kafka.ask(apiOf("ApiVersions"), {}, 0);
  const { apis } = reply as { apis: { key: number; to: number }[] };
  return new Map(apis.map(({ key, to }) => [key, to]));
}

function row(
  request: string,
  needs: Needs,
  body: (scene: Scene) => object = () => ({}),
  { version = Infinity, keep, ...more }: More = {},
): Row {
  const api = apiOf(request);
  return {
    request,
    needs,
    ...more,
    async send(scene) {
      const newest = Math.min(version, scene.versions.get(api.key) ?? 0);
      const reply = await scene.kafka.ask(api, await body(scene), newest);
      const errors = new Set<number>();
      const text = JSON.stringify(reply, (name, value) => {
        if (name === "error" && value !== 0) errors.add(value);
        return value;
      });
      if (errors.size === 0) keep?.(scene, reply as never);
      return { errors: [...errors], text };
    },
  };
}

const [READ, PRODUCE, ADMIN] = [here("read"), here("produce"), here("admin")];
const CONSUME = named(here("consume"));
/** Requests that name no topic. */
const TRANSACT = named(somewhere("produce", "consume"));

const topicsOf = (name: string, partition: unknown) => [{ name, partitions: [partition] }];
const inTopic =
  (partition: unknown, more = {}) =>
  ({ topic }: Scene) => ({ topics: topicsOf(topic, partition), timeoutMs: 30_000, ...more });
const listed: More = { shows: ({ topic }) => `"${topic}"` };
const POSITION = { partition: 0, nextOffset: 2 };
const sender = ({ id, producer }: Scene) => ({ id, ...producer });
const member = ({ id, member }: Scene) => ({ group: id, ...member });
/** A client that could not join is no member. */
const asMember: More = { refuses: [UNKNOWN_MEMBER] };
const settings = ({ topic }: Scene) => ({
  resources: [
    { type: TOPIC_RESOURCE, name: topic, settings: [{ name: "retention.ms", value: "99999999" }] },
  ],
});

/** Gives a group an offset, as the operator. */
async function committed({ operatorsKafka, topic }: Scene, group: string): Promise<string> {
  await commit(operatorsKafka, { group }, topic);
  return group;
}

const READS = [
  row("ApiVersions", {}),
  row("DescribeCluster", ANYBODY, () => ({ endpointType: 1 })),
  row("DescribeQuorum", ANYBODY, () => ({ topics: topicsOf("__cluster_metadata", { index: 0 }) })),
  row("FindCoordinator", ANYBODY, ({ id }) => ({ keys: [id] })),
  row("Metadata", here(...RIGHTS), ({ topic }) => ({ topics: [{ name: topic }] })),
  row("Metadata", here(...RIGHTS), () => ({ topics: null }), { variant: "all", ...listed }),
  row("Metadata", here("write"), ({ topic }) => ({ topics: [{ name: `${topic}.asked` }] }), {
    variant: "creating the topic",
    passes: [BEING_CREATED],
    refuses: [UNKNOWN_TOPIC],
  }),
  row("DescribeTopicPartitions", here(...RIGHTS), ({ topic }) => ({ topics: [{ name: topic }] })),
  row("DescribeTopicPartitions", here(...RIGHTS), ({ topic }) => ({ cursor: { name: topic } }), {
    variant: "all",
    ...listed,
  }),
  row("Fetch", READ, inTopic({ index: 0, maxBytes: 1000 }, { replicaId: -1, maxBytes: 1000 }), {
    version: 12,
  }),
  row("ListOffsets", READ, inTopic({ index: 0, leaderEpoch: -1, timeMs: -1 }, { replicaId: -1 })),
  row("OffsetForLeaderEpoch", READ, inTopic({ index: 0 })),
  row("DescribeProducers", READ, inTopic(0)),
  row("DescribeLogDirs", READ, () => ({ topics: null }), listed),
  row("ListConfigResources", READ, () => ({ types: [TOPIC_RESOURCE] }), listed),
  row("DescribeConfigs", READ, ({ topic }) => ({
    resources: [{ type: TOPIC_RESOURCE, name: topic, only: null }],
  })),
  row("OffsetFetch", READ, ({ topic, group }) => ({
    groups: [{ group, topics: topicsOf(topic, 0) }],
  })),
  row("OffsetFetch", READ, ({ group }) => ({ groups: [{ group, topics: null }] }), {
    variant: "all",
    ...listed,
  }),
  row("ListGroups", READ, undefined, { shows: ({ group }) => `"${group}"` }),
  row("DescribeGroups", READ, ({ group }) => ({ groups: [group] }), { shows: () => '"Empty"' }),
];

const GROUPS = [
  row("OffsetCommit", CONSUME, (scene) => inTopic(POSITION, { group: scene.group })(scene)),
  row(
    "OffsetCommit",
    MOVES_REDRIVE,
    ({ letters }) => ({ group: "redrive", topics: topicsOf(letters, { partition: 0 }) }),
    { variant: "redrive" },
  ),
  row(
    "JoinGroup",
    CONSUME,
    ({ id, topic }) => ({
      group: id,
      sessionMs: 600_000,
      rebalanceMs: 600_000,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: subscriptionOf([topic]) }],
    }),
    {
      version: 3,
      keep: (scene, { memberId, generation }: Scene["member"]) => {
        scene.member = { memberId, generation };
      },
    },
  ),
  row("SyncGroup", CONSUME, member, { ...asMember, version: 3 }),
  row("Heartbeat", CONSUME, member, asMember),
  row("LeaveGroup", CONSUME, member, { ...asMember, version: 2 }),
  row("ConsumerGroupHeartbeat", CONSUME, ({ id, topic }) => ({
    group: `${id}-epochs`,
    memberId: "m",
    rebalanceMs: 600_000,
    names: [topic],
    owned: [],
  })),
  row(
    "ConsumerGroupDescribe",
    READ,
    async ({ id, topic, operatorsKafka }) => {
      const group = `${id}-described`;
      const join = { group, memberId: "m", rebalanceMs: 600_000, names: [topic], owned: [] };
      await operatorsKafka.ask(apiOf("ConsumerGroupHeartbeat"), join);
      return { groups: [group] };
    },
    { refuses: [GROUP_NOT_FOUND] },
  ),
];

const batch = (scene: Scene, options = {}) => ({
  ...inTopic({ index: 0, records: encodeBatch([{ value: "1" }], options) })(scene),
  acks: -1,
});

const WRITES = [
  row("Produce", PRODUCE, batch),
  row("InitProducerId", somewhere("produce"), () => ({ id: null }), { variant: "idempotent" }),
  row("InitProducerId", TRANSACT, ({ id }) => ({ id, timeoutMs: 600_000 }), {
    version: 4,
    keep: (scene, { producerId, epoch }: Scene["producer"]) => {
      scene.producer = { producerId, epoch };
    },
  }),
  row("AddPartitionsToTxn", named(PRODUCE), (scene) => inTopic(0, sender(scene))(scene)),
  row(
    "Produce",
    named(PRODUCE),
    (scene) => ({
      ...batch(scene, { ...scene.producer, sequence: 0, attributes: TRANSACTIONAL }),
      transactionalId: scene.id,
    }),
    { variant: "in a transaction", version: 9 },
  ),
  row("AddOffsetsToTxn", named(somewhere("consume")), (scene) => ({
    ...sender(scene),
    group: scene.group,
  })),
  row(
    "TxnOffsetCommit",
    CONSUME,
    (scene) => inTopic(POSITION, { ...sender(scene), group: scene.group })(scene),
    { version: 3 },
  ),
  row(
    "TxnOffsetCommit",
    MOVES_REDRIVE,
    (scene) => ({ ...sender(scene), group: "redrive", topics: topicsOf(scene.letters, POSITION) }),
    { variant: "redrive", version: 3 },
  ),
  row("DescribeTransactions", TRANSACT, ({ id }) => ({ ids: [id] }), {
    refuses: [UNKNOWN_TRANSACTIONAL_ID],
  }),
  row("ListTransactions", TRANSACT, undefined, { shows: ({ id }) => `"${id}"` }),
  row("EndTxn", TRANSACT, (scene) => ({ ...sender(scene), isCommit: true }), {
    version: 3,
    // A client whose topics were refused has opened nothing.
    passes: [INVALID_TXN_STATE],
  }),
  row("WriteTxnMarkers", onAll("admin"), async ({ id, topic, operatorsKafka }) => {
    const producer = await transactor(() => operatorsKafka, `${id}-of-the-operator`);
    await producer.open(topic);
    await producer.move(1, undefined, topic);
    return { markers: [{ ...producer.sender, topics: topicsOf(topic, 0) }] };
  }),
];

/** The node has none of these features, and tells every client so. */
const ABSENT = [
  row("ListPartitionReassignments", ANYBODY),
  row("AlterReplicaLogDirs", ANYBODY, (scene) => ({ directories: [inTopic(0)(scene)] }), {
    passes: [POLICY_VIOLATION],
  }),
  ...["DescribeAcls", "CreateAcls", "DeleteAcls"].map((name) =>
    row(name, ANYBODY, () => ({ acls: [{}], filters: [{}] }), { passes: [SECURITY_DISABLED] }),
  ),
  ...["Describe", "Alter"].flatMap((verb) => [
    row(`${verb}ClientQuotas`, ANYBODY),
    row(`${verb}UserScramCredentials`, ANYBODY),
  ]),
  ...["Create", "Renew", "Expire", "Describe"].map((verb) =>
    row(`${verb}DelegationToken`, ANYBODY, undefined, { passes: [DELEGATION_DISABLED] }),
  ),
];

const CHANGES = [
  row("ElectLeaders", ADMIN, inTopic(0), { passes: [ELECTION_NOT_NEEDED] }),
  row("AlterPartitionReassignments", ADMIN, inTopic({ index: 0, replicas: null }), {
    passes: [NO_REASSIGNMENT],
  }),
  row("AlterConfigs", ADMIN, settings),
  row("IncrementalAlterConfigs", ADMIN, settings),
  row("CreateTopics", ADMIN, ({ topic }) => ({
    topics: [{ name: `${topic}.created`, partitions: 1, replicas: -1 }],
  })),
  row("CreatePartitions", ADMIN, ({ topic }) => ({ topics: [{ name: topic, partitions: 2 }] })),
  row(
    "OffsetDelete",
    named(ADMIN),
    async (scene) =>
      inTopic({ partition: 0 }, { group: await committed(scene, `${scene.id}-1`) })(scene),
    { refuses: [GROUP_NOT_FOUND] },
  ),
  row(
    "DeleteGroups",
    named(ADMIN),
    async (scene) => ({ groups: [await committed(scene, `${scene.id}-2`)] }),
    { refuses: [GROUP_NOT_FOUND] },
  ),
  row("DeleteRecords", ADMIN, inTopic({ index: 0, offset: 2 })),
  row("DeleteTopics", ADMIN, ({ topic }) => ({ topics: [{ name: topic }] })),
  // A connection that has logged in cannot become another client's.
  row("SaslAuthenticate", {}, undefined, { passes: [ILLEGAL_SASL_STATE] }),
];

/** The rows that need what `HTTP_ROWS` delete, and those that delete what they need. */
export const KAFKA_ROWS = { first: [READS, GROUPS, WRITES, ABSENT].flat(), last: CHANGES };
