// Long holes of a compacted topic, at the start, in the middle and before the last record, as clients meet them: with a
// narrow token, and beside a busy topic that shares the files.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import {
  type RunningNode,
  runCommand,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { call, createTopic, metrics, produceBatch } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

const HOLE = 120_000;
const BATCH = 1000;
const END = 3 * HOLE;
const range = (from: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => from + i);
/** The records of partition 0 that stay. Partition 1 keeps only its last record, and partition 2 is empty. */
const KEPT = [...range(HOLE - 30, 130), ...range(2 * HOLE + 500, 130), END - 1];
const OTHER_END = 5 * BATCH;
const ALL = [...KEPT.map((at) => `0:${at}`), `1:${OTHER_END - 1}`].sort();
/** Offsets in each hole and at its edges. */
const STARTS = [0, 7777, HOLE - 31, HOLE + 100, HOLE + 7777, 2 * HOLE + 630, END - 2];
const keptFrom = (offset: number): number[] => KEPT.filter((at) => at >= offset);
/** The time that the producer gives a record. */
const eventMs = (offset: number): number => 1_700_000_000_000 + offset;

interface Place {
  readonly partition: number;
  readonly offset: number;
}

/** The members of replies that the tests read. */
interface Reply {
  readonly error?: string;
  readonly messages: readonly (Place & { readonly timestamp_ms: number })[];
  readonly next_offset: number;
  readonly older: number;
  readonly newer: number;
  readonly older_cursor: string;
  readonly newer_cursor: string;
  readonly groups: readonly { readonly group: string; readonly lag: number }[];
}

const placesOf = (all: readonly Place[]): string[] =>
  all.map(({ partition, offset }) => `${partition}:${offset}`);
const offsetsOf = (all: readonly Place[]): number[] => all.map(({ offset }) => offset);

const directory = temporaryDirectory();
let node: RunningNode;
let client: Ayder;
let isBusy = true;
let busy: Promise<void>;

async function ask(path: string, body?: object, token = "narrow"): Promise<Reply> {
  const init = body && { method: "POST", body: JSON.stringify(body) };
  const headers = { authorization: `Bearer ${token}` };
  return (await (await fetch(node.url + path, { ...init, headers })).json()) as Reply;
}

const keepBusy = () => produceBatch(node.url, { topic: "busy" }, Array(20).fill("7".repeat(500)));

beforeAll(async () => {
  const threads = { RF_HTTP_THREADS: "2", RF_HTTP_THREADS_FROM: "0" };
  const env = { ...SMALL_SEGMENTS, ...KAFKA_ENV, ...threads };
  const tokens = { RF_BEARER_TOKENS: "dev,narrow@write=t" };
  node = await startNode({ dataDir: directory.path, env: { ...env, ...tokens } });
  client = new Ayder({ nodes: [node.url], token: "narrow" });
  const topic = { name: "t", partitions: 3, settings: { "cleanup.policy": "compact" } };
  await waitUntil(
    "the topic exists",
    async () => !(await ask("/broker/topics", topic, "dev")).error,
  );
  await createTopic(node.url, "busy", 1);
  using kafka = await KafkaClient.connect(await kafkaPort(node), { token: "narrow" });
  const kept = new Set(KEPT.slice(0, -1));
  for (let first = 0; first < END; first += BATCH) {
    const records = range(first, BATCH).map((at) => ({
      key: Buffer.from(kept.has(at) ? `${at}` : "hot"),
      value: Buffer.from(`${at}`),
      timeMs: eventMs(at),
    }));
    expect((await kafka.produce("t", 0, records)).error).toBe(0);
    if (first < OTHER_END) expect((await kafka.produce("t", 1, records)).error).toBe(0);
    await keepBusy();
  }
  busy = (async () => {
    while (isBusy) await Promise.all([keepBusy(), Bun.sleep(20)]);
  })();
  const isCompacted = async (): Promise<boolean> => {
    await call(node.url, "/admin/compact", { method: "POST" });
    return (await ask("/broker/consume/t/all?offset=0&limit=1000")).messages.length === ALL.length;
  };
  await waitUntil("only the last records are left", isCompacted, 120_000);
});

afterAll(async () => {
  isBusy = false;
  await busy;
  await node[Symbol.asyncDispose]();
  directory.clean();
});

/** Pages as the console does: until the reply counts no further offset. Resolves with the pages. */
async function pages(order: "oldest" | "newest", start = "", filter = ""): Promise<Place[][]> {
  const ahead = order === "oldest" ? "newer" : "older";
  const found: Place[][] = [];
  for (let place = start; ; ) {
    const page = await ask(`/broker/topics/t/messages?order=${order}&limit=87${filter}${place}`);
    found.push([...page.messages]);
    if (page[ahead] === 0) return found;
    expect(found.length).toBeLessThan(100);
    place = `&cursor=${encodeURIComponent(page[`${ahead}_cursor`])}`;
  }
}

test("the list of messages pages across holes in both directions, also from inside one", async () => {
  const forward = placesOf((await pages("oldest")).flat());
  expect(forward.toSorted()).toEqual(ALL);
  expect(placesOf((await pages("newest")).flat())).toEqual(forward.toReversed());
  for (const offset of STARTS) {
    const from = async (order: "oldest" | "newest") =>
      offsetsOf((await pages(order, `&offset=${offset}`, "&partition=0")).flat());
    expect(await from("oldest")).toEqual(keptFrom(offset));
    expect(await from("newest")).toEqual(KEPT.filter((at) => at <= offset).reverse());
  }
  for (const order of ["oldest", "newest"] as const)
    expect(offsetsOf((await pages(order, "", `&key=${HOLE}`)).flat())).toEqual([HOLE]);
  const all = (await ask("/broker/consume/t/all/0?offset=0&limit=1000")).messages;
  const times = [...new Set(all.map((one) => one.timestamp_ms))];
  for (const timeMs of times.flatMap((ms) => [ms - 50, ms, ms + 50])) {
    const from = async (order: "oldest" | "newest") =>
      offsetsOf(
        (await pages(order, `&time=${new Date(timeMs).toISOString()}`, "&partition=0")).flat(),
      );
    expect(await from("oldest")).toEqual(
      offsetsOf(all.filter((one) => one.timestamp_ms >= timeMs)),
    );
    expect((await from("newest")).reverse()).toEqual(
      offsetsOf(all.filter((one) => one.timestamp_ms <= timeMs)),
    );
  }
  expect((await ask("/broker/topics/busy/messages")).error).toBe("forbidden");
});

test("the library's consumer gets each record once, and ends without lag", async () => {
  const [seen, errors]: [Place[], unknown[]] = [[], []];
  const options = { limit: 13, onError: (error: unknown) => errors.push(error) };
  const consumer = client.consume("t", "library", (page) => seen.push(...page), options);
  await waitUntil("the consumer has all records", () => seen.length >= ALL.length);
  await consumer.stop();
  expect([placesOf(seen).sort(), errors]).toEqual([ALL, []]);
  const { groups } = await ask("/broker/groups/t");
  expect(groups.find(({ group }) => group === "library")?.lag).toBe(0);
});

test("the library's tail starts behind the hole that its offset is in", async () => {
  const take = async (count: number, options: Parameters<Ayder["tail"]>[1]): Promise<Place[]> => {
    const seen: Place[] = [];
    for await (const message of client.tail("t", options)) if (seen.push(message) === count) break;
    return seen;
  };
  for (const from of ["earliest", new Date(1)] as const)
    expect(placesOf(await take(ALL.length, { from })).sort()).toEqual(ALL);
  for (const offset of STARTS) {
    const wanted = keptFrom(offset);
    const from = { 0: offset, 1: OTHER_END };
    expect(offsetsOf(await take(wanted.length, { from }))).toEqual(wanted);
    expect(offsetsOf(await take(wanted.length, { from, partition: 0 }))).toEqual(wanted);
  }
});

test("ayder consume prints each record once, and its group continues across holes", async () => {
  const printed = async (...args: string[]): Promise<Place[]> => {
    const { out, err } = await runCommand([
      "consume",
      "t",
      ...args,
      "--url",
      node.url,
      "--token",
      "narrow",
    ]);
    expect(err).toBe("");
    return out.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)]));
  };
  expect(placesOf(await printed()).sort()).toEqual(ALL);
  expect(offsetsOf(await printed("--partition", "0", "--since", "1h"))).toEqual(KEPT);
  const parts = [];
  for (let i = 0; i < 4; i++) parts.push(await printed("command", "--limit", "130"));
  expect(parts.map(({ length }) => length)).toEqual([130, 130, 2, 0]);
  expect(placesOf(parts.flat()).sort()).toEqual(ALL);
});

test("a long poll from inside a hole answers with the next record, whatever its byte limit", async () => {
  using kafka = await KafkaClient.connect(await kafkaPort(node), { token: "narrow" });
  for (const offset of STARTS) {
    const [next = -1] = keptFrom(offset);
    for (const start of [`/0?offset=${offset}`, `?offsets=0:${offset},1:${OTHER_END}`])
      for (const limit of ["limit=1", "max_bytes=1"]) {
        const page = await ask(`/broker/consume/t/poll${start}&${limit}&wait_ms=20000`);
        expect(offsetsOf(page.messages)).toEqual([next]);
      }
    const { records } = await kafka.fetch("t", 0, offset, { maxBytes: 1, waitMs: 20_000 });
    expect(records[0]?.offset).toBe(next);
  }
});

test("ListOffsets finds the first record that is left from a time on", async () => {
  using kafka = await KafkaClient.connect(await kafkaPort(node), { token: "narrow" });
  const find = async (timeMs: number) => {
    const topics = [{ name: "t", partitions: [{ index: 0, timeMs }] }];
    return only(only((await kafka.ask(LIST_OFFSETS, { replicaId: -1, topics })).topics).partitions);
  };
  for (const start of STARTS) {
    const [offset = -1] = keptFrom(start);
    expect(await find(eventMs(start))).toMatchObject({ error: 0, offset, timeMs: eventMs(offset) });
  }
  const special = await Promise.all([-2, -1, -3, eventMs(END)].map(find));
  expect(special.map(({ offset }) => offset)).toEqual([0, END, END - 1, -1]);
});

test("the key map counts as memory of its own, within its share", async () => {
  const names = ["bytes", "allowed_bytes"].map((name) => `ayder_memory_${name}{owner="key_map"}`);
  const [bytes = 0, allowed = 0] = await metrics(node.url, names);
  expect(bytes).toBeGreaterThan(1 << 20);
  expect(bytes).toBeLessThanOrEqual(allowed);
});
