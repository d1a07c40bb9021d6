// Scans a part of the log for the record batches of all partitions, for retention, searches by time and packs.

import { assert } from "../../../base/lib/assert.ts";
import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { type Chunk, ChunkCursor } from "../format/chunks.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  headerChecksum,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  verifyEntry,
} from "../format/segment.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { LogTuning } from "../tuning.ts";
import type { OpenFile } from "./open-files.ts";
import type { SegmentFiles } from "./segment-files.ts";
import type { TailBuffer } from "./tail-buffer.ts";

/**
 * Callback for each record batch of a log scan, whose data begins at `start` and is valid during the call. Returns false to stop.
 * It must stop after the newest committed batch at the latest, because later parts of the log may still be being written. The
 * scan does not compare the records with their `checksum`.
 */
export type ChunkVisitor = (chunk: Chunk, bytes: Uint8Array, start: number) => boolean;

/** Whether a visitor needs the data of a record batch. If not, it may get no bytes. */
export type DataFilter = (chunk: Chunk) => boolean;

/** An entry in a file, of which only the first bytes have been read. */
interface EntryStart {
  readonly segment: LiveSegment;
  readonly open: OpenFile;
  readonly position: number;
  readonly head: Uint8Array;
}

const NO_DATA = new Uint8Array(0);

/** Visits the record batches of the log, from memory or from the disk. */
export class ChunkScan {
  readonly #files: SegmentFiles;
  readonly #tail: TailBuffer;
  readonly #tuning: LogTuning;
  readonly #header = newEntryHeader();
  readonly #chunk = new ChunkCursor();

  constructor(files: SegmentFiles, tail: TailBuffer, tuning: LogTuning) {
    this.#files = files;
    this.#tail = tail;
    this.#tuning = tuning;
  }

  /**
   * Calls `visit` for the record batches of all partitions, from a log entry on, until the visitor stops or about
   * `bytesMax` bytes were read. Always completes an entry. Returns the position where it stopped, or a promise if it had
   * to read from the disk. The promise rejects if the file cannot be read or is damaged.
   * @param needsData Set by a search, which needs only the offsets, sizes and times of most batches. The scan then reads less.
   */
  visit(
    segment: LiveSegment,
    position: number,
    bytesMax: number,
    visit: ChunkVisitor,
    needsData?: DataFilter,
  ): number | Promise<number> {
    if (!this.#tail.find(segment.sequence, position))
      return this.#visitPiece(segment, position, visit, needsData);
    const slab = this.#tail.foundSlab;
    assert(slab !== undefined, "A successful find must return a slab");
    const start = this.#tail.foundAt;
    const end = Math.min(this.#tail.foundEnd, start + segment.position - position);
    const from = position - start;
    const { bytes, view } = slab;
    const stop = Math.min(end, start + bytesMax);
    const stretch = { segment, bytes, view, start, end, stop, from };
    const reached = this.#visitBytes(stretch, visit, false);
    this.#files.walkedBytes += reached - start;
    return from + reached;
  }

  async #visitPiece(
    segment: LiveSegment,
    position: number,
    visit: ChunkVisitor,
    needsData: DataFilter | undefined,
  ): Promise<number> {
    const files = this.#files;
    const open = files.acquire(segment);
    const left = segment.position - position;
    const { archiveEntryBytes, readPieceBytes } = this.#tuning;
    // In an archive, a search needs an entry or two of each partition, and skips the rest with the index.
    const isShort = needsData !== undefined && segment.kind === "archive";
    try {
      for (let wanted = isShort ? ENTRY_HEADER_BYTES + 2 * archiveEntryBytes : readPieceBytes; ; ) {
        const length = Math.min(wanted, left);
        const piece = files.buffers.take(length);
        try {
          const count = await files.read(open, position, piece, length);
          if (count < 0) files.damaged(segment, position, "the disk cannot read it");
          const bytes = piece.subarray(0, count);
          const view = viewOf(bytes);
          const stretch = {
            segment,
            bytes,
            view,
            start: 0,
            end: count,
            stop: count,
            from: position,
          };
          const walked = this.#visitBytes(stretch, visit, true);
          files.walkedBytes += walked;
          if (walked > 0) return position + walked;
          // The buffer does not contain a whole log entry: read again, with the size from the entry's header.
          const need = count >= 4 ? view.getUint32(0, true) : 0;
          if (need <= wanted || need > left) files.damaged(segment, position, "no valid entry");
          const entry = { segment, open, position, head: bytes };
          if (needsData && (await this.#visitCommands(entry, visit, needsData)))
            return position + need;
          wanted = need;
        } finally {
          // The read buffer can be reused at once, because the `visit` callback keeps no reference to it.
          files.buffers.giveBack(piece);
        }
      }
    } finally {
      files.release(open);
    }
  }

  /** Visits the batches of one entry from its commands alone. Returns false, without a visit, if the whole entry must be read. */
  async #visitCommands(
    { segment, open, position, head }: EntryStart,
    visit: ChunkVisitor,
    needsData: DataFilter,
  ): Promise<boolean> {
    const files = this.#files;
    const header = newEntryHeader();
    const isEntry = head.length >= ENTRY_HEADER_BYTES && readEntryHeader(viewOf(head), 0, header);
    if (!isEntry || header.dataBytes === 0) return false;
    const piece = files.buffers.take(header.commandBytes);
    try {
      const from = position + ENTRY_HEADER_BYTES + header.dataBytes;
      const count = await files.read(open, from, piece, header.commandBytes);
      if (count < 0) files.damaged(segment, position, "the disk cannot read it");
      const commands = piece.subarray(0, count);
      // The read of the whole entry reports the damage.
      if (crc32(commands, headerChecksum(head, 0)) !== header.checksum) return false;
      const [chunk, view] = [this.#chunk, viewOf(commands)];
      for (chunk.reset(commands, view, 0, header); chunk.next(); )
        if (needsData(chunk)) return false;
      for (chunk.reset(commands, view, 0, header); chunk.next(); ) visit(chunk, NO_DATA, 0);
      files.walkedBytes += count;
      return true;
    } finally {
      files.buffers.giveBack(piece);
    }
  }

  /** Visits the record batches of all log entries that begin before `stop` and are completely in `bytes`. Returns where it stopped. */
  #visitBytes(
    stretch: {
      readonly segment: LiveSegment;
      readonly bytes: Uint8Array;
      readonly view: DataView;
      readonly start: number;
      readonly end: number;
      readonly stop: number;
      /** Position of `bytes[0]` in the segment or archive file. */
      readonly from: number;
    },
    visit: ChunkVisitor,
    isFromDisk: boolean,
  ): number {
    const { segment, bytes, view, start, end, stop, from } = stretch;
    const header = this.#header;
    const chunk = this.#chunk;
    let at = start;
    let isWanted = true;
    while (at < stop && isWanted) {
      if (at + FRAME_BYTES > end) return at;
      if (isFrameAt(view, at)) {
        at += FRAME_BYTES;
        continue;
      }
      if (!readEntryHeader(view, at, header))
        this.#files.damaged(segment, from + at, "no valid entry header");
      if (at + header.bytes > end) return at;
      if (isFromDisk && !verifyEntry(bytes, at, header))
        this.#files.damaged(
          segment,
          from + at,
          `entry ${header.index} has a checksum that does not match`,
        );
      for (chunk.open(bytes, view, at, header); chunk.next(); )
        isWanted = visit(chunk, bytes, at + chunk.start);
      at += header.bytes;
    }
    return at;
  }
}
