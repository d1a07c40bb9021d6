// Reads the sources of an archive on the thread of the jobs: lists their chunks, and reads and verifies their records.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { openedBytes } from "../../../base/model/batches/open.ts";
import { damaged, type ReadableFiles } from "../disk.ts";
import { SourceWalk, scanArchive } from "../format/archive.ts";
import { type Chunk, ChunkCursor } from "../format/chunks.ts";
import { fileName } from "../format/files.ts";
import { type EntryHeader, SEGMENT_DATA_START } from "../format/segment.ts";
import { type EntryVisitor, scanSegment } from "../format/segment-scan.ts";
import type { ArchiveSource, ChunkSelection } from "../jobs.ts";
import type { LiveSegment } from "../live-segment.ts";
import { visitStretches } from "./stretches.ts";

/** Describes a segment or archive as plain data, for a compaction job on the worker thread. */
export const sourceOf = (segment: LiveSegment, clusterId: string): ArchiveSource => ({
  kind: segment.kind,
  sequence: segment.sequence,
  salt: segment.salt,
  clusterId,
  validBytes: segment.position,
  chain: segment.previous,
  lastIndex: segment.chain.index,
});

/** Number of values that describe one record batch in a compaction plan. */
export const CHUNK_FIELDS = 12;
/** Order of a record batch's values in a compaction plan. `position` is where its records are in the source file. */
export const CHUNK = {
  key: 0,
  baseOffset: 1,
  count: 2,
  position: 3,
  bytes: 4,
  checksum: 5,
  raftIndex: 6,
  term: 7,
  timestampMs: 8,
  /** Number of offsets before `baseOffset` that join the chunk as a hole. */
  lead: 9,
  /** Size of the records that compaction by key leaves; 0 if they are copied as they are. */
  filteredBytes: 10,
  /** If the source is a whole batch, the size of its opened records; otherwise 0. */
  batchBytes: 11,
} as const;

/** One record batch of a plan. */
export type PlannedChunk = Record<keyof typeof CHUNK, number>;

const CHUNK_NAMES = Object.keys(CHUNK) as (keyof typeof CHUNK)[];

/** The record batch whose values begin at `at` in a plan. */
export const chunkAt = (chunks: Float64Array, at: number): PlannedChunk => ({
  key: chunks[at + CHUNK.key] ?? 0,
  baseOffset: chunks[at + CHUNK.baseOffset] ?? 0,
  count: chunks[at + CHUNK.count] ?? 0,
  position: chunks[at + CHUNK.position] ?? 0,
  bytes: chunks[at + CHUNK.bytes] ?? 0,
  checksum: chunks[at + CHUNK.checksum] ?? 0,
  raftIndex: chunks[at + CHUNK.raftIndex] ?? 0,
  term: chunks[at + CHUNK.term] ?? 0,
  timestampMs: chunks[at + CHUNK.timestampMs] ?? 0,
  lead: chunks[at + CHUNK.lead] ?? 0,
  filteredBytes: chunks[at + CHUNK.filteredBytes] ?? 0,
  batchBytes: chunks[at + CHUNK.batchBytes] ?? 0,
});

/** Appends a record batch to a plan. */
export function pushChunk(plan: number[], chunk: PlannedChunk): void {
  for (const name of CHUNK_NAMES) plan.push(chunk[name]);
}

/** A chunk of a plan as the new archive will have it, but for the checksum of filtered records. */
type KeptChunk = Chunk & { readonly planned: PlannedChunk };

/** The chunks of a plan as the new archive will have them. */
export function* keptChunksOf(chunks: Float64Array): Generator<KeptChunk> {
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
    const planned = chunkAt(chunks, at);
    const { key, checksum, timestampMs, raftIndex, term, lead, filteredBytes } = planned;
    const [baseOffset, count] = [planned.baseOffset - lead, planned.count + lead];
    const bytes = filteredBytes || planned.bytes;
    const batchBytes = filteredBytes === 0 ? planned.batchBytes : 0;
    yield {
      key,
      baseOffset,
      count,
      bytes,
      checksum,
      batchBytes,
      timestampMs,
      raftIndex,
      term,
      planned,
    };
  }
}

/** The size as records of the source of the record batch at `at` in a plan. */
export const sourceBytes = (chunks: Float64Array, at: number): number =>
  chunks[at + CHUNK.batchBytes] || (chunks[at + CHUNK.bytes] ?? 0);

/** A reader for the record batches of a file. */
export const walkOf = (files: ReadableFiles, source: ArchiveSource): SourceWalk =>
  new SourceWalk(files, fileName(source.sequence, source.kind), WALK_BYTES);

/** Reads, verifies and opens the records of a chunk. They are valid until the next read. Throws `FileError` if they are damaged. */
export const recordsOf = (walk: SourceWalk, chunk: PlannedChunk): Uint8Array =>
  openedBytes(dataOf(walk, chunk));

/** Runs a job that decodes records of a file. Of its errors, only a `FileError` lets the node go on. */
export function readingFile<T>({ sequence, kind }: ArchiveSource, run: () => T): T {
  const result = orDamage(run);
  if (!(result instanceof DamagedRecords)) return result;
  throw damaged(`Cannot read ${fileName(sequence, kind)}: ${result.message}`);
}

/** Reads and verifies the data of a chunk as it is stored. */
export function dataOf(walk: SourceWalk, chunk: PlannedChunk): Uint8Array {
  const { position, bytes, checksum } = chunk;
  if (bytes === 0) return new Uint8Array(0);
  walk.need(position, bytes);
  const records = walk.bytes.subarray(walk.at, walk.at + bytes);
  if (crc32(records) === checksum) return records;
  throw damaged(`Cannot read ${walk.name} at ${position}: records whose checksum does not match`);
}

/** Bytes that compaction reads ahead when the record batches to copy are consecutive in their file. */
export const WALK_BYTES = 64 << 10;

/** The start offsets of a job, by partition key. */
export function floorsFrom(pairs: Float64Array): ReadonlyMap<number, number> {
  const floors = new Map<number, number>();
  for (let i = 0; i < pairs.length; i += 2) floors.set(pairs[i] ?? 0, pairs[i + 1] ?? 0);
  return floors;
}

/** Lists the live record batches of some partitions in one file. Throws `FileError` if it is damaged. */
export function planArchive(files: ReadableFiles, job: ChunkSelection): Float64Array {
  const floors = floorsFrom(job.floors);
  const kept = new Map<number, number[]>();
  const chunk = new ChunkCursor();
  const reached = new Map<number, number>();
  const take = (position: number): void => {
    while (chunk.next()) {
      const { key, baseOffset, count } = chunk;
      const floor = floors.get(key);
      if (floor === undefined) continue;
      reached.set(key, baseOffset + count);
      if (baseOffset + count <= floor) continue;
      const list = kept.getOrInsertComputed(key, () => []);
      list.push(key, baseOffset, count, position + chunk.start, chunk.bytes, chunk.checksum);
      list.push(chunk.raftIndex, chunk.term, chunk.timestampMs, 0, 0, chunk.batchBytes);
    }
  };
  const { source, stretches } = job;
  if (stretches === undefined)
    visitSource(files, source, (bytes, view, at, header, position) => {
      chunk.open(bytes, view, at, header);
      take(position);
    });
  else {
    const walk = walkOf(files, source);
    const visit = (header: EntryHeader, position: number): void => {
      chunk.reset(walk.bytes, walk.view, walk.at, header);
      take(position);
    };
    const where = { stretches, validBytes: source.validBytes };
    visitStretches(walk, where, visit, (key) => reached.get(key) ?? 0);
  }
  const lists = [...kept].sort(([left], [right]) => left - right).map(([, list]) => list);
  const chunks = new Float64Array(lists.reduce((sum, list) => sum + list.length, 0));
  let at = 0;
  for (const list of lists) {
    chunks.set(list, at);
    at += list.length;
  }
  return chunks;
}

/** Reads a whole sealed segment or archive. Throws `FileError` if it is damaged. */
export function visitSource(
  files: ReadableFiles,
  source: ArchiveSource,
  visit: EntryVisitor,
): void {
  if (source.kind === "archive") {
    scanArchive(files, source, visit);
    return;
  }
  const name = fileName(source.sequence, "log");
  const { salt, validBytes: end, chain, lastIndex } = source;
  // Skip record checksums here: live records are verified when they are copied, and deleted ones do not matter.
  const scan = { salt, from: SEGMENT_DATA_START, end, chain, skipsRecords: true };
  const result = scanSegment(files, name, scan, visit);
  if (result.fault === undefined && result.chain.index === lastIndex) return;
  throw damaged(`Cannot read ${name} at ${result.position}: ${result.fault ?? "it ends early"}`);
}
