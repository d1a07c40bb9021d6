// Reads what only early releases have written into a data directory or a backup.

import { type Files, isMissing, isUnreadable, type ReadableFiles } from "./disk.ts";
import { corrupt } from "./format/damage.ts";
import { fileName } from "./format/files.ts";
import { type Manifest, type SealedSegment, unbrokenTo } from "./format/manifest.ts";
import { FRAME_BYTES, SEGMENT_DATA_START } from "./format/segment.ts";
import { StateFileReader } from "./state/state-file.ts";

/**
 * Version 0.3.0 could write an earlier compaction point back, so that reclaimed entries seem to be missing. The base has
 * their state and the archives have their records, so the end of the base is a valid compaction point.
 * Returns `manifest` itself if it has no such gap.
 */
export function withoutGap(files: Files, manifest: Manifest): Manifest {
  const { base } = manifest;
  if (base === null || unbrokenTo(manifest) >= base.lastIndex) return manifest;
  const { header } = new StateFileReader(files, fileName(base.sequence, "base"), corrupt);
  return { ...manifest, compacted: header.chain };
}

/**
 * Whether a segment is one that the repairs up to 0.5.0 wrote for lost records. Only its index and its delta say which. It has
 * zeros where an ordinary segment of this size has an empty write.
 */
export function isPlaceholder(
  files: ReadableFiles,
  { sequence, terms, validBytes }: SealedSegment,
): boolean {
  if (terms.length > 0 || validBytes !== SEGMENT_DATA_START + FRAME_BYTES) return false;
  const frame = new Uint8Array(FRAME_BYTES);
  try {
    files.read(fileName(sequence, "log"), SEGMENT_DATA_START, frame);
  } catch (error) {
    // Such a file had no entries either way, and its index says whether it stood for any.
    if (!isUnreadable(error) && !isMissing(error)) throw error;
  }
  return frame.every((byte) => byte === 0);
}
