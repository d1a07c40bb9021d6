// What the repeat of a stored write is told: on a full disk, after a change of settings, and after a restart.

import { describe, expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import type { BatchResult } from "../../../../src/base/model/batch.ts";
import { DUPLICATE, emptyEncodedBatch } from "../../../../src/base/model/produce.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";
import type { SimNode } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";
import { wholeBatch } from "../../../support/whole-batch.ts";

const FREE_BYTES = 8 << 20;
let lastWaiter = 1 << 20;

/** Submits records to the first topic, each with its value as its idempotency key. */
function sendBatch(node: SimNode, values: readonly string[], batchKey?: string) {
  const records = values.map((text) => {
    const value = Buffer.from(text);
    return { partition: 0, key: undefined, headers: undefined, value, idempotencyKey: value };
  });
  const batch = {
    topicId: 1,
    records,
    source: Buffer.from(values.join()),
    valueBytesMax: Infinity,
    idempotencyKey: batchKey === undefined ? undefined : Buffer.from(batchKey),
    ack: "configured",
  } as const;
  const waiter = ++lastWaiter;
  const results: BatchResult[] = [];
  const refusal = node.broker.batches.produce(waiter, batch, (all) => results.push(...all));
  return { waiter, results, refusal };
}

function answerTo(...args: Parameters<typeof sendBatch>): string | readonly BatchResult[] {
  const { waiter, results, refusal } = sendBatch(...args);
  if (refusal !== undefined) return refusal.code;
  expect(args[0].outcome(waiter)).not.toHaveProperty("refused");
  return results;
}

const repeatsAt = (...offsets: number[]): BatchResult[] =>
  offsets.map((offset) => ({ partition: 0, offset, duplicate: DUPLICATE.yes }));

function useReserve(node: SimNode): void {
  node.disk.files.freeBytesLimit = 1000;
  runFor(node, 2000);
}

/** Leaves the record `stuck` waiting for space. */
function useLastByte(node: SimNode): void {
  node.rest();
  node.disk.files.refusesAppends = true;
  sendBatch(node, ["stuck"]);
  runFor(node, 300);
}

/** As when the log has no room for its next segment: an entry waits, although no write has failed. */
function holdUpEntry(node: SimNode): void {
  useReserve(node);
  node.disk.isStalled = true;
  void node.broker.deletions.deleteBefore({ topic: "jobs", partition: 0, beforeOffset: 1 });
  runFor(node, 300);
  expect(node.replica.writes.pendingIndex).toBeGreaterThan(node.replica.appliedIndex);
}

describe.each([
  ["below the reserve", useReserve],
  ["without a free byte", useLastByte],
  ["behind an entry that waits", holdUpEntry],
])("%s", (_, fill) => {
  test("a batch of stored records gets their offsets, and one with a new record is refused", () => {
    const { node } = new Jobs({}, 1, FREE_BYTES);
    const first = answerTo(node, ["a", "b"], "first");
    fill(node);
    const { pendingIndex } = node.replica.writes;

    expect(answerTo(node, ["a", "b"], "first")).toEqual(first);
    expect(answerTo(node, ["a", "b"])).toEqual(repeatsAt(0, 1));
    expect(answerTo(node, ["b", "a"], "another")).toEqual(repeatsAt(1, 0));
    expect(answerTo(node, ["a", "new"])).toBe("disk_full");
    expect(node.replica.writes.pendingIndex).toBe(pendingIndex);
  });

  test("a repeated settlement gets its first outcome", () => {
    const jobs = new Jobs({}, 1, FREE_BYTES);
    const kinds = ["ack", "reject", "retry", "release"] as const;
    for (const kind of kinds) jobs.put(kind);
    const leased = jobs.lease();
    const settle = () => kinds.map((kind, i) => jobs.settle(kind, leased[i]?.lease));
    settle();
    fill(jobs.node);

    expect(settle()).toEqual(["acked", "rejected", "retried", "released"]);
  });

  test("the repeat of an idempotent Kafka batch gets its offset", () => {
    const { node } = new Jobs({}, 1, FREE_BYTES);
    node.produce(1, "before");
    node.broker.encoded.produce(++lastWaiter, kafkaBatch(0));
    node.outcome(lastWaiter);
    fill(node);

    expect(node.broker.encoded.produce(++lastWaiter, kafkaBatch(0))).toBeUndefined();
    expect(node.outcome(lastWaiter)).toMatchObject({ firstOffset: 1 });
    expect(node.broker.encoded.produce(++lastWaiter, kafkaBatch(1))?.code).toBe("disk_full");
  });
});

function kafkaBatch(sequence: number) {
  const body = wholeBatch([Buffer.from("value")]);
  return {
    ...emptyEncodedBatch(),
    topicId: 1,
    partition: 0,
    producerId: 7,
    epoch: 0,
    sequence,
    count: 1,
    body,
  };
}

test("without a free byte, nothing is confirmed that is not stored", () => {
  const jobs = new Jobs();
  const { node } = jobs;
  answerTo(node, ["a"]);
  const settlements = jobs.lease().map(({ lease }) => ({ kind: "ack", lease }) as const);
  useLastByte(node);

  expect(node.refusal(node.broker.queues.settle({ ...QUEUE, settlements }))).toBe("disk_full");
  const { waiter, results } = sendBatch(node, ["stuck", "a"]);
  runFor(node, 300);
  expect(node.outcomes.has(waiter)).toBe(false);
  node.disk.files.refusesAppends = false;
  expect(node.outcome(waiter)).not.toHaveProperty("refused");
  expect(results).toEqual(repeatsAt(1, 0));
});

test("a stored record of a batch gets its offset, although the topic would refuse it now", () => {
  const { node } = new Jobs();
  const [stored, other] = ["a".repeat(200), "b".repeat(200)];
  answerTo(node, [stored]);
  const changesOf = () => succeed(new Map([["max.message.bytes", "100"]]));
  node.good(node.broker.topicChanges.configure([{ name: "jobs", changesOf }]));

  expect(answerTo(node, [stored, other])).toMatchObject([
    ...repeatsAt(0),
    { code: "payload_too_large" },
  ]);
});

describe.each(["", "dead"])("with the dead-letter topic %p", (deadLetter) => {
  /** Acknowledges one job and rejects another. `again` repeats both, and then swaps them. */
  function settleTwo(settlementsKept: number) {
    const jobs = new Jobs({ deadLetter }, 1, undefined, {
      tuning: { topics: { settlementsKept } },
    });
    for (const text of ["done", "dead", "later"]) jobs.put(text);
    const [done, dead, later] = jobs.lease().map(({ lease }) => lease);
    const settle = (acked?: string, rejected?: string) => [
      jobs.settle("ack", acked),
      jobs.settle("reject", rejected),
    ];
    settle(done, dead);
    jobs.settle("ack", later);
    return { jobs, again: () => [...settle(done, dead), ...settle(dead, done)] };
  }

  test("a settlement that contradicts the first is expired, also after a restart", () => {
    const { jobs, again } = settleTwo(16);
    expect(again()).toEqual(["acked", "rejected", "expired", "expired"]);
    jobs.node = jobs.node.crashed();
    expect(again()).toEqual(["acked", "rejected", "expired", "expired"]);
    jobs.node = jobs.node.restarted();
    expect(again()).toEqual(["acked", "rejected", "expired", "expired"]);
  });

  test("a forgotten settlement counts as repeated, unless the queue keeps the dead job", () => {
    const { jobs, again } = settleTwo(1);
    expect(again()).toEqual(["acked", "rejected", deadLetter ? "acked" : "expired", "rejected"]);
    expect(jobs.status()).toMatchObject({ dead: 1 });
  });
});

test("partitions at similar offsets do not make the node forget each other's settlements", () => {
  const jobs = new Jobs({}, 2);
  for (let i = 0; i < 40; i++) jobs.put("job", undefined, i % 2);
  const leased = jobs.lease(40);
  for (const { lease } of leased) jobs.settle("ack", lease);

  expect(leased.map(({ lease }) => jobs.settle("reject", lease))).toEqual(
    Array(40).fill("expired"),
  );
});
