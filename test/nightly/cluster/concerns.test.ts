// Tests write concerns: how many nodes must have a write on disk before the reply, and the reply if too few do. Paused nodes keep
// their connections but sync nothing.

import { expect, setDefaultTimeout, test } from "bun:test";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import {
  makeTopic,
  type Reply,
  send,
  valuesOf,
  type WriteOptions,
  write,
} from "../../support/process/cluster-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "concerns";
/** Short timeout for writes that are expected to time out. */
const SHORT_MS = 400;
/** Timeout of writes that the running nodes must sync in time, even on a busy machine. */
const SYNC_MS = 2000;
/** Settings with which a leader that has lost its majority does not step down before a write times out. */
const LASTING_LEADER = { RF_HA_ELECTION_TIMEOUT_MS: String(3 * SYNC_MS) };
/** With `ack=leader`, a majority may or may not have synced the write already. */
const QUICK = expect.stringMatching(/^200 (true|false)$/);

/** Summarises the reply to a write as text: the HTTP status with `synced`, or with the error and the outcome. */
const said = ({ status, fields }: Reply): string =>
  status === 200 ? `200 ${fields.synced}` : `${status} ${fields.error} ${fields.outcome}`;

/** Sends one write with each value of `ack` at the same time. */
async function withEach(leader: ClusterNode, timeoutMs: number, of: string): Promise<string[]> {
  const acks: readonly WriteOptions[] = [{ ack: "leader" }, { ack: "majority" }, { ack: "all" }];
  const replies = await Promise.all(
    acks.map((ack) =>
      write(leader, TOPIC, `${of} ${ack.ack}`, { ...ack, timeoutMs, key: `${of} ${ack.ack}` }),
    ),
  );
  return replies.map(said);
}

test("ack selects whether all nodes, a majority or the leader must sync a write, and replies never report more than that", async () => {
  await using cluster = await startCluster({ env: LASTING_LEADER });
  await makeTopic(cluster, TOPIC);
  const leader = await cluster.leader();
  const [first, second] = await cluster.followers();

  expect(await withEach(leader, 5000, "three")).toEqual([QUICK, "200 true", "200 true"]);

  first?.pause();
  expect(await withEach(leader, SYNC_MS, "two")).toEqual([QUICK, "200 true", "200 false"]);

  second?.pause();
  const unknown = "504 timeout unknown";
  expect(await withEach(leader, SYNC_MS, "one")).toEqual(["200 false", unknown, unknown]);

  first?.resume();
  second?.resume();
  await cluster.ready();
  // Repetitions with the same idempotency key return the outcome of writes that timed out, and store each once.
  const again = await cluster.until("the repeats are answered", async () => {
    const replies = await withEach(await cluster.leader(), 5000, "one");
    return replies.every((reply) => reply.startsWith("200")) ? replies : undefined;
  });
  expect(again).toHaveLength(3);
  await cluster.same();
  for (const node of cluster.nodes) {
    const values = await valuesOf(node, TOPIC);
    expect(new Set(values).size).toBe(values.length);
    expect(values.toSorted()).toEqual(
      ["three", "two", "one"]
        .flatMap((of) => [`${of} all`, `${of} leader`, `${of} majority`])
        .toSorted(),
    );
  }
});

const CONFIGURED = [
  {
    concern: { RF_HA_WRITE_CONCERN: "1" },
    nodes: 3,
    whole: QUICK,
    oneAway: QUICK,
    twoAway: "200 false",
  },
  {
    concern: { RF_HA_SYNC_MODE: "async" },
    nodes: 3,
    whole: QUICK,
    oneAway: QUICK,
    twoAway: "200 false",
  },
  { concern: {}, nodes: 3, whole: "200 true", oneAway: "200 true", twoAway: "504 timeout unknown" },
  {
    concern: { RF_HA_WRITE_CONCERN: "2" },
    nodes: 3,
    whole: "200 true",
    oneAway: "200 true",
    twoAway: "504 timeout unknown",
  },
  {
    concern: { RF_HA_WRITE_CONCERN: "3" },
    nodes: 3,
    whole: "200 true",
    oneAway: "200 false",
    twoAway: "504 timeout unknown",
  },
  {
    concern: { RF_HA_SYNC_MODE: "sync-all" },
    nodes: 3,
    whole: "200 true",
    oneAway: "200 false",
    twoAway: "504 timeout unknown",
  },
  // If the write concern (the number of nodes that must sync a write) is less than a majority, a majority is required anyway.
  {
    concern: { RF_HA_WRITE_CONCERN: "2" },
    nodes: 5,
    whole: "200 true",
    oneAway: "200 true",
    twoAway: "200 true",
  },
  {
    concern: { RF_HA_WRITE_CONCERN: "4" },
    nodes: 5,
    whole: "200 true",
    oneAway: "200 true",
    twoAway: "200 false",
  },
] as const;

for (const { concern, nodes, whole, oneAway, twoAway } of CONFIGURED) {
  const [name = "nothing", value = ""] = Object.entries(concern)[0] ?? [];
  test(`${nodes} nodes with ${name} ${value} answer a write with ${twoAway} while two of them are paused`, async () => {
    await using cluster = await startCluster({ nodes, env: { ...LASTING_LEADER, ...concern } });
    await makeTopic(cluster, TOPIC);
    const leader = await cluster.leader();
    const [first, second] = await cluster.followers();

    expect(said(await write(leader, TOPIC, "a"))).toEqual(whole);
    first?.pause();
    expect(said(await write(leader, TOPIC, "b", { timeoutMs: SYNC_MS }))).toEqual(oneAway);
    second?.pause();
    const timeoutMs = twoAway.startsWith("200") ? SYNC_MS : SHORT_MS;
    expect(said(await write(leader, TOPIC, "c", { timeoutMs }))).toBe(twoAway);
  });
}

test("a reader sees a record only after a majority has it, whatever ack the writer used", async () => {
  await using cluster = await startCluster({ env: LASTING_LEADER });
  await makeTopic(cluster, TOPIC);
  const leader = await cluster.leader();
  for (const follower of await cluster.followers()) follower.pause();

  expect(said(await write(leader, TOPIC, "early", { ack: "leader" }))).toBe("200 false");
  const consume = `/broker/consume/${TOPIC}/g/0?offset=0`;
  expect((await send(leader, "GET", consume)).fields.messages).toEqual([]);

  for (const node of cluster.nodes) node.resume();
  // Only the leader had the record on disk. It may survive or not, but all nodes must agree.
  await cluster.ready();
  await cluster.leader();
  await cluster.same();
  const shown = await Promise.all(cluster.nodes.map((node) => valuesOf(node, TOPIC)));
  expect(new Set(shown.map(String)).size).toBe(1);
});

test("without followers, changes of topics, rules, offsets, keys and transactions time out like writes of records", async () => {
  await using cluster = await startCluster({
    env: { ...LASTING_LEADER, RF_WRITE_TIMEOUT_MS: String(SHORT_MS) },
  });
  // The requests arrive in any order, and a write behind the deletion of its topic would wait for a new one.
  for (const topic of [TOPIC, "doomed"]) await makeTopic(cluster, topic);
  const leader = await cluster.leader();
  const timeoutMs = 30_000;
  for (const value of ["a", "b"])
    expect((await write(leader, TOPIC, value, { timeoutMs })).status).toBe(200);
  const key = `/kv/app/old?timeout_ms=${timeoutMs}`;
  expect((await send(leader, "POST", key, "value")).status).toBe(200);
  for (const follower of await cluster.followers()) follower.pause();

  const replies = await Promise.all([
    write(leader, TOPIC, "c"),
    send(leader, "POST", "/broker/commit", { topic: TOPIC, group: "g", partition: 0, offset: 1 }),
    send(leader, "POST", "/broker/topics", { name: "another", partitions: 1 }),
    send(leader, "POST", "/broker/retention", { topic: TOPIC, ttl_ms: 1000 }),
    send(leader, "POST", "/broker/delete-before", {
      topic: TOPIC,
      partition: 0,
      before_offset: 1,
    }),
    send(leader, "DELETE", "/broker/topics/doomed"),
    send(leader, "POST", "/kv/app/new", "value"),
    send(leader, "DELETE", "/kv/app/old"),
    send(leader, "POST", "/broker/txn", {
      produce: [{ topic: TOPIC, partition: 0, value: "d" }],
      kv: [{ op: "put", key: "app/both", value: "1" }],
    }),
  ]);

  for (const reply of replies)
    expect(said(reply)).toMatch(/^50[34] (timeout unknown|not_leader|no_quorum)/);
  expect(said(replies[0] as Reply)).toBe("504 timeout unknown");
  expect(said(replies[1] as Reply)).toBe("504 timeout unknown");
});
