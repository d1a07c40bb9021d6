// On a full disk, the dead letter of a job that stops retention is written from the reserve.

import { expect, test } from "bun:test";
import type { QueueSettings } from "../../../../src/base/model/queue.ts";
import { contentOf } from "../../../sim/shadow.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";

const QUEUE = { topic: "jobs", group: "g" };
const KIB = 1024;
const SEGMENT_BYTES = 64 * KIB;

/** A queue whose backlog has filled the disks of all nodes, or only of the followers. */
function backlog({
  voters = 1,
  partitions = 1,
  jobBytes = 4 * KIB,
  hasLeaderRoom = false,
  settings = {} as Partial<QueueSettings>,
} = {}) {
  const limits = { segmentBytes: SEGMENT_BYTES, reserveBytes: 72 * KIB, slabBytes: 32 * KIB };
  const cluster = SimCluster.ready({ voters, limits, freeBytesLimit: 9 * SEGMENT_BYTES });
  let { broker } = cluster.leader();
  if (hasLeaderRoom) cluster.leader().disk.files.freeBytesLimit = 2 ** 26;
  const topicId = cluster.topic("jobs", partitions);
  cluster.topic("dead");
  const all = { deadLetter: "dead", isRetaining: true, leaseMs: 600_000, ...settings } as const;
  cluster.good(broker.queues.set({ ...QUEUE, settings: all, from: "earliest" }));
  const limit = (maxBytes: number) =>
    cluster.good(
      broker.controls.setRetention({ topic: "jobs", partition: undefined, ttlMs: 0, maxBytes }),
    );
  limit(KIB);
  const isFull = (): boolean => cluster.leader().replica.gate.diskRefusal !== undefined;
  for (let i = 0; !isFull(); cluster.pass(i % 2 === 0 || jobBytes > 8 * KIB ? 200 : 1), i++)
    cluster.produce(topicId, contentOf(i, 0, jobBytes, 1), { partition: i % partitions });
  // A leader whose disk fills first hands over.
  cluster.pass(voters > 1 ? 5000 : 0);
  broker = cluster.leader().broker;
  const jobs: { lease: string; offset: number }[] = [];
  const request = { ...QUEUE, limit: 1000, leaseMs: undefined, isWaiting: false };
  for (let count = -1; count < jobs.length; ) {
    count = jobs.length;
    jobs.push(...cluster.good(broker.queues.lease(request).leased).messages);
  }
  expect(isFull()).toBe(true);
  /** Settles the chosen jobs in one request, and returns the outcomes. */
  const settle = (kind: "ack" | "reject", isChosen: (offset: number) => boolean) => {
    const chosen = jobs.filter(({ offset }) => isChosen(offset));
    const settlements = chosen.map(({ lease }) => ({ kind, lease, reason: "no" }));
    return cluster.good(broker.queues.settle({ ...QUEUE, settlements }));
  };
  const awaitRoom = (): void =>
    cluster.until(() => {
      broker.retentionPass.tick(cluster.nowMs);
      return !isFull();
    });
  return { cluster, broker, limit, settle, awaitRoom };
}

test.each([
  ["one job", {}, 1],
  ["several jobs in a row", {}, 4],
  ["a job in each partition", { partitions: 3 }, 1],
  ["a job of a third of a segment", { jobBytes: 21 * KIB }, 1],
  ["a job of a queue without a dead-letter topic", { settings: { deadLetter: "" } }, 1],
  ["a job on three full disks", { voters: 3 }, 1],
  ["a job on full followers", { voters: 3, hasLeaderRoom: true }, 1],
])("retention frees the disk after the death of %s", (_, options, dying) => {
  const { settle, awaitRoom } = backlog(options);

  expect(new Set(settle("reject", (offset) => offset < dying))).toEqual(new Set(["rejected"]));
  settle("ack", (offset) => offset >= dying);

  awaitRoom();
});

test("a missing dead-letter topic is created on a full disk", () => {
  const { cluster, broker, settle } = backlog();
  cluster.good(broker.deletions.deleteTopic(broker.topic("dead")!));

  expect(settle("reject", (offset) => offset === 0)).toEqual(["rejected"]);
  expect(broker.topic("dead")?.nextOffset[0]).toBe(1);
});

test.each([
  ["its own disk", {}],
  ["those of its followers", { voters: 3, hasLeaderRoom: true }],
])("a leader bounds the letters on %s, and keeps room for the oldest job", (_, options) => {
  const { cluster, settle, broker, awaitRoom } = backlog(options);
  const full = cluster.nodes.filter(({ replica }) => replica.log.isFull);

  expect(settle("reject", (offset) => offset > 0)).toContain("retried");
  cluster.pass(2000);
  expect(settle("reject", (offset) => offset === 0)).toEqual(["rejected"]);

  cluster.pass(2000);
  for (const { disk } of full) expect(disk.files.freeBytes()).toBeGreaterThan(SEGMENT_BYTES);
  cluster.good(broker.deletions.deleteTopic(broker.topic("jobs")!));
  awaitRoom();
});

test("a job within its retention waits for space, because its letter would free nothing", () => {
  const { limit, settle } = backlog();
  limit(2 ** 30);

  expect(settle("reject", (offset) => offset === 0)).toEqual(["retried"]);
});
