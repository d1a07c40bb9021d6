// Rolling upgrades: commands that older versions cannot read enter the log only after every member supports them.

import { expect, test } from "bun:test";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { FEATURE_LEVEL } from "../../../../src/base/model/features.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const levelsOf = (cluster: SimCluster): number[] =>
  cluster.live().map(({ replica }) => replica.state.featureLevel);

test("the feature level rises when the last member is upgraded, and only then can a topic get more partitions", () => {
  const featureLevels: Record<string, number> = { n1: 0, n2: 0, n3: 0 };
  const cluster = SimCluster.ready({ featureLevels });
  const topic = cluster.topic("t", 2);
  const grow = () => cluster.leader().broker.createTopic({ name: "t", partitions: 3 });
  cluster.produce(topic, "old");
  expect(cluster.refusal(grow())).toBe("upgrade_pending");

  const [first, second] = cluster.followers();
  for (const node of [first, second, cluster.leader()]) {
    expect(levelsOf(cluster)).toEqual([0, 0, 0]);
    expect(cluster.refusal(grow())).toBe("upgrade_pending");
    featureLevels[node.id] = FEATURE_LEVEL;
    node.restart();
    cluster.settle();
  }
  cluster.until(() => levelsOf(cluster).every((level) => level === FEATURE_LEVEL));

  expect(cluster.good(grow())).toMatchObject({ partitions: 3, differs: [] });
  cluster.produce(topic, "new", { partition: 2 });
  cluster.settle();
  for (const { broker } of cluster.live()) expect(broker.topic("t")?.partitions).toBe(3);
});

test("an unfinished upgrade can be rolled back", () => {
  const featureLevels: Record<string, number> = { n1: 0, n2: 0, n3: 0 };
  const cluster = SimCluster.ready({ featureLevels });
  const upgraded = cluster.followers();
  for (const level of [FEATURE_LEVEL, 0])
    for (const node of upgraded) {
      featureLevels[node.id] = level;
      node.restart();
      cluster.settle();
    }

  expect(levelsOf(cluster)).toEqual([0, 0, 0]);
});

test("a log with a higher feature level than this version supports is refused, during operation and at startup", () => {
  const node = SimNode.ready(simDisk());
  const propose = () => {
    node.replica.writes.propose([{ kind: "featureLevel", level: FEATURE_LEVEL + 1 }]);
    node.rest();
  };

  expect(propose).toThrow(FatalError);
  expect(propose).toThrow(/feature level/);
  expect(() => node.crashed()).toThrow(/Start the newer version/);
});

test("the data directory records that older versions cannot read its log", () => {
  const node = SimNode.ready(simDisk(), { featureLevelMax: 0 });
  expect(node.replica.consensus.identity.meta.format).toBe(3);

  const again = node.restarted();
  again.rest();

  expect(again.restarted().replica.consensus.identity.meta.format).toBe(7);
});

test("a lone voter does not raise the feature level above that of its learner", () => {
  const featureLevels: Record<string, number> = { n1: 0, n2: 0 };
  const cluster = SimCluster.ready({ voters: 1, spares: 1, featureLevels });
  const voter = cluster.leader();
  cluster.node(2).start();
  cluster.good(voter.broker.addNode({ nodeId: "n2", address: "n2:7000", httpUrl: "http://n2" }));
  cluster.settle();
  featureLevels[voter.id] = FEATURE_LEVEL;
  voter.restart();
  cluster.settle();

  expect(levelsOf(cluster)).toEqual([0, 0]);
});
