// Divides the records that a rewrite keeps into the pieces of its jobs. A piece has, for each record batch, the number of its
// source and the batch's fields of the plan.

import { SAMPLED } from "../compression/steps.ts";
import { keptBytes } from "../format/archive.ts";
import type { ArchivePlan } from "../jobs.ts";
import { READ_COST } from "../upkeep/lane.ts";
import { CHUNK, CHUNK_FIELDS, planBytes, plannedBytes, sourceBytes } from "./archive-jobs.ts";

/** Pieces of about `sampleBytes` at even distances. */
export function samplesOf(plans: readonly ArchivePlan[], sampleBytes: number): Float64Array[] {
  const total = planBytes(plans);
  const samples = SAMPLED.map((place) => ({ from: place * total, piece: [] as number[] }));
  let position = 0;
  for (const [i, { chunks }] of plans.entries())
    for (let at = 0; at < chunks.length; at += CHUNK_FIELDS) {
      const end = position + plannedBytes(chunks, at);
      for (const { from, piece } of samples)
        if (from < end && position < from + sampleBytes)
          piece.push(i, ...chunks.subarray(at, at + CHUNK_FIELDS));
      position = end;
    }
  return samples.map(({ piece }) => Float64Array.from(piece));
}

/** The bytes that a piece takes in a plain archive. */
export function pieceBytes(chunks: Float64Array): number {
  let bytes = 0;
  for (let at = 1; at < chunks.length; at += CHUNK_FIELDS + 1) bytes += plannedBytes(chunks, at);
  return bytes;
}

/**
 * Yields the record batches that compaction keeps, sorted by partition and offset, in groups of about `pieceBytes`. The
 * source files are in log order, so each partition's offsets already ascend.
 * @param blockBytes What a read decompresses, however small its batch is. 0 for files that are plain or kept in memory.
 */
export function* piecesOf(
  plans: readonly ArchivePlan[],
  pieceBytes: number,
  blockBytes: number,
): Generator<Float64Array> {
  const stride = CHUNK_FIELDS + 1;
  const heads = plans.map(() => 0);
  let piece: number[] = [];
  let bytes = 0;
  for (;;) {
    let key = Number.POSITIVE_INFINITY;
    for (const [i, { chunks }] of plans.entries())
      key = Math.min(key, chunks[heads[i] ?? 0] ?? Number.POSITIVE_INFINITY);
    if (key === Number.POSITIVE_INFINITY) break;
    for (const [i, { chunks }] of plans.entries()) {
      let at = heads[i] ?? 0;
      for (; at < chunks.length && chunks[at] === key; at += CHUNK_FIELDS) {
        piece.push(i, ...chunks.subarray(at, at + CHUNK_FIELDS));
        // A sifted batch is read whole, however little of it remains.
        const isSifted = chunks[at + CHUNK.siftedBytes] !== 0;
        const kept = isSifted ? keptBytes(sourceBytes(chunks, at)) : plannedBytes(chunks, at);
        const position = chunks[at + CHUNK.position] ?? 0;
        const jump = Math.abs(position - (chunks[at - CHUNK_FIELDS + CHUNK.position] ?? 0));
        bytes += Math.max(kept, Math.min(jump, blockBytes) * READ_COST);
        if (bytes < pieceBytes) continue;
        yield Float64Array.from(piece);
        piece = [];
        bytes = 0;
      }
      heads[i] = at;
    }
  }
  if (piece.length >= stride) yield Float64Array.from(piece);
}
