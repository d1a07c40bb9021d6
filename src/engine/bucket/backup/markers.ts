// Reads the small objects at the top of a cluster's folder, which say whose it is.

import {
  type ClaimName,
  contestKey,
  heirKey,
  markerKey,
  packFolder,
  parseMarkerKey,
} from "../layout.ts";
import { type Bucket, listLevel } from "../port.ts";

/** What the top of a folder has. */
export interface Markers {
  readonly hasMarker: boolean;
  readonly hasPacks: boolean;
  readonly hasHeir: boolean;
  /** Whether a copy of the cluster has found that the bucket cannot tell which is the original. */
  readonly isContested: boolean;
  readonly claims: readonly ClaimName[];
  /** The nonces of the copies that an operator has named. There is at most one, unless a command was interrupted. */
  readonly named: readonly string[];
  /** The clusters whose take-over of the folder was recorded. Only the one in the object `heir` counts. */
  readonly heirs: readonly string[];
  /** The backup windows of the leaders that may be running, in milliseconds. */
  readonly windows: readonly number[];
}

/** Lists the top of a folder. */
export async function readMarkers(bucket: Bucket, folder: string): Promise<Markers> {
  const { objects, folders } = await listLevel(bucket, `${folder}/`);
  const keys = objects.map(({ key }) => key);
  const markers = keys.flatMap((key) => parseMarkerKey(key) ?? []);
  const of = (wanted: string) => markers.filter(({ kind }) => kind === wanted);
  return {
    hasMarker: keys.includes(markerKey(folder)),
    hasPacks: folders.includes(packFolder(folder)),
    hasHeir: keys.includes(heirKey(folder)),
    isContested: keys.includes(contestKey(folder)),
    claims: of("claim"),
    named: of("named").map(({ nonce }) => nonce),
    windows: of("window").map(({ nonce }) => Number(nonce)),
    heirs: of("heir").map(({ nonce }) => nonce),
  };
}
