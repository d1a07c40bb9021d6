// Tests connections from non-members of a cluster: nothing that they send to a node's peer port reaches the log, and the node
// logs who was refused and why.

import { expect, setDefaultTimeout, test } from "bun:test";
import { ClusterTransport, type ClusterTransportOptions } from "../../../src/adapters/peers/mod.ts";
import { createLogger } from "../../../src/base/lib/runtime/logger.ts";
import { encodeRaft } from "../../../src/engine/replica/peers/peer-codec.ts";
import { makeAuthority } from "../../support/certificates/authority.ts";
import {
  type Cluster,
  type ClusterNode,
  makeCluster,
  startCluster,
} from "../../support/process/cluster.ts";
import { makeTopic, send, store, valuesOf } from "../../support/process/cluster-client.ts";
import { waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const TOPIC = "strangers";
const SECRET = "the secret that the nodes have";

/** Impersonates a cluster node with the given credentials, and sends a higher Raft term and log entries. */
function pretend(
  node: ClusterNode,
  as: ClusterNode,
  proof: Pick<ClusterTransportOptions, "secret" | "tls">,
): AsyncDisposable {
  const transport = new ClusterTransport({
    host: "127.0.0.1",
    port: 0,
    ...proof,
    logger: createLogger({
      level: "error",
      component: "test",
      write: () => undefined,
      now: Date.now,
    }),
  });
  const clusterId = node.lines.find((line) => line.cluster_id !== undefined)?.cluster_id ?? "";
  const incarnation = "1".repeat(32);
  transport.introduce({ nodeId: as.id, clusterId, incarnation, httpUrl: as.url, featureLevel: 8 });
  transport.setPeers([{ nodeId: node.id, host: node.raftHost, port: node.raftPort }]);
  const from = as.id;
  const to = node.id;
  const claim = { kind: "heartbeat", from, to, term: 1000, commitIndex: 1000, round: 1 } as const;
  const timer = setInterval(() => {
    transport.send(node.id, "urgent", [encodeRaft(claim, Date.now())]);
  }, 10);
  return {
    [Symbol.asyncDispose]: async () => {
      clearInterval(timer);
      await transport.close();
    },
  };
}

/** Sends raw bytes to a node's peer port, and waits until the connection is closed. */
async function raw(node: ClusterNode, bytes: Uint8Array): Promise<void> {
  let isClosed = false;
  const socket = await Bun.connect({
    hostname: node.raftHost,
    port: node.raftPort,
    socket: {
      data: () => undefined,
      close: () => {
        isClosed = true;
      },
      error: () => undefined,
    },
  });
  socket.write(bytes);
  await waitUntil("the stranger is turned away", () => isClosed, 10_000);
}

/** Creates 200 bytes that look like a frame of the peer protocol: a length, a correct checksum and random data. */
function forgedFrame(): Uint8Array {
  const bytes = new Uint8Array(200);
  crypto.getRandomValues(bytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, bytes.length - 8, true);
  view.setUint32(4, Bun.hash.crc32(bytes.subarray(8)), true);
  return bytes;
}

/** Checks that an attack left the cluster's state unchanged, and that the cluster still works. */
async function untouched(cluster: Cluster, hash: unknown, term: number | undefined): Promise<void> {
  expect(await cluster.same()).toEqual(hash as never);
  const leader = await cluster.leader();
  expect((await leader.haMetrics()).get("ayder_ha_term")).toBe(term as number);
  await store(cluster, TOPIC, ["after"]);
}

test.each([
  { name: "a secret", isTls: false },
  { name: "TLS", isTls: true },
])(
  "$name: forged frames, HTTP requests and false members have no effect and appear in the log",
  async ({ isTls }) => {
    await using cluster = await startCluster({
      isTls,
      env: isTls ? {} : { RF_HA_SECRET: SECRET },
    });
    await makeTopic(cluster, TOPIC);
    await store(cluster, TOPIC, ["before"]);
    const hash = await cluster.same();
    const leader = await cluster.leader();
    const term = (await leader.haMetrics()).get("ayder_ha_term");
    const absent = await cluster.follower();
    await absent.kill("SIGKILL");

    for (const node of cluster.running) {
      await raw(node, forgedFrame());
      await raw(node, Buffer.from("POST /broker/topics HTTP/1.1\r\nhost: a\r\n\r\n{}"));
      expect(await node.line("peer_refused")).toMatchObject({ peer: "stranger" });
      const others = await makeAuthority([absent.id]);
      // The attacker has a valid node id, but a wrong cluster secret or a certificate of another authority.
      await using _ = pretend(node, absent, {
        tls: isTls ? others.pathsOf(absent.id) : undefined,
        secret: isTls ? undefined : "a secret that they do not have",
      });
      const reason = isTls ? "wrong_certificate" : "wrong_secret";
      await cluster.until("it is turned away", () =>
        node.newLines.some((line) => line.event === "peer_refused" && line.reason === reason),
      );
      others.clean();
    }

    absent.start();
    await cluster.ready();
    await untouched(cluster, hash, term);
    // A local read of a follower may be behind by a heartbeat.
    await cluster.same();
    for (const node of cluster.nodes)
      expect(await valuesOf(node, TOPIC)).toEqual(["before", "after"]);
  },
);

// With TLS certificates, nodes do not check the cluster secret, so the tests of wrong secrets never use TLS.
test("a node with a wrong secret or of another cluster is never ready and does not disturb the members", async () => {
  await using cluster = await startCluster({ isTls: false, env: { RF_HA_SECRET: SECRET } });
  await makeTopic(cluster, TOPIC);
  const node = await cluster.follower();
  const leader = await cluster.leader();
  await node.kill("SIGTERM");

  node.start({ RF_HA_SECRET: "another secret altogether" });
  expect(await node.line("refused_by_peer")).toMatchObject({ reason: "wrong_secret" });
  expect(await node.line("peer_refused")).toMatchObject({ reason: "wrong_secret" });
  expect(await send(node, "GET", "/ready")).toMatchObject({
    status: 503,
    fields: { reason: "no_leader" },
  });
  expect((await leader.haMetrics()).get(`ayder_ha_peer_connected{peer="${node.id}"}`)).toBe(0);
  await store(cluster, TOPIC, ["without it"]);
  await node.kill("SIGTERM");
  node.start();
  await cluster.ready();

  await using other = await startCluster({ isTls: false, env: { RF_HA_SECRET: SECRET } });
  const twin = other.node(node.number);
  await twin.kill("SIGTERM");
  await node.kill("SIGTERM");
  node.wipe();
  Bun.spawnSync(["cp", "-r", `${twin.dataDir}/.`, node.dataDir]);
  node.start();
  await node.line("other_cluster");
  await cluster.until("the others have said so", () =>
    leader.lines.some(({ event, peer }) => event === "other_cluster" && peer === node.id),
  );
  expect((await send(node, "GET", "/ready")).status).toBe(503);
  await store(cluster, TOPIC, ["still without it"]);
});

test("nodes with different secrets or node lists log the reason, and form the cluster once this is corrected", async () => {
  await using cluster = await makeCluster({ isTls: false, env: { RF_HA_SECRET: SECRET } });
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  first.start();
  second.start();
  third.start({ RF_HA_SECRET: "another secret altogether" });

  for (const node of [first, second])
    expect(await node.line("peer_refused")).toMatchObject({
      peer: third.id,
      reason: "wrong_secret",
    });
  expect(await send(first, "GET", "/ready")).toMatchObject({
    status: 503,
    fields: { reason: "waiting_for_peers" },
  });
  expect((await first.haMetrics()).size).toBe(0);
  await third.kill("SIGTERM");
  const list = [second, third].map((node) => `${node.id}:${node.raftAddress}:100`).join(",");
  third.start({ RF_HA_NODES: list });
  await second.line("other_node_list");
  await third.line("other_node_list");
  const count = (): number =>
    second.newLines.filter(({ event }) => event === "other_node_list").length;
  const until = performance.now() + 1000;
  await cluster.until("it was said again and again", () => performance.now() > until);
  expect(count()).toBe(1);
  await third.kill("SIGTERM");
  third.start();

  await cluster.ready();
  await makeTopic(cluster, TOPIC);
  await store(cluster, TOPIC, ["together"]);
});
