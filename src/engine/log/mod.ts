// The log on disk: segments, entries, their checksums and indexes, recovery, and the interface to the disk. It does not
// interpret commands and never acknowledges a write: it only reports what is durable. It guarantees: no byte of a segment is
// written twice; one write is in flight; entries that were synced are found again, or the node stops. Called by `replica/`;
// the disks are in `io/`. Format: docs/design/format.md. Design decisions: docs/design/decisions.md.
//
// DESIGN.md has the design, and CRASHES.md what each crash leaves behind.

export { BackupCheck } from "./backup/check.ts";
export type { LeftOut } from "./backup/cut.ts";
export { type BackupOptions, backupOf } from "./backup/directory-backup.ts";
export type { EntryPart } from "./backup/fences.ts";
export {
  type BackupHead,
  type BackupMark,
  BackupParser,
  bytesOf,
  gapsField,
  ownParts,
  partsOf,
} from "./backup/format.ts";
export { type EarlierFiles, heldBy, referToEarlierBackups } from "./backup/increment.ts";
export { type FindBackup, identify, readParts, type StoredBackup } from "./backup/reader.ts";
export { Restore } from "./backup/restore.ts";
export { BackupSource } from "./backup/source.ts";
export { type StoredPosition, type StoredRecord, StoredTopic } from "./backup/stored-topic.ts";
export { tablesOf } from "./backup/tables.ts";
export { missingIn, openBackup, type VerifiedBackup, verifyBackup } from "./backup/verify.ts";
export type { KeyRule } from "./compaction/key-compactor.ts";
export { PlainFiles } from "./compression/plain-files.ts";
export {
  type BallastPurpose,
  type Disk,
  type DiskCompletion,
  type DiskFile,
  FileError,
  type FileErrorKind,
  type Files,
} from "./disk.ts";
export { DiskBytes } from "./disk-bytes.ts";
export { encodeKept, keptBytes, putKept, slicesOfKept } from "./format/archive.ts";
export { plainName } from "./format/compressed.ts";
export { withDamage, withoutAdvice } from "./format/damage.ts";
export { dataFormat, SORTED_FORMAT } from "./format/files.ts";
export { checkLevel } from "./format/level.ts";
export { type HardState, META_FILE, RESTORE_FOLDER } from "./format/metadata.ts";
export { partitionKey } from "./format/offset-index.ts";
export {
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  type EntryHeader,
  FRAME_BYTES,
  newEntryHeader,
  readEntryHeader,
  sealEntry,
  verifyEntry,
} from "./format/segment.ts";
export { verifyChunks } from "./format/segment-scan.ts";
export { copyOf } from "./format/small-files.ts";
export { type Gap, gapsOf, hostOf, stretchesOf } from "./gaps.ts";
export { type HeldBytes, type Hold, isReleased } from "./holds.ts";
export {
  type ArchiveReport,
  type DirectoryReport,
  inspectLog,
  isOfNode,
  type SegmentReport,
} from "./inspect/inspect.ts";
export type { TopicReport } from "./inspect/topics.ts";
export { type CheckedFiles, startProblems } from "./inspect/trial-start.ts";
export { type DiskQueue, diskQueueOf } from "./job-queues.ts";
export type { DiskJob, JobResult } from "./jobs.ts";
export { diskBytesOf, type LiveSegment } from "./live-segment.ts";
export type { LogLimits } from "./maintenance/maintenance.ts";
export { reserveFor } from "./maintenance/space.ts";
export type { ArchiveRepair } from "./peer-repair/archive-repair.ts";
export { fragmentChecksum, type IncomingFiles } from "./peer-repair/incoming-files.ts";
export type { SegmentRepair } from "./peer-repair/segment-repair.ts";
export type { ChunkVisitor } from "./read/chunk-scan.ts";
export type { EntrySpan } from "./read/entry-reader.ts";
export { type FloorSearch, FloorWalk } from "./read/floor-walk.ts";
export type { OpeningRead } from "./read/opened-batches.ts";
export { PlainDisk } from "./read/plain-disk.ts";
export { bytesBetween } from "./read/stored-bytes.ts";
export type { SealedWrite, Slab, TailBuffer } from "./read/tail-buffer.ts";
export { TimeSearch } from "./read/time-search.ts";
export type { ReadLimits, ReadRange, StoredSlice } from "./read/walk.ts";
export {
  canDropLog,
  changeMembership,
  dropLog,
  hasSetAside,
  type Identity,
  joinCluster,
  openIdentity,
  setAside,
} from "./recovery/identity.ts";
export { type RecoveredLog, type RecoveryOptions, recover } from "./recovery/recovery.ts";
export { readMetadata } from "./repair/damaged-metadata.ts";
export { type Hole, Holes, holeChunks, type Wanted } from "./repair/holes.ts";
export { BehindCut, type KeyChange } from "./repair/left-out.ts";
export { pinnedLog } from "./repair/pinned-log.ts";
export { finishRepair, Rebuild } from "./repair/rebuild.ts";
export { type MissingRecords, Salvage, type SalvagedRecords } from "./repair/salvage.ts";
export { Survey } from "./repair/survey.ts";
export { runJob } from "./run-job.ts";
export { SegmentLog } from "./segment-log.ts";
export { filesOf, type SnapshotManifest, sentFilesOf } from "./snapshot-manifest.ts";
export { LOG_TUNING } from "./tuning.ts";
