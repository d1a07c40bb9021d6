// Says which segment files belong to a log, and which of their entries count. Entries that a new leader has replaced stay at the
// end of their file. The manifest tells where they begin; for a file that it does not list, the next segment's first write does.

import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import type { Files, ReadableFiles } from "../disk.ts";
import { firstFrameOf, headerOf, saltOf, visitWhole } from "./damaged-segment.ts";
import { fileName, parseFileName } from "./files.ts";
import { readIndex } from "./index-file.ts";
import { EMPTY_MANIFEST, type SealedSegment } from "./manifest.ts";
import { partitionKey } from "./offset-index.ts";
import { CHAIN_START, ENTRY_HEADER_BYTES, sealedBytes } from "./segment.ts";
import { type EntryVisitor, isZeroFrom } from "./segment-scan.ts";

/** A segment file. */
export interface SegmentFile {
  readonly name: string;
  readonly sequence: number;
  readonly sealed?: SealedSegment;
}

/** The segment files of a directory, each group in log order. Those of an unfinished job are in none. */
export function segmentFiles(
  files: Pick<Files, "list">,
  { segments, incoming, openFrom } = EMPTY_MANIFEST,
): Record<"sealed" | "open" | "replaced", readonly SegmentFile[]> {
  const known = new Set([...segments.map(({ sequence }) => sequence), ...incoming]);
  const names = new Set(files.list().sort());
  const others = [...names].flatMap((name) => {
    const file = parseFileName(name);
    return file?.kind === "log" && !known.has(file.sequence) ? { ...file, name } : [];
  });
  return {
    sealed: segments
      .map((one) => ({ name: fileName(one.sequence, "log"), sequence: one.sequence, sealed: one }))
      .filter(({ name }) => names.has(name)),
    open: others.filter(({ sequence }) => sequence >= openFrom),
    replaced: others.filter(({ sequence }) => sequence < openFrom),
  };
}

/** The last entry of a segment that counts; `Infinity` if all do. */
export function lastIndexOf(
  files: ReadableFiles,
  file: SegmentFile,
  open: readonly SegmentFile[],
): number {
  if (file.sealed !== undefined) return file.sealed.lastIndex;
  const own = firstFrameOf(files, file.name)?.firstIndex ?? 0;
  const clusterId = headerOf(files, file.name)?.clusterId;
  for (const { name } of open.filter(({ sequence }) => sequence > file.sequence)) {
    const isForeign = clusterId && clusterId !== (headerOf(files, name)?.clusterId ?? clusterId);
    // The repaired copy of an earlier segment has a higher number too.
    const next = firstFrameOf(files, name)?.firstIndex ?? 0;
    if (!isForeign && next > own) return indexedUpTo(files, file, next - 1);
  }
  return Infinity;
}

/** A segment that ends before `lastIndex` has lost its successor to reclaiming. Its offset index tells which records count. */
function indexedUpTo(
  files: ReadableFiles,
  { name, sequence }: SegmentFile,
  lastIndex: number,
): number {
  const header = headerOf(files, name);
  if (header === undefined) return lastIndex;
  const index = readIndex(files, sequence, header.clusterId);
  if (index === undefined) return lastIndex;
  const cursor = new CommandCursor();
  let indexed = lastIndex;
  const visit: EntryVisitor = (bytes, view, at, entry) => {
    const start = at + ENTRY_HEADER_BYTES + entry.dataBytes;
    cursor.reset(bytes, view, start, start + entry.commandBytes);
    while (cursor.next()) {
      if (cursor.kind !== COMMAND.chunk) continue;
      const { nextOffset = 0 } = index.range(partitionKey(cursor.topicId, cursor.partition)) ?? {};
      if (cursor.chunkBaseOffset >= nextOffset) indexed = Math.min(indexed, entry.index - 1);
    }
  };
  const whole = { name, salt: header.salt, end: files.size(name) ?? 0, chain: CHAIN_START };
  return visitWhole(files, whole, visit).chain.index < lastIndex ? indexed : lastIndex;
}

/** The position up to which a segment counts, and the bytes that it lacks if it is cut off. */
export function extentOf(
  files: ReadableFiles,
  file: SegmentFile,
  open: readonly SegmentFile[],
): { readonly end: number; readonly missingBytes: number } {
  const { name, sealed } = file;
  const size = files.size(name) ?? 0;
  const wanted = sealed?.validBytes ?? headerOf(files, name)?.fileBytes ?? 0;
  const whole = { end: sealed?.validBytes ?? size, missingBytes: Math.max(0, wanted - size) };
  const [salt, lastIndex] = [saltOf(files, name), lastIndexOf(files, file, open)];
  if (sealed || salt === undefined || (lastIndex === Infinity && size >= wanted)) return whole;
  let end = size;
  const visit: EntryVisitor = (_bytes, _view, _at, { index, bytes }, position) => {
    if (index === lastIndex) end = position + bytes;
  };
  const { chain, position } = visitWhole(files, { name, salt, end, chain: CHAIN_START }, visit);
  const isSealed = size === sealedBytes(position) && isZeroFrom(files, name, position, size);
  return isSealed || chain.index >= lastIndex ? { end, missingBytes: 0 } : whole;
}
