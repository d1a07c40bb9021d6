// The routes that Prometheus scrapes.

import { succeed } from "../../../base/lib/result.ts";
import { guarded } from "../guarded.ts";
import type { Route, RouteDoc } from "../route.ts";
import type { HttpServices } from "../services.ts";

const HEADERS = { "content-type": "text/plain; version=0.0.4; charset=utf-8" };

/** Creates the metrics routes. They look up the functions that render the metrics at each scrape, because startup replaces them. */
export const metricsRoutes = (services: HttpServices): readonly Route[] => {
  const serve = (
    doc: Pick<RouteDoc, "path" | "id" | "summary">,
    text: () => Promise<string>,
    // A scrape without a token is refused whole: with a part of the series, it would succeed while its alerts stay silent.
    isOpen = services.config.isMetricsOpen,
  ): Route =>
    guarded(
      services,
      {
        ...doc,
        method: "GET",
        tag: "node",
        memory: "slight",
        access: isOpen ? "open" : "read",
        isForWholeNode: true,
        reply: "text/plain",
      },
      async () => succeed(new Response(await text(), { headers: HEADERS })),
    );
  return [
    serve(
      { path: "/metrics", id: "metrics", summary: "Show metrics in Prometheus text format" },
      () => services.metricsText(),
    ),
    serve(
      {
        path: "/metrics_ha",
        id: "haMetrics",
        summary: "Show metrics of the cluster in Prometheus text format",
      },
      () => services.haMetricsText(),
      services.config.isHaMetricsOpen,
    ),
    // `/metrics` does not get the cluster's series: a Prometheus that scrapes both paths would count them twice.
    serve(
      {
        path: "/metrics_all",
        id: "allMetrics",
        summary: "Show metrics of the node and of the cluster in Prometheus text format",
      },
      async () => (await services.metricsText()) + (await services.haMetricsText()),
    ),
  ];
};
