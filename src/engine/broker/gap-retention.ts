// Lets retention pass gaps, at which its walk over the log stops. Nobody knows the times and sizes of a gap's records, so those
// after it decide: a gap goes only if its records would go too. So it does not matter whether a peer still has them.

import { bytesBetween, type FloorSearch, stretchesOf } from "../log/mod.ts";
import type { Replica, Term } from "../replica/mod.ts";
import { removedBytesOf, type Topic } from "../topics/mod.ts";

/** Moves a search behind the last gap that its limits delete as a whole. Rejects with `Deposed`. */
export async function passGaps(
  term: Term,
  { log, compaction }: Replica,
  topic: Topic,
  partition: number,
  search: FloorSearch,
  onFailure: (error: Error) => undefined,
): Promise<void> {
  const { segments } = log;
  const { stamp } = compaction;
  const { key, olderThanMs, dropToBytes } = search;
  const writtenOffset = topic.writtenOffset[partition] ?? 0;
  let bytesBelow = (topic.bytesTotal[partition] ?? 0) - removedBytesOf(topic, partition);
  const afterGaps = stretchesOf(segments, key, search.offset, writtenOffset).filter(
    ([from]) => from > search.offset,
  );
  const isOld = (offset: number): boolean => {
    const timeMs = segments.holding(key, offset)?.index.range(key)?.firstTimestampMs ?? 0;
    return timeMs > 0 && timeMs <= olderThanMs;
  };
  if (dropToBytes === 0 && !afterGaps.some(([from]) => isOld(from))) return;
  // It counts what stays, so the bytes of a later gap count as deleted from here on.
  for (const [from, to] of afterGaps.toReversed()) {
    // If a read fails, the search stops at the gap.
    const counted = bytesBetween(log, topic.id, partition, from, to).catch(onFailure);
    const bytes = await term.after(counted);
    if (bytes === undefined || compaction.stamp !== stamp) return;
    bytesBelow -= bytes;
    const isOver = dropToBytes > 0 && bytesBelow <= dropToBytes;
    if (from > search.endOffset || !(isOver || isOld(from))) continue;
    search.offset = from;
    search.bytesBelow = Math.max(search.bytesBelow, bytesBelow);
    return;
  }
}
