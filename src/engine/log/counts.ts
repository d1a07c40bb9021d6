// Counts of a log's segments and of its background work, for metrics.

import type { SegmentSet } from "./segment-set.ts";
import type { Upkeep } from "./upkeep/upkeep.ts";

/** Reads the present counts. */
export function countsOf(segments: SegmentSet, upkeep: Upkeep) {
  const { probe } = upkeep.rewriter;
  return {
    segments: segments.all().length,
    archives: segments.sums.archives + Number(segments.all().at(-1)?.kind === "archive"),
    ...upkeep.reclaimer.probe,
    reclaimableBytes: upkeep.reclaimer.reclaimable.count,
    sorting: upkeep.reclaimer.sorter.probe,
    keys: upkeep.keys.probe,
    reclaimRuns: probe.runs,
    reclaimedFiles: probe.files,
    reclaimedBytes: probe.bytes,
    rewriteFailures: probe.failures,
    compression: upkeep.compressor.probe,
    savedBytes: Math.max(0, segments.sums.saved.count),
    compactedIndex: segments.compacted.index,
    underived: upkeep.underivedCount,
    freeBytes: upkeep.space.usable.count,
    reserveBytes: upkeep.space.reserve.count,
    merges: upkeep.merges,
    rebuiltFiles: upkeep.derived.rebuilt,
    scrubbed: upkeep.scrubber.count,
  };
}
