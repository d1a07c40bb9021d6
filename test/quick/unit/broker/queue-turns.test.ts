// Every job of a work queue gets its turn while no worker is ever free.

import { describe, expect, test } from "bun:test";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import { Jobs } from "../../../support/sim/jobs.ts";

const KEYED = { isOrderedByKey: true };
const MERGING = { ...KEYED, isCoalescing: true };

const trackedOf = (jobs) => jobs.node.replica.state.queues.trackedCount;

function fill(jobs, count, optionsOf = (_) => ({})) {
  for (let i = 0; i < count; i++) jobs.node.produce(jobs.topicId, "job", optionsOf(i));
}

/** Leases `rounds` times. Jobs below `postponed` are given back, and the others are done. */
function work(jobs, rounds, postponed, limit = 1) {
  return Array.from({ length: rounds }, () => {
    jobs.node.clock.pass(1);
    const leased = jobs.lease(limit);
    for (const { offset, lease } of leased)
      jobs.settle(offset < postponed ? "release" : "ack", lease);
    return leased.map(({ offset }) => offset);
  }).flat();
}

describe.each([1, 3])("with %d jobs per lease,", (limit) => {
  test.each([{}, KEYED, MERGING])("postponed jobs and a backlog take turns in %j", (settings) => {
    const jobs = new Jobs(settings);
    fill(jobs, 6, (i) => ({ key: `postponed ${i}` }));
    work(jobs, 1, 6, 6);
    fill(jobs, 30, (i) => ({ key: `key ${i % 5}` }));

    const fresh = work(jobs, 2, 6, limit).filter((offset) => offset >= 6);

    expect(fresh).toHaveLength(limit);
  });

  test("every partition of a coalescing queue is served", () => {
    const jobs = new Jobs(MERGING, 4);
    const served = Array.from({ length: 4 }, () => {
      fill(jobs, 12, (i) => ({ key: `page ${i}`, partition: i % 4 }));
      const leased = jobs.lease(limit);
      for (const { lease } of leased) jobs.settle("ack", lease);
      return leased[0].partition;
    });

    expect(served).toEqual([0, 1, 2, 3]);
  });
});

test("the next job of a key does not wait behind postponed jobs", () => {
  const jobs = new Jobs(KEYED);
  for (const key of "abcc") jobs.put("job", key);
  expect(work(jobs, 1, 2, 10)).toEqual([0, 1, 2]);

  expect(work(jobs, 2, 2)).toContain(3);
});

test("new leaders do not all begin with the same partition", () => {
  const jobs = new Jobs({}, 2);
  fill(jobs, 20, (i) => ({ partition: i % 2 }));
  const served = Array.from({ length: 4 }, () => {
    jobs.node = jobs.node.crashed();
    const [{ partition, lease }] = jobs.lease(1);
    jobs.settle("ack", lease);
    return partition;
  });

  expect(new Set(served).size).toBe(2);
});

test.each([
  [KEYED, 3],
  [MERGING, 13],
])("turns track no backlog in %j, even if its delays are over", (settings, most) => {
  const jobs = new Jobs(settings, 1, undefined, { tuning: { broker: { queueMergeWindow: 8 } } });
  const headers = encodeHeaders([["not-before-ms", "1"]]);
  jobs.put("postponed");
  fill(jobs, 100, (i) => ({ key: `key ${i % 20}`, headers }));

  const tracked = Array.from({ length: 41 }, () => work(jobs, 1, 1) && trackedOf(jobs));

  expect(Math.max(...tracked)).toBeLessThanOrEqual(most);
  expect(jobs.status().done).toBeGreaterThanOrEqual(19);
});

test("jobs that cannot be dead-lettered do not keep a due job waiting", () => {
  const options = { tuning: { broker: { queueStepJobsMax: 2 } } };
  const jobs = new Jobs({ attemptsMax: 1, deadLetter: "missing" }, 1, undefined, options);
  fill(jobs, 4);
  jobs.lease();
  jobs.node.clock.pass(1100);
  const headers = encodeHeaders([["delay-ms", "100"]]);
  fill(jobs, 1, () => ({ headers }));

  const offsets = Array.from({ length: 4 }, () => {
    const leased = jobs.offsets(1);
    jobs.node.clock.pass(1100);
    return leased;
  });

  expect(offsets.flat()).toEqual([4]);
});

test.each([[[1]], [[5, 1]], [[1, 5]]])(
  "jobs that need four attempts do not pile up, with limits %j",
  (limits) => {
    const options = { tuning: { broker: { queueFreshPerRound: 5 } } };
    const jobs = new Jobs({ attemptsMax: 4, backoffMs: [0] }, 1, undefined, options);
    fill(jobs, 100);
    let most = 0;
    for (let i = 0; jobs.status().done < 30; i++) {
      jobs.node.clock.pass(1);
      for (const { attempt, lease } of jobs.lease(limits[i % limits.length]))
        jobs.settle(attempt < 4 ? "retry" : "ack", lease);
      most = Math.max(most, trackedOf(jobs));
    }

    expect(most).toBeLessThanOrEqual(25);
  },
);

test("a backlog whose delays are over keeps its order, and no retry waits for it", () => {
  const jobs = new Jobs(MERGING, 1, undefined, { tuning: { broker: { queueTrackedAheadMax: 4 } } });
  fill(jobs, 20, (i) => ({ key: `key ${i}`, headers: encodeHeaders([["not-before-ms", "1"]]) }));

  expect(work(jobs, 8, 1)).toEqual([0, 0, 1, 0, 2, 0, 3, 0]);
});

test("a key that keeps failing opens no further merge window", () => {
  const jobs = new Jobs(MERGING, 1, undefined, { tuning: { broker: { queueMergeWindow: 8 } } });
  fill(jobs, 100, (i) => ({ key: i % 4 === 0 ? "hot" : `key ${i}` }));
  for (let i = 0; i < 20; i++) {
    const [{ offset, lease }] = jobs.lease(1);
    jobs.settle(offset % 4 === 0 ? "release" : "ack", lease);
  }

  expect(trackedOf(jobs)).toBeLessThanOrEqual(10);
});
