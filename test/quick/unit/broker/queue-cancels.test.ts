// Cancellations run at the same time, and cost one mark wherever their job waits.

import { describe, expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { COLLIDING, Jobs, QUEUE } from "../../../support/sim/jobs.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const KEYED = { isOrderedByKey: true };
const SMALL = { queueChainMax: 1, queueReadAheadMax: 3 };

function queueOf(keys, settings = {}, { broker = {}, ...options } = {}) {
  const jobs = new Jobs(settings, 1, undefined, {
    ...options,
    tuning: { broker: { ...SMALL, ...broker } },
  });
  for (const key of keys) jobs.put("job", key);
  return jobs;
}

/** By key, by offset, or all. */
const cancelling = (jobs, which, state = "unsettled") =>
  jobs.node.broker.queues.admin.discard({
    ...{ ...QUEUE, state, max: 1000, refusalOf: () => undefined },
    key: typeof which === "string" ? encodeText(which) : undefined,
    place: typeof which === "number" ? { partition: 0, offset: which } : undefined,
  });
const cancel = (jobs, which) => jobs.node.good(cancelling(jobs, which)).discarded;
const together = (jobs, all, state) =>
  all.map((which) => cancelling(jobs, which, state)).map((one) => jobs.node.good(one).discarded);
const tableOf = (jobs) => jobs.node.replica.state.queues;
const stateOf = (jobs, offset) =>
  jobs.node.good(jobs.node.good(jobs.node.broker.queues.job(QUEUE, { partition: 0, offset }))())
    .state;

function drain(jobs) {
  const offsets = [];
  for (let leased = jobs.lease(); leased.length > 0; leased = jobs.lease())
    for (const { offset, lease } of leased) {
      offsets.push(offset);
      jobs.settle("ack", lease);
    }
  jobs.node.until(() => tableOf(jobs).cancelMarkCount === 0);
  return offsets.sort((one, other) => one - other);
}

describe.each([
  ["with marks", {}, 3],
  ["without room for marks", { broker: { cancelMarksMax: 0 } }, 0],
])("%s,", (_, options, marks) => {
  test.each([{}, KEYED])("simultaneous cancellations take each job once in %j", (settings) => {
    const jobs = queueOf("abcdefgh", settings, options);

    const [byKey, byOffset, ...others] = together(jobs, ["h", 7, "c", 4]);

    expect([byKey + byOffset, ...others]).toEqual([1, 1, 1]);
    expect(tableOf(jobs).cancelMarkCount).toBe(marks);
    expect(drain(jobs)).toEqual([0, 1, 3, 5, 6]);
  });

  test("a key is found in the backlog of another key with its hash", () => {
    const [one, other] = COLLIDING;
    const jobs = queueOf([one, one, one, one, one, other, one, other], KEYED, options);
    jobs.settle("release", jobs.lease()[0].lease);

    expect(cancel(jobs, other)).toBe(2);

    expect(drain(jobs)).toEqual([0, 1, 2, 3, 4, 6]);
    expect(jobs.status()).toMatchObject({ lost: 0, delayed: 0 });
  });
});

test("a cancellation tracks no earlier job, and outlasts a crash", () => {
  const jobs = queueOf("abcdefgh", KEYED, { broker: { queueMessagesMax: 4 } });
  expect([cancel(jobs, "h"), cancel(jobs, 6), cancel(jobs, 7)]).toEqual([1, 1, 0]);
  jobs.node = jobs.node.crashed();

  expect([tableOf(jobs).trackedCount, jobs.status().ready]).toEqual([0, 6]);
  expect([stateOf(jobs, 5), stateOf(jobs, 7)]).toEqual(["ready", "settled"]);
  jobs.put("again", "h");
  expect(drain(jobs)).toEqual([0, 1, 2, 3, 4, 5, 8]);
});

test("a mark stays until its key's backlog has passed it", () => {
  const jobs = queueOf("aaaaaa", { ...KEYED, leaseMs: 60_000 });
  cancel(jobs, 3);
  const [{ lease }] = jobs.lease();
  cancel(jobs, 5);
  runFor(jobs.node, 500);
  expect([tableOf(jobs).cancelMarkCount, jobs.status().delayed]).toEqual([2, 3]);

  jobs.settle("ack", lease);

  expect(drain(jobs)).toEqual([1, 2, 4]);
});

test("a cancelled job replaces no other", () => {
  const jobs = queueOf("aaa", { ...KEYED, isCoalescing: true }, { broker: { queueChainMax: 9 } });
  cancel(jobs, 2);

  expect(drain(jobs)).toEqual([1]);
});

test("a cancelled job is not lost with its record", () => {
  const jobs = queueOf("abcd");
  cancel(jobs, 1);
  jobs.node.good(
    jobs.node.broker.deletions.deleteBefore({ topic: "jobs", partition: 0, beforeOffset: 3 }),
  );

  expect([drain(jobs), jobs.status().lost]).toEqual([[3], 2]);
});

test("a queue without workers moves past its first jobs when they are cancelled", () => {
  const jobs = queueOf("abc", { isRetaining: true });
  together(jobs, [1, 0]);
  jobs.node.until(() => tableOf(jobs).cancelMarkCount === 0);

  expect(jobs.node.broker.queues.keptOffset(jobs.topicId, 0)).toBe(2);
});

test("emptying a queue holds up no cancellation, and takes no later job", () => {
  const jobs = queueOf("a".repeat(60));
  const emptying = cancelling(jobs);

  expect(cancel(jobs, 59)).toBe(1);
  jobs.put("later");

  expect([jobs.node.good(emptying).discarded, drain(jobs)]).toEqual([59, [60]]);
});

test.each(["", "dead"])(
  "simultaneous discards take each dead job once, with dead_letter %j",
  (deadLetter) => {
    const jobs = queueOf("abcde", { deadLetter }, { broker: { queueStepJobsMax: 1 } });
    for (const { lease } of jobs.lease()) jobs.settle("reject", lease);

    const [byKey, byOffset, ...others] = together(jobs, ["d", 3, "a", 1], "dead");

    expect([byKey + byOffset, ...others]).toEqual([1, 1, 1]);
    const [first, second] = together(jobs, [undefined, undefined], "dead");
    expect([first + second, jobs.status().dead]).toEqual([2, 0]);
  },
);
