// Planted bugs in the limits, pauses, merges and cancellations of work queues.

import { Merging } from "../../../src/engine/broker/queues/merging.ts";
import { QueueChanges } from "../../../src/engine/broker/queues/queue-changes.ts";
import { Rates } from "../../../src/engine/broker/queues/rates.ts";
import { JobTable } from "../../../src/engine/topics/job-table.ts";
import { replace, type Stall } from "./replace.ts";

const { allowed } = Rates.prototype;
const { choose } = Merging.prototype;
const { write } = JobTable.prototype;

/** The bugs by name. */
export const STEERING_BUGS = {
  /** The start of an attempt is not stored, so each extension begins the time limit again. */
  steering_start_forgotten: {
    plant: () => [
      replace(JobTable.prototype, {
        write(address, queueId, message) {
          write.call(this, address, queueId, { ...message, spanMs: 0 });
        },
      }),
    ],
  },
  /** The rate holds for each request, not for all workers together. */
  steering_rate_per_request: {
    plant: () => [replace(Rates.prototype, { count: () => undefined })],
  },
  /** A paused queue hands out one job per request. */
  steering_pause_ignored: {
    plant: () => [
      replace(Rates.prototype, {
        allowed(queue) {
          return queue.settings.isPaused && !queue.settings.rate ? 1 : allowed.call(this, queue);
        },
      }),
    ],
  },
  /** The limit of leases counts only those that are applied. */
  steering_leases_undercounted: {
    plant: () => [
      replace(QueueChanges.prototype, {
        leasesLeft: ({ settings, tracked }) =>
          Math.max(0, (settings.leasedMax ?? Infinity) - tracked.leases(0, 1000).length),
      }),
    ],
  },
  /** Jobs are merged by the hash of their keys. */
  steering_merged_by_hash: {
    plant: () => [
      replace(Merging.prototype, {
        choose(queue, topic, first, turn) {
          for (const { offset } of queue.tracked.ofKey(first.partition, first.keyHash, 1000))
            turn.keys.set(`${first.partition} ${offset}`, { text: "", isFiring: false });
          return choose.call(this, queue, topic, first, turn);
        },
      }),
    ],
  },
  /** A cancel mark counts only once it is applied. */
  steering_unapplied_mark_ignored: {
    plant: () => [
      replace(QueueChanges.prototype, {
        isMarked: ({ cancelMarks }, partition, offset) => cancelMarks.has(partition, offset),
      }),
    ],
  },
} satisfies Record<string, Stall>;
