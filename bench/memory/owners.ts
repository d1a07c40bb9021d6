// The loads that fill each owner of a node's memory. Each has a topic of its own name.

import { CREATE_TOPICS } from "../../src/server/kafka/admin/topics.ts";
import { OFFSET_COMMIT } from "../../src/server/kafka/groups/offsets.ts";
import { PRODUCE } from "../../src/server/kafka/produce.ts";
import { INIT_PRODUCER_ID } from "../../src/server/kafka/transactions.ts";
import { deliver } from "../../test/support/hooks.ts";
import { encodeBatch } from "../../test/support/kafka-batch.ts";
import { call } from "../../test/support/process/node-client.ts";
import { createTopics, range, type Subject, send } from "../growth/subject.ts";

/** One kind of state. */
export interface Owner {
  /** Whether its table evicts, and never refuses. */
  readonly evicts?: true;
  /** Its table in `/admin/shares`, if that counts items. */
  readonly table?: string;
  /** A load ends at so many, if nothing is refused. */
  readonly most: number;
  prepare?(subject: Subject): Promise<unknown>;
  /** Adds some items, and resolves to how many the node has taken. Each call needs another `round`. */
  add(subject: Subject, round: number): Promise<number>;
}

const DAY_MS = 86_400_000;

/** Resolves to the reply; to undefined if a limit has refused the request. */
export async function ask({ url }: Subject, path: string, body: object | string) {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const reply = await call(url, path, { method: "POST", body: text });
  // biome-ignore lint/suspicious/noExplicitAny: each route has other fields
  const fields = (await reply.json()) as Record<string, any>;
  if (reply.ok) return fields;
  if (["overloaded", "limit_exceeded"].includes(fields["error"])) return undefined;
  throw new Error(`${path}: ${JSON.stringify(fields)}`);
}

const taken = async (count: number, reply: Promise<unknown>): Promise<number> =>
  (await reply) === undefined ? 0 : count;
const sound = (parts: readonly { readonly error: number }[]): number =>
  parts.filter(({ error }) => error === 0).length;

/** Creates a topic with the queue `q`. */
export async function createQueue(subject: Subject, topic: string): Promise<void> {
  await createTopics(subject, [topic]);
  await send(subject, "PUT", `/broker/groups/${topic}/q`, '{"mode":"queue"}');
}

/** What a node holds of a shared table. */
export async function usedOf({ url }: Pick<Subject, "url">, table: string): Promise<number> {
  const reply = (await (await call(url, "/admin/shares")).json()) as {
    tables: { name: string; used: number }[];
  };
  return reply.tables.find(({ name }) => name === table)?.used ?? 0;
}

const keysOf = (namespace: string, valueBytes: number): Owner => ({
  most: 10_000_000,
  add(subject, round) {
    const put = { op: "put", value: "x".repeat(valueBytes), ttl_ms: DAY_MS };
    const kv = range(1000, (i) => ({ ...put, key: `${namespace}/${round}-${i}` }));
    return taken(1000, ask(subject, "/broker/txn", { kv }));
  },
});

export const OWNERS: Readonly<Record<string, Owner>> = {
  keys: keysOf("keys", 300),
  flags: keysOf("flags", 1),
  timers: {
    most: 10_000_000,
    prepare: (subject) => createTopics(subject, ["timers"]),
    add(subject, round) {
      const timer = { topic: "timers", at_ms: Date.now() + DAY_MS, value: "remind" };
      const schedule = range(1000, (i) => ({ ...timer, name: `trial-${round}-${i}` }));
      return taken(1000, ask(subject, "/broker/txn", { schedule }));
    },
  },
  delayed: {
    table: "queue_messages",
    most: 1_000_000,
    prepare: (subject) => createQueue(subject, "delayed"),
    // They count as taken if a worker gets the job behind them.
    async add(subject) {
      const [path, queue] = [
        "/broker/topics/delayed/produce-ndjson",
        { topic: "delayed", group: "q" },
      ];
      await ask(subject, `${path}?delay_ms=${DAY_MS}`, "{}\n".repeat(5000));
      await ask(subject, path, "{}");
      const job = (await ask(subject, "/broker/lease", { ...queue, wait_ms: 3000 }))?.[
        "messages"
      ][0];
      if (job === undefined) return 0;
      return taken(5000, ask(subject, "/broker/settle", { ...queue, ack: [job.lease] }));
    },
  },
  dead: {
    evicts: true,
    table: "dead_jobs",
    most: 110_000,
    prepare: (subject) => createQueue(subject, "dead"),
    async add(subject) {
      const queue = { topic: "dead", group: "q" };
      await ask(subject, "/broker/topics/dead/produce-ndjson", "{}\n".repeat(500));
      const reply = await ask(subject, "/broker/lease", { ...queue, limit: 500, wait_ms: 10_000 });
      const jobs: { lease: string }[] = reply?.["messages"];
      const reject = jobs.map(({ lease }) => ({ lease, reason: lease.padEnd(200, " failed") }));
      return taken(jobs.length, ask(subject, "/broker/settle", { ...queue, reject }));
    },
  },
  idempotency: {
    evicts: true,
    table: "idempotency_keys",
    most: 1_100_000,
    prepare: (subject) => createTopics(subject, ["idempotency"]),
    add(subject) {
      const records = range(2000, () => ({ value: 1, idempotency_key: crypto.randomUUID() }));
      return taken(2000, ask(subject, "/broker/topics/idempotency/produce-batch", { records }));
    },
  },
  rocket: {
    evicts: true,
    most: 300_000,
    prepare: (subject) =>
      ask(subject, "/broker/topics", { name: "rocket", partitions: 32, mode: "rocket" }),
    add(subject, round) {
      const path = `/broker/topics/rocket/produce-ndjson?partition=${round % 32}`;
      return taken(1000, ask(subject, path, `"${"x".repeat(1000)}"\n`.repeat(1000)));
    },
  },
  topics: {
    most: 9800,
    async add({ kafka }, round) {
      const topics = range(100, (i) => ({ name: `t-${round}-${i}`, partitions: 10, replicas: -1 }));
      return sound((await kafka.ask(CREATE_TOPICS, { topics, timeoutMs: 30_000 })).topics);
    },
  },
  offsets: {
    most: 1_000_000,
    prepare: (subject) => createTopics(subject, ["offsets-0", "offsets-1", "offsets-2"], 256),
    async add({ kafka }, round) {
      const partitions = range(256, (partition) => ({ partition }));
      const topics = range(3, (i) => ({ name: `offsets-${i}`, partitions }));
      const reply = await kafka.ask(OFFSET_COMMIT, { group: `billing-${round}`, topics });
      return sound(reply.topics.flatMap((topic) => topic.partitions));
    },
  },
  producers: {
    evicts: true,
    table: "producers",
    most: 210_000,
    prepare: (subject) => createTopics(subject, ["producers"], 256),
    async add({ kafka }) {
      const { producerId } = await kafka.ask(INIT_PRODUCER_ID, { id: null, timeoutMs: 60_000 });
      const records = encodeBatch([{ value: "v" }], { producerId, epoch: 0, sequence: 0 });
      const topics = [
        { name: "producers", partitions: range(256, (index) => ({ index, records })) },
      ];
      const reply = await kafka.ask(PRODUCE, { acks: -1, timeoutMs: 30_000, topics });
      return sound(reply.topics.flatMap((topic) => topic.partitions));
    },
  },
  ids: {
    table: "transactional_ids",
    most: 200_000,
    async add({ connect }, round) {
      const counts = range(20, async (i) => {
        using kafka = await connect();
        const ids = range(25, (j) => `${round}-${i}-${j}`.padEnd(500, "x"));
        const replies = ids.map((id) => kafka.ask(INIT_PRODUCER_ID, { id, timeoutMs: 60_000 }));
        return sound(await Promise.all(replies));
      });
      return (await Promise.all(counts)).reduce((sum, count) => sum + count);
    },
  },
  events: {
    most: 30_000,
    prepare: (subject) => createTopics(subject, ["events"]),
    async add({ url }, round) {
      const ids = range(100, (i) => `${round}-${i}`);
      const replies = await Promise.all(ids.map((id) => deliver(url, "github", `"${id}"`, { id })));
      return replies.filter(({ status }) => status === 200).length;
    },
  },
};
