// The Prometheus series of the bucket.

import type { Metric } from "prom-client";
import type { BucketStatus } from "../../engine/bucket/mod.ts";
import { counters, gauges, histograms, type Sample } from "./series.ts";

/** What the metrics read of a node's bucket. */
export interface BucketSources {
  readonly status: BucketStatus;
  readonly counts: {
    readonly requests: ReadonlyMap<string, number>;
    readonly bytes: Readonly<Record<string, number>>;
  };
}

/** The metrics of the bucket. They have no samples on a node without one. */
export function bucketMetrics(bucket: BucketSources | undefined): Metric[] {
  const one = (read: (status: BucketStatus) => number | undefined) => (): Sample[] => {
    const value = bucket && read(bucket.status);
    return value === undefined ? [] : [{ value, labels: {} }];
  };
  return [
    gauges(
      "ayder_bucket_backup_lag_seconds",
      "Age of the oldest committed entry that a restore from the bucket would lack.",
      one(({ backupLagMs }) => backupLagMs / 1000),
    ),
    gauges(
      "ayder_bucket_backup_broken",
      "1: the backup cannot go on until a checkpoint is complete.",
      one(({ flaw }) => Number(flaw !== undefined)),
    ),
    counters(
      "ayder_bucket_backup_gaps_total",
      "Times that entries or objects of the backup were found to be lost.",
      one(({ backupGaps }) => backupGaps),
    ),
    gauges(
      "ayder_bucket_checkpoint_late_seconds",
      "Time for which a checkpoint has been due.",
      one(({ checkpointLateMs }) => checkpointLateMs / 1000),
    ),
    gauges(
      "ayder_bucket_failing",
      "1 for each work that keeps failing, with the service's code.",
      () =>
        Array.from(bucket?.status.failures ?? [], ([work, { code }]) => ({
          value: 1,
          labels: { work, code },
        })),
    ),
    gauges("ayder_bucket_archived_packs", "Packs that cannot be read at once.", () =>
      Array.from(bucket?.status.archivedPacks ?? [], ([name, value]) => ({
        value,
        labels: { storage_class: name },
      })),
    ),
    gauges(
      "ayder_bucket_restorable_from_seconds",
      "Earliest Unix time to which a restore can go.",
      one(({ restorableFromMs }) => restorableFromMs / 1000 || undefined),
    ),
    gauges(
      "ayder_bucket_backlog_bytes",
      "Live local bytes above RF_LOCAL_BYTES.",
      one(({ backlogBytes }) => backlogBytes),
    ),
    gauges(
      "ayder_bucket_missing_packs",
      "Packs that the last listing lacked.",
      one(({ missingPacks }) => missingPacks),
    ),
    gauges(
      "ayder_bucket_reachable",
      "1: the bucket answered this node's last look.",
      one(({ isReachable }) => (isReachable === undefined ? undefined : Number(isReachable))),
    ),
    gauges(
      "ayder_bucket_fenced",
      "1: the node has stopped its uploads and deletions.",
      one(({ fence }) => Number(fence !== undefined && fence !== "unchecked")),
    ),
    gauges(
      "ayder_bucket_owner_unclear",
      "1: the leader leaves out deletions until an operator names the owner of a folder.",
      one(({ isContested, unclearFolders }) => Number(isContested || unclearFolders.length > 0)),
    ),
    counters(
      "ayder_bucket_requests_total",
      "Requests to the bucket, by operation and outcome.",
      () =>
        Array.from(bucket?.counts.requests ?? [], ([name, value]) => {
          const [operation = "", outcome = ""] = name.split(" ");
          return { value, labels: { operation, outcome } };
        }),
    ),
    counters("ayder_bucket_bytes_total", "Bytes sent to and from the bucket, by direction.", () =>
      Object.entries(bucket?.counts.bytes ?? {}).map(([direction, value]) => ({
        value,
        labels: { direction },
      })),
    ),
    counters(
      "ayder_bucket_cache_hits_total",
      "Reads of packed records that needed no request.",
      one(({ cacheHits }) => cacheHits),
    ),
    histograms(
      "ayder_bucket_read_seconds",
      "Time for which reads waited for the bucket.",
      1e-3,
      () => (bucket === undefined ? [] : [{ histogram: bucket.status.readMs, labels: {} }]),
    ),
  ];
}
