// Three nodes roll from a release while programs use both protocols: a Kafka group with transactions and a work queue, and a
// schedule, a hook, a user and whole batches if the release has them.

import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { deliver, HOOKS } from "../../support/hooks.ts";
import { KafkaClient, only } from "../../support/kafka.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import { type Cluster, makeCluster } from "../../support/process/cluster.ts";
import { fill, makeTopic, valuesOf } from "../../support/process/cluster-client.ts";
import { freePorts } from "../../support/process/network.ts";
import { SMALL_SEGMENTS } from "../../support/process/node.ts";
import { committedOffset, metrics } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

const SETTINGS = { RF_HOOKS: JSON.stringify(HOOKS), RF_COMPRESS_AFTER_MS: "0" };
const SECRET = "the-secret-of-the-user-loop";
const USERS = {
  RF_BEARER_TOKENS: "dev",
  RF_USERS: JSON.stringify({ loop: { secret: SECRET, write: ["input", "output", "whole"] } }),
};
const TICK_MS = 100;
const QUEUE = { topic: "jobs", group: "workers" };

/** Enough records and bytes for every version to store them as one batch. */
const batchOf = (value: string): string[] =>
  Array.from({ length: 8 }, (_, i) => `${value} ${i} `.padEnd(1900, "x"));

interface Answer {
  readonly ok?: boolean;
  readonly error?: string;
  readonly messages?: readonly { readonly lease: string; readonly value: string }[];
}

/** Sends one request to the leader. The answer is empty if the node stops meanwhile. */
async function ask(
  cluster: Cluster,
  path: string,
  body: unknown,
  method = "POST",
): Promise<Answer> {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const leader = await cluster.leader();
  return leader
    .ask(path, { method, body: text })
    .then((reply) => reply.json() as Promise<Answer>)
    .catch(() => ({}));
}

/** Leases some jobs, and stores each result in one transaction with its acknowledgement. */
async function work(cluster: Cluster): Promise<void> {
  const { messages = [] } = await ask(cluster, "/broker/lease", { ...QUEUE, limit: 5 });
  if (messages.length === 0) return;
  await ask(cluster, "/broker/txn", {
    settle: [{ ...QUEUE, ack: messages.map(({ lease }) => lease) }],
    produce: messages.map(({ value }) => ({ topic: "done", value })),
  });
}

/** Posts the event of a sender that repeats it until it is taken. */
const sendEvent = (cluster: Cluster, id: string) =>
  cluster.until("the hook takes the event", async () => {
    const { url } = await cluster.leader();
    const reply = await deliver(url, "github", `{"n":${id}}`, { id }).catch(() => undefined);
    return reply?.status === 200 ? reply : undefined;
  });

async function dueTimes(cluster: Cluster): Promise<number[]> {
  const reply = await (await cluster.leader()).ask("/broker/tail/ticks/0?until=end");
  const lines = (await reply.text()).split("\n").filter(Boolean);
  return lines.map((line) => JSON.parse(line).event_time_ms);
}

const release = RELEASES.at(-1);

test.if(release.isBuilt)(
  `three nodes roll from ${release.version}, back while they are pinned, and on again: nothing is lost or doubled`,
  roll,
  300_000,
);

async function roll(): Promise<void> {
  const token = SECRET;
  const ports = freePorts("127.0.0.1", 3);
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  await using cluster = await makeCluster({
    env: { ...SMALL_SEGMENTS, ...USERS },
    envOf: (node) => ({ RF_KAFKA_ADDR: addresses[node] ?? "" }),
  });
  for (const node of cluster.nodes) {
    node.program = release.program;
    node.start(SETTINGS);
  }
  await cluster.ready();
  for (const topic of ["input", "whole", "output", "jobs", "done", "events", "ticks", "bulk"])
    await makeTopic(cluster, topic);
  const settings = { mode: "queue", lease_ms: 1000, max_attempts: 100, backoff_ms: [0] };
  expect(await ask(cluster, "/broker/groups/jobs/workers", settings, "PUT")).toMatchObject({
    ok: true,
  });
  await fill(cluster, "bulk", 3 << 20);
  const ticks = "/broker/topics/ticks/schedules/tick";
  expect(await ask(cluster, ticks, { every_ms: TICK_MS, missed: "all" }, "PUT")).toMatchObject({
    ok: true,
  });
  const loop = join(import.meta.dir, "../../kafka/transform-loop.ts");
  const child = Bun.spawn([process.execPath, loop, addresses.join(), token], {
    stderr: "ignore",
  });
  let isFeeding = true;
  using _ = {
    [Symbol.dispose]: () => {
      isFeeding = false;
      child.kill("SIGKILL");
    },
  };

  const sent: string[] = [];
  const transformed = async (): Promise<number> =>
    1 + (await committedOffset((await cluster.leader()).url, "input", "loop", 0).catch(() => -1));
  const feeding = (async () => {
    while (isFeeding) {
      const [value, sequence] = [`${sent.length}`, sent.length];
      await cluster.until("Kafka stores the record", async () => {
        const port = ports[(await cluster.leader()).number] ?? 0;
        const write = async (): Promise<boolean> => {
          using client = await KafkaClient.connect(port, { token });
          const topics = Object.entries({ input: [value], whole: batchOf(value) }).map(
            ([name, values]) => {
              const producer = { producerId: 1e9, epoch: 0, sequence: sequence * values.length };
              const records = encodeBatch(
                values.map((one) => ({ value: one, timeMs: 1 })),
                producer,
              );
              return { name, partitions: [{ index: 0, records }] };
            },
          );
          const reply = await client.ask(PRODUCE, { acks: -1, timeoutMs: 5000, topics }, 9);
          return reply.topics.every(({ partitions }) => only(partitions).error === 0);
        };
        return write().catch(() => false);
      });
      const path = `/broker/topics/jobs/produce?idempotency_key=${value}`;
      await cluster.until("HTTP stores the job", async () => (await ask(cluster, path, value)).ok);
      await sendEvent(cluster, value);
      sent.push(value);
      await work(cluster);
    }
  })();
  /** Waits until the group has committed more, and has another transaction open. */
  const progress = async (): Promise<void> => {
    const before = await transformed();
    await cluster.until("the group commits", async () => (await transformed()) > before);
    await cluster.until("a transaction is open", async () => {
      const { url } = await cluster.leader();
      return (await metrics(url, ["ayder_kafka_open_transactions"]))[0] === 1;
    });
  };
  const compressing = () =>
    cluster.nodes.filter(({ dataDir }) =>
      readdirSync(dataDir).some((name) => name.endsWith(".zst")),
    );

  const pinned = { ...SETTINGS, RF_FEATURE_LEVEL_MAX: `${release.featureLevel}` };
  for (const [program, settings] of [
    [undefined, pinned],
    [release.program, pinned],
    [undefined, SETTINGS],
  ] as const) {
    expect(await (await cluster.leader()).featureLevel()).toBe(release.featureLevel);
    for (const node of [await cluster.leader(), ...(await cluster.followers())]) {
      await progress();
      // A worker that never answers leaves its jobs leased across the restart.
      await ask(cluster, "/broker/lease", { ...QUEUE, limit: 1, wait_ms: 1000 });
      expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
      node.program = program;
      node.start(settings);
      await cluster.ready();
    }
  }
  await cluster.until(
    "the level rises",
    async () => (await (await cluster.leader()).featureLevel()) === FEATURE_LEVEL,
  );
  await progress();
  isFeeding = false;
  await feeding;

  expect((await sendEvent(cluster, "0")).duplicate).toBe(true);
  const pausedMs = Date.now();
  await cluster.until(
    "the schedule is up to date",
    async () => (await dueTimes(cluster)).at(-1) > pausedMs,
  );
  expect(await ask(cluster, `${ticks}/pause`, {})).toMatchObject({ ok: true });
  const times = await dueTimes(cluster);
  expect(times).toEqual(times.map((_, i) => times[0] + i * TICK_MS));
  await cluster.until("all nodes compress", () => compressing().length === 3);
  await cluster.until("all work is done", async () => {
    await work(cluster);
    const done = await valuesOf(await cluster.leader(), "done");
    return new Set(done).size === sent.length && (await transformed()) === sent.length;
  });
  child.kill("SIGKILL");
  await cluster.same();
  for (const node of cluster.nodes) {
    for (const topic of ["input", "jobs"]) expect(await valuesOf(node, topic)).toEqual(sent);
    expect(await valuesOf(node, "whole")).toEqual(sent.flatMap(batchOf));
    expect(await valuesOf(node, "output")).toEqual(sent.map((value) => `result of ${value}`));
    expect((await valuesOf(node, "done")).toSorted()).toEqual(sent.toSorted());
    expect(await valuesOf(node, "events")).toEqual(sent.map((id) => `{"n":${id}}`));
  }
}
