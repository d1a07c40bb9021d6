// Reads and damages data directories from outside the node.

import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { fileName } from "../../../src/engine/log/format/files.ts";
import { manifestOf } from "../../../src/engine/log/format/manifest.ts";
import { decodeChecked, encodeChecked } from "../../../src/engine/log/format/metadata.ts";
import {
  decodeSegmentHeader,
  FRAME_BYTES,
  newEntryHeader,
  newFrame,
  readEntryHeader,
  readFrame,
  SEGMENT_DATA_START,
} from "../../../src/engine/log/format/segment.ts";

/** A hash of every file in a directory. The lock file is left out, because `ayder` commands that only read also write it. */
export function snapshot(dataDir: string): Readonly<Record<string, string>> {
  const files: Record<string, string> = {};
  for (const entry of readdirSync(dataDir, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || entry.name === "lock") continue;
    const bytes = readFileSync(join(entry.parentPath, entry.name));
    files[entry.name] = `${bytes.length} ${Bun.hash.wyhash(bytes)}`;
  }
  return files;
}

/** Number of files in a directory, and their total size. */
export function sizeOf(dataDir: string): { readonly files: number; readonly bytes: number } {
  const names = readdirSync(dataDir);
  const bytes = names.reduce((sum, name) => sum + statSync(join(dataDir, name)).size, 0);
  return { files: names.length, bytes };
}

/** Changes fields of a metadata file and corrects its checksum. */
export function editChecked(path: string, change: Readonly<Record<string, unknown>>): void {
  const value = decodeChecked(readFileSync(path)) as object;
  writeFileSync(path, encodeChecked({ ...value, ...change }));
}

/** Corrupts a file by inverting all bits of `count` bytes at `position`. */
export function garble(path: string, position: number, count: number): void {
  const bytes = readFileSync(path).subarray(position, position + count);
  const descriptor = openSync(path, "r+");
  try {
    writeSync(
      descriptor,
      bytes.map((byte) => byte ^ 0xff),
      0,
      count,
      position,
    );
  } finally {
    closeSync(descriptor);
  }
}

/** Number of segments with a complete header. Segments that are still being preallocated do not count. */
export function preparedSegments(dataDir: string): number {
  const names = readdirSync(dataDir).filter((name) => name.endsWith(".log"));
  return names.filter((name) => {
    const header = decodeSegmentHeader(readFileSync(join(dataDir, name)).subarray(0, 4096));
    return typeof header !== "string";
  }).length;
}

/** The segment files that the manifest lists as not indexed, oldest first. A preallocated one is listed once it is complete. */
export const openSegments = (dataDir: string): readonly string[] =>
  liveManifest(dataDir).open.map((sequence) => join(dataDir, fileName(sequence, "log")));

/** Reads the manifest in one step: a running node may replace it between a look at its size and a read. */
export function liveManifest(dataDir: string): ReturnType<typeof manifestOf> {
  const bytes = readFileSync(join(dataDir, "manifest"));
  return manifestOf({ size: () => bytes.length, read: (_name, _at, into) => bytes.copy(into) });
}

/** A log entry as found in a segment file on disk. */
export interface StoredEntry {
  readonly index: number;
  readonly position: number;
  readonly bytes: number;
  readonly records: number;
}

/** One disk write of the log, as found in a segment file. */
export interface StoredWrite {
  readonly path: string;
  readonly syncedIndex: number;
  readonly entries: readonly StoredEntry[];
}

/** Reads all disk writes of the log from a data directory, oldest first. The segments must be undamaged. */
export function storedWrites(dataDir: string): readonly StoredWrite[] {
  const names = readdirSync(dataDir).filter((name) => name.endsWith(".log"));
  return names.sort().flatMap((name) => writesOf(join(dataDir, name)));
}

/** A log entry with the path of its segment file. */
export type EntryInFile = StoredEntry & { readonly path: string };

/** The log entries in a data directory that contain records, with their file and position. */
export const entriesWithRecords = (dataDir: string): readonly EntryInFile[] =>
  storedWrites(dataDir).flatMap(({ path, entries }) =>
    entries.filter((entry) => entry.records > 0).map((entry) => ({ ...entry, path })),
  );

function writesOf(path: string): StoredWrite[] {
  const bytes = readFileSync(path);
  const view = viewOf(bytes);
  // A segment file can be empty, because its preallocation can be interrupted at any point.
  if (bytes.length === 0) return [];
  const header = decodeSegmentHeader(bytes);
  if (header === "empty") return [];
  if (typeof header === "string") throw new Error(`Cannot read ${path}: ${header}`);
  const frame = newFrame();
  const writes: StoredWrite[] = [];
  for (let at = SEGMENT_DATA_START; readFrame(bytes, view, at, at, header.salt, frame); ) {
    const entries: StoredEntry[] = [];
    const end = at + FRAME_BYTES + frame.entryBytes;
    const entry = newEntryHeader();
    for (let position = at + FRAME_BYTES; position < end; position += entry.bytes) {
      if (!readEntryHeader(view, position, entry)) throw new Error(`No entry at ${position}`);
      entries.push({
        index: entry.index,
        position,
        bytes: entry.bytes,
        records: entry.recordCount,
      });
    }
    writes.push({ path, syncedIndex: frame.syncedIndex, entries });
    at = end;
  }
  return writes;
}
