// How team B fills the tables of groups and of Kafka's transactions.

import { expect } from "bun:test";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../src/server/kafka/groups/consumers.ts";
import { LIST_GROUPS } from "../../../src/server/kafka/groups/directory.ts";
import { JOIN_GROUP, LEAVE_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import { INIT_PRODUCER_ID } from "../../../src/server/kafka/transactions.ts";
import type { KafkaClient } from "../../support/kafka.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { waitUntil } from "../../support/process/node.ts";
import { commit, joining, member, type Row, type Scene, untilRefused } from "./scene.ts";

const isError = (error: number): boolean => error !== 0;
const isRefusal = ({ status }: { status: number }): boolean => status !== 200;

/** Fills a table with Kafka requests, the last of which must get an error. */
const byKafka =
  (error: number, ask: (client: KafkaClient, i: number) => Promise<number>) =>
  async (scene: Scene): Promise<void> => {
    const client = await scene.kafka("b");
    expect(await untilRefused((i) => ask(client, i), isError)).toBe(error);
  };

const join = async (client: KafkaClient, i: number) =>
  (await client.ask(JOIN_GROUP, joining(`g${i}`, ["b.t"]), 3)).error;

const beat = async (client: KafkaClient, i: number) => {
  const request = {
    group: `g${i}`,
    memberId: "m",
    rebalanceMs: 600_000,
    names: ["b.t"],
    owned: [],
  };
  return (await client.ask(CONSUMER_GROUP_HEARTBEAT, request)).error;
};

/** Joins a group and leaves it. */
async function visit(client: KafkaClient, group: string, topic: string): Promise<void> {
  const { self } = await member(client, joining(group, [topic]));
  expect((await client.ask(LEAVE_GROUP, self, 2)).error).toBe(0);
}

const usedBy = ({ node }: Scene, name: string, scope: string): number =>
  [...node.serving.shares.limits()]
    .find(({ table }) => table.name === name)!
    .usage()
    .get(scope) ?? 0;

/** Team A keeps an id while team B takes more than the table holds. */
const takeIds = (table: string, max: number) => async (scene: Scene) => {
  const a = await scene.kafka("a");
  const kept = await transactor(() => a, "kept");
  const b = await scene.kafka("b");
  for (let i = 0; i < 100; i++) {
    const request = { id: `sink-${i}`, timeoutMs: 1000, producerId: -1, epoch: -1 };
    await waitUntil(
      "B has an id",
      async () => (await b.ask(INIT_PRODUCER_ID, request)).error === 0,
    );
  }
  await waitUntil("B's oldest ids are gone", () => usedBy(scene, table, "b.*") < max);
  expect([await kept.open("a.t"), await kept.end(false)]).toEqual([0, 0]);
};

export const GROUP_ROWS: readonly Row[] = [
  {
    tables: ["members"],
    tuning: { broker: { membersMax: 80 } },
    fills: {
      "the classic protocol": byKafka(CODE.groupMaxSizeReached, join),
      "first halves of joins": byKafka(CODE.groupMaxSizeReached, async (client, i) => {
        const { error } = await client.ask(JOIN_GROUP, joining(`g${i}`, ["b.t"]), 5);
        return error === CODE.memberIdRequired ? 0 : error;
      }),
      "the consumer protocol": byKafka(CODE.groupMaxSizeReached, beat),
      HTTP: async ({ http }) => {
        const ask = (i: number) => http("b", "GET", `/broker/consume/b.t/g?member=w${i}`);
        const { json } = await untilRefused(ask, isRefusal);
        expect(json).toMatchObject({ error: "limit_exceeded", limit: "members", scope: "b.*" });
      },
    },
  },
  {
    tables: ["member_bytes"],
    tuning: { broker: { membersBytesMax: 48_000 } },
    fills: {
      "the classic protocol": byKafka(CODE.groupMaxSizeReached, join),
      "the consumer protocol": byKafka(CODE.groupMaxSizeReached, beat),
    },
  },
  {
    tables: ["empty_groups"],
    tuning: { broker: { emptyGroupsMax: 10 } },
    fills: {
      Kafka: async (scene) => {
        const [a, b] = [await scene.kafka("a"), await scene.kafka("b")];
        await visit(a, "ended", "a.t");
        await waitUntil("A's group is empty", () => usedBy(scene, "empty_groups", "a.*") === 1);
        for (let i = 0; i < 30; i++) await visit(b, `g${i}`, "b.t");
        await waitUntil(
          "B's oldest groups are gone",
          async () => (await b.ask(LIST_GROUPS, {})).groups.length === 9,
        );
        expect((await a.ask(LIST_GROUPS, {})).groups).toMatchObject([{ group: "ended" }]);
      },
    },
  },
  {
    tables: ["final_leaves"],
    tuning: { broker: { goneMembersMax: 10 } },
    fills: {
      HTTP: async ({ http }) => {
        await http("a", "DELETE", "/broker/groups/a.t/g/members/w?final=1");
        for (let i = 0; i < 30; i++)
          await http("b", "DELETE", `/broker/groups/b.t/g/members/w${i}?final=1`);
        const late = await http("a", "GET", "/broker/consume/a.t/g?member=w");
        expect(late.json.error).toBe("partition_reassigned");
        expect((await http("b", "GET", "/broker/consume/b.t/g?member=w0")).status).toBe(200);
      },
    },
  },
  {
    tables: ["groups"],
    brokerLimits: { groupsMax: 128 },
    // One topic may have only half of what is free, so B takes several.
    fills: {
      Kafka: async (scene) => {
        const b = await scene.kafka("b");
        for (let topic = 0; topic < 9; topic++) {
          await scene.http("dev", "POST", "/broker/topics", { name: `b.${topic}`, partitions: 1 });
          const ask = (i: number) => commit(b, { group: `g${i}` }, `b.${topic}`);
          expect(await untilRefused(ask, isError)).toBe(CODE.invalidCommitOffsetSize);
        }
        expect(usedBy(scene, "groups", "b.*")).toBe(128);
      },
      HTTP: async (scene) => {
        for (let i = 0; i < 9; i++) {
          const topic = `b.${i}`;
          await scene.http("dev", "POST", "/broker/topics", { name: topic, partitions: 1 });
          await scene.http("b", "POST", `/broker/topics/${topic}/produce`, "v");
          const ask = (n: number) =>
            scene.http("b", "POST", "/broker/commit", {
              topic,
              group: `g${n}`,
              partition: 0,
              offset: 0,
            });
          expect((await untilRefused(ask, isRefusal)).json).toMatchObject({
            limit: "groups",
            scope: "b.*",
          });
        }
        expect(usedBy(scene, "groups", "b.*")).toBe(128);
      },
    },
  },
  {
    tables: ["offset_metadata_bytes"],
    tuning: { broker: { groupNotesBytesMax: 16_000 } },
    fills: {
      Kafka: byKafka(CODE.offsetMetadataTooLarge, (client, i) =>
        commit(client, { group: `g${i}` }, "b.t", { metadata: Buffer.from("m") }),
      ),
    },
  },
  {
    tables: ["transactional_ids"],
    tuning: { broker: { transactionalIdsMax: 48, forgottenPerTickMax: 10 } },
    fills: { Kafka: takeIds("transactional_ids", 48) },
  },
  {
    tables: ["transactional_id_bytes"],
    tuning: { broker: { transactionalIdsBytesMax: 4000 } },
    fills: { Kafka: takeIds("transactional_id_bytes", 4000) },
  },
  {
    tables: ["transaction_bytes"],
    tuning: { broker: { transactionBytesMax: 64_000 } },
    fills: {
      Kafka: byKafka(CODE.coordinatorLoading, async (client, i) =>
        (await transactor(() => client, `sink-${i}`)).open("b.t"),
      ),
    },
  },
  {
    tables: ["transaction_ranges"],
    tuning: {
      broker: {
        transactionRangesMax: 48,
        topicRangesReserved: 2,
        retentionPassMs: Number.MAX_SAFE_INTEGER,
      },
    },
    fills: {
      Kafka: async (scene) => {
        const b = await scene.kafka("b");
        const producer = await transactor(() => b, "aborter");
        await untilRefused(async (i) => {
          await producer.open("b.t");
          const error = await producer.send(i, "v", 0, "b.t");
          await producer.end(false);
          return error;
        }, isError);
        expect(usedBy(scene, "transaction_ranges", "b.*")).toBe(48);
      },
    },
  },
];
