// Elections: no node without all acknowledged records becomes the leader, and the remaining nodes continue soon after a
// network partition.

import { expect, setDefaultTimeout, test } from "bun:test";
import { type ClusterNode, canCut, startCluster } from "../../support/process/cluster.ts";
import {
  makeTopic,
  names,
  send,
  store,
  valuesOf,
  write,
} from "../../support/process/cluster-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "failover";

const termOf = async (node: ClusterNode): Promise<number> =>
  (await node.haMetrics()).get("ayder_ha_term") ?? -1;

test("a node that missed acknowledged records is not elected, even with the highest priority, and receives them", async () => {
  await using cluster = await startCluster({ priorities: [100, 100, 1000] });
  await makeTopic(cluster, TOPIC);
  const preferred = cluster.node(2);
  await preferred.kill("SIGKILL");
  await store(cluster, TOPIC, names("missed", 50));
  const leader = await cluster.leader();
  const other = cluster.running.find((node) => node !== leader) as ClusterNode;

  // Start the follower that lacks the records before the up-to-date follower notices that the leader is gone.
  await leader.kill("SIGKILL");
  preferred.start();
  await cluster.until("somebody leads", () => cluster.leaderNow());
  await store(cluster, TOPIC, ["after"]);

  await cluster.ready();
  const first = [...preferred.newLines].find(({ event }) => event === "became_leader");
  await other.line("became_leader");
  // The node that missed records may become the leader only after it has caught up with all of them.
  if (first !== undefined) expect(first.index).toBeGreaterThanOrEqual(50);
  await cluster.same();
  for (const node of cluster.running)
    expect(await valuesOf(node, TOPIC)).toEqual([...names("missed", 50), "after"]);
});

test.if(canCut)(
  "during a network partition, only the majority accepts writes, and afterwards all nodes have the same records",
  async () => {
    await using cluster = await startCluster({ network: "namespaces" });
    await makeTopic(cluster, TOPIC);
    const cutOff = await cluster.leader();
    const others = cluster.nodes.filter((node) => node !== cutOff);
    cluster.isolate(cutOff, "both");

    const leader = await cluster.leader(others);
    for (const value of names("majority", 30))
      expect((await write(leader, TOPIC, value)).fields).toMatchObject({ ok: true, synced: true });
    const refused = await write(cutOff, TOPIC, "minority", { timeoutMs: 500 });
    expect([503, 504]).toContain(refused.status);
    // The isolated node has none of the new records, and says so only to a reader who accepts its own view.
    await cluster.until("it is not ready", async () => !(await cutOff.isReady()));
    const page = `/broker/consume/${TOPIC}/g/0?offset=0`;
    expect((await send(cutOff, "GET", page)).fields).toMatchObject({ error: "not_ready" });
    const local = await send(cutOff, "GET", `${page}&consistency=local`);
    expect(local.fields).toMatchObject({ messages: [] });

    cluster.heal();
    await cluster.same(cluster.nodes);
    for (const node of cluster.nodes)
      expect(await valuesOf(node, TOPIC)).toEqual(names("majority", 30));
  },
);

test.if(canCut)(
  "a write that reached no majority has an unknown outcome, and is lost or stored on all nodes after the partition",
  async () => {
    await using cluster = await startCluster({ network: "namespaces" });
    await makeTopic(cluster, TOPIC);
    const cutOff = await cluster.leader();
    const others = cluster.nodes.filter((node) => node !== cutOff);
    cluster.isolate(cutOff, "both");

    const lost = await write(cutOff, TOPIC, "taken alone", { timeoutMs: 5000 });
    expect(lost.fields).toMatchObject({ error: "timeout", outcome: "unknown" });
    await cluster.leader(others);
    cluster.heal();
    await store(cluster, TOPIC, ["after"]);
    await cluster.same(cluster.nodes);

    // Only the old leader had the uncommitted record, so no node may return it now.
    for (const node of cluster.nodes) expect(await valuesOf(node, TOPIC)).toEqual(["after"]);
    await cutOff.process.line("log_truncated");
  },
);

test.if(canCut)(
  "an isolated node does not increase the term, and does not disturb the others when it returns",
  async () => {
    await using cluster = await startCluster({
      network: "namespaces",
      envOf: (node) => (node === 2 ? { RF_HA_ELECTION_TIMEOUT_MS: "600" } : {}),
    });
    const cutOff = cluster.node(2);
    if ((await cluster.leader()) === cutOff) await cluster.transfer(cluster.node(0));
    await cluster.same();
    const leader = await cluster.leader();
    const term = await termOf(leader);

    cluster.isolate(cutOff, "both");
    // Wait for several election timeouts of the isolated node.
    const until = performance.now() + 5000;
    await cluster.until("the node has stood for election in vain", async () => {
      expect(await termOf(cutOff)).toBe(term);
      return performance.now() > until;
    });
    cluster.heal();
    await cluster.until(
      "it is in touch again",
      async () => (await cutOff.haMetrics()).get("ramforge_ha_fresh_quorum") === 1,
    );

    expect(await cluster.leader()).toBe(leader);
    for (const node of cluster.nodes) expect(await termOf(node)).toBe(term);
  },
);

test.if(canCut)(
  "a leader that receives no messages steps down, and a leader whose messages are lost is replaced",
  async () => {
    await using cluster = await startCluster({ network: "namespaces" });
    await makeTopic(cluster, TOPIC);
    for (const direction of ["receives", "sends"] as const) {
      const leader = await cluster.leader();
      const others = cluster.nodes.filter((node) => node !== leader);

      cluster.isolate(leader, direction);

      const next = await cluster.leader(others);
      expect((await write(next, TOPIC, direction)).status).toBe(200);
      expect((await write(leader, TOPIC, direction, { timeoutMs: 500 })).status).not.toBe(200);
      cluster.heal();
      await cluster.ready(cluster.nodes);
      await cluster.same(cluster.nodes);
    }
    for (const node of cluster.nodes)
      expect(await valuesOf(node, TOPIC)).toEqual(["receives", "sends"]);
  },
);

test("terms and votes survive a restart of all nodes", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  await store(cluster, TOPIC, names("before", 3));
  const terms = await Promise.all(cluster.nodes.map(termOf));
  await Promise.all(cluster.nodes.map((node) => node.kill("SIGKILL")));

  for (const node of cluster.nodes) node.start();
  await cluster.ready();

  const leader = await cluster.leader();
  expect(await termOf(leader)).toBeGreaterThan(Math.max(...terms));
  expect(await valuesOf(leader, TOPIC)).toEqual(names("before", 3));
});

test("without a majority, nodes refuse writes, but answer local reads, and recover without intervention", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  await store(cluster, TOPIC, names("before", 3));
  const [first, second] = await cluster.followers();
  const leader = await cluster.leader();
  await Promise.all([first?.kill("SIGKILL"), second?.kill("SIGKILL")]);

  const early = await write(leader, TOPIC, "early", { timeoutMs: 500 });
  expect([503, 504]).toContain(early.status);
  await cluster.until("it leads no more", async () => (await cluster.leaderNow()) === undefined);
  const late = await write(leader, TOPIC, "late", { timeoutMs: 500 });
  expect(late.fields).toMatchObject({ error: "not_leader" });
  expect(late.status).toBe(503);
  expect(late.headers.get("retry-after")).not.toBeNull();
  for (const path of [`/broker/consume/${TOPIC}/g/0?offset=0&`, `/broker/topics/${TOPIC}?`])
    expect(
      await send(leader, "GET", `${path}consistency=linearizable&timeout_ms=300`),
    ).toMatchObject({
      status: 503,
      fields: { error: "no_quorum" },
    });
  expect(await valuesOf(leader, TOPIC)).toEqual(names("before", 3));
  // A node without a quorum cannot redirect its clients, so it must report that it is not ready, for load balancers to skip it.
  await cluster.until("it is not ready", async () => !(await leader.isReady()));

  first?.start();
  await store(cluster, TOPIC, ["after"]);
  second?.start();
  await cluster.ready();
  await cluster.same();
  const values = await valuesOf(leader, TOPIC);
  expect(values.filter((value) => value !== "early")).toEqual([...names("before", 3), "after"]);
});
