// The disk reads of one read. It loads a piece of a segment at a time, and keeps only the pieces that have wanted
// records. Of a large entry it loads the commands, and then only the wanted record batches.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { ChunkCursor } from "../format/chunks.ts";
import {
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  headerChecksum,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
} from "../format/segment.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { LogTuning } from "../tuning.ts";
import { blocksFor, type ChunkBlocks } from "./chunk-blocks.ts";
import type { Collector, Stretch } from "./collector.ts";
import type { OpenFile } from "./open-files.ts";
import type { SegmentFiles } from "./segment-files.ts";
import { hasEnough, type Part, SECTOR_BYTES, type Walk } from "./walk.ts";

/** An entry of which a piece had the header, but not the end. */
interface BegunEntry {
  readonly segment: LiveSegment;
  readonly position: number;
  readonly header: EntryHeader;
  readonly headerChecksum: number;
}

const UNREADABLE = "the disk cannot read it";

const EMPTY = new Uint8Array(0);
const NOTHING = { bytes: EMPTY, view: viewOf(EMPTY), start: 0, end: 0, isFromDisk: true };

/** Continues one read from the disk, step by step. The caller must `close` it. */
export class DiskWalk {
  readonly #walk: Walk;
  readonly #files: SegmentFiles;
  readonly #collector: Collector;
  readonly #tuning: LogTuning;
  /** The buffers to which the read's slices refer. No other read may use them before this one ends. */
  readonly #kept: Uint8Array[] = [];
  /** The buffers of the current step. */
  readonly #loaded: Uint8Array[] = [];
  /** The file stays open while the read uses it, even if compaction deletes it. */
  #open: { readonly segment: LiveSegment; readonly file: OpenFile } | undefined;
  #begun: BegunEntry | undefined;
  /** Size of the last failed disk read at the current position; infinite if none has failed. */
  #unreadableBytes = Number.POSITIVE_INFINITY;
  /** The value of `SegmentFiles.generation` for which the read's position holds. */
  #generation: number;

  constructor(walk: Walk, files: SegmentFiles, collector: Collector, tuning: LogTuning) {
    this.#walk = walk;
    this.#files = files;
    this.#collector = collector;
    this.#tuning = tuning;
    this.#generation = files.generation;
  }

  /** Whether records have moved since the read looked up its position. If so, it must look it up again and call `resume`. */
  get isStale(): boolean {
    return this.#generation !== this.#files.generation;
  }

  resume(): void {
    this.#generation = this.#files.generation;
    this.#begun = undefined;
  }

  /** Reads at the read's position, and collects the wanted records there. Rejects with `DamagedRecords`. */
  async step(): Promise<void> {
    const walk = this.#walk;
    const { found } = walk;
    const [only] = walk.parts.size === 1 ? walk.parts.values() : [];
    const blocks = only && this.#collector.knownBlocks(walk, only);
    const isBegun = this.#begun?.segment === walk.segment && this.#begun.position === walk.position;
    const begun = isBegun ? this.#begun : undefined;
    try {
      if (only !== undefined && blocks !== undefined) await this.#readBlocks(only, blocks);
      else if (begun !== undefined && begun.header.bytes > walk.wholeBytesMax)
        await this.#readParts(begun);
      else await this.#readPiece(begun?.header.bytes ?? 0);
    } finally {
      for (const piece of this.#loaded.splice(0)) {
        const isWanted = walk.found > found && walk.last?.bytes === piece;
        if (isWanted) {
          this.#kept.push(piece);
          walk.spentBytes += piece.length;
        } else this.#files.buffers.giveBack(piece);
      }
    }
  }

  close(): void {
    if (this.#open !== undefined) this.#files.release(this.#open.file);
    this.#files.buffers.retire(this.#kept);
  }

  /** Loads bytes of the read's segment. Undefined: the disk cannot read all of them. */
  async #load(position: number, length: number): Promise<Stretch | undefined> {
    const { segment } = this.#walk;
    if (this.#open?.segment !== segment) {
      const file = this.#files.acquire(segment);
      if (this.#open !== undefined) this.#files.release(this.#open.file);
      this.#open = { segment, file };
    }
    const bytes = this.#files.buffers.take(length);
    this.#loaded.push(bytes);
    this.#walk.passedBytes += length;
    const end = await this.#files.read(this.#open.file, position, bytes, length);
    const view = viewOf(bytes.subarray(0, Math.max(0, end)));
    return end < 0 ? undefined : { bytes, view, start: 0, end, isFromDisk: true };
  }

  /** Reads whole entries. @param neededBytes The size of the first one, if it is known. */
  async #readPiece(neededBytes: number): Promise<void> {
    const walk = this.#walk;
    const { segment, position } = walk;
    if (neededBytes >= this.#unreadableBytes) this.#damaged(UNREADABLE);
    // One bad sector makes a whole disk read fail: use smaller reads to get the data before it.
    const readable = Math.ceil(this.#unreadableBytes / 2 / SECTOR_BYTES) * SECTOR_BYTES;
    const ahead = Math.min(walk.strideBytes + walk.slackBytes, this.#tuning.readPieceBytes);
    const wanted = Math.max(neededBytes, Math.min(ahead, readable));
    const length = Math.min(wanted, segment.position - position);
    const piece = await this.#load(position, length);
    if (this.isStale) return;
    if (piece === undefined) {
      if (length <= SECTOR_BYTES) this.#damaged(UNREADABLE);
      this.#unreadableBytes = length;
      return;
    }
    const { found, wanting } = walk;
    const walked = this.#collector.entries(walk, piece);
    this.#files.walkedBytes += walked;
    walk.passed(walk.found > found ? 0 : length);
    if (walked > 0) this.#unreadableBytes = Number.POSITIVE_INFINITY;
    this.#begun = this.#entryAt(piece, walked);
    const isStill = walked === 0 && walk.found === found && walk.wanting === wanting;
    if (isStill && (this.#begun === undefined || neededBytes > 0)) this.#damaged("no valid entry");
  }

  /** The entry at the read's position, if the piece has its header at `at` and the segment has room for it. */
  #entryAt({ bytes, view, end }: Stretch, at: number): BegunEntry | undefined {
    const { segment, position } = this.#walk;
    const header = newEntryHeader();
    const isEntry =
      at + ENTRY_HEADER_BYTES <= end &&
      !isFrameAt(view, at) &&
      readEntryHeader(view, at, header) &&
      position + header.bytes <= segment.position;
    return isEntry
      ? { segment, position, header, headerChecksum: headerChecksum(bytes, at) }
      : undefined;
  }

  /** Reads the commands of a large entry, and then the record batches in it that the read wants. */
  async #readParts({ header, position, headerChecksum: seed }: BegunEntry): Promise<void> {
    const walk = this.#walk;
    // The next entry is likely to be large as well, and only its header is of use then.
    walk.strideBytes = Math.min(walk.strideBytes, this.#tuning.sparsePieceBytes);
    this.#unreadableBytes = Number.POSITIVE_INFINITY;
    if (header.dataBytes === 0 && header.recordCount === 0) {
      walk.position += header.bytes;
      return;
    }
    const from = ENTRY_HEADER_BYTES + header.dataBytes;
    const list = await this.#load(position + from, header.commandBytes);
    if (this.isStale) return;
    if (list === undefined) this.#damaged(UNREADABLE);
    if (crc32(list.bytes.subarray(0, list.end), seed) !== header.checksum)
      this.#collector.badEntry(walk, header);
    walk.spentBytes += list.end;
    this.#files.walkedBytes += list.end;
    const chunks = (): ChunkCursor => new ChunkCursor().reset(list.bytes, list.view, 0, header);
    const span = wantedSpan(walk, chunks(), this.#tuning.readPieceBytes);
    if (span === undefined) {
      // A partition that has enough may have another chunk here, and must not be taken past it.
      if (!this.#collector.chunks(walk, header, chunks(), NOTHING, 0)) return;
    } else {
      const blocks = this.#collector.knownBlocks(walk, span.part);
      if (blocks !== undefined) return this.#readBlocks(span.part, blocks);
      const data = await this.#load(position + span.start, span.end - span.start);
      if (this.isStale) return;
      if (data?.end !== span.end - span.start) this.#damaged(UNREADABLE);
      if (!this.#collector.chunks(walk, header, chunks(), data, -span.start)) return;
    }
    walk.position += header.bytes;
  }

  /** Reads the wanted blocks of a large record batch that an earlier read has divided. */
  async #readBlocks(part: Part, blocks: ChunkBlocks): Promise<void> {
    const walk = this.#walk;
    const { first, end } = blocksFor(blocks, part.offset, part.records, part.bytes);
    const from = blocks.starts[first] ?? 0;
    const piece = await this.#load(walk.position + from, (blocks.starts[end] ?? 0) - from);
    if (this.isStale) return;
    if (piece === undefined) {
      if (end - first < 2) this.#damaged(UNREADABLE);
      // Retry with only the first block, which may be readable.
      part.bytes = 1;
      return;
    }
    if (this.#collector.takeBlocks(walk, part, blocks, piece.bytes, -from, true))
      walk.position += blocks.entryBytes;
  }

  #damaged(what: string): never {
    return this.#files.damaged(this.#walk.segment, this.#walk.position, what);
  }
}

/** A range of bytes, counted from the start of a log entry, and the partition whose chunk it begins with. */
interface Span {
  readonly part: Part;
  readonly start: number;
  end: number;
}

/** The part of an entry to load: its first wanted chunk, and as many of the next as fit into `bytesMax`. Undefined if it has none. */
function wantedSpan(walk: Walk, chunk: ChunkCursor, bytesMax: number): Span | undefined {
  let span: Span | undefined;
  while (chunk.next()) {
    const part = walk.parts.get(chunk.key);
    if (part === undefined || hasEnough(part)) continue;
    const { baseOffset, start } = chunk;
    if (baseOffset + chunk.count <= part.offset || baseOffset >= part.range.endOffset) continue;
    const end = start + chunk.bytes;
    span ??= { part, start, end };
    if (end - span.start <= bytesMax) span.end = end;
  }
  return span;
}
