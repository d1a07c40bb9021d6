// A work queue works after an event, and only then.

import { afterEach, describe, expect, mock, spyOn, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { HandOut } from "../../../../src/engine/broker/queues/hand-out.ts";
import { QueueCounts } from "../../../../src/engine/broker/queues/queue-counts.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const NO_LIMIT = Number.MAX_SAFE_INTEGER;

afterEach(() => mock.restore());

const waiting = ({ node }, queue = QUEUE) =>
  node.broker.queues.lease({ ...queue, limit: 1, leaseMs: undefined, isWaiting: true }).leased;
const pause = ({ node }, isPaused, key) =>
  node.good(node.broker.queues.admin.pause({ ...QUEUE, key: key && encodeText(key), isPaused }));

/** The groups of the queues that try a lease or renew their counts during `act`. */
function working(act) {
  const spies = [spyOn(HandOut.prototype, "lease"), spyOn(QueueCounts.prototype, "step")];
  act();
  const groups = spies.flatMap((spy) => spy.mock.calls.map(([queue]) => queue.group));
  mock.restore();
  return [...new Set(groups)];
}

/** Asserts that no queue works for five seconds, once the node has come to rest. */
function expectIdle({ node }) {
  runFor(node, 300);
  expect(working(() => runFor(node, 5000))).toEqual([]);
}

/** The offset that a waiting worker gets, and how long that takes. */
function served({ node }, leased) {
  const fromMs = node.clock.wallMs();
  const [{ offset }] = node.good(leased).messages;
  return { offset, ms: node.clock.wallMs() - fromMs };
}

describe("a queue with a waiting worker does nothing", () => {
  test("while it is empty, and a record wakes only the queues of its topic", () => {
    const jobs = new Jobs();
    const other = { topic: "dead", group: "other" };
    jobs.node.good(jobs.node.broker.queues.set({ ...other, settings: {}, from: "earliest" }));
    const leased = waiting(jobs);
    void waiting(jobs, other);
    expectIdle(jobs);
    expect(working(() => jobs.put("job"))).toEqual(["g"]);
    expect(served(jobs, leased).offset).toBe(0);
  });

  test("until a lease has ended, also after a restart", () => {
    const jobs = new Jobs({ leaseMs: 20_000, backoffMs: [0] });
    jobs.put("job");
    const [{ leasedUntilMs }] = jobs.lease();
    jobs.node = jobs.node.crashed();
    const leased = waiting(jobs);
    expectIdle(jobs);
    expect(served(jobs, leased).offset).toBe(0);
    expect(jobs.node.clock.wallMs() - leasedUntilMs).toBeWithin(0, 150);
  });

  test("until its rate allows a job", () => {
    const jobs = new Jobs({ leaseMs: 600_000, rate: { max: 1, perMs: 30_000 } });
    jobs.put("first");
    jobs.put("second");
    const fromMs = jobs.node.clock.wallMs();
    jobs.lease();
    const leased = waiting(jobs);
    expectIdle(jobs);
    expect(served(jobs, leased).offset).toBe(1);
    expect(jobs.node.clock.wallMs() - fromMs).toBeWithin(30_000, 30_150);
  });

  test.each([
    ["it", undefined],
    ["the key of its job", "a"],
  ])("while %s is paused, and goes on at once", (_, key) => {
    const jobs = new Jobs({ isOrderedByKey: true });
    pause(jobs, true, key);
    jobs.put("job", "a");
    const leased = waiting(jobs);
    expectIdle(jobs);
    pause(jobs, false, key);
    const { offset, ms } = served(jobs, leased);
    expect([offset, ms < 50]).toEqual([0, true]);
  });

  test("while a key is taken, and goes on when that job is acknowledged", () => {
    const jobs = new Jobs({ isOrderedByKey: true, leaseMs: 600_000 });
    jobs.put("first", "a");
    jobs.put("second", "a");
    const [first] = jobs.lease();
    const leased = waiting(jobs);
    expectIdle(jobs);
    jobs.settle("ack", first.lease);
    const { offset, ms } = served(jobs, leased);
    expect([offset, ms < 50]).toEqual([1, true]);
  });
});

test("a queue without room goes on when another queue has made some", () => {
  const jobs = new Jobs({}, 1, NO_LIMIT, { tuning: { broker: { queueMessagesMax: 1 } } });
  const { queues } = jobs.node.broker;
  const other = { topic: "jobs", group: "other" };
  const settings = { leaseMs: 600_000 };
  jobs.node.good(queues.set({ ...other, settings, from: "earliest" }));
  jobs.put("job");
  jobs.node.good(waiting(jobs, other));
  const leased = waiting(jobs);
  runFor(jobs.node, 3000);
  expect(jobs.status()).toMatchObject({ waitingWorkers: 1, trouble: "too_many_messages" });
  jobs.node.good(queues.delete(other.topic, other.group));
  expect(served(jobs, leased).ms).toBeLessThan(1200);
});

test("the workers of a deleted queue are told, and not served by a new one of its name", () => {
  const jobs = new Jobs();
  const { queues } = jobs.node.broker;
  const leased = waiting(jobs);
  runFor(jobs.node, 100);
  void queues.delete(QUEUE.topic, QUEUE.group);
  void queues.set({ ...QUEUE, settings: {}, from: "earliest" });
  expect(jobs.node.refusal(leased)).toBe("not_found");
});

test("more queues than one turn takes are all served", () => {
  const jobs = new Jobs({}, 1, NO_LIMIT, { tuning: { replica: { wokenPerTurnMax: 2 } } });
  const all = Array.from({ length: 7 }, (_, i) => ({ topic: "jobs", group: `q${i}` }));
  for (const queue of all)
    jobs.node.good(jobs.node.broker.queues.set({ ...queue, settings: {}, from: "earliest" }));
  const leases = all.map((queue) => waiting(jobs, queue));
  expectIdle(jobs);
  jobs.put("job");
  expect(leases.map((leased) => served(jobs, leased).offset)).toEqual(all.map(() => 0));
});

test("a waiting worker's lease shares the entry of its record, unless the queue is paused", () => {
  const jobs = new Jobs();
  const entries = [false, true].map((isPaused, offset) => {
    pause(jobs, isPaused);
    const leased = waiting(jobs);
    runFor(jobs.node, 300);
    const before = jobs.node.broker.replica.appliedIndex;
    jobs.put("job");
    if (isPaused) pause(jobs, false);
    expect(served(jobs, leased).offset).toBe(offset);
    return jobs.node.broker.replica.appliedIndex - before;
  });
  expect(entries).toEqual([1, 3]);
  jobs.node = jobs.node.crashed();
  expect(jobs.lease()).toEqual([]);
});
