// Planted bugs by which a leader forgets that something has become due.

import { Rates } from "../../../src/engine/broker/queues/rates.ts";
import { Wakeups } from "../../../src/engine/broker/queues/wakeups.ts";
import { ScheduleTable } from "../../../src/engine/topics/schedules.ts";
import { replace, type Stall } from "./replace.ts";

const { takeDue } = ScheduleTable.prototype;

/** The bugs by name. */
export const WAKE_BUGS = {
  /** New records do not wake a queue. */
  wake_by_record_forgotten: {
    plant: () => [replace(Wakeups.prototype, { topicChanged: () => undefined })],
  },
  /** Neither does the end of a lease or of a delay. */
  wake_by_time_forgotten: {
    plant: () => [replace(Wakeups.prototype, { wakeAt: () => undefined })],
  },
  /** A queue that has reached its rate sleeps until something else happens. */
  wake_by_rate_forgotten: {
    plant: () => [replace(Rates.prototype, { waitMs: () => Infinity })],
  },
  /** Timers fire ten seconds late. */
  wake_of_timer_late: {
    plant: () => [
      replace(ScheduleTable.prototype, {
        takeDue(topicId, nowMs, againMs) {
          return takeDue.call(this, topicId, nowMs - 10_000, againMs);
        },
      }),
    ],
  },
} satisfies Record<string, Stall>;
