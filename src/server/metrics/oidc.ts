// The Prometheus series of OpenID Connect.

import type { Metric } from "prom-client";
import { counter, counters, gauge } from "./series.ts";

/** What the metrics read of the issuer. */
export interface OidcSource {
  readonly tokens: { readonly keys: ReadonlySet<string> };
  readonly counts: Readonly<
    Record<"valid" | "invalid" | "expired" | "postponed" | "failedLoads", number>
  >;
}

/** The metrics of OpenID Connect. They stay 0 while it is off. */
export const oidcMetrics = (issuer: OidcSource | undefined): Metric[] => [
  gauge("ayder_oidc_keys", "Public keys of the issuer.", () => issuer?.tokens.keys.size ?? 0),
  counter(
    "ayder_oidc_failed_loads_total",
    "Loads of the issuer's keys that failed.",
    () => issuer?.counts.failedLoads ?? 0,
  ),
  counters("ayder_oidc_verified_total", "Tokens that the node has verified, by outcome.", () =>
    (["valid", "invalid", "expired", "postponed"] as const).map((outcome) => ({
      value: issuer?.counts[outcome] ?? 0,
      labels: { outcome },
    })),
  ),
];
