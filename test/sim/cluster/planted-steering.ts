// Planted bugs in the time limits, rates and pauses of work queues.

import { Rates } from "../../../src/engine/broker/queues/rates.ts";
import { MessageTable } from "../../../src/engine/topics/message-table.ts";
import { replace, type Stall } from "./replace.ts";

const { allowed } = Rates.prototype;
const { write } = MessageTable.prototype;

/** The bugs by name. */
export const STEERING_BUGS = {
  /** The start of an attempt is not stored, so each extension begins the time limit again. */
  steering_start_forgotten: {
    plant: () => [
      replace(MessageTable.prototype, {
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
} satisfies Record<string, Stall>;
