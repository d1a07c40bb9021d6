// Planted bugs by which retention takes what it must leave, or tells the wrong readers.

import { Queues } from "../../../src/engine/broker/queues/queues.ts";
import { TopicsState } from "../../../src/engine/topics/mod.ts";
import { replace, type Stall } from "./replace.ts";

const { deletionMarksOf } = TopicsState.prototype;

/** The bugs by name. */
export const LOSS_BUGS = {
  /** Retention does not ask the queues. */
  retention_ignores_jobs: {
    plant: () => [replace(Queues.prototype, { keptOffset: () => Infinity })],
  },
  /** Every deleted offset counts as a lost record, also an aborted one. */
  holes_count_as_lost: {
    plant: () => [
      replace(TopicsState.prototype, {
        deletionMarksOf(topicId, partition) {
          const marks = deletionMarksOf.call(this, topicId, partition);
          const expiredTo = this.byId(topicId)?.startOffset[partition] ?? 0;
          return marks?.expiredTo ? { ...marks, expiredTo } : marks;
        },
      }),
    ],
  },
} satisfies Record<string, Stall>;
