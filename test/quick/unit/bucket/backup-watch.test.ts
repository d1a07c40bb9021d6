// What a simulated cluster reports of its backup, what its followers hold for it, and what it asks of the bucket.

import { expect, test } from "bun:test";
import { BucketCluster } from "../../../support/sim/bucket-cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

const SMALL = { segmentBytes: 1 << 14, slabBytes: 1 << 13, tailBytes: 1 << 15, segmentsKept: 0 };

/** A cluster with a topic, a claim and a checkpoint. */
function backedUp(options: ConstructorParameters<typeof BucketCluster>[0] = {}) {
  const site = new BucketCluster({ limits: SMALL, tuning: { checkIntervalMs: 1000 }, ...options });
  const { cluster } = site;
  const topic = cluster.topic("t");
  const write = (count = 1): number => {
    for (let i = 0; i < count; i++) cluster.produce(topic, cluster.leader().randomId().repeat(40));
    return cluster.leader().replica.appliedIndex;
  };
  cluster.until(() => site.keys("/done").length > 0);
  cluster.pass(100);
  const codes = (): string[] => site.problems.map(({ code }) => code);
  return { site, cluster, write, codes };
}

const heldBy = (node: SimMember): number[] =>
  [...node.replica.log.holds.all()].flatMap((hold) => (hold.holder === "bucket" ? hold.index : []));

test("refused deletions are a problem, and a missing pack is found meanwhile", () => {
  const settings = { keepMs: 3000, intervalMs: 100, localBytes: 1 };
  const { site, cluster, write, codes } = backedUp({ voters: 1, settings });
  site.store.rules = { refusesDeletions: true };
  write(40);
  cluster.until(() => site.keys("/pack/").length > 0 && codes().length > 0);
  expect(site.status.failures.get("delete")?.code).toBe("RetentionPolicyNotMet");

  site.store.objects.delete(site.keys("/pack/")[0] ?? "");
  cluster.until(() => site.status.missingPacks === 1);
  expect(codes()).toEqual(["bucket_upkeep_failing", "packs_missing"]);

  site.store.rules = {};
  cluster.until(() => codes().join() === "packs_missing");
});

test("packs that are too large for the bucket are a problem of their own", () => {
  // The log is refused too, and what waits for its upload is not packed.
  const limits = { ...SMALL, holdBytesMax: 0 };
  const { site, cluster, write } = backedUp({ voters: 1, limits, settings: { localBytes: 1 } });
  site.store.rules = { bodyBytesMax: 300 };
  write(40);
  cluster.until(() => site.status.failures.has("pack"));
  expect(site.problems.map(({ message }) => message)).toContainEqual(
    expect.stringMatching(/move old records.*EntityTooLarge/),
  );

  site.store.rules = {};
  cluster.until(() => site.problems.length === 0);
});

test("the lag counts from a lost object until a checkpoint has mended the gap", () => {
  const { site, cluster, write, codes } = backedUp({ voters: 1, settings: { intervalMs: 100 } });
  cluster.pass(5000);
  const before = site.keys("/log/").length;
  const lostMs = cluster.nowMs;
  write();
  cluster.until(() => site.keys("/log/").length > before);
  site.store.objects.delete(site.keys("/log/")[before] ?? "");
  site.store.rules = { bodyBytesMax: 1500 };
  const last = write();
  cluster.until(() => site.status.failures.has("checkpoint"));
  expect(codes()).toEqual(["bucket_upload_failing", "backup_broken"]);
  expect(Math.abs(site.status.backupLagMs - (cluster.nowMs - lostMs))).toBeLessThan(50);
  expect(site.restore()).toBeLessThan(last - 1);

  site.store.rules = {};
  cluster.until(() => site.status.backupLagMs === 0);
  expect([site.restore(), site.status.backupGaps, codes()]).toEqual([last, 1, []]);
});

test("a backup that is deleted with its claims is counted as lost, and made again", () => {
  const { site, cluster, write } = backedUp({ voters: 1, settings: { intervalMs: 100 } });
  site.store.objects.clear();
  const last = write();
  cluster.until(() => site.keys("/done").length > 0);
  expect(site.restore()).toBeGreaterThanOrEqual(last);
  expect(site.status.backupGaps).toBe(1);
});

test("a checkpoint that stays due is late, also for the next leader", () => {
  const tuning = { checkpointMs: 2000 };
  const { site, cluster, write } = backedUp({ voters: 1, settings: { intervalMs: 100 }, tuning });
  site.store.rules = { bodyBytesMax: 1000 };
  write();
  cluster.until(() => site.status.checkpointLateMs > 3000);
  cluster.leader().restart();
  cluster.until(() => site.status.fence === undefined);
  cluster.pass(20);
  expect(site.status.checkpointLateMs).toBeGreaterThan(3000);

  site.store.rules = {};
  cluster.until(() => site.status.checkpointLateMs === 0);
});

test("followers hold what the leader has not uploaded, and a flush uploads it", () => {
  const { site, cluster, write } = backedUp({ settings: { intervalMs: 3_600_000 } });
  const last = write(3);
  cluster.pass(3000);
  const [first = 0] = heldBy(cluster.leader());
  expect(first).toBeLessThan(last);
  expect(cluster.followers().map(heldBy)).toEqual([[first], [first]]);

  cluster.until(cluster.leader().flushBucket());
  const restored = site.restore();
  expect(restored).toBeGreaterThanOrEqual(last);
  cluster.pass(100);
  expect(cluster.followers().map(heldBy)).toEqual([[restored + 1], [restored + 1]]);
});

test("followers stop holding when their leader is fenced", () => {
  const { site, cluster, write } = backedUp({ settings: { intervalMs: 100 } });
  site.store.objects.set(`${cluster.leader().replica.self.clusterId}/heir`, new Uint8Array(0));
  cluster.pass(1000);
  write();
  cluster.until(() => site.status.fence === "inherited");
  cluster.until(() => cluster.nodes.flatMap(heldBy).length === 0);
});

test("followers hold nothing for a leader that has no bucket", () => {
  const tuning = { checkIntervalMs: 1000 };
  const { cluster } = new BucketCluster({ without: ["n1"], priorities: [200, 100, 100], tuning });
  cluster.until(() => cluster.leader().id === "n1");
  cluster.topic("t");
  cluster.pass(1500);
  expect(cluster.followers().flatMap(heldBy)).toEqual([]);
});

test("an idle cluster makes no request between two sweeps", () => {
  const { site, cluster } = backedUp({
    settings: { intervalMs: 100 },
    tuning: { checkIntervalMs: 500 },
  });
  cluster.pass(3000);
  const counts = { ...site.store.counts };
  cluster.pass(10_000);
  expect(site.store.counts).toEqual(counts);
});

test("the first leader of a new cluster claims its folder at once", () => {
  const world = new BucketCluster();
  world.cluster.pass(2000);

  // Without the claim, a successor could take this leader's objects for those of a copy.
  expect(world.keys("claim")).not.toEqual([]);
});
