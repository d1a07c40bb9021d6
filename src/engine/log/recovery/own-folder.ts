// Tells which cluster a file belongs to. In `quarantine/`, the folder that is named after a cluster has only files of which
// that cluster has a copy, so a member may drop it for room. Whatever might be the only copy stays outside.

import { viewOf } from "../../../base/lib/bytes.ts";
import { crc32 } from "../../../base/lib/checksum.ts";
import { isUnreadable, type ReadableFiles } from "../disk.ts";
import { corrupt } from "../format/damage.ts";
import { fileName, parseFileName } from "../format/files.ts";
import type { Manifest } from "../format/manifest.ts";
import { META_FILE, type Meta } from "../format/metadata.ts";
import { readChecked } from "../format/small-files.ts";

const LOG_HEADER = { idAt: 32, checksumAt: 52 };
const STATE_HEADER = { idAt: 24, checksumAt: 92 };

/** Returns the folder of each file: its cluster's id, or undefined if that is unknown or the file is foreign. Call it before any file moves. */
export function ownFolders(
  files: ReadableFiles,
  names: readonly string[],
): (name: string) => string | undefined {
  const clusterId = metaCluster(files);
  if (!/^[0-9a-f]{32}$/.test(clusterId)) return () => undefined;
  const foreign = new Set(names.filter((name) => isForeign(files, name, clusterId)));
  return (name) => (foreign.has(name) ? undefined : clusterId);
}

/** Whether the intact header of a file names another cluster. */
export const isForeign = (files: ReadableFiles, name: string, clusterId: string): boolean =>
  (clusterOf(files, name) ?? clusterId) !== clusterId;

/**
 * The files to leave out so that the rest is of one cluster. `meta.json` decides only if their headers disagree, because it can
 * be the wrong file itself. Throws `FatalError` if it cannot decide.
 */
export function foreignFiles(files: ReadableFiles, names: readonly string[]): readonly string[] {
  const clusters = Map.groupBy(names, (name) => clusterOf(files, name));
  clusters.delete(undefined);
  if (clusters.size < 2) return [];
  if (clusters.delete(metaCluster(files))) return [...clusters.values()].flat();
  const lists = Array.from(clusters, ([id, group]) => `${id} has ${group.join(", ")}`);
  throw corrupt(
    `Cannot tell which cluster's files to read, because ${META_FILE} names none of them. Move away all but one's: ${lists.join("; ")}`,
  );
}

/** Throws `FatalError` if a state file that the manifest lists is of another cluster. Only the operator knows which one is meant. */
export function refuseForeignState(
  files: ReadableFiles,
  { base, segments }: Manifest,
  clusterId: string,
): void {
  const name = [
    ...(base === null ? [] : [fileName(base.sequence, "base"), fileName(base.sequence, "copy")]),
    ...segments.map(({ sequence }) => fileName(sequence, "delta")),
  ].find((one) => isForeign(files, one, clusterId));
  if (name !== undefined)
    throw corrupt(`${name} and ${META_FILE} are of different clusters. Move the wrong one away`);
}

/** Whether the files name a cluster, but none of them this one. */
export function isAllForeign(
  files: ReadableFiles,
  names: readonly string[],
  clusterId: string,
): boolean {
  const clusters = names.flatMap((name) => clusterOf(files, name) ?? []);
  return clusters.length > 0 && !clusters.includes(clusterId);
}

const metaCluster = (files: ReadableFiles): string =>
  (readChecked(files, META_FILE) as Meta | undefined)?.clusterId ?? "";

/** The cluster that a file's header names, if that is intact. An index goes with its segment or archive. */
function clusterOf(files: ReadableFiles, name: string): string | undefined {
  const { sequence = 0, kind } = parseFileName(name) ?? {};
  if (kind === undefined || files.size(name) === undefined) return undefined;
  if (kind === "index")
    return (
      clusterOf(files, fileName(sequence, "log")) ?? clusterOf(files, fileName(sequence, "archive"))
    );
  const { idAt, checksumAt } = kind === "log" || kind === "archive" ? LOG_HEADER : STATE_HEADER;
  const head = new Uint8Array(checksumAt + 4);
  if (readable(() => files.read(name, 0, head)) !== head.length) return undefined;
  const isIntact = viewOf(head).getUint32(checksumAt, true) === crc32(head.subarray(0, checksumAt));
  return isIntact ? head.subarray(idAt, idAt + 16).toHex() : undefined;
}

function readable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isUnreadable(error)) return undefined;
    throw error;
  }
}
