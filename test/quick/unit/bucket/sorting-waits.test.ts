// Sorting frees nothing, so a follower keeps what the bucket may lack, however long its leader says nothing of the upload.

import { expect, test } from "bun:test";
import { BucketCluster } from "../../../support/sim/bucket-cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

const sortedBy = ({ replica }: SimMember): number => replica.log.reclaimer.sorter.probe.segments;

test("followers sort only once a leader has reported the upload", () => {
  const { cluster } = new BucketCluster({
    limits: { segmentBytes: 1 << 14, slabBytes: 1 << 13, segmentsKept: 0, sorts: true },
    settings: { intervalMs: 100 },
    tuning: { checkIntervalMs: 500 },
    priorities: [200, 100, 100],
    without: ["n1"],
  });
  cluster.until(() => cluster.leader().id === "n1");
  const topics = [cluster.topic("a"), cluster.topic("b")];
  for (let i = 0; i < 20; i++) for (const topic of topics) cluster.produce(topic, "x".repeat(500));
  cluster.until(() => sortedBy(cluster.leader()) > 0);
  cluster.pass(2000);
  const followers = cluster.followers();
  expect(followers.map(sortedBy)).toEqual([0, 0]);

  cluster.leader().kill();
  cluster.until(() => followers.every((node) => sortedBy(node) > 0));
});
