// Transactions that acknowledge the jobs of work queues.

import { expect, test } from "bun:test";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

const WAITER = 1000;

type Acks = { topic: string; group: string; lease: string }[];

function send({ node }: Jobs, waiter: number, settle: Acks): void {
  const rest = { idempotencyKey: undefined, expect: [], produce: [], commit: [], kv: [] };
  node.broker.transactions.transact(
    waiter,
    { settle, ack: "configured", ...rest },
    () => undefined,
  );
}

function acknowledge(jobs: Jobs, settle: Acks) {
  send(jobs, WAITER, settle);
  return jobs.node.outcome(WAITER);
}

test.each([
  ["twice", ""],
  ["in two spellings", "0"],
])("a transaction that names a lease %s acknowledges its job once", (_, prefix) => {
  const jobs = new Jobs();
  for (const text of ["done", "done too", "open"]) jobs.put(text);
  const [first = "", second = ""] = jobs.lease().map(({ lease }) => lease);
  const settle = [first, second, prefix + first].map((lease) => ({ ...QUEUE, lease }));

  expect(acknowledge(jobs, settle)).not.toHaveProperty("refused");

  jobs.node = jobs.node.crashed();
  expect(jobs.status()).toMatchObject({ ready: 0, leased: 1 });
});

test("jobs at the same offset of other partitions and queues are all acknowledged", () => {
  const jobs = new Jobs({}, 2);
  const { node } = jobs;
  const other = { ...QUEUE, group: "other" };
  node.good(node.broker.queues.set({ ...other, settings: {}, from: "earliest" }));
  for (const partition of [0, 1]) jobs.put("job", undefined, partition);
  const settle = [QUEUE, other].flatMap((queue) => {
    const request = { ...queue, limit: 2, leaseMs: undefined, isWaiting: false };
    const { messages } = node.good(node.broker.queues.lease(request).leased);
    return messages.map(({ lease }) => ({ ...queue, lease }));
  });
  expect(settle).toHaveLength(4);

  acknowledge(jobs, settle);

  expect([...node.broker.queues.backlogs(jobs.topicId)].map(({ lag }) => lag)).toEqual([0, 0]);
});

/** Sends a settlement, and leaves its log entry unapplied. */
function begin({ node }: Jobs, kind: "extend" | "ack" | "retry" | "release", lease: string) {
  const settlement = { kind, lease, delayMs: undefined, reason: "why", leaseMs: undefined };
  const { pendingIndex } = node.replica.writes;
  const settling = node.broker.queues.settle({ ...QUEUE, settlements: [settlement] });
  node.until(() => node.replica.writes.pendingIndex > pendingIndex);
  return settling;
}

test.each([
  ["in the same entry", 0],
  ["in an earlier entry", 1],
])("a transaction acknowledges a job whose extension is unapplied %s", (_, turns) => {
  const jobs = new Jobs();
  jobs.put("job");
  const [{ lease = "" } = {}] = jobs.lease();
  const { appliedIndex } = jobs.node.replica;
  const extending = begin(jobs, "extend", lease);
  if (turns > 0) jobs.node.replica.turn();
  expect(jobs.node.replica.appliedIndex).toBe(appliedIndex);

  expect(acknowledge(jobs, [{ ...QUEUE, lease }])).not.toHaveProperty("refused");

  expect(jobs.node.good(extending)).toEqual(["extended"]);
  expect(jobs.status()).toMatchObject({ ready: 0, leased: 0, delayed: 0 });
  jobs.node = jobs.node.crashed();
  expect(jobs.status()).toMatchObject({ ready: 0, leased: 0, delayed: 0 });
});

test.each(["ack", "retry", "release"] as const)(
  "a transaction does not acknowledge a job whose lease an unapplied %s ends",
  (kind) => {
    const jobs = new Jobs();
    jobs.put("job");
    const [{ lease = "" } = {}] = jobs.lease();
    void begin(jobs, kind, lease);

    expect(acknowledge(jobs, [{ ...QUEUE, lease }])).toHaveProperty("refused");
  },
);

test("of two transactions that follow an unapplied extension, only the first acknowledges the job", () => {
  const jobs = new Jobs();
  jobs.put("job");
  const [{ lease = "" } = {}] = jobs.lease();
  const settle = [{ ...QUEUE, lease }];
  void begin(jobs, "extend", lease);
  send(jobs, WAITER + 1, settle);

  expect(acknowledge(jobs, settle)).toHaveProperty("refused");
  expect(jobs.node.outcome(WAITER + 1)).not.toHaveProperty("refused");
});
