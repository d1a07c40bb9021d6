// The readers of a running node beside open and aborted transactions, on the binary, and the operator's view of them.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { DELETE_RECORDS } from "../../../src/server/kafka/admin/records.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { INIT_PRODUCER_ID } from "../../../src/server/kafka/transactions.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { decodeBatches } from "../../support/kafka-batch.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { type RunningNode, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics } from "../../support/process/node-client.ts";
import { releaseOf } from "../../support/process/releases.ts";

const OLD = releaseOf("0.4.0");
setDefaultTimeout(300_000);

const directory = temporaryDirectory();
let node: RunningNode;
let client: KafkaClient;

beforeAll(async () => {
  const env = { ...KAFKA_ENV, RF_BEARER_TOKENS: "dev,writer@write" };
  node = await startNode({ dataDir: directory.path, env });
  client = await KafkaClient.connect(await kafkaPort(node));
});

afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

async function ask(path: string, body?: object | string) {
  const text = typeof body === "object" ? JSON.stringify(body) : body;
  const reply = await call(
    node.url,
    path,
    text === undefined ? {} : { method: "POST", body: text },
  );
  return JSON.parse(await reply.text());
}

const put = (topic: string, value: string, partition = 0) =>
  ask(`/broker/topics/${topic}/produce?partition=${partition}`, value);

/** Makes a topic from a plan of its partition 0: a number is so many aborted records, "open" opens a transaction. */
async function filled(name: string, plan: readonly (string | number)[], partitions = 1) {
  await createTopic(node.url, name, partitions);
  const producer = await transactor(() => client, name, { isVersionTwo: true });
  for (const step of plan)
    if (step === "open") expect(await producer.send(0, step)).toBe(0);
    else if (typeof step === "string") await put(name, step);
    else {
      expect(await producer.send(0, Array(step).fill({ value: "aborted" }))).toBe(0);
      expect(await producer.end(false)).toBe(0);
    }
  return producer;
}

const valuesOf = ({ messages }: { messages: { value: string }[] }): string[] =>
  messages.map(({ value }) => value);

const partOf = <T>({ topics }: { topics: readonly { partitions: readonly T[] }[] }): T =>
  only(only(topics).partitions);

async function fetched(name: string, offset: number, isolation = 0, waitMs = 0, version = 12) {
  const topics = [{ name, partitions: [{ index: 0, offset, maxBytes: 1 << 20 }] }];
  const request = { waitMs, minBytes: 1, maxBytes: 1 << 20, isolation, topics };
  using own = await KafkaClient.connect(await kafkaPort(node));
  const part = partOf(await own.ask(FETCH, request, version));
  const bytes = Buffer.from(part.records ?? []);
  let position = offset;
  for (let at = 0; at < bytes.length; at += 12 + bytes.readInt32BE(at + 8))
    position = Number(bytes.readBigInt64BE(at)) + bytes.readInt32BE(at + 23) + 1;
  const markers: number[] = [];
  const values = decodeBatches(bytes, markers).map(({ value }) => `${value}`);
  // Clients skip what lies before their offset.
  return { ...part, position, values, markers: markers.filter((marker) => marker >= offset) };
}

async function listed(name: string, timeMs: number, isolation = 0): Promise<number> {
  const topics = [{ name, partitions: [{ index: 0, timeMs }] }];
  return partOf(await client.ask(LIST_OFFSETS, { isolation, topics })).offset;
}

test.each([0, 1])("a fetch at isolation %d passes holes, and shows both ends", async (level) => {
  const name = `fetch-${level}`;
  const producer = await filled(name, [2, "one", 3, "open", "two"]);
  const ends = { error: 0, endOffset: 8, stableOffset: 6 };

  expect(await fetched(name, 0, level)).toMatchObject({ ...ends, values: ["one"], position: 6 });
  expect(await fetched(name, 4, level)).toMatchObject({ ...ends, values: [], position: 6 });
  expect(await fetched(name, 8, level)).toMatchObject({ ...ends, values: [], position: 8 });
  expect((await fetched(name, 9, level)).error).toBe(CODE.offsetOutOfRange);
  expect(await listed(name, -1, level)).toBe(level === 0 ? 8 : 6);
  expect(await listed(name, 1, level)).toBe(2);

  const waiting = fetched(name, 7, level, 30_000);
  await producer.end(true);
  expect(await waiting).toMatchObject({ error: 0, values: ["two"], stableOffset: 8 });
});

test.each([
  ["librdkafka", 11, 0, [3]],
  ["an old librdkafka", 4, 1, [3]],
  ["kafka-python 2.0.2", 4, 0, []],
  ["kafka-go", 10, 1, []],
])(
  "%s passes an abort at the end, by a marker only if it hides one",
  async (_, version, level, markers) => {
    const name = `tail-${version}-${level}`;
    await filled(name, ["one", 3]);
    const passed = { position: 4, markers };

    expect(await fetched(name, 0, level, 0, version)).toMatchObject({ ...passed, values: ["one"] });
    const waitMs = markers.length * 600_000;
    expect(await fetched(name, 2, level, waitMs, version)).toMatchObject({ ...passed, values: [] });
  },
);

test("a look-up by time ends where the end offset of its isolation level does", async () => {
  const producer = await filled("times", []);
  await client.produce("times", 0, [{ value: "old", timeMs: 100 }]);
  await producer.send(0, [{ value: "open", timeMs: 200 }]);
  await client.produce("times", 0, [{ value: "held back", timeMs: 300 }]);
  const found = (level: number) =>
    Promise.all([150, 250, 350, -3, -1].map((timeMs) => listed("times", timeMs, level)));

  expect(await found(0)).toEqual([1, 2, -1, 2, 3]);
  expect(await found(1)).toEqual([-1, -1, -1, 0, 1]);
  await producer.end(false);
  expect(await found(1)).toEqual([2, 2, -1, 2, 3]);
});

test("lag and record counts leave out aborted offsets", async () => {
  await filled("counts", ["one", 4, "two", 3]);
  const commit = (offset: number) =>
    ask("/broker/commit", { topic: "counts", group: "g", partition: 0, offset });

  await commit(0);
  const behind = await ask("/broker/groups/counts/g");
  expect(behind.lag).toBe(1);
  expect(behind.lag_ms).toBeLessThan(600_000);
  await commit(5);

  expect(await ask("/broker/groups/counts/g")).toMatchObject({ lag: 0, lag_ms: 0 });
  expect(await metrics(node.url, ["ayder_group_lag_records"])).toEqual([0]);
  expect(await ask("/broker/topics/counts")).toMatchObject({
    partition_details: [{ next_offset: 9, aborted: 7 }],
    groups: [{ lag: 0 }],
  });
  expect((await ask("/broker/topics?prefix=counts&brief=1")).topics[0].records).toBe(2);
  const deleted = await call(node.url, "/broker/topics/counts", { method: "DELETE" });
  expect(await deleted.json()).toMatchObject({ deleted_count: 2 });
});

test("pages of messages cross holes in both directions", async () => {
  await filled("pages", [3, "one", 5000, "two", 3, "open"]);
  const page = (query: string) => ask(`/broker/topics/pages/messages${query}`);

  const newest = await page("?limit=1");
  expect([valuesOf(newest), newest.older, newest.newer]).toEqual([["two"], 1, 0]);
  const oldest = await page(`?limit=1&cursor=${newest.older_cursor}`);
  expect([valuesOf(oldest), oldest.older, oldest.newer]).toEqual([["one"], 0, 1]);
  expect(valuesOf(await page("?order=oldest"))).toEqual(["one", "two"]);
  for (const offset of [0, 4, 5007, 5008])
    expect((await page(`/0/${offset}`)).error).toBe("not_found");
});

test("a long poll waits for records, not for offsets", async () => {
  const producer = await filled("poll", [3, "open", "behind"]);
  const atHole = ask("/broker/consume/poll/g/0?wait_ms=30000");
  const between = ask("/broker/consume/poll/g/0?wait_ms=30000&offset=4");
  await waitUntil(
    "two long polls",
    async () => only(await metrics(node.url, ["ayder_http_long_polls"])) === 2 || undefined,
  );

  await producer.end(false);

  expect([valuesOf(await atHole), valuesOf(await between)]).toEqual([["behind"], ["behind"]]);
});

test("a tail that resumes between the two ends waits there", async () => {
  const producer = await filled("tail", ["one", "open", "two", "three"]);
  const headers = {
    authorization: "Bearer dev",
    accept: "text/event-stream",
    "last-event-id": "2",
  };
  const { body } = await fetch(`${node.url}/broker/tail/tail/0`, { headers });
  await producer.end(true);

  let text = "";
  for await (const piece of body ?? []) {
    text += Buffer.from(piece);
    if (text.includes("three")) break;
  }

  expect(text.match(/(?<="value":")\w+/g)).toEqual(["three"]);
});

test("SQL and queries count records, and keep an offset between the two ends", async () => {
  const producer = await filled("rows", ["1", "2", 50, "3", 50, "open", "4"]);
  const sql = (more: object) =>
    ask("/broker/sql", { sql: 'select offset from "rows" order by 1', ...more });

  expect((await sql({ records_max: 2 })).rows).toEqual([[1], [52]]);
  expect(await sql({ from_offsets: { rows: [104] } })).toMatchObject({
    rows: [],
    stats: { tables: { rows: { next_offsets: [104] } } },
  });
  const query = { source: { topic: "rows", partition: 0, offset: 104 } };
  expect(await ask("/broker/query", query)).toMatchObject({ source: { next_offset: 104 } });
  await producer.end(true);
  expect((await sql({ from_offsets: { rows: [104] } })).rows).toEqual([[104]]);
});

test("a read of one partition gives SQL no hidden record of another", async () => {
  const producer = await filled("passed", [], 2);
  await put("passed", "good");
  await producer.send(0, "aborted", 1);
  await producer.end(false);
  await put("passed", "good", 1);
  await producer.send(0, "open", 1);
  await put("passed", "good");

  const { rows } = await ask("/broker/sql", { sql: "select cast(value as text) from passed" });

  expect(rows).toEqual(Array(3).fill(["good"]));
  await producer.end(false);
});

test("a group may name a held offset, but latest and a search by time skip nothing new", async () => {
  const producer = await filled("moved", ["one", "open", "two"]);
  const reset = async (to: unknown) =>
    (await ask("/broker/groups/moved/g/reset", { to })).partitions[0].committed_offset;

  expect([await reset("latest"), await reset({ offset: 99 })]).toEqual([0, 0]);
  expect(await reset({ time_ms: Date.now() + 60_000 })).toBe(2);
  expect(await reset({ offset: 2 })).toBe(1);
  await ask("/broker/commit", { topic: "moved", group: "g", partition: 0, offset: 2 });
  expect((await ask("/broker/groups/moved/g")).partitions).toMatchObject([
    { committed_offset: 2, lag: 0 },
  ]);
  expect(
    (await ask("/broker/topics/moved/produce?partition=0&expected_offset=3", "x")).offset,
  ).toBe(3);
  await producer.end(true);
});

test("no deletion passes the stable end", async () => {
  const producer = await filled("kept", ["one", "two", "open", "three"]);
  const topics = [{ name: "kept", partitions: [{ index: 0, offset: 4 }] }];

  const deleted = partOf(await client.ask(DELETE_RECORDS, { topics }));
  await ask("/broker/delete-before", { topic: "kept", partition: 0, before_offset: 99 });
  await ask("/admin/sealed/gc", { max_age_ms: 1, max_bytes: 1 });

  expect(deleted).toMatchObject({ error: 0, startOffset: 2 });
  await producer.end(true);
  expect(valuesOf(await ask("/broker/consume/kept/g"))).toEqual(["open", "three"]);
});

test("an operator finds the transaction that holds readers back, and aborts it", async () => {
  const producer = await filled("held", ["one", "open", "two"]);
  const path = "/admin/kafka/transactions/abort";
  const command = (...words: string[]) => runCommand(["transactions", ...words, "--url", node.url]);
  const heldFor = async () =>
    only(await metrics(node.url, ["ayder_kafka_transaction_hold_seconds"]));

  const { open_transaction: open } = (await ask("/broker/topics/held")).partition_details[0];
  expect(open).toMatchObject({ transactional_id: "held", held_records: 2 });
  const lines = (await command()).out.trim().split("\n");
  expect(JSON.parse(lines.at(-1) ?? "")).toMatchObject({
    transactional_id: "held",
    started_ms: open.started_ms,
    partitions: [{ topic: "held", partition: 0, offset: 1 }],
  });
  expect(await heldFor()).toBeGreaterThan(0);
  const body = { transactional_id: "held", started_ms: open.started_ms - 1 };
  expect((await ask(path, body)).error).toBe("not_found");
  const headers = { authorization: "Bearer writer" };
  expect((await fetch(node.url + path, { method: "POST", headers, body: "{}" })).status).toBe(403);

  for (const line of lines)
    expect((await command("abort", JSON.parse(line).transactional_id)).code).toBe(0);

  expect(valuesOf(await ask("/broker/consume/held/g"))).toEqual(["one", "two"]);
  expect(await producer.end(true)).toBe(CODE.producerFenced);
  expect((await ask(path, { transactional_id: "held" })).error).toBe("not_found");
  expect(await heldFor()).toBe(0);
});

test.if(OLD.isBuilt)(
  "a backup of feature level 4 is restored with its producers fenced",
  async () => {
    const [dataDir, file, restored] = ["data", "b", "copy"].map(
      (name) => `${testDirectory()}/${name}`,
    );
    await using old = await startNode({ dataDir, env: KAFKA_ENV, program: OLD.program });
    let by = await KafkaClient.connect(await kafkaPort(old));
    const producer = await transactor(() => by, "torn");
    expect(await runCommand(["backup", old.url, file])).toMatchObject({ code: 0 });
    expect(await runCommand(["restore", file, restored])).toMatchObject({ code: 0 });

    await using copy = await startNode({ dataDir: restored, env: KAFKA_ENV });
    by = await KafkaClient.connect(await kafkaPort(copy));
    expect(await producer.end(false)).toBe(CODE.producerFenced);
  },
);

test("a short-lived token leaves its maker's idle producer alone, until an operator retires the id", async () => {
  await createTopic(node.url, "shared", 1);
  const { token } = await ask("/auth/token", { access: "write", topics: "shared" });
  const guest = await KafkaClient.connect(await kafkaPort(node), { token });
  const init = { id: "shared", timeoutMs: 60_000, producerId: -1, epoch: -1 };
  const start = async () => (await guest.ask(INIT_PRODUCER_ID, init, 4)).error;
  expect(await start()).toBe(0);
  const maker = await transactor(() => client, "shared");

  expect(await start()).toBe(CODE.transactionalIdAuthorizationFailed);
  await ask("/admin/kafka/transactions/abort", { transactional_id: "shared", retire: true });

  expect(await maker.open()).toBe(CODE.producerFenced);
  expect(await start()).toBe(0);
});
