// The two ways in which a rewrite gets the entries of its archive: all live chunks of some files, or those of a plan that
// compaction by key has made.

import { assert } from "../../../base/lib/assert.ts";
import type { SieveOrder } from "../compaction/sieve-order.ts";
import { SAMPLED, type Steps } from "../compression/steps.ts";
import { laidOutBytes } from "../format/archive-layout.ts";
import type { ArchiveForm } from "../format/chunks.ts";
import type { ArchivePlan, ArchiveSource, Content, DiskJob } from "../jobs.ts";
import type { LogTuning } from "../tuning.ts";
import { READ_COST } from "../upkeep/lane.ts";
import { CHUNK, CHUNK_FIELDS, keptChunksOf, opensBatch, sourceBytes } from "./archive-jobs.ts";
import { WINDOW } from "./draft.ts";

/** The entries of a new archive. */
export interface Contents {
  readonly bytes: number;
  /** The size of the window in which they are built, if there is one. */
  readonly memoryBytes?: number;
  /** About what they take when compressed in the order of time. */
  readonly timeBytes: number | undefined;
  /** Whether records of the sources are left out. */
  readonly isDropping: boolean;
  /** Whether it stores records of a whole batch, which shrink by another ratio than their source. */
  readonly opensBatch: boolean;
  /** Parts by which to judge how well it compresses. */
  readonly samples: () => readonly Content[];
  /** All parts in order, and before them the jobs that they need. */
  readonly pieces: Iterable<Content | DiskJob>;
}

/** A file, and pairs of partition key and start offset for the partitions that have live records in it. */
export interface LiveSource {
  readonly source: ArchiveSource;
  readonly floors: Float64Array;
}

/** The live chunks of adjacent files. @param isExact Whether a chunk in which a start offset lies loses its deleted records. */
export function* liveContents(
  sources: readonly LiveSource[],
  form: ArchiveForm,
  tuning: LogTuning,
  isExact: boolean,
): Steps<Contents> {
  const { compressBlockBytes, reclaimPieceBytes } = tuning;
  yield { kind: "begin_draft", form, blockBytes: compressBlockBytes };
  for (const { source, floors } of sources)
    yield { kind: "measure_source", source, floors, isExact, readBytes: source.validBytes };
  const windowBytes = Math.min(tuning.rewriteWindowBytes, tuning.rewriteMemoryBytes);
  const drafted = (yield { kind: "close_draft", windowBytes })?.drafted;
  assert(drafted !== undefined, "A close_draft job must return the windows");
  const { windows } = drafted;
  const fills = (window: number): DiskJob[] =>
    sources.map(({ source }, number) => {
      const readBytes = source.validBytes / windows.length;
      return { kind: "fill_window", window, number, readBytes };
    });
  const part = (window: number, position: number, bytes: number): Content => ({
    name: WINDOW,
    position,
    bytes: Math.min(bytes, (windows[window] ?? 0) - position),
  });
  function* pieces(): Generator<Content | DiskJob> {
    for (const [window, bytes] of windows.entries()) {
      if (window > 0) yield* fills(window);
      for (let at = 0; at < bytes; at += reclaimPieceBytes)
        yield part(window, at, reclaimPieceBytes);
    }
  }
  if (windows.length > 0) for (const fill of fills(0)) yield fill;
  return {
    ...drafted,
    bytes: windows.reduce((sum, bytes) => sum + bytes, 0),
    memoryBytes: windows.reduce((most, bytes) => Math.max(most, bytes), 0),
    samples: () =>
      SAMPLED.map((at) => part(0, Math.floor(at * (windows[0] ?? 0)), compressBlockBytes)),
    pieces: pieces(),
  };
}

/** What compaction by key has left of a file. */
export interface SiftedSource {
  readonly source: ArchiveSource;
  readonly plan: ArchivePlan;
  readonly order: SieveOrder;
  /** What a read decompresses, however small its chunk is. 0 for a file that is plain or kept in memory. */
  readonly blockBytes: number;
}

/** The chunks of a plan. */
export function* siftedContents(
  { source, plan, order, blockBytes }: SiftedSource,
  form: ArchiveForm,
  { compressBlockBytes, reclaimPieceBytes }: LogTuning,
): Steps<Contents> {
  const inTime = { chunks: inTimeOrder(plan.chunks), form: { ...form, isInTime: true } };
  const chosen = form.isInTime ? inTime : { chunks: plan.chunks, form };
  const piecesFrom = (all: typeof chosen, at: number, bytes: number) =>
    piecesOf(all.chunks.subarray(at * CHUNK_FIELDS), bytes, blockBytes).map(
      (chunks): Content => ({
        chunks,
        source,
        order,
        form: all.form,
        bytes: laidOutBytes(all.form, keptChunksOf(chunks)),
      }),
    );
  const samplesOf = (all: typeof chosen): Content[] =>
    sampledChunks(all.chunks).flatMap((at) =>
      piecesFrom(all, at, compressBlockBytes).take(1).toArray(),
    );
  const pieces = piecesFrom(chosen, 0, reclaimPieceBytes).toArray();
  const bytes = pieces.reduce((sum, piece) => sum + piece.bytes, 0);
  const sampled =
    bytes === 0
      ? undefined
      : yield { kind: "sample_blocks", blockBytes: compressBlockBytes, samples: samplesOf(inTime) };
  return {
    bytes,
    timeBytes: sampled?.share && sampled.share * bytes,
    isDropping: true,
    opensBatch: opensBatch(plan),
    samples: () => samplesOf(chosen),
    pieces,
  };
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
  const order = Uint32Array.from(positions.keys()).sort(
    (left, right) => (positions[left] ?? 0) - (positions[right] ?? 0) || left - right,
  );
  const sorted = new Float64Array(chunks.length);
  for (const [to, from] of order.entries())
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
    // A sifted batch is read whole, however little of it remains.
    const isSifted = chunks[at + CHUNK.siftedBytes] !== 0;
    const read = isSifted ? sourceBytes(chunks, at) : (chunks[at + CHUNK.bytes] ?? 0);
    const position = chunks[at + CHUNK.position] ?? 0;
    const jump = Math.abs(position - (chunks[at - CHUNK_FIELDS + CHUNK.position] ?? 0));
    bytes += Math.max(read + 8 * CHUNK_FIELDS, Math.min(jump, blockBytes) * READ_COST);
    if (bytes < pieceBytes && at + CHUNK_FIELDS < chunks.length) continue;
    yield chunks.slice(from, at + CHUNK_FIELDS);
    [from, bytes] = [at + CHUNK_FIELDS, 0];
  }
}
