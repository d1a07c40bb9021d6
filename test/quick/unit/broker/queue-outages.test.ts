// An outage uses up no lease.

import { describe, expect, test } from "bun:test";
import type { QueueSettings } from "../../../../src/base/model/queue.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";
import type { SimNodeOptions } from "../../../support/sim/node.ts";
import { waitFor } from "../../../support/sim/requests.ts";

const LEASE_MS = 30_000;
const OUTAGE_MS = 35_000;
const SETTINGS = { leaseMs: LEASE_MS, backoffMs: [0] };
const REQUEST = { ...QUEUE, limit: 10, leaseMs: undefined, isWaiting: false };
const SMALL_STEPS = { tuning: { queueStepJobsMax: 1 } };

function running(settings: Partial<QueueSettings> = {}, count = 1, options: SimNodeOptions = {}) {
  const jobs = new Jobs({ ...SETTINGS, ...settings }, 1, undefined, options);
  for (let i = 0; i < count; i++) jobs.put("job");
  return { jobs, lease: jobs.lease(count).at(-1)?.lease ?? "" };
}

function work({ node }: Jobs, ms: number): void {
  const endMs = node.clock.monotonic + ms;
  node.until(() => node.clock.monotonic >= endMs);
}

/** Runs the node, but not its disk. */
function stall({ node }: Jobs, ms: number): void {
  for (let passedMs = 0; passedMs < ms; passedMs += 250) {
    node.replica.tick();
    node.clock.pass(250);
  }
}

function restart(jobs: Jobs, ms = OUTAGE_MS, options: SimNodeOptions = {}): void {
  jobs.node.clock.pass(ms);
  jobs.node = jobs.node.crashed(options);
}

describe.each<[string, (jobs: Jobs) => void]>([
  ["a restart", (jobs) => restart(jobs)],
  ["a pause of the process", (jobs) => jobs.node.clock.pass(OUTAGE_MS)],
  [
    "a stall of the disk",
    (jobs) => {
      jobs.node.send(jobs.node.topic("other"), "waits");
      stall(jobs, OUTAGE_MS);
    },
  ],
])("after %s", (_, outage) => {
  test("a lease has the time that it had left", () => {
    const { jobs } = running();
    work(jobs, 10_000);
    jobs.node.topic("written");
    outage(jobs);
    expect(jobs.offsets()).toEqual([]);
    work(jobs, 19_000);
    expect(jobs.offsets()).toEqual([]);
    work(jobs, 2000);
    expect(jobs.lease()).toMatchObject([{ attempt: 2 }]);
  });

  test.each([
    ["ack", "acked"],
    ["extend", "extended"],
    ["reject", "rejected"],
  ] as const)("an immediate %s counts", (kind, outcome) => {
    const { jobs, lease } = running();
    outage(jobs);
    expect(jobs.settle(kind, lease)).toBe(outcome);
  });

  test("an immediate transaction acknowledges the job", () => {
    const { jobs, lease } = running();
    outage(jobs);
    const rest = { idempotencyKey: undefined, expect: [], produce: [], commit: [], kv: [] };
    const settle = [{ ...QUEUE, lease }];
    jobs.node.broker.transactions.transact(
      1000,
      { ...rest, settle, ack: "configured" },
      () => undefined,
    );
    expect(jobs.node.outcome(1000)).not.toHaveProperty("refused");
  });

  test("a last attempt is not buried", () => {
    const { jobs, lease } = running({ attemptsMax: 1, leasedMax: 1 });
    outage(jobs);
    jobs.lease();
    expect(jobs.settle("ack", lease)).toBe("acked");
  });

  test("a job's time limit stays", () => {
    const { jobs } = running({ timeoutMs: OUTAGE_MS + 5000 });
    outage(jobs);
    expect(jobs.offsets()).toEqual([]);
    work(jobs, 5100);
    expect(jobs.offsets()).toEqual([0]);
  });

  test("a lease that had ended stays over", () => {
    const { jobs, lease } = running();
    work(jobs, LEASE_MS + 100);
    jobs.node.topic("written");
    outage(jobs);
    expect(jobs.settle("ack", lease)).toBe("expired");
  });
});

test("a longer lease gets at most the queue's, and is never shortened", () => {
  const jobs = new Jobs(SETTINGS);
  for (const leaseMs of [2 * LEASE_MS, 10 * LEASE_MS]) {
    jobs.put("job");
    jobs.lease(1, leaseMs);
  }
  restart(jobs, 3 * LEASE_MS);
  expect(jobs.offsets()).toEqual([]);
  work(jobs, LEASE_MS + 100);
  expect(jobs.offsets()).toEqual([0]);
});

test("a second outage during the extension costs no lease", () => {
  const { jobs } = running({}, 10, SMALL_STEPS);
  jobs.node.clock.pass(OUTAGE_MS);
  jobs.node.replica.turn();
  stall(jobs, OUTAGE_MS);
  expect(jobs.offsets()).toEqual([]);
  jobs.node.rest();
  expect(jobs.status().leased).toBe(10);
});

test("a full disk uses up no lease", () => {
  const { jobs, lease } = running();
  const { disk, replica } = jobs.node;
  disk.files.freeBytesLimit = 0;
  replica.log.space.makeRoom();
  work(jobs, OUTAGE_MS);
  expect(replica.gate.refusal?.code).toBe("disk_full");
  disk.files.freeBytesLimit = Number.MAX_SAFE_INTEGER;
  jobs.node.until(() => replica.gate.refusal === undefined);
  expect(jobs.offsets()).toEqual([]);
  expect(jobs.settle("ack", lease)).toBe("acked");
});

test("repeated restarts of an idle log do not keep a dead worker's lease", () => {
  const { jobs } = running();
  for (let i = 0; i < 8; i++) {
    restart(jobs);
    work(jobs, 5000);
  }
  expect(jobs.offsets()).toEqual([0]);
});

test("a disk on which every write takes seconds does not keep a dead worker's lease", () => {
  const { jobs } = running();
  const { node } = jobs;
  const other = node.topic("other");
  for (let i = 0; i < 20; i++) {
    const waiter = node.send(other, "slow");
    stall(jobs, 3000);
    node.outcome(waiter);
  }
  expect(jobs.offsets()).toEqual([0]);
});

test.each([
  ["stays", false],
  ["is lost before its extension", true],
])("a cluster without a leader keeps a lease, if the next leader %s", (_, isLost) => {
  const cluster = SimCluster.ready();
  const queues = () => cluster.leader().broker.queues;
  const lease = () => waitFor(cluster, queues().lease(REQUEST).leased);
  cluster.produce(cluster.topic("jobs"), "job");
  const settings = { ...SETTINGS, leaseMs: 4000 };
  waitFor(cluster, queues().set({ ...QUEUE, settings, from: "earliest" }));
  expect(lease()).toMatchObject({ value: { messages: [{ attempt: 1 }] } });
  cluster.settle();
  for (const node of cluster.nodes) node.powerLoss();
  cluster.pass(5000);
  for (const node of cluster.nodes) node.start();
  if (isLost) cluster.leader().powerLoss();
  expect(lease()).toMatchObject({ value: { messages: [] } });
});
