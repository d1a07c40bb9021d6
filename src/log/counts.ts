// Counts of a log's segments and of its background work, for metrics.

import type { SegmentSet } from "./segment-set.ts";
import type { Upkeep } from "./upkeep/upkeep.ts";

/** Reads the present counts. */
export function countsOf(segments: SegmentSet, upkeep: Upkeep) {
  const { probe } = upkeep.reclaimer;
  return {
    segments: segments.all().length,
    archives: segments.sums.archives + Number(segments.all().at(-1)?.kind === "archive"),
    liveBytes: probe.liveBytes,
    deadBytes: probe.deadBytes,
    keys: upkeep.keys.probe,
    reclaimRuns: probe.runs,
    reclaimedFiles: probe.files,
    reclaimedBytes: probe.bytes,
    compression: upkeep.compressor.probe,
    savedBytes: segments.sums.bytes - segments.sums.diskBytes,
    compactedIndex: segments.compacted.index,
    underived: upkeep.underivedCount,
    freeBytes: upkeep.space.freeBytes,
    reserveBytes: upkeep.reserveBytes,
    merges: upkeep.merges,
    scrubbed: upkeep.scrubber.count,
  };
}
