// The Prometheus series of webhooks. Only configured hooks have series.

import type { Metric } from "prom-client";
import type { HttpServer } from "../http/mod.ts";
import { counters } from "./series.ts";

/** The metrics of the hooks that the node receives. */
export const hookMetrics = (http: Pick<HttpServer, "probe">): Metric[] => [
  counters("ayder_hook_stored_total", "Requests of a hook that were stored.", () =>
    Array.from(http.probe.hooks, ([hook, { stored }]) => ({ value: stored, labels: { hook } })),
  ),
  counters("ayder_hook_repeats_total", "Requests of a hook whose event was stored before.", () =>
    Array.from(http.probe.hooks, ([hook, { repeats }]) => ({ value: repeats, labels: { hook } })),
  ),
  counters("ayder_hook_differing_repeats_total", "Repeats whose body is not the stored one.", () =>
    Array.from(http.probe.hooks, ([hook, { differing }]) => ({
      value: differing,
      labels: { hook },
    })),
  ),
  counters("ayder_hook_refused_total", "Requests of a hook that were refused, by reason.", () =>
    [...http.probe.hooks].flatMap(([hook, { refused }]) =>
      Object.entries(refused).map(([reason, value]) => ({ value, labels: { hook, reason } })),
    ),
  ),
];
