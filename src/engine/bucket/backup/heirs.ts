// Who owns the folders under a prefix. A folder belongs to its cluster until it has an heir, and then to whoever owns the heir's
// folder. A take-over changes only the folder of the cluster that it names, so a borrowed folder stays borrowed through any
// chain of restores.

import { decodeText, encodeText } from "../../../base/lib/bytes.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { heirKey, heirRecordKey } from "../layout.ts";
import { type Bucket, BucketError } from "../port.ts";
import { listClusters } from "./catalog.ts";
import { readSigns } from "./signs.ts";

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
  const { hasHeir, heirs } = await readSigns(bucket, folder);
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

/** Records a take-over by version 0.3.0 that is beyond doubt: a cluster's only folder is that of its source. */
export async function recordOnlySource(bucket: Bucket, heirs: Heirs, id: string): Promise<Heirs> {
  const [only, ...others] = [...heirs].filter(([, heir]) => heir?.id === id);
  const isOnly = only !== undefined && others.length === 0 && heirs.get(id) === undefined;
  if (!isOnly || only[1]?.isRecorded) return heirs;
  // A folder whose heir was refused, or damaged on the way, may be the true source.
  for (const folder of heirs.keys()) {
    const heir = await readHeir(bucket, folder).catch(unlessDenied({ id }));
    if (folder !== only[0] && heir?.id === id) return heirs;
  }
  await bucket.put(heirRecordKey(only[0], id), encodeText(id));
  return new Map(heirs).set(only[0], { id, isRecorded: true });
}

/** A take-over that is allowed. */
export interface TakeOver {
  /** The clusters that stop writing: the source, and those that had taken it over before. */
  readonly clusters: readonly string[];
  readonly heirs: Heirs;
}

/**
 * Checks a take-over, and changes nothing. Throws `FatalError` if it would displace a cluster that the operator has not named.
 * @param insteadOf The cluster that owns the source's folder now, if that is another one.
 */
export async function planTakeOver(
  bucket: Bucket,
  sourceId: string,
  insteadOf: string | undefined,
): Promise<TakeOver> {
  const heirs = await readHeirs(bucket);
  const { id } = ownerOf(heirs, sourceId);
  // An heir without a folder has never run, as after a restore that is repeated.
  if (id !== sourceId && heirs.has(id) && insteadOf?.toLowerCase() !== id)
    throw new FatalError(
      "invalid_arguments",
      `Cannot take over cluster ${sourceId}: cluster ${id} has taken it over, and may still need its packs. Restore that one with --cluster ${id}, or replace both with --instead-of ${id}`,
    );
  return { clusters: [...new Set([id, sourceId])], heirs };
}

/** Tries the writes of a take-over with a record that names no cluster, and removes it. */
export async function rehearseTakeOver(bucket: Bucket, { clusters }: TakeOver): Promise<void> {
  const nobody = "0".repeat(32);
  for (const folder of clusters) {
    await bucket.put(heirRecordKey(folder, nobody), encodeText(nobody));
    // A take-over needs no right to delete, and the record alone means nothing.
    await bucket.delete(heirRecordKey(folder, nobody)).catch(unlessDenied(undefined));
  }
}

/** Makes a restored cluster the heir of its source. The source stops writing, and the heir deletes what it does not need. */
export async function takeOver(bucket: Bucket, plan: TakeOver, heirId: string): Promise<void> {
  // The source's folder follows the present owner's.
  const [owner = "", source] = plan.clusters;
  await recordOnlySource(bucket, plan.heirs, owner);
  await recordHeir(bucket, owner, heirId);
  if (source !== undefined) await recordHeir(bucket, source, heirId);
}

const unlessDenied =
  <T>(value: T) =>
  (error: unknown): T => {
    // The commands wrap a refusal.
    const cause = error instanceof FatalError ? error.cause : error;
    if (cause instanceof BucketError && cause.kind === "denied") return value;
    throw error;
  };
