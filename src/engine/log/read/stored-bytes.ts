// Measures the stored size of a partition's records. A segment's sparse index has the size at some offsets; the records between
// those offsets are read.

import { plainBytesBelow } from "../../../base/model/batches/open.ts";
import { partitionKey } from "../format/offset-index.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { SegmentReader } from "./segment-reader.ts";

/**
 * Stored bytes of a partition's records in `[from, to)`, exact to the record. Records below `from` are not read, because they may
 * be gone. Returns undefined if the start offset has risen since, and some of the records in the range are gone too.
 */
export async function bytesBetween(
  { reader, segments }: { readonly reader: SegmentReader; readonly segments: SegmentSet },
  topicId: number,
  partition: number,
  from: number,
  to: number,
): Promise<number | undefined> {
  const key = partitionKey(topicId, partition);
  for (;;) {
    const { generation } = segments;
    let bytes = 0;
    let covered = from;
    let isWhole = true;
    for (const segment of [...segments.of(key)]) {
      const held = segment.index.range(key);
      if (held === undefined || held.nextOffset <= from || held.firstOffset >= to) continue;
      isWhole &&= held.firstOffset <= covered;
      // The range of the open segment grows during a read.
      const { nextOffset, bytes: heldBytes } = held;
      covered = nextOffset;
      // The sparse index has exact byte counts only at the offsets it lists. At both ends of the range, read the remaining
      // records to get their size.
      const first = held.firstOffset < from ? segment.index.findAfter(key, from) : undefined;
      // Look both ends up before reading: a segment that is sealed meanwhile gets an index with other points.
      const found = nextOffset > to ? segment.index.find(key, to) : undefined;
      // An index whose file has just been lost answers with an earlier point.
      const last = found && first && found.baseOffset < first.baseOffset ? first : found;
      const readTo = Math.min(first?.baseOffset ?? nextOffset, to);
      const isFromStart = held.firstOffset >= from;
      let begin = isFromStart ? 0 : (first?.bytesBefore ?? heldBytes);
      if (!isFromStart) {
        const read = await bytesRead(reader, topicId, partition, from, readTo);
        isWhole &&= read !== undefined;
        bytes += read ?? 0;
        if (readTo >= to) continue;
      }
      if (nextOffset <= to) {
        bytes += heldBytes - begin;
        continue;
      }
      if (last === undefined) continue;
      begin = Math.min(begin, last.bytesBefore);
      const read = await bytesRead(reader, topicId, partition, last.baseOffset, to);
      isWhole &&= read !== undefined;
      bytes += last.bytesBefore - begin + (read ?? 0);
    }
    if (!isWhole || covered < to) return undefined;
    // If compaction moved records during the loop, some may have been counted twice: count again.
    if (generation === segments.generation) return bytes;
  }
}

/** Stored bytes of a partition's records at offsets `[from, to)`, found by reading them; undefined if some of them were deleted. */
async function bytesRead(
  reader: SegmentReader,
  topicId: number,
  partition: number,
  from: number,
  to: number,
): Promise<number | undefined> {
  let bytes = 0;
  for (let at = from; at < to; ) {
    const slices = await reader.read({
      topicId,
      partition,
      offset: at,
      endOffset: to,
      maxRecords: Number.MAX_SAFE_INTEGER,
      maxBytes: 1 << 20,
    });
    if (slices.length === 0) return undefined;
    for (const slice of slices) {
      bytes += plainBytesBelow(slice, to) - plainBytesBelow(slice, at);
      at = slice.baseOffset + slice.count;
    }
  }
  return bytes;
}
