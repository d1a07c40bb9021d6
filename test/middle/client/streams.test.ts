// A stream of chunks in a topic of its own, as web streams.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { freshName } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, runCommand, startNode } from "../../support/process/node.ts";

setDefaultTimeout(120_000);

const directory = temporaryDirectory();
let node: RunningNode;
let ayder: Ayder;

beforeAll(async () => {
  node = await startNode({ dataDir: directory.path });
  ayder = new Ayder({ nodes: [node.url] });
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

function sourceOf(chunks, failure?) {
  const left = chunks.values();
  const pull = (controller) => {
    const { value, done } = left.next();
    if (!done) controller.enqueue(value);
    else if (failure) controller.error(failure);
    else controller.close();
  };
  return new ReadableStream({ pull }, { highWaterMark: 0 });
}

/** The texts of a stream, and the code of its error. */
async function textsOf(stream) {
  const texts = [];
  try {
    for await (const chunk of stream) texts.push(chunk.text());
  } catch (error) {
    texts.push(error.code ?? error);
  }
  return texts;
}
const codeOf = (promise) => promise.catch((error) => error.code);

test("chunks share requests, and are read once and in order until the topic is closed", async () => {
  let requests = 0;
  const counting = (url, init) => {
    requests += 1;
    return fetch(url, init);
  };
  const writer = new Ayder({ nodes: [node.url], fetch: counting });
  const topic = freshName();
  const chunks = [
    "a\nb",
    "",
    '"q"',
    "🙂".repeat(150_000),
    ...Array.from(Array(2000).keys(), String),
  ];
  const sink = await writer.streams.create(topic, { expireAfterMs: 3_600_000 });
  const live = textsOf(ayder.streams.read(topic));

  await sourceOf(chunks).pipeTo(sink);

  expect(await live).toEqual(chunks);
  expect(requests).toBeLessThan(200);
  const [last] = await Array.fromAsync(ayder.streams.read(topic, { from: 2002 }));
  expect(await textsOf(ayder.streams.read(topic, { from: last.id }))).toEqual(["1999"]);
  expect(await ayder.topics.get(topic)).toMatchObject({
    isClosed: true,
    expiresAt: expect.any(Date),
  });
});

test("a request whose reply is lost stores its chunks once", async () => {
  let attempts = 0;
  const losing = async (url, init) => {
    const reply = await fetch(url, init);
    if (init.method === "POST" && ++attempts % 2 === 1) throw new Error("lost");
    return reply;
  };
  const topic = freshName();

  await sourceOf([..."abc"]).pipeTo(
    await new Ayder({ nodes: [node.url], fetch: losing }).streams.create(topic),
  );

  expect(await textsOf(ayder.streams.read(topic))).toEqual([..."abc"]);
});

test.each([
  ["is empty", [], undefined, []],
  ["fails", ["a", "b"], new Error("source"), ["a", "b", "stream_failed"]],
  ["has a chunk that is no value", ["a", undefined], undefined, ["a", "stream_failed"]],
  ["has too large a chunk", ["a", "x".repeat(2e6)], undefined, ["a", "stream_failed"]],
])("a stream whose source %s is closed", async (_, chunks, failure, read) => {
  const topic = freshName();

  const piped = sourceOf(chunks, failure).pipeTo(await ayder.streams.create(topic));

  expect(await piped.then(() => false, Boolean)).toBe(read.length > 0);
  expect(await textsOf(ayder.streams.read(topic))).toEqual(read);
  expect((await ayder.topics.get(topic)).isClosed).toBe(true);
});

test("a second writer is refused, and closes nothing", async () => {
  const topic = freshName();
  const first = (await ayder.streams.create(topic)).getWriter();
  await first.write("a");
  await ayder.streams.read(topic).getReader().read();

  const second = sourceOf(["x"]).pipeTo(await ayder.streams.create(topic));

  expect(await codeOf(second)).toBe("offset_mismatch");
  expect(await codeOf((await ayder.streams.create(topic)).close())).toBe("offset_mismatch");
  await first.write("b");
  await first.close();
  expect(await textsOf(ayder.streams.read(topic))).toEqual(["a", "b"]);
});

test("a deleted topic ends its reader and its writer with an error, and stays deleted", async () => {
  const topic = freshName();
  const writer = (await ayder.streams.create(topic)).getWriter();
  await writer.write("a");
  const reader = ayder.streams.read(topic).getReader();
  const { value: first } = await reader.read();

  await ayder.topics.delete(topic);

  await writer.write("late");
  const ends = [reader.read(), writer.close(), ayder.topics.get(topic)];
  expect(await Promise.all(ends.map(codeOf))).toEqual(Array(3).fill("topic_not_found"));
  await sourceOf([..."xyz"]).pipeTo(await ayder.streams.create(topic));
  expect(await textsOf(ayder.streams.read(topic, { from: first.id }))).toEqual(["topic_not_found"]);
});

test("a read that is aborted does not look complete, and one that is cancelled ends", async () => {
  const topic = freshName();
  await ayder.streams.create(topic);
  const control = new AbortController();
  const texts = textsOf(ayder.streams.read(topic, { signal: control.signal }));
  const reader = ayder.streams.read(topic).getReader();
  const waiting = reader.read();

  control.abort("enough");
  await reader.cancel();

  expect([await texts, (await waiting).done]).toEqual([["enough"], true]);
});

test("a tail, a consumer and the commands end with a closed topic", async () => {
  const topic = freshName();
  await ayder.topics.create(topic, { partitions: 2 });
  const seen = [];
  const consumer = ayder.consume(topic, "g", (page) => void seen.push(...page));

  await ayder.transact((txn) => txn.produce(topic, "last").close(topic));

  await consumer.done;
  expect(await textsOf(seen)).toEqual(["last"]);
  expect(await textsOf(ayder.tail(topic, { from: "earliest" }))).toEqual(["last"]);
  const { code, out } = await runCommand([
    "tail",
    topic,
    "--since",
    "1h",
    "--raw",
    "--url",
    node.url,
  ]);
  expect([code, out.trim()]).toEqual([0, "last"]);
});
