// The Prometheus series of work queues.

import type { NamedQueueStatus } from "../../engine/broker/mod.ts";
import { counters, gauges, type Sample } from "./series.ts";

/** The counts of one work queue, with its name. */
export type QueueSample = NamedQueueStatus;

const TOTALS: readonly [name: string, help: string, read: (queue: QueueSample) => number][] = [
  ["ayder_queue_discarded_total", "Jobs that this node has discarded.", (one) => one.discarded],
  ["ayder_queue_done_total", "Jobs that this node has settled as done.", (one) => one.done],
  ["ayder_queue_retried_total", "Failed attempts that get another.", (one) => one.retried],
  ["ayder_queue_merged_total", "Jobs that a newer one has replaced.", (one) => one.merged],
  ["ayder_queue_forgotten_total", "Dead jobs that are kept nowhere.", (one) => one.forgotten],
  ["ayder_queue_runs_total", "Attempts that a worker has ended.", (one) => one.runs],
  ["ayder_queue_run_seconds_total", "Time of the ended attempts.", (one) => one.runMs / 1000],
];

/** The metrics of work queues. @param queues Returns the queues of the current scrape. */
export const queueMetrics = (queues: () => readonly QueueSample[]) => [
  gauges("ayder_queue_messages", "Unsettled messages, by state: ready, leased or delayed.", () =>
    perQueue(queues(), ({ ready, leased, delayed }) =>
      Object.entries({ ready, leased, delayed }).map(([state, value]) => ({
        value,
        labels: { state },
      })),
    ),
  ),
  gauges("ayder_queue_uncounted_messages", "Messages that count as ready without being read.", () =>
    perQueue(queues(), ({ uncounted }) => [{ value: uncounted, labels: {} }]),
  ),
  counters("ayder_queue_dead_total", "Messages that a work queue has given up.", () =>
    perQueue(queues(), ({ deadTotal }) => [{ value: deadTotal, labels: {} }]),
  ),
  gauges("ayder_queue_dead_messages", "Dead jobs not yet redriven, discarded or forgotten.", () =>
    perQueue(queues(), ({ dead }) => [{ value: dead, labels: {} }]),
  ),
  counters("ayder_queue_lost_total", "Messages that were deleted before they were settled.", () =>
    perQueue(queues(), ({ lost }) => [{ value: lost, labels: {} }]),
  ),
  gauges("ayder_queue_dead_kept_messages", "Dead jobs that a work queue keeps itself.", () =>
    perQueue(queues(), ({ deadKept }) => [{ value: deadKept, labels: {} }]),
  ),
  gauges("ayder_queue_retained_bytes", "Disk space that jobs keep beyond the retention.", () =>
    perQueue(queues(), ({ retainedBytes }) => [{ value: retainedBytes, labels: {} }]),
  ),
  ...TOTALS.map(([name, help, read]) =>
    counters(name, help, () => perQueue(queues(), (queue) => [{ value: read(queue), labels: {} }])),
  ),
  gauges("ayder_queue_waiting_workers", "Workers that wait for a message.", () =>
    perQueue(queues(), ({ waitingWorkers }) => [{ value: waitingWorkers, labels: {} }]),
  ),
  gauges("ayder_queue_stuck_seconds", "Longest time for which a job has not moved.", () =>
    perQueue(queues(), ({ stalledMs }) => [{ value: Math.floor(stalledMs / 1000), labels: {} }]),
  ),
  gauges("ayder_queue_trouble", "1: a queue cannot hand out or give up jobs, by reason.", () =>
    perQueue(queues(), ({ trouble }) =>
      trouble === undefined ? [] : [{ value: 1, labels: { reason: trouble } }],
    ),
  ),
];

function* perQueue(
  queues: readonly QueueSample[],
  read: (queue: QueueSample) => readonly Sample[],
): Iterable<Sample> {
  for (const queue of queues) {
    const { topic, group } = queue;
    for (const { value, labels } of read(queue))
      yield { value, labels: { topic, group, ...labels } };
  }
}
