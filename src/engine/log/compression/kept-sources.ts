// What the jobs of a rewrite read from memory. Compaction by key reads partition by partition, so it returns to every block of a
// file many times. Each block of a compressed source is therefore decompressed once, and kept until the rewrite ends.

import { free } from "../../../base/lib/codecs/bytes.ts";
import type { Files, ReadableFiles } from "../disk.ts";
import { blockAt, blockCount, plainStart } from "../format/compressed.ts";
import type { BlockLayout } from "../jobs.ts";
import { WINDOW, windowOf } from "../reclaim/draft.ts";
import { PlainFiles } from "./plain-files.ts";

interface Kept extends BlockLayout {
  readonly bytes: Uint8Array;
  readonly isLoaded: Uint8Array;
}

const keptByDirectory = new WeakMap<Files, Map<string, Kept>>();

/** Runs a `keep_sources` job: frees what was kept, and keeps the first `plainBytes` of these files from now on. */
export function keepSources(directory: Files, sources: ReadonlyMap<string, BlockLayout>): void {
  for (const { bytes } of keptByDirectory.get(directory)?.values() ?? []) free(bytes);
  const kept = new Map<string, Kept>();
  for (const [name, layout] of sources) {
    const isLoaded = new Uint8Array(blockCount(layout));
    kept.set(name, { ...layout, bytes: new Uint8Array(layout.plainBytes), isLoaded });
  }
  keptByDirectory.set(directory, kept);
}

/** The plain view of a directory, which reads kept files and the window of a draft from memory. */
export function sourcesIn(directory: Files): ReadableFiles {
  const files = PlainFiles.of(directory);
  const read = (name: string, position: number, into: Uint8Array): number => {
    const window = name === WINDOW ? windowOf(directory) : undefined;
    if (window !== undefined) {
      into.set(window.subarray(position, position + into.length));
      return into.length;
    }
    const kept = keptByDirectory.get(directory)?.get(name);
    if (kept === undefined) return files.read(name, position, into);
    const end = Math.min(position + into.length, kept.plainBytes);
    if (end <= position) return 0;
    for (let block = blockAt(kept, position); block <= blockAt(kept, end - 1); block++) {
      if (kept.isLoaded[block] === 1) continue;
      const start = plainStart(kept, block);
      const part = kept.bytes.subarray(start, plainStart(kept, block + 1));
      if (files.read(name, start, part) < part.length) return 0;
      kept.isLoaded[block] = 1;
    }
    into.set(kept.bytes.subarray(position, end));
    return end - position;
  };
  return { read, size: (name) => files.size(name) };
}
