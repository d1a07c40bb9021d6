// Planted bugs by which jobs starve, a backlog becomes tracked jobs, or a cancelled job runs.

import { HandOut } from "../../../src/engine/broker/queues/hand-out.ts";
import { RoundRobin } from "../../../src/engine/broker/queues/round-robin.ts";
import { UnreadScan } from "../../../src/engine/broker/queues/unread-scan.ts";
import { CancelMarks } from "../../../src/engine/topics/cancel-marks.ts";
import { TrackedJobs } from "../../../src/engine/topics/tracked-jobs.ts";
import { replace } from "../cluster/replace.ts";
import type { Findable } from "../search.ts";

const { lease: handOut } = HandOut.prototype;
const { lease: scan } = UnreadScan.prototype;
const { obsolete } = CancelMarks.prototype;
const { freshCount } = TrackedJobs.prototype;

/** `plant` returns the function that removes the bug. */
export const FAIRNESS_PLANTED: Record<string, Findable & { readonly plant: () => () => void }> = {
  /** As in 0.6.0, every tracked job goes before any unread record. */
  tracked_before_unread: {
    violation: /The unread job .* is passed over/,
    hint: 3,
    plant: () =>
      replace(HandOut.prototype, {
        lease(queue, ...rest) {
          using stack = new DisposableStack();
          stack.defer(
            replace(UnreadScan.prototype, {
              lease(...all) {
                if (queue.tracked.nextReadyMs > 0) scan.apply(this, all);
              },
            }),
          );
          return handOut.call(this, queue, ...rest);
        },
      }),
  },
  /** As in 0.6.0, tracked jobs without a time go behind all due ones. */
  timed_before_untimed: {
    violation: /The tracked job .* is passed over/,
    hint: 3,
    features: { keys: true },
    plant: () =>
      replace(TrackedJobs.prototype, {
        freshCount(partition) {
          return this.due(1).length > 0 ? 0 : freshCount.call(this, partition);
        },
      }),
  },
  /** A due job waits for the whole backlog. */
  fresh_before_due: {
    violation: /The due job .* is passed over/,
    hint: 3,
    plant: () =>
      replace(RoundRobin.prototype, {
        count() {
          this.endLine("due");
        },
      }),
  },
  /** A partition keeps its turn for as long as it has jobs. */
  partition_keeps_turn: {
    violation: /The (unread|tracked) job .* is passed over/,
    hint: 2,
    features: { partitions: true },
    plant: () => replace(RoundRobin.prototype, { endPartition: () => undefined }),
  },
  /** A partition's turn tracks the jobs that it does not lease. */
  turn_tracks_backlog: {
    violation: /is tracked before its turn/,
    hint: 1,
    plant: () =>
      replace(HandOut.prototype, {
        lease(queue, topic, ...rest) {
          const handed = handOut.call(this, queue, topic, ...rest);
          void this.trackAhead(queue, topic, 0, topic.nextOffset[0] ?? 0);
          return handed;
        },
      }),
  },
  /** A cancel mark is removed although the backlog of its key will read the record again. */
  mark_removed_early: {
    violation: /comes back at \d+ without a dead letter/,
    hint: 9,
    features: { keys: true, cancels: true },
    plant: () =>
      replace(CancelMarks.prototype, {
        obsolete(_headOf, max) {
          return obsolete.call(this, () => undefined, max);
        },
      }),
  },
};
