// `key` selects the records of one key in a tail, in the list of messages, and in a consume that is given its offsets.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { readUntil } from "../../suites/http/stream.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { SMALL_SEGMENTS, startNode } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

setDefaultTimeout(120_000);

const { path: dataDir, clean } = temporaryDirectory();
let node: Awaited<ReturnType<typeof startNode>>;
beforeAll(async () => {
  node = await startNode({ dataDir, env: { ...SMALL_SEGMENTS, RF_COMPRESS_AFTER_MS: "0" } });
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  clean();
});

const get = (path: string, headers = {}): Promise<Response> =>
  fetch(node.url + path, { headers: { authorization: "Bearer dev", ...headers } });
const json = async (path: string) => (await get(path)).json();
const events = (path: string, id?: string): Promise<Response> =>
  get(path, { accept: "text/event-stream", ...(id && { "last-event-id": id }) });
const valuesOf = (text: string): string[] =>
  Array.from(text.matchAll(/"value":"(.*?)"/g), ([, value]) => value);
const idsOf = (text: string): string[] => Array.from(text.matchAll(/^id: (.*)/gm), ([, id]) => id);
const upTo = (reply: Response, value: string): Promise<string> =>
  readUntil(reply, (text) => text.includes(`"${value}"`) && text.endsWith("\n\n"));

async function write(topic: string, records: readonly object[]): Promise<void> {
  const body = JSON.stringify({ records });
  const reply = await call(node.url, `/broker/topics/${topic}/produce-batch`, {
    method: "POST",
    body,
  });
  expect(reply.status).toBe(200);
}

async function listed(topic: string, query: string, isOldest: boolean): Promise<string[]> {
  const values: string[] = [];
  const order = isOldest ? "oldest" : "newest";
  for (let cursor = ""; ; ) {
    const page = await json(`/broker/topics/${topic}/messages?order=${order}&${query}${cursor}`);
    values.push(...valuesOf(JSON.stringify(page)));
    if ((isOldest ? page.newer : page.older) === 0) return isOldest ? values : values.reverse();
    cursor = `&cursor=${isOldest ? page.newer_cursor : page.older_cursor}`;
  }
}

async function consumed(topic: string, query: string): Promise<string[]> {
  const values: string[] = [];
  for (let from = "offset=0"; ; ) {
    const page = await json(`/broker/consume/${topic}/g?${query}&${from}`);
    expect(page.commit).toEqual({});
    values.push(...valuesOf(JSON.stringify(page)));
    if (!page.truncated) return values;
    from = `offsets=${Object.entries(page.next_offsets).map((pair) => pair.join(":"))}`;
  }
}

describe.each([1, 4, 64])("with %d partitions", (partitions) => {
  const topic = `wallet${partitions}`;
  const hashed = Array.from({ length: 24 }, (_, i) => `ann-${i}`);
  const all = partitions === 1 ? hashed : [...hashed, "stray"];
  let home = 0;

  beforeAll(async () => {
    await createTopic(node.url, topic, partitions);
    for (const value of hashed) {
      // Keys that begin or end like the wanted one, and records without a key.
      const others = Array.from({ length: 5000 }, (_, i) => ({
        key: [`ann${i}`, "an", "bnn", undefined][i % 4],
        value: "other",
      }));
      await write(topic, others.toSpliced(2500, 0, { key: "ann", value }));
    }
    home = (await json(`/broker/topics/${topic}/messages?key=ann&limit=1`)).messages[0].partition;
    if (partitions > 1)
      await write(topic, [{ key: "ann", value: "stray", partition: (home + 1) % partitions }]);
  });

  test.each([
    ["key=ann", all],
    ["key=ann&key_partition=1", hashed],
    ["key=nobody", []],
  ])("every read with %s has just its records", async (query, wanted) => {
    const tail = `/broker/tail/${topic}?until=end&${query}`;
    const reads = {
      lines: valuesOf(await (await get(tail)).text()),
      events: valuesOf(await (await events(tail)).text()),
      raw: (await (await get(`${tail}&encoding=raw`)).text()).split("\n").filter(Boolean),
      consume: await consumed(topic, `${query}&limit=7`),
      oldest: await listed(topic, `${query}&limit=7`, true),
      newest: await listed(topic, `${query}&limit=7`, false),
    };
    for (const [name, values] of Object.entries(reads)) {
      const inOrder = values.toSorted((a, b) => Number(a === "stray") - Number(b === "stray"));
      expect([name, inOrder]).toEqual([name, wanted]);
    }
  });

  test("so have the reads of one partition", async () => {
    const tail = await get(`/broker/tail/${topic}/${home}?until=end&key=ann`);
    expect(valuesOf(await tail.text())).toEqual(hashed);
    const page = await get(`/broker/consume/${topic}/g/${home}?offset=0&key=ann`);
    expect(valuesOf(await page.text())).toEqual(hashed);
  });

  test("a frequent key loses no record to the limits of a chunk or a page", async () => {
    const text = await (await get(`/broker/tail/${topic}?until=end&key=bnn`)).text();
    expect(valuesOf(text)).toHaveLength(30_000);
    expect(await consumed(topic, "key=bnn&limit=1000")).toHaveLength(30_000);
    expect(await listed(topic, "key=bnn&limit=1000", false)).toHaveLength(30_000);
  });

  test("a tail resumes at each of its ids, and the last one is behind all keys", async () => {
    const path = `/broker/tail/${topic}?until=end&key=ann`;
    const blocks = (await (await events(path)).text()).split("\n\n").filter(Boolean);
    for (const [at, block] of blocks.slice(0, -1).entries()) {
      const [id] = idsOf(block);
      if (id === undefined) continue;
      const seen = valuesOf(blocks.slice(0, at + 1).join());
      const rest = valuesOf(await (await events(path, id)).text());
      expect([...seen, ...rest].sort()).toEqual(all.toSorted());
    }
    const unfiltered = await (await events(`/broker/tail/${topic}?until=end`)).text();
    expect(idsOf(blocks.join("\n")).at(-1)).toBe(idsOf(unfiltered).at(-1));
  });

  test("the client library lists and follows a key", async () => {
    const ayder = new Ayder({ nodes: [node.url], token: "dev" });
    const texts = async (keyPartition: boolean): Promise<string[]> =>
      (await Array.fromAsync(ayder.messagesByKey(topic, "ann", { keyPartition }))).map((one) =>
        one.text(),
      );
    expect((await texts(false)).sort()).toEqual(all.toSorted());
    expect(await texts(true)).toEqual(hashed);
    const followed: string[] = [];
    for await (const one of ayder.tail(topic, { from: "earliest", key: "ann", keyPartition: true }))
      if (followed.push(one.text()) === hashed.length) break;
    expect(followed).toEqual(hashed);
  });
});

test("live tails at the same position share no records across keys", async () => {
  await createTopic(node.url, "live", 1);
  const queries = ["key=ann", "key=bob", "key=ann", ""];
  const tails = await Promise.all(queries.map((query) => events(`/broker/tail/live?${query}`)));
  for (const value of ["1", "2", "last"])
    await write(
      "live",
      ["ann", "bob"].map((key) => ({ key, value: `${key}-${value}` })),
    );
  const texts = tails.map((tail, i) =>
    upTo(tail, queries[i] === "key=ann" ? "ann-last" : "bob-last"),
  );
  expect((await Promise.all(texts)).map((text) => valuesOf(text).join())).toEqual([
    "ann-1,ann-2,ann-last",
    "bob-1,bob-2,bob-last",
    "ann-1,ann-2,ann-last",
    "ann-1,bob-1,ann-2,bob-2,ann-last,bob-last",
  ]);
});

test("a tail of a key's partition waits for its topic", async () => {
  const tail = await events("/broker/tail/later?key=ann&key_partition=1");
  await write(
    "later",
    ["bob", "ann"].map((key) => ({ key, value: key })),
  );
  expect(valuesOf(await upTo(tail, "ann"))).toEqual(["ann"]);
});

test("a key can be any bytes, and does not start at the group's position", async () => {
  await createTopic(node.url, "bytes", 1);
  const key = Uint8Array.of(0xff, 0x26, 0x2b, 0);
  await write("bytes", [
    { key_b64: key.toBase64(), value: "mine" },
    { key: "x", value: "other" },
  ]);
  const body = JSON.stringify({ topic: "bytes", group: "g", partition: 0, offset: 1 });
  expect((await call(node.url, "/broker/commit", { method: "POST", body })).status).toBe(200);
  expect(await consumed("bytes", "key=%FF%26%2B%00")).toEqual(["mine"]);
  const ayder = new Ayder({ nodes: [node.url], token: "dev" });
  expect(await Array.fromAsync(ayder.messagesByKey("bytes", key))).toHaveLength(1);
});

test.each([0, 1100])(
  "a read by key fails if its topic goes, and %d records follow",
  async (count) => {
    const [ayder, topic] = [new Ayder({ nodes: [node.url], token: "dev" }), `gone${count}`];
    const fill = (length) =>
      write(
        topic,
        Array.from({ length }, () => ({ key: "k", value: "v" })),
      );
    await fill(1100);
    const messages = ayder.messagesByKey(topic, "k");
    await messages.next();

    await ayder.topics.delete(topic);
    if (count > 0) await fill(count);

    expect(await Array.fromAsync(messages).catch(({ code }) => code)).toBe("topic_not_found");
  },
);

test.each([
  ["/broker/consume/t/g?key=ann", "key"],
  ["/broker/consume/t/g/0?key=ann", "key"],
  ["/broker/consume/t/g?key=ann&since=1h", "key"],
  ["/broker/consume/t/g?key=ann&member=m", "key"],
  ["/broker/consume/t/g?key=ann&member=m&offset=0", "member"],
  ["/broker/consume/t/g?key=&offset=0", "key"],
  ["/broker/tail/t?key=", "key"],
  ["/broker/tail/t/0?key", "key"],
  ["/broker/tail/t?key_partition=1", "key_partition"],
  ["/broker/topics/t/messages?key=ann&key_partition=1&partition=0", "key_partition"],
])("%s is refused by name", async (path, name) => {
  const reply = await get(path);
  expect(reply.status).toBe(400);
  expect(await reply.json()).toMatchObject({
    error: "invalid_parameter",
    message: expect.stringContaining(name),
  });
});
