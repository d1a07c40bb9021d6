// The chunks of an entry, in either of its two layouts. An entry of a segment has a command for each. A `sorted` entry of an
// archive has runs in place of commands, each with consecutive chunks of one partition. All numbers but the checksum are varints.
//
// run:   partition key | base offset | time | chunks | chunk…
// chunk: 2 × offsets, + 1 for a whole batch | data bytes | time − that of the chunk before, zigzag | [plain bytes] | checksum u32

import { asIndex, viewOf } from "../../../base/lib/codecs/bytes.ts";
import type { Memory } from "../../../base/model/batches/layout.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX, putVarint, varintSize } from "../../../base/model/record.ts";
import {
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  type EntryHeader,
  newEntryHeader,
  sealEntry,
} from "./segment.ts";

/** What a file says of a chunk. */
export interface Chunk {
  readonly key: number;
  readonly baseOffset: number;
  readonly count: number;
  readonly bytes: number;
  readonly checksum: number;
  /** If it is a whole batch, the size of its opened records; otherwise 0. */
  readonly batchBytes: number;
  readonly timestampMs: number;
  /** Of its entry. A sorted archive does not keep them, and gives its own first index. */
  readonly raftIndex: number;
  readonly term: number;
}

/** How a new archive is written. */
export interface ArchiveForm {
  /** Whether its entries have many chunks. Otherwise each has one, which every release reads. */
  readonly isSorted: boolean;
  /** Whether chunks keep the order of their sources, in place of that by partition. Needs `isSorted`. */
  readonly isInTime?: boolean;
  /** The size at which an entry ends. */
  readonly entryBytes: number;
  /** The first log index from which its records come. */
  readonly firstIndex: number;
}

/** So many chunks save more than the header of their entry costs. An entry of fewer grows to that many times its usual size. */
const ENTRY_CHUNKS_MIN = 16;

/** What an entry of an archive has so far. */
export interface EntrySize {
  chunks: number;
  dataBytes: number;
  rowBytes: number;
}

/** Whether an entry takes no further chunk. */
export function isFullEntry(size: EntrySize, form: ArchiveForm): boolean {
  const times = size.chunks < ENTRY_CHUNKS_MIN ? ENTRY_CHUNKS_MIN : 1;
  return size.dataBytes + size.rowBytes >= times * form.entryBytes;
}

/** Writes the headers of consecutive sorted entries, whose data and runs are in place. */
export function sealEntries(
  { bytes, view }: Memory,
  entries: readonly EntrySize[],
  form: ArchiveForm,
): void {
  const header = { ...newEntryHeader(), kind: ENTRY_KIND.sorted, index: form.firstIndex };
  let at = 0;
  for (const entry of entries) {
    header.dataBytes = entry.dataBytes;
    header.commandBytes = entry.rowBytes;
    sealEntry(bytes, view, at, header);
    at += header.bytes;
  }
}

/** Consecutive entries that are built in memory together. */
export interface Window<Entry> {
  readonly entries: Entry[];
  bytes: number;
}

/** Divides entries into windows of about `windowBytes`. */
export function windowsOf<Entry>(
  entries: readonly Entry[],
  bytesOf: (entry: Entry) => number,
  windowBytes: number,
): Window<Entry>[] {
  const windows: Window<Entry>[] = [];
  for (const entry of entries) {
    const [last, bytes] = [windows.at(-1), bytesOf(entry)];
    if (last === undefined || last.bytes + bytes > windowBytes)
      windows.push({ entries: [entry], bytes });
    else {
      last.entries.push(entry);
      last.bytes += bytes;
    }
  }
  return windows;
}

/** About the size of a sorted entry with chunks of this average size. */
export const expectedEntryBytes = (entryBytes: number, chunkBytes: number): number =>
  Math.max(entryBytes, ENTRY_CHUNKS_MIN * Math.min(chunkBytes, entryBytes));

const CHECKSUM_FIXED_BYTES = 4;

const zigzag = (value: number): number => (value < 0 ? -2 * value - 1 : 2 * value);

/** Size of the fields with which a run of so many chunks begins. */
export const runHeadBytes = (first: Pick<Chunk, RunField>, chunks: number): number =>
  varintSize(first.key) +
  varintSize(first.baseOffset) +
  varintSize(first.timestampMs) +
  varintSize(chunks);

type RunField = "key" | "baseOffset" | "timestampMs";

/** Writes them at `at`; returns the position after them. */
export function putRunHead(
  into: Uint8Array,
  at: number,
  first: Pick<Chunk, RunField>,
  chunks: number,
): number {
  const afterOffset = putVarint(into, putVarint(into, at, first.key), first.baseOffset);
  return putVarint(into, putVarint(into, afterOffset, first.timestampMs), chunks);
}

/** Size of a chunk's fields in a run. @param lastMs The time of the chunk before it, or its own. */
export const rowBytes = (chunk: Chunk, lastMs: number): number =>
  varintSize(2 * chunk.count + 1) +
  varintSize(chunk.bytes) +
  varintSize(zigzag(chunk.timestampMs - lastMs)) +
  (chunk.batchBytes === 0 ? 0 : varintSize(chunk.batchBytes)) +
  CHECKSUM_FIXED_BYTES;

/** Writes them at `at`; returns the position after them. */
export function putRow(
  into: Uint8Array,
  view: DataView,
  at: number,
  chunk: Chunk,
  lastMs: number,
): number {
  let to = putVarint(into, at, 2 * chunk.count + Math.sign(chunk.batchBytes));
  to = putVarint(into, to, chunk.bytes);
  to = putVarint(into, to, zigzag(chunk.timestampMs - lastMs));
  if (chunk.batchBytes > 0) to = putVarint(into, to, chunk.batchBytes);
  view.setUint32(to, chunk.checksum, true);
  return to + CHECKSUM_FIXED_BYTES;
}

/** Iterates over the chunks of an entry whose checksum matches, without an object for each. */
export class ChunkCursor implements Chunk {
  key = 0;
  baseOffset = 0;
  count = 0;
  bytes = 0;
  checksum = 0;
  batchBytes = 0;
  timestampMs = 0;
  raftIndex = 0;
  term = 0;
  /** Where the chunk's data begins, from the start of its entry. */
  start = 0;
  readonly #commands = new CommandCursor();
  #isSorted = false;
  #input: Uint8Array = new Uint8Array(0);
  #view = viewOf(this.#input);
  #at = 0;
  #end = 0;
  #dataEnd = 0;
  /** The chunks of the present run that are still to come. */
  #left = 0;

  /** Points the cursor before the first chunk of the entry at `at`. */
  open(bytes: Uint8Array, view: DataView, at: number, header: EntryHeader): this {
    return this.reset(bytes, view, at + ENTRY_HEADER_BYTES + header.dataBytes, header);
  }

  /** The same, if only the entry's commands are in memory. They begin at `at`. */
  reset(bytes: Uint8Array, view: DataView, at: number, header: EntryHeader): this {
    this.#isSorted = header.kind === ENTRY_KIND.sorted;
    this.#input = bytes;
    this.#view = view;
    this.#at = asIndex(at);
    this.#end = at + header.commandBytes;
    this.#dataEnd = ENTRY_HEADER_BYTES + header.dataBytes;
    this.#left = 0;
    this.#commands.reset(bytes, view, at, this.#end);
    this.start = ENTRY_HEADER_BYTES;
    this.bytes = 0;
    this.timestampMs = header.timestampMs;
    this.raftIndex = header.index;
    this.term = Math.max(1, header.term);
    return this;
  }

  /** Moves to the next chunk. Returns false after the last one, and at invalid bytes. */
  next(): boolean {
    this.start += this.bytes;
    this.bytes = 0;
    const isFound = this.#isSorted ? this.#nextRow() : this.#nextCommand();
    return isFound && this.start + this.bytes <= this.#dataEnd;
  }

  /** After the last chunk: whether all bytes were valid, and the chunks have filled the entry's data. */
  get isComplete(): boolean {
    const isValid = this.#isSorted
      ? this.#at === this.#end && this.#left === 0
      : !this.#commands.isBroken;
    return isValid && this.bytes === 0 && this.start === this.#dataEnd;
  }

  get topicId(): number {
    return Math.floor(this.key / PARTITIONS_PER_TOPIC_MAX);
  }

  get partition(): number {
    return this.key % PARTITIONS_PER_TOPIC_MAX;
  }

  #nextCommand(): boolean {
    const commands = this.#commands;
    while (commands.next()) {
      if (commands.kind !== COMMAND.chunk) continue;
      this.key = commands.topicId * PARTITIONS_PER_TOPIC_MAX + commands.partition;
      this.baseOffset = commands.chunkBaseOffset;
      this.count = commands.chunkCount;
      this.bytes = commands.chunkDataBytes;
      this.checksum = commands.chunkChecksum;
      this.batchBytes = commands.chunkBatchBytes;
      return true;
    }
    return false;
  }

  #nextRow(): boolean {
    if (this.#at >= this.#end) return false;
    if (this.#left > 0) this.baseOffset += this.count;
    else {
      this.key = this.#varint();
      this.baseOffset = this.#varint();
      this.timestampMs = this.#varint();
      this.#left = this.#varint();
    }
    this.#left -= 1;
    const offsets = this.#varint();
    this.count = Math.floor(offsets / 2);
    this.bytes = this.#varint();
    const delta = this.#varint();
    this.timestampMs += (delta & 1) === 0 ? delta / 2 : -(delta + 1) / 2;
    this.batchBytes = (offsets & 1) === 0 ? 0 : this.#varint();
    this.#at += CHECKSUM_FIXED_BYTES;
    if (this.#at > this.#end || this.#left < 0) return false;
    this.checksum = this.#view.getUint32(this.#at - CHECKSUM_FIXED_BYTES, true);
    return true;
  }

  #varint(): number {
    const input = this.#input;
    let byte = input[this.#at++] as number;
    let value = byte & 127;
    for (let scale = 128; byte >= 128 && this.#at <= this.#end; scale *= 128) {
      byte = input[this.#at++] as number;
      value += (byte & 127) * scale;
    }
    return value;
  }
}
