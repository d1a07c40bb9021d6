// A position belongs to one stream, one topic and one log.

import { expect, setDefaultTimeout, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { readUntil } from "../../suites/http/stream.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produceBatch } from "../../support/process/node-client.ts";

setDefaultTimeout(120_000);

const open = (url: string, path: string, id?: string, more = {}) =>
  fetch(url + path, {
    headers: {
      authorization: "Bearer dev",
      accept: "text/event-stream",
      ...(id && { "last-event-id": id }),
      ...more,
    },
  });
const textOf = async (reply: Promise<Response>, last: string) =>
  readUntil(await reply, (text) => text.includes(last) && /\n\n$|\}\n$/.test(text));
const lastIdOf = (text: string): string => [...text.matchAll(/^id: (.*)/gm)].at(-1)[1];
const valuesOf = (text: string) => [...text.matchAll(/"value":"(.*?)"/g)].map(([, value]) => value);
const write = (url: string, values: string, partition = 0) =>
  produceBatch(url, { topic: "t", partition }, [...values]);
const put = (url: string, key: string, body: string) =>
  call(url, `/kv/n/${key}`, { method: "PUT", body });
const errorOf = async (reply: Promise<Response>) => [
  (await reply).status,
  (await (await reply).json()).error,
];
const GONE = [410, "offset_out_of_range"];

async function start(env = {}) {
  const node = await startNode({ dataDir: testDirectory(), env });
  await createTopic(node.url, "t", 1);
  return node;
}

test.each(["/broker/tail/t", "/broker/tail/t/0"])(
  "%s is told of a new topic of its name, and reads all of it",
  async (path) => {
    await using node = await start();
    const { url } = node;
    await write(url, "ab");
    const id = lastIdOf(await textOf(open(url, `${path}?offset=0`), '"b"'));
    await call(url, "/broker/topics/t", { method: "DELETE" });
    const told = 'id: -1\nevent: end\ndata: {"reason":"topic_deleted"}\n\n';
    expect(await (await open(url, path, id)).text()).toBe(told);
    await createTopic(url, "t", 1);
    await write(url, "wxyz");

    expect(await (await open(url, path, id)).text()).toBe(told);
    expect(valuesOf(await textOf(open(url, path, "-1"), '"z"'))).toEqual([..."wxyz"]);
    const lines = open(url, path, id, { accept: "application/x-ndjson" });
    expect(valuesOf(await textOf(lines, '"z"'))).toEqual([..."wxyz"]);
  },
);

test("an id resumes only its own stream, also from the URL and in added partitions", async () => {
  await using node = await start();
  const { url } = node;
  await write(url, "a");
  const id = lastIdOf(await textOf(open(url, "/broker/tail/t?offset=0"), '"a"'));
  await Promise.all([createTopic(url, "t", 2), createTopic(url, "u", 1)]);
  await write(url, "b", 1);

  expect(id).toMatch(/^0:1:[a-z]{6}\.\d$/);
  expect(
    valuesOf(await textOf(open(url, `/broker/tail/t?offset=0&last_event_id=${id}`), '"b"')),
  ).toEqual(["b"]);
  expect(await errorOf(open(url, "/broker/tail/u", id))).toEqual(GONE);
  expect(await errorOf(open(url, "/broker/tail/t?last_event_id=x"))).toEqual([
    400,
    "invalid_parameter",
  ]);
});

test("a tail that has had no record yet is told of a loss", async () => {
  await using node = await start();
  const { url } = node;
  const hello = await textOf(open(url, "/broker/tail/t/0"), "data:");
  await write(url, "ab");
  await call(url, "/broker/retention", { method: "POST", body: '{"topic":"t","ttl_ms":1}' });
  await waitUntil(
    "they expire",
    async () => (await (await call(url, "/broker/consume/t/g")).json()).count === 0,
  );

  expect(hello).toMatch(/^: open\nevent: position\nid: -1:[a-z]{6}\.\d\ndata:\n\n$/);
  expect(await errorOf(open(url, "/broker/tail/t/0", lastIdOf(hello)))).toEqual(GONE);
});

test("after a restore, each position of the former log is refused or begins again", async () => {
  const folder = testDirectory();
  await using before = await start();
  const { url } = before;
  await Promise.all([write(url, "a"), put(url, "kept", "1")]);
  await runCommand(["backup", url, `${folder}/backup`]);
  await Promise.all([write(url, "b"), put(url, "undone", "2")]);
  const tailId = lastIdOf(await textOf(open(url, "/broker/tail/t/0?offset=0"), '"b"'));
  const watchId = lastIdOf(await textOf(open(url, "/kv/n?watch=1&from=start"), "ready"));
  const { newer_cursor: cursor } = await (await call(url, "/broker/topics/t/messages")).json();
  const ayder = new Ayder({ nodes: [url], token: "dev" });
  const streams = [
    ayder.tail("t", { from: "earliest" }),
    ayder.keys.watch("n/", { from: "start" }),
  ];
  await Promise.all(streams.map((stream) => stream.next()));
  await before.kill("SIGKILL");
  await runCommand(["restore", `${folder}/backup`, `${folder}/data`]);
  await using _after = await startNode({
    dataDir: `${folder}/data`,
    port: Number(new URL(url).port),
  });
  for (const value of "wxyz") await write(url, value);

  expect(await errorOf(open(url, "/broker/tail/t/0", tailId))).toEqual(GONE);
  expect(valuesOf(await textOf(open(url, "/broker/tail/t/0?strict=0", tailId), '"z"'))).toEqual([
    ..."awxyz",
  ]);
  expect(await errorOf(open(url, "/kv/n?watch=1", watchId))).toEqual(GONE);
  expect(await errorOf(open(url, "/kv/n?watch=1", "100000"))).toEqual(GONE);
  const listed = await textOf(open(url, "/kv/n?watch=1&from=start", watchId), "ready");
  expect(listed.match(/(?<=event: )\w+|kept|undone/g)).toEqual(["reset", "put", "kept", "ready"]);
  expect(
    await errorOf(call(url, `/broker/topics/t/messages?order=oldest&cursor=${cursor}`)),
  ).toEqual(GONE);
  for (const stream of streams)
    await expect(Array.fromAsync(stream)).rejects.toMatchObject({ code: "offset_out_of_range" });
});

test("a page can compute with the id of an expired token, or pass the whole one on", async () => {
  await using node = await start();
  const { url } = node;
  await write(url, "a");
  const { token } = await (
    await call(url, "/auth/token", { method: "POST", body: '{"ttl_s":2}' })
  ).json();
  const text = await (await fetch(`${url}/broker/tail/t/0?offset=0&access_token=${token}`)).text();
  await write(url, "b");

  const whole = JSON.parse(text.split("data: ").at(-1)).last_event_id;
  expect([lastIdOf(text), whole]).toEqual(["0", expect.stringMatching(/^0:[a-z]{6}\.\d$/)]);
  for (const start of [`offset=${Number(lastIdOf(text)) + 1}`, `last_event_id=${whole}`])
    expect(valuesOf(await textOf(open(url, `/broker/tail/t/0?${start}`), '"b"'))).toEqual(["b"]);
});

test("the last id of until=end stops EventSource, and continues any other request", async () => {
  await using node = await start();
  const { url } = node;
  await write(url, "a");
  const id = lastIdOf(await (await open(url, "/broker/tail/t?until=end")).text());
  await write(url, "b");

  expect((await open(url, "/broker/tail/t?until=end", id)).status).toBe(204);
  for (const reply of [
    open(url, `/broker/tail/t?until=end&last_event_id=${id}`),
    open(url, "/broker/tail/t", id),
  ])
    expect(valuesOf(await textOf(reply, '"b"'))).toEqual(["b"]);
});

test("ids stay bare while a node of 0.10.0 may be a member", async () => {
  await using node = await start({ RF_FEATURE_LEVEL_MAX: "9" });
  await write(node.url, "a");

  const paths = ["/broker/tail/t?until=end", "/broker/tail/t/0?until=end", "/kv/n?watch=1"];
  const texts = await Promise.all(
    paths.map((path) => textOf(open(node.url, path), path.includes("kv") ? "data:" : "complete")),
  );

  expect(texts.map(lastIdOf)).toEqual(["0:1", "0", expect.stringMatching(/^\d+$/)]);
});

test("a rate limit tells EventSource when to come back, and other clients 429", async () => {
  await using node = await startNode({
    dataDir: testDirectory(),
    env: { RF_BEARER_TOKENS: "dev@1:1:1" },
  });
  await call(node.url, "/broker/topics");

  for (const path of ["/broker/tail/t", "/kv/n?watch=1"]) {
    const reply = await open(node.url, path, "7");
    expect(reply.headers.get("cache-control")).toBe("no-store, no-transform");
    expect(await reply.text()).toMatch(
      /^retry: \d{4,5}\nid: 7\nevent: end\ndata: \{"reason":"rate_limited"\}\n\n$/,
    );
    expect((await call(node.url, path)).status).toBe(429);
  }
});
