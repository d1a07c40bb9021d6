// No job vanishes in silence: deleted jobs are counted and free their keys, a queue can keep its jobs from retention, and a
// stuck key stops no other.

import { describe, expect, test } from "bun:test";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

const NO_LIMIT = Number.MAX_SAFE_INTEGER;
const TOMORROW = encodeHeaders([["delay-ms", "86400000"]]);

function expire({ node }: Jobs): void {
  const rule = { topic: "jobs", partition: undefined, ttlMs: 1000, maxBytes: undefined };
  node.good(node.broker.controls.setRetention(rule));
  node.clock.pass(5000);
  node.broker.retentionPass.start();
  node.rest();
}

const startOf = (jobs: Jobs): number => jobs.node.broker.records.range(jobs.topicId, 0).startOffset;

test("jobs that retention deletes are counted without a worker, seen or not, and free their key", () => {
  const jobs = new Jobs({ isOrderedByKey: true });
  jobs.node.produce(jobs.topicId, "reminder", { key: "k", headers: TOMORROW });
  jobs.put("behind it", "k");
  expect(jobs.offsets()).toEqual([]);
  jobs.put("unseen");

  expire(jobs);

  expect(jobs.status()).toMatchObject({ ready: 0, delayed: 0, dead: 0, lost: 3 });
  jobs.node = jobs.node.crashed();
  jobs.put("urgent", "k");
  expect(jobs.offsets()).toEqual([3]);
  expect(jobs.status().lost).toBe(3);
});

test("a deleted job that its worker finishes is not lost, nor are records from before the queue", () => {
  const jobs = new Jobs({ leaseMs: 100_000 });
  jobs.put("job");
  const [job] = jobs.lease();
  expire(jobs);
  expect(jobs.settle("ack", job?.lease)).toBe("acked");
  const { queues } = jobs.node.broker;
  jobs.node.good(queues.set({ ...QUEUE, group: "late", settings: {}, from: "earliest" }));
  jobs.node.rest();

  expect([...queues.statuses()].map(({ lost }) => lost)).toEqual([0, 0]);
});

test("a retaining queue keeps its unsettled jobs from retention, and only those", () => {
  const jobs = new Jobs({ isRetaining: true, leaseMs: 100_000 });
  jobs.put("done");
  jobs.node.produce(jobs.topicId, "reminder", { headers: TOMORROW });
  jobs.put("unseen");
  expire(jobs);
  expect(startOf(jobs)).toBe(0);

  for (const { lease } of jobs.lease()) jobs.settle("ack", lease);
  expire(jobs);
  expect(startOf(jobs)).toBe(1);

  jobs.node.clock.pass(86_400_000);
  jobs.settle("ack", jobs.lease()[0]?.lease);
  expire(jobs);
  expect([startOf(jobs), jobs.status().lost]).toEqual([3, 0]);
});

describe("a stuck key with more jobs than the queues can hold", () => {
  const COUNT = 500;
  const options = { tuning: { broker: { queueMessagesMax: 100, queueChainMax: 10 } } };

  function stuck() {
    const jobs = new Jobs({ isOrderedByKey: true, leaseMs: 1e7 }, 1, NO_LIMIT, options);
    const ranges = Int32Array.from({ length: COUNT }, (_, i) => (i + 1) >> 1);
    for (const other of ["a", "b"]) {
      const batch = { key: "stuck", count: COUNT / 2, ranges };
      jobs.node.produce(jobs.topicId, new Uint8Array(COUNT / 2), batch);
      jobs.put("other", other);
    }
    const [first, ...others] = [...jobs.lease(), ...jobs.lease()];
    expect([first?.offset, others.map(({ offset }) => offset)]).toEqual([0, [250, 501]]);
    for (const { lease } of others) jobs.settle("ack", lease);
    expect(jobs.status()).toMatchObject({ leased: 1, delayed: COUNT - 1, trouble: undefined });
    return { jobs, lease: first?.lease };
  }

  test("stops no other key, and gets its own jobs once and in order, also across restarts", () => {
    const { jobs, lease } = stuck();
    jobs.settle("ack", lease);
    const offsets: number[] = [];
    for (let [job] = jobs.lease(); job !== undefined; [job] = jobs.lease()) {
      offsets.push(job.offset);
      if (offsets.length % 97 === 0) jobs.node = jobs.node.crashed(options);
      if (offsets.length === 100) jobs.put("late", "stuck");
      jobs.settle("ack", job.lease);
    }
    const all = Array.from({ length: COUNT + 2 }, (_, i) => i + 1);
    expect(offsets).toEqual(all.filter((offset) => offset !== 250 && offset !== 501));
    expect(jobs.status()).toMatchObject({ ready: 0, delayed: 0, lost: 0 });
  });

  test("is freed by deleting its jobs", () => {
    const { jobs, lease } = stuck();
    jobs.settle("ack", lease);
    expire(jobs);
    jobs.node.rest();
    expect(jobs.status()).toMatchObject({ ready: 0, delayed: 0, lost: COUNT - 1 });
  });
});

test("a lease that ends while an entry is open settles nothing, because the change may go into a later entry", () => {
  const jobs = new Jobs();
  jobs.put("a");
  const [leased] = jobs.lease();
  jobs.node.send(jobs.topicId, "opens an entry");
  jobs.node.clock.pass(1001);

  expect(jobs.settle("ack", leased?.lease)).toBe("expired");
});

test("a request gets no more leases than fit into a segment", () => {
  const jobs = new Jobs({}, 1, undefined, { limits: { segmentBytes: 1 << 15 } });
  const ranges = Int32Array.from({ length: 2000 }, (_, i) => (i + 1) >> 1);
  jobs.node.produce(jobs.topicId, new Uint8Array(1000), { count: 1000, ranges });

  expect(jobs.lease(1000).length).toBeWithin(1, 1000);
});
