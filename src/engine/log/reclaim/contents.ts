// The two ways in which a rewrite gets the entries of its archive: all live chunks of some files, or those of a plan that
// compaction by key has made.

import { assert } from "../../../base/lib/assert.ts";
import { SAMPLED, type Steps } from "../compression/steps.ts";
import type { ArchiveForm } from "../format/chunks.ts";
import type { ArchiveSource, Content, DiskJob } from "../jobs.ts";
import type { LogTuning } from "../tuning.ts";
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

/**
 * The chunks that compaction by key has left of a file, which the thread of the jobs has in its plan.
 * @param blockBytes What a read decompresses, however small its chunk is. 0 for a file that is plain or kept in memory.
 */
export function* filteredContents(
  blockBytes: number,
  form: ArchiveForm,
  { compressBlockBytes: sampleBytes, reclaimPieceBytes: pieceBytes }: LogTuning,
): Steps<Contents> {
  const laidOut = (yield { kind: "lay_out_plan", form, blockBytes, pieceBytes, sampleBytes })
    ?.laidOut;
  assert(laidOut !== undefined, "A lay_out_plan job must return the pieces");
  const { pieces, samples, timeSamples, opensBatch } = laidOut;
  const bytes = pieces.reduce((sum, piece) => sum + piece.bytes, 0);
  const sampled =
    bytes === 0
      ? undefined
      : yield { kind: "sample_blocks", blockBytes: sampleBytes, samples: timeSamples };
  const timeBytes = sampled?.share && sampled.share * bytes;
  return { bytes, timeBytes, isDropping: true, opensBatch, samples: () => samples, pieces };
}
