// Finds the offsets that no file of a damaged log contains, and adds placeholder files for them. So a reader learns where to
// continue, and no offset is assigned twice.

import { viewOf } from "../../../base/lib/bytes.ts";
import type { ControlCommand } from "../../../base/model/command-codec.ts";
import { RECORD_BYTES_MIN } from "../../../base/model/record.ts";
import { endOf } from "../format/manifest.ts";
import type { SegmentIndex } from "../format/offset-index.ts";
import { type ChainEnd, ENTRY_HEADER_BYTES } from "../format/segment.ts";
import type { Gap, RepairNotes } from "./notes.ts";
import type { ArchivePart, SegmentPart } from "./parts.ts";

/** Upper bound for the offsets that an in-memory topic can have reserved per lost log byte: a command of over 66 bytes reserves 65,536. */
const ROCKET_OFFSETS_PER_BYTE = 1000;

/** Creates a placeholder segment for lost log entries up to `chain`, and for lost offsets. */
export type MakeLost = (firstIndex: number, chain: ChainEnd, gaps: readonly Gap[]) => SegmentPart;

/**
 * Adds placeholder segments for all lost offsets that were not deleted anyway. If a partition's end may be lost, its end
 * offset advances by more than can have been lost.
 * @returns The segments in log order, including the placeholders for lost entries.
 */
export function coverLost(
  notes: RepairNotes,
  parts: readonly SegmentPart[],
  archiveParts: readonly ArchivePart[],
  compacted: ChainEnd,
  makeLost: MakeLost,
): SegmentPart[] {
  const reached = new Map<number, number>();
  const { floors, ends } = notes.outline;
  const startOf = (key: number): number => Math.max(reached.get(key) ?? 0, floors.get(key) ?? 0);
  const gapsBefore = (index: SegmentIndex): Gap[] => {
    const gaps: Gap[] = [];
    for (const { key, firstOffset: to, nextOffset } of index.ranges()) {
      if (notes.outline.topicAt(key) === undefined) continue;
      const from = startOf(key);
      if (to > from) gaps.push({ key, from, to });
      reached.set(key, Math.max(from, nextOffset));
    }
    for (const gap of gaps) notes.lose(gap);
    return gaps;
  };
  const covered: SegmentPart[] = [];
  let end = compacted;
  const archives = [...archiveParts];
  const coverBefore = (index: SegmentIndex, firstIndex: number, checksum: number): void => {
    const gaps = gapsBefore(index);
    const before = { ...end, index: firstIndex - 1, checksum };
    if (gaps.length > 0) covered.push(makeLost(firstIndex, before, gaps));
  };
  const coverArchives = (firstIndex: number): void => {
    while ((archives[0]?.archive.firstIndex ?? Number.POSITIVE_INFINITY) < firstIndex) {
      const next = archives.shift();
      if (next !== undefined) coverBefore(next.index, next.archive.firstIndex, 0);
    }
  };
  for (const part of parts) {
    const { firstIndex, previousChecksum } = part.sealed;
    coverArchives(firstIndex);
    coverBefore(part.index, firstIndex, previousChecksum);
    covered.push(part);
    if (part.sealed.lastIndex > end.index) end = endOf(part.sealed);
  }
  coverArchives(Number.POSITIVE_INFINITY);

  const gaps: Gap[] = [];
  const reserved: ControlCommand[] = [];
  for (const { topicId, topic, partition, key } of notes.outline.partitions()) {
    const from = startOf(key);
    const known = Math.max(ends.get(key) ?? 0, from);
    const lostBytes = notes.unknownBytesOf(key);
    if (topic.isRocket) {
      const reservedEnd = known + lostBytes * ROCKET_OFFSETS_PER_BYTE;
      reserved.push({ kind: "rocketReserved", topicId, partition, reservedEnd });
      continue;
    }
    notes.lose({ key, from, to: known });
    const to = known + Math.ceil(lostBytes / RECORD_BYTES_MIN);
    if (to > from) gaps.push({ key, from, to });
  }
  notes.lostEntries += Math.max(0, notes.syncedIndex - end.index);
  const settled = notes.hasLoss ? notes.settlement(end.timestampMs) : new Uint8Array(0);
  const addedEntries = Math.ceil(notes.lostBytes / ENTRY_HEADER_BYTES) || Math.sign(settled.length);
  const lastIndex = Math.max(end.index, notes.syncedIndex) + addedEntries;
  if (gaps.length === 0 && lastIndex === end.index) return covered;
  const chain = { ...end, index: lastIndex };
  covered.push(makeLost(end.index + 1, chain, gaps));
  for (const command of reserved) notes.mend(command);
  notes.mending?.addCommands(settled, viewOf(settled), 0, settled.length);
  return covered;
}
