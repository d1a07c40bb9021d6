// Finds the segments at the end of the log, which the manifest does not list as sealed. Recovery and the backup of a stopped
// node use the same rules. Nothing here changes a file.

import type { Files } from "../disk.ts";
import { corrupt } from "./damage.ts";
import { fileName, parseFileName } from "./files.ts";
import type { Manifest } from "./manifest.ts";
import { decodeSegmentHeader, SEGMENT_DATA_START, type SegmentHeader } from "./segment.ts";
import { isZeroFrom } from "./segment-scan.ts";

/** The segment files that the manifest does not list as sealed. */
export interface UnsealedSegments {
  /** The unsealed segments, in log order: full ones without an index, the active one, and the preallocated next one. */
  readonly open: SegmentHeader[];
  /** Names of segment files that contain only zeros: their preallocation was interrupted before the header was written. */
  readonly empty: string[];
  /** Names of segment files that another file has replaced, or that belong to another log. */
  readonly foreign: string[];
}

/** Classifies the unsealed segment files by their headers, as open, empty or foreign. Throws `FatalError` if a header is damaged. */
export function findUnsealed(
  files: Files,
  manifest: Manifest,
  clusterId: string,
): UnsealedSegments {
  const known = new Set([
    ...manifest.segments.map(({ sequence }) => sequence),
    ...manifest.incoming,
  ]);
  const found: UnsealedSegments = { open: [], empty: [], foreign: [] };
  for (const name of files.list().sort()) {
    const parsed = parseFileName(name);
    if (parsed?.kind !== "log" || known.has(parsed.sequence)) continue;
    // A replaced segment is not read: it may have been replaced because it is damaged.
    if (parsed.sequence < manifest.openFrom) {
      found.foreign.push(name);
      continue;
    }
    const head = new Uint8Array(SEGMENT_DATA_START);
    const header = decodeSegmentHeader(head.subarray(0, files.read(name, 0, head)));
    if (typeof header === "string") {
      if (!isZeroFrom(files, name, 0, files.size(name) ?? 0))
        throw corrupt(`Cannot read ${name}: ${header}`);
      found.empty.push(name);
    } else if (header.clusterId === clusterId && header.sequence === parsed.sequence)
      found.open.push(header);
    else found.foreign.push(name);
  }
  return found;
}

/** Throws `FatalError` if an unsealed segment is an incomplete copy: a segment has its full size before its first write. */
export function checkSizes(files: Files, open: readonly SegmentHeader[]): void {
  for (const { sequence, fileBytes } of open) {
    const name = fileName(sequence, "log");
    if ((files.size(name) ?? 0) < fileBytes)
      throw corrupt(`Cannot find all of ${name}: it was created with ${fileBytes} bytes`);
  }
}
