// Finds the segments at the end of the log, which the manifest does not list as sealed. Recovery and the backup of a stopped
// node use the same rules. Nothing here changes a file.

import type { Files, ReadableFiles } from "../disk.ts";
import { corrupt } from "./damage.ts";
import { extentOf, type SegmentFile, segmentFiles } from "./extents.ts";
import { fileName } from "./files.ts";
import type { Manifest } from "./manifest.ts";
import type { SegmentHeader } from "./segment.ts";
import { isZeroFrom, readSegmentHeader } from "./segment-scan.ts";

/** The segment files that the manifest does not list as sealed. */
export interface UnsealedSegments {
  /** The unsealed segments, in log order: full ones without an index, the active one, and the preallocated next one. */
  readonly open: (SegmentHeader & SegmentFile)[];
  /** Names of segment files that contain only zeros: their preallocation was interrupted before the header was written. */
  readonly empty: string[];
  /** Names of segment files that another file has replaced, or that belong to another log. */
  readonly foreign: string[];
}

/** Whether a header is that of a manifest's segment with this number, in this cluster if one is given. */
export const isHeaderOf = (
  header: SegmentHeader,
  sequence: number,
  { salts }: Manifest,
  clusterId = header.clusterId,
): boolean =>
  header.sequence === sequence &&
  header.clusterId === clusterId &&
  header.salt === (salts?.[sequence] ?? header.salt);

/** Classifies the unsealed segment files by their headers, as open, empty or foreign. Throws `FatalError` if a header is damaged. */
export function findUnsealed(
  files: Files,
  manifest: Manifest,
  clusterId: string,
): UnsealedSegments {
  const { open, replaced } = segmentFiles(files, manifest);
  // A replaced segment is not read: it may have been replaced because it is damaged.
  const found: UnsealedSegments = {
    open: [],
    empty: [],
    foreign: replaced.map(({ name }) => name),
  };
  for (const { name, sequence } of open) {
    const header = readSegmentHeader(files, name);
    if (typeof header === "string") {
      if (!isZeroFrom(files, name, 0, files.size(name) ?? 0))
        throw corrupt(`Cannot read ${name}: ${header}`);
      found.empty.push(name);
    } else if (isHeaderOf(header, sequence, manifest, clusterId))
      found.open.push({ ...header, name });
    else found.foreign.push(name);
  }
  return found;
}

/** Throws `FatalError` if an unsealed segment is an incomplete copy. */
export function checkSizes(files: Files, open: UnsealedSegments["open"]): void {
  for (const file of open.filter(({ name, fileBytes }) => (files.size(name) ?? 0) < fileBytes))
    if (extentOf(files, file, open).missingBytes > 0)
      throw corrupt(`Cannot find all of ${file.name}: it was created with ${file.fileBytes} bytes`);
}

/**
 * Describes the listed unsealed segments that are gone, blank or replaced by another file. The manifest lists one only once
 * its header is durable.
 */
export const missingFiles = (
  files: ReadableFiles,
  manifest: Manifest,
  clusterId?: string,
): readonly string[] =>
  manifest.open
    .filter((sequence) => sequence >= manifest.openFrom)
    .flatMap((sequence) => {
      const name = fileName(sequence, "log");
      const size = files.size(name);
      if (size === undefined) return name;
      const header = readSegmentHeader(files, name);
      const isLost =
        typeof header === "string"
          ? isZeroFrom(files, name, 0, size)
          : !isHeaderOf(header, sequence, manifest, clusterId);
      return isLost ? `the content of ${name}` : [];
    });
