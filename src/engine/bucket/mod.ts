// Backups and history in a bucket: uploads the log and checkpoints, moves old records to packs, reads them back, and deletes
// what is no longer needed. It reaches the bucket only through a port, and reads no clock of its own. It never delays a write
// or a local read. `wiring` loads it only if a bucket is set.
//
// DESIGN.md has the design.

export { foldersOf, listClusters, type NamedPacks, packsOf } from "./backup/catalog.ts";
export {
  type Heirs,
  isReplaced,
  ownerOf,
  readHeirs,
} from "./backup/heirs.ts";
export { findMissingPacks } from "./backup/named-packs.ts";
export { namesPacks, type Summary, summaryOf } from "./backup/preview.ts";
export { rangeText, restoreFrom, type Target } from "./backup/restore.ts";
export { type BackupLocation, type Contents, contentsOf, rangesOf } from "./backup/stored.ts";
export { planTakeOver, rehearseTakeOver, takeOver } from "./backup/take-over.ts";
export { verifyBucket } from "./backup/verify.ts";
export {
  type BucketSettings,
  BucketStatus,
  type BucketWork,
  type Failure,
} from "./dependencies.ts";
export {
  type Bucket,
  BucketError,
  type BucketErrorKind,
  type ByteRange,
  explainDenial,
  type Listing,
  type ListOptions,
  listAll,
  type Zstd,
} from "./port.ts";
export { BucketService } from "./service.ts";
export { BUCKET_TUNING } from "./tuning.ts";
