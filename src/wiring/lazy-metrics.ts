// Loads the metrics when they are first needed, so that their library does not delay the start.

import type { Renewal } from "../base/config/mod.ts";
import { limits, memoryPlanOf } from "../base/config/mod.ts";
import type { Every } from "../base/lib/runtime/periodic.ts";
import type { NodeProbe } from "../engine/broker/mod.ts";
import type { HttpServer } from "../server/http/mod.ts";
import type { KafkaListener } from "../server/kafka/mod.ts";
import type { MetricsSources } from "../server/metrics/mod.ts";
import type { Serving } from "../server/serving/mod.ts";
import { BUILD } from "./build.ts";
import type { OpenBucket } from "./open-bucket.ts";

/** Loads the metrics library on the first call. */
export function lazyMetrics(
  { config, hooks, issuer, shares }: Serving,
  probe: () => NodeProbe,
  {
    http,
    kafka,
    bucket,
    every,
    disk,
  }: {
    readonly http: HttpServer;
    readonly kafka: KafkaListener | undefined;
    readonly bucket: OpenBucket | undefined;
    readonly every: Every;
    readonly disk: { readonly mapped: MetricsSources["mapped"] };
  },
  certificates: () => Renewal["certificates"],
) {
  const load = async () => {
    const { createHaMetrics, createMetrics } = await import("../server/metrics/mod.ts");
    const seriesMax = { topicsMax: limits.METRIC_TOPICS_MAX, groupsMax: limits.METRIC_GROUPS_MAX };
    return {
      node: createMetrics(
        {
          version: BUILD.version,
          http,
          bucket,
          kafka: kafka?.stats,
          issuer,
          shares,
          every,
          mapped: disk.mapped,
          node: probe,
          certificates,
          memoryPlan: {
            limitBytes: config.memoryBytes,
            // A reload can add the first hook.
            get shares() {
              return memoryPlanOf({ ...config, hooks: hooks.all }).shares;
            },
          },
        },
        seriesMax,
      ),
      cluster: createHaMetrics(probe),
    };
  };
  let loaded: ReturnType<typeof load> | undefined;
  return (): ReturnType<typeof load> => {
    loaded ??= load();
    return loaded;
  };
}
