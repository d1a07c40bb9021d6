// The counts of a work queue against a model that looks at every job: after any mix of delays, keys, leases, settlements,
// cancellations, restarts and passing time, `ready`, `leased` and `delayed` are exact.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import { runs } from "../../../support/seeded.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const QUEUE = { topic: "jobs", group: "g" };
const SECOND = 1000;
const LEASE_MS = 100 * SECOND;
const BACKOFF_MS = 50 * SECOND;

interface Job {
  readonly partition: number;
  readonly offset: number;
  readonly key: string | undefined;
  readyMs: number;
  leasedUntilMs: number;
  lease: string;
}

const step = fc.record({
  kind: fc.constantFrom(
    "put",
    "put",
    "put",
    "lease",
    "lease",
    "ack",
    "retry",
    "wait",
    "restart",
    "cancel",
  ),
  number: fc.nat({ max: 100 }),
  key: fc.constantFrom(undefined, "a", "b", "c"),
});

function countsOf(jobs: readonly Job[], isKeyed: boolean, nowMs: number) {
  const isFirst = (job: Job): boolean =>
    !isKeyed ||
    job.key === undefined ||
    jobs.find(({ key, partition }) => key === job.key && partition === job.partition) === job;
  const leased = jobs.filter(({ leasedUntilMs }) => leasedUntilMs > nowMs).length;
  const ready = jobs.filter((job) => job.readyMs <= nowMs && isFirst(job)).length;
  return { ready, leased, delayed: jobs.length - ready - leased, uncounted: 0 };
}

test("ready, leased and delayed are exact", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 50, size: "max" }), fc.boolean(), (steps, isKeyed) => {
      const options = {
        tuning: { broker: { queueReadAheadMax: 2, queueCountedPerStep: 3, queueChainMax: 2 } },
      };
      let node = SimNode.ready(simDisk(), options);
      const topicId = node.topic("jobs", 2);
      const otherId = node.topic("other", 1);
      const settings = { leaseMs: LEASE_MS, backoffMs: [BACKOFF_MS], attemptsMax: 1000 };
      const set = { ...QUEUE, settings: { ...settings, isOrderedByKey: isKeyed } };
      node.good(node.broker.queues.set({ ...set, from: "earliest" }));
      let jobs: Job[] = [];
      for (const { kind, number, key } of steps) {
        const nowMs = node.broker.now();
        const held = jobs.filter(({ leasedUntilMs }) => leasedUntilMs > nowMs + SECOND);
        const job = held[number % Math.max(1, held.length)];
        if (kind === "put") {
          const [partition, readyMs] = [number % 2, number % 3 === 0 ? nowMs + number * SECOND : 0];
          const headers = encodeHeaders([["not-before-ms", `${readyMs}`]]);
          const offset = node.produce(topicId, "job", { partition, headers, ...(key && { key }) });
          jobs.push({ partition, offset, key, readyMs, leasedUntilMs: 0, lease: "" });
        } else if (kind === "lease") {
          const asked = { ...QUEUE, limit: 1 + (number % 3), leaseMs: undefined, isWaiting: false };
          for (const got of node.good(node.broker.queues.lease(asked).leased).messages) {
            const { leasedUntilMs, lease, partition, offset } = got;
            const found = jobs.find((one) => one.partition === partition && one.offset === offset);
            Object.assign(found!, { leasedUntilMs, lease, readyMs: leasedUntilMs + BACKOFF_MS });
          }
        } else if (kind === "cancel") {
          const place =
            key && number % 2 ? undefined : { partition: (number >> 1) % 2, offset: number % 7 };
          const which = {
            place,
            key: place ? undefined : encodeText(key),
            state: "waiting",
            max: 100,
          };
          const { discarded } = node.good(node.broker.queues.admin.discard({ ...QUEUE, ...which }));
          const isNamed = (one) =>
            place
              ? one.partition === place.partition && one.offset === place.offset
              : one.key === key;
          const left = jobs.filter((one) => !isNamed(one) || one.leasedUntilMs > nowMs);
          expect(discarded).toBe(jobs.length - left.length);
          jobs = left;
        } else if (kind === "wait") {
          // One jump of the clock would be an outage, which extends leases.
          for (const ms of [...Array<number>(number).fill(SECOND), 333]) {
            node.clock.pass(ms);
            node.replica.turn();
            node.until(() => node.replica.isIdle);
          }
        } else if (kind === "restart") {
          // A new leader takes the time since the last entry for an outage.
          node.produce(otherId, "now");
          node = node.restarted(options);
        } else if (job !== undefined) {
          const settlements = [{ kind, lease: job.lease, delayMs: 0, reason: "" }];
          node.good(node.broker.queues.settle({ ...QUEUE, settlements }));
          if (kind === "ack") jobs = jobs.filter((other) => other !== job);
          else Object.assign(job, { leasedUntilMs: 0, readyMs: 0 });
        }
        // Leave some states uncounted, so that the queue passes records before and after they are read ahead.
        if (number % 4 === 0) continue;
        while (node.wait<unknown>(node.broker.queues.count("jobs", "g")) !== false);
        const shown = node.broker.queues.show("jobs", "g");
        expect(shown.ok && shown.value.status).toMatchObject(
          countsOf(jobs, isKeyed, node.replica.writes.entryMs),
        );
      }
    }),
    { numRuns: runs(150) },
  );
});
