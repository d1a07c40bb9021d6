// The problems that a node finds in its work with a bucket.

import type { Problem } from "../../base/model/vitals.ts";
import type { BucketSettings, BucketStatus, BucketWork } from "../../engine/bucket/mod.ts";
import { counted, problem, size } from "./problems.ts";

/** What the monitor reads of a node's bucket. */
export interface BucketReadings {
  readonly status: BucketStatus;
  readonly settings: BucketSettings;
}

/** A backup is late after its interval and this time. */
const UPLOAD_MS_MAX = 50_000;
/** A checkpoint of a terabyte takes less than this at the default rate. */
const CHECKPOINT_MS_MAX = 6 * 3_600_000;
/** Records move in rounds, so a backlog below this is usual. */
const BACKLOG_BYTES_MIN = 2 ** 30;

const FENCES = {
  foreign: "it is not the one that has this cluster's history",
  diverged: "a copy of this cluster writes there",
  inherited: "a restored cluster has taken it over",
};

const WORKS = {
  upload: ["bucket_upload_failing", "upload the log"],
  checkpoint: ["bucket_upload_failing", "store a checkpoint"],
  pack: ["bucket_upload_failing", "move old records"],
  delete: ["bucket_upkeep_failing", "delete old objects"],
  erase: ["bucket_upkeep_failing", "erase deleted records in packs"],
  check: ["bucket_upkeep_failing", "check the backup"],
  listing: ["bucket_upkeep_failing", "check the packs"],
  notice: ["bucket_upkeep_failing", "check that the folder is its own"],
  credentials: ["bucket_credentials_failing", "renew its credentials"],
} as const satisfies Record<BucketWork, unknown>;

/** The problems of a node's bucket. */
export function* problemsOfBucket(
  node: string,
  { status, settings }: BucketReadings,
): Iterable<Problem> {
  const { fence, backupLagMs, missingPacks, backlogBytes } = status;
  const isFenced = fence !== undefined && fence !== "unchecked";
  if (isFenced)
    yield problem(
      "bucket_fenced",
      { node },
      `Node ${node} has stopped writing to the bucket: ${FENCES[fence]}.`,
    );
  else if (status.isContested)
    yield problem(
      "bucket_owner_unclear",
      { node },
      "The bucket cannot tell this cluster from a copy of its data directory, so nothing is deleted there. Run ayder claim on the original.",
    );
  else if (status.unclearFolders.length > 0)
    yield problem(
      "bucket_owner_unclear",
      { node },
      `This cluster deletes nothing in the folders ${status.unclearFolders.join(", ")}: one of them may only be borrowed. Run ayder claim for each on its owner.`,
    );
  if (status.isReachable === false)
    yield problem(
      "bucket_unreachable",
      { node },
      `Node ${node} cannot use the bucket. ${status.trouble}`.trim(),
    );
  for (const [work, { message }] of status.failures) {
    const [code, what] = WORKS[work];
    // All work fails then, for the reason above.
    if (work !== "credentials" && (isFenced || status.isReachable === false)) continue;
    yield problem(code, { node }, `Node ${node} cannot ${what}. ${message}`);
  }
  if (status.flaw !== undefined && backupLagMs > settings.intervalMs)
    yield problem(
      "backup_broken",
      { node },
      `The backup in the bucket waits for a checkpoint, because ${status.flaw}.`,
    );
  if (status.checkpointLateMs > CHECKPOINT_MS_MAX)
    yield problem(
      "checkpoint_late",
      { node },
      `A checkpoint has been due for ${counted(Math.round(status.checkpointLateMs / 3_600_000), "hour")}.`,
    );
  for (const [name, count] of status.archivedPacks)
    yield problem(
      "packs_archived",
      { node },
      `The bucket has ${counted(count, "pack")} in the storage class ${name}, which cannot be read at once.`,
    );
  if (backupLagMs > settings.intervalMs + UPLOAD_MS_MAX)
    yield problem(
      "backup_late",
      { node },
      `The backup in the bucket is ${counted(Math.round(backupLagMs / 60_000), "minute")} behind.`,
    );
  if (missingPacks > 0)
    yield problem(
      "packs_missing",
      { node },
      `The bucket lacks ${counted(missingPacks, "pack")} of old records.`,
    );
  if (backlogBytes > Math.max(BACKLOG_BYTES_MIN, settings.localBytes / 2))
    yield problem(
      "bucket_backlog",
      { node },
      `${size(backlogBytes)} of records wait to move to the bucket.`,
    );
}
