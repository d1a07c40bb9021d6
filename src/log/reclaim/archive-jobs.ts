// The background jobs of compaction: find the live records in a source file, write them to an archive file in steps, and
// write the archive's index. Source files do not change, and nothing refers to an archive before it is complete.

import { viewOf } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { COMMAND, CommandCursor } from "../../model/command-codec.ts";
import { damaged, type Files } from "../disk.ts";
import {
  encodeArchiveHeader,
  indexArchive,
  keptBytes,
  putKept,
  SourceWalk,
  scanArchive,
} from "../format/archive.ts";
import { fileName } from "../format/files.ts";
import { partitionKey } from "../format/offset-index.ts";
import { ENTRY_HEADER_BYTES, newEntryHeader, SEGMENT_DATA_START } from "../format/segment.ts";
import { type EntryVisitor, scanSegment } from "../format/segment-scan.ts";
import type {
  ArchivePlan,
  ArchiveSource,
  DeriveArchiveJob,
  PlanArchiveJob,
  WriteArchiveJob,
} from "../jobs.ts";
import type { LiveSegment } from "../live-segment.ts";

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
export const CHUNK_FIELDS = 9;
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
} as const;

/** Bytes that compaction reads ahead when the record batches to copy are consecutive in their file. */
const WALK_BYTES = 64 << 10;

/** Runs a `plan_archive` job: lists the record batches that compaction keeps from one file. Throws `FileError` if the file is damaged. */
export function planArchive(files: Files, job: PlanArchiveJob): ArchivePlan {
  const floors = new Map<number, number>();
  for (let i = 0; i < job.floors.length; i += 2)
    floors.set(job.floors[i] ?? 0, job.floors[i + 1] ?? 0);
  const kept = new Map<number, number[]>();
  const cursor = new CommandCursor();
  const visit: EntryVisitor = (bytes, view, at, header, position) => {
    let data = ENTRY_HEADER_BYTES;
    const commands = at + data + header.dataBytes;
    cursor.reset(bytes, view, commands, commands + header.commandBytes);
    while (cursor.next()) {
      if (cursor.kind !== COMMAND.chunk) continue;
      const start = data;
      data += cursor.chunkDataBytes;
      const key = partitionKey(cursor.topicId, cursor.partition);
      const floor = floors.get(key);
      const { chunkBaseOffset, chunkCount } = cursor;
      if (floor === undefined || chunkBaseOffset + chunkCount <= floor) continue;
      let list = kept.get(key);
      if (list === undefined) {
        list = [];
        kept.set(key, list);
      }
      list.push(key, chunkBaseOffset, chunkCount, position + start, cursor.chunkDataBytes);
      list.push(cursor.chunkChecksum, header.index, header.term, header.timestampMs);
    }
  };
  visitSource(files, job.source, visit);
  const lists = [...kept].sort(([left], [right]) => left - right).map(([, list]) => list);
  const chunks = new Float64Array(lists.reduce((sum, list) => sum + list.length, 0));
  let at = 0;
  for (const list of lists) {
    chunks.set(list, at);
    at += list.length;
  }
  return { chunks };
}

/** Reads a whole sealed segment or archive. Throws `FileError` if it is damaged. */
function visitSource(files: Files, source: ArchiveSource, visit: EntryVisitor): void {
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

/** Runs a `write_archive` job: copies live record batches into a new archive file. Throws `FileError` if records are damaged. */
export function writeArchive(files: Files, job: WriteArchiveJob): void {
  const name = fileName(job.sequence, "archive");
  const isFirst = job.position === SEGMENT_DATA_START;
  const stride = CHUNK_FIELDS + 1;
  let length = 0;
  for (let i = 0; i < job.chunks.length; i += stride)
    length += keptBytes(job.chunks[i + 1 + CHUNK.bytes] ?? 0);
  const piece = new Uint8Array(length);
  const view = viewOf(piece);
  const header = newEntryHeader();
  const walks = job.sources.map(
    (source) => new SourceWalk(files, fileName(source.sequence, source.kind), WALK_BYTES),
  );
  let at = 0;
  for (let i = 0; i < job.chunks.length; i += stride) {
    const field = (name: keyof typeof CHUNK): number => job.chunks[i + 1 + CHUNK[name]] ?? 0;
    const walk = walks[job.chunks[i] ?? 0];
    if (walk === undefined) throw damaged(`Cannot write ${name}: a chunk has no source`);
    const dataBytes = field("bytes");
    const dataStart = at + ENTRY_HEADER_BYTES;
    walk.need(field("position"), dataBytes);
    piece.set(walk.bytes.subarray(walk.at, walk.at + dataBytes), dataStart);
    if (crc32(piece.subarray(dataStart, dataStart + dataBytes)) !== field("checksum"))
      throw damaged(
        `Cannot read ${walk.name} at ${field("position")}: records whose checksum does not match`,
      );
    at += putKept(piece, view, at, header, {
      key: field("key"),
      baseOffset: field("baseOffset"),
      count: field("count"),
      bytes: dataBytes,
      checksum: field("checksum"),
      raftIndex: field("raftIndex"),
      term: field("term"),
      timestampMs: field("timestampMs"),
    });
  }
  if (isFirst) {
    files.remove(name);
    files.create(name);
    files.write(name, 0, encodeArchiveHeader(job.sequence, job.bytes, job.clusterId));
  }
  files.write(name, job.position, piece);
  files.sync(name);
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
