// Chooses the place in `quarantine/` for what a member sets aside. The folder that is named after a cluster has only files of which
// that cluster has a copy, so a member may drop it for room. Whatever might be the only copy stays outside.

import { viewOf } from "../../../base/lib/bytes.ts";
import { crc32 } from "../../../base/lib/checksum.ts";
import { isUnreadable, type ReadableFiles } from "../disk.ts";
import { fileName, parseFileName } from "../format/files.ts";
import { META_FILE, type Meta } from "../format/metadata.ts";
import { readChecked } from "../format/small-files.ts";

const LOG_HEADER = { idAt: 32, checksumAt: 52 };
const STATE_HEADER = { idAt: 24, checksumAt: 92 };

/** Returns the folder of each file: its cluster's id, or undefined if that is unknown or the file is foreign. Call it before any file moves. */
export function ownFolders(
  files: ReadableFiles,
  names: readonly string[],
): (name: string) => string | undefined {
  const clusterId = (readChecked(files, META_FILE) as Meta | undefined)?.clusterId ?? "";
  if (!/^[0-9a-f]{32}$/.test(clusterId)) return () => undefined;
  const foreign = new Set(names.filter((name) => isForeign(files, name, clusterId)));
  return (name) => (foreign.has(name) ? undefined : clusterId);
}

/** Whether the intact header of a file names another cluster. */
export const isForeign = (files: ReadableFiles, name: string, clusterId: string): boolean =>
  (clusterOf(files, name) ?? clusterId) !== clusterId;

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
