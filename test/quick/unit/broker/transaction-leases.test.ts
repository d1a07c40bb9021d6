// Transactions that acknowledge the jobs of work queues.

import { expect, test } from "bun:test";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

const WAITER = 1000;

function acknowledge({ node }: Jobs, settle: { topic: string; group: string; lease: string }[]) {
  const rest = { idempotencyKey: undefined, expect: [], produce: [], commit: [], kv: [] };
  node.broker.transact(WAITER, { settle, ack: "configured", ...rest }, () => undefined);
  return node.outcome(WAITER);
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
