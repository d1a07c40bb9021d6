// Tells which cluster a file belongs to. In `quarantine/`, the folder that is named after a cluster has only files of which
// that cluster has a copy, so a member may drop it for room. Whatever might be the only copy stays outside.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { type Files, isUnreadable, type ReadableFiles } from "../disk.ts";
import { corrupt } from "../format/damage.ts";
import { fileName, parseFileName } from "../format/files.ts";
import type { Manifest } from "../format/manifest.ts";
import { META_FILE, type Meta } from "../format/metadata.ts";
import { clusterOfSmall, isSmallFile, readChecked } from "../format/small-files.ts";

const LOG_HEADER = { idAt: 32, checksumAt: 52 };
const STATE_HEADER = { idAt: 24, checksumAt: 92 };
const NAMES_SHOWN = 10;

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
  const clusters = byCluster(
    files,
    names.filter((name) => !isSmallFile(name)),
  );
  if (clusters.size < 2) return [];
  if (!clusters.delete(metaCluster(files))) throw mixed(clusters);
  return [...clusters.values()].flat();
}

/** Throws `FatalError` unless the small files and all files that the manifest lists are of one cluster. */
export function refuseMixed(files: Files, { base, segments, archives, open }: Manifest): void {
  onlyCluster(files, [
    ...files.list().filter(isSmallFile).sort(),
    ...(base === null ? [] : [fileName(base.sequence, "base"), fileName(base.sequence, "copy")]),
    ...archives.map(({ sequence }) => fileName(sequence, "archive")),
    ...segments.flatMap(({ sequence }) => [fileName(sequence, "log"), fileName(sequence, "delta")]),
    ...open.map((sequence) => fileName(sequence, "log")),
  ]);
}

/** The cluster of these files; undefined if none names one. Throws `FatalError` if they name several. */
export function onlyCluster(files: ReadableFiles, names: readonly string[]): string | undefined {
  const clusters = byCluster(files, names);
  if (clusters.size > 1) throw mixed(clusters);
  return clusters.keys().next().value;
}

function byCluster(files: ReadableFiles, names: readonly string[]): Map<string, string[]> {
  const clusters = Map.groupBy(new Set(names), (name) => clusterOf(files, name) ?? "");
  clusters.delete("");
  return clusters;
}

/** It blames no file: only the operator knows which cluster is meant. */
function mixed(clusters: ReadonlyMap<string, readonly string[]>): Error {
  const lists = Array.from(clusters, ([id, names]) => {
    const more = names.length - NAMES_SHOWN;
    return `${id} has ${names.slice(0, NAMES_SHOWN).join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
  });
  return corrupt(`Cannot use the files of several clusters together: ${lists.join("; ")}`);
}

const metaCluster = (files: ReadableFiles): string =>
  (readChecked(files, META_FILE) as Meta | undefined)?.clusterId ?? "";

/** The cluster that a file's header names, if that is intact. An index goes with its segment or archive. */
function clusterOf(files: ReadableFiles, name: string): string | undefined {
  if (isSmallFile(name)) return clusterOfSmall(files, name);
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
