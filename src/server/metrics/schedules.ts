// The Prometheus series of schedules and timers.

import type { Metric } from "prom-client";
import type { NodeProbe } from "../../engine/broker/mod.ts";
import { counter, gauge } from "./series.ts";

/** The metrics of schedules. Only the leader fires. */
export const scheduleMetrics = (counts: NodeProbe["schedules"]): Metric[] => [
  gauge(
    "ayder_schedules",
    "Schedules and timers, with fired timers that are remembered.",
    () => counts().size,
  ),
  counter(
    "ayder_schedule_firings_total",
    "Records that this node has written at due times.",
    () => counts().fired,
  ),
  counter(
    "ayder_schedule_skips_total",
    "Firings that passed over missed due times.",
    () => counts().skips,
  ),
  counter("ayder_schedule_refusals_total", "Refused attempts to fire.", () => counts().refusals),
];
