// Writes the derived files of a segment or archive: its index, and for a segment its delta. Each is written only after all of
// its source has been verified. The jobs can be interrupted at any point: a start treats an incomplete file as a damaged one.

import { CommandCursor } from "../../../base/model/command-codec.ts";
import { damaged, FileError, type Files, isMissing, isUnreadable } from "../disk.ts";
import { indexArchive } from "../format/archive.ts";
import { fileName } from "../format/files.ts";
import { readSummary, writeIndex } from "../format/index-file.ts";
import { GrowingIndex, type IndexSummary } from "../format/offset-index.ts";
import { type ChainEnd, ENTRY_HEADER_BYTES } from "../format/segment.ts";
import { verifySegment } from "../format/segment-scan.ts";
import type { DeriveArchiveJob, DeriveJob, JobResult, Rederived, RederiveJob } from "../jobs.ts";
import { LOG_TUNING } from "../tuning.ts";
import { DeltaBuilder } from "./delta.ts";
import type { KeyMemory } from "./ranged-items.ts";
import { isUsableDelta } from "./state-file.ts";

type Source = Omit<DeriveJob, "kind">;
type Identity = Pick<Source, "sequence" | "clusterId">;

/** Runs a `derive_segment` job. Throws `FileError` if the segment is damaged. */
export function deriveSegment(files: Files, job: DeriveJob): JobResult {
  const { index, delta, end } = scan(files, job);
  try {
    return { index: writeTables(files, job, index, delta, end), hasKeys: delta.hasKeys };
  } catch (error) {
    // The retry may run in another queue, so no later job may remove these files.
    if (error instanceof FileError && error.kind === "no_space")
      for (const kind of ["index", "delta"] as const) files.remove(fileName(job.sequence, kind));
    throw error;
  }
}

/** Runs a `derive_archive` job, which also verifies a new archive. Throws `FileError` if the archive is damaged. */
export function deriveArchive(files: Files, job: DeriveArchiveJob): JobResult {
  const index = writeIndex(files, indexArchive(files, job), job);
  files.syncDirectory();
  return { index };
}

/** Runs a `rederive` job. Throws `FileError` only if a new file cannot be written. */
export function rederive(files: Files, job: RederiveJob): Rederived {
  const { sequence, clusterId, sourceKind, checksum } = job;
  const found = readSummary(files, sequence, clusterId);
  const index = found?.checksum === checksum ? found : undefined;
  const isDeltaUnusable = job.hasDelta && !isUsableDelta(files, job);
  const unusable = [
    ...(index === undefined ? (["index"] as const) : []),
    ...(isDeltaUnusable ? (["delta"] as const) : []),
  ];
  if (unusable.length === 0) return { unusable, index };
  const name = fileName(sequence, sourceKind);
  try {
    if (job.isPlaceholder)
      throw damaged(`Cannot read ${name}: it stands for the loss of an earlier repair`);
    const scanned = sourceKind === "log" ? scan(files, job, isDeltaUnusable) : undefined;
    const written = index ?? writeIndex(files, scanned?.index ?? indexArchive(files, job), job);
    if (scanned && isDeltaUnusable)
      writeDelta(files, job, scanned.index, scanned.delta, scanned.end);
    files.syncDirectory();
    return { unusable, index: written };
  } catch (error) {
    const isOfSource = (isUnreadable(error) || isMissing(error)) && error.message.includes(name);
    if (!isOfSource) throw error;
    return { unusable, index, sourceDamage: error.message };
  }
}

function scan(files: Files, job: Source, wantsDelta = true) {
  const index = new GrowingIndex(job.pointSpacingBytes);
  const delta = new DeltaBuilder(keyMemoryOf(files, job));
  const end = verifySegment(files, job, (bytes, view, at, header, position) => {
    index.addEntry(bytes, view, at, header, position);
    const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
    if (wantsDelta) delta.addCommands(bytes, view, start, start + header.commandBytes);
  });
  return { index, delta, end };
}

const keyMemoryOf = (files: Files, job: Source): KeyMemory => ({
  bytesMax: job.deltaKeyBytes ?? LOG_TUNING.deltaKeyBytes,
  readAgain: (visit) => {
    const cursor = new CommandCursor();
    verifySegment(files, job, (bytes, view, at, header) => {
      const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
      for (cursor.reset(bytes, view, start, start + header.commandBytes); cursor.next(); )
        visit(cursor);
    });
  },
});

/** Writes the index and the delta of a segment that ends at `end`. Replaces files that an interrupted job has left. */
export function writeTables(
  files: Files,
  identity: Identity,
  index: GrowingIndex,
  delta: DeltaBuilder,
  end: ChainEnd,
): IndexSummary {
  const summary = writeIndex(files, index, identity);
  writeDelta(files, identity, index, delta, end);
  files.syncDirectory();
  return summary;
}

function writeDelta(
  files: Files,
  { sequence, clusterId }: Identity,
  index: GrowingIndex,
  delta: DeltaBuilder,
  end: ChainEnd,
): void {
  const name = fileName(sequence, "delta");
  for (const range of index.ranges()) delta.addProgress(range.key, range.nextOffset, range.bytes);
  files.remove(name);
  delta.write(files, name, sequence, clusterId, end);
}
