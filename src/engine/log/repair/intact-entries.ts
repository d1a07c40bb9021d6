// Finds the entries of a file that may be damaged anywhere, by their checksums alone.

import { isZero } from "../../../base/lib/codecs/bytes.ts";
import type { ReadableFiles } from "../disk.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  SEGMENT_DATA_START,
  verifyEntry,
} from "../format/segment.ts";
import { PIECE_BYTES, Window } from "../format/segment-scan.ts";
import { SECTOR_BYTES } from "../read/walk.ts";
import type { FoundEntry } from "./indexed-entries.ts";

/** Log entries start at file positions that are a multiple of this number. */
const ALIGNMENT = 8;

interface Search {
  readonly from?: number;
  readonly end?: number | undefined;
  /** Called for each stretch that is neither an entry nor unused. */
  readonly onDamage?: () => void;
}

/** Yields the entries whose header and commands are intact. @param files Must fill unreadable sectors instead of throwing. */
export function* intactEntries(
  files: ReadableFiles,
  name: string,
  { from = SEGMENT_DATA_START, end = Infinity, onDamage }: Search,
): Generator<FoundEntry & { readonly position: number }, undefined> {
  const size = Math.min(end, files.size(name) ?? 0);
  const header = newEntryHeader();
  const window = new Window(files, name, PIECE_BYTES);
  let isDamaged = false;
  for (let position = from; position + ENTRY_HEADER_BYTES <= size; ) {
    let at = window.need(position, ENTRY_HEADER_BYTES);
    if (at < 0) return;
    if (isFrameAt(window.view, at)) {
      position += FRAME_BYTES;
      continue;
    }
    const isBlank = window.view.getUint32(at, true) === 0;
    if (!isBlank && readEntryHeader(window.view, at, header) && position + header.bytes <= size)
      at = window.need(position, header.bytes);
    else at = -1;
    if (at >= 0 && verifyEntry(window.bytes, at, header)) {
      isDamaged = false;
      yield { bytes: window.bytes, view: window.view, at, header, position };
      position += header.bytes;
      continue;
    }
    if (!isBlank && !isDamaged) onDamage?.();
    isDamaged = !isBlank;
    position += isBlank ? blankBytes(window, position) : ALIGNMENT;
  }
}

/** How far a scan may advance from a zero word. A segment's unused space is skipped a sector at a time. */
function blankBytes(window: Window, position: number): number {
  const at = position % SECTOR_BYTES === 0 ? window.need(position, SECTOR_BYTES) : -1;
  return at >= 0 && isZero(window.bytes.subarray(at, at + SECTOR_BYTES)) ? SECTOR_BYTES : ALIGNMENT;
}
