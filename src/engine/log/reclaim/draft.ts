// A new archive in the making, on the thread of the jobs. One pass over its sources measures it, and each further pass builds one
// window of it in memory, from which the usual jobs write the file. Sources are always read in order, whatever their layout.

import { assert } from "../../../base/lib/assert.ts";
import { free } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { type Memory, memoryOf } from "../../../base/model/batches/layout.ts";
import { openedBytes } from "../../../base/model/batches/open.ts";
import { RecordCursor } from "../../../base/model/record.ts";
import { damaged, type Files, type ReadableFiles } from "../disk.ts";
import { SourceWalk } from "../format/archive.ts";
import { layoutFor } from "../format/archive-layout.ts";
import { type ArchiveForm, type Chunk, ChunkCursor, rowBytes } from "../format/chunks.ts";
import { fileName } from "../format/files.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  verifyEntry,
} from "../format/segment.ts";
import { PIECE_BYTES } from "../format/segment-scan.ts";
import type { ArchiveSource, Drafted, DraftJob } from "../jobs.ts";
import { floorsFrom, readingFile, visitSource } from "./archive-jobs.ts";
import { SizeSampler } from "./size-sampler.ts";

/** The name under which jobs read the present window. */
export const WINDOW = "window";

interface Source {
  readonly name: string;
  /** The first live offset of each partition. */
  readonly floors: ReadonlyMap<number, number>;
  readonly isExact: boolean;
}

class Draft {
  readonly layout: ReturnType<typeof layoutFor>;
  readonly #sampler: SizeSampler | undefined;
  #rowBytes = 0;
  readonly #sources: Source[] = [];
  readonly #chunks = new ChunkCursor();
  window: Uint8Array = new Uint8Array(0);
  isDropping = false;
  opensBatch = false;

  constructor(form: ArchiveForm, blockBytes: number | undefined) {
    this.layout = layoutFor(form);
    this.#sampler = blockBytes === undefined ? undefined : new SizeSampler(blockBytes);
  }

  /** A chunk's row is mostly its checksum, which does not shrink. */
  get timeBytes(): number | undefined {
    return this.#sampler && this.#sampler.end() + this.#rowBytes;
  }

  /** Measures the live chunks of the next source. */
  measure(
    files: ReadableFiles,
    source: ArchiveSource,
    floors: ReadonlyMap<number, number>,
    isExact: boolean,
  ): void {
    const name = fileName(source.sequence, source.kind);
    const number = this.#sources.push({ name, floors, isExact }) - 1;
    const chunk = this.#chunks;
    const unseen = new Set(floors.keys());
    visitSource(files, source, (bytes, view, at, header, position) => {
      for (chunk.open(bytes, view, at, header); chunk.next(); ) {
        const floor = floors.get(chunk.key) ?? Infinity;
        const isDead = chunk.baseOffset + chunk.count <= floor;
        const isCut = !isDead && isExact && chunk.baseOffset < floor;
        this.isDropping ||= isDead || isCut;
        unseen.delete(chunk.key);
        if (isDead) continue;
        this.opensBatch ||= isCut && chunk.batchBytes > 0;
        const rest = isCut ? cut(chunk, verified(name, chunk, bytes, at), floor) : undefined;
        this.layout.add(rest ?? chunk, number, position);
        this.#rowBytes += rowBytes(chunk, chunk.timestampMs);
        if (rest === undefined)
          this.#sampler?.add(bytes, at + chunk.start, at + chunk.start + chunk.bytes);
        else this.#sampler?.add(rest.data.bytes, 0, rest.bytes);
      }
    });
    // Such as the placeholder of a repair. Without it, its lost offsets would look like the end of their partitions.
    if (unseen.size > 0)
      throw damaged(`Cannot read ${name}: it lacks records that its index lists`);
  }

  /** Copies what a source has of a window, which begins with the first source and is complete after the last. */
  fill(files: ReadableFiles, window: number, number: number): void {
    const { layout } = this;
    const { name, floors, isExact } = this.#sources[number] as Source;
    if (number === 0) layout.begin(window, this.window);
    const { from, to } = layout.spanOf(window, number);
    const walk = new SourceWalk(files, name, Math.min(PIECE_BYTES, Math.max(0, to - from)));
    const [chunk, header] = [this.#chunks, newEntryHeader()];
    const invalid = (at: number): Error => damaged(`Cannot read ${name} at ${at}: no valid entry`);
    for (let position = from; position <= to; ) {
      walk.need(position, ENTRY_HEADER_BYTES);
      if (isFrameAt(walk.view, walk.at)) {
        position += FRAME_BYTES;
        continue;
      }
      if (!readEntryHeader(walk.view, walk.at, header)) throw invalid(position);
      walk.need(position, header.bytes);
      const { bytes, view, at } = walk;
      if (!verifyEntry(bytes, at, header)) throw invalid(position);
      for (chunk.open(bytes, view, at, header); chunk.next(); ) {
        const floor = floors.get(chunk.key) ?? Infinity;
        if (chunk.baseOffset + chunk.count <= floor || !layout.wants(chunk, number)) continue;
        const data = verified(name, chunk, bytes, at);
        const rest = isExact && chunk.baseOffset < floor ? cut(chunk, data, floor) : undefined;
        if (rest === undefined) layout.put(chunk, walk, at + chunk.start);
        else layout.put(rest, rest.data, 0);
      }
      position += header.bytes;
    }
    free(walk.bytes);
    if (number === this.#sources.length - 1) layout.seal(window);
  }
}

/** The data of a chunk of the entry at `at`. Throws `FileError` if it is damaged. */
function verified(name: string, chunk: ChunkCursor, bytes: Uint8Array, at: number): Uint8Array {
  const data = bytes.subarray(at + chunk.start, at + chunk.start + chunk.bytes);
  if (crc32(data) === chunk.checksum) return data;
  throw damaged(
    `Cannot read ${name}: records from offset ${chunk.baseOffset} have a checksum that does not match`,
  );
}

/** A chunk without its records below `floor`. A hole that reaches over `floor` stays whole. */
function cut(chunk: Chunk, stored: Uint8Array, floor: number): Chunk & { readonly data: Memory } {
  const records = openedBytes(stored);
  const cursor = new RecordCursor().reset(records, 0, records.length, chunk.baseOffset);
  let [start, baseOffset] = [0, chunk.baseOffset];
  while (cursor.next() && cursor.offset < floor)
    [start, baseOffset] = [cursor.position, cursor.offset + 1];
  const data = records.subarray(start);
  const count = chunk.baseOffset + chunk.count - baseOffset;
  const rest = { baseOffset, count, bytes: data.length, checksum: crc32(data), batchBytes: 0 };
  return { ...chunk, ...rest, data: memoryOf(data) };
}

const drafts = new WeakMap<Files, Draft>();

/** The window that was built last in a directory. */
export const windowOf = (directory: Files): Uint8Array | undefined => drafts.get(directory)?.window;

/** Runs a job on the draft of a directory. Throws `FileError` if a source is damaged. */
export function runDraft(
  directory: Files,
  files: ReadableFiles,
  job: DraftJob,
): Drafted | undefined {
  const draft = drafts.get(directory);
  if (job.kind === "begin_draft") {
    if (draft !== undefined) free(draft.window);
    if (job.form === undefined) drafts.delete(directory);
    else drafts.set(directory, new Draft(job.form, job.blockBytes));
    return undefined;
  }
  assert(draft !== undefined, "A draft must have begun");
  if (job.kind === "measure_source")
    readingFile(job.source, () =>
      draft.measure(files, job.source, floorsFrom(job.floors), job.isExact),
    );
  else if (job.kind === "fill_window") draft.fill(files, job.window, job.number);
  else {
    const windows = draft.layout.close(job.windowBytes);
    draft.window = new Uint8Array(windows.reduce((most, bytes) => Math.max(most, bytes), 0));
    const { isDropping, opensBatch, timeBytes } = draft;
    return { windows, isDropping, opensBatch, timeBytes };
  }
  return undefined;
}
