// The draws of the simulators' features and thresholds.

import { expect, test } from "bun:test";
import { FEATURE } from "../../../src/base/model/features.ts";
import { BROKER_TUNING } from "../../../src/engine/broker/tuning.ts";
import { KV_TUNING } from "../../../src/engine/kv/tuning.ts";
import { LOG_TUNING } from "../../../src/engine/log/tuning.ts";
import { RAFT_TUNING } from "../../../src/engine/raft/tuning.ts";
import { REPLICA_TUNING } from "../../../src/engine/replica/tuning.ts";
import { TOPICS_TUNING } from "../../../src/engine/topics/tuning.ts";
import { CLUSTER_FEATURES as cluster } from "../../sim/cluster/features.ts";
import { drawFeatures, Meetings, overridesOf, pickByWeight } from "../../sim/features.ts";
import { LISTENER_FEATURES as listeners } from "../../sim/listeners/features.ts";
import { CHOICES } from "../../sim/tuning.ts";
import { Prng } from "../../support/prng.ts";

/** The chance with which a seed has each feature of the product. */
const DRAWS: Record<string, number> = {
  topicGrowth: listeners.admin,
  groupDeletion: listeners.groups,
  groupReset: listeners.groups,
  queues: cluster.queues,
  exactRecords: cluster.compaction,
  queueReturns: cluster.queues,
  kafka: cluster.producers,
  namedListeners: cluster.producers,
  vitals: listeners.admin,
  packs: cluster.bucket,
  keyCompaction: cluster.compaction,
  namespaceRemoval: cluster.limits,
  listPieces: cluster.recovery,
  loggedTransactions: cluster.txn,
  storedGroups: cluster.groups,
  timeMarks: cluster.producers,
  exactSettings: listeners.admin,
  kafkaRelay: listeners.admin,
  coordinatorRelay: listeners.groups,
  leaderEpochs: listeners.records,
  wideGroupNames: listeners.groups,
  taggedIds: cluster.txn,
  scopedIds: listeners.teams,
  idClaims: cluster.txn,
  userIds: listeners.teams,
  queueAdmin: cluster.steering,
  cancelMarks: cluster.steering,
  queueVerbs: cluster.steering,
  bucketClaims: cluster.bucket,
  uploadReports: cluster.bucket,
  freedRanges: cluster.txn,
  notedCommits: cluster.txn,
  bucketWindows: cluster.bucket,
  hooks: cluster.hooks,
  hookDeliveries: cluster.hooks,
  packSuccessors: cluster.bucket,
  schedules: cluster.schedules,
  guestTimers: listeners.teams,
  shortTimers: cluster.schedules,
  scheduleAdmin: cluster.schedules,
  untracedPrints: cluster.producers,
  recordCodecs: cluster.codecs,
  wholeBatches: cluster.batches,
  compressedFiles: cluster.zstd,
  storedTransfers: cluster.zstd,
  sortedArchives: cluster.sorting,
  timeArchives: cluster.sorting,
  deletionMarks: cluster.retention,
  groupStarts: cluster.groups,
  topicEnds: cluster.ends,
  // The limit is drawn low, so seeds have the shared entries of creations and deletions, but few topics.
  manyTopics: cluster.ends,
  positionOrigins: listeners.live,
  lossyQueues: cluster.queues,
  rereadingQueues: cluster.queues,
  packedRecordsBound: cluster.bucket,
  // Only `ayder repair` writes it, for a stopped node. Every seed of its property test repairs.
  repairs: 1,
};

test("every feature of the product has a draw", () => {
  expect(Object.keys(FEATURE).filter((name) => !DRAWS[name])).toEqual([]);
});

test("a switch overrides one draw, and leaves the others", () => {
  const overrides = overridesOf(cluster, ["--hooks", "--no-zstd"]);
  for (let seed = 1; seed <= 50; seed++) {
    const { hooks, zstd, ...others } = drawFeatures(new Prng(seed), cluster, overrides);
    expect([hooks > 0, zstd]).toEqual([true, 0]);
    expect(drawFeatures(new Prng(seed), cluster)).toMatchObject(others);
  }
});

test("requests are shared by weight", () => {
  const prng = new Prng(1);
  const counts = { off: 0, light: 0, heavy: 0 };
  for (let i = 0; i < 5000; i++) counts[pickByWeight(prng, { off: 0, light: 1, heavy: 4 })] += 1;
  expect(counts.off).toBe(0);
  expect(counts.light).toBeWithin(900, 1100);
});

test("a pair that never met is named", () => {
  const meetings = new Meetings({ a: 1, b: 1, c: 1 });
  meetings.add(["a", "b"]);
  meetings.add(["b", "c"]);
  expect(meetings.missing()).toEqual(["a and c"]);
});

test.each([
  ["REPLICA", REPLICA_TUNING],
  ["BROKER", BROKER_TUNING],
  ["RAFT", RAFT_TUNING],
  ["TOPICS", TOPICS_TUNING],
  ["KV", KV_TUNING],
  ["LOG", LOG_TUNING],
] as const)("every threshold of %s has values for the simulators", (name, tuning) => {
  expect(Object.keys(CHOICES[name]).sort()).toEqual(Object.keys(tuning).sort());
});
