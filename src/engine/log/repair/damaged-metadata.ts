// Reads the metadata files of a single-node cluster. A damaged or missing one is rebuilt from the others and the log, except
// the Raft `state` file: without it, nothing shows that the node had no peers.

import { FatalError } from "../../../base/lib/fatal.ts";
import { isAlone } from "../../../base/model/cluster.ts";
import type { PlainFiles } from "../compression/plain-files.ts";
import { unusable } from "../format/damage.ts";
import { COMPRESSED_FORMAT, FORMAT_VERSION, parseFileName } from "../format/files.ts";
import { EMPTY_MANIFEST, type Manifest, manifestOf } from "../format/manifest.ts";
import { type HardState, type Meta, STATE_FILE } from "../format/metadata.ts";
import { damagedSmallFiles } from "../format/small-files.ts";
import { readMeta, readPromises, refuseUnknownFormat } from "../recovery/identity.ts";
import { onlyCluster } from "../recovery/own-folder.ts";

/** The contents of the metadata files (`meta.json`, `manifest`, `state`), as a repair has read or rebuilt them. */
export interface Metadata {
  readonly meta: Meta;
  readonly hardState: HardState;
  readonly stateCounter: number;
  manifest: Manifest;
  readonly problems: readonly string[];
  /** Whether the manifest is lost. Then every file of the log must be read, because nothing lists the files in use. */
  readonly isManifestLost: boolean;
}

/** The error of a repair that would have to guess. */
export const cannotRepair = (why: string): FatalError =>
  unusable(
    `Cannot repair the directory: ${why}. Nothing was changed. Restore a backup with ayder restore, or save the records with ayder export --data`,
  );

/** Reads the metadata files of a data directory for a repair. Throws `FatalError`. */
export function readMetadata(files: PlainFiles): Metadata {
  const promises = readable(() => readPromises(files));
  refuseUnknownFormat(files);
  if (promises === undefined)
    throw cannotRepair(`${STATE_FILE} is missing or damaged, so its cluster is not known`);
  const { state: hardState, counter: stateCounter } = promises;
  const problems = damagedSmallFiles(files);
  const { membership } = hardState;
  const known = readable(() => readMeta(files));
  const nodeId = known?.nodeId ?? membership.voters[0] ?? "";
  if (!isAlone(membership, nodeId))
    throw unusable(
      `Cannot repair the directory: ${nodeId} is one of ${membership.voters.length} members of a cluster. Start the node: it fetches the lost data from the other members. If none has it, see ayder docs recovery`,
    );
  const meta = known ?? metaOf(files, nodeId, hardState);
  if (meta === undefined || meta.clusterId === "")
    throw unusable("Cannot repair the directory: it contains no log");
  const manifest = readable(() => manifestOf(files));
  if (manifest?.damage) problems.push(`the manifest notes damage: ${manifest.damage}`);
  return {
    meta,
    hardState,
    stateCounter,
    manifest: manifest ?? EMPTY_MANIFEST,
    problems,
    isManifestLost: manifest === undefined,
  };
}

/** Rebuilds `meta.json` from the headers of segments and from the membership. */
function metaOf(files: PlainFiles, nodeId: string, { membership }: HardState): Meta | undefined {
  const logs = files.list().filter((name) => parseFileName(name)?.kind === "log");
  const clusterId = onlyCluster(files, logs);
  const member = membership.members.find((known) => known.nodeId === nodeId);
  if (clusterId === undefined || member === undefined) return undefined;
  // The repair raises the format to that of the log's feature level.
  const isCompressed = files.list().some((name) => files.compressedBytes(name) !== undefined);
  return {
    format: isCompressed ? COMPRESSED_FORMAT : FORMAT_VERSION,
    nodeId,
    clusterId,
    incarnation: member.incarnation,
  };
}

/** Reads a metadata file; undefined if it is missing or damaged. Throws for a file of a newer format version, which is not damage. */
function readable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof FatalError && error.reason === "data_unusable") return undefined;
    throw error;
  }
}
