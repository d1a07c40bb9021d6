// Who owns the folders under a prefix. A folder belongs to its cluster until it has an heir, and then to whoever owns the heir's
// folder. A take-over changes only the folder of the cluster that it names, so a borrowed folder stays borrowed through any
// chain of restores.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { heirKey, heirRecordKey } from "../layout.ts";
import { type Bucket, BucketError } from "../port.ts";
import { listClusters } from "./catalog.ts";
import { readMarkers } from "./markers.ts";

/** The cluster that has taken over a folder. */
export interface Heir {
  readonly id: string;
  /** False: version 0.3.0 wrote it, which also took the folders that its source had only borrowed. */
  readonly isRecorded: boolean;
}

/** All folders under a prefix, each with its heir if it has one. */
export type Heirs = ReadonlyMap<string, Heir | undefined>;

/** Reads the heir of a folder. */
export async function readHeir(bucket: Bucket, folder: string): Promise<Heir | undefined> {
  const { hasHeir, heirs } = await readMarkers(bucket, folder);
  if (!hasHeir) return undefined;
  const id = decodeText(await bucket.get(heirKey(folder))).trim();
  return { id, isRecorded: heirs.includes(id) };
}

/** Reads the heirs of all folders. Credentials may reach only some: the others count as having none. */
export async function readHeirs(bucket: Bucket): Promise<Heirs> {
  const heirs = new Map<string, Heir | undefined>();
  for (const folder of await listClusters(bucket).catch(unlessDenied([])))
    heirs.set(folder, await readHeir(bucket, folder).catch(unlessDenied(undefined)));
  return heirs;
}

/** The owner of a folder. It is not clear if a take-over on the way to it was not recorded. */
export function ownerOf(heirs: Heirs, folder: string): { id: string; isClear: boolean } {
  const owner = { id: folder, isClear: true };
  for (let left = heirs.size; left >= 0; left--) {
    const heir = heirs.get(owner.id);
    if (heir === undefined) return owner;
    owner.id = heir.id;
    owner.isClear &&= heir.isRecorded;
  }
  return { ...owner, isClear: false };
}

/** Whether a cluster that has run took over this very one. Version 0.3.0 also marked the folders that its source had borrowed. */
export function isReplaced(heirs: Heirs, folder: string): boolean {
  const heir = heirs.get(folder);
  if (heir === undefined || !heirs.has(heir.id)) return false;
  return heir.isRecorded || [...heirs.values()].filter((one) => one?.id === heir.id).length === 1;
}

/** Records that a cluster has taken over a folder. The object `heir` decides, so it comes last. */
export async function recordHeir(bucket: Bucket, folder: string, heirId: string): Promise<void> {
  await bucket.put(heirRecordKey(folder, heirId), encodeText(heirId));
  await bucket.put(heirKey(folder), encodeText(heirId));
}

/** Makes a handler of errors that returns `value` if the credentials lack a right. */
export const unlessDenied =
  <T>(value: T) =>
  (error: unknown): T => {
    // The commands wrap a refusal.
    const cause = error instanceof FatalError ? error.cause : error;
    if (cause instanceof BucketError && cause.kind === "denied") return value;
    throw error;
  };
