// An unchanging view of the log of a running node, for `ayder export --data`. The node sorts, compresses and removes files at any
// time, so the view keeps the files of one manifest open. It hides the files and entries that the node is still writing.

import { FatalError } from "../../../base/lib/fatal.ts";
import { PlainFiles } from "../compression/plain-files.ts";
import { FileError, type Files } from "../disk.ts";
import { compressedName } from "../format/compressed.ts";
import { segmentFiles } from "../format/extents.ts";
import { type FileKind, fileName } from "../format/files.ts";
import { type Manifest, manifestOf } from "../format/manifest.ts";
import { MANIFEST_FILE, META_FILE, STATE_FILE } from "../format/metadata.ts";
import { copyOf } from "../format/small-files.ts";
import { intactEntries } from "./intact-entries.ts";
import { type SalvageableFiles, withFiller } from "./salvage.ts";

/** A directory whose pinned files stay readable after their removal. */
interface PinningFiles extends Files {
  /** Returns false if the file does not exist. */
  pin(name: string): boolean;
  unpinAll(): void;
}

const ATTEMPTS = 100;

/**
 * Pins the log's files, and returns the view. The caller unpins them. Undefined if the manifest is unreadable or never stays the
 * same for long enough, or if a file cannot be opened, for example for lack of descriptors.
 * @param live The same directory, without pinned files.
 */
export function pinnedLog(directory: PinningFiles, live: Files): SalvageableFiles | undefined {
  // Compression removes a plain file only after the compressed one is complete.
  const pin = (name: string): boolean => directory.pin(name) || directory.pin(compressedName(name));
  try {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const small = [META_FILE, STATE_FILE, MANIFEST_FILE]
        .flatMap((name) => [name, copyOf(name)])
        .filter(pin);
      const manifest = manifestOf(directory);
      const open = segmentFiles(live, manifest)
        .open.map(({ name }) => name)
        .filter(pin);
      const complete = [...small, ...completeFiles(manifest).filter(pin)];
      // The node removes a file only after it has written a manifest without it.
      if (isCurrent(manifest, live)) return viewOf(PlainFiles.of(directory), complete, open);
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

/** @param open The unsealed segments in log order. Each ends in the view after the last entry that it has now. */
function viewOf(
  files: Files,
  complete: readonly string[],
  open: readonly string[],
): SalvageableFiles {
  const sizes = new Map(complete.map((name) => [name, files.size(name) ?? 0]));
  // Newest first: once a segment has an entry, the earlier ones take no more writes, so the view has no gap.
  for (const name of open.toReversed())
    for (const { position, header } of intactEntries(withFiller(files), name, {}))
      sizes.set(name, position + header.bytes);
  return {
    list: () => [...sizes.keys()],
    size: (name) => sizes.get(name),
    read: (name, position, into) => {
      const left = (sizes.get(name) ?? 0) - position;
      return left > 0 ? files.read(name, position, into.subarray(0, left)) : 0;
    },
  };
}
