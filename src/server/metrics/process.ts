// Metrics of the process itself: processor time, memory, garbage collections, and the delay of the event loop. They replace
// prom-client's own set, which has names that promtool refuses, and values that Bun does not offer.

import { createHistogram } from "node:perf_hooks";
import type { Metric } from "prom-client";
import type { Every } from "../../base/lib/runtime/periodic.ts";
import { counter, gauge, gauges } from "./series.ts";

/** Milliseconds between two samples of the event loop's delay. */
const LOOP_CHECK_MS = 50;

/** Counts garbage collections. Each collection frees an unreferenced dummy object, which triggers a `FinalizationRegistry` callback. */
function countCollections(): () => number {
  let collections = 0;
  const registry = new FinalizationRegistry(() => {
    collections += 1;
    registry.register({}, undefined);
  });
  registry.register({}, undefined);
  return () => collections;
}

/** Creates the Prometheus metrics of this process: processor time, memory, garbage collections and event-loop delay. */
export function processMetrics(every: Every): readonly Metric[] {
  const startedSeconds = (Date.now() - process.uptime() * 1000) / 1000;
  const collections = countCollections();
  const loop = createHistogram();
  // The histogram takes whole nanoseconds from 1 on. The runtime's `monitorEventLoopDelay` would need a timer of its own.
  every(LOOP_CHECK_MS, (lateMs) => loop.record(Math.max(1, Math.round(lateMs * 1e6))));
  return [
    counter("process_cpu_seconds_total", "Processor time used, in seconds.", () => {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1e6;
    }),
    gauge(
      "process_start_time_seconds",
      "When the process started, in seconds since the epoch.",
      () => startedSeconds,
    ),
    gauge("process_resident_memory_bytes", "Memory the process occupies.", () =>
      process.memoryUsage.rss(),
    ),
    // The heap gauges are cheap to read. Bun's `heapStats` has more detail, but blocks the process while it walks the heap.
    gauge(
      "ayder_heap_used_bytes",
      "Memory that objects used after the last garbage collection, including their memory outside the heap.",
      () => process.memoryUsage().heapUsed,
    ),
    gauge(
      "ayder_heap_capacity_bytes",
      "Memory reserved for the heap itself.",
      () => process.memoryUsage().heapTotal,
    ),
    gauge(
      "ayder_heap_external_bytes",
      "Memory that objects hold outside the heap, such as buffers.",
      () => process.memoryUsage().external,
    ),
    counter("ayder_gc_observed_total", "Observed garbage collections.", collections),
    gauges(
      "ayder_event_loop_delay_seconds",
      "Delay of the event loop since the last scrape.",
      () => {
        const samples = [
          { labels: { stat: "p50" }, value: loop.percentile(50) / 1e9 },
          { labels: { stat: "p99" }, value: loop.percentile(99) / 1e9 },
          { labels: { stat: "max" }, value: loop.max / 1e9 },
        ].map(({ labels, value }) => ({ labels, value: Number.isFinite(value) ? value : 0 }));
        loop.reset();
        return samples;
      },
    ),
  ];
}
