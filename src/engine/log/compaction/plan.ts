// The plan of the file that compaction by key is working on: a list of its chunks, `CHUNK_FIELDS` numbers each. A file of small
// records has half a million chunks, so the plan stays on the thread of the jobs. The pass knows only the numbers of its fragments.
//
//   plan_keys      lists the chunks of the compacted partitions, in fragments
//   map_keys       notes the keys of a fragment in the key map; or
//   filter_chunks  finds out what remains of a fragment, for one fragment after the other
//   plan_others    adds the chunks of all other partitions, if the file is worth a rewrite
//   lay_out_plan   divides the result into the ranges that the rewriter's jobs write
//   drop_plan      frees all of it

import { assert } from "../../../base/lib/assert.ts";
import type { Files, ReadableFiles } from "../disk.ts";
import { KEPT_OVERHEAD_BYTES } from "../format/archive.ts";
import type {
  ArchiveSource,
  JobResult,
  KeyFragment,
  PlanJob,
  PlanKeysJob,
  Remains,
} from "../jobs.ts";
import {
  CHUNK,
  CHUNK_FIELDS,
  planArchive,
  readingFile,
  sourceBytes,
} from "../reclaim/archive-jobs.ts";
import type { FilterSpec } from "./filter-spec.ts";
import { filterChunks, mapKeys } from "./key-jobs.ts";
import { encodeFragment, type Fragment, layOutPlan } from "./plan-layout.ts";

const NO_CHUNKS: Float64Array = new Float64Array(0);

interface Plan {
  readonly source: ArchiveSource;
  /** The chunks of the compacted partitions. */
  own: readonly Float64Array[];
  /** What remains of the fragments that are filtered. A hole at their end may yet join the next chunk. */
  filtered: Float64Array[];
  hole: Float64Array;
  remains: Remains;
  /** All chunks of the new archive, and how they are filtered. */
  whole?: { readonly chunks: Float64Array; readonly spec: FilterSpec };
  pieces: Fragment[];
}

const plans = new WeakMap<Files, Plan>();

function planOf(directory: Files): Plan {
  const plan = plans.get(directory);
  assert(plan !== undefined, "A plan must have begun");
  return plan;
}

/** Runs a job on the plan of a directory. Throws `FileError` if its file is damaged. */
export function runPlan(directory: Files, files: ReadableFiles, job: PlanJob): JobResult {
  if (job.kind === "drop_plan" || job.kind === "plan_keys") plans.delete(directory);
  if (job.kind === "drop_plan") return {};
  if (job.kind === "plan_keys") {
    const own = [...piecesOf(settled(planArchive(files, job), job.limits), job.pieceBytes)];
    const remains = { chunks: 0, dataBytes: 0, savedBytes: 0 };
    plans.set(directory, {
      source: job.source,
      own,
      filtered: [],
      hole: NO_CHUNKS,
      remains,
      pieces: [],
    });
    return { planned: own.map(describe) };
  }
  const plan = planOf(directory);
  const { source } = plan;
  if (job.kind === "plan_others") {
    const chunks = byPartition(joined([...plan.filtered, plan.hole]), planArchive(files, job));
    [plan.whole, plan.own, plan.filtered] = [{ chunks, spec: job.spec }, [], []];
    return {};
  }
  if (job.kind === "lay_out_plan") {
    assert(plan.whole !== undefined, "A plan must be complete");
    plan.pieces = [];
    return { laidOut: layOutPlan(plan.whole.chunks, job, plan.pieces) };
  }
  const [piece = NO_CHUNKS, { spec }] = [plan.own[job.piece], job];
  if (job.kind === "map_keys") return { mapped: mapKeys(files, { source, chunks: piece, spec }) };
  const { chunks, ...found } = filterChunks(files, {
    source,
    chunks: joined([plan.hole, piece]),
    spec,
  });
  const isOpen = chunks[chunks.length - CHUNK_FIELDS + CHUNK.count] === 0;
  const closed = chunks.subarray(0, chunks.length - (isOpen ? CHUNK_FIELDS : 0));
  plan.filtered.push(closed);
  plan.hole = chunks.subarray(closed.length);
  plan.remains = withChunks(plan.remains, closed);
  return { filtered: { ...found, remains: withChunks(plan.remains, plan.hole) } };
}

/** The entries of a fragment that `lay_out_plan` has returned. Throws `FileError` if the plan's file is damaged. */
export function readPiece(directory: Files, files: ReadableFiles, number: number): Uint8Array {
  const { source, whole, pieces } = planOf(directory);
  const piece = pieces[number];
  assert(whole !== undefined && piece !== undefined, "A plan must be laid out");
  return readingFile(source, () => encodeFragment(files, source, whole.spec, piece));
}

/** The chunks within the limits of their partitions. Append times never decrease, so this leaves out only the end of each. */
function settled(chunks: Float64Array, limits: PlanKeysJob["limits"]): Float64Array {
  if (limits === undefined) return chunks;
  let end = 0;
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
    const { youngMs = 0, endOffset = 0 } = limits.get(chunks[at + CHUNK.key] ?? 0) ?? {};
    const nextOffset = (chunks[at + CHUNK.baseOffset] ?? 0) + (chunks[at + CHUNK.count] ?? 0);
    if ((chunks[at + CHUNK.timestampMs] ?? 0) > youngMs || nextOffset > endOffset) continue;
    if (end < at) chunks.copyWithin(end, at, at + CHUNK_FIELDS);
    end += CHUNK_FIELDS;
  }
  return chunks.subarray(0, end);
}

function describe(chunks: Float64Array): KeyFragment {
  const keys: number[] = [];
  let readBytes = 0;
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
    const key = chunks[at + CHUNK.key] ?? 0;
    if (key !== keys.at(-1)) keys.push(key);
    readBytes += KEPT_OVERHEAD_BYTES + (chunks[at + CHUNK.bytes] ?? 0);
  }
  return { keys, readBytes };
}

function withChunks(remains: Remains, chunks: Float64Array): Remains {
  let { dataBytes, savedBytes } = remains;
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
    const filteredBytes = chunks[at + CHUNK.filteredBytes] ?? 0;
    const bytes = chunks[at + CHUNK.bytes] ?? 0;
    dataBytes += filteredBytes || bytes;
    if (filteredBytes === 0) savedBytes += sourceBytes(chunks, at) - bytes;
  }
  return { chunks: remains.chunks + chunks.length / CHUNK_FIELDS, dataBytes, savedBytes };
}

/** Divides a plan into parts with about `pieceBytes` of records. */
function* piecesOf(chunks: Float64Array, pieceBytes: number): Generator<Float64Array> {
  let from = 0;
  let bytes = 0;
  for (let end = CHUNK_FIELDS; end <= chunks.length; end += CHUNK_FIELDS) {
    bytes += sourceBytes(chunks, end - CHUNK_FIELDS);
    if (bytes < pieceBytes && end < chunks.length) continue;
    yield chunks.subarray(from, end);
    from = end;
    bytes = 0;
  }
}

function joined(parts: readonly Float64Array[]): Float64Array {
  const whole = new Float64Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** Merges two plans of different partitions into one that is sorted by partition. */
function byPartition(left: Float64Array, right: Float64Array): Float64Array {
  const whole = new Float64Array(left.length + right.length);
  for (let i = 0, j = 0; i + j < whole.length; ) {
    const isLeft = (left[i + CHUNK.key] ?? Infinity) < (right[j + CHUNK.key] ?? Infinity);
    const [from, at] = isLeft ? [left, i] : [right, j];
    whole.set(from.subarray(at, at + CHUNK_FIELDS), i + j);
    if (isLeft) i += CHUNK_FIELDS;
    else j += CHUNK_FIELDS;
  }
  return whole;
}
