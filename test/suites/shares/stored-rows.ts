// The tables of what is stored in topics and namespaces.

import { expect } from "bun:test";
import { CREATE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { deliver, HOOKS } from "../../support/hooks.ts";
import { only } from "../../support/kafka.ts";
import { waitUntil } from "../../support/process/node.ts";
import { type Row, type Scene, untilRefused } from "./scene.ts";

type Request = readonly [method: string, path: string, body?: string | object];

/** Team B repeats a request until it is refused, and the refusal names its scope. */
const refusedOverHttp = (request: (i: number) => Request) => async (scene: Scene) => {
  const { json } = await untilRefused(
    (i) => scene.http("b-admin", ...request(i)),
    ({ status }) => status >= 400,
  );
  expect(json).toMatchObject({ scope: "b.*", message: expect.stringContaining("its reserve") });
};

async function succeeds(scene: Scene, token: string, ...request: Request) {
  const { json } = await scene.http(token, ...request);
  expect(json).not.toHaveProperty("error");
  return json;
}

/** What a scope has of a table, as an administrator sees it. */
async function usedBy(scene: Scene, table: string, scope: string): Promise<number> {
  const { tables } = await succeeds(scene, "dev", "GET", "/admin/shares");
  const { scopes } = tables.find(({ name }: { name: string }) => name === table);
  return scopes.find((one: { scope: string }) => one.scope === scope)?.used ?? 0;
}

/** Team B sends many requests with idempotency keys at once, several times the size of the table. */
const keysOverHttp = (request: (i: number) => Request) => async (scene: Scene) => {
  for (let from = 0; from < 600; from += 50)
    await Promise.all(
      Array.from({ length: 50 }, (_, i) => succeeds(scene, "b", ...request(from + i))),
    );
  expect(scene.node.broker.replica.state.keysDroppedEarly).toBeGreaterThan(300);
};

const topics = (table: string, partitions: number, limits: object): Row => ({
  tables: [table],
  brokerLimits: limits,
  fills: {
    http: refusedOverHttp((i) => ["POST", "/broker/topics", { name: `b.${i}`, partitions }]),
    kafka: async (scene) => {
      const kafka = await scene.kafka("b-admin");
      await untilRefused(
        (i) =>
          kafka.ask(CREATE_TOPICS, { topics: [{ name: `b.${i}`, partitions, replicas: -1 }] }, 4),
        (reply) => only(reply.topics).error !== 0,
      );
      expect(await usedBy(scene, table, "b.*")).toBeGreaterThan(60);
    },
  },
  use: (scene, round) =>
    succeeds(scene, "a-admin", "POST", "/broker/topics", { name: `a.${round}`, partitions: 1 }),
});

const keys = (table: string, limits: object, keyOf: (i: number) => string): Row => ({
  tables: [table],
  brokerLimits: limits,
  fills: {
    http: refusedOverHttp((i) => ["PUT", `/kv/${keyOf(i)}`, "v".repeat(100)]),
    transactions: refusedOverHttp((i) => {
      return [
        "POST",
        "/broker/txn",
        { kv: [{ op: "put", key: keyOf(i), value: "v".repeat(100) }] },
      ];
    }),
  },
  use: (scene, round) => succeeds(scene, "a", "PUT", `/kv/a.${round}/key`, "v".repeat(100)),
});

const TIMER = { at_ms: 4_102_444_800_000 };
const QUEUE = { mode: "queue", lease_ms: 600_000, dead_letter: null };

/** Creates a topic with a queue and some jobs. */
async function queueWithJobs(scene: Scene, team: string, topic: string, jobs: number, delayMs = 0) {
  await succeeds(scene, `${team}-admin`, "POST", "/broker/topics", { name: topic, partitions: 1 });
  await succeeds(scene, `${team}-admin`, "PUT", `/broker/groups/${topic}/q`, QUEUE);
  const produce = Array.from({ length: jobs }, () => ({ topic, value: "v", delay_ms: delayMs }));
  await succeeds(scene, team, "POST", "/broker/txn", { produce });
}

const lease = (scene: Scene, team: string, topic: string, waitMs = 0) =>
  succeeds(scene, team, "POST", "/broker/lease", {
    topic,
    group: "q",
    limit: 100,
    wait_ms: waitMs,
  });

async function untilUsed(scene: Scene, table: string, scope: string, amount: number) {
  await waitUntil(
    `${scope} has ${amount} ${table}`,
    async () => (await usedBy(scene, table, scope)) >= amount,
  );
}

async function deadJobs(scene: Scene, team: string, topic: string, jobs: number) {
  await queueWithJobs(scene, team, topic, jobs);
  const { messages } = await lease(scene, team, topic, 10_000);
  const reject = messages.map((message) => ({ lease: message.lease }));
  await succeeds(scene, team, "POST", "/broker/settle", { topic, group: "q", reject });
}

/** Cancels unread jobs. The first job stays, so that the queue cannot pass the marks. */
async function cancelledJobs(scene: Scene, team: string, topic: string, jobs: number) {
  await queueWithJobs(scene, team, topic, jobs + 1);
  for (let offset = 1; offset <= jobs; offset++)
    await succeeds(scene, `${team}-admin`, "POST", `/broker/groups/${topic}/q/discard`, {
      partition: 0,
      offset,
    });
}

const rocket = (name: string) => ({ name, partitions: 8, mode: "rocket" });

async function fillRocket(scene: Scene) {
  await succeeds(scene, "a-admin", "POST", "/broker/topics", rocket("a.r"));
  await succeeds(scene, "a", "POST", "/broker/topics/a.r/produce?partition=0", "v");
  await succeeds(scene, "b-admin", "POST", "/broker/topics", rocket("b.r"));
  for (let i = 0; i < 120; i++)
    await succeeds(scene, "b", "POST", "/broker/topics/b.r/produce", "v".repeat(30_000));
  expect(scene.node.broker.rocket.counts.evicted).toBeGreaterThan(0);
  const { json } = await scene.http("a", "GET", "/broker/consume/a.r/g/0");
  expect(json.messages).toHaveLength(1);
}

export const STORED_ROWS: readonly Row[] = [
  {
    tables: ["producers"],
    tuning: { broker: { producersMax: 40 } },
    fills: {
      kafka: async (scene) => {
        const kafka = await scene.kafka("b");
        for (let producerId = 100; producerId < 200; producerId++)
          await kafka.produce("b.t", 0, [{ value: "v" }], { producerId, sequence: 0 });
        expect(await usedBy(scene, "producers", "b.*")).toBe(39);
      },
    },
  },
  {
    tables: ["idempotency_keys"],
    settings: { idempotencyTtlMs: 1e9, idempotencyKeysMax: 160 },
    fills: {
      records: keysOverHttp((i) => [
        "POST",
        `/broker/topics/b.t/produce?idempotency_key=${i}`,
        "v",
      ]),
      namespaces: keysOverHttp((i) => ["PUT", `/kv/b.${i % 50}/key?idempotency_key=${i}`, "v"]),
      transactions: keysOverHttp((i) => [
        "POST",
        "/broker/txn",
        { idempotency_key: `${i}`, produce: [{ topic: "b.t", value: "v" }] },
      ]),
    },
  },
  topics("topics", 1, { topicsMax: 80 }),
  topics("partitions", 4, { partitionsMax: 160 }),
  keys("keys", { keysMax: 64 }, (i) => `b.n/${i}`),
  keys("key_bytes", { bytesMax: 10_000 }, (i) => `b.n/${i}`),
  keys("namespaces", { namespacesMax: 64 }, (i) => `b.${i}/key`),
  {
    tables: ["schedule_bytes"],
    brokerLimits: { scheduleBytesMax: 8000 },
    fills: { http: refusedOverHttp((i) => ["PUT", `/broker/topics/b.t/schedules/${i}`, TIMER]) },
    use: (scene, round) =>
      succeeds(scene, "a", "PUT", `/broker/topics/a.t/schedules/${round}`, TIMER),
  },
  {
    tables: ["queues"],
    tuning: { broker: { queuesMax: 40 } },
    fills: { http: refusedOverHttp((i) => ["PUT", `/broker/groups/b.t/q${i}`, QUEUE]) },
    use: (scene, round) => queueWithJobs(scene, "a", `a.${round}`, 1),
  },
  {
    tables: ["queue_messages"],
    tuning: { broker: { queueMessagesMax: 64 } },
    fills: {
      http: async (scene) => {
        for (let i = 0; i < 8; i++) {
          await queueWithJobs(scene, "b", `b.${i}`, 64);
          await lease(scene, "b", `b.${i}`);
        }
        expect(await usedBy(scene, "queue_messages", "b.*")).toBe(64);
      },
    },
    use: async (scene, round) => {
      await queueWithJobs(scene, "a", `a.${round}`, 1);
      expect((await lease(scene, "a", `a.${round}`, 10_000)).messages).toHaveLength(1);
    },
  },
  {
    tables: ["dead_jobs"],
    tuning: { broker: { deadJobsMax: 64 } },
    fills: {
      http: async (scene) => {
        for (let i = 0; i < 8; i++) await deadJobs(scene, "b", `b.${i}`, 64);
        await untilUsed(scene, "dead_jobs", "b.*", 64);
      },
    },
    use: async (scene, round) => {
      await deadJobs(scene, "a", `a.${round}`, 1);
      await untilUsed(scene, "dead_jobs", "a.*", round);
    },
  },
  {
    tables: ["cancel_marks"],
    tuning: { broker: { cancelMarksMax: 48 } },
    fills: {
      http: async (scene) => {
        await cancelledJobs(scene, "b", "b.q", 48);
        await cancelledJobs(scene, "b", "b.more", 1);
        expect(await usedBy(scene, "cancel_marks", "b.*")).toBe(48);
      },
    },
    use: async (scene, round) => {
      await cancelledJobs(scene, "a", `a.${round}`, 1);
      await untilUsed(scene, "cancel_marks", "a.*", round);
    },
  },
  {
    tables: ["foreseen_messages"],
    tuning: { broker: { queueIndexedMax: 96 } },
    fills: {
      http: async (scene) => {
        await queueWithJobs(scene, "b", "b.q", 96, 600_000);
        await untilUsed(scene, "foreseen_messages", "b.*", 96);
      },
    },
    use: async (scene, round) => {
      await queueWithJobs(scene, "a", `a.${round}`, 1, 600_000);
      await untilUsed(scene, "foreseen_messages", "a.*", round);
    },
  },
  {
    tables: ["hook_events"],
    tuning: { broker: { hookEventsMax: 20 } },
    env: {
      RF_HOOKS: JSON.stringify({
        github: { ...HOOKS.github, topic: "a.events" },
        plain: { ...HOOKS.plain, topic: "b.events" },
      }),
    },
    async use({ node }, round) {
      expect((await deliver(node.url, "github", `${round}`)).duplicate).toBe(false);
    },
    fills: {
      async http({ node }) {
        const refused = await untilRefused(
          (i) => deliver(node.url, "plain", `${i}`),
          ({ status }) => status !== 200,
        );
        expect(refused).toMatchObject({ status: 503, error: "overloaded" });
      },
    },
  },
  {
    tables: ["rocket_bytes"],
    env: { RF_ROCKET_BYTES: `${2 << 20}`, RF_ROCKET_PARTITION_BYTES: `${2 << 20}` },
    fills: { http: fillRocket },
  },
];
