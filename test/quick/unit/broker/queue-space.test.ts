// What queues keep: dead jobs up to their limit, and records beyond the retention. Both are announced.

import { describe, expect, test } from "bun:test";
import { scopeOf } from "../../../../src/base/model/scopes.ts";
import { retainedBytesOf } from "../../../../src/engine/broker/queues/retained-bytes.ts";
import { Monitor } from "../../../../src/server/monitor/mod.ts";
import { retainedInWords } from "../../../../src/server/monitor/queue-problems.ts";
import { Traffic } from "../../../../src/server/serving/mod.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

const limitOf = (deadJobsMax: number) => ({ tuning: { broker: { deadJobsMax } } });
const limited = (deadJobsMax: number, partitions = 1) =>
  new Jobs({}, partitions, undefined, limitOf(deadJobsMax));
const set = ({ node }: Jobs, settings, topic = "jobs") =>
  node.good(node.broker.queues.set({ ...QUEUE, topic, settings, from: "earliest" }));
const queueOf = ({ node }: Jobs, topic = "jobs") =>
  [...node.broker.replica.state.queues.all()].find(({ topicName }) => topicName === topic)!;

function pass({ node }: Jobs, ms = 200): void {
  const endMs = node.broker.now() + ms;
  node.until(() => node.broker.now() >= endMs);
}

/** Lets new jobs die in one request. */
function kill(jobs: Jobs, limit: number, topic = "jobs", partition = 0): void {
  const { node } = jobs;
  const [{ queues }, name] = [node.broker, { ...QUEUE, topic }];
  for (let i = 0; i < limit; i++) node.produce(queueOf(jobs, topic).topicId, "job", { partition });
  const { messages } = node.good(
    queues.lease({ ...name, limit, leaseMs: undefined, isWaiting: false }).leased,
  );
  const settlements = messages.map(({ lease }) => ({
    kind: "reject" as const,
    lease,
    reason: "why",
  }));
  node.good(queues.settle({ ...name, settlements }));
  pass(jobs);
}

function warnings({ node }: Jobs) {
  const resources = () => ({ diskBytes: 0, memoryBytes: 1, memoryBytesMax: 4 });
  const monitor = new Monitor({ broker: () => node.broker, traffic: new Traffic(), resources });
  for (const nowMs of [1000, 2000, 3000]) monitor.tick(nowMs, nowMs);
  return monitor.problems().filter(({ code }) => code === "dead_jobs_near_limit");
}

describe("the limit of dead jobs", () => {
  test("leaves the newest of 1,000 jobs that die at once, and counts no other as dead", () => {
    const jobs = limited(3);
    kill(jobs, 1000);
    set(jobs, { deadLetter: "dead" });

    expect(queueOf(jobs).dead.all()).toMatchObject([997, 998, 999].map((offset) => ({ offset })));
    expect(jobs.status()).toMatchObject({ dead: 3, deadKept: 3, forgotten: 997, deadTotal: 1000 });
  });

  test("takes the oldest death of any partition, also after a restart", () => {
    const jobs = limited(3, 3);
    for (const partition of [2, 0, 1]) kill(jobs, 1, "jobs", partition);
    jobs.node = jobs.node.crashed(limitOf(3));
    kill(jobs, 1);

    expect([0, 1, 2].map((at) => queueOf(jobs).dead.sizeOf(at))).toEqual([2, 1, 0]);
  });

  test("takes from the largest queue of the largest team, and warns no team within its reserve", () => {
    const jobs = limited(32);
    jobs.node.broker.shares.configure(["a.*", "b.*", "c.*"].map((one) => scopeOf([one])));
    const deaths = { "c.1": 2, "a.1": 12, "b.1": 11, "b.2": 7, "b.3": 3 };
    for (const [topic, count] of Object.entries(deaths)) {
      jobs.node.topic(topic);
      set(jobs, {}, topic);
      kill(jobs, count, topic);
    }

    expect(Object.keys(deaths).map((one) => queueOf(jobs, one).dead.size)).toEqual([
      2, 12, 8, 7, 3,
    ]);
    expect(warnings(jobs).map(({ topic }) => topic)).toEqual(["a.1", "b.1"]);
  });

  test("forgets none of the reserves that an older version has kept on top, until more jobs die", () => {
    const jobs = limited(10);
    kill(jobs, 10);
    jobs.node = jobs.node.crashed(limitOf(8));
    pass(jobs);
    expect(jobs.status()).toMatchObject({ deadKept: 10, forgotten: 0 });

    kill(jobs, 1);

    expect(jobs.status()).toMatchObject({ deadKept: 10, forgotten: 1 });
  });

  test("is announced from its half on, also after a restart", () => {
    const jobs = limited(10);
    kill(jobs, 4);
    expect(warnings(jobs)).toEqual([]);
    kill(jobs, 1);
    jobs.node = jobs.node.crashed(limitOf(10));

    expect(warnings(jobs)[0]?.message).toMatch(
      /keeps 5 dead jobs.* 50% .*ayder queue create jobs g --dead-letter jobs.dead/,
    );
    set(jobs, { deadLetter: "dead" });
    expect(warnings(jobs)[0]?.message).toContain("ayder queue retry jobs g");
  });

  test("counts its kept jobs with or without a dead-letter topic", () => {
    const jobs = new Jobs({}, 1);
    kill(jobs, 2);

    set(jobs, { deadLetter: "dead" });
    kill(jobs, 1);
    expect(jobs.status()).toMatchObject({ dead: 3, deadKept: 2 });
    set(jobs, { deadLetter: "" });
    expect(jobs.status().dead).toBe(2);
    pass(jobs);
    set(jobs, { deadLetter: "dead" });
    expect(jobs.status().dead).toBe(3);
  });
});

describe("a queue with retain", () => {
  const JOB_BYTES = 10_000;
  const limits = { pointSpacingBytes: 1000 };
  const inJobs = (bytes = 0) => Math.round(bytes / JOB_BYTES);
  const put = (jobs: Jobs, count: number, partition = 1): void => {
    for (let i = 0; i < count; i++) jobs.put("x".repeat(JOB_BYTES), undefined, partition);
  };
  function retaining(ttlMs: number, maxBytes: number): Jobs {
    const jobs = new Jobs({ isRetaining: true }, 2, undefined, { limits });
    jobs.node.good(
      jobs.node.broker.controls.setRetention({
        topic: "jobs",
        partition: undefined,
        ttlMs,
        maxBytes,
      }),
    );
    put(jobs, 10);
    return jobs;
  }

  test("counts the expired records of all partitions, and names the job that keeps most", () => {
    const jobs = retaining(5000, 0);
    put(jobs, 3, 0);
    expect(jobs.status()).toMatchObject({ retainedBytes: 0, retainingJob: undefined });
    pass(jobs, 6000);

    expect(inJobs(jobs.status().retainedBytes)).toBe(13);
    expect(jobs.status().retainingJob).toMatchObject({ partition: 1, offset: 0, state: "unread" });
    put(jobs, 5);
    expect(inJobs(jobs.status().retainingJob?.bytes)).toBeWithin(9, 11);
    set(jobs, { isRetaining: false });
    expect(jobs.status().retainedBytes).toBe(0);
  });

  test("counts from the oldest unsettled job to the size limit, and says why that job waits", () => {
    const jobs = retaining(0, 3 * JOB_BYTES);
    const job = () => jobs.status().retainingJob;
    const leases = jobs.lease(10, 60_000).map(({ lease }) => lease);
    for (const lease of leases.toSpliced(2, 1)) jobs.settle("ack", lease);
    expect([job()?.offset, job()?.state, inJobs(job()?.bytes)]).toEqual([2, "leased", 5]);

    jobs.settle("retry", leases[2]);
    expect(job()).toMatchObject({ state: "delayed", untilMs: expect.any(Number) });
    pass(jobs, 2000);
    expect([job()?.state, inJobs(job()?.bytes)]).toEqual(["ready", 5]);
    set(jobs, { isPaused: true });
    expect(job()?.state).toBe("paused");
    set(jobs, { isPaused: false });
    jobs.settle("ack", jobs.lease()[0]?.lease);
    expect(jobs.status()).toMatchObject({ retainedBytes: 0, retainingJob: undefined });
  });

  test("leaves out the records that are in the bucket", () => {
    const { node, topicId } = retaining(0, 3 * JOB_BYTES);
    const { replica } = node.broker;
    const topic = replica.state.byId(topicId)!;
    const packedBytes = topic.bytesTotal.map((bytes) => 0.4 * bytes);
    const packed = { ...topic, packedEnd: Float64Array.of(0, 4), packedBytes };

    expect(inJobs(retainedBytesOf(replica, packed, { partition: 1, offset: 0 }, { left: 9 }))).toBe(
      3,
    );
  });

  test.each([
    [15, 0, false],
    [16, 160, true],
    [16, 161, false],
  ])("that keeps %d MiB, with %d MiB left, has a problem: %p", (kept, left, hasProblem) => {
    const own = { freeBytes: (left + 100) << 20, reserveBytes: 100 << 20 };
    const words = retainedInWords(
      { status: { retainedBytes: kept << 20 } } as never,
      { node: { own } } as never,
    );

    expect(words !== undefined).toBe(hasProblem);
  });
});
