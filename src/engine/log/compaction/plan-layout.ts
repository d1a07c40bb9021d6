// Turns the plan of a file into the entries of its archive, fragment by fragment. It runs on the thread of the jobs.

import { assert } from "../../../base/lib/assert.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { SAMPLED } from "../compression/steps.ts";
import type { ReadableFiles } from "../disk.ts";
import { laidOutBytes, layOut } from "../format/archive-layout.ts";
import type { ArchiveForm } from "../format/chunks.ts";
import type { ArchiveSource, Content, LaidOut, LayOutJob } from "../jobs.ts";
import { READ_COST } from "../maintenance/task-runner.ts";
import {
  CHUNK,
  CHUNK_FIELDS,
  dataOf,
  keptChunksOf,
  recordsOf,
  sourceBytes,
  walkOf,
} from "../reclaim/archive-jobs.ts";
import { CompactionFilter } from "./filter.ts";
import type { FilterSpec } from "./filter-spec.ts";

/** Chunks of a plan that one job encodes. */
export interface Fragment {
  readonly chunks: Float64Array;
  readonly form: ArchiveForm;
}

/** Divides a plan into fragments, and takes samples in its order and in that of time. The result names each by its place in `all`. */
export function layOutPlan(
  chunks: Float64Array,
  { form, blockBytes, pieceBytes, sampleBytes }: LayOutJob,
  all: Fragment[],
): LaidOut {
  const inTime = { chunks: inTimeOrder(chunks), form: { ...form, isInTime: true } };
  const chosen = form.isInTime ? inTime : { chunks, form };
  const piecesFrom = (whole: Fragment, at: number, bytes: number) =>
    piecesOf(whole.chunks.subarray(at * CHUNK_FIELDS), bytes, blockBytes).map(
      (part): Content => ({
        piece: all.push({ chunks: part, form: whole.form }) - 1,
        bytes: laidOutBytes(whole.form, keptChunksOf(part)),
      }),
    );
  const samplesOf = (whole: Fragment): Content[] =>
    sampledChunks(whole.chunks).flatMap((at) =>
      piecesFrom(whole, at, sampleBytes).take(1).toArray(),
    );
  return {
    pieces: piecesFrom(chosen, 0, pieceBytes).toArray(),
    samples: samplesOf(chosen),
    timeSamples: samplesOf(inTime),
    opensBatch: opensBatch(chunks),
  };
}

/** Encodes a fragment. Throws `FileError` or `DamagedRecords` if its source is damaged. */
export function encodeFragment(
  files: ReadableFiles,
  source: ArchiveSource,
  spec: FilterSpec,
  { chunks, form }: Fragment,
): Uint8Array {
  const walk = walkOf(files, source);
  const filter = new CompactionFilter(spec, files);
  return layOut(form, [...keptChunksOf(chunks)], ({ planned, checksum }) => {
    if (planned.filteredBytes === 0) return { data: dataOf(walk, planned), checksum };
    const data = new Uint8Array(planned.filteredBytes);
    const bytes = filter.apply(planned, recordsOf(walk, planned), data);
    assert(bytes === data.length, "A chunk must be filtered as it was planned");
    return { data, checksum: crc32(data) };
  });
}

/** Whether a plan stores records of a whole batch, which shrink by another ratio than their source. */
function opensBatch(chunks: Float64Array): boolean {
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS)
    if (chunks[at + CHUNK.batchBytes] !== 0 && chunks[at + CHUNK.filteredBytes] !== 0) return true;
  return false;
}

/** Where samples begin. They are spread by bytes, since many small chunks may compress unlike a few large ones. */
function sampledChunks(chunks: Float64Array): number[] {
  const ends = new Float64Array(chunks.length / CHUNK_FIELDS);
  let total = 0;
  for (let i = 0; i < ends.length; i++) {
    total += chunks[i * CHUNK_FIELDS + CHUNK.bytes] ?? 0;
    ends[i] = total;
  }
  return SAMPLED.map((at) => ends.findIndex((end) => end >= at * total));
}

/** The chunks of a plan in the order of their source. */
function inTimeOrder(chunks: Float64Array): Float64Array {
  const positions = new Float64Array(chunks.length / CHUNK_FIELDS);
  for (let i = 0, at = 0; at < chunks.length; i++, at += CHUNK_FIELDS) {
    // A hole has no position of its own, and stays behind the chunk before it.
    const follows = chunks[at + CHUNK.key] === chunks[at - CHUNK_FIELDS + CHUNK.key];
    positions[i] = Math.max(
      chunks[at + CHUNK.position] ?? 0,
      follows ? (positions[i - 1] ?? 0) : 0,
    );
  }
  const spec = Uint32Array.from(positions.keys()).sort(
    (left, right) => (positions[left] ?? 0) - (positions[right] ?? 0) || left - right,
  );
  const sorted = new Float64Array(chunks.length);
  for (const [to, from] of spec.entries())
    sorted.set(chunks.subarray(from * CHUNK_FIELDS, (from + 1) * CHUNK_FIELDS), to * CHUNK_FIELDS);
  return sorted;
}

/** Divides a plan into parts that each take about as long as writing `pieceBytes`. */
function* piecesOf(
  chunks: Float64Array,
  pieceBytes: number,
  blockBytes: number,
): Generator<Float64Array, undefined> {
  let [from, bytes] = [0, 0];
  for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
    // A filtered batch is read whole, however little of it remains.
    const isFiltered = chunks[at + CHUNK.filteredBytes] !== 0;
    const read = isFiltered ? sourceBytes(chunks, at) : (chunks[at + CHUNK.bytes] ?? 0);
    const position = chunks[at + CHUNK.position] ?? 0;
    const jump = Math.abs(position - (chunks[at - CHUNK_FIELDS + CHUNK.position] ?? 0));
    bytes += Math.max(read + 8 * CHUNK_FIELDS, Math.min(jump, blockBytes) * READ_COST);
    if (bytes < pieceBytes && at + CHUNK_FIELDS < chunks.length) continue;
    yield chunks.subarray(from, at + CHUNK_FIELDS);
    [from, bytes] = [at + CHUNK_FIELDS, 0];
  }
}
