// Opens files during recovery: sealed segments, archives, segments that the manifest does not list, and saved state.

import { FatalError } from "../../../base/lib/fatal.ts";
import type { CommandCursor } from "../../../base/model/command-codec.ts";
import { FileError, type Files, isUnreadable } from "../disk.ts";
import { indexArchive } from "../format/archive.ts";
import { corrupt } from "../format/damage.ts";
import { fileName } from "../format/files.ts";
import { readSummary } from "../format/index-file.ts";
import {
  type ArchiveFile,
  type BaseFile,
  endOf,
  type Manifest,
  type SealedSegment,
} from "../format/manifest.ts";
import type { Meta } from "../format/metadata.ts";
import { GrowingIndex } from "../format/offset-index.ts";
import {
  type ChainEnd,
  encodeSegmentHeader,
  SEGMENT_DATA_START,
  type SegmentHeader,
} from "../format/segment.ts";
import { type FrameSearch, readSegmentHeader } from "../format/segment-scan.ts";
import { type LiveSegment, openArchive } from "../live-segment.ts";
import type { IndexPages } from "../read/index-pages.ts";
import { runJob } from "../run-job.ts";
import { isWhole, StateFileReader } from "../state/state-file.ts";

/** Callback that writes a step of recovery to the node's log output: the name of an event and its fields. */
export type Report = (event: string, fields: Readonly<Record<string, unknown>>) => void;

/** The byte range of a segment that may contain write frames (headers of disk writes). */
export const markRange = (files: Files, header: SegmentHeader): FrameSearch => {
  const name = fileName(header.sequence, "log");
  const end = Math.min(files.size(name) ?? 0, header.fileBytes);
  return { name, salt: header.salt, from: SEGMENT_DATA_START, end };
};

/**
 * Rewrites a range of a file with the same bytes, and syncs it. After a failed sync the kernel may have the bytes in
 * memory only, marked as written: a start can read them, but no later sync would write them to the disk.
 */
export function writeAgain(files: Files, name: string, from: number, to: number): void {
  const bytes = new Uint8Array(to - from);
  files.write(name, from, bytes.subarray(0, files.read(name, from, bytes)));
  files.sync(name);
}

/** Creates a segment that is filled with zeros after its header. */
export function prepareSegment(files: Files, header: SegmentHeader): void {
  const name = fileName(header.sequence, "log");
  runJob(files, {
    kind: "prepare_segment",
    name,
    bytes: header.fileBytes,
    header: encodeSegmentHeader(header),
  });
}

/** Opens a sealed segment during recovery. Its offset index is not loaded yet. */
export function openSealed(files: Files, segment: SealedSegment, previous: ChainEnd): LiveSegment {
  const name = fileName(segment.sequence, "log");
  const size = files.size(name);
  if (size === undefined || size < segment.validBytes) {
    throw corrupt(
      `Cannot find all of ${name}: it has ${size ?? "no"} bytes of ${segment.validBytes}`,
    );
  }
  const header = readSegmentHeader(files, name);
  if (typeof header === "string") throw corrupt(`Cannot read ${name}: ${header}`);
  return {
    kind: "log",
    sequence: segment.sequence,
    salt: header.salt,
    fileBytes: header.fileBytes,
    firstIndex: segment.firstIndex,
    previous,
    chain: endOf(segment),
    position: segment.validBytes,
    isDerived: segment.isDerived,
    hasKeys: segment.hasKeys,
    isDamaged: false,
    isRepairing: false,
    deltaBytes: 0,
    index: new GrowingIndex(),
    terms: segment.terms.map(([index, term]) => [index, term]),
    entryPoints: [],
  };
}

/** Opens an archive file with its offset index during recovery. An unusable index is built in memory, and written by the running log. */
export function recoverArchive(
  files: Files,
  archive: ArchiveFile,
  meta: Meta,
  indexes: IndexPages,
  report: Report,
): LiveSegment {
  const { sequence, validBytes } = archive;
  const name = fileName(sequence, "archive");
  const size = files.size(name);
  if (size === undefined || size < validBytes)
    throw corrupt(`Cannot find all of ${name}: it has ${size ?? "no"} bytes of ${validBytes}`);
  const summary = readSummary(files, sequence, meta.clusterId);
  if (summary !== undefined) return openArchive(archive, indexes.open(summary));
  report("index_rebuilt", { segment: sequence, file: fileName(sequence, "index") });
  try {
    return openArchive(archive, indexArchive(files, { ...archive, clusterId: meta.clusterId }));
  } catch (error) {
    if (error instanceof FileError && error.kind === "damaged") throw corrupt(error.message);
    throw error;
  }
}

/**
 * Loads the full state snapshot, from its copy if it is damaged. Returns undefined if there is no snapshot, or if it is
 * damaged but not needed: as long as no entry was compacted, the log contains everything that the snapshot does.
 */
export function foldBase(
  files: Files,
  { base, compacted, segments }: Manifest,
  {
    fold,
    startOver,
    report,
  }: {
    readonly fold: (item: CommandCursor) => void;
    readonly startOver: () => void;
    readonly report: Report;
  },
): (ReturnType<typeof foldFile> & { readonly isFromCopy?: boolean }) | undefined {
  if (base === null) return undefined;
  const name = fileName(base.sequence, "base");
  try {
    return foldFile(files, name, fold);
  } catch (error) {
    const isDamaged =
      isUnreadable(error) || (error instanceof FatalError && error.reason === "log_corrupt");
    const copy = fileName(base.sequence, "copy");
    const hasCopy = isDamaged && isWhole(files, copy);
    const hasEntries = compacted === null && segments[0]?.firstIndex === 1;
    if (!isDamaged || !(hasCopy || hasEntries)) throw error;
    startOver();
    report("base_rebuilt", { what: error.message });
    return hasCopy ? { ...foldFile(files, copy, fold), isFromCopy: true } : undefined;
  }
}

/** Puts the intact copy of a base in its place. That needs no room, and the running node makes another copy. */
export function useCopy(files: Files, { sequence }: BaseFile): void {
  files.sync(fileName(sequence, "copy"));
  files.rename(fileName(sequence, "copy"), fileName(sequence, "base"));
  files.syncDirectory();
}

/** Passes every item of a full or incremental state snapshot to the callback `fold`. */
export function foldFile(
  files: Files,
  name: string,
  fold: (item: CommandCursor) => void,
): { readonly chain: ChainEnd; readonly topicIdMax: number } {
  const reader = new StateFileReader(files, name, corrupt);
  while (reader.next()) fold(reader.item);
  reader.beginWindow();
  while (reader.next()) fold(reader.item);
  return { chain: reader.header.chain, topicIdMax: reader.header.topicIdMax };
}
