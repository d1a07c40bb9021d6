// Work queues keep dead jobs, merge and cancel jobs, limit their leases, and serve one request from several queues.

import { describe, expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { hash32 } from "../../../../src/base/lib/codecs/checksum.ts";
import { COLLIDING, Jobs, QUEUE } from "../../../support/sim/jobs.ts";

const ALL = { ...QUEUE, key: undefined, place: undefined, max: 1000, refusalOf: () => undefined };
const MERGING = { isOrderedByKey: true, isCoalescing: true } as const;

const tuned = (settings, broker) => new Jobs(settings, 1, undefined, { tuning: { broker } });
const discard = (jobs, more) =>
  jobs.node.good(jobs.node.broker.queues.admin.discard({ ...ALL, ...more }));
const revive = (jobs, more = {}) =>
  jobs.node.good(jobs.node.broker.queues.admin.revive({ ...ALL, ...more }));
const stateOf = (jobs, offset) =>
  jobs.node.good(jobs.node.good(jobs.node.broker.queues.job(QUEUE, { partition: 0, offset }))())
    .state;
const kept = (jobs) =>
  jobs.node.broker.queues
    .keptJobs(QUEUE, false, undefined)
    .map((read) => jobs.node.wait(read()))
    .toArray();

function filled(jobs: Jobs, keys: readonly (string | undefined)[]): Jobs {
  for (const key of keys) jobs.put("job", key);
  return jobs;
}

function rejectAll(jobs: Jobs): Jobs {
  for (const { lease } of jobs.lease()) jobs.settle("reject", lease);
  return jobs;
}

describe("a queue without a dead-letter topic", () => {
  test("keeps its dead jobs over a crash, and gives each back once", () => {
    const jobs = rejectAll(filled(new Jobs(), ["a", "b", "c"]));
    jobs.node = jobs.node.crashed();
    expect(kept(jobs)).toMatchObject(
      [0, 1, 2].map((offset) => ({ offset, attempts: 1, reason: "why" })),
    );

    expect(revive(jobs, { key: encodeText("b") }).redriven).toBe(1);
    expect(discard(jobs, { state: "dead", max: 1 })).toMatchObject({ discarded: 1, more: true });

    expect([0, 1, 2].map((offset) => stateOf(jobs, offset))).toEqual(["settled", "ready", "dead"]);
    expect([revive(jobs).redriven, revive(jobs).redriven]).toEqual([1, 0]);
    expect(
      jobs
        .lease()
        .map(({ offset, attempt }) => [offset, attempt])
        .sort(),
    ).toEqual([
      [1, 1],
      [2, 1],
    ]);
    expect(jobs.status()).toMatchObject({ dead: 0, deadKept: 0, deadTotal: 3 });
  });

  test("forgets the oldest beyond the limit, and counts them", () => {
    const jobs = rejectAll(filled(tuned({}, { deadJobsMax: 4 }), ["a", "b", "c", "d", "e"]));
    jobs.node.until(() => jobs.status().deadKept === 4);

    expect(kept(jobs).map(({ offset }) => offset)).toEqual([1, 2, 3, 4]);
    expect(jobs.status()).toMatchObject({ dead: 4, deadTotal: 5, forgotten: 1 });
  });

  test("erases a reason with its record, and holds neither the key nor retention", () => {
    const jobs = rejectAll(
      filled(new Jobs({ isOrderedByKey: true, isRetaining: true }), ["a", "a"]),
    );
    expect(jobs.offsets()).toEqual([1]);

    jobs.node.good(
      jobs.node.broker.deletions.deleteBefore({ topic: "jobs", partition: 0, beforeOffset: 1 }),
    );
    jobs.node.until(() => jobs.status().deadKept === 0);

    expect(jobs.status()).toMatchObject({ dead: 0, deadKept: 0, lost: 0 });
  });

  test("redrives the oldest death first, so that a job that still fails starves no other", () => {
    const jobs = rejectAll(filled(new Jobs(), ["a", "b"]));
    jobs.node.clock.pass(10);
    revive(jobs, { max: 1 });
    revive(rejectAll(jobs), { max: 1 });

    expect(jobs.offsets()).toEqual([1]);
  });

  test("redrives the jobs of a key in their order", () => {
    const jobs = rejectAll(rejectAll(filled(new Jobs({ isOrderedByKey: true }), ["a", "a"])));
    jobs.node.clock.pass(10);
    revive(jobs, { max: 1 });
    revive(rejectAll(jobs));

    expect(jobs.offsets()).toEqual([0]);
  });

  test("does not call a rejected job acknowledged", () => {
    const jobs = filled(new Jobs(), ["a"]);
    const [{ lease }] = jobs.lease();

    expect(["reject", "ack", "reject"].map((kind) => jobs.settle(kind, lease))).toEqual([
      "rejected",
      "expired",
      "rejected",
    ]);
  });
});

describe("coalesce", () => {
  test("runs the newest job of each key, in order, and once more for those that come meanwhile", () => {
    const jobs = filled(new Jobs(MERGING), ["a", undefined, "b", "a", undefined, "a"]);
    const leased = jobs.lease();
    expect(leased.map(({ offset }) => offset)).toEqual([5, 1, 2, 4]);

    expect(filled(jobs, ["a", "a"]).offsets()).toEqual([]);
    jobs.settle("ack", leased[0].lease);

    expect(jobs.offsets()).toEqual([7]);
    expect(jobs.status()).toMatchObject({ merged: 3, done: 1, ready: 0, delayed: 0 });
  });

  test("finds the newest behind more jobs than one request looks at", () => {
    const others = Array.from({ length: 40 }, (_, i) => `k${i}`);
    const jobs = filled(tuned(MERGING, { queueStepJobsMax: 2, queueReadAheadMax: 3 }), [
      "a",
      ...others,
      "a",
    ]);

    expect([jobs.offsets(1), jobs.offsets(1)]).toEqual([[41], [1]]);
  });

  test("merges no two keys that share a hash", () => {
    const [one, other] = COLLIDING;
    expect(hash32(encodeText(one))).toBe(hash32(encodeText(other)));
    const jobs = filled(new Jobs(MERGING), [one, other, one, other]);

    const [first] = jobs.lease();
    jobs.settle("ack", first.lease);

    expect([first.offset, ...jobs.offsets()]).toEqual([2, 3]);
  });

  test("passes an expiry on to the job that runs", () => {
    const jobs = filled(new Jobs(MERGING), ["a"]);
    jobs.lease();
    filled(jobs, ["a"]).node.clock.pass(1200);

    expect(jobs.lease()).toMatchObject([{ offset: 1, hasExpired: true }]);
  });

  test("leaves a redriven job alone, also after a crash", () => {
    const jobs = rejectAll(filled(new Jobs(MERGING), ["a"]));
    revive(jobs);
    filled(jobs, ["a", "a"]).node = jobs.node.crashed();

    const [first] = jobs.lease();
    jobs.settle("ack", first.lease);

    expect([first.offset, ...jobs.offsets()]).toEqual([0, 2]);
  });
});

test("a lease tells of an expiry until the job has had a result, and a postponement costs no attempt", () => {
  const jobs = filled(new Jobs(), ["a"]);
  jobs.lease();
  jobs.node.clock.pass(1200);
  jobs.settle("release", jobs.lease()[0].lease);
  const [again] = jobs.lease();
  expect(again).toMatchObject({ attempt: 2, hasExpired: true });

  const settlements = [{ kind: "release", lease: again.lease, delayMs: 500 } as const];
  jobs.node.good(jobs.node.broker.queues.settle({ ...QUEUE, settlements }));

  expect(jobs.lease()).toEqual([]);
  jobs.node.clock.pass(600);
  expect(jobs.lease()).toMatchObject([{ attempt: 2, hasExpired: false }]);
});

test("a cancelled job keeps its key and its place until its lease ends", () => {
  const jobs = filled(new Jobs({ isOrderedByKey: true, leasedMax: 2 }), ["a", "b", "a", "c"]);
  const leased = jobs.lease();
  expect(discard(jobs, { state: "leased" })).toMatchObject({ cancelled: 2, discarded: 0 });
  jobs.node = jobs.node.crashed();

  expect([jobs.settle("extend", leased[0].lease), jobs.offsets()]).toEqual(["cancelled", []]);
  expect([jobs.settle("ack", leased[0].lease), jobs.offsets()]).toEqual(["cancelled", [2]]);
  jobs.node.clock.pass(1200);

  jobs.node.rest();
  expect([stateOf(jobs, 1), jobs.status().done]).toEqual(["settled", 0]);
});

test("one request takes from its queues in order, and waits at all of them", () => {
  const jobs = filled(new Jobs(MERGING), ["a", "b"]);
  const { node } = jobs;
  const low = { topic: "low", group: "g" };
  const lowId = node.topic("low");
  node.good(node.broker.queues.set({ ...low, settings: {}, from: "earliest" }));
  for (const value of ["x", "y"]) node.produce(lowId, value);
  const ask = (isWaiting) =>
    node.broker.queues.lease({ ...QUEUE, later: [low], limit: 3, leaseMs: 60_000, isWaiting })
      .leased;
  const sizes = (reply) => [reply, ...reply.later].map(({ messages }) => messages.length);

  expect([sizes(node.good(ask(false))), sizes(node.good(ask(false)))]).toEqual([
    [2, 1],
    [0, 1],
  ]);
  const waiting = ask(true);
  node.rest();
  node.produce(lowId, "z");

  expect(sizes(node.good(waiting))).toEqual([0, 1]);
  expect(jobs.status().waitingWorkers).toBe(0);
});

test("a later queue does not overtake the job that an unapplied acknowledgement frees", () => {
  const jobs = filled(new Jobs({ isOrderedByKey: true }), ["a", "a"]);
  const { node } = jobs;
  const low = { topic: "low", group: "g" };
  node.produce(node.topic("low"), "x");
  node.good(node.broker.queues.set({ ...low, settings: {}, from: "earliest" }));
  const [{ lease }] = jobs.lease();

  void node.broker.queues.settle({ ...QUEUE, settlements: [{ kind: "ack", lease }] });
  const request = { ...QUEUE, later: [low], limit: 1, leaseMs: undefined, isWaiting: false };

  expect(node.good(node.broker.queues.lease(request).leased).messages).toMatchObject([
    { offset: 1 },
  ]);
});
