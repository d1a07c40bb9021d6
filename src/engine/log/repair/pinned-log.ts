// An unchanging view of the log of a running node, for `ayder export --data`. The node sorts, compresses and removes files at any
// time, so the view keeps the files of one manifest open. It hides the files and entries that the node is still writing.

import { FatalError } from "../../../base/lib/fatal.ts";
import { PlainFiles } from "../compression/plain-files.ts";
import { FileError, type Files, type ReadableFiles } from "../disk.ts";
import { compressedName } from "../format/compressed.ts";
import { segmentFiles } from "../format/extents.ts";
import { type FileKind, fileName } from "../format/files.ts";
import { type Manifest, manifestOf } from "../format/manifest.ts";
import { MANIFEST_FILE, META_FILE, STATE_FILE } from "../format/metadata.ts";
import { SEGMENT_DATA_START } from "../format/segment.ts";
import { isZeroFrom } from "../format/segment-scan.ts";
import { copyOf } from "../format/small-files.ts";
import type { CheckedFiles } from "../inspect/trial-start.ts";
import { intactEntries } from "./intact-entries.ts";
import { withFiller } from "./salvage.ts";

/** A directory whose pinned files stay readable after their removal. */
interface PinningFiles extends Files {
  /** Returns false if the file does not exist. */
  pin(name: string): boolean;
  unpinAll(): void;
}

/** Blocks the thread for a moment, so that the node can finish a write. */
type Sleep = () => void;

const ATTEMPTS = 100;
const WRITE_ATTEMPTS = 10;

/**
 * Pins the log's files, and returns the view. The caller unpins them. Undefined if the manifest is unreadable or never stays the
 * same for long enough, or if a file cannot be opened, for example for lack of descriptors.
 * @param live The same directory, without pinned files.
 */
export function pinnedLog(
  directory: PinningFiles,
  live: Files,
  sleep: Sleep,
): CheckedFiles | undefined {
  // Compression removes a plain file only after the compressed one is complete.
  const pin = (name: string): boolean => directory.pin(name) || directory.pin(compressedName(name));
  try {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const small = [META_FILE, STATE_FILE, MANIFEST_FILE]
        .flatMap((name) => [name, copyOf(name)])
        .filter(pin);
      // The node overwrites small files in place, and a later `state` would name entries that the view lacks.
      const copies = new Map(small.map((name) => [name, contentOf(withFiller(directory), name)]));
      const manifest = manifestOf(directory);
      const open = segmentFiles(live, manifest)
        .open.map(({ name }) => name)
        .filter(pin);
      const complete = [...small, ...completeFiles(manifest).filter(pin)];
      // The node removes a file only after it has written a manifest without it.
      if (isCurrent(manifest, live))
        return viewOf(PlainFiles.of(directory), copies, complete, open, sleep);
      directory.unpinAll();
    }
  } catch (error) {
    if (!(error instanceof FileError || error instanceof FatalError)) throw error;
    directory.unpinAll();
  }
  return undefined;
}

/** The files that the node has finished, according to a manifest. Some need not exist. */
function completeFiles({ segments, archives, base }: Manifest): string[] {
  const named = (sequence: number, ...kinds: FileKind[]): string[] =>
    kinds.map((kind) => fileName(sequence, kind));
  return [
    ...segments.flatMap(({ sequence, isDerived }) =>
      isDerived ? named(sequence, "log", "index", "delta") : named(sequence, "log"),
    ),
    ...archives.flatMap(({ sequence }) => named(sequence, "archive", "index")),
    ...(base === null ? [] : named(base.sequence, "base", "copy")),
  ];
}

function isCurrent(manifest: Manifest, live: Files): boolean {
  try {
    return JSON.stringify(manifestOf(live)) === JSON.stringify(manifest);
  } catch (error) {
    // A manifest that is replaced during the read fails its checksum.
    if (error instanceof FatalError) return false;
    throw error;
  }
}

/** @param open The unsealed segments in log order. Whatever the node writes to them from now on reads as zeros. */
function viewOf(
  files: Files,
  copies: ReadonlyMap<string, Uint8Array>,
  complete: readonly string[],
  open: readonly string[],
  sleep: Sleep,
): CheckedFiles {
  const sizes = new Map(
    complete.map((name) => [name, copies.get(name)?.length ?? files.size(name) ?? 0]),
  );
  const ends = new Map(sizes);
  // Newest first: once a segment has an entry, the earlier ones take no more writes, so the view has no gap.
  for (const name of open.toReversed()) {
    ends.set(name, writtenEnd(withFiller(files), name, sleep));
    sizes.set(name, files.size(name) ?? 0);
  }
  const read = (name: string, position: number, into: Uint8Array): number => {
    const copied = copies.get(name)?.subarray(position, position + into.length);
    if (copied !== undefined) {
      into.set(copied);
      return copied.length;
    }
    const upTo = (end = 0): Uint8Array => into.subarray(0, Math.max(0, end - position));
    const written = upTo(ends.get(name));
    const count = written.length > 0 ? files.read(name, position, written) : 0;
    return count < written.length ? count : upTo(sizes.get(name)).fill(0, count).length;
  };
  return {
    list: () => [...sizes.keys()],
    size: (name) => sizes.get(name),
    read,
    freeBytes: () => files.freeBytes(),
  };
}

function contentOf(files: ReadableFiles, name: string): Uint8Array {
  const bytes = new Uint8Array(files.size(name) ?? 0);
  return bytes.subarray(0, files.read(name, 0, bytes));
}

/** The position after an unsealed segment's last entry, or after the damage that follows this entry. */
function writtenEnd(files: ReadableFiles, name: string, sleep: Sleep): number {
  let end = isZeroFrom(files, name, 0, SEGMENT_DATA_START) ? 0 : SEGMENT_DATA_START;
  let isBroken = false;
  const onDamage = (): void => {
    isBroken = true;
  };
  for (const { position, header } of intactEntries(files, name, { onDamage })) {
    end = position + header.bytes;
    isBroken = false;
  }
  const from = Math.max(end, SEGMENT_DATA_START);
  let next: number | undefined;
  // A write in progress becomes an entry, and damage does not.
  for (let attempt = 0; isBroken && attempt < WRITE_ATTEMPTS; attempt++) {
    sleep();
    isBroken = false;
    next = intactEntries(files, name, { from, onDamage }).next().value?.position;
  }
  return isBroken ? (next ?? files.size(name) ?? 0) : end;
}
