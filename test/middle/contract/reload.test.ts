// `ayder reload` on the binary: what it stores, and that it stores nothing twice.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { program, type RunningNode, runCommand, startNode } from "../../support/process/node.ts";

const directory = temporaryDirectory();
const dataDir = join(directory.path, "data");
let node: RunningNode;
beforeAll(async () => {
  // A repeat must not depend on the node's memory of idempotency keys.
  node = await startNode({ dataDir, env: { RF_IDEMPOTENCY_TTL_MS: "1000" } });
}, 60_000);
afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

const headers = { authorization: "Bearer dev" };
async function ask(path: string, body?: object) {
  const init = body && { method: "POST", body: JSON.stringify(body) };
  return JSON.parse(await (await fetch(node.url + path, { headers, ...init })).text());
}
async function fileOf(lines: readonly (object | string)[]): Promise<string> {
  const path = join(directory.path, crypto.randomUUID());
  const texts = lines.map((line) => (typeof line === "string" ? line : JSON.stringify(line)));
  await Bun.write(path, texts.join("\n"));
  return path;
}
async function reload(file: string, url = node.url) {
  const { out, err, code } = await runCommand(["reload", file], { env: { AYDER_URL: url } });
  return code === 0 ? JSON.parse(out) : err;
}
async function exported(topic: string) {
  const { out } = await runCommand(["export", "--data", dataDir, "--topic", topic]);
  return out.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)]));
}
const record = (topic: string, more: object) => ({ topic, partition: 0, offset: 7, ...more });
const binary = (bytes: number): string => Buffer.alloc(bytes, 0xff).toBase64();

test("an export is stored unchanged, and only once", async () => {
  const list = [
    { name: "a", value_b64: null },
    { name: "a", value_b64: "/w==" },
    { name_b64: "/g==", value_b64: "" },
  ];
  const parts = [
    { key: "k", value: "\ufeffé\u2028\r\n\0", headers: { b: "1", a: "2" } },
    { key_b64: "/wA=", value_b64: "AP8=", header_list: list, event_time_ms: -5 },
    { key: "", value_b64: null },
    { value: "" },
  ];
  await ask("/broker/topics", { name: "old" });
  const produce = parts.map((part) => ({ topic: "old", partition: 3, ...part }));
  expect(await ask("/broker/txn", { produce })).toMatchObject({ ok: true });
  const old = await exported("old");
  const file = await fileOf(old.map(({ topic: _, ...rest }) => ({ topic_id: 9, ...rest })));
  expect(await reload(file)).toEqual({ ok: true, records: 4, keys: 0, already_there: 0 });
  expect(await reload(file)).toEqual({ ok: true, records: 0, keys: 0, already_there: 4 });
  expect(await exported("recovered-9")).toEqual(
    old.map((one) => ({
      event_time_ms: one.timestamp_ms,
      ...one,
      topic: "recovered-9",
      timestamp_ms: expect.any(Number),
    })),
  );
});

test("keys are set, deleted and expired in order", async () => {
  const namespace = "a/%b";
  const file = await fileOf([
    ...["a", "gone", "late"].map((key) => ({ namespace, key, value: "first" })),
    { namespace, key_b64: "YQ==", value_b64: "/wA=", expires_ms: Date.now() + 600_000 },
    { namespace_id: 4, key: "big", value_b64: binary(1 << 20) },
    { namespace, key: "gone", deleted: true },
    { namespace, key: "never", deleted: true },
    { namespace, key: "late", value: "second", expires_ms: 1 },
  ]);
  expect(await reload(file)).toMatchObject({ records: 0, keys: 8 });
  const path = `/kv/${encodeURIComponent(namespace)}`;
  expect((await ask(`${path}?values=1`)).keys).toMatchObject([{ key: "a", value: "/wA=" }]);
  expect((await ask(`${path}/a/meta`)).ttl_ms).toBeWithin(500_000, 600_001);
  expect((await ask("/kv/recovered-4/big")).value === binary(1 << 20)).toBe(true);
});

test("a topic gains partitions, and loses no record for its time or size", async () => {
  const settings = { "message.timestamp.before.max.ms": "600000", "max.message.bytes": "100" };
  await ask("/broker/topics", { name: "strict", partitions: 1, settings });
  const now = Date.now();
  const times = [...Array.from({ length: 900 }, (_, i) => i), now, now + 1e9, 2 ** 48 + now];
  const largest = binary((16 << 20) - 100);
  const file = await fileOf([
    { topic: "strict", partitions: 3 },
    record("other", { value: "x" }),
    ...times.map((time) => record("strict", { timestamp_ms: time, value: "x".repeat(101) })),
    record("strict", { timestamp_ms: 1, key_b64: "/w==", value_b64: largest }),
  ]);
  expect(await reload(file)).toMatchObject({ records: 905 });
  expect(await ask("/broker/topics/strict")).toMatchObject({
    partitions: 3,
    settings: { ...settings, "max.message.bytes": "2147483647" },
  });
  const stored = await exported("strict");
  expect(stored.flatMap((one) => one.event_time_ms ?? [])).toEqual([now]);
  expect(stored[903].value_b64 === largest).toBe(true);
});

test("a key's value may be too large for a transaction", async () => {
  const env = { RF_BODY_BYTES_MAX: "524288", RF_RECORD_BYTES_MAX: "500000" };
  await using small = await startNode({ dataDir: join(directory.path, "small"), env });
  const file = await fileOf([{ namespace: "n", key: "a/b", value_b64: binary(500_000) }]);
  expect(await reload(file, small.url)).toMatchObject({ keys: 1 });
  const stored = await (await fetch(`${small.url}/kv/n/a/b`, { headers })).text();
  expect(stored.includes(binary(500_000))).toBe(true);
});

test("a bad line is named before anything is stored", async () => {
  const good = record("none", { value: "x" });
  for (const [line, message] of [
    ["{", "is not a JSON object"],
    [record("none", { value_b64: "!" }), "has no valid value_b64"],
    [{ namespace: "n", key_b64: "/w==", value: "" }, "has no valid key"],
  ] as const)
    expect(await reload(await fileOf([good, "", line]))).toContain(`Line 3 ${message}`);
  expect(await ask("/broker/topics/none")).toMatchObject({ error: "topic_not_found" });
});

test("a run that is killed after each write stores every record once", async () => {
  const values = Array.from({ length: 5500 }, (_, i) => `${i}`.repeat(i === 5200 ? 100_000 : 1));
  const file = await fileOf(values.map((value) => record("cut", { value })));
  let child: Bun.Subprocess;
  using proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const { pathname, search } = new URL(request.url);
      const { method } = request;
      const body = method === "POST" ? Buffer.from(await request.bytes()) : null;
      const reply = await fetch(node.url + pathname + search, { method, headers, body });
      if (pathname.endsWith("encoded")) await Bun.sleep(1100);
      // The note of an offset is no progress: a kill after it would repeat for ever.
      if (body !== null && !body.includes('"offset"')) child.kill("SIGKILL");
      return new Response(await reply.text(), { status: reply.status });
    },
  });
  let kills = 0;
  for (; kills < 20; kills++) {
    child = Bun.spawn([...program, "reload", file, "--url", proxy.url.href], { stdout: "ignore" });
    if ((await child.exited) === 0) break;
  }
  expect(kills).toBe(6);
  expect((await exported("cut")).map(({ value }) => value)).toEqual(values);
});

test("a record whose offset an earlier run has noted is not stored again, whatever its size", async () => {
  await ask("/broker/topics", { name: "noted", partitions: 1 });
  const file = await fileOf(["a", "b"].map((value) => record("noted", { value })));
  const key = `ayder-reload/${Bun.SHA256.hash(await Bun.file(file).bytes(), "hex")}`;
  await ask("/broker/txn", {
    produce: [{ topic: "noted", value: "a" }],
    kv: [{ op: "put", key, value: { line: 0, offset: 0 } }],
  });

  expect(await reload(file)).toMatchObject({ records: 1 });
  expect((await exported("noted")).map(({ value }) => value)).toEqual(["a", "b"]);
});

test("records for more partitions than a transaction has parts are all stored", async () => {
  const lines = Array.from({ length: 1280 }, (_, i) =>
    record(`spread${i >> 8}`, { partition: i % 256, value: "x" }),
  );
  expect(await reload(await fileOf(lines))).toMatchObject({ records: 1280 });
  expect(await exported("spread4")).toHaveLength(256);
});

test("a reload and the restore of a topic keep the time at which a delayed job is due", async () => {
  await ask("/broker/topics", { name: "jobs", partitions: 1 });
  await ask("/broker/topics/jobs/produce?delay_ms=60000", {});
  const [old] = await exported("jobs");
  const backup = join(directory.path, "jobs.backup");
  await runCommand(["backup", node.url, backup]);

  await reload(await fileOf([{ ...old, topic: "reloaded" }]));
  await runCommand(["restore", backup, node.url, "--topic", "jobs", "--as", "restored"]);

  for (const topic of ["reloaded", "restored"])
    expect((await exported(topic))[0].headers).toEqual({
      "not-before-ms": `${old.timestamp_ms + 60_000}`,
    });
});
