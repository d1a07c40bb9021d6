// Reads a compacted topic in every way that the binary offers: each reader gives every key's last record at its offset.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { GZIPPED } from "../../support/kafka-batch.ts";
import { run } from "../../support/process/backup.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { garble } from "../../support/process/data-directory.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

const WRITTEN = 24_000;
const OFFSETS = Array.from({ length: WRITTEN }, (_, offset) => offset);

/** Most records update a few keys. The others have keys of their own, except in a stretch that is longer than a segment. */
function keyAt(offset: number): Buffer {
  const isOwn = offset % 37 === 5 && (offset < 6000 || offset > 18_000);
  return Buffer.from(`\xff\0${isOwn ? offset : `hot ${offset % 20}`}`, "latin1");
}

const valueAt = (offset: number): string => JSON.stringify({ n: offset, pad: ".".repeat(300) });
const LAST = [...new Map(OFFSETS.map((at) => [keyAt(at).toHex(), at])).values()].sort(
  (one, other) => one - other,
);

interface Message {
  readonly offset: number;
  readonly value: string;
  readonly key_b64?: string;
  readonly timestamp_ms?: number;
}

/** The members of replies that the tests read. */
interface Reply {
  readonly error?: string;
  readonly messages: readonly Message[];
  readonly truncated: boolean;
  readonly next_offset: number;
  readonly commit: object;
  readonly older_cursor: string;
  readonly newer_cursor: string;
  readonly rows: readonly (readonly [number, string])[];
  readonly stats: { readonly covers: string; readonly scanned: number };
  readonly groups: readonly { readonly lag: number }[];
}

async function ask(url: string, path: string, body?: object): Promise<Reply> {
  const init = body && { method: "POST", body: JSON.stringify(body) };
  return (await (await call(url, path, init)).json()) as Reply;
}

/** @param kafka Writes every other batch, in gzip. */
async function fill(url: string, kafka?: KafkaClient): Promise<void> {
  const topic = { name: "t", partitions: 1, settings: { "cleanup.policy": "compact" } };
  // A new cluster stores settings once its leader has learned the versions of all nodes.
  await waitUntil("the topic exists", async () => !(await ask(url, "/broker/topics", topic)).error);
  for (let at = 0; at < WRITTEN; at += 200) {
    const offsets = OFFSETS.slice(at, at + 200);
    if (kafka !== undefined && at % 400 === 0) {
      const batch = offsets.map((offset) => ({ key: keyAt(offset), value: valueAt(offset) }));
      expect((await kafka.produce("t", 0, batch, GZIPPED)).error).toBe(0);
      continue;
    }
    const records = offsets.map((offset) => ({
      key_b64: keyAt(offset).toBase64(),
      value: valueAt(offset),
    }));
    expect((await ask(url, "/broker/topics/t/produce-batch", { records })).error).toBe(undefined);
  }
}

async function replay(url: string, limit = 1000, topic = "t"): Promise<Message[]> {
  const messages: Message[] = [];
  for (let offset = 0; ; ) {
    const page = await ask(url, `/broker/consume/${topic}/all/0?offset=${offset}&limit=${limit}`);
    if (page.error !== undefined) return [];
    messages.push(...page.messages);
    if (!page.truncated) return messages;
    expect(page.messages).not.toBeEmpty();
    offset = page.next_offset;
  }
}

const compacted = (url: string): Promise<unknown> =>
  waitUntil(
    `${url} has only the last records`,
    async () => {
      await call(url, "/admin/compact", { method: "POST" });
      return (await replay(url)).length === LAST.length;
    },
    90_000,
  );

function expectLast(records: readonly Message[], offsets = LAST): void {
  expect(records.map(({ offset }) => offset)).toEqual(offsets);
  expect(records.filter(({ offset, value }) => value !== valueAt(offset))).toEqual([]);
}

async function tail(url: string, offset: number): Promise<Message[]> {
  const headers = { authorization: "Bearer dev", accept: "application/x-ndjson" };
  const reply = await fetch(`${url}/broker/tail/t/0?offset=${offset}`, { headers });
  let text = "";
  for await (const piece of reply.body ?? []) {
    text += Buffer.from(piece).toString();
    if (text.includes(`"offset":${WRITTEN - 1}`) && text.endsWith("\n")) break;
  }
  return linesOf(text);
}

const linesOf = (text: string): Message[] =>
  text.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)]));

async function browse(url: string, order: "oldest" | "newest"): Promise<Message[]> {
  const messages: Message[] = [];
  for (let cursor = ""; ; ) {
    const page = await ask(url, `/broker/topics/t/messages?order=${order}&limit=90${cursor}`);
    if (page.messages.length === 0) return order === "oldest" ? messages : messages.reverse();
    messages.push(...page.messages);
    cursor = `&cursor=${encodeURIComponent(order === "oldest" ? page.newer_cursor : page.older_cursor)}`;
  }
}

const IN_HOLE = 9000;
const AFTER_HOLE = LAST.filter((offset) => offset >= IN_HOLE);

async function expectHttpReaders(url: string): Promise<void> {
  const all = await replay(url, 7);
  expectLast(all);
  const binary = await ask(url, "/broker/consume/t/all/0?offset=0&limit=1000&encoding=b64");
  expect(binary.messages.map((one) => one.key_b64)).toEqual(LAST.map((at) => keyAt(at).toBase64()));
  const page = await ask(url, `/broker/consume/t/all/0?offset=${IN_HOLE}&limit=7`);
  expectLast(page.messages, AFTER_HOLE.slice(0, 7));
  expectLast(await tail(url, 0));
  expectLast(await tail(url, IN_HOLE), AFTER_HOLE);
  expectLast(await browse(url, "oldest"));
  expectLast(await browse(url, "newest"));
  expect((await ask(url, `/broker/topics/t/messages/0/${IN_HOLE}`)).error).toBe("not_found");

  const timeMs = all.find(({ offset }) => offset >= IN_HOLE)?.timestamp_ms ?? 0;
  const since = await ask(url, `/broker/consume/t/all/0?since_ms=${timeMs}&limit=1000`);
  expect(since.messages).toEqual(all.filter((one) => (one.timestamp_ms ?? 0) >= timeMs));

  const select = async (options: object) => {
    const sql = "select offset, value from t order by 1";
    const { rows, stats } = await ask(url, "/broker/sql", { sql, ...options });
    return [stats.covers, rows.map(([offset]) => offset)];
  };
  expect(await select({ records_max: LAST.length })).toEqual(["all", LAST]);
  expect(await select({ records_max: 200 })).toEqual(["page", LAST.slice(-200)]);
  expect(await select({ records_max: 9, from_offsets: { t: [IN_HOLE] } })).toEqual([
    "page",
    AFTER_HOLE.slice(0, 9),
  ]);
  const source = { topic: "t", partition: "*", offset: 0, limit: "all" };
  expect((await ask(url, "/broker/query", { source, aggregate: {} })).stats).toMatchObject({
    scanned: LAST.length,
    covers: "all",
  });
}

test("a node serves a compacted topic to every reader, and its backup has the same records", async () => {
  const path = testDirectory();
  const [dataDir, file, copy] = [join(path, "data"), join(path, "backup"), join(path, "copy")];
  const threads = { RF_HTTP_THREADS: "2", RF_HTTP_THREADS_FROM: "0" };
  await using node = await startNode({
    dataDir,
    env: { ...SMALL_SEGMENTS, ...KAFKA_ENV, ...threads, RF_KAFKA_COMPRESSION: "producer" },
  });
  const { url } = node;
  using kafka = await KafkaClient.connect(await kafkaPort(node), { token: "dev" });
  await fill(url, kafka);
  await compacted(url);

  await expectHttpReaders(url);
  const { commit } = await ask(url, "/broker/consume/t/g?limit=1000");
  expect(
    (await ask(url, "/broker/commit", { topic: "t", group: "g", offsets: commit })).error,
  ).toBe(undefined);
  expect((await ask(url, "/broker/groups/t")).groups).toMatchObject([{ lag: 0 }]);

  const fetched: number[] = [];
  for (let offset = 0; offset < WRITTEN; offset = (fetched.at(-1) ?? 0) + 1) {
    const { records } = await kafka.fetch("t", 0, offset, { maxBytes: 2000 });
    expect(records).not.toBeEmpty();
    fetched.push(...records.map((record) => record.offset));
  }
  expect(fetched).toEqual(LAST);
  expect(await metrics(url, ["ayder_kafka_compression_input_bytes_total"])).not.toEqual([0]);

  const parquet = await run("export", url, "--topic", "t", "--to", join(path, "files"), "--json");
  expect(parquet.json).toMatchObject({ records: LAST.length });
  expect((await run("backup", url, file)).code).toBe(0);
  expect((await run("verify", file)).code).toBe(0);
  const again = await run("restore", file, url, "--topic", "t", "--as", "again", "--json");
  expect(again.json).toMatchObject({ stored: LAST.length, missing: [] });
  expect((await replay(url, 1000, "again")).map(({ value }) => value)).toEqual(LAST.map(valueAt));
  expect((await run("restore", file, copy)).code).toBe(0);
  expect((await run("inspect", copy)).code).toBe(0);
  expectLast(linesOf((await run("export", "--data", copy, "--topic", "t")).text));
  await using restored = await startNode({ dataDir: copy, env: SMALL_SEGMENTS });
  expectLast(await replay(restored.url));

  const floor = { topic: "t", partition: 0, before_offset: IN_HOLE };
  expect((await ask(url, "/broker/delete-before", floor)).error).toBe(undefined);
  expectLast(await replay(url), AFTER_HOLE);
});

test("a follower serves a compacted topic, also after a repair of its archives and after a wipe", async () => {
  await using cluster = await startCluster({
    env: { ...SMALL_SEGMENTS, RF_COMPRESS_FILES: "off" },
  });
  await fill((await cluster.leader()).url);
  await cluster.same();
  await Promise.all(cluster.nodes.map(({ url }) => compacted(url)));
  const follower = await cluster.follower();
  const { url, dataDir } = follower;
  await expectHttpReaders(url);
  const isWhole = async () => (await replay(url)).length === LAST.length;

  await follower.kill("SIGTERM");
  const archives = readdirSync(dataDir, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".archive"))
    .map((name) => join(dataDir, name));
  expect(archives).not.toBeEmpty();
  for (const archive of archives) garble(archive, statSync(archive).size - 20, 1);
  follower.start();
  await cluster.ready();
  await cluster.until("the archives are repaired", isWhole);
  await follower.line("segment_repaired");
  expectLast(await replay(url));
  await follower.kill("SIGTERM");
  expectLast(linesOf((await run("export", "--data", dataDir, "--topic", "t")).text));

  follower.wipe();
  follower.start();
  await cluster.ready();
  await cluster.until("the wiped node has the records", isWhole);
  expectLast(await replay(url));
  await cluster.same();
});
