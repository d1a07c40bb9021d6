// The metrics of writes that keep being refused, of events that were left out, and of readers that retention has passed.

import type { Metric } from "prom-client";
import type { HttpServer } from "../http/mod.ts";
import { counter, gauge, gauges } from "./series.ts";

/** The metrics of what senders and readers may have lost. */
export const refusalMetrics = (http: Pick<HttpServer, "probe">): Metric[] => [
  counter(
    "ayder_skipped_events_total",
    "Events that ingest has left out, because they cannot be stored.",
    () => http.probe.refusals.skippedEvents,
  ),
  gauges("ayder_writes_refused", "1 for each topic that has the problem writes_refused.", () =>
    http.probe.refusals.review().map(({ topic }) => ({ value: 1, labels: { topic } })),
  ),
  gauge(
    "ayder_readers_lost_records",
    "Readers that have the problem reader_lost_records.",
    () => http.probe.lostReaders.review().length,
  ),
];
