// Runs the log's background jobs. Each can be interrupted after any file operation, and run again after a restart.

import { assertNever } from "../../base/lib/assert.ts";
import { KeySpill } from "./compaction/key-spill.ts";
import { readPiece, runPlan } from "./compaction/plan.ts";
import { compressBlocks, finishBlocks, sampleBlocks } from "./compression/compress-jobs.ts";
import { keepSources, sourcesIn } from "./compression/kept-sources.ts";
import { PlainFiles } from "./compression/plain-files.ts";
import { damaged, FileError, type Files, type ReadableFiles } from "./disk.ts";
import { MANIFEST_FILE, META_FILE } from "./format/metadata.ts";
import { hasSmallFile, replaceFile, writeSlot } from "./format/small-files.ts";
import type { Content, DiskJob, JobResult } from "./jobs.ts";
import { runDraft } from "./reclaim/draft.ts";
import { deriveArchive, deriveSegment, rederive } from "./state/derive.ts";
import { mergeBase } from "./state/merge.ts";
import { verifyFile } from "./verify-file.ts";

export { replaceFile };

/** A new segment is zero-filled and synced in steps of this size, so that a concurrent fsync of the log waits for one step at most. */
const ZERO_PIECE_BYTES = 1 << 20;

/** Runs one background file job of the log. Throws `FileError`. */
export function runJob(directory: Files, job: DiskJob): JobResult {
  const files = PlainFiles.of(directory);
  const sources = sourcesIn(directory);
  switch (job.kind) {
    case "prepare_segment":
      return prepareOrRemove(files, job);
    case "replace_file":
      replaceFile(files, job.name, job.bytes, [META_FILE, MANIFEST_FILE]);
      return {};
    case "write_slot":
      writeSlot(files, job.name, job.position, job.bytes);
      return {};
    case "write_piece":
      if (job.isNew) createAnew(files, job.name);
      files.write(job.name, job.position, job.bytes);
      return {};
    case "sync_file":
      files.sync(job.name);
      files.syncDirectory();
      return {};
    case "verify_segment":
    case "verify_archive":
    case "verify_base":
      return verifyFile(files, job);
    case "remove_files":
      for (const name of job.names) files.remove(name);
      files.syncDirectory();
      return {};
    case "drop_quarantined":
      files.dropQuarantined(job.folder);
      return {};
    case "free_bytes":
      if (!hasSmallFile(files, META_FILE)) return { isGone: true };
      return {
        ballastBytes: files.keepBallast(job.ballastBytes ?? 0),
        freeBytes: files.freeBytes(),
      };
    case "derive_segment":
      return deriveSegment(files, job);
    case "rederive":
      return { rederived: rederive(files, job) };
    case "merge_base":
      return { base: mergeBase(files, job) };
    case "begin_draft":
    case "measure_source":
    case "close_draft":
    case "fill_window":
      return { drafted: runDraft(directory, files, job) };
    case "plan_keys":
    case "map_keys":
    case "filter_chunks":
    case "plan_others":
    case "lay_out_plan":
    case "drop_plan":
      return runPlan(directory, sources, job);
    case "spill_keys":
      new KeySpill(job.map, job.salt).write(files, job);
      return {};
    case "merge_keys":
      new KeySpill(job.map, job.salt).merge(files, job);
      return {};
    case "write_archive":
      if (job.position === 0) createAnew(files, job.name);
      files.write(job.name, job.position, readContent(directory, sources, job.content, job.rest));
      files.sync(job.name);
      return {};
    case "trim_file":
      directory.truncate(job.name, job.bytes);
      directory.sync(job.name);
      return {};
    case "keep_sources":
      keepSources(directory, job.sources);
      return {};
    case "derive_archive":
      return deriveArchive(files, job);
    case "sample_blocks": {
      const samples = job.samples.values().map((sample) => readContent(directory, sources, sample));
      return { share: sampleBlocks(samples.map((bytes) => bytes.subarray(0, job.blockBytes))) };
    }
    case "compress_blocks":
      return compressBlocks(directory, job, readContent(directory, sources, job.content, job.rest));
    case "finish_blocks":
      finishBlocks(directory, job);
      return {};
    default:
      return assertNever(job);
  }
}

/** Returns the plain bytes of a job's content, after `rest`. Throws `FileError` if a source is damaged. */
function readContent(
  directory: Files,
  sources: ReadableFiles,
  content: Content,
  rest: Uint8Array = new Uint8Array(0),
): Uint8Array {
  const bytes = new Uint8Array(rest.length + content.bytes);
  bytes.set(rest);
  const part = bytes.subarray(rest.length);
  if ("piece" in content) part.set(readPiece(directory, sources, content.piece));
  else if (sources.read(content.name, content.position, part) < part.length)
    throw damaged(`Cannot read ${content.name} at ${content.position}: it ends early`);
  return bytes;
}

type PrepareJob = Extract<DiskJob, { kind: "prepare_segment" }>;

function prepareOrRemove(files: Files, job: PrepareJob): JobResult {
  try {
    return prepare(files, job);
  } catch (error) {
    // Only this thread can close the file, and so free its space.
    if (error instanceof FileError && error.kind === "no_space") files.remove(job.name);
    throw error;
  }
}

function prepare(files: Files, job: PrepareJob): JobResult {
  const { position, bytes } = job.part ?? { position: 0, bytes: job.bytes };
  if (position === 0) files.create(job.name);
  const isUnwritten = job.isUnwritten === true && files.allocate(job.name, job.bytes);
  if (isUnwritten) files.sync(job.name);
  const end = isUnwritten ? 0 : Math.min(position + bytes, job.bytes);
  const zeros = new Uint8Array(Math.min(ZERO_PIECE_BYTES, Math.max(0, end - position)));
  for (let at = position; at < end; at += zeros.length) {
    files.write(job.name, at, zeros.subarray(0, Math.min(zeros.length, end - at)));
    files.sync(job.name);
  }
  if (!isUnwritten && end < job.bytes) return {};
  files.write(job.name, 0, job.header);
  files.sync(job.name);
  files.syncDirectory();
  return { freeBytes: files.freeBytes(), ...(isUnwritten && { isUnwritten }) };
}

/** Creates an empty file, in place of any that an interrupted job has left. */
function createAnew(files: Files, name: string): void {
  files.remove(name);
  files.create(name);
}
