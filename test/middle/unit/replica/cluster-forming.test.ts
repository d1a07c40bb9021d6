// How a cluster is founded: once, by all of its configured nodes, and never again by nodes that lost their data.

import { expect, test } from "bun:test";
import { META_FILE } from "../../../../src/engine/log/format/metadata.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

/** Number of file operations that covers a node's joining of a cluster and part of its subsequent start. */
const JOIN_PRIMITIVES = 24;

/** The cluster ids in the metadata of the nodes; empty for a node that belongs to no cluster. */
function clusterIds(nodes: readonly SimMember[]): string[] {
  const ids = nodes.map(({ disk }) => {
    const bytes = new Uint8Array(disk.files.size(META_FILE) ?? 0);
    disk.files.read(META_FILE, 0, bytes);
    const [text = "{}"] = new TextDecoder().decode(bytes).split("\n");
    return (JSON.parse(text) as { clusterId: string }).clusterId;
  });
  return [...new Set(ids)];
}

const foundings = (cluster: SimCluster): string[] =>
  cluster.nodes.flatMap(({ id, said }) =>
    said.filter(({ event }) => event === "cluster_founded").map(() => id),
  );

test("the node with the highest priority founds the cluster once all configured nodes are running", () => {
  const cluster = new SimCluster({ priorities: [100, 300, 200] });
  cluster.node(1).start();
  cluster.node(2).start();
  cluster.pass(10_000);

  expect(cluster.live()).toEqual([]);
  expect(clusterIds([cluster.node(1), cluster.node(2)])).toEqual([""]);

  cluster.node(3).start();
  cluster.settle();

  expect(foundings(cluster)).toEqual(["n2"]);
  expect(clusterIds(cluster.nodes)).toHaveLength(1);
  expect(cluster.node(1).replica.membership.voters).toEqual(["n1", "n2", "n3"]);
});

test("the node that is configured to bootstrap founds the cluster, regardless of its priority", () => {
  const cluster = SimCluster.ready({ priorities: [100, 300, 200], bootstrap: "n3" });

  expect(foundings(cluster)).toEqual(["n3"]);
});

test.each([3, 5, 7])(
  "the founder of %d nodes is their first leader, in the first term",
  (voters) => {
    for (const seed of seeds(runs(40))) {
      const cluster = new SimCluster({ voters, bootstrap: "n1", latencyMsMax: 40 }, seed);
      for (const node of [...cluster.nodes].reverse()) node.start();

      cluster.until(() => cluster.node(1).hasReplica && cluster.node(1).replica.isLeading, 3000);

      const leaders = cluster.nodes.filter((node) => node.hasSaid("became_leader"));
      expect(leaders.map(({ id }) => id)).toEqual(["n1"]);
      expect(cluster.node(1).replica.raft.term).toBe(1);
    }
  },
);

test("if the founder crashes before it leads, another node becomes leader", () => {
  const cluster = new SimCluster({ bootstrap: "n1" });
  for (const node of cluster.nodes) node.start();
  cluster.until(() => cluster.live().length === cluster.nodes.length);
  expect(cluster.nodes.some((node) => node.hasSaid("became_leader"))).toBe(false);
  cluster.node(1).kill();

  expect(cluster.leader().id).not.toBe("n1");
});

test("a bootstrap node that lost its disk joins the existing cluster", () => {
  const cluster = SimCluster.ready({ bootstrap: "n1" });
  const topic = cluster.topic("t");
  cluster.produce(topic, "kept");
  const ids = clusterIds(cluster.nodes);
  cluster.node(1).wipe();
  cluster.node(1).start();
  cluster.settle();

  expect(foundings(cluster)).toEqual(["n1"]);
  expect(clusterIds(cluster.nodes)).toEqual(ids);
  expect(cluster.node(1).texts(topic)).toEqual(["kept"]);
});

test("a bootstrap node that lost its disk and reaches no other node founds no new cluster", () => {
  const cluster = SimCluster.ready({ bootstrap: "n1" });
  for (const node of cluster.nodes) node.kill();
  cluster.node(1).wipe();
  cluster.node(1).start();
  cluster.pass(10_000);

  expect(cluster.node(1).hasReplica).toBe(false);
  expect(foundings(cluster)).toEqual(["n1"]);

  cluster.node(2).start();
  cluster.node(3).start();
  cluster.settle();

  expect(foundings(cluster)).toEqual(["n1"]);
  expect(clusterIds(cluster.nodes)).toHaveLength(1);
});

test("an empty node never votes: one node with data and two empty ones elect no leader and found no cluster", () => {
  const cluster = SimCluster.ready();
  const ids = clusterIds(cluster.nodes);
  for (const node of cluster.followers()) {
    node.wipe();
    node.start();
  }
  cluster.pass(20_000);

  expect(cluster.live().some(({ replica }) => replica.raft.role === "leader")).toBe(false);
  expect(foundings(cluster)).toHaveLength(1);
  expect(clusterIds(cluster.nodes)).toEqual(ids);
});

test("nodes with different configured lists do not form a cluster, and log the reason", () => {
  const cluster = new SimCluster();
  cluster.node(3).list = ["n2", "n3"];
  for (const node of cluster.nodes) node.start();
  cluster.pass(10_000);

  expect(cluster.live()).toEqual([]);
  expect(cluster.node(2).hasSaid("other_node_list")).toBe(true);
  expect(cluster.node(3).hasSaid("other_node_list")).toBe(true);
  expect(clusterIds(cluster.nodes)).toEqual([""]);
});

test("a power failure at any point of the founding leaves exactly one cluster after a restart", () => {
  for (const i of [1, 2]) {
    for (let primitives = 1; primitives <= JOIN_PRIMITIVES; primitives += 1) {
      // The first node bootstraps the cluster and then informs the second node.
      const cluster = new SimCluster({ bootstrap: "n1" }, primitives);
      for (const node of cluster.nodes) node.start();
      cluster.node(i).disk.crashAfterPrimitives(primitives);
      cluster.until(() => cluster.crashed.length > 0);
      cluster.pass(1000);
      cluster.node(i).start();
      cluster.settle();

      expect(clusterIds(cluster.nodes)).toHaveLength(1);
      for (const { replica } of cluster.nodes)
        expect(replica.membership.voters).toEqual(["n1", "n2", "n3"]);
    }
  }
});
