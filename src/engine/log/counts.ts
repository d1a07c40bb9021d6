// Counts of a log's segments and of its background work, for metrics.

import type { Maintenance } from "./maintenance/maintenance.ts";
import type { SegmentSet } from "./segment-set.ts";

/** Reads the present counts. */
export function countsOf(segments: SegmentSet, maintenance: Maintenance) {
  const { probe } = maintenance.rewriter;
  return {
    segments: segments.all().length,
    archives: segments.sums.archives + Number(segments.all().at(-1)?.kind === "archive"),
    ...maintenance.reclaimer.probe,
    reclaimableBytes: maintenance.reclaimer.reclaimable.count,
    sorting: maintenance.reclaimer.sorter.probe,
    keys: maintenance.keys.probe,
    isErasing: maintenance.erasure.isRunning,
    reclaimRuns: probe.runs,
    reclaimedFiles: probe.files,
    reclaimedBytes: probe.bytes,
    rewriteFailures: probe.failures,
    compression: maintenance.compressor.probe,
    savedBytes: Math.max(0, segments.sums.saved.count),
    compactedIndex: segments.compacted.index,
    underived: maintenance.underivedCount,
    freeBytes: maintenance.space.usable.count,
    reserveBytes: maintenance.space.reserve.count,
    merges: maintenance.merges,
    rebuiltFiles: maintenance.derived.rebuilt,
    scrubbed: maintenance.scrubber.count,
  };
}
