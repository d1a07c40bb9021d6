// The same raw requests to a node and to a real broker of Apache Kafka. What a scenario sees must be equal, unless `ACCEPTED` has
// the reason why it is not.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { DELETE_RECORDS } from "../../../../src/server/kafka/admin/records.ts";
import {
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../../src/server/kafka/admin/settings.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
} from "../../../../src/server/kafka/admin/topics.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../../src/server/kafka/groups/consumers.ts";
import { DELETE_GROUPS } from "../../../../src/server/kafka/groups/directory.ts";
import {
  FIND_COORDINATOR,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from "../../../../src/server/kafka/groups/membership.ts";
import { OFFSET_COMMIT, OFFSET_FETCH } from "../../../../src/server/kafka/groups/offsets.ts";
import { LIST_OFFSETS } from "../../../../src/server/kafka/list-offsets.ts";
import { METADATA } from "../../../../src/server/kafka/metadata.ts";
import { PRODUCE } from "../../../../src/server/kafka/produce.ts";
import { END_TXN, INIT_PRODUCER_ID } from "../../../../src/server/kafka/transactions.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import { hasJava } from "../../../support/java.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../../support/kafka.ts";
import { encodeBatch } from "../../../support/kafka-batch.ts";
import { subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { transactor } from "../../../support/kafka-transactor.ts";
import { startNode, waitUntil } from "../../../support/process/node.ts";
import { startRealKafka } from "../../../support/real-kafka.ts";

setDefaultTimeout(600_000);
const NOW = Date.now();
const [LOADING, NO_COORDINATOR, NOT_COORDINATOR, CONCURRENT, UNSTABLE] = [14, 15, 16, 51, 88];

/** Asks until the answer is no error that a client would retry at once. */
const patiently = async (ask: () => Promise<number>): Promise<number> => {
  let error = 0;
  await waitUntil("the coordinator answers", async () => {
    error = await ask();
    return ![LOADING, NO_COORDINATOR, NOT_COORDINATOR, CONCURRENT].includes(error);
  });
  return error;
};

/** Requests about one topic with one partition. Its name is also that of a group and of a transactional id. */
function sceneOf(client: KafkaClient, name: string) {
  const inTopic = (partition: object) => [
    { name, partitions: [{ index: 0, partition: 0, ...partition }] },
  ];
  const partOf = <T>({ topics }: { topics: readonly { partitions: readonly T[] }[] }) =>
    only(only(topics).partitions);
  const scene = {
    client,
    name,
    async create(settings: Record<string, string> = {}) {
      const list = Object.entries(settings).map(([key, value]) => ({ name: key, value }));
      const topics = [{ name, partitions: 1, replicas: 1, settings: list }];
      const created = only((await client.ask(CREATE_TOPICS, { topics, timeoutMs: 60_000 })).topics);
      if (created.error === 0)
        await waitUntil(
          "the partition has a leader",
          async () => (await scene.offsetAt(-1))[0] === 0,
        );
      return created;
    },
    async write(
      ...given: Parameters<KafkaClient["produce"]> extends [string, number, ...infer Rest]
        ? Rest
        : never
    ) {
      const { error, offset } = await client.produce(name, 0, ...given);
      return error === 0 ? { offset } : { error };
    },
    async read(from: number) {
      const { error, records } = await client.fetch(name, 0, from);
      return [error, records.filter(({ offset }) => offset >= from)];
    },
    async offsetAt(timeMs: number, isolation = 0) {
      const topics = inTopic({ timeMs, leaderEpoch: -1 });
      const found = partOf(await client.ask(LIST_OFFSETS, { replicaId: -1, isolation, topics }, 7));
      return [found.error, found.offset, found.timeMs];
    },
    commit: (nextOffset: number, member = {}) =>
      patiently(
        async () =>
          partOf(
            await client.ask(
              OFFSET_COMMIT,
              { group: name, ...member, topics: inTopic({ nextOffset }) },
              8,
            ),
          ).error,
      ),
    async committed(isStable = false) {
      const groups = [{ group: name, topics: [{ name, partitions: [0] }] }];
      const { error, nextOffset } = partOf(
        only((await client.ask(OFFSET_FETCH, { groups, isStable }, 8)).groups),
      );
      return error === 0 ? { nextOffset } : { error };
    },
    /** The group's position once no transaction may move it. */
    settled: () =>
      waitUntil("the position is stable", async () => {
        const found = await scene.committed(true);
        return found.error !== UNSTABLE && found;
      }),
    async setting(key: string) {
      const { resources } = await client.ask(DESCRIBE_CONFIGS, {
        resources: [{ type: 2, name, only: [key] }],
      });
      return only(resources).settings.map(({ value }) => value);
    },
    async join() {
      const protocols = [{ name: "range", metadata: subscriptionOf([name]) }];
      const request = {
        group: name,
        sessionMs: 60_000,
        rebalanceMs: 60_000,
        protocolType: "consumer",
        protocols,
      };
      const { memberId } = await client.ask(JOIN_GROUP, request, 6);
      const { generation } = await client.ask(JOIN_GROUP, { ...request, memberId }, 6);
      return { generation, memberId };
    },
    producer: (isVersionTwo: boolean) => transactor(() => client, name, { isVersionTwo }),
  };
  return scene;
}

type Scenario = (scene: ReturnType<typeof sceneOf>) => Promise<unknown>;
const timed = (...times: number[]) => times.map((timeMs) => ({ value: "v", timeMs }));
const ONE = timed(NOW);

/** Each gets a topic, unless its name begins with "creating". */
const SCENARIOS: Record<string, Scenario> = {
  "null and empty keys, values and headers": async ({ write, read }) => [
    await write([
      { key: "", value: null, timeMs: NOW },
      {
        value: "",
        headers: [
          ["h", null],
          ["h", ""],
        ],
        timeMs: NOW,
      },
    ]),
    await read(0),
  ],
  "reading at, behind and before the records": async ({ client, name, write, read }) => {
    await write(timed(NOW, NOW, NOW));
    const topics = [{ name, partitions: [{ index: 0, offset: 2 }] }];
    await client.ask(DELETE_RECORDS, { topics, timeoutMs: 60_000 });
    return [await read(1), await read(2), await read(3), await read(4)];
  },
  "looking up times that are out of order": async ({ write, offsetAt }) => {
    await write(timed(NOW - 50, NOW - 10, NOW - 30, NOW - 10));
    const found = [];
    for (const timeMs of [-1, -2, -3, 0, NOW - 30, NOW - 10, NOW - 9])
      found.push(await offsetAt(timeMs));
    return found;
  },
  "repeats, gaps and epochs of an idempotent producer": async ({ client, write }) => {
    const { producerId } = await client.ask(INIT_PRODUCER_ID, { id: null });
    const seen = [];
    for (const [epoch, sequence] of [
      [0, 0],
      [0, 0],
      [0, 2],
      [0, 1],
      [1, 5],
      [1, 0],
      [0, 2],
    ] as const)
      seen.push(await write(ONE, { producerId, epoch, sequence }));
    return seen;
  },
  "an unknown partition": async ({ client, name }) => [
    (await client.produce(name, 1, ONE)).error,
    (await client.fetch(name, 1, 0)).error,
  ],
  "a second creation, and fewer partitions": async ({ client, name, create }) => [
    (await create()).error,
    only(
      (
        await client.ask(CREATE_PARTITIONS, {
          topics: [{ name, partitions: 1, assignments: null }],
          timeoutMs: 60_000,
        })
      ).topics,
    ).error,
  ],
  "creating with an unknown or a malformed setting": async ({ create }) => [
    (await create({ "no.such.setting": "1" })).error,
    (await create({ "retention.ms": "soon" })).error,
  ],
  "creating a compacted topic, and a record without a key": async ({ create, write }) => {
    await create({ "cleanup.policy": "compact" });
    return [await write(ONE), await write([{ key: "k", timeMs: NOW }])];
  },
  "creating with extreme retention, and reading it back": async ({ create, setting }) => {
    await create({ "retention.ms": "9223372036854775807", "retention.bytes": "0" });
    return [await setting("retention.ms"), await setting("retention.bytes")];
  },
  "creating with max.message.bytes, and records on both sides of it": async ({ create, write }) => {
    await create({ "max.message.bytes": "3000000" });
    return [
      await write([{ value: "x".repeat(2_900_000) }]),
      await write([{ value: "x".repeat(3_000_000) }]),
    ];
  },
  "creating with a bound for timestamps, and records on both sides of it": async ({
    create,
    write,
  }) => {
    await create({ "message.timestamp.after.max.ms": "86400000" });
    return [await write(timed(NOW + 7_200_000)), await write(timed(NOW + 2 * 86_400_000))];
  },
  "a later LogAppendTime": async ({ client, name, write, read, setting }) => {
    await write(timed(NOW - 5000));
    const settings = [{ name: "message.timestamp.type", operation: 0, value: "LogAppendTime" }];
    await client.ask(INCREMENTAL_ALTER_CONFIGS, { resources: [{ type: 2, name, settings }] });
    await waitUntil(
      "the setting holds",
      async () => (await setting("message.timestamp.type"))[0] === "LogAppendTime",
    );
    return read(0);
  },
  "deleting a topic by its name and another id": async ({ client, name }) => {
    const topics = [{ name, id: new Uint8Array(16).fill(7) }];
    const { error } = only(
      (await client.ask(DELETE_TOPICS, { topics, timeoutMs: 60_000 }, 6)).topics,
    );
    return [
      error,
      only((await client.ask(METADATA, { topics: [{ name }], mayCreate: false }, 12)).topics).error,
    ];
  },
  "commits that go back, and past the end": async ({ commit, committed }) => [
    ...[await committed(), await commit(9), await committed()],
    ...[await commit(2), await committed()],
  ],
  "a member's life": async ({ client, name, join, commit }) => {
    const member = await join();
    const caller = { group: name, ...member };
    const assignments = [{ memberId: member.memberId, assignment: new Uint8Array(0) }];
    const beat = async (generation: number) =>
      (await client.ask(HEARTBEAT, { ...caller, generation })).error;
    const remove = async () =>
      only((await client.ask(DELETE_GROUPS, { groups: [name] })).groups).error;
    return [
      ...[member.generation, await commit(1, member)],
      (await client.ask(SYNC_GROUP, { ...caller, assignments }, 4)).error,
      ...[await beat(1), await beat(2), await commit(1, member), await commit(1), await remove()],
      (await client.ask(LEAVE_GROUP, caller, 2)).error,
      ...[await beat(1), await remove()],
    ];
  },
  "both ends beside an open transaction": async ({ producer, write, offsetAt }) => {
    const { send } = await producer(true);
    await write(ONE);
    return [
      await patiently(() => send(0, ONE)),
      await write(ONE),
      await offsetAt(-1, 0),
      await offsetAt(-1, 1),
    ];
  },
  "a position in a transaction": async ({ producer, committed, settled }) => {
    const { move, end } = await producer(true);
    return [
      await patiently(() => move(5)),
      await committed(),
      await committed(true),
      await end(true),
      await settled(),
    ];
  },
  "a position in a transaction between join and sync": async ({ producer, join }) => {
    const [{ move }, member] = [await producer(true), await join()];
    return [await patiently(() => move(5, member)), await move(5, { ...member, generation: 7 })];
  },
  "a fenced producer": async ({ producer }) => {
    const old = await producer(false);
    await producer(false);
    return [await old.open(), await old.end(true)];
  },
  "a commit, its repetition and its opposite": async ({ producer }) => {
    const { open, send, end } = await producer(false);
    return [
      await open(),
      await send(0, ONE),
      await end(true),
      await patiently(() => end(true)),
      await patiently(() => end(false)),
    ];
  },
  "a gap in a transaction": async ({ producer }) => {
    const { send } = await producer(true);
    return [
      await patiently(() => send(3, ONE)),
      await patiently(() => send(0, ONE)),
      await send(2, ONE),
    ];
  },
  "a commit, and an abort with the same epoch": async ({ client, producer }) => {
    const { sender, send, end } = await producer(true);
    await patiently(() => send(0, ONE));
    const abort = { ...sender, isCommit: false };
    return [
      await end(true),
      await patiently(async () => (await client.ask(END_TXN, abort, 5)).error),
    ];
  },
  "a commit that a fenced producer repeats": async ({ producer }) => {
    const { open, end } = await producer(false);
    await open();
    await end(true);
    await patiently(() => end(true));
    await producer(false);
    return end(true);
  },
  "a batch outside a transaction, in Produce 11": async ({ client, name, producer }) => {
    const records = encodeBatch(ONE, {
      ...(await producer(false)).sender,
      sequence: 0,
      attributes: 16,
    });
    const topics = [{ name, partitions: [{ index: 0, records }] }];
    const reply = await client.ask(
      PRODUCE,
      { transactionalId: name, acks: -1, timeoutMs: 60_000, topics },
      11,
    );
    return only(only(reply.topics).partitions).error;
  },
  "a commit with an epoch that no leader has had": async ({ client, name, committed }) => {
    const topics = [
      { name, partitions: [{ partition: 0, nextOffset: 1, leaderEpoch: 2_000_000 }] },
    ];
    await client.ask(OFFSET_COMMIT, { group: name, topics }, 8);
    const { groups } = await client.ask(
      OFFSET_FETCH,
      { groups: [{ group: name, topics: null }] },
      8,
    );
    return [await committed(), only(only(only(groups).topics).partitions).leaderEpoch];
  },
  "a member's commit for an unknown group, in OffsetCommit 9": async ({ client, name }) => {
    const topics = [{ name, partitions: [{ partition: 0, nextOffset: 1 }] }];
    const reply = await client.ask(
      OFFSET_COMMIT,
      { group: name, generation: 1, memberId: "m", topics },
      9,
    );
    return only(only(reply.topics).partitions).error;
  },
  "an empty and a very long name of a group": async ({ commit }) => [
    await commit(1, { group: "" }),
    await commit(1, { group: "g".repeat(300) }),
  ],
  "a name of a group with 2,000 bytes": ({ commit }) => commit(1, { group: "g".repeat(2000) }),
  "a join of the consumer protocol without a rebalance timeout": ({ client, name }) =>
    patiently(async () => {
      const join = { group: name, memberId: "m", epoch: 0, names: [name], owned: [] };
      return (await client.ask(CONSUMER_GROUP_HEARTBEAT, join, 1)).error;
    }),
  "the end after a commit": async ({ producer, offsetAt }) => {
    const { send, end } = await producer(true);
    await patiently(() => send(0, ONE));
    await end(true);
    return waitUntil("the commit shows", async () => (await offsetAt(-1, 1))[1] || undefined);
  },
  "read_uncommitted beside an open transaction": async ({ producer, read }) => {
    const { send } = await producer(true);
    return [await patiently(() => send(0, ONE)), await read(0)];
  },
  "a plain commit between a transaction's position and its end": async ({
    producer,
    commit,
    settled,
  }) => {
    const { move, end } = await producer(true);
    return [await patiently(() => move(5)), await commit(9), await end(true), await settled()];
  },
  "a stable read of a position that a later commit has overtaken": async ({
    producer,
    commit,
    committed,
  }) => {
    const { move } = await producer(true);
    return [await patiently(() => move(5)), await commit(9), await committed(true)];
  },
};

const ACCEPTED: Record<string, string> = {
  "a commit that a fenced producer repeats":
    "It succeeds, because Flink repeats its last commit after a recovery.",
  "a commit with an epoch that no leader has had":
    "It reads back as -1. A consumer would wait for ever for an epoch from before a restore.",
  "a name of a group with 2,000 bytes":
    "Error 24. The name is in memory once for each partition, so it may have 1,020 bytes.",
  "a join of the consumer protocol without a rebalance timeout":
    "Error 25, not 42. librdkafka can send it, and joins again after 25 but gives up after 42.",
  "the end after a commit": "No marker takes an offset.",
  "read_uncommitted beside an open transaction": "No reader sees a record that may be aborted.",
  "a stable read of a position that a later commit has overtaken":
    "No error 88, because the open transaction cannot move the group any more.",
};

describe.if(hasJava())("a node and Kafka", () => {
  const stack = new AsyncDisposableStack();
  let clients: KafkaClient[] = [];
  beforeAll(async () => {
    const { path, clean } = temporaryDirectory();
    stack.defer(clean);
    const node = stack.use(await startNode({ dataDir: path, env: KAFKA_ENV }));
    const ports = [await kafkaPort(node), stack.use(await startRealKafka()).port];
    clients = await Promise.all(
      ports.map(async (port) => stack.use(await KafkaClient.connect(port))),
    );
    // Kafka creates the topics of its coordinators at their first use.
    for (const client of clients) {
      for (const keyType of [0, 1])
        await patiently(
          async () => (await client.ask(FIND_COORDINATOR, { key: "first", keyType }, 3)).error,
        );
      await patiently(
        async () => (await client.ask(INIT_PRODUCER_ID, { id: "first", timeoutMs: 60_000 })).error,
      );
      await sceneOf(client, "first").create();
      await sceneOf(client, "first").commit(0);
    }
  });
  afterAll(() => stack.disposeAsync());

  for (const [i, [what, play]] of Object.entries(SCENARIOS).entries())
    test(`${what in ACCEPTED ? "differ" : "agree"} in ${what}`, async () => {
      const [own, kafka] = await Promise.all(
        clients.map(async (client) => {
          const scene = sceneOf(client, `s${i}`);
          if (!what.startsWith("creating")) await scene.create();
          return play(scene);
        }),
      );

      if (what in ACCEPTED) expect(own).not.toEqual(kafka);
      else expect(own).toEqual(kafka);
    });
});
