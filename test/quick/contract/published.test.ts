// The published examples of the API must work on a new node when users paste them, in any order. `SEED=n` repeats an
// order.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { Prng } from "../../support/prng.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { shuffled } from "../../support/shuffled.ts";

/** What the API examples run so far have changed on the node, which determines the expected replies of later examples. */
interface Done {
  /** For each topic, the number of records that the API examples have written to partition 0. */
  readonly records: Map<string, number>;
  /** First readable offset, by topic. */
  readonly floors: Map<string, number>;
  readonly topics: Set<string>;
  readonly partitions: Map<string, number>;
}

// biome-ignore lint/suspicious/noExplicitAny: an example says by its expectations what is in there.
type Json = any;

interface Example {
  readonly name: string;
  run(send: Send, done: Done): Promise<void>;
}

type Send = (
  method: string,
  target: string,
  body?: string,
) => Promise<{ readonly status: number; readonly json: Json }>;

const recordsOf = ({ records }: Done, topic: string): number => records.get(topic) ?? 0;
const floorOf = ({ floors }: Done, topic: string): number => floors.get(topic) ?? 0;

/** Notes that an example's request creates its topic if the topic is missing. @returns whether the topic is new. */
function makes({ topics, partitions }: Done, topic: string): boolean {
  const isNew = !topics.has(topic);
  topics.add(topic);
  if (isNew) partitions.set(topic, 8);
  return isNew;
}

/** An API example that appends a record to partition 0. */
const produce = (topic: string, body: string): Example => ({
  name: `produce to ${topic}`,
  async run(send, done) {
    const { status, json } = await send(
      "POST",
      `/broker/topics/${topic}/produce?partition=0`,
      body,
    );
    const offset = recordsOf(done, topic);
    expect(status).toBe(200);
    expect(json).toMatchObject({ ok: true, offset, partition: 0, synced: true });
    expect(json.created).toBe(makes(done, topic) ? true : undefined);
    done.records.set(topic, offset + 1);
  },
});

/** An API example that creates a topic, which may already exist with more or fewer partitions. */
const create = (partitions: number): Example => ({
  name: `events with ${partitions} partitions`,
  async run(send, done) {
    const present = done.partitions.get("events") ?? 0;
    const { status, json } = await send(
      "POST",
      "/broker/topics",
      `{"name":"events","partitions":${partitions}}`,
    );
    const now = Math.max(present, partitions);
    expect(status).toBe(200);
    expect(json).toMatchObject({ ok: true, topic: "events", partitions: now });
    if (present > partitions) expect(json.differs).toEqual(["partitions"]);
    done.topics.add("events");
    done.partitions.set("events", now);
  },
});

const commit = (offset: number): Example => ({
  name: `commit ${offset}`,
  async run(send, done) {
    const body = `{"topic":"events","group":"mygroup","partition":0,"offset":${offset}}`;
    const { status, json } = await send("POST", "/broker/commit", body);
    const last = recordsOf(done, "events") - 1;
    expect(status).toBe(200);
    expect(json).toEqual({ ok: true, committed_offset: last < 0 ? null : last });
    // A commit beyond the end of the partition must not make the group skip the record that is produced next.
    await produce("events", `after ${offset}`).run(send, done);
    const read = await send("GET", "/broker/consume/events/mygroup/0");
    expect(read.json.messages.at(-1)).toMatchObject({ offset: last + 1, value: `after ${offset}` });
  },
});

const retain = (rule: string): Example => ({
  name: `retention ${rule}`,
  async run(send, done) {
    const { status, json } = await send("POST", "/broker/retention", rule);
    const { topic } = JSON.parse(rule);
    expect(status).toBe(200);
    expect(json).toMatchObject({ ok: true, ttl_applied: true });
    expect(json.created).toBe(topic !== "*" && makes(done, topic) ? true : undefined);
  },
});

const keyed: Example = {
  name: "produce with a key, twice",
  async run(send, done) {
    const path =
      "/broker/topics/payments/produce?partition=0&key=user1&idempotency_key=tx-123&timeout_ms=5000&timing=1";
    const offset = recordsOf(done, "payments");
    const first = await send("POST", path, '{"amount":10}');
    const again = await send("POST", path, '{"amount":10}');
    expect(first.json).toMatchObject({ ok: true, offset, duplicate: false });
    expect(first.json.server_us).toBeGreaterThan(0);
    expect(again.json).toMatchObject({ ok: true, offset, duplicate: true });
    makes(done, "payments");
    done.records.set("payments", offset + 1);
  },
};

const expiring: Example = {
  name: "a key that expires",
  async run(send) {
    expect((await send("POST", "/kv/ns/k?ttl_ms=100", "value")).status).toBe(200);
    const ended = await waitUntil("the key has expired", async () => {
      const reply = await send("GET", "/kv/ns/k");
      return reply.status === 404 ? reply : undefined;
    });
    expect(ended.json).toMatchObject({ error: "not_found", expired: true });
  },
};

const AVRO = JSON.stringify({
  type: "record",
  name: "User",
  fields: [
    { name: "uid", type: ["int", "string"] },
    { name: "name", type: "string" },
  ],
});
const PROTO = 'syntax = "proto3"; message Order { int32 uid = 1; string item = 2; }';

/** An API example of a join. `quote` determines how the Protobuf schema text is quoted. */
const join = (name: string, uid: string, quote: (text: string) => string): Example => ({
  name: `join ${name}`,
  async run(send) {
    const [left, right] = [`users-${name}`, `orders-${name}`];
    const query = {
      left: {
        topic: left,
        partition: 0,
        offset: 0,
        decode: { type: "avro", encoding: "json", schema_text: quote(AVRO) },
      },
      right: {
        topic: right,
        partition: 0,
        offset: 0,
        decode: { type: "proto", encoding: "json", schema_text: quote(PROTO) },
      },
      on: { left_key: "uid", right_key: "uid" },
    };
    // A join of missing topics returns no rows and no error.
    const early = await send("POST", "/broker/join", JSON.stringify(query));
    expect([early.status, early.json.rows]).toEqual([200, []]);
    await send("POST", `/broker/topics/${left}/produce?partition=0`, `{"uid":${uid},"name":"Ann"}`);
    await send("POST", `/broker/topics/${right}/produce?partition=0`, '{"uid":7,"item":"pen"}');
    const { json } = await send("POST", "/broker/join", JSON.stringify(query));
    expect(json.rows).toMatchObject([{ key: "7", left: { name: "Ann" }, right: { item: "pen" } }]);
  },
});

const EXAMPLES: readonly Example[] = [
  produce("orders", '{"item":"widget"}'),
  {
    name: "consume",
    async run(send, done) {
      const { status, json } = await send("GET", "/broker/consume/orders/mygroup/0?encoding=b64");
      const count = recordsOf(done, "orders");
      expect(status).toBe(200);
      expect(json.count).toBe(count);
      if (count > 0)
        expect(json.messages[0].value_b64).toBe(
          Buffer.from('{"item":"widget"}').toString("base64"),
        );
    },
  },
  create(4),
  produce("events", "first"),
  create(8),
  commit(10),
  commit(124),
  {
    name: "delete-before",
    async run(send, done) {
      const body = '{"topic":"events","partition":0,"before_offset":100000}';
      const { status, json } = await send("POST", "/broker/delete-before", body);
      const end = recordsOf(done, "events");
      expect(status).toBe(200);
      expect(json.deleted_count).toBe(end - floorOf(done, "events"));
      done.floors.set("events", end);
    },
  },
  retain('{"topic":"events","partition":0,"ttl_ms":60000,"max_bytes":104857600}'),
  retain('{"topic":"*","ttl_ms":300000}'),
  expiring,
  keyed,
  join("plain", "7", (text) => text),
  join("quoted", '{"int":7}', (text) => JSON.stringify(text)),
];

async function runOnNewNode(examples: readonly Example[]): Promise<void> {
  const directory = testDirectory();
  await using node = await startNode({ dataDir: directory });
  const send: Send = async (method, target, body) => {
    const reply = await fetch(node.url + target, {
      method,
      headers: {
        authorization: "Bearer dev",
        // `curl -d` sends this content type for every body.
        ...(body !== undefined && { "content-type": "application/x-www-form-urlencoded" }),
      },
      ...(body !== undefined && { body }),
    });
    return { status: reply.status, json: await reply.json() };
  };
  const done: Done = {
    records: new Map(),
    floors: new Map(),
    topics: new Set(),
    partitions: new Map(),
  };
  for (const example of examples) {
    try {
      await example.run(send, done);
    } catch (error) {
      throw new Error(`The example "${example.name}" does not do what is published`, {
        cause: error,
      });
    }
  }
}

test("the published examples work one after another on a new node", async () => {
  await runOnNewNode(EXAMPLES);
}, 300_000);

test("the published examples work in any order", async () => {
  const { SEED } = process.env;
  const seed = Number(SEED ?? 1);
  const order = shuffled(new Prng(seed), EXAMPLES);
  const names = order.map(({ name }) => name).join(", ");
  console.log(`SEED=${seed}: ${names}`);
  await runOnNewNode(order);
}, 300_000);
