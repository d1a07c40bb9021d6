// Time limits, rates, pauses and discards of work queues, on a simulated node.

import { describe, expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const NO_LIMIT = Number.MAX_SAFE_INTEGER;
const SHORT_CHAINS = { tuning: { broker: { queueChainMax: 2 } } };

const keyOf = (key) => (key === undefined ? undefined : encodeText(key));
const admin = (jobs) => jobs.node.broker.queues.admin;
const pausing = (jobs, isPaused, key) => admin(jobs).pause({ ...QUEUE, key: keyOf(key), isPaused });
const pause = (jobs, key) => jobs.node.good(pausing(jobs, true, key));
const resume = (jobs, key) => jobs.node.good(pausing(jobs, false, key));
const discarding = (jobs, { key, offset, partition = 0, max = 1000, isDead = false }) =>
  admin(jobs).discard({
    ...{
      ...QUEUE,
      key: keyOf(key),
      max,
      state: isDead ? "dead" : "waiting",
      refusalOf: () => undefined,
    },
    place: offset === undefined ? undefined : { partition, offset },
  });
const discard = (jobs, which) => jobs.node.good(discarding(jobs, which));
const waiting = (jobs, limit = 1) =>
  jobs.node.broker.queues.lease({ ...QUEUE, limit, leaseMs: undefined, isWaiting: true }).leased;

function put(jobs, keys) {
  for (const key of keys) jobs.put("job", key);
}

/** Leases and acknowledges until nothing is left. */
function drain(jobs) {
  const offsets = [];
  for (let messages = jobs.lease(); messages.length > 0; messages = jobs.lease())
    for (const { offset, lease } of messages) {
      offsets.push(offset);
      jobs.settle("ack", lease);
    }
  return offsets;
}

describe("a time limit", () => {
  test("ends an attempt that is extended, also after a crash, and the next attempt has its own", () => {
    const jobs = new Jobs({ timeoutMs: 2500 });
    jobs.put("hangs");
    const [first] = jobs.lease();
    expect(first.timeoutMs).toBe(2500);
    const endMs = first.leasedUntilMs + 1500;
    runFor(jobs.node, 700);
    expect(jobs.settle("extend", first.lease)).toBe("extended");
    jobs.node = jobs.node.crashed();
    while (jobs.settle("extend", first.lease) === "extended") {
      expect(jobs.node.clock.wallMs()).toBeLessThanOrEqual(endMs);
      runFor(jobs.node, 200);
    }
    expect(jobs.node.clock.wallMs()).toBeGreaterThanOrEqual(endMs);
    expect(jobs.settle("ack", first.lease)).toBe("expired");

    const [second] = jobs.node.good(waiting(jobs)).messages;
    expect(second.attempt).toBe(2);
    runFor(jobs.node, 900);
    jobs.settle("extend", second.lease);
    runFor(jobs.node, 900);
    expect(jobs.settle("ack", second.lease)).toBe("acked");
  });

  test("shortens a longer lease, and the last attempt ends in a dead letter", () => {
    const jobs = new Jobs({ timeoutMs: 300, attemptsMax: 1, deadLetter: "dead" });
    jobs.put("hangs");
    const [{ leasedUntilMs }] = jobs.lease(1, 60_000);
    expect(leasedUntilMs - jobs.node.clock.wallMs()).toBeLessThanOrEqual(300);
    void waiting(jobs);
    jobs.node.until(() => jobs.status().dead === 1);
    expect(jobs.node.texts(jobs.node.broker.topic("dead").id)).toEqual(["hangs"]);
  });
});

describe("a rate", () => {
  test("holds for all requests together, and wakes a waiting worker", () => {
    const jobs = new Jobs({ rate: { max: 3, perMs: 2000 }, leaseMs: 60_000 });
    put(jobs, "abcdefgh");
    const startMs = jobs.node.clock.monotonic;
    expect([jobs.offsets(2), jobs.offsets(2), jobs.offsets(2)]).toEqual([[0, 1], [2], []]);

    const { messages } = jobs.node.good(waiting(jobs, 10));

    expect(messages.map(({ offset }) => offset)).toEqual([3, 4, 5]);
    expect(jobs.node.clock.monotonic - startMs).toBeWithin(2000, 2101);
  });

  test("counts retries, and a restart lets one more max through", () => {
    const jobs = new Jobs({ rate: { max: 2, perMs: 60_000 }, leaseMs: 60_000 });
    put(jobs, "abcdef");
    jobs.settle("release", jobs.lease(1)[0].lease);
    expect(jobs.offsets()).toEqual([0]);
    jobs.node = jobs.node.crashed();
    expect([jobs.offsets(), jobs.offsets()]).toEqual([[1, 2], []]);
  });
});

describe("a pause", () => {
  test("of the queue outlasts a crash and a change of settings, and workers settle what they have", () => {
    const jobs = new Jobs({ leaseMs: 60_000 });
    put(jobs, "ab");
    const [{ lease }] = jobs.lease(1);
    pause(jobs);
    jobs.node = jobs.node.crashed();
    jobs.node.good(
      jobs.node.broker.queues.set({ ...QUEUE, settings: { attemptsMax: 9 }, from: "earliest" }),
    );
    expect(jobs.offsets()).toEqual([]);
    expect(jobs.settle("ack", lease)).toBe("acked");
    const leased = waiting(jobs);
    runFor(jobs.node, 1000);
    expect(jobs.status()).toMatchObject({ ready: 1, leased: 0, waitingWorkers: 1 });

    resume(jobs);

    expect(jobs.node.good(leased).messages).toMatchObject([{ offset: 1 }]);
  });

  test("of a key holds back only that key, in its order, however long its backlog", () => {
    const jobs = new Jobs({ isOrderedByKey: true }, 1, NO_LIMIT, SHORT_CHAINS);
    pause(jobs, "a");
    put(jobs, "aabaaaabaa");
    expect(drain(jobs)).toEqual([2, 7]);
    jobs.node = jobs.node.crashed(SHORT_CHAINS);
    expect(drain(jobs)).toEqual([]);
    resume(jobs, "a");
    runFor(jobs.node, 1000);
    expect(drain(jobs)).toEqual([0, 1, 3, 4, 5, 6, 8, 9]);
  });

  test("of more keys than a lease looks at does not hold back another key", () => {
    const options = { tuning: { broker: { queueStepJobsMax: 4 } } };
    const jobs = new Jobs({ isOrderedByKey: true }, 1, NO_LIMIT, options);
    for (const key of "abcdefghij") pause(jobs, key);
    put(jobs, "abcdefghijz");
    const [{ offset, lease }] = jobs.node.good(waiting(jobs)).messages;
    expect(offset).toBe(10);
    jobs.settle("retry", lease);
    expect(jobs.node.good(waiting(jobs)).messages).toMatchObject([{ offset: 10, attempt: 2 }]);
  });

  test("of a key needs a queue that is ordered by key, and has a limit", () => {
    const unordered = new Jobs();
    expect(unordered.node.refusal(pausing(unordered, true, "a"))).toBe("invalid_parameter");
    const jobs = new Jobs({ isOrderedByKey: true }, 1, NO_LIMIT, {
      tuning: { broker: { pausedKeysMax: 1 } },
    });
    pause(jobs, "a");
    expect(pause(jobs, "a").pausedKeys).toEqual([btoa("a")]);
    expect(jobs.node.refusal(pausing(jobs, true, "b"))).toBe("limit_exceeded");
    expect(resume(jobs, "a").pausedKeys).toBeUndefined();
  });
});

describe.each([true, false])("a discard, in a queue with order by key %p,", (isOrderedByKey) => {
  const fresh = () => new Jobs({ isOrderedByKey, deadLetter: "dead" }, 1, NO_LIMIT, SHORT_CHAINS);

  test("drops the waiting jobs of a key for good, and leaves the one that a worker has", () => {
    const jobs = fresh();
    put(jobs, "abaaaabaac");
    const [{ lease }] = jobs.lease(1);

    expect(discard(jobs, { key: "a" })).toEqual({
      discarded: 6,
      leased: 1,
      cancelled: 0,
      more: false,
    });

    expect(jobs.status().discarded).toBe(6);
    expect(discard(jobs, { key: "a" })).toEqual({
      discarded: 0,
      leased: 1,
      cancelled: 0,
      more: false,
    });
    expect(jobs.settle("ack", lease)).toBe("acked");
    jobs.node = jobs.node.crashed(SHORT_CHAINS);
    jobs.put("later", "a");
    expect(drain(jobs).sort((a, b) => a - b)).toEqual([1, 6, 9, 10]);
    expect(jobs.status()).toMatchObject({ ready: 0, delayed: 0, leased: 0, dead: 0, lost: 0 });
  });

  test.each([0, 1, 2, 3, 5, 7])("drops only the job at offset %d", (offset) => {
    const jobs = fresh();
    put(jobs, "aaaaaaaa");
    for (const { lease } of jobs.lease()) jobs.settle("release", lease);
    expect(discard(jobs, { offset }).discarded).toBe(1);
    expect(discard(jobs, { offset }).discarded).toBe(0);
    const rest = [0, 1, 2, 3, 4, 5, 6, 7].filter((other) => other !== offset);
    const drained = drain(jobs);
    expect(isOrderedByKey ? drained : drained.sort()).toEqual(rest);
  });

  test("stops at its limit, and says so", () => {
    const jobs = fresh();
    put(jobs, "aaaaa");
    expect(discard(jobs, { key: "a", max: 3 })).toEqual({
      discarded: 3,
      leased: 0,
      cancelled: 0,
      more: true,
    });
    expect(discard(jobs, { key: "a", max: 2 })).toEqual({
      discarded: 2,
      leased: 0,
      cancelled: 0,
      more: false,
    });
  });

  test("drops dead jobs, so that a redrive brings back only the others", () => {
    const jobs = fresh();
    put(jobs, "abc");
    for (const { lease } of jobs.lease()) jobs.settle("reject", lease);

    expect(discard(jobs, { key: "c", isDead: true }).discarded).toBe(1);
    expect(discard(jobs, { offset: 0, isDead: true }).discarded).toBe(1);

    expect(jobs.status()).toMatchObject({ dead: 1, discarded: 2 });
    jobs.node.good(
      jobs.node.broker.queues.resend({ topic: "dead", max: 10, mayWrite: () => true }),
    );
    expect(drain(jobs)).toEqual([1]);
  });

  test("does not tell a late worker that its acknowledgement counted", () => {
    const jobs = fresh();
    jobs.put("job", "a");
    const [{ lease }] = jobs.lease();
    runFor(jobs.node, 1050);
    expect(discard(jobs, { offset: 0 }).discarded).toBe(1);
    expect(jobs.settle("ack", lease)).toBe("expired");
  });

  test("names a partition that does not exist, and finds nothing past the end", () => {
    const jobs = fresh();
    expect(jobs.node.refusal(discarding(jobs, { partition: 1, offset: 0 }))).toBe(
      "partition_not_found",
    );
    expect(discard(jobs, { offset: 7 }).discarded).toBe(0);
  });
});
