// Tests the timeouts of writes other than produce requests, both in isolation and through the HTTP API.

import { expect, spyOn, test } from "bun:test";
import { fail, type Result, succeed } from "../../../../src/base/lib/result.ts";
import { type Refusal, refuse } from "../../../../src/base/model/errors.ts";
import { Alarms } from "../../../../src/server/serving/alarms.ts";
import { WriteDeadlines } from "../../../../src/server/serving/write-deadlines.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const UNKNOWN = {
  ok: false,
  error: { code: "timeout", fields: { outcome: "unknown" } },
} as const;

test("a result before the time limit is returned, including errors and exceptions", async () => {
  const deadlines = new WriteDeadlines(new Alarms(), 60_000);
  const refusal = fail(refuse("change_in_progress"));

  expect(await deadlines.bound(Promise.resolve(succeed(7)))).toEqual(succeed(7));
  expect(await deadlines.bound(Promise.resolve(refusal))).toEqual(refusal);
  await expect(deadlines.bound(Promise.reject(new Error("ours")))).rejects.toThrow("ours");
  expect(deadlines.size).toBe(0);
});

test("after the time limit the outcome is unknown, and a late result is ignored", async () => {
  const deadlines = new WriteDeadlines(new Alarms(), 60);
  const write = Promise.withResolvers<Result<number, Refusal>>();
  const started = performance.now();

  // Timers keep their order on a busy machine, too.
  const outcome = await Promise.race([deadlines.bound(write.promise), Bun.sleep(1000)]);
  const elapsedMs = performance.now() - started;
  write.reject(new Error("late"));
  await Bun.sleep(0);

  expect(outcome).toMatchObject(UNKNOWN);
  expect(elapsedMs).toBeGreaterThan(55);
  expect(deadlines.size).toBe(0);
});

test("all waiting writes end immediately when the node stops", async () => {
  const deadlines = new WriteDeadlines(new Alarms(), 60_000);
  const never = new Promise<Result<number, Refusal>>(() => undefined);
  const waits = [deadlines.bound(never), deadlines.bound(never)];

  deadlines.endAll();

  for (const outcome of await Promise.all(waits)) expect(outcome).toMatchObject(UNKNOWN);
});

test("without a majority, all other writes than produce return a timeout with an unknown outcome", async () => {
  await using server = await startHttpNode({ RF_WRITE_TIMEOUT_MS: "60" });
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  await client.post(`/broker/topics/${topic}/produce?partition=0&timeout_ms=30000`, "a");
  server.disk.isStalled = true;
  // A single node would complete these admin requests immediately, so make them hang.
  const never = () => new Promise<never>(() => undefined);
  Object.assign(server.broker.members, { promote: never, remove: never });
  server.broker.deletions.collect = never;
  const node = { node_id: "node2" };

  for (const [method, path, body] of [
    ["POST", "/broker/topics", { name: "new" }],
    ["DELETE", `/broker/topics/${topic}`, undefined],
    ["POST", "/broker/commit", { topic, group: "g", partition: 0, offset: 0 }],
    ["POST", "/broker/delete-before", { topic, partition: 0, before_offset: 1 }],
    ["POST", "/broker/retention", { topic, ttl_ms: 1000 }],
    ["POST", "/admin/sealed/gc", { max_bytes: 1 }],
    ["POST", "/ha/membership/add", { ...node, advertise_addr: "host:7000" }],
    ["POST", "/ha/membership/promote", node],
    ["POST", "/ha/membership/remove", node],
  ] as const) {
    const reply = client.call(method, path, body === undefined ? {} : { body });
    const refusal = await client.refused(reply, "timeout");
    expect([path, refusal.outcome]).toEqual([path, "unknown"]);
  }
  expect(server.http.probe.waitingWrites).toBe(0);
});

test("if a topic cannot be created in time, the reply says that the record was not written", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  server.disk.isStalled = true;

  const reply = client.post("/broker/topics/new/produce?timeout_ms=60", "x");

  const refusal = await client.refused(reply, "timeout");
  expect(refusal.outcome).toBe("not_written");
  expect(server.http.probe.waitingWrites).toBe(0);
  expect(server.http.probe.inflightBytes).toBe(0);
});

test("a linearizable read uses the time limit of the request", async () => {
  await using server = await startHttpNode({ RF_WRITE_TIMEOUT_MS: "1234" });
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  const path = `/broker/consume/${topic}/g/0?consistency=linearizable`;

  const barrier = spyOn(server.broker, "readBarrier");

  await client.get(path);
  await client.get(`${path}&timeout_ms=77`);

  expect(barrier.mock.calls).toEqual([[1234], [77]]);
});

test("a stopping node answers waiting writes before it closes their connections", async () => {
  const server = await startHttpNode({ RF_WRITE_TIMEOUT_MS: "60000" });
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  await client.produce(topic, "a");
  server.disk.isStalled = true;
  const commit = client.post("/broker/commit", { topic, group: "g", partition: 0, offset: 0 });
  const produce = client.post(`/broker/topics/${topic}/produce`, "x");
  while (server.http.probe.waitingWrites < 2) await Bun.sleep(5);

  await server.stop();

  for (const reply of [await commit, await produce]) {
    expect(reply.status).toBe(504);
    expect(reply.json.outcome).toBe("unknown");
  }
}, 300_000);
