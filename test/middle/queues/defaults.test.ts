// A new queue keeps its unfinished and its dead jobs, whatever retention deletes.

import { afterEach, expect, test } from "bun:test";
import { ContractClient } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { RELEASES } from "../../support/process/releases.ts";

const OLD = RELEASES.find(({ version }) => version === "0.9.0")!;
const QUEUE = { topic: "jobs", group: "q" };
const NO_LIMIT = Number.MAX_SAFE_INTEGER;
let directory = temporaryDirectory();
afterEach(() => {
  directory.clean();
  directory = temporaryDirectory();
});

async function start(options = {}) {
  const node = await startNode({ dataDir: directory.path, ...options });
  const client = await ContractClient.connect(node.url);
  const get = async (path) => (await client.get(path)).json;
  return Object.assign(node, {
    client,
    get,
    put: (topic, body = {}, token = "dev") =>
      client.call("PUT", `/broker/groups/${topic}/q`, { body: { mode: "queue", ...body }, token }),
    lease: async () => (await client.post("/broker/lease", { ...QUEUE, limit: 10 })).json.messages,
    startOf: async (topic) =>
      (await get(`/broker/topics/${topic}`)).partition_details[0].start_offset,
    risks: async () =>
      (await get("/admin/problems")).problems.filter(({ code }) => code === "jobs_at_risk"),
  });
}

test.each([
  ["/broker/retention", { topic: "*", ttl_ms: 1, max_bytes: 1 }],
  ["/admin/sealed/gc", { max_age_ms: 1 }],
])("%s takes the record of a dead job, and no job", async (path, rule) => {
  await using node = await start();
  const { client } = node;
  await client.topic(1, "jobs");
  expect((await node.put("jobs")).json).toMatchObject({ retain: true, dead_letter: "jobs.dead" });
  await client.produce("jobs", "dead");
  const [{ lease }] = await node.lease();
  await client.post("/broker/settle", { ...QUEUE, reject: [{ lease }] });
  await client.post("/broker/topics/jobs/produce?delay_ms=3600000", "delayed");
  await client.produce("jobs", "waiting");

  await waitUntil("the dead job's record is gone", async () => {
    await client.post(path, rule);
    return (await node.startOf("jobs")) > 0;
  });

  expect([await node.startOf("jobs"), await node.startOf("jobs.dead")]).toEqual([1, 0]);
  expect((await client.post("/broker/redrive", { from: "jobs.dead" })).json.redriven).toBe(1);
  expect((await node.lease()).map(({ value }) => value).sort()).toEqual(["dead", "waiting"]);
  expect(await node.get("/broker/groups/jobs/q")).toMatchObject({ delayed: 1, lost: 0 });
  expect(await node.risks()).toEqual([]);
});

test("a dead-letter topic that exists keeps its own limit, and escapes the general ones", async () => {
  await using node = await start();
  await node.client.topic(1, "jobs");
  await node.client.post("/broker/topics", { name: "failed", retention: { ttl_ms: 5000 } });
  await node.put("jobs", { dead_letter: "failed" });

  const { retention } = await node.get("/broker/topics/failed");
  expect(retention).toEqual({ ttl_ms: 5000, max_bytes: NO_LIMIT });
});

test("a default that cannot be used is refused by name, and leaves nothing behind", async () => {
  const users = {
    narrow: { secret: "narrow-secret-0123456789", admin: ["a"] },
    writer: { secret: "writer-secret-0123456789", admin: ["b"], write: ["b.dead"] },
  };
  await using node = await start({
    env: { RF_BEARER_TOKENS: "dev", RF_USERS: JSON.stringify(users) },
  });
  const { client } = node;
  const long = "l".repeat(245);
  for (const name of ["a", "b", "b.dead", "c", "d", long]) await client.topic(1, name);
  await client.post("/broker/topics", { name: "c.dead", mode: "rocket" });
  await client.post("/broker/topics", {
    name: "d.dead",
    settings: { "cleanup.policy": "compact" },
  });
  const before = (await node.get("/broker/topics")).topics;
  const cases = [["a", users.narrow.secret], ["b", users.writer.secret], ["c"], ["d"], [long]];

  for (const [topic, token] of cases) {
    const { status, json } = await node.put(topic, {}, token);
    expect([topic, status]).toEqual([topic, token ? 403 : 400]);
    expect(json.message).toContain("Set dead_letter");
  }
  expect((await node.get("/broker/topics")).topics).toEqual(before);

  for (const [topic, token] of cases)
    expect((await node.put(topic, { dead_letter: null }, token)).json.created).toBe(true);
});

test("a queue that has chosen neither loses its jobs, and is not warned beforehand", async () => {
  await using node = await start();
  await node.client.topic(1, "jobs");
  await node.put("jobs", { retain: false, dead_letter: null });
  expect((await node.put("jobs")).json).toMatchObject({ retain: false, dead_letter: null });
  await node.client.produce("jobs", "x");
  await node.client.post("/broker/retention", { topic: "*", ttl_ms: 1 });
  await waitUntil("the job is gone", async () => (await node.startOf("jobs")) > 0);

  const codes = await waitUntil("the loss shows", async () => {
    await node.lease();
    const { problems } = await node.get("/admin/problems");
    return problems.length > 0 && problems.map(({ code }) => code);
  });
  expect(codes).toEqual(["jobs_lost"]);
  await node.client.refused(node.client.get("/broker/topics/jobs.dead"), "topic_not_found");
});

test.if(OLD.isBuilt)(
  "stored queues stay as they are, and the commands of their problems make them safe",
  async () => {
    {
      await using old = await startNode({ dataDir: directory.path, program: OLD.program });
      const env = { AYDER_URL: old.url, AYDER_TOKEN: "dev" };
      for (const command of [
        "topics create jobs",
        "topics create mail",
        "topics create plain",
        "queue create plain q",
        "queue create jobs q",
        "queue create mail q --retain --dead-letter mail.dead",
      ])
        expect((await runCommand(command.split(" "), { env, program: OLD.program })).code).toBe(0);
    }
    await using node = await start();
    expect((await node.put("jobs")).json).toMatchObject({ retain: false, dead_letter: null });
    // One choice does not answer for the other.
    await node.put("jobs", { dead_letter: null });
    await node.client.post("/broker/retention", { topic: "*", ttl_ms: 3_600_000 });

    const risks = await waitUntil("all queues show", async () => {
      const found = await node.risks();
      return found.length === 3 && found;
    });
    const env = { AYDER_URL: node.url, AYDER_TOKEN: "dev" };
    for (const { message } of risks)
      for (const [, command] of message.matchAll(/`ayder ([^`]+)`/g))
        expect((await runCommand(command.split(" "), { env })).code).toBe(0);

    await waitUntil("no queue is at risk", async () => (await node.risks()).length === 0);
    expect(await node.get("/broker/groups/jobs/q")).toMatchObject({
      retain: true,
      dead_letter: null,
    });
  },
);
