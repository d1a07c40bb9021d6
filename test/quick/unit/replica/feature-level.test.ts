// Rolling upgrades: commands that older versions cannot read enter the log only after every member supports them.

import { expect, test } from "bun:test";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { FEATURE_LEVEL } from "../../../../src/base/model/features.ts";
import { diskOf } from "../../../releases/disk.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const levelsOf = (cluster: SimCluster): number[] =>
  cluster.live().map(({ replica }) => replica.state.featureLevel);

test("the feature level rises when the last member is upgraded", () => {
  const featureLevels = { n1: 8, n2: 8, n3: 8 };
  const cluster = SimCluster.ready({ featureLevels });

  for (const node of [...cluster.followers(), cluster.leader()]) {
    expect(levelsOf(cluster)).toEqual([8, 8, 8]);
    featureLevels[node.id] = FEATURE_LEVEL;
    node.restart();
    cluster.settle();
  }

  cluster.until(() => levelsOf(cluster).every((level) => level === FEATURE_LEVEL));
});

test("an unfinished upgrade can be rolled back", () => {
  const featureLevels: Record<string, number> = { n1: 8, n2: 8, n3: 8 };
  const cluster = SimCluster.ready({ featureLevels });
  const upgraded = cluster.followers();
  for (const level of [FEATURE_LEVEL, 8])
    for (const node of upgraded) {
      featureLevels[node.id] = level;
      node.restart();
      cluster.settle();
    }

  expect(levelsOf(cluster)).toEqual([8, 8, 8]);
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

test("a lone voter does not raise the feature level above that of its learner", () => {
  const featureLevels: Record<string, number> = { n1: 8, n2: 8 };
  const cluster = SimCluster.ready({ voters: 1, spares: 1, featureLevels });
  const voter = cluster.leader();
  cluster.node(2).start();
  cluster.good(
    voter.broker.members.add({ nodeId: "n2", address: "n2:7000", httpUrl: "http://n2" }),
  );
  cluster.settle();
  featureLevels[voter.id] = FEATURE_LEVEL;
  voter.restart();
  cluster.settle();

  expect(levelsOf(cluster)).toEqual([8, 8]);
});

test("a log of a lower level is neither read nor written before it has risen", async () => {
  const node = new SimNode(await diskOf("0.3.0"));
  const { replica, broker } = node;
  expect(broker.featureLevel).toBe(3);

  node.until(() => {
    if (broker.featureLevel < 8)
      expect([replica.isReady, replica.isLeading]).toEqual([false, false]);
    return replica.isLeading;
  });

  expect(broker.featureLevel).toBe(FEATURE_LEVEL);
  expect(node.restarted().replica.consensus.identity.meta.format).toBe(7);
});
