// Estimates the disk space of the records that retention would delete if a job did not stop it. It reads no record, only the
// sparse indexes of the log's files, so each end of the range is rounded down to an index point.

import { diskBytesOf, partitionKey } from "../../log/mod.ts";
import type { Replica } from "../../replica/mod.ts";
import { type Budget, storedBytesOf, type Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";

/** Bytes on this node's disk of a partition's records from `offset` on that are beyond its retention. Each file costs 1 of `budget`. */
export function retainedBytesOf(
  { state, log, time, compaction }: Replica,
  topic: Topic,
  { partition, offset }: PartitionOffset,
  budget: Budget,
): number {
  const { ttlMs, maxBytes } = state.ruleOf(topic, partition);
  const key = partitionKey(topic.id, partition);
  // Packed records count for the size limit, but are in the bucket.
  const localOffset = Math.max(topic.startOffset[partition] ?? 0, topic.packedEnd[partition] ?? 0);
  const packedBytes = (topic.packedBytes[partition] ?? 0) - (topic.bytesBelow[partition] ?? 0);
  const localBytes = Math.max(0, storedBytesOf(topic, partition) - Math.max(0, packedBytes));
  const from = Math.max(offset, localOffset);
  const expiredMs = ttlMs > 0 ? time.now() - ttlMs : -1;
  const isSized = maxBytes > 0 && compaction.isSizeKnown(topic, partition);
  let excessBytes = isSized ? localBytes - maxBytes : -Infinity;
  let bytes = 0;
  for (const file of log.segments.of(key)) {
    const { index } = file;
    const range = index.range(key);
    budget.left -= 1;
    if (range === undefined || range.nextOffset <= localOffset) continue;
    if (range.firstOffset < localOffset)
      excessBytes += index.find(key, localOffset)?.bytesBefore ?? 0;
    const isWhole = range.lastTimestampMs <= expiredMs || range.bytes <= excessBytes;
    const end = isWhole
      ? range.stored.count
      : Math.max(
          index.findTime(key, expiredMs)?.storedBefore.count ?? 0,
          index.findBytes(key, excessBytes)?.storedBefore.count ?? 0,
        );
    if (from < range.nextOffset) {
      const start = index.find(key, from)?.storedBefore.count ?? 0;
      const ratio = file.isCompressed ? diskBytesOf(file).count / file.position : 1;
      bytes += Math.max(0, end - start) * ratio;
    }
    if (!isWhole) break;
    excessBytes -= range.bytes;
  }
  return Math.min(Math.ceil(bytes), localBytes);
}
