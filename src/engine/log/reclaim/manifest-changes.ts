// Computes the manifest's fields after a rewrite has replaced or removed files.

import type { Manifest } from "../format/manifest.ts";
import { archiveOf, hasEntries, type LiveSegment } from "../live-segment.ts";

/** The fields of `manifest` that change when `archive`, if there is one, takes the place of `olds`. */
export function replacing(
  manifest: Manifest,
  olds: readonly LiveSegment[],
  archive: LiveSegment | undefined,
): Pick<Manifest, "segments" | "archives" | "compacted" | "incoming"> {
  const gone = new Set(olds.map(({ sequence }) => sequence));
  let { compacted } = manifest;
  for (const old of olds) {
    const isLater = old.chain.index > (compacted?.index ?? 0);
    if (old.kind === "log" && hasEntries(old) && isLater) compacted = old.chain;
  }
  const archives = manifest.archives.filter(({ sequence }) => !gone.has(sequence));
  if (archive !== undefined) archives.push(archiveOf(archive));
  return {
    segments: manifest.segments.filter(({ sequence }) => !gone.has(sequence)),
    archives: archives.sort((left, right) => left.firstIndex - right.firstIndex),
    compacted,
    incoming: [...manifest.incoming.filter((noted) => noted !== archive?.sequence), ...gone],
  };
}

/** The manifest's `keyless` once the entries up to `lastIndex` are gone. */
export function keylessOf(
  { segments, compacted, keyless }: Manifest,
  lastIndex: number,
): Manifest["keyless"] {
  const before = compacted?.index ?? 0;
  let first = keyless?.[1] === before ? keyless[0] : before + 1;
  for (const segment of segments)
    if (segment.lastIndex > before && segment.lastIndex <= lastIndex && segment.hasKeys !== false)
      first = segment.lastIndex + 1;
  return first > lastIndex ? undefined : [first, lastIndex];
}
