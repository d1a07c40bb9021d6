// Work queues beside Kafka's transactions: they deliver and count only committed records, and pass the holes of aborted ones.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const NO_LIMIT = Number.MAX_SAFE_INTEGER;

function abort(jobs: Jobs, count: number, topicId = jobs.topicId): void {
  const producer = new SimTransactor(() => jobs.node, "aborting");
  producer.write(topicId, 0, Array(count).fill(["k", "aborted"]));
  producer.end(false);
}

function found(jobs: Jobs, state: "ready" | "dead"): (number | undefined)[] {
  const offsets = [];
  for (let from = { partition: 0, offset: 0 }; ; ) {
    const request = { ...QUEUE, state, from, refusalOf: () => undefined };
    const step = jobs.node.good(jobs.node.broker.queues.jobs(request));
    offsets.push(...step.jobs.map(({ offset, letter }) => letter?.offset ?? offset));
    if (step.next === undefined) return offsets;
    from = step.next;
  }
}

test("a queue neither leases, lists nor counts aborted offsets", () => {
  const jobs = new Jobs();
  abort(jobs, 3);
  jobs.put("one");
  abort(jobs, 50);
  jobs.put("two");
  abort(jobs, 2);

  expect(jobs.status()).toMatchObject({ ready: 2, delayed: 0 });
  expect([...jobs.node.broker.queues.backlogs(jobs.topicId)]).toEqual([{ group: "g", lag: 2 }]);
  expect(found(jobs, "ready")).toEqual([3, 54]);
  expect(jobs.offsets()).toEqual([3, 54]);
  expect(jobs.status()).toMatchObject({ ready: 0, leased: 2, uncounted: 0 });
});

test.each([true, false])(
  "a waiting worker wakes when a transaction ends; commit: %p",
  (isCommit) => {
    const jobs = new Jobs();
    const producer = new SimTransactor(() => jobs.node, "p");
    producer.write(jobs.topicId, 0, ["open"]);
    jobs.put("behind it");
    const request = { ...QUEUE, limit: 5, leaseMs: undefined, isWaiting: true };
    const { leased } = jobs.node.broker.queues.lease(request);
    jobs.node.until(() => jobs.status().waitingWorkers === 1);
    expect(jobs.status().ready).toBe(0);

    producer.end(isCommit);

    const offsets = jobs.node.good(leased).messages.map(({ offset }) => offset);
    expect(offsets).toEqual(isCommit ? [0, 1] : [1]);
  },
);

test("deleted holes are no lost jobs", () => {
  const tuning = { broker: { retentionPassMs: 0 } };
  const jobs = new Jobs({}, 1, NO_LIMIT, { tuning });
  jobs.put("lost");
  abort(jobs, 5);
  jobs.put("kept");

  const request = { topic: "jobs", partition: 0, beforeOffset: 6 };
  expect(jobs.node.good(jobs.node.broker.deletions.deleteBefore(request)).deletedCount).toBe(1);
  jobs.node.until(() => jobs.node.broker.replica.state.transactions.rangeCount === 0);

  expect(jobs.offsets()).toEqual([6]);
  expect(jobs.status().lost).toBe(1);
});

const SMALL_FILES = {
  limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 14 },
  tuning: { broker: { retentionPassMs: 0 } },
};

test("a queue passes a large aborted range without reading it", () => {
  const jobs = new Jobs({}, 1, NO_LIMIT, SMALL_FILES);
  const producer = new SimTransactor(() => jobs.node, "p");
  for (let i = 0; i < 200; i++) producer.write(jobs.topicId, 0, Array(5).fill("x".repeat(1000)));
  producer.end(false);
  jobs.put("job");

  expect(jobs.offsets()).toEqual([1000]);
  expect(jobs.node.replica.log.reader.files.diskBytes).toBeLessThan(50_000);
});

test.each([0, 2])(
  "holes in packs are no jobs, and the last one is no lag; room for %d ranges",
  (packedRangesKept) => {
    const tuning = { broker: { retentionPassMs: 0, packedRangesKept } };
    const jobs = new Jobs({ leaseMs: 600_000 }, 1, NO_LIMIT, { ...SMALL_FILES, tuning });
    const { node, topicId } = jobs;
    const { queues } = node.broker;
    for (const text of ["one", "two"]) {
      jobs.put(text);
      abort(jobs, 4);
    }
    const filler = node.topic("filler");
    for (let i = 0; i < 100; i++) node.produce(filler, "x".repeat(1000));
    startTiering(node, {});
    runFor(node, 60_000);
    expect(node.broker.records.localStart(topicId, 0)).toBe(10);

    expect(jobs.status().ready).toBe(2);
    expect(jobs.offsets()).toEqual([0, 5]);
    runFor(node, 5000);
    expect(node.replica.state.transactions.rangeCount).toBe(Math.max(1, packedRangesKept));
    expect(node.broker.records.count(topicId, 0, 6)).toBe(0);

    node.good(queues.delete("jobs", "g"));
    node.good(queues.set({ ...QUEUE, settings: {}, from: "earliest" }));
    if (packedRangesKept > 0) expect(jobs.status().ready).toBe(2);
    expect(found(jobs, "ready")).toEqual([0, 5]);
    expect(jobs.offsets()).toEqual([0, 5]);
    expect(jobs.status()).toMatchObject({ ready: 0, lost: 0 });
  },
);

test("the list of dead jobs and a redrive pass holes among the letters", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const dead = jobs.node.broker.topic("dead")?.id ?? 0;
  for (const text of ["one", "two"]) {
    abort(jobs, 4, dead);
    jobs.put(text);
    expect(jobs.settle("reject", jobs.lease()[0]?.lease)).toBe("rejected");
  }
  abort(jobs, 4, dead);
  const redrive = (only = {}) =>
    jobs.node.good(
      jobs.node.broker.queues.resend({ topic: "dead", max: 10, only, mayWrite: () => true }),
    );

  expect(found(jobs, "dead")).toEqual([4, 9]);
  expect(redrive({ partition: 0, offset: 3 })).toMatchObject({ redriven: 0, skipped: 0 });
  expect(redrive()).toMatchObject({ redriven: 2, skipped: 0, more: false });
  expect(jobs.offsets().sort()).toEqual([0, 1]);
});

test.each([1, 2, 3, 4])(
  "an ordered queue delivers each committed job in order, seed %d",
  (seed) => {
    const prng = new Prng(seed);
    const tuning = { broker: { queueChainMax: 2, queueReadAheadMax: 3 } };
    const jobs = new Jobs({ isOrderedByKey: true, leaseMs: 600_000 }, 1, NO_LIMIT, { tuning });
    const producer = new SimTransactor(() => jobs.node, "p");
    const keys = new Map<number, string>();
    for (let i = 0; i < 60; i++) {
      const [key, count, isCommit] = [`k${prng.below(3)}`, 1 + prng.below(4), prng.chance(0.5)];
      const first = producer.write(jobs.topicId, 0, Array(count).fill([key, "job"]));
      producer.end(isCommit);
      for (let at = first; isCommit && at < first + count; at++) keys.set(at, key);
    }
    if (seed % 2 === 0) jobs.node = jobs.node.restarted({ tuning });

    for (let leased = jobs.lease(); leased.length > 0; leased = jobs.lease()) {
      jobs.node.rest();
      const status = jobs.status();
      expect(status.ready + status.leased + status.delayed).toBe(keys.size);
      for (const { offset, lease } of leased) {
        expect([...keys].find(([, key]) => key === keys.get(offset))?.[0]).toBe(offset);
        expect(jobs.settle("ack", lease)).toBe("acked");
        keys.delete(offset);
      }
    }

    expect(keys.size).toBe(0);
    expect(jobs.status()).toMatchObject({ ready: 0, delayed: 0, lost: 0 });
  },
);
