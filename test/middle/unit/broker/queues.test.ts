// Work queues on one node: which worker gets which message and when, the replies of workers, and the state after a
// restart.

import { describe, expect, test } from "bun:test";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

describe("a work queue", () => {
  test("leases each message once and in order, and again after a failure or when the lease has expired", () => {
    const jobs = new Jobs();
    for (const text of ["a", "b", "c"]) jobs.put(text);
    const [a, b] = jobs.lease(2);
    expect([a?.offset, b?.offset, a?.attempt]).toEqual([0, 1, 1]);
    expect(jobs.offsets()).toEqual([2]);
    expect(jobs.offsets()).toEqual([]);

    expect(jobs.settle("ack", a?.lease)).toBe("acked");
    expect(jobs.settle("retry", b?.lease)).toBe("retried");
    expect(jobs.offsets()).toEqual([]);
    jobs.node.clock.pass(100);
    const [again] = jobs.lease();
    expect([again?.offset, again?.attempt]).toEqual([1, 2]);
    // The lease of message `c` expires after a second, and the message is redelivered 100 ms later.
    jobs.node.clock.pass(1101);
    expect(jobs.offsets()).toEqual([2]);
  });

  test("hides its messages from work that is still in progress when it is deleted", () => {
    const jobs = new Jobs();
    const { broker, replica } = jobs.node;
    jobs.put("a");
    jobs.lease();
    const queue = replica.state.queues.byName(jobs.topicId, "g");
    expect(queue?.tracked.find(0, 0)).toBeDefined();

    jobs.node.good(broker.queues.delete("jobs", "g"));

    // The deleted work queue must forget the message, or it could still copy the message to the dead-letter topic.
    expect(queue?.tracked.find(0, 0)).toBeUndefined();
  });

  test("returns the same reply to a repeated settlement, and ignores a worker whose lease has expired", () => {
    const jobs = new Jobs({ backoffMs: [0] });
    for (const text of ["a", "b"]) jobs.put(text);
    const [a, b] = jobs.lease(2);
    for (let i = 0; i < 2; i++) expect(jobs.settle("ack", a?.lease)).toBe("acked");
    for (let i = 0; i < 2; i++) expect(jobs.settle("retry", b?.lease)).toBe("retried");
    expect(jobs.settle("ack", b?.lease)).toBe("expired");

    const [taken] = jobs.lease();
    expect(taken?.offset).toBe(1);
    for (const kind of ["ack", "retry", "release", "reject", "extend"] as const)
      expect(jobs.settle(kind, b?.lease)).toBe("expired");
    expect(jobs.settle("ack", taken?.lease)).toBe("acked");
    expect(jobs.settle("ack", b?.lease)).toBe("expired");
    expect(jobs.status()).toMatchObject({ ready: 0, leased: 0, delayed: 0 });
  });

  test("can return a message without counting an attempt, and can extend a lease", () => {
    const jobs = new Jobs();
    jobs.put("a");
    const [first] = jobs.lease();
    expect(jobs.settle("release", first?.lease)).toBe("released");
    const [second] = jobs.lease();
    expect(second?.attempt).toBe(1);
    expect(second?.lease).not.toBe(first?.lease);
    for (let i = 0; i < 5; i++) {
      jobs.node.clock.pass(900);
      expect(jobs.settle("extend", second?.lease)).toBe("extended");
    }
    expect(jobs.offsets()).toEqual([]);
    jobs.node.clock.pass(1001);
    expect(jobs.settle("extend", second?.lease)).toBe("expired");
  });

  test("copies messages without remaining attempts to the dead-letter topic, and can send them back from there", () => {
    const jobs = new Jobs({ deadLetter: "dead", backoffMs: [0] });
    jobs.put("poison", "k");
    for (let attempt = 1; attempt <= 3; attempt++) {
      const [message] = jobs.lease(1);
      expect([message?.offset, message?.attempt]).toEqual([0, attempt]);
      jobs.settle("retry", message?.lease);
    }
    jobs.put("bad");
    const [bad] = jobs.lease(1);
    expect(jobs.settle("reject", bad?.lease)).toBe("rejected");
    const dead = jobs.node.broker.topic("dead")?.id ?? 0;
    expect(jobs.node.texts(dead)).toEqual(["poison", "bad"]);
    expect(jobs.status()).toMatchObject({ ready: 0, leased: 0, delayed: 0, dead: 2 });

    const redrive = () =>
      jobs.node.good(
        jobs.node.broker.queues.resend({ topic: "dead", max: 10, mayWrite: () => true }),
      );
    expect(redrive()).toEqual({ redriven: 2, copied: 0, skipped: 0, more: false });
    expect(redrive()).toEqual({ redriven: 0, copied: 0, skipped: 0, more: false });
    expect(jobs.node.texts(jobs.topicId)).toEqual(["poison", "bad"]);
    expect(jobs.status()).toMatchObject({ ready: 2, dead: 0, deadTotal: 2 });
    expect(jobs.offsets().sort()).toEqual([0, 1]);
  });

  test("creates a deleted dead-letter topic again, or else keeps the message and reports why", () => {
    const options = { brokerLimits: { topicsMax: 2 } };
    const jobs = new Jobs({ deadLetter: "dead", attemptsMax: 1 }, 1, undefined, options);
    const { node } = jobs;
    const remove = (name: string) =>
      node.good(node.broker.deletions.deleteTopic(node.broker.topic(name)!));
    const expire = () => {
      node.clock.pass(1001);
      expect(jobs.offsets()).toEqual([]);
      node.rest();
    };
    jobs.put("poison");
    remove("dead");
    node.topic("last");
    jobs.lease();
    expire();
    expect(jobs.status()).toMatchObject({ dead: 0, trouble: "dead_letter_topic_missing" });

    remove("last");
    expire();

    const { id } = node.broker.topic("dead")!;
    expect(node.texts(id)).toEqual(["poison"]);
    expect(node.broker.retention(id).ttlMs).toBe(Number.MAX_SAFE_INTEGER);
    expect(jobs.status()).toMatchObject({ dead: 1, trouble: undefined });
  });

  test("keeps a message that it cannot copy because the disk is full", () => {
    const jobs = new Jobs({ deadLetter: "dead", attemptsMax: 1 }, 1, 8 << 20);
    const { disk, clock, replica } = jobs.node;
    const pass = (ms: number): void => {
      for (let passed = 0; passed < ms; passed += 50) {
        clock.pass(50);
        replica.tick();
        disk.completeAll();
      }
    };
    jobs.put("poison");
    jobs.lease();
    disk.files.freeBytesLimit = 1000;
    pass(2000);
    expect(jobs.offsets()).toEqual([]);
    expect(jobs.status()).toMatchObject({ dead: 0, trouble: "disk_full" });

    disk.files.freeBytesLimit = 8 << 20;
    pass(5000);
    expect(jobs.offsets()).toEqual([]);
    pass(100);
    expect(jobs.status()).toMatchObject({ dead: 1, trouble: undefined });
  });

  test("keeps the order of messages with the same key, without delaying those with other keys", () => {
    const jobs = new Jobs({ isOrderedByKey: true, backoffMs: [0] });
    for (const [text, key] of [
      ["a1", "a"],
      ["a2", "a"],
      ["b1", "b"],
      ["none"],
      ["a3", "a"],
    ] as const)
      jobs.put(text, key);
    const [a1, b1, none] = jobs.lease();
    expect([a1?.offset, b1?.offset, none?.offset]).toEqual([0, 2, 3]);
    expect(jobs.offsets()).toEqual([]);
    jobs.settle("retry", a1?.lease);
    const [again] = jobs.lease();
    expect(again?.offset).toBe(0);
    jobs.settle("ack", again?.lease);
    const [a2] = jobs.lease();
    expect(a2?.offset).toBe(1);
    jobs.node = jobs.node.crashed();
    expect(jobs.offsets()).toEqual([]);
    jobs.settle("ack", a2?.lease);
    expect(jobs.offsets()).toEqual([4]);
  });

  test("does not lease a delayed message before its time", () => {
    const jobs = new Jobs();
    const headers = encodeHeaders([["delay-ms", "5000"]]);
    jobs.node.produce(jobs.topicId, "later", { headers });
    jobs.put("now");
    const [now] = jobs.lease();
    expect(now?.offset).toBe(1);
    jobs.settle("ack", now?.lease);
    expect(jobs.status()).toMatchObject({ delayed: 1 });
    jobs.node.clock.pass(4000);
    expect(jobs.offsets()).toEqual([]);
    jobs.node.clock.pass(1500);
    expect(jobs.offsets()).toEqual([0]);
  });

  test("gives a new message to a single waiting worker, in the order in which the workers began to wait", () => {
    const jobs = new Jobs();
    const wait = () => {
      const request = { ...QUEUE, limit: 1, leaseMs: undefined, isWaiting: true };
      const worker = jobs.node.broker.queues.lease(request);
      const got: (readonly number[])[] = [];
      const take = (offsets: readonly number[]): unknown => got.push(offsets);
      worker.leased.then(
        (leased) => take(leased.ok ? leased.value.messages.map(({ offset }) => offset) : [-1]),
        () => take([-2]),
      );
      return { got, leave: worker.leave };
    };
    const [first, second, third] = [wait(), wait(), wait()];
    jobs.node.rest();
    second.leave();
    jobs.put("a");
    jobs.node.rest();
    expect([first.got, second.got, third.got]).toEqual([[[0]], [[]], []]);
    jobs.put("b");
    jobs.node.rest();
    expect(third.got).toEqual([[1]]);
  });

  test("removes messages whose records were deleted", () => {
    const jobs = new Jobs({ backoffMs: [0] });
    for (const text of ["a", "b", "c", "d"]) jobs.put(text);
    const [a] = jobs.lease(1);
    jobs.settle("retry", a?.lease);
    const request = { topic: "jobs", partition: 0, beforeOffset: 2 };
    jobs.node.good(jobs.node.broker.deletions.deleteBefore(request));
    expect(jobs.offsets()).toEqual([2, 3]);
    expect(jobs.status()).toMatchObject({ ready: 0, delayed: 0, lost: 2 });
  });

  test("leases a thousand messages at once", () => {
    const jobs = new Jobs({ backoffMs: [0] });
    const ranges = Int32Array.from({ length: 3000 }, (_, i) => (i + 1) >> 1);
    jobs.node.produce(jobs.topicId, new Uint8Array(1500), { count: 1500, ranges });
    expect(jobs.lease(1000)).toHaveLength(1000);
    jobs.node.clock.pass(1500);
    expect(jobs.lease(1000).map(({ attempt }) => attempt)).toEqual(Array(1000).fill(2));
  });

  test("serves its partitions in turn, whatever other queues do", () => {
    const jobs = new Jobs({}, 4);
    const { queues } = jobs.node.broker;
    const other = { topic: "jobs", group: "other" };
    jobs.node.good(queues.set({ ...other, settings: {}, from: "earliest" }));
    for (let i = 0; i < 12; i++) jobs.put("job", undefined, [0, 1, 3][i % 3]);
    const partitions = Array.from({ length: 6 }, () => {
      const request = { ...other, limit: 1, leaseMs: undefined, isWaiting: false };
      jobs.node.good(queues.lease(request).leased);
      return jobs.lease(1)[0]?.partition;
    });
    expect(partitions).toEqual([0, 1, 3, 0, 1, 3]);
  });

  test("has the same state after a restart", () => {
    const jobs = new Jobs({}, 3);
    for (let i = 0; i < 9; i++) jobs.put(`${i}`, undefined, i % 3);
    const [one, two, three] = jobs.lease(4);
    jobs.settle("ack", one?.lease);
    jobs.settle("retry", two?.lease);
    const { hash } = jobs.node.broker.stateHash();
    jobs.node = jobs.node.crashed();
    expect(jobs.node.broker.stateHash().hash).toBe(hash);
    expect(jobs.settle("ack", three?.lease)).toBe("acked");
    expect(jobs.lease(10)).toHaveLength(5);
    jobs.node.clock.pass(1500);
    expect(jobs.lease(10)).toHaveLength(7);
  });

  test("is refused for a group that commits offsets, and is deleted with its topic", () => {
    const jobs = new Jobs();
    jobs.put("a");
    const { broker } = jobs.node;
    jobs.node.good(commitOne(broker, { topic: "jobs", group: "cursor", partition: 0, offset: 0 }));
    const request = { topic: "jobs", group: "cursor", settings: {}, from: "earliest" } as const;
    expect(jobs.node.refusal(broker.queues.set(request))).toBe("wrong_group_mode");
    expect(jobs.node.refusal(commitOne(broker, { ...QUEUE, partition: 0, offset: 0 }))).toBe(
      "wrong_group_mode",
    );
    jobs.node.good(broker.deletions.deleteTopic(broker.topic("jobs")!));
    const lease = { ...QUEUE, limit: 1, leaseMs: undefined, isWaiting: true };
    expect(jobs.node.refusal(broker.queues.lease(lease).leased)).toBe("topic_not_found");
    expect(jobs.node.replica.state.queues.size).toBe(0);
  });
});

describe("the counts of a work queue", () => {
  const COUNT = 120_000;
  const many = (jobs: Jobs, delayMs: number): void => {
    const ranges = Int32Array.from({ length: 2 * 10_000 }, (_, i) => (i + 1) >> 1);
    const headers = encodeHeaders([["delay-ms", `${delayMs}`]]);
    for (let left = COUNT; left > 0; left -= 10_000)
      jobs.node.produce(jobs.topicId, new Uint8Array(10_000), { count: 10_000, ranges, headers });
  };

  test("become exact in the background, without a worker, and stay so when many jobs are due", () => {
    const jobs = new Jobs();
    many(jobs, 3_600_000);
    jobs.node.until(() => jobs.status().uncounted === 0);
    expect(jobs.status()).toMatchObject({ ready: 0, delayed: COUNT });
    const request = { ...QUEUE, isLeased: false, max: 3 };
    expect(jobs.node.broker.queues.unsettled(request)).toMatchObject({ value: { length: 3 } });

    expect(jobs.offsets()).toEqual([]);
    jobs.node.clock.pass(3_700_000);
    jobs.node.rest();
    expect(jobs.status()).toMatchObject({ ready: COUNT, delayed: 0, uncounted: 0 });
  });

  test("take no memory once the queue is deleted", () => {
    const jobs = new Jobs();
    const { queues } = jobs.node.broker;
    many(jobs, 3_600_000);
    jobs.node.until(() => jobs.status().uncounted === 0);
    const fullBytes = queues.memoryBytes;
    jobs.node.good(queues.delete("jobs", "g"));
    jobs.node.until(() => queues.memoryBytes < fullBytes / 4);
  });

  test("say how many messages are beyond what the leader remembers", () => {
    const jobs = new Jobs();
    many(jobs, 3_600_000);
    jobs.node = jobs.node.restarted({ tuning: { broker: { queueIndexedMax: 1000 } } });
    jobs.node.rest();
    const { ready, delayed, uncounted } = jobs.status();
    expect([ready, delayed + uncounted]).toEqual([uncounted, COUNT]);
    expect(delayed).toBeWithin(1000, 20_000);
  });
});
