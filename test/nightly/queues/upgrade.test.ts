// Jobs that version 0.6.0 has left waiting, merged, cancelled, dead or in a key's backlog come to the same end in this version.

import { expect, test } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { makeCluster } from "../../support/process/cluster.ts";
import { valuesOf } from "../../support/process/cluster-client.ts";
import { SMALL_SEGMENTS, startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

const OLD = RELEASES.find(({ version }) => version === "0.6.0");
const TOPICS = ["ordered", "merging"];
const BACKLOG = 1040;
/** The jobs of one key run one by one, so only those around the end of the tracked thousand are left to run. */
const SKIPPED = 970;

const range = (length, make) => Array.from({ length }, (_, i) => make(i));
const asking =
  (url) =>
  async (path, body, method = body ? "POST" : "GET") => {
    const reply = await (await call(url, path, { method, body: JSON.stringify(body) })).json();
    if (!reply.ok) throw new Error(JSON.stringify(reply));
    return reply;
  };
const send = (ask, topic, records) =>
  ask(`/broker/topics/${topic}/produce-batch?idempotency_key=${crypto.randomUUID()}`, { records });
const administer = (ask, topic, verb, body) => ask(`/broker/groups/${topic}/w/${verb}`, body);
const lease = async (ask, topic, more) =>
  (await ask("/broker/lease", { topic, group: "w", limit: 100, ...more })).messages;

/** A job that is done is recorded in the topic `done`, exactly once. Jobs with the key `bad` die. */
async function work(ask, topic) {
  const jobs = await lease(ask, topic);
  const { bad = [], good = [] } = Object.groupBy(jobs, ({ key }) =>
    key.startsWith("bad") ? "bad" : "good",
  );
  if (bad.length > 0)
    await ask("/broker/settle", { topic, group: "w", reject: bad.map(({ lease }) => ({ lease })) });
  if (good.length > 0)
    await ask("/broker/txn", {
      settle: [{ topic, group: "w", ack: good.map(({ lease }) => lease) }],
      produce: good.map(({ key, value }) => ({ topic: "done", value: `${topic} ${key} ${value}` })),
    });
}

/** Leaves jobs in every state. The key `paused` has a backlog that is too long to be tracked. */
async function prepare(ask) {
  await ask("/broker/topics", { name: "done", partitions: 1 });
  for (const topic of TOPICS) {
    await ask("/broker/topics", { name: topic, partitions: 3 });
    const settings = { order: "key", lease_ms: 3000, backoff_ms: [0], max_attempts: 100 };
    await ask(
      `/broker/groups/${topic}/w`,
      { mode: "queue", coalesce: topic === "merging", ...settings },
      "PUT",
    );
    await administer(ask, topic, "pause", { key: "paused" });
    for (const from of [0, BACKLOG / 2])
      await send(
        ask,
        topic,
        range(BACKLOG / 2, (i) => ({ key: "paused", value: `${from + i}` })),
      );
    await send(
      ask,
      topic,
      range(30, (i) => ({ key: i % 10 ? `page${i % 3}` : `bad${i}`, value: `${i}` })),
    );
    for (let i = 0; i < 20; i++) await work(ask, topic);
    await send(ask, topic, [{ key: "cancelled", value: "running" }]);
    await lease(ask, topic);
    await send(
      ask,
      topic,
      range(30, (i) => ({ key: i % 10 ? `new${i % 3}` : "cancelled", value: `${i}` })),
    );
    const taken = await administer(ask, topic, "discard", { key: "cancelled", state: "unsettled" });
    expect(taken.discarded + taken.cancelled).toBe(4);
  }
}

/** Works until no job is left. Returns the counts of dead and lost jobs. */
async function drain(ask) {
  const counts = [];
  for (const topic of TOPICS) {
    await administer(ask, topic, "discard", { key: "paused", limit: SKIPPED });
    await administer(ask, topic, "resume", { key: "paused" });
    let status = { ready: 1, leased: 0, delayed: 0 };
    while (status.ready + status.leased + status.delayed > 0) {
      for (let i = 0; i < 20; i++) await work(ask, topic);
      status = await ask(`/broker/groups/${topic}/w`);
    }
    counts.push([status.dead, status.lost]);
  }
  return counts;
}

/** The values of the jobs that are done, in their order, by topic and key. */
function byKey(lines) {
  const done = {};
  for (const [topic, key, value] of lines.map((line) => line.split(" "))) {
    done[`${topic} ${key}`] ??= [];
    done[`${topic} ${key}`].push(Number(value));
  }
  return done;
}

test.if(OLD.isBuilt)(
  "a directory gives every job the same end under both versions",
  async () => {
    const { path, clean } = temporaryDirectory();
    using _ = { [Symbol.dispose]: clean };
    const start = (name, program) =>
      startNode({ dataDir: join(path, name), program, env: SMALL_SEGMENTS });
    await using first = await start("old", OLD.program);
    await prepare(asking(first.url));
    await first.kill("SIGKILL");
    cpSync(join(path, "old"), join(path, "new"), { recursive: true });

    const ends = [];
    for (const [name, program] of [["old", OLD.program], ["new"]]) {
      await using node = await start(name, program);
      const ask = asking(node.url);
      const counts = await drain(ask);
      ends.push({ counts, done: byKey(await valuesOf(node, "done")) });
    }

    expect(ends[1]).toEqual(ends[0]);
    expect(ends[1].counts).toEqual([
      [3, 0],
      [3, 0],
    ]);
    expect(ends[1].done).toMatchObject({
      "ordered paused": range(BACKLOG - SKIPPED, (i) => SKIPPED + i),
      "merging new0": [27],
    });
  },
  300_000,
);

test.if(OLD.isBuilt)(
  "three nodes roll while jobs are merged, cancelled and rejected",
  async () => {
    await using cluster = await makeCluster({ env: SMALL_SEGMENTS });
    for (const node of cluster.nodes) {
      node.program = RELEASES.at(-1).program;
      node.start();
    }
    await cluster.ready();
    // A transaction whose lease is over has been stored before, or its jobs come again.
    const ask = (...request) =>
      cluster.until(request[0], async () =>
        asking((await cluster.leader()).url)(...request).catch(({ message }) =>
          message.includes("lease_expired"),
        ),
      );
    await prepare(ask);
    let rounds = 0;
    /** Loads the queues until `change` has ended, and a little longer. */
    const during = async (change) => {
      for (let left = 5; left > 0; rounds++) {
        if (Bun.peek.status(change) !== "pending") left -= 1;
        for (const topic of TOPICS) {
          const keys = ["live", "live", "cancelled", `bad-${rounds}`];
          await send(
            ask,
            topic,
            keys.map((key, i) => ({ key, value: `${2 * rounds + i}` })),
          );
          await administer(ask, topic, "discard", { key: "cancelled", state: "unsettled" });
          await work(ask, topic);
        }
      }
      await change;
    };
    const upgrade = async (node) => {
      await node.kill("SIGTERM");
      node.program = undefined;
      node.start();
      await cluster.ready();
      if ((await cluster.leader()) !== node) await cluster.transfer(node);
    };

    for (const node of [await cluster.leader(), ...(await cluster.followers())]) {
      await during(upgrade(node));
      await cluster.same();
    }
    await during(
      cluster.until(
        "the level rises",
        async () => (await (await cluster.leader()).featureLevel()) === FEATURE_LEVEL,
      ),
    );

    expect(await drain(ask)).toEqual([
      [3 + rounds, 0],
      [3 + rounds, 0],
    ]);
    await cluster.same();
    const done = byKey(await valuesOf(await cluster.leader(), "done"));
    expect(done["ordered paused"]).toEqual(range(BACKLOG - SKIPPED, (i) => SKIPPED + i));
    expect(done["ordered live"]).toEqual(range(2 * rounds, (i) => i));
    expect([done["merging paused"].at(-1), done["merging live"].at(-1)]).toEqual([
      BACKLOG - 1,
      2 * rounds - 1,
    ]);
    expect(Object.keys(done).filter((name) => name.endsWith("cancelled"))).toEqual([]);
  },
  300_000,
);
