// The operator's command that says whose a folder is: it lifts the fences of the cluster that receives it.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { BucketClaim, BucketClaimed } from "../../broker/mod.ts";
import {
  checkpointsFolder,
  claimKey,
  contestKey,
  heirKey,
  logFolder,
  markerKey,
  namedKey,
} from "../layout.ts";
import { listAll } from "../port.ts";
import type { BackupTerm } from "./backup-term.ts";
import { foldersOf, packsOf } from "./catalog.ts";
import { changeClaims, claimsOf, foreignAmong } from "./claims.ts";
import { ownerOf, readHeir, readHeirs, recordHeir } from "./heirs.ts";
import { readMarkers } from "./markers.ts";

type Outcome = Promise<Result<BucketClaimed, Refusal>>;

const unconfirmed = (why: string) => fail(refuse("confirmation_needed", why));

/** Carries out the command. No other work of the backup may run meanwhile. It can be repeated after an error. */
export const claimFolder = (term: BackupTerm, { folder, isForced }: BucketClaim): Outcome =>
  folder === undefined || folder === term.clusterId
    ? claimOwn(term, isForced)
    : claimOther(term, folder, isForced);

async function claimOwn(term: BackupTerm, isForced: boolean): Outcome {
  const { bucket, clusterId: folder, deps } = term;
  const { replica, settings, status, writer } = deps;
  const markers = await readMarkers(bucket, folder);
  const claims = claimsOf(replica);
  const heir = await readHeir(bucket, folder);
  const foreign = foreignAmong(markers.claims, claims);
  const isShared =
    foreign.length > 0 || claims.fencedAt === settings.place || status.fence === "diverged";
  const lacksPacks = !markers.hasPacks && foldersOf(packsOf(replica.state)).has(folder);
  const why = [
    heir &&
      `Cluster ${heir.id} has taken over this cluster, and would lose the packs that this one deletes`,
    isShared &&
      "A copy of this cluster has written to the bucket. Stop it first. All checkpoints and log objects are then deleted, and the backup begins again",
    lacksPacks && "The bucket has none of this cluster's packs. Check RF_BUCKET first",
  ].filter(Boolean);
  if (why.length > 0 && !isForced) return unconfirmed(why.join(". "));

  // The fence stays until the other copy's checkpoints are gone: one of them would condemn this copy's packs.
  let deletedCount = 0;
  if (isShared)
    for (const prefix of [checkpointsFolder(folder), logFolder(folder)])
      for await (const { key } of listAll(bucket, prefix)) {
        await bucket.delete(key);
        deletedCount += 1;
      }
  const named = writer();
  await changeClaims(term, () => ({ named, ...(isShared && { lineage: named }) }));
  if (claimsOf(replica).named === named)
    await bucket.put(namedKey(folder, named), encodeText(folder));
  await bucket.put(markerKey(folder), encodeText(folder));
  for (const nonce of markers.named) await bucket.delete(namedKey(folder, nonce));
  for (const claim of foreign) await bucket.delete(claimKey(folder, claim));
  if (markers.isContested) await bucket.delete(contestKey(folder));
  if (markers.hasHeir) await bucket.delete(heirKey(folder));
  await changeClaims(term, () => ({ fencedAt: undefined }));
  status.fence = "unchecked";
  status.isContested = false;
  deps.logger.warn("bucket_claimed", { folder, deleted_objects: deletedCount });
  return succeed({ folder, deletedCount });
}

async function claimOther(term: BackupTerm, folder: string, isForced: boolean): Outcome {
  const { bucket, clusterId, deps } = term;
  const heirs = await readHeirs(bucket);
  if (!heirs.has(folder)) return fail(refuse("not_found", `The bucket has no folder ${folder}`));
  if (heirs.get(clusterId) !== undefined)
    return fail(
      refuse("invalid_parameter", "This cluster was taken over: claim its own folder first"),
    );
  const { id } = ownerOf(heirs, folder);
  if (id !== clusterId && !isForced)
    return unconfirmed(
      `The folder ${folder} belongs to cluster ${id}. That cluster would stop writing, and lose its backup and all packs there that this one does not need`,
    );
  await recordHeir(bucket, folder, clusterId);
  deps.logger.warn("bucket_claimed", { folder });
  return succeed({ folder, deletedCount: 0 });
}
