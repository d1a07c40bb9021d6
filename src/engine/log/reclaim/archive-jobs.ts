// The background jobs of compaction: find the live records in a source file, write them to an archive file in steps, and
// write the archive's index. Source files do not change, and nothing refers to an archive before it is complete.

import { assert } from "../../../base/lib/assert.ts";
import { viewOf } from "../../../base/lib/bytes.ts";
import { crc32 } from "../../../base/lib/checksum.ts";
import { openedBytes } from "../../../base/model/batches/open.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import { RecordCursor } from "../../../base/model/record.ts";
import { Sieve } from "../compaction/sieve.ts";
import { damaged, type Files, type ReadableFiles } from "../disk.ts";
import { indexArchive, keptBytes, putKept, SourceWalk, scanArchive } from "../format/archive.ts";
import { fileName } from "../format/files.ts";
import { partitionKey } from "../format/offset-index.ts";
import {
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  newEntryHeader,
  SEGMENT_DATA_START,
} from "../format/segment.ts";
import { type EntryVisitor, scanSegment } from "../format/segment-scan.ts";
import type {
  ArchivePlan,
  ArchiveSource,
  Content,
  DeriveArchiveJob,
  PlanArchiveJob,
} from "../jobs.ts";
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

/** Number of values that describe one record batch in a compaction plan (`ArchivePlan`). */
export const CHUNK_FIELDS = 12;
/** Order of a record batch's values in a compaction plan (`ArchivePlan`). `position` is where its records are in the source file. */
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
  /** Size of the records that compaction by key or an exact cut leaves; 0 if they are copied as they are. */
  siftedBytes: 10,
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
  siftedBytes: chunks[at + CHUNK.siftedBytes] ?? 0,
  batchBytes: chunks[at + CHUNK.batchBytes] ?? 0,
});

/** Appends a record batch to a plan. */
export function pushChunk(plan: number[], chunk: PlannedChunk): void {
  for (const name of CHUNK_NAMES) plan.push(chunk[name]);
}

/** Bytes that the record batch at `at` in a plan will take in the new archive. */
export function plannedBytes(chunks: Float64Array, at: number): number {
  const siftedBytes = chunks[at + CHUNK.siftedBytes] ?? 0;
  if (siftedBytes > 0) return keptBytes(siftedBytes);
  return keptBytes(chunks[at + CHUNK.bytes] ?? 0, chunks[at + CHUNK.batchBytes] !== 0);
}

/** The size as records of the source of the record batch at `at` in a plan. */
export const sourceBytes = (chunks: Float64Array, at: number): number =>
  chunks[at + CHUNK.batchBytes] || (chunks[at + CHUNK.bytes] ?? 0);

/** Bytes that all record batches of these plans will take in the new archive. */
export function planBytes(plans: readonly ArchivePlan[]): number {
  let bytes = 0;
  for (const { chunks } of plans)
    for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) bytes += plannedBytes(chunks, at);
  return bytes;
}

/** Whether a plan stores records of a whole batch, which shrink by another ratio than their source. */
export function opensBatch({ chunks }: ArchivePlan): boolean {
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS)
    if (chunks[at + CHUNK.batchBytes] !== 0 && chunks[at + CHUNK.siftedBytes] !== 0) return true;
  return false;
}

/** A reader for the record batches of a file. */
export const walkOf = (files: ReadableFiles, source: ArchiveSource): SourceWalk =>
  new SourceWalk(files, fileName(source.sequence, source.kind), WALK_BYTES);

/** Reads, verifies and opens the records of a chunk. They are valid until the next read. Throws `FileError` if they are damaged. */
export const recordsOf = (walk: SourceWalk, chunk: PlannedChunk): Uint8Array =>
  openedBytes(dataOf(walk, chunk));

function dataOf(walk: SourceWalk, chunk: PlannedChunk): Uint8Array {
  const { position, bytes, checksum } = chunk;
  if (bytes === 0) return new Uint8Array(0);
  walk.need(position, bytes);
  const records = walk.bytes.subarray(walk.at, walk.at + bytes);
  if (crc32(records) === checksum) return records;
  throw damaged(`Cannot read ${walk.name} at ${position}: records whose checksum does not match`);
}

/** Bytes that compaction reads ahead when the record batches to copy are consecutive in their file. */
export const WALK_BYTES = 64 << 10;

/** Runs a `plan_archive` job: lists the record batches that compaction keeps from one file. Throws `FileError` if the file is damaged. */
export function planArchive(files: ReadableFiles, job: PlanArchiveJob): ArchivePlan {
  const floors = new Map<number, number>();
  for (let i = 0; i < job.floors.length; i += 2)
    floors.set(job.floors[i] ?? 0, job.floors[i + 1] ?? 0);
  const kept = new Map<number, number[]>();
  const cursor = new CommandCursor();
  const reached = new Map<number, number>();
  const take = (header: EntryHeader, position: number): void => {
    let data = ENTRY_HEADER_BYTES;
    while (cursor.next()) {
      if (cursor.kind !== COMMAND.chunk) continue;
      const start = data;
      data += cursor.chunkDataBytes;
      const key = partitionKey(cursor.topicId, cursor.partition);
      const floor = floors.get(key);
      const { chunkBaseOffset, chunkCount } = cursor;
      if (floor === undefined) continue;
      reached.set(key, chunkBaseOffset + chunkCount);
      if (chunkBaseOffset + chunkCount <= floor) continue;
      let list = kept.get(key);
      if (list === undefined) {
        list = [];
        kept.set(key, list);
      }
      list.push(key, chunkBaseOffset, chunkCount, position + start, cursor.chunkDataBytes);
      list.push(cursor.chunkChecksum, header.index, header.term, header.timestampMs, 0, 0);
      list.push(cursor.chunkBatchBytes);
    }
  };
  const { source, stretches } = job;
  if (stretches === undefined)
    visitSource(files, source, (bytes, view, at, header, position) => {
      const commands = at + ENTRY_HEADER_BYTES + header.dataBytes;
      cursor.reset(bytes, view, commands, commands + header.commandBytes);
      take(header, position);
    });
  else {
    const walk = walkOf(files, source);
    const visit = (header: EntryHeader, position: number): void => {
      cursor.reset(walk.bytes, walk.view, walk.at, walk.at + header.commandBytes);
      take(header, position);
    };
    const where = { stretches, validBytes: source.validBytes };
    visitStretches(walk, where, visit, (key) => reached.get(key) ?? 0);
  }
  if (job.isExact === true) {
    const walk = walkOf(files, source);
    for (const [key, list] of kept) cutFirst(walk, list, floors.get(key) ?? 0);
  }
  const lists = [...kept].sort(([left], [right]) => left - right).map(([, list]) => list);
  const chunks = new Float64Array(lists.reduce((sum, list) => sum + list.length, 0));
  let at = 0;
  for (const list of lists) {
    chunks.set(list, at);
    at += list.length;
  }
  return { chunks };
}

/** Takes the records below `floor` out of the first batch of a partition's plan. A hole that reaches over `floor` stays whole. */
function cutFirst(walk: SourceWalk, list: number[], floor: number): void {
  const chunk = chunkAt(Float64Array.from(list.slice(0, CHUNK_FIELDS)), 0);
  if (chunk.baseOffset >= floor) return;
  const records = recordsOf(walk, chunk);
  const cursor = new RecordCursor().reset(records, 0, records.length, chunk.baseOffset);
  let [start, baseOffset] = [0, chunk.baseOffset];
  while (cursor.next() && cursor.offset < floor)
    [start, baseOffset] = [cursor.position, cursor.offset + 1];
  list[CHUNK.baseOffset] = baseOffset;
  list[CHUNK.count] = chunk.baseOffset + chunk.count - baseOffset;
  if (chunk.batchBytes > 0) {
    list[CHUNK.siftedBytes] = records.length - start;
    return;
  }
  list[CHUNK.position] = chunk.position + start;
  list[CHUNK.bytes] = chunk.bytes - start;
  list[CHUNK.checksum] = crc32(records.subarray(start));
}

/** Reads a whole sealed segment or archive. Throws `FileError` if it is damaged. */
function visitSource(files: ReadableFiles, source: ArchiveSource, visit: EntryVisitor): void {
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

/** Returns the plain bytes of a job's content, after `rest`. Throws `FileError` if a source is damaged. */
export function readContent(
  files: ReadableFiles,
  content: Content,
  rest: Uint8Array = new Uint8Array(0),
): Uint8Array {
  const bytes = new Uint8Array(rest.length + content.bytes);
  bytes.set(rest);
  const piece = bytes.subarray(rest.length);
  if ("chunks" in content) putChunks(files, content, piece);
  else if (files.read(content.name, content.position, piece) < piece.length)
    throw damaged(`Cannot read ${content.name} at ${content.position}: it ends early`);
  return bytes;
}

function putChunks(
  files: ReadableFiles,
  job: Extract<Content, { chunks: unknown }>,
  piece: Uint8Array,
): void {
  const stride = CHUNK_FIELDS + 1;
  const view = viewOf(piece);
  const header = newEntryHeader();
  const walks = job.sources.map((source) => walkOf(files, source));
  const sieve = job.order && new Sieve(job.order, files);
  let at = 0;
  for (let i = 0; i < job.chunks.length; i += stride) {
    const chunk = chunkAt(job.chunks, i + 1);
    const walk = walks[job.chunks[i] ?? 0];
    assert(walk !== undefined, "A chunk must have a source");
    const dataStart = at + ENTRY_HEADER_BYTES;
    if (chunk.siftedBytes === 0) piece.set(dataOf(walk, chunk), dataStart);
    else {
      const records = recordsOf(walk, chunk);
      const sifted = piece.subarray(dataStart, dataStart + chunk.siftedBytes);
      // Without a sieve, this is a whole batch whose first records are deleted.
      if (sieve === undefined) sifted.set(records.subarray(-sifted.length));
      chunk.bytes = sieve?.sift(chunk, records, sifted) ?? sifted.length;
      assert(chunk.bytes === sifted.length, "A chunk must be sifted as it was planned");
      chunk.checksum = crc32(sifted);
      chunk.baseOffset -= chunk.lead;
      chunk.count += chunk.lead;
    }
    at += putKept(piece, view, at, header, chunk);
  }
}

/** Runs a `derive_archive` job: verifies a new archive file and writes its index. Throws `FileError` if the archive is damaged. */
export function deriveArchive(files: Files, job: DeriveArchiveJob): void {
  const index = indexArchive(files, job);
  const indexName = fileName(job.sequence, "index");
  files.remove(indexName);
  files.create(indexName);
  files.write(indexName, 0, index.encode(job.sequence, job.clusterId));
  files.sync(indexName);
  files.syncDirectory();
}
