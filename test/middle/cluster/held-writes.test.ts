// A change of leader is a pause: a write that is not stored yet waits for the next leader.

import { expect, test } from "bun:test";
import { startCluster } from "../../support/process/cluster.ts";
import { waitUntil } from "../../support/process/node.ts";
import { readAll } from "../../support/process/node-client.ts";

const PRODUCE = "/broker/topics/t/produce";

/** Follows redirects as `curl --location-trusted` does, and repeats nothing. */
async function post(cluster, node, path, body, init = {}) {
  const reply = await node.ask(path, {
    method: "POST",
    body,
    signal: AbortSignal.timeout(30_000),
    ...init,
  });
  const text = await reply.text();
  if (reply.status !== 307) return reply.ok ? "ok" : text;
  const { origin } = new URL(reply.headers.get("location"));
  return post(
    cluster,
    cluster.nodes.find(({ url }) => url === origin),
    path,
    body,
    init,
  );
}

async function withTopic(env) {
  const cluster = await startCluster({ env });
  await post(cluster, await cluster.leader(), "/broker/topics", '{"name":"t","partitions":1}');
  return cluster;
}

const valuesOf = async (node) => (await readAll(node.url, "t", 0)).map(({ value }) => value);

test.each([
  ["redirect", "0"],
  ["forward", "0"],
  ["forward", "2"],
])(
  "planned restarts fail no write and change none (%s, %s HTTP threads)",
  async (RF_HA_WRITES, RF_HTTP_THREADS) => {
    await using cluster = await withTopic({
      RF_HA_WRITES,
      RF_HTTP_THREADS,
      RF_HTTP_THREADS_FROM: "0",
    });
    const sent = [];
    const outcomes = new Set();
    for (let round = 0; round < 2; round++) {
      const leader = await cluster.leader();
      const others = cluster.nodes.filter((node) => node !== leader);
      const writers = Array.from({ length: 8 }, async (_, writer) => {
        const send = async (path, body) =>
          outcomes.add(await post(cluster, others[writer % 2], path, body));
        while (leader.isAlive) {
          // The node decodes these escapes in its buffer.
          const value = `"${sent.length}"\\n`;
          sent.push(value);
          await send(`${PRODUCE}-ndjson`, JSON.stringify(value));
          if (writer === 0) await send("/kv/n/k", value);
          if (writer === 1)
            await send("/broker/commit", '{"topic":"t","group":"g","partition":0,"offset":0}');
        }
      });
      const before = sent.length;
      await waitUntil("the writers are busy", () => sent.length > before + 50);
      await leader.kill("SIGTERM");
      await Promise.all(writers);
      leader.start();
      await cluster.ready();
    }
    expect([...outcomes]).toEqual(["ok"]);
    expect((await valuesOf(await cluster.leader())).sort()).toEqual(sent.sort());
  },
);

test("held writes end with their timeout, and are dropped when their client leaves", async () => {
  // An election that needs a frozen node counts as under way for this long, which gives the steps below their time.
  await using cluster = await withTopic({
    RF_HA_ELECTION_TIMEOUT_MS: "6000",
    RF_HTTP_THREADS: "0",
  });
  const leader = await cluster.leader();
  const [frozen, node] = cluster.nodes.filter((one) => one !== leader);
  const heldBytes = async () => {
    const { tables } = await (await node.ask("/admin/shares")).json();
    return tables.find(({ name }) => name === "request_bytes").used;
  };
  await heldBytes();
  frozen.pause();
  await leader.kill();
  await waitUntil("a write times out", async () => {
    const reply = await node.ask("/kv/n/k?timeout_ms=50", { method: "POST", body: "x" });
    return (await reply.text()).includes("not_leader");
  });
  const leaving = new AbortController();
  const writes = [];
  for (const value of ["a", "left", "b", "c"]) {
    const before = await heldBytes();
    const init = value === "left" ? { signal: leaving.signal } : {};
    writes.push(
      post(cluster, node, `${PRODUCE}?timeout_ms=30000`, value, init).catch(() => "left"),
    );
    await waitUntil("it is held", async () => (await heldBytes()) > before + 1000);
  }
  const allBytes = await heldBytes();
  leaving.abort();
  await waitUntil("it is dropped", async () => (await heldBytes()) < allBytes);
  frozen.resume();
  expect(await Promise.all(writes)).toEqual(["ok", "left", "ok", "ok"]);
  expect((await valuesOf(await cluster.leader())).sort()).toEqual(["a", "b", "c"]);
  expect(await heldBytes()).toBe(0);
});

test("a write after a kill waits for the next leader, and one without a majority is refused", async () => {
  await using cluster = await withTopic({});
  await (await cluster.leader()).kill();
  expect(await post(cluster, cluster.running[0], PRODUCE, "a")).toBe("ok");
  await (await cluster.leader()).kill();
  const [last] = cluster.running;
  await waitUntil("it is not ready", async () => !(await last.isReady()));
  expect(await post(cluster, last, `${PRODUCE}?timeout_ms=120000`, "b")).toContain("not_leader");
});

test.each([
  ["a hand-over ends a waiting lease, which does not wait again", false],
  ["a hand-over to a frozen node pauses no write, and leaves a lease waiting", true],
])("%s", async (_, isFrozen) => {
  await using cluster = await withTopic({ RF_HA_WRITES: "forward" });
  const leader = await cluster.leader();
  const other = cluster.nodes.find((node) => node !== leader);
  await leader.ask("/broker/groups/t/q", { method: "PUT", body: '{"mode":"queue"}' });
  const leasing = post(
    cluster,
    cluster.nodes.findLast((node) => node !== leader),
    "/broker/lease",
    '{"topic":"t","group":"q","wait_ms":55000}',
  );
  await waitUntil("it waits", async () =>
    /^ayder_http_long_polls 1$/m.test(await (await leader.ask("/metrics")).text()),
  );
  if (isFrozen) other.pause();
  const transfer = post(cluster, leader, "/ha/transfer", JSON.stringify({ node_id: other.id }));
  if (isFrozen) expect(await post(cluster, leader, `${PRODUCE}?timeout_ms=3000`, "job")).toBe("ok");
  expect(await leasing).toBe("ok");
  expect((await transfer) === "ok").toBe(!isFrozen);
  other.resume();
});
