// The client library against one node: records, tails, topics, keys and SQL. The bad days of all clients are in `test/middle/client`.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  Ayder,
  type AyderOptions,
  type KeyEvent,
  type Transaction,
} from "../../../src/client/mod.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";

const dataDir = mkdtempSync(join(tmpdir(), "ayder-client-"));
const BYTES = Uint8Array.from({ length: 256 }, (_, at) => at);
let node: RunningNode;
let ayder: Ayder;

// A node on a busy machine must not count as silent.
const clientWith = (options: AyderOptions = {}): Ayder =>
  new Ayder({ nodes: [node.url], silenceMs: 30_000, ...options });

beforeAll(async () => {
  node = await startNode({ dataDir });
  ayder = clientWith();
}, 60_000);
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  rmSync(dataDir, { recursive: true, force: true });
});

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

async function first<T>(count: number, items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) if (found.push(item) === count) break;
  return found;
}

const stored = (topic: string, count: number) =>
  first(count, ayder.tail(topic, { from: "earliest" }));

/** A client that notes the size of each batch. */
function observed() {
  const sizes: number[] = [];
  const client = clientWith({
    fetch: (url, init) => {
      sizes.push(JSON.parse(init.body as string).records?.length);
      return fetch(url, init);
    },
  });
  return { client, sizes };
}

/** A client whose first streams break after `blocks` blocks and a part of the next. `between` runs before each break. */
function cutting(times: number, blocks: number, between?: () => Promise<unknown>): Ayder {
  let cuts = 0;
  return clientWith({
    fetch: async (url, init) => {
      const reply = await fetch(url, init);
      if (!/watch=|tail/.test(url) || cuts++ >= times) return reply;
      let text = "";
      for await (const piece of reply.body as ReadableStream<Uint8Array>) {
        text += Buffer.from(piece).toString();
        if (text.split("\n\n").length > blocks) break;
      }
      await between?.();
      return new Response(`${text.split("\n\n").slice(0, blocks).join("\n\n")}\n\nid: 99`);
    },
  });
}

test("a wide tail that is cut between two ids reads all of a new topic of its name", async () => {
  const fill = async (word: string, count: number) => {
    await ayder.topics.create("renewed", { partitions: 40 });
    await Promise.all(
      range(count).map((n) => ayder.produce("renewed", word + n, { partition: 0 })),
    );
  };
  await fill("old", 3);
  const client = cutting(1, 3, () => ayder.topics.delete("renewed").then(() => fill("new", 4)));

  const texts = [];
  for await (const message of client.tail("renewed", { from: "earliest" }))
    if (texts.push(message.text()) === 6 || message.text() === "new3") break;

  expect(texts).toEqual(["old0", "old1", "new0", "new1", "new2", "new3"]);
});

describe("produce", () => {
  test("stores bytes, text and JSON unchanged, with key and headers", async () => {
    const text = '\ufeff"é"\n😀';
    await ayder.topics.create("values", { partitions: 1 });
    expect(await ayder.produce("values", BYTES, { key: BYTES, headers: { Aé: "b\n" } })).toEqual({
      partition: 0,
      offset: 0,
      duplicate: false,
    });
    for (const value of [text, "", { n: [1] }, null])
      await ayder.produce("values", value, { key: "ü" });

    const [binary, ...others] = await stored("values", 5);
    expect(binary).toMatchObject({ bytes: BYTES, keyBytes: BYTES, headers: { Aé: "b\n" } });
    expect(others.map((it) => it.text())).toEqual([text, "", '{"n":[1]}', "null"]);
    expect(others[0]?.key).toBe("ü");
  });

  test("a key that is a number is stored as its text", async () => {
    await ayder.produce("numbered", 1, { key: 17 as unknown as string });
    expect((await stored("numbered", 1))[0]?.key).toBe("17");
  });

  test("calls that wait together share requests", async () => {
    const { client, sizes } = observed();
    const results = await Promise.all(
      range(2500).map((n) => client.produce("order", n, { partition: 0 })),
    );

    expect(sizes).toEqual([1000, 1000, 500]);
    expect(results).toEqual(
      range(2500).map((offset) => ({ partition: 0, offset, duplicate: false })),
    );
  });

  test("callers that await one record at a time keep travelling together", async () => {
    const { client, sizes } = observed();
    const wrapped = async (n: number) => await client.produce("together", n);
    await Promise.all(
      range(64).map(async (caller) => {
        const call = caller % 2 === 0 ? wrapped : (n: number) => client.produce("together", n);
        for (const n of range(3)) await call(n);
      }),
    );
    expect(sizes).toEqual([64, 64, 64]);
  });

  test("large records are spread over requests", async () => {
    const { client, sizes } = observed();
    await Promise.all(range(5).map(() => client.produce("large", "x".repeat(400_000))));
    expect(sizes).toEqual([2, 2, 1]);
  });

  test("a bad record fails alone", async () => {
    const options = [
      {},
      { partition: 200 },
      {},
      { delayMs: -1 },
      { delayMs: Number.NaN },
      { eventTimeMs: Number.NaN },
      { idempotencyKey: "k".repeat(300) },
      {},
    ];
    const results = await Promise.allSettled(
      options.map((it, n) => ayder.produce("mixed", n, { partition: 0, ...it })),
    );
    expect(
      results.map((it) => (it.status === "fulfilled" ? it.value.offset : it.reason.code)),
    ).toEqual([0, "partition_not_found", 1, ...Array(4).fill("invalid_parameter"), 2]);
  });

  test("a caller's idempotency key holds across clients", async () => {
    const once = await ayder.produce("once", 1, { idempotencyKey: "k" });
    expect(once.duplicate).toBe(false);
    expect(await clientWith().produce("once", 1, { idempotencyKey: "k" })).toEqual({
      ...once,
      duplicate: true,
    });
    await expect(ayder.produce("once", 2, { idempotencyKey: "k" })).rejects.toMatchObject({
      code: "idempotency_key_reused",
      isOutcomeUnknown: false,
      reply: { offset: once.offset },
    });
  });

  test("a call keeps its deadline and its signal, in the queue and under way", async () => {
    const [sent, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const client = clientWith({
      fetch: async (url, init) => {
        sent.resolve();
        await gate.promise;
        return fetch(url, init);
      },
    });
    const call = (value: string, options = {}) =>
      client.produce("late", value, { partition: 0, ...options }).catch((error) => error);
    const [hasty, patient] = [call("hasty", { timeoutMs: 20 }), call("patient")];
    await sent.promise;
    const control = new AbortController();
    const [queued, aborted] = [
      call("queued", { timeoutMs: 10 }),
      call("aborted", { signal: control.signal }),
    ];
    const last = call("last");
    control.abort("enough");

    expect(await aborted).toBe("enough");
    expect(await queued).toMatchObject({ code: "unreachable", isOutcomeUnknown: false });
    expect(await hasty).toMatchObject({ code: "unreachable", isOutcomeUnknown: true });
    gate.resolve();
    expect([await patient, await last]).toMatchObject([{ offset: 1 }, { offset: 2 }]);
  });

  test("calls share one listener of their signal, and may have no deadline", async () => {
    const { signal } = new AbortController();
    const options = { signal, timeoutMs: Number.POSITIVE_INFINITY };
    const calls = range(50).map((n) => ayder.produce("shared", n, options));
    expect(getEventListeners(signal, "abort")).toHaveLength(1);
    await Promise.all(calls);
    expect(getEventListeners(signal, "abort")).toHaveLength(0);
  });

  test("a request that is too large for a proxy is sent in parts, in order", async () => {
    const client = clientWith({
      fetch: async (url, init) =>
        `${init.body}`.length > 100 ? new Response("Too large", { status: 413 }) : fetch(url, init),
    });
    const values = ["a", "b", "x".repeat(200), "c", "d"];
    const calls = values.map((value) => client.produce("proxied", value, { partition: 0 }));
    const results = calls.map((call) =>
      call.then(
        ({ offset }) => offset,
        ({ status }) => status,
      ),
    );
    expect(await Promise.all(results)).toEqual([0, 1, 413, 2, 3]);
  });

  test("a full queue refuses calls until it has room again", async () => {
    const client = clientWith({ queueBytesMax: 1000 });
    const taken = client.produce("full", "x".repeat(1000));
    expect(await client.produce("full", 1).catch((error) => error.code)).toBe("overloaded");
    await taken;
    expect(await client.produce("full", 1)).toMatchObject({ duplicate: false });
  });
});

describe("tail", () => {
  test.each([1, 4, 40])(
    "resumes exactly after given offsets in %i partitions",
    async (partitions) => {
      const topic = `cut-${partitions}`;
      await ayder.topics.create(topic, { partitions });
      await Promise.all(
        range(80).map((n) => ayder.produce(topic, n, { partition: n % partitions })),
      );

      const rest = await first(78, cutting(2, 3).tail(topic, { from: { 0: 2 } }));
      expect(rest.map((it) => it.json<number>()).sort((a, b) => a - b)).toEqual(
        range(80).filter((n) => n !== 0 && n !== partitions),
      );
    },
  );

  test("misses nothing of one partition when cut before its first record", async () => {
    await ayder.produce("quiet", "old", { partition: 0 });
    const client = cutting(1, 1, () => ayder.produce("quiet", "new", { partition: 0 }));
    expect((await first(1, client.tail("quiet", { partition: 0 })))[0]?.text()).toBe("new");
  });

  test("starts at a date, ends with its signal, and throws what will not pass", async () => {
    await ayder.produce("ends", 1);
    const control = new AbortController();
    for await (const _ of ayder.tail("ends", { from: new Date(1e12), signal: control.signal }))
      control.abort();
    const refused = clientWith({ token: "wrong" }).tail("ends").next();
    expect(await refused.catch((error) => error.status)).toBe(401);
  });
});

describe("keys", () => {
  test.each(["a/../b", "..", ".", "a//b/", "é ?#%41+&=", "meta/x"])(
    "%p is a key like any other",
    async (name) => {
      const key = `odd%2Fns/${name}`;
      expect(await ayder.keys.put(key, BYTES, { cas: 0 })).toEqual({ cas: 1 });
      expect(await ayder.keys.get(key)).toMatchObject({ key, cas: 1, bytes: BYTES });
      expect((await Array.fromAsync(ayder.keys.list("odd%2Fns"))).map((it) => it.key)).toEqual([
        key,
      ]);
      expect(await ayder.keys.put(key, 1, { cas: 0 }).catch((error) => error)).toMatchObject({
        code: "cas_mismatch",
        reply: { current: 1 },
      });
      expect([await ayder.keys.delete(key), await ayder.keys.delete(key)]).toEqual([true, false]);
      expect(await ayder.keys.get(key)).toBeUndefined();
    },
  );

  test("a name that would lead to another route is refused", async () => {
    const calls = [
      ayder.keys.delete("a"),
      ayder.keys.get("../a"),
      ayder.topics.delete(".."),
      ayder.produce("", 1),
    ];
    const codes = await Promise.all(calls.map((call) => call.catch((error) => error.code)));
    expect(codes).toEqual(Array(4).fill("invalid_parameter"));
  });

  test("reads and lists more keys than fit a request", async () => {
    const names = range(1200).map((n) => `many/${"é".repeat(n % 50)}${n}`);
    for (const part of [names.slice(0, 600), names.slice(600)])
      await ayder.transact((txn) => part.map((name) => txn.put(name, name)));

    const found = await ayder.keys.getMany(["other/none", ...names, "many/0"]);
    expect(found.map((it) => it?.text())).toEqual([undefined, ...names, "many/0"]);
    expect((await Array.fromAsync(ayder.keys.list("many/"))).map((it) => it.key)).toEqual(
      names.toSorted(),
    );
    const some = await Array.fromAsync(ayder.keys.list("many/10"));
    expect(some.map((it) => it.key)).toEqual(["many/100", "many/1000", "many/1050"]);
    expect(await Array.fromAsync(ayder.keys.namespaces())).toContain("many");
  });

  test("a watch that is cut inside a transaction yields each change once", async () => {
    await ayder.keys.put("seen/old", 1);
    const shown = (event: KeyEvent) => `${event.kind} ${"key" in event ? event.key : ""}`;
    const watch = cutting(1, 2).keys.watch("seen", { from: "start" });
    const seen = [];
    for await (const event of watch) {
      seen.push(shown(event));
      if (event.kind === "expired") break;
      if (event.kind !== "ready") continue;
      await ayder.transact((txn) => txn.put("seen/a", 1).put("seen/b", 2).delete("seen/old"));
      await ayder.keys.put("seen/brief", 1, { ttlMs: 1 });
    }
    expect(seen).toEqual([
      "put seen/old",
      "ready ",
      "put seen/a",
      "put seen/b",
      "deleted seen/old",
      "put seen/brief",
      "expired seen/brief",
    ]);
  });
});

test("topics are created, listed and deleted", async () => {
  expect(await ayder.topics.create("t", { partitions: 2, ttlMs: 60_000 })).toEqual({
    partitions: 2,
    differs: [],
  });
  expect(await ayder.topics.create("t", { partitions: 1 })).toMatchObject({
    differs: ["partitions"],
  });
  const empty = { startOffset: 0, nextOffset: 0, bytes: 0 };
  expect(await Array.fromAsync(ayder.topics.list())).toContainEqual({
    name: "t",
    mode: "sealed",
    partitions: [empty, empty],
  });
  await ayder.topics.delete("t");
  expect(await ayder.topics.get("t").catch((error) => error.code)).toBe("topic_not_found");
});

test("SQL returns rows by the names of their columns", async () => {
  await Promise.all([1, 2, 3].map((n) => ayder.produce("sums", { n })));
  const statement = "select sum(value->>'n') as total from sums where value->>'n' > ?";
  expect(await ayder.sql(statement, { params: [1], since: new Date(1e12) })).toMatchObject({
    columns: ["total"],
    rows: [{ total: 5 }],
    stats: { covers: "all" },
  });
}, 30_000);

test("a join comes in pages, and its last cursor goes on with newer records", async () => {
  const write = (topic, ...ids) => Promise.all(ids.map((id) => ayder.produce(topic, { id })));
  const request = {
    left: { topic: "asked", limit: 2 },
    right: { topic: "answered" },
    on: { left_key: "id", right_key: "id" },
  };
  const keysOf = (pages) => pages.flatMap(({ rows }) => rows.map(({ key }) => key)).sort();
  await write("asked", 1, 2, 3, 4, 5);
  await write("answered", 1, 2, 3);

  const pages = await Array.fromAsync(ayder.join(request));
  await write("answered", 5);
  const later = await Array.fromAsync(ayder.join(request, { cursor: pages.at(-1).cursor }));

  expect([pages.length, keysOf(pages), keysOf(later)]).toEqual([3, ["1", "2", "3"], ["5"]]);
}, 30_000);

test("a tombstone, an event time and a list of headers come back as they were written", async () => {
  await ayder.topics.create("exact", { partitions: 1 });
  const headerList = [
    { name: "a", value: BYTES },
    { name: "a", value: null },
  ];
  await ayder.produce("exact", null, { isTombstone: true, eventTimeMs: 7, headerList });
  await ayder.produce("exact", null, { headers: { a: "1" } });

  expect(
    (await stored("exact", 2)).map((one) => [
      one.isTombstone,
      one.text(),
      one.eventTimeMs,
      one.headerList,
    ]),
  ).toEqual([
    [true, "", 7, headerList],
    [false, "null", undefined, [{ name: "a", value: Uint8Array.of(49) }]],
  ]);
});

describe("what would be lost is refused", () => {
  const CHANGES: readonly ((txn: Transaction) => unknown)[] = [
    (txn) => txn.expect("late/k", 0),
    (txn) => txn.produce("late", 1),
    (txn) => txn.put("late/k", 1),
    (txn) => txn.delete("late/k"),
    (txn) => txn.forget("late/k"),
    (txn) => txn.add("late/k"),
    (txn) => txn.commit({ topic: "late", group: "g", offsets: {} }),
    (txn) => txn.ack({ topic: "late", group: "g", lease: "" }),
    (txn) => txn.schedule("late", "s", { everyMs: 1000 }),
    (txn) => txn.unschedule("late", "s"),
    (txn) => txn.close("late"),
  ];

  test("a change of a transaction that is sent, empty or given up", async () => {
    const ended: Transaction[] = [];
    const endings = [(txn: Transaction) => txn.add("late/sum"), () => 0, () => Promise.reject(0)];
    const onError = (): void => undefined;
    for (const [at, end] of endings.entries()) {
      const [topic, handled] = [`late-${at}`, Promise.withResolvers<void>()];
      const handle = (_: unknown, txn: Transaction): unknown => ended.push(txn) && end(txn);
      await ayder.produce(topic, 1);
      await ayder.transact((txn) => handle(0, txn)).catch(onError);
      const queue = { maxAttempts: 1 };
      await ayder.work(topic, "q", handle, { queue, untilEmpty: true, onError }).done;
      const consumer = ayder.consume(
        topic,
        "g",
        (page, txn) => handled.resolve() ?? handle(page, txn),
        { onError },
      );
      await handled.promise;
      await consumer.stop();
      await ayder
        .tasks("late", { inline: true })
        .define("t", (_, job, txn) => handle(job, txn), { attempts: 1 })
        .send({});
    }

    expect(ended.length).toBeGreaterThanOrEqual(12);
    for (const txn of ended)
      for (const change of CHANGES) expect(() => change(txn)).toThrow("sent or given up");
    expect((await ayder.keys.get("late/sum"))?.json<number>()).toBe(3);
  }, 60_000);

  test("an integer of SQL or of a join that a number cannot hold", async () => {
    const id = "1234567890123456789";
    await ayder.produce("long_ids", `{"id":${id},"safe":9007199254740991,"k":"a"}`, { key: "a" });
    const side = { topic: "long_ids", offset: 0 };
    const join = { left: side, right: side, on: { left_keys: ["k"], right_keys: ["k"] } };

    await expect(ayder.sql("select id from long_ids")).rejects.toThrow(id);
    await expect(ayder.sql("select -id from long_ids")).rejects.toThrow(id);
    await expect(ayder.join(join).next()).rejects.toThrow(id);
    const emit = { left_fields: ["safe"], right_fields: ["k"] };
    expect((await ayder.join({ ...join, emit }).next()).value?.rows).toHaveLength(1);
    const { rows } = await ayder.sql(
      "select id::varchar as id, safe, id::double as near, 1 / 3 as third from long_ids",
    );
    expect(rows).toMatchObject([{ id, safe: 9_007_199_254_740_991, near: Number(id) }]);
  });

  test("a key's remaining time that is over, or is no number", async () => {
    for (const ttlMs of [0, -1, Number.NaN]) {
      await expect(ayder.keys.put("ttl/k", 1, { ttlMs })).rejects.toThrow("above 0");
      await expect(ayder.keys.add("ttl/k", 1, { ttlMs })).rejects.toThrow("above 0");
      await expect(ayder.transact((txn) => txn.put("ttl/k", 1, { ttlMs }))).rejects.toThrow(
        "above 0",
      );
    }
    await ayder.keys.put("ttl/k", 1, { ttlMs: 0.4 });
    await Bun.sleep(50);
    expect(await ayder.keys.get("ttl/k")).toBeUndefined();
  });
});
