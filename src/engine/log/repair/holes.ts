// The second pass of a repair: reads all files, and finds the offsets that the state has and no file can give. Each such hole
// belongs to a damaged file, which becomes an archive of its intact records and its holes.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { plainBytesBelow, verified } from "../../../base/model/batches/open.ts";
import { holeSlice } from "../../../base/model/holes.ts";
import { type RecordSlice, SLICE_OFFSETS_MAX } from "../../../base/model/record.ts";
import type { PlainFiles } from "../compression/plain-files.ts";
import { damaged, isUnreadable } from "../disk.ts";
import { scanArchive } from "../format/archive.ts";
import { type Chunk, ChunkCursor } from "../format/chunks.ts";
import { headerOf } from "../format/damaged-segment.ts";
import { readIndex } from "../format/index-file.ts";
import type { PartitionRange } from "../format/offset-index.ts";
import { CHAIN_START } from "../format/segment.ts";
import { type EntryVisitor, verifySegment } from "../format/segment-scan.ts";
import { isPlaceholder } from "../legacy.ts";
import { chainBefore } from "../live-segment.ts";
import { isForeign } from "../recovery/own-folder.ts";
import { cannotRepair } from "./damaged-metadata.ts";
import { intactEntries } from "./intact-entries.ts";
import { withFiller } from "./salvage.ts";
import type { LogFile } from "./survey.ts";

/** The offsets of a partition that the files must have, and the first that an open transaction hides. */
export interface Wanted {
  readonly from: number;
  readonly to: number;
  readonly stable: number;
}

/** Offsets of one partition without records. */
export interface Hole {
  readonly key: number;
  readonly from: number;
  readonly to: number;
  readonly timestampMs: number;
  /** False for offsets that an earlier release's repair has skipped. */
  readonly isLost: boolean;
}

/** A chunk with its data. */
export interface LoadedChunk extends Chunk {
  readonly data: Uint8Array;
}

/** The chunks that stand for a hole. */
export function* holeChunks({ key, from, to, timestampMs }: Omit<Hole, "isLost">, raftIndex = 1) {
  for (let baseOffset = from; baseOffset < to; baseOffset += SLICE_OFFSETS_MAX) {
    const count = Math.min(SLICE_OFFSETS_MAX, to - baseOffset);
    const data = holeSlice(baseOffset, count, timestampMs).bytes;
    const metadata = { bytes: data.length, checksum: crc32(data), batchBytes: 0, term: 1 };
    yield {
      key,
      baseOffset,
      count,
      timestampMs,
      raftIndex,
      data,
      ...metadata,
    } satisfies LoadedChunk;
  }
}

const sliceOf = ({ data, baseOffset, count, timestampMs }: LoadedChunk): RecordSlice => ({
  ...{ bytes: data, start: 0, end: data.length },
  ...{ baseOffset, count, timestampMs },
});

/** How far a partition is covered. */
interface Reached {
  offset: number;
  timestampMs: number | undefined;
  /** The place of the file that has its last chunk. */
  place: number;
}

/** The damage in the records of a log. */
export class Holes {
  /** By the file that gets them. */
  readonly byFile = new Map<LogFile, Hole[]>();
  /** By partition key: the plain bytes of the wanted offsets after the repair. */
  readonly liveBytes = new Map<number, number>();
  /** The files that have records of open transactions. */
  readonly unstable = new Set<LogFile>();
  readonly #files: PlainFiles;
  readonly #clusterId: string;
  readonly #wanted: ReadonlyMap<number, Wanted>;
  /** For each damaged file, the first offset that it contributes to each partition. */
  readonly #starts = new Map<LogFile, Map<number, number>>();

  constructor(files: PlainFiles, clusterId: string, wanted: ReadonlyMap<number, Wanted>) {
    this.#files = files;
    this.#clusterId = clusterId;
    this.#wanted = wanted;
  }

  /** Verifies every byte of a file. Returns what is wrong with it. */
  problemOf(file: LogFile): string | undefined {
    const { name, segment, validBytes } = file;
    const [files, clusterId, chunk] = [this.#files, this.#clusterId, new ChunkCursor()];
    if (files.size(name) === undefined) return `${name} is missing`;
    if (this.#placeheld(file).length > 0) return `${name} stands for the loss of an earlier repair`;
    const visit: EntryVisitor = (bytes, view, at, header) => {
      for (chunk.open(bytes, view, at, header); chunk.next(); ) {
        const [start, { baseOffset, count, timestampMs }] = [at + chunk.start, chunk];
        const slice = { bytes, start, end: start + chunk.bytes, baseOffset, count, timestampMs };
        const opened = orDamage(() => verified(slice));
        if (opened instanceof DamagedRecords) throw damaged(`${name}: ${opened.message}`);
      }
    };
    try {
      if ((files.size(name) ?? 0) < validBytes) return `${name} is cut off`;
      if (segment === undefined) scanArchive(files, { ...file, clusterId }, visit);
      else {
        const [salt, chain] = [headerOf(files, name)?.salt ?? 0, chainBefore(segment, CHAIN_START)];
        verifySegment(files, { ...file, clusterId, salt, chain }, visit);
      }
      files.verifyRest(name, validBytes);
      return undefined;
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      return error.message;
    }
  }

  /** The offsets for which the releases up to 0.5.0 have written this segment without entries. */
  #placeheld({ segment, sequence }: LogFile): PartitionRange[] {
    if (segment === undefined || !isPlaceholder(this.#files, segment)) return [];
    return [...(readIndex(this.#files, sequence, this.#clusterId)?.ranges() ?? [])];
  }

  /** Finds the holes. A file that must take one gets a problem. @param nowMs The time of the log's end. */
  find(all: readonly LogFile[], nowMs: number): void {
    const reached = new Map<number, Reached>();
    for (const [key, { from }] of this.#wanted)
      reached.set(key, { offset: from, timestampMs: undefined, place: 0 });
    let damagedPlace = -1;
    const cover = (key: number, to: number, place: number, ms: number, isLost = true): void => {
      const at = reached.get(key);
      if (at === undefined || at.offset >= to) return;
      const file = all[damagedPlace >= at.place ? damagedPlace : place];
      if (file === undefined) throw cannotRepair("the log has no file for its records");
      file.problem ??= `${file.name} or a file before it lacks records`;
      at.timestampMs ??= ms;
      const hole = { key, from: at.offset, to, timestampMs: at.timestampMs, isLost };
      this.byFile.getOrInsertComputed(file, () => []).push(hole);
      for (const { bytes } of holeChunks(hole)) this.#count(key, bytes);
      at.offset = to;
    };
    for (const [place, file] of all.entries()) {
      if (file.problem !== undefined) damagedPlace = place;
      // Only the placeholder at the end of a log had entries, and it stood for offsets that may never have been used.
      for (const { key, firstOffset, nextOffset, lastTimestampMs } of this.#placeheld(file)) {
        cover(key, firstOffset, place, lastTimestampMs);
        cover(key, nextOffset, place, lastTimestampMs, file.firstIndex > file.lastIndex);
      }
      const starts = new Map<number, number>();
      for (const chunk of this.#chunksOf(file)) {
        const { key, baseOffset, count, timestampMs } = chunk;
        const [at, end] = [reached.get(key) as Reached, baseOffset + count];
        if (end <= at.offset) continue;
        cover(key, baseOffset, place, timestampMs);
        starts.getOrInsert(key, baseOffset);
        const below = baseOffset < at.offset ? plainBytesBelow(sliceOf(chunk), at.offset) : 0;
        this.#count(key, (chunk.batchBytes || chunk.bytes) - below);
        if (end > (this.#wanted.get(key)?.stable ?? 0)) this.unstable.add(file);
        [at.offset, at.timestampMs, at.place] = [end, timestampMs, place];
      }
      if (file.problem !== undefined) this.#starts.set(file, starts);
    }
    for (const [key, { to }] of this.#wanted) cover(key, to, all.length - 1, nowMs);
  }

  #count(key: number, bytes: number): void {
    this.liveBytes.set(key, (this.liveBytes.get(key) ?? 0) + bytes);
  }

  /** The intact chunks of a file that have wanted offsets. Their data is valid until the next one. */
  *#chunksOf({
    name,
    firstIndex,
    lastIndex,
    validBytes,
    problem,
  }: LogFile): Generator<LoadedChunk> {
    const [files, chunk] = [withFiller(this.#files), new ChunkCursor()];
    if (isForeign(files, name, this.#clusterId)) return;
    for (const { bytes, view, at, header } of intactEntries(files, name, { end: validBytes })) {
      if (problem !== undefined && (header.index < firstIndex || header.index > lastIndex))
        continue;
      for (chunk.open(bytes, view, at, header); chunk.next(); ) {
        const { from = Infinity, to = 0 } = this.#wanted.get(chunk.key) ?? {};
        const end = chunk.baseOffset + chunk.count;
        if (end <= from || end > to) continue;
        const data = bytes.subarray(at + chunk.start, at + chunk.start + chunk.bytes);
        const held = { ...chunk, data };
        const isIntact =
          problem === undefined ||
          (crc32(data) === chunk.checksum &&
            !(orDamage(() => verified(sliceOf(held))) instanceof DamagedRecords));
        if (isIntact) yield held;
      }
    }
  }

  /** The chunks of the archive that replaces a file, in their order. */
  contentsOf(file: LogFile): LoadedChunk[] {
    const starts = this.#starts.get(file);
    const chunks: LoadedChunk[] = [];
    for (const chunk of this.#chunksOf(file))
      if (starts === undefined || chunk.baseOffset >= (starts.get(chunk.key) ?? Infinity))
        chunks.push({ ...chunk, data: chunk.data.slice() });
    for (const hole of this.byFile.get(file) ?? [])
      chunks.push(...holeChunks(hole, Math.max(1, file.lastIndex)));
    return chunks.sort((left, right) => left.key - right.key || left.baseOffset - right.baseOffset);
  }
}
