// The Prometheus series of the tables that all tokens share.

import type { Metric } from "prom-client";
import { shownScope } from "../../base/model/scopes.ts";
import { isFull, SCOPES_SHOWN_MAX, usesOf } from "../../base/model/share-usage.ts";
import type { SharedLimit, Shares } from "../../base/model/shares.ts";
import { counters, gauge, gauges } from "./series.ts";

/** Creates the metrics of all tables that have shares. */
export function shareMetrics(shares: Shares): Metric[] {
  const byTable = (read: (limit: SharedLimit) => number) => () =>
    Array.from(shares.limits(), (limit) => ({
      value: read(limit),
      labels: { table: limit.table.name },
    }));
  const byScope = (field: "used" | "refusals") => () =>
    [...shares.limits()].flatMap((limit) =>
      usesOf(limit)
        .toSorted((one, other) => other[field] - one[field])
        .slice(0, SCOPES_SHOWN_MAX)
        .map((use) => ({
          value: use[field],
          labels: { table: limit.table.name, scope: shownScope(use.scope) },
        })),
    );
  return [
    gauges("ayder_share_used", "What a scope has of a shared table.", byScope("used")),
    gauges(
      "ayder_share_limit",
      "The limit of a shared table.",
      byTable(({ table }) => table.max),
    ),
    gauges(
      "ayder_share_allowed",
      "The limit of a shared table, or the lower one that the memory sets now.",
      byTable(({ max }) => max),
    ),
    gauge(
      "ayder_memory_pool_bytes",
      "The memory of the state at which its growth ends.",
      () => shares.pool.fullBytes,
    ),
    gauge(
      "ayder_memory_process_bytes",
      "What the process takes beyond the pool and requests.",
      () => shares.pool.measuredBytes,
    ),
    gauges("ayder_memory_pool_used_bytes", "What an owner has of the memory pool.", () =>
      shares.pool.owners().map(([owner, value]) => ({ value, labels: { owner } })),
    ),
    gauges(
      "ayder_share_reserve",
      "What each scope can have of a full table.",
      byTable(({ reserve }) => reserve),
    ),
    gauges(
      "ayder_share_full",
      "1: a shared table is nearly full, which is not usual for it.",
      byTable((limit) => Number(isFull(limit))),
    ),
    counters(
      "ayder_share_refusals_total",
      "Refusals because a shared table was full.",
      byScope("refusals"),
    ),
  ];
}
