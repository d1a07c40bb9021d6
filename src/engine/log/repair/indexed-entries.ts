// Finds the entries with the records of some topics through the indexes of sealed files, without reading the log between them.
// It only shortens the way of a salvage: whatever is not as the manifest and the index say is left to a full scan.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import { isUnreadable, type ReadableFiles } from "../disk.ts";
import { ChunkCursor } from "../format/chunks.ts";
import { fileName, parseFileName } from "../format/files.ts";
import { readIndex } from "../format/index-file.ts";
import { manifestOf } from "../format/manifest.ts";
import type { SegmentIndex } from "../format/offset-index.ts";
import {
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  SEGMENT_DATA_START,
  verifyEntry,
} from "../format/segment.ts";
import { Window } from "../format/segment-scan.ts";
import { readMeta } from "../recovery/identity.ts";

/** A log entry with a valid checksum. Its bytes are valid until the next entry is requested. */
export interface FoundEntry {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly at: number;
  readonly header: EntryHeader;
  /** If set, `bytes` has only the records of these topics. */
  readonly topicIds?: ReadonlySet<number>;
}

/** A segment or archive that has an index, and whose commands the saved state includes. */
export interface IndexedFile {
  readonly name: string;
  readonly sequence: number;
  readonly clusterId: string;
  readonly firstIndex: number;
  readonly validBytes: number;
}

/** The records of one partition from one point of the index to the next. */
interface Run {
  readonly key: number;
  readonly position: number;
  readonly endOffset: number;
}

/** Size of a read of entry headers and small record batches. */
const AHEAD_BYTES = 16 << 10;

/**
 * The indexed files of a directory, by name. None if its metadata is damaged, a state file is missing, or it has files that
 * the manifest does not account for.
 * @param names All files of the directory.
 */
export function indexedFiles(
  files: ReadableFiles,
  names: readonly string[],
): ReadonlyMap<string, IndexedFile> {
  try {
    const { segments, archives, base } = manifestOf(files);
    const clusterId = readMeta(files)?.clusterId ?? "";
    const derived = segments.filter(({ isDerived }) => isDerived);
    const needed = derived
      .filter(({ lastIndex }) => lastIndex > (base?.lastIndex ?? 0))
      .map(({ sequence }) => fileName(sequence, "delta"));
    if (base !== null) needed.push(fileName(base.sequence, "base"));
    const indexed = [
      ...derived.map((file) => ({ ...file, clusterId, name: fileName(file.sequence, "log") })),
      ...archives.map((file) => ({ ...file, clusterId, name: fileName(file.sequence, "archive") })),
    ];
    const listed = new Set([...needed, ...indexed.map(({ name }) => name)]);
    const isStray = (name: string): boolean =>
      !listed.has(name) && ["archive", "base", "delta"].includes(parseFileName(name)?.kind ?? "");
    if (names.some(isStray) || needed.some((name) => files.size(name) === undefined))
      return new Map();
    const whole = indexed.filter(({ name, validBytes }) => (files.size(name) ?? 0) >= validBytes);
    return new Map(whole.map((file) => [file.name, file]));
  } catch (error) {
    if (error instanceof FatalError || isUnreadable(error)) return new Map();
    throw error;
  }
}

/**
 * Yields the entries of a file that have records of the topics, in the order of the file, and some entries between them.
 * @param files Must fill unreadable sectors instead of throwing.
 * @param floors The start offset of each partition: records before it are skipped.
 * @returns Undefined if these were all such entries. After damage, the position from which the caller must scan the file.
 */
export function* indexedEntries(
  files: ReadableFiles,
  file: IndexedFile,
  topicIds: ReadonlySet<number>,
  floors: ReadonlyMap<number, number>,
): Generator<FoundEntry, number | undefined> {
  const index = readIndex(files, file.sequence, file.clusterId);
  let end = SEGMENT_DATA_START;
  if (index === undefined) return end;
  const entry = new PartialEntry(files, file, topicIds);
  for (const { key, position, endOffset } of runsOf(index, topicIds, floors))
    while ((entry.reached.get(key) ?? 0) < endOffset) {
      const next = entry.load(Math.max(end, position));
      if (next === undefined) return end;
      end = next;
      yield entry;
    }
  return undefined;
}

/** The runs of the topics' partitions in one file, sorted by position. */
function runsOf(
  index: SegmentIndex,
  topicIds: ReadonlySet<number>,
  floors: ReadonlyMap<number, number>,
): readonly Run[] {
  const runs: Run[] = [];
  for (const { key, firstOffset, nextOffset } of index.ranges()) {
    if (!topicIds.has(Math.floor(key / PARTITIONS_PER_TOPIC_MAX))) continue;
    const offset = Math.max(firstOffset, floors.get(key) ?? 0);
    for (let point = offset < nextOffset ? index.find(key, offset) : undefined; point; ) {
      const next = index.findAfter(key, point.baseOffset);
      runs.push({ key, position: point.position, endOffset: next?.baseOffset ?? nextOffset });
      point = next;
    }
  }
  return runs.sort((left, right) => left.position - right.position);
}

/** One entry at a time, of which only the header, the commands and the records of some topics are read. */
class PartialEntry implements FoundEntry {
  bytes = new Uint8Array(AHEAD_BYTES);
  view = viewOf(this.bytes);
  readonly at = 0;
  readonly header = newEntryHeader();
  readonly topicIds: ReadonlySet<number>;
  /** For each partition of the topics, the offset after the last record that was loaded. */
  readonly reached = new Map<number, number>();
  readonly #files: ReadableFiles;
  readonly #file: IndexedFile;
  readonly #window: Window;
  readonly #chunk = new ChunkCursor();

  constructor(files: ReadableFiles, file: IndexedFile, topicIds: ReadonlySet<number>) {
    this.#files = files;
    this.#file = file;
    this.topicIds = topicIds;
    this.#window = new Window(files, file.name, AHEAD_BYTES);
  }

  /** Loads the first entry from `from` on. Returns the position after it; undefined if there is no valid entry. */
  load(from: number): number | undefined {
    const { header } = this;
    let position = from;
    for (; ; position += FRAME_BYTES) {
      if (!this.#copy(position, 0, ENTRY_HEADER_BYTES)) return undefined;
      if (!isFrameAt(this.view, 0)) break;
    }
    if (!readEntryHeader(this.view, 0, header)) return undefined;
    if (position + header.bytes > this.#file.validBytes) return undefined;
    if (header.bytes > this.bytes.length) {
      const head = this.bytes.subarray(0, ENTRY_HEADER_BYTES);
      this.bytes = new Uint8Array(2 * header.bytes);
      this.view = viewOf(this.bytes);
      this.bytes.set(head);
    }
    const start = ENTRY_HEADER_BYTES + header.dataBytes;
    if (!this.#copy(position, start, header.bytes - start)) return undefined;
    if (!verifyEntry(this.bytes, 0, header)) return undefined;
    for (const chunk = this.#chunk.open(this.bytes, this.view, 0, header); chunk.next(); ) {
      if (!this.topicIds.has(chunk.topicId)) continue;
      if (!this.#copy(position, chunk.start, chunk.bytes)) return undefined;
      this.reached.set(chunk.key, chunk.baseOffset + chunk.count);
    }
    return position + header.bytes;
  }

  /** Reads `count` bytes from the offset `at` of the entry at `position` to their place in `bytes`. Returns whether the file has them. */
  #copy(position: number, at: number, count: number): boolean {
    if (count > AHEAD_BYTES) {
      const into = this.bytes.subarray(at, at + count);
      return this.#files.read(this.#file.name, position + at, into) === count;
    }
    const from = this.#window.need(position + at, count);
    if (from >= 0) this.bytes.set(this.#window.bytes.subarray(from, from + count), at);
    return from >= 0;
  }
}
