// The routes that Prometheus scrapes.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { failed } from "../failures.ts";
import { guarded } from "../guarded.ts";
import { ChunkedReply } from "../reply/chunked-reply.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import type { HttpServices, MetricsKind } from "../services.ts";

const CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/** Streams a scrape, which has a line for each group: so it holds one part at a time, and that counts as an unread reply. */
function scrape(
  services: HttpServices,
  { doc, grant }: Call,
  kinds: MetricsKind[],
): Promise<Outcome> {
  const reply = new ChunkedReply(services, grant.scope, CONTENT_TYPE, false);
  const send = async (): Promise<void> => {
    for (const kind of kinds)
      for await (const part of services.metricsOf(kind))
        if (part !== "" && !(await reply.send(encodeText(part)))) return;
    await reply.end(new Uint8Array());
  };
  send().catch((error: unknown) => reply.fail(failed(services, doc.path, error)));
  return reply.outcome;
}

/** Creates the metrics routes. */
export const metricsRoutes = (services: HttpServices): readonly Route[] => {
  const serve = (
    doc: Pick<RouteDoc, "path" | "id" | "summary">,
    kinds: MetricsKind[],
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
      (call) => scrape(services, call, kinds),
    );
  return [
    serve({ path: "/metrics", id: "metrics", summary: "Show metrics in Prometheus text format" }, [
      "node",
    ]),
    serve(
      {
        path: "/metrics_ha",
        id: "haMetrics",
        summary: "Show metrics of the cluster in Prometheus text format",
      },
      ["cluster"],
      services.config.isHaMetricsOpen,
    ),
    // `/metrics` does not get the cluster's series: a Prometheus that scrapes both paths would count them twice.
    serve(
      {
        path: "/metrics_all",
        id: "allMetrics",
        summary: "Show metrics of the node and of the cluster in Prometheus text format",
      },
      ["node", "cluster"],
    ),
  ];
};
