// Finds gaps: offsets that a partition must have on the disk, and that no file of the log covers. A hole is no gap, because a
// chunk records it. Only the directories of the indexes are needed, which are in memory.

import { hasEntries, type LiveSegment } from "./live-segment.ts";
import type { SegmentSet } from "./segment-set.ts";

/** The offsets `[offset, endOffset)` of the partition with this key. */
export interface Gap {
  readonly key: number;
  readonly offset: number;
  readonly endOffset: number;
}

/** The gaps of a partition between two offsets, in order. */
export function gapsOf(segments: SegmentSet, key: number, from: number, to: number): Gap[] {
  const gaps: Gap[] = [];
  let offset = from;
  for (const { index } of segments.of(key)) {
    if (offset >= to) break;
    const { firstOffset = 0, nextOffset = 0 } = index.range(key) ?? {};
    if (firstOffset > offset) gaps.push({ key, offset, endOffset: Math.min(firstOffset, to) });
    offset = Math.max(offset, nextOffset);
  }
  if (offset < to) gaps.push({ key, offset, endOffset: to });
  return gaps;
}

/** The ranges `[from, to)` between these gaps. */
export function stretchesOf(
  segments: SegmentSet,
  key: number,
  from: number,
  to: number,
): [number, number][] {
  const gaps = gapsOf(segments, key, from, to);
  const starts = [from, ...gaps.map(({ endOffset }) => endOffset)];
  return starts.flatMap((start, i): [number, number][] => {
    const end = gaps[i]?.offset ?? to;
    return start < end ? [[start, end]] : [];
  });
}

/** Whether the live records of adjacent files continue each other. Otherwise they cannot share an archive. */
export function isUnbroken(
  files: readonly LiveSegment[],
  floorOf: (key: number) => number,
): boolean {
  const ends = new Map<number, number>();
  for (const file of files.length > 1 ? files : [])
    for (const { key, firstOffset, nextOffset } of file.index.ranges()) {
      if ((ends.get(key) ?? firstOffset) !== firstOffset) return false;
      if (floorOf(key) < nextOffset) ends.set(key, nextOffset);
    }
  return true;
}

/**
 * Chooses the file that takes some of these ranges, each a gap or a part of one. A partition's offsets rise from file to file,
 * and have no gap within one. So the file lies between those before and after a range, and is one of them only if its
 * records touch the range. The gaps that one lost file has left all fit the same one.
 */
export function hostOf<T extends Gap>(
  segments: SegmentSet,
  gaps: readonly T[],
  floorOf: (key: number) => number,
): { readonly host: LiveSegment; readonly gaps: readonly T[] } | undefined {
  const all = segments.all();
  const places = new Map(all.map((file, place) => [file as LiveSegment | undefined, place]));
  // The segment that has only the log's first entry is never rewritten.
  const first = all.findIndex((file) => file.chain.index > 1 && hasEntries(file));
  const bounds = gaps.flatMap((gap) => {
    const { key, offset, endOffset } = gap;
    const before = segments.holding(key, offset);
    const after = segments
      .of(key)
      .find(({ index }) => (index.range(key)?.firstOffset ?? 0) > offset);
    const beforeEnd = before?.index.range(key)?.nextOffset ?? 0;
    const isApart = beforeEnd < offset && beforeEnd > floorOf(key);
    const low = Math.max(first, (places.get(before) ?? 0) + Number(isApart));
    const touches = after === undefined || after.index.range(key)?.firstOffset === endOffset;
    const high = (places.get(after) ?? all.length - 1) - Number(!touches);
    return low <= high ? [{ gap, low, high }] : [];
  });
  const place = bounds.reduce((last, { low }) => Math.max(last, low), -1);
  const host = all[place];
  return host && { host, gaps: bounds.filter(({ high }) => place <= high).map(({ gap }) => gap) };
}
