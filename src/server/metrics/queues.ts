// The Prometheus series of work queues.

import type { NamedQueueStatus } from "../../engine/broker/mod.ts";
import { counters, gauges, type Sample } from "./series.ts";

/** The counts of one work queue, with its name. */
export type QueueSample = NamedQueueStatus;

/** The metrics of work queues. @param queues Returns the queues of the current scrape. */
export const queueMetrics = (queues: () => readonly QueueSample[]) => [
  gauges("ayder_queue_messages", "Unsettled messages of a work queue, by state.", () =>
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
  gauges("ayder_queue_dead_messages", "Given up messages that no redrive has brought back.", () =>
    perQueue(queues(), ({ dead }) => [{ value: dead, labels: {} }]),
  ),
  counters("ayder_queue_lost_total", "Messages that were deleted before they were settled.", () =>
    perQueue(queues(), ({ lost }) => [{ value: lost, labels: {} }]),
  ),
  counters(
    "ayder_queue_discarded_total",
    "Waiting and dead jobs that this node has discarded.",
    () => perQueue(queues(), ({ discarded }) => [{ value: discarded, labels: {} }]),
  ),
  gauges("ayder_queue_waiting_workers", "Workers that wait for a message.", () =>
    perQueue(queues(), ({ waitingWorkers }) => [{ value: waitingWorkers, labels: {} }]),
  ),
  gauges("ayder_queue_stuck_seconds", "Longest time for which a job has not moved.", () =>
    perQueue(queues(), ({ stalledMs }) => [{ value: Math.floor(stalledMs / 1000), labels: {} }]),
  ),
  gauges("ayder_queue_trouble", "1: a work queue cannot hand out or give up messages.", () =>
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
