// Makes a restored cluster the owner of its source's folder.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { heirRecordKey } from "../layout.ts";
import { recordOnlySource } from "../legacy.ts";
import type { Bucket } from "../port.ts";
import { type Heirs, ownerOf, readHeirs, recordHeir, unlessDenied } from "./heirs.ts";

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
