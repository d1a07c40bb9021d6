// Finds the chunks of a few partitions in a large file by the points of its index, so that the search costs what these
// partitions have written, and not what all others have.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { damaged } from "../disk.ts";
import type { SourceWalk } from "../format/archive.ts";
import {
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  FRAME_BYTES,
  headerChecksum,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
} from "../format/segment.ts";
import type { Stretch } from "../jobs.ts";
import type { LiveSegment } from "../live-segment.ts";

/**
 * The stretches that have the records of some partitions, in the order of the file. Undefined if there are more than `countMax`.
 * @param floors Pairs of partition key and first wanted offset.
 */
export function stretchesOf(
  { index }: LiveSegment,
  floors: readonly number[],
  countMax: number,
): Stretch[] | undefined {
  const stretches: Stretch[] = [];
  for (let i = 0; i < floors.length; i += 2) {
    const key = floors[i] ?? 0;
    const { firstOffset = 0, nextOffset = 0 } = index.range(key) ?? {};
    for (let point = index.find(key, Math.max(firstOffset, floors[i + 1] ?? 0)); point; ) {
      if (stretches.length === countMax) return undefined;
      const next = index.findAfter(key, point.baseOffset);
      stretches.push({ key, position: point.position, toOffset: next?.baseOffset ?? nextOffset });
      point = next;
    }
  }
  return stretches.sort((left, right) => left.position - right.position);
}

/**
 * Reads the entries of the stretches without their records. Throws `FileError` if an entry is damaged.
 * @param visit Gets each entry, with its verified commands in `walk`.
 * @param reached Returns the offset after the last chunk of a partition that `visit` has seen.
 */
export function visitStretches(
  walk: SourceWalk,
  {
    stretches,
    validBytes,
  }: { readonly stretches: readonly Stretch[]; readonly validBytes: number },
  visit: (header: EntryHeader, position: number) => void,
  reached: (key: number) => number,
): void {
  const header = newEntryHeader();
  let position = 0;
  const fault = (what: string): Error =>
    damaged(`Cannot read ${walk.name} at ${position}: ${what}`);
  for (const { key, position: from, toOffset } of stretches) {
    // The stretches of different partitions overlap, and no entry is visited twice.
    position = Math.max(position, from);
    while (reached(key) < toOffset) {
      if (position + ENTRY_HEADER_BYTES > validBytes) throw fault("it ends early");
      walk.need(position, ENTRY_HEADER_BYTES);
      if (isFrameAt(walk.view, walk.at)) {
        position += FRAME_BYTES;
        continue;
      }
      if (!readEntryHeader(walk.view, walk.at, header)) throw fault("no valid entry header");
      const seed = headerChecksum(walk.bytes, walk.at);
      walk.need(position + ENTRY_HEADER_BYTES + header.dataBytes, header.commandBytes);
      const commands = walk.bytes.subarray(walk.at, walk.at + header.commandBytes);
      if (crc32(commands, seed) !== header.checksum)
        throw fault("an entry whose checksum does not match");
      visit(header, position);
      position += header.bytes;
    }
  }
}
