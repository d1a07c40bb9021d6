// Redrives: a job goes back to the queue in which it died and to nobody else, once, with its bytes and headers.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { headerListOf, plainOf, textHeader } from "../../../../src/base/model/header-list.ts";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import type { LetterFilter } from "../../../../src/engine/broker/queues/letter-filter.ts";
import { readRecord } from "../../../../src/engine/broker/queues/record-range.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

const NO_LIMIT = Number.MAX_SAFE_INTEGER;

const redrive = (
  { node }: Jobs,
  only: LetterFilter = {},
  max = 1000,
  mayWrite = (_: string) => true,
) => node.good(node.broker.queues.resend({ topic: "dead", max, only, mayWrite }));

/** Leases every message of a queue and settles it. Returns the offsets. */
function finish({ node }: Jobs, kind: "ack" | "reject", queue = QUEUE): number[] {
  const request = { ...queue, limit: 1000, leaseMs: undefined, isWaiting: false };
  const { messages } = node.good(node.broker.queues.lease(request).leased);
  const settlements = messages.map(({ lease }) => ({ kind, lease, reason: "why" }));
  node.good(node.broker.queues.settle({ ...queue, settlements }));
  return messages.map(({ offset }) => offset).sort((one, other) => one - other);
}

function addQueue({ node }: Jobs, topic: string, group: string, deadLetter = "") {
  node.good(node.broker.queues.set({ topic, group, settings: { deadLetter }, from: "earliest" }));
  return { topic, group };
}

const recordAt = ({ node }: Jobs, topic: string, offset: number) => {
  const { key, headers, value, isNull, eventTimeMs } = node.wait(
    readRecord((asked) => node.broker.records.read(asked), node.broker.topic(topic)!.id, 0, offset),
  )!;
  const { bytes, flags } = headers;
  const list = headerListOf({ bytes, flags, headersStart: 0, headersEnd: bytes.length });
  return { key, headers: list, value, isNull, eventTimeMs };
};

const deleteAll = ({ node }: Jobs) =>
  node.good(node.broker.deletions.deleteBefore({ topic: "jobs", partition: 0, beforeOffset: 1e6 }));

test("another queue of the topic does not get a redriven job again", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const other = addQueue(jobs, "jobs", "other");
  jobs.put("order");
  expect([finish(jobs, "ack", other), finish(jobs, "reject")]).toEqual([[0], [0]]);

  expect(redrive(jobs)).toMatchObject({ redriven: 1, copied: 0 });
  jobs.node = jobs.node.crashed();

  expect([finish(jobs, "ack", other), finish(jobs, "ack")]).toEqual([[], [0]]);
  expect(jobs.node.texts(jobs.topicId)).toEqual(["order"]);
});

test("a job that died in two queues comes back to both, also if one's copy takes its old offset", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const { node } = jobs;
  const other = addQueue(jobs, "jobs", "other", "dead");
  jobs.put("order");
  finish(jobs, "reject");
  finish(jobs, "reject", other);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("jobs")!));
  node.good(node.broker.createTopic({ name: "jobs", partitions: 1 }));
  for (const { group } of [QUEUE, other]) addQueue(jobs, "jobs", group, "dead");

  expect(redrive(jobs, {}, 1)).toMatchObject({ redriven: 1, copied: 1 });
  expect(redrive(jobs)).toMatchObject({ redriven: 1, copied: 1, skipped: 0 });

  expect([finish(jobs, "ack"), finish(jobs, "ack", other)]).toEqual([[0], [1]]);
});

test("a job whose record is gone comes back as a copy with its headers, at once, and for its queue alone", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const other = addQueue(jobs, "jobs", "other");
  const watcher = addQueue(jobs, "dead", "watcher");
  const own = [
    ["reason", "mine"],
    ["origin_header_x", "\ufeffy"],
    ["delay-ms", "5000"],
  ] as const;
  jobs.node.produce(jobs.topicId, Uint8Array.of(0, 255), { key: "k", headers: encodeHeaders(own) });
  const first = `0/0/${jobs.node.broker.now()}`;
  jobs.node.clock.pass(6000);
  finish(jobs, "ack", other);
  finish(jobs, "reject");
  expect(finish(jobs, "ack", watcher)).toEqual([0]);
  deleteAll(jobs);

  expect(redrive(jobs)).toMatchObject({ redriven: 1, copied: 1 });

  expect(recordAt(jobs, "jobs", 1)).toEqual({
    key: encodeText("k"),
    value: Uint8Array.of(0, 255),
    headers: (
      [
        ...own,
        ["redriven_from", first],
        ["redriven_to", "jobs/0/g"],
        ["redriven_offset", "1"],
      ] as const
    ).map(textHeader),
    isNull: false,
    eventTimeMs: -1,
  });
  jobs.node.rest();
  expect(jobs.node.broker.queues.show("jobs", "other")).toMatchObject({
    value: { status: { ready: 0, delayed: 0 } },
  });
  expect([finish(jobs, "ack", other), finish(jobs, "reject")]).toEqual([[], [1]]);
  expect(finish(jobs, "ack", watcher)).toEqual([1]);
});

test("a letter and its copy keep a null value, the event time, and null, binary and repeated headers", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const other = addQueue(jobs, "jobs", "other");
  const headers = [
    { name: encodeText("reason"), value: undefined },
    { name: Uint8Array.of(255), value: Uint8Array.of(0, 254) },
    { name: Uint8Array.of(255), value: Uint8Array.of() },
  ];
  const eventTimeMs = jobs.node.broker.now() + 60_000;
  const job = { key: undefined, value: Uint8Array.of(), headers, isNull: true, eventTimeMs };
  const plain = plainOf(job);
  jobs.node.produce(jobs.topicId, "", { headers: plain.headers, traits: plain.traits });
  finish(jobs, "ack", other);
  finish(jobs, "reject");
  expect(recordAt(jobs, "dead", 0)).toMatchObject({ isNull: true, eventTimeMs });
  expect(jobs.node.broker.producer.leads.of(jobs.node.broker.topic("dead")!.id, 0)).toBe(65_536);
  deleteAll(jobs);

  expect(redrive(jobs)).toMatchObject({ redriven: 1, copied: 1 });

  const copy = recordAt(jobs, "jobs", 1)!;
  expect({ ...copy, headers: copy.headers.slice(0, -3) }).toEqual(job);
  expect([finish(jobs, "ack", other), finish(jobs, "ack")]).toEqual([[], [1]]);
});

test("a letter and its copy keep an event time before 1970", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const traits = { isNull: false, hasNullHeaders: false, eventTimeMs: -86_400_000 };
  jobs.node.produce(jobs.topicId, "old", { traits });
  finish(jobs, "reject");
  expect(recordAt(jobs, "dead", 0).eventTimeMs).toBe(traits.eventTimeMs);
  deleteAll(jobs);

  expect(redrive(jobs)).toMatchObject({ copied: 1 });
  expect(recordAt(jobs, "jobs", 1).eventTimeMs).toBe(traits.eventTimeMs);
});

test("a record that a worker writes with the headers of a copy is for every queue", () => {
  const jobs = new Jobs();
  const headers = encodeHeaders([
    ["redriven_to", "elsewhere/0/other"],
    ["redriven_offset", "0"],
  ]);
  jobs.node.produce(jobs.topicId, "next step", { headers });
  expect(jobs.offsets()).toEqual([0]);
});

test("a letter is believed only if its queue names the dead-letter topic, and a bad one blocks no other", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const { node } = jobs;
  const payments = node.topic("payments");
  addQueue(jobs, "payments", "g");
  const old = node.topic("old");
  const gone = addQueue(jobs, "old", "g", "dead");
  node.produce(old, "job");
  finish(jobs, "reject", gone);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("old")!));
  const origin = { topic: "payments", group: "g", partition: "0", offset: "0" };
  const headers = encodeHeaders(
    Object.entries(origin).map(([name, value]) => [`origin_${name}`, value]),
  );
  node.produce(node.broker.topic("dead")!.id, "pay me", { headers });
  node.produce(node.broker.topic("dead")!.id, "no letter");
  jobs.put("job");
  finish(jobs, "reject");

  expect(redrive(jobs)).toEqual({ redriven: 1, copied: 0, skipped: 3, more: false });
  expect(node.texts(payments)).toEqual([]);
  // The two letters without a queue stay.
  expect(redrive(jobs)).toMatchObject({ redriven: 0, skipped: 2 });
});

test("a redrive of one key, letter or queue leaves the others for later, and no letter is sent twice", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const other = addQueue(jobs, "jobs", "other", "dead");
  for (const key of ["a", "b", "a", "c"]) jobs.put("job", key);
  finish(jobs, "reject");
  finish(jobs, "reject", other);

  expect(redrive(jobs, { group: "g", key: encodeText("b") }).redriven).toBe(1);
  expect(redrive(jobs, { partition: 0, offset: 3 }).redriven).toBe(1);
  expect(redrive(jobs, { partition: 0, offset: 3 }).redriven).toBe(0);
  expect(finish(jobs, "ack")).toEqual([1, 3]);
  jobs.node = jobs.node.crashed();
  expect(redrive(jobs, { topic: "jobs", group: "other" }).redriven).toBe(4);
  expect(redrive(jobs, {}, 1)).toMatchObject({ redriven: 1, more: true });
  expect(redrive(jobs)).toMatchObject({ redriven: 1, more: false });

  expect([finish(jobs, "ack"), finish(jobs, "ack", other)]).toEqual([
    [0, 2],
    [0, 1, 2, 3],
  ]);
  jobs.node.rest();
  expect(jobs.node.replica.state.queues.trackedCount).toBe(0);
  expect([...jobs.node.broker.queues.statuses()].map(({ dead }) => dead)).toEqual([0, 0]);
});

test("a letter beyond the client's rights stays for a client that has them", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const secret = jobs.node.topic("secret");
  const its = addQueue(jobs, "secret", "g", "dead");
  jobs.node.produce(secret, "job");
  finish(jobs, "reject", its);
  jobs.put("job");
  finish(jobs, "reject");

  expect(redrive(jobs, {}, 10, ({ topic }) => topic === "jobs")).toMatchObject({
    redriven: 1,
    skipped: 1,
  });
  expect(redrive(jobs)).toMatchObject({ redriven: 1, skipped: 0 });
  expect([finish(jobs, "ack"), finish(jobs, "ack", its)]).toEqual([[0], [0]]);
});

test("the progress of redrives outlives the idle time of groups", () => {
  const options = { brokerLimits: { groupIdleMsMax: 7_200_000 } };
  const jobs = new Jobs({ deadLetter: "dead" }, 1, NO_LIMIT, options);
  jobs.put("old");
  finish(jobs, "reject");
  redrive(jobs);
  finish(jobs, "ack");
  for (let day = 0; day < 3; day++) {
    jobs.node.clock.pass(86_400_000);
    jobs.node.rest();
  }
  expect(redrive(jobs).redriven).toBe(0);
});

test("a redriven job waits for the job of its key that a worker has, also after a restart", () => {
  const jobs = new Jobs({ deadLetter: "dead", isOrderedByKey: true, leaseMs: 100_000 });
  for (let i = 0; i < 2; i++) jobs.put("job", "k");
  finish(jobs, "reject");
  const [second] = jobs.lease();
  redrive(jobs);
  expect(jobs.offsets()).toEqual([]);
  jobs.node.rest();
  jobs.node = jobs.node.restarted();
  expect(jobs.offsets()).toEqual([]);
  jobs.settle("ack", second?.lease);
  expect(jobs.offsets()).toEqual([0]);
});

/** The count of the queue's dead jobs, once it is exact. */
function deadCount(jobs: Jobs): number {
  const step = () => jobs.node.broker.queues.count(QUEUE.topic, QUEUE.group);
  for (let more = step(); more !== false; more = step()) jobs.node.wait(Promise.resolve(more));
  return jobs.status().dead;
}

function createAgain({ node }: Jobs, from: "earliest" | "latest"): void {
  node.clock.pass(1);
  node.good(node.broker.queues.set({ ...QUEUE, settings: { deadLetter: "dead" }, from }));
}

const ofQueue = (place?) => ({
  ...QUEUE,
  key: undefined,
  place,
  max: 1000,
  refusalOf: () => undefined,
});

test("the letter of a deleted queue goes to no other queue, and outlasts their redrives", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const { node } = jobs;
  const other = addQueue(jobs, "jobs", "other", "dead");
  jobs.put("order");
  finish(jobs, "ack", other);
  finish(jobs, "reject");
  node.good(node.broker.deleteGroup(QUEUE));

  expect(redrive(jobs, other)).toMatchObject({ redriven: 0, skipped: 0 });
  expect(redrive(jobs)).toMatchObject({ redriven: 0, skipped: 1 });
  expect(finish(jobs, "ack", other)).toEqual([]);

  createAgain(jobs, "latest");
  expect(redrive(jobs)).toMatchObject({ redriven: 1, skipped: 0 });
  expect([finish(jobs, "ack"), finish(jobs, "ack", other)]).toEqual([[0], []]);
});

test("only a redrive that brings jobs back holds retention", () => {
  const jobs = new Jobs({ deadLetter: "dead", isRetaining: true });
  const { queues } = jobs.node.broker;
  const topicId = jobs.node.broker.topic("jobs")!.id;
  jobs.put("order");
  finish(jobs, "reject");
  const keptDuring = (action) => {
    const run = queues.resend({ topic: "dead", max: 1, mayWrite: () => false, action });
    const offset = queues.keptOffset(topicId, 0);
    jobs.node.good(run);
    return offset;
  };
  expect(["retry", "discard", "takeUnread"].map(keptDuring)).toEqual([0, 1, 1]);
});

test("a discard takes a letter without a queue", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const { node } = jobs;
  jobs.put("order");
  finish(jobs, "reject");
  node.good(node.broker.deleteGroup(QUEUE));

  const request = { topic: "dead", max: 10, mayWrite: () => true, action: "discard" } as const;
  expect(node.good(node.broker.queues.resend(request))).toMatchObject({ redriven: 1, skipped: 0 });

  createAgain(jobs, "latest");
  expect([deadCount(jobs), redrive(jobs).redriven]).toEqual([0, 0]);
});

test.each(["earliest", "latest"] as const)(
  "a queue that is created again from the %s job counts its letters, and runs each once",
  (from) => {
    const jobs = new Jobs({ deadLetter: "dead" });
    for (const text of ["a", "b", "c"]) jobs.put(text);
    finish(jobs, "reject");
    jobs.node.good(jobs.node.broker.deleteGroup(QUEUE));
    createAgain(jobs, from);

    expect(deadCount(jobs)).toBe(3);
    expect(redrive(jobs, QUEUE)).toEqual({ redriven: 3, copied: 0, skipped: 0, more: false });

    expect([deadCount(jobs), finish(jobs, "ack"), finish(jobs, "ack")]).toEqual([0, [0, 1, 2], []]);
  },
);

test.each(["at once", "after its record is deleted", "in the next queue of its name"])(
  "a job that a new queue has finished by itself is not retried %s",
  (when) => {
    const jobs = new Jobs({ deadLetter: "dead" });
    jobs.put("order");
    finish(jobs, "reject");
    jobs.node.good(jobs.node.broker.deleteGroup(QUEUE));
    createAgain(jobs, "earliest");
    jobs.node = jobs.node.crashed();
    expect(finish(jobs, "ack")).toEqual([0]);
    if (when.includes("deleted")) deleteAll(jobs);
    if (when.includes("next")) {
      jobs.node.good(jobs.node.broker.deleteGroup(QUEUE));
      createAgain(jobs, "latest");
    }

    expect([deadCount(jobs), redrive(jobs).redriven, finish(jobs, "ack")]).toEqual([0, 0, []]);
  },
);

test("a lease of a new queue that is paused ends no letter", () => {
  const jobs = new Jobs({ deadLetter: "dead" });
  const { node } = jobs;
  jobs.put("order");
  finish(jobs, "reject");
  node.good(node.broker.deleteGroup(QUEUE));
  createAgain(jobs, "earliest");
  node.good(node.broker.queues.admin.pause({ ...QUEUE, key: undefined, isPaused: true }));

  expect([finish(jobs, "ack"), deadCount(jobs)]).toEqual([[], 1]);
});

/** Lets job 0 die in two topics of the same name, with the same value. */
function twoLettersOfOnePlace(): Jobs {
  const jobs = new Jobs({ deadLetter: "dead" });
  const { node } = jobs;
  jobs.put("order");
  finish(jobs, "reject");
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("jobs")!));
  const topicId = node.topic("jobs");
  createAgain(jobs, "earliest");
  node.produce(topicId, "order");
  finish(jobs, "reject");
  expect(deadCount(jobs)).toBe(2);
  return jobs;
}

test("the letters of two topics that share a place are two jobs", () => {
  const jobs = twoLettersOfOnePlace();
  expect(redrive(jobs)).toEqual({ redriven: 2, copied: 1, skipped: 0, more: false });
  expect(finish(jobs, "ack")).toEqual([0, 1]);
});

test("a place names only the job that died there last", () => {
  const jobs = twoLettersOfOnePlace();
  const request = { ...ofQueue({ partition: 0, offset: 0 }), state: "dead" } as const;
  expect(jobs.node.good(jobs.node.broker.queues.admin.discard(request)).discarded).toBe(1);
  expect([deadCount(jobs), redrive(jobs).copied]).toEqual([1, 1]);
});
