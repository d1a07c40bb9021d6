// The background jobs of compaction by key. Each reads a few chunks of one file, and changes no
// file. A chunk is a run of consecutive records of one partition.
//
// A pass needs the last offset of each key before it can drop a record, so there are two jobs:
//
// 1. `mapKeys` notes the offset of each keyed record in the key map, except for aborted records. It
//    also reports the range of offsets that has tombstones. When the map is full, it stops, and
//    `mappedTo` tells where the next job continues.
// 2. `filterChunks` passes each chunk through the compaction filter (`CompactionFilter`), and returns the plan
//    of the new file with the size that remains of each chunk. The rewriter copies the records
//    later.
//
// The remaining records must keep their offsets, so removed ones leave a hole. A chunk that loses
// all records becomes the `lead`, the hole at the start, of the next chunk of its partition. For
// example, if offsets 0 to 9 all go and 10 to 19 stay, the plan has one chunk with a lead of 10. A
// hole stays a chunk of its own if no adjacent chunk follows, or if the next one is a whole Kafka
// batch that loses nothing.

import { assert } from "../../../base/lib/assert.ts";
import { AbortedRuns } from "../../../base/model/holes.ts";
import { holeSize, RecordCursor } from "../../../base/model/record.ts";
import type { ReadableFiles } from "../disk.ts";
import type {
  ArchiveSource,
  FilteredChunks as Found,
  MappedKeys,
  MappedPartition,
} from "../jobs.ts";
import {
  CHUNK_FIELDS,
  chunkAt,
  type PlannedChunk,
  pushChunk,
  readingFile,
  recordsOf,
  walkOf,
} from "../reclaim/archive-jobs.ts";
import { CompactionFilter } from "./filter.ts";
import type { FilterSpec } from "./filter-spec.ts";
import { KeyMap } from "./key-map.ts";

/** Some chunks of a file's plan, and what the pass does in their partitions. */
interface KeyJob {
  readonly source: ArchiveSource;
  readonly chunks: Float64Array;
  readonly spec: FilterSpec;
}

/** With the plan for these chunks. If its last chunk is only a hole (`count` 0), the next job can join it. */
type FilteredChunks = Omit<Found, "remains"> & { readonly chunks: Float64Array };

/** Runs a `map_keys` job. Throws `FileError` if records are damaged. */
export const mapKeys = (files: ReadableFiles, job: KeyJob): MappedKeys =>
  readingFile(job.source, () => mapped(files, job));

/** Runs a `filter_chunks` job. A chunk without records joins the next one of its partition. Throws `FileError` if records are damaged. */
export const filterChunks = (files: ReadableFiles, job: KeyJob): FilteredChunks =>
  readingFile(job.source, () => filtered(files, job));

function mapped(files: ReadableFiles, { source, chunks, spec }: KeyJob): MappedKeys {
  const map = new KeyMap(spec.map);
  const walk = walkOf(files, source);
  const cursor = new RecordCursor();
  const partitions = new Map<number, MappedPartition>();
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
    const chunk = chunkAt(chunks, at);
    const { key, baseOffset } = chunk;
    const wanted = spec.partitions.get(key);
    assert(wanted !== undefined, `Partition ${key} must be part of the pass`);
    const { mappedTo, cleanTo, purgeTo } = wanted;
    const aborted = new AbortedRuns(wanted.aborted);
    const seen = partitions.get(key) ?? { mappedTo, tombstonesFrom: Infinity, tombstonesTo: 0 };
    partitions.set(key, seen);
    const records = recordsOf(walk, chunk);
    cursor.reset(records, 0, records.length, baseOffset);
    while (cursor.next()) {
      const { offset, isNull, keyStart, keyEnd } = cursor;
      if (offset < mappedTo || keyStart < 0 || aborted.has(offset)) continue;
      map.find(key, records.subarray(keyStart, keyEnd));
      if (!map.note(offset, isNull && offset < cleanTo)) {
        seen.mappedTo = offset;
        return { partitions, isFull: true };
      }
      if (!isNull || offset < purgeTo) continue;
      seen.tombstonesFrom = Math.min(seen.tombstonesFrom, offset);
      seen.tombstonesTo = offset + 1;
    }
    seen.mappedTo = baseOffset + chunk.count;
  }
  return { partitions, isFull: false };
}

function filtered(files: ReadableFiles, { source, chunks, spec }: KeyJob): FilteredChunks {
  const filter = new CompactionFilter(spec, files);
  const walk = walkOf(files, source);
  const plan: number[] = [];
  let hole: PlannedChunk | undefined;
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
    const chunk = chunkAt(chunks, at);
    const isNext = hole?.key === chunk.key && hole.baseOffset === chunk.baseOffset;
    // A chunk's count has 32 bits.
    const joined = isNext && (hole?.lead ?? 0) + chunk.count < 2 ** 31 ? hole : undefined;
    if (joined !== undefined) chunk.lead = joined.lead;
    else if (hole !== undefined) pushChunk(plan, hole);
    hole = undefined;
    if (!spec.partitions.has(chunk.key)) {
      pushChunk(plan, chunk);
      continue;
    }
    const before = filter.removed;
    const size = filter.apply(chunk, recordsOf(walk, chunk));
    if (!filter.hasRecords) {
      const lead = chunk.lead + chunk.count;
      const baseOffset = chunk.baseOffset + chunk.count;
      const filteredBytes = holeSize(lead);
      hole = {
        ...chunk,
        baseOffset,
        lead,
        filteredBytes,
        count: 0,
        bytes: 0,
        checksum: 0,
        batchBytes: 0,
      };
      continue;
    }
    // A batch that loses nothing stays whole, so the hole before it remains a chunk of its own.
    if (joined !== undefined && chunk.batchBytes > 0 && filter.removed === before) {
      pushChunk(plan, joined);
      chunk.lead = 0;
    }
    if (filter.removed > before || chunk.lead > 0) chunk.filteredBytes = size;
    pushChunk(plan, chunk);
  }
  if (hole !== undefined) pushChunk(plan, hole);
  return { chunks: Float64Array.from(plan), removed: filter.removed, isForced: filter.isForced };
}
