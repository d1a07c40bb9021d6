// A scheduled task that fails runs again with its schedule's next firing, and not beside it.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import { EMPTY_TRANSACTION } from "../../../../src/base/model/transaction.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

/** Runs schedules whose tasks always fail, and returns the offset and attempt of each run. */
function failing(periodsMs: readonly number[], count: number): number[][] {
  const jobs = new Jobs({
    isOrderedByKey: true,
    isCoalescing: true,
    coalesceHeader: "task",
    attemptsMax: 100,
    backoffMs: [60_000],
  });
  const { node } = jobs;
  const headers = encodeHeaders([["task", "report"]]);
  const schedules = periodsMs.map((everyMs, part) => {
    const name = `report/${part}`;
    const record = { key: encodeText(name), headers, value: encodeText("v") };
    const schedule = {
      timing: { kind: "every", everyMs },
      missed: "last",
      partition: -1,
      record,
    } as const;
    return { op: "set", topic: QUEUE.topic, name, part, schedule } as const;
  });
  node.broker.transactions.transact(1e6, { ...EMPTY_TRANSACTION, schedules }, () => undefined);
  return Array.from({ length: count }, () => {
    const request = { ...QUEUE, limit: 1, leaseMs: undefined, isWaiting: true };
    const [{ offset, attempt, lease }] = node.good(
      node.broker.queues.lease(request).leased,
    ).messages;
    jobs.settle("retry", lease);
    return [offset, attempt];
  });
}

test("a worker that waits gets each firing once, with the attempts of the one before", () => {
  expect(failing([1000], 5)).toEqual([0, 1, 2, 3, 4].map((offset) => [offset, offset + 1]));
});

test("a retry that cannot be merged keeps its backoff", () => {
  const jobs = new Jobs({
    isOrderedByKey: true,
    isCoalescing: true,
    coalesceHeader: "task",
    backoffMs: [60_000],
  });
  const record = { key: encodeText("report"), value: encodeText("v") };
  const schedule = {
    timing: { kind: "every", everyMs: 500 },
    missed: "last",
    partition: -1,
    record,
  };
  const schedules = [{ op: "set", topic: QUEUE.topic, name: "report", part: 0, schedule }];
  jobs.node.broker.transactions.transact(1e6, { ...EMPTY_TRANSACTION, schedules }, () => undefined);
  const lease = (isWaiting: boolean) => {
    const request = { ...QUEUE, limit: 1, leaseMs: undefined, isWaiting };
    return jobs.node.good(jobs.node.broker.queues.lease(request).leased).messages;
  };

  jobs.settle("retry", lease(true)[0].lease);
  const endMs = jobs.node.clock.monotonicMs() + 5000;
  jobs.node.until(() => jobs.node.clock.monotonicMs() >= endMs);

  expect(lease(false)).toEqual([]);
});

test("no firing runs twice if its schedule fires again while another one is being merged", () => {
  const periodsMs = Array.from({ length: 30 }, (_, i) => 400 + 7 * i);

  const offsets = failing(periodsMs, 400).map(([offset]) => offset);

  expect(new Set(offsets).size).toBe(offsets.length);
});
