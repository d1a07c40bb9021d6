// Turns the counters of other modules into Prometheus text. This module counts nothing itself and keeps no history. The
// cost of a scrape depends only on the series that it shows, and the number of series is limited. `main` calls this
// module.

export { type ClusterNumbers, createHaMetrics } from "./cluster.ts";
export { createMetrics, type MetricsSources } from "./registry.ts";
