// Redirects: a node that is not the leader stores nothing and returns the URL of the leader.

import { expect, setDefaultTimeout, test } from "bun:test";
import { startCluster } from "../../support/process/cluster.ts";
import {
  makeTopic,
  producePath,
  send,
  sendOn,
  valuesOf,
} from "../../support/process/cluster-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "redirects";

/** All HTTP routes that change data, with and without a query string. */
const WRITES: readonly (readonly [method: "POST" | "DELETE", path: string, body: unknown])[] = [
  ["POST", `/broker/topics/${TOPIC}/produce`, "value"],
  ["POST", `/broker/topics/${TOPIC}/produce?partition=0`, "value"],
  [
    "POST",
    `/broker/topics/${TOPIC}/produce?partition=0&idempotency_key=a%20b%2Fc&timeout_ms=5000`,
    "value",
  ],
  ["POST", `/broker/topics/${TOPIC}/produce-ndjson?partition=0`, "one\ntwo"],
  ["POST", `/broker/topics/${TOPIC}/produce-batch`, { records: [{ value: 1 }] }],
  ["POST", "/broker/topics/none/produce?partition=0", "value"],
  ["POST", "/broker/topics", { name: "new", partitions: 1 }],
  ["POST", "/broker/topics?_a=b", { name: "new", partitions: 1 }],
  ["POST", "/broker/commit", { topic: TOPIC, group: "g", partition: 0, offset: 0 }],
  ["POST", "/broker/commit?_a=b", { topic: TOPIC, group: "g", partition: 0, offset: 0 }],
  ["POST", "/broker/retention", { topic: TOPIC, ttl_ms: 1000 }],
  ["POST", "/broker/delete-before", { topic: TOPIC, partition: 0, before_offset: 1 }],
  ["DELETE", `/broker/topics/${TOPIC}`, undefined],
  ["POST", "/ha/membership/remove?_a=b", { node_id: "node1" }],
];

test("a follower redirects every write to the leader with its query, and stores nothing", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  const leader = await cluster.leader();
  const before = await cluster.same();

  for (const follower of await cluster.followers())
    for (const [method, path, body] of WRITES) {
      const reply = await send(follower, method, path, body);
      const location = `${leader.url}${path}`;
      expect({ path, status: reply.status, location: reply.headers.get("location") }).toEqual({
        path,
        status: 307,
        location,
      });
      expect(reply.headers.get("retry-after")).toBe("1");
      expect(reply.fields).toMatchObject({
        ok: false,
        error: "redirect_to_leader",
        leader_url: leader.url,
        redirect: { status: 307, location },
      });
    }
  expect(await cluster.same()).toEqual(before);

  const follower = await cluster.follower();
  const path = producePath(TOPIC, { key: "a b/c&d=?" });
  expect((await sendOn(cluster, follower, path, "value")).fields).toMatchObject({ offset: 0 });
  expect((await sendOn(cluster, follower, path, "value")).fields).toMatchObject({
    duplicate: true,
  });
  await cluster.same();
  for (const node of cluster.nodes) expect(await valuesOf(node, TOPIC)).toEqual(["value"]);
});

test("a commit through a follower reaches every node and survives the end of the leader", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  const follower = await cluster.follower();
  for (const value of ["a", "b", "c"]) await sendOn(cluster, follower, producePath(TOPIC), value);
  const group = { topic: TOPIC, group: "g", partition: 0, offset: 1 };
  expect((await sendOn(cluster, follower, "/broker/commit?_=1", group)).status).toBe(200);

  await (await cluster.leader()).kill("SIGKILL");
  await cluster.leader();

  for (const node of cluster.running) {
    const path = `/broker/consume/${TOPIC}/g/0?consistency=linearizable`;
    const { fields } = await send(node, "GET", path);
    expect(fields).toMatchObject({ committed_offset: 1, count: 1, next_offset: 3 });
  }
});

test("nodes can use host names, and HTTP listens on the configured address", async () => {
  await using cluster = await startCluster({ hostName: "localhost" });
  await makeTopic(cluster, TOPIC);

  const follower = await cluster.follower();
  const reply = await sendOn(cluster, follower, producePath(TOPIC), "value");

  expect(reply.status).toBe(200);
  await cluster.same();
  const members = await cluster.members(follower);
  for (const node of cluster.nodes) {
    expect(Number(new URL(node.url).port)).not.toBe(node.raftPort + 1);
    expect(members).toContainEqual(
      expect.objectContaining({
        node_id: node.id,
        advertise_addr: `localhost:${node.raftPort}`,
        http_addr: node.url,
      }),
    );
  }
});

test("RF_HTTP_ADVERTISE sets the target of redirects, and RF_HA_REDIRECT_STATUS their status", async () => {
  await using cluster = await startCluster({
    env: { RF_HA_REDIRECT_STATUS: "308" },
    envOf: (node) => ({ RF_HTTP_ADVERTISE: `https://broker${node}.example:8443` }),
  });
  const leader = await cluster.leader();
  const follower = await cluster.follower();

  const reply = await send(follower, "POST", producePath(TOPIC), "value");

  expect(reply.status).toBe(308);
  expect(reply.headers.get("location")).toBe(
    `https://broker${leader.number}.example:8443${producePath(TOPIC)}`,
  );
});
