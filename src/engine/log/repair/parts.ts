// The files of a repaired log, as the new manifest describes them: damaged segments with their intact entries, and placeholders
// for lost segments.

import { crc32 } from "../../../base/lib/checksum.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import type { ReadableFiles } from "../disk.ts";
import { headerOf, visitWhole } from "../format/damaged-segment.ts";
import { fileName } from "../format/files.ts";
import type { ArchiveFile, SealedSegment } from "../format/manifest.ts";
import { GrowingIndex, partitionKey, type SegmentIndex } from "../format/offset-index.ts";
import {
  type ChainEnd,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  SEGMENT_DATA_START,
} from "../format/segment.ts";
import type { EntryVisitor } from "../format/segment-scan.ts";
import { DeltaBuilder } from "../state/delta.ts";
import type { Gap, RepairNotes } from "./notes.ts";

/** A segment of the repaired log, as the new manifest describes it. */
export interface SegmentPart {
  readonly sealed: SealedSegment;
  readonly salt: number;
  readonly index: SegmentIndex;
  /** The contents of the segment's new file of state changes; absent if the existing file and the segment's index are intact. */
  readonly delta?: DeltaBuilder;
  /** Whether the repair writes a new header for the segment file, and pads the file with zeros if it was truncated. */
  readonly isMade: boolean;
}

/** An archive file of the repaired log, with its offset index. */
export interface ArchivePart {
  readonly archive: ArchiveFile;
  readonly index: SegmentIndex;
  readonly isMade: boolean;
}

/** Reads the intact log entries of a segment, and builds its index and its state changes from them. Undefined if no entry is intact. */
export function readPart(
  files: ReadableFiles,
  notes: RepairNotes,
  segment: {
    readonly sequence: number;
    readonly salt: number;
    /** Length of the segment to read: its valid length from the manifest, or else the size of the file. */
    readonly end: number;
    readonly chain: ChainEnd;
  },
): SegmentPart | undefined {
  const { sequence, salt, end, chain: before } = segment;
  const name = fileName(sequence, "log");
  const index = new GrowingIndex();
  const delta = new DeltaBuilder();
  const terms: [number, number][] = [];
  let previousChecksum = before.checksum;
  let next = before.index + 1;
  notes.mending = delta;
  const visit: EntryVisitor = (bytes, view, at, header, position) => {
    if (terms.length === 0) ({ previousChecksum } = header);
    else notes.lostEntries += header.index - next;
    next = header.index + 1;
    if (terms.at(-1)?.[1] !== header.term) terms.push([header.index, header.term]);
    const commands = at + ENTRY_HEADER_BYTES + header.dataBytes;
    const isWhole = takeCommands(notes, bytes, view, commands, header, index);
    delta.addCommands(bytes, view, commands, commands + header.commandBytes);
    index.addEntry(bytes, view, at, header, position);
    if (isWhole) return;
    notes.problems.push(`${name} at ${position}: records whose checksum does not match`);
    index.addDamage(position, false);
  };
  const whole = visitWhole(
    files,
    { name, salt, end, chain: before },
    visit,
    (position, next, fault) => {
      notes.lostBytes += next - position;
      // A gap at the start of a segment means that the previous file is missing, which is already reported.
      if (position > SEGMENT_DATA_START) notes.problems.push(`${name} at ${position}: ${fault}`);
      index.addDamage(position, true);
    },
  );
  notes.syncedIndex = Math.max(notes.syncedIndex, whole.syncedIndex);
  const firstIndex = terms[0]?.[0];
  if (firstIndex === undefined) return undefined;
  const { chain, position: validBytes } = whole;
  const sealed: SealedSegment = {
    sequence,
    firstIndex,
    lastIndex: chain.index,
    lastTerm: chain.term,
    lastChecksum: chain.checksum,
    lastTimestampMs: chain.timestampMs,
    previousChecksum,
    terms,
    validBytes,
    isDerived: true,
  };
  return { sealed, salt, index, delta, isMade: headerOf(files, name) === undefined };
}

/**
 * Adds a log entry's commands to the repair's findings. Notes lost records: offset gaps before the entry, and damaged batches
 * in it. Returns whether the entry's own records are intact.
 */
function takeCommands(
  notes: RepairNotes,
  bytes: Uint8Array,
  view: DataView,
  start: number,
  header: EntryHeader,
  index: GrowingIndex,
): boolean {
  const cursor = new CommandCursor().reset(bytes, view, start, start + header.commandBytes);
  let data = start - header.dataBytes;
  let isWhole = true;
  while (cursor.next()) {
    notes.take(cursor, header.index);
    if (cursor.kind !== COMMAND.chunk) continue;
    const { topicId, partition, chunkBaseOffset: from, chunkCount } = cursor;
    const key = partitionKey(topicId, partition);
    const next = index.range(key)?.nextOffset ?? from;
    if (from > next) notes.lose({ key, from: next, to: from });
    const records = bytes.subarray(data, data + cursor.chunkDataBytes);
    data += cursor.chunkDataBytes;
    if (crc32(records) === cursor.chunkChecksum) continue;
    notes.lose({ key, from, to: from + chunkCount });
    isWhole = false;
  }
  return isWhole;
}

/** Describes a placeholder file for lost entries. A reader of the lost offsets gets an error with the next readable offset. */
export function lostPart(
  file: { readonly sequence: number; readonly salt: number },
  firstIndex: number,
  chain: ChainEnd,
  gaps: readonly Gap[],
): SegmentPart & { readonly delta: DeltaBuilder } {
  const index = new GrowingIndex();
  for (const { key, from, to } of gaps)
    index.addLost(key, from, to, SEGMENT_DATA_START, chain.timestampMs);
  const delta = new DeltaBuilder();
  const sealed: SealedSegment = {
    sequence: file.sequence,
    firstIndex,
    lastIndex: chain.index,
    lastTerm: chain.term,
    lastChecksum: chain.checksum,
    lastTimestampMs: chain.timestampMs,
    previousChecksum: 0,
    terms: [],
    // Give the placeholder segment one entry header of zeros. That is not a valid log entry, so a read of the lost range fails.
    validBytes: SEGMENT_DATA_START + ENTRY_HEADER_BYTES,
    isDerived: true,
  };
  return { sealed, salt: file.salt, index, delta, isMade: true };
}
