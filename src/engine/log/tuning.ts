// Limits of the log. Production uses `LOG_TUNING`. The simulators choose small values at random, so that a few kilobytes are
// enough to reach code that production reaches only with gigabytes.

/** Limits of the log's background work and of its readers. */
export interface LogTuning {
  /** Incremental state snapshots are merged into a new full one when their size exceeds both this many bytes and a quarter of the full one. */
  readonly mergeBytesMin: number;
  /** When there are more incremental state snapshots (deltas) than this, they are merged into a new full snapshot whatever their size. */
  readonly mergeDeltasMax: number;
  /** Memory for the keys of a delta, or a quarter of its segment if that is more. More keys take further passes over the segment. */
  readonly deltaKeyBytes: number;
  /** This many of the newest sealed segments are not compacted, so that followers can still read their entries. */
  readonly segmentsKept: number;
  /** A hold on the log counts while the entries from it on have at most this many bytes. 0: no hold counts. */
  readonly holdBytesMax: number;
  /** Writes stall when this many committed segments have no index yet. */
  readonly underivedMax: number;
  /** Bytes of a preallocated segment that one background job fills with zeros. An urgent job waits for one such job at most. */
  readonly prepareJobBytes: number;
  /** While writes have this size on average, segments are preallocated without writing zeros. */
  readonly largeWriteBytes: number;
  /** So many writes of twice that size begin that. So many small ones end it, which costs two segments of zeros at once. */
  readonly largeWritesMax: number;
  readonly smallWritesMax: number;
  /** Every sealed segment is verified once in this many milliseconds. */
  readonly scrubPassMs: number;
  /** Bytes that compaction reads and writes per second; up to `reclaimHasteMax` times as many when disk space is short. */
  readonly reclaimBytesPerSecond: number;
  readonly reclaimHasteMax: number;
  /** Bytes of records that one step of a compaction run moves and syncs. */
  readonly reclaimPieceBytes: number;
  /** Compaction merges this many adjacent small archive files into one, if none of them makes up half of their total size. */
  readonly smallArchivesMin: number;
  /** Maximum number of files that one compaction run reads. Their space is freed before the next run begins. */
  readonly reclaimSourcesMax: number;
  /** Milliseconds until compaction is tried again after a failed run, for example when the disk was full. */
  readonly reclaimAgainMs: number;
  /** The dead share from which a file is rewritten on a short disk, and on a full one. Otherwise it is half. */
  readonly shortDeadShareMin: number;
  readonly fullDeadShareMin: number;
  /** Most memory of a rewrite. Compaction by key keeps its source in it, and decompresses a larger one again for each partition. */
  readonly rewriteMemoryBytes: number;
  /** Other rewrites build this much of their archive in each pass over the sources. */
  readonly rewriteWindowBytes: number;
  /** The size at which an entry of an archive ends. Its index has a point for every few, so that a read passes little. */
  readonly archiveEntryBytes: number;
  /** A segment is scattered if it has one chunk in so many bytes, besides those of its busiest partition. */
  readonly scatteredChunkBytes: number;
  /** Milliseconds between two searches for a segment to sort, and the age from which one with changes of keys is sorted. */
  readonly sortCheckMs: number;
  readonly sortKeysAgeMs: number;
  /** Records keep their order of time if that by partition would multiply their disk space by more than this. */
  readonly sortGrowthMax: number;
  /** Number of partitions that compaction checks per step, to find out how much of a segment is still live. */
  readonly rangesPerStepMax: number;
  /** For each partition that joins the log, so many others are checked for their deletion. At least 2. */
  readonly listsSweptPerList: number;
  /** A file is compressed this many milliseconds after it got its index, or after the start. */
  readonly compressAgeMs: number;
  /** Milliseconds between two searches for a file to compress. */
  readonly compressCheckMs: number;
  /** Plain bytes that are compressed per second, less `compressYieldFactor` for each byte that is appended to the log. */
  readonly compressBytesPerSecond: number;
  readonly compressYieldFactor: number;
  /** While the log is written to, at most this share of that speed is used, plus `compressYieldFactor` for each appended byte. */
  readonly compressBusyShare: number;
  /** Plain bytes of one block of a compressed file, and of the blocks that one job compresses. */
  readonly compressBlockBytes: number;
  readonly compressPieceBytes: number;
  /** A file stays plain unless it shrinks to this share of its size. */
  readonly compressShareMax: number;
  /** Memory for the tables and the decompressed blocks that were read last. */
  readonly blockCacheBytes: number;
  /** Memory for the pages of indexes that were read last. */
  readonly indexCacheBytes: number;
  /** Most memory of the key map of compaction by key. With more keys than it holds, a pass takes several windows. */
  readonly keyMapBytes: number;
  /** Bytes of records whose keys one job hashes. */
  readonly keyPieceBytes: number;
  /** Milliseconds between two checks whether a pass of compaction by key is due, and between two pauses of a pass. */
  readonly keyCheckMs: number;
  /** A pass waits at most this many milliseconds for a segment to be sealed, and as long for a base, and for held files. */
  readonly keyPrepareMs: number;
  /** After a pass, the next timed one waits this many times as long as the pass took. */
  readonly keyRestFactor: number;
  /** Each new byte of a compacted partition pays for this many bytes of a pass's work. */
  readonly keyWorkPerNewByte: number;
  /** Time pays for this many bytes per second of the work that timed passes do on shared files. */
  readonly keyDebtBytesPerSecond: number;
  /** A topic with `max.compaction.lag.ms` gets a pass while at most this many bytes are unpaid, and otherwise after `keyStrictMs`. */
  readonly keyDebtBytesMax: number;
  readonly keyStrictMs: number;
  /** Milliseconds for which its records must have waited until it may owe all of that. */
  readonly keyCreditMs: number;
  /** Milliseconds after which new records get a pass, however few they are. */
  readonly keyOverdueMs: number;
  /** Bytes of the log after which a partition's next record batch gets a point in the offset index. */
  readonly pointSpacingBytes: number;
  /** Most bytes that a read of records requests from the disk at a time, unless one record batch is larger. */
  readonly readPieceBytes: number;
  /** The first request of a read whose partition has less than 1 / `sparseShare` of a segment. Each further one is four times as large. */
  readonly sparsePieceBytes: number;
  readonly sparseShare: number;
  /** A read that has found a record ends once it has passed or holds this many bytes. The caller's next read continues there. */
  readonly readBudgetBytes: number;
  /** Number of partitions for which the place is remembered where their last read has ended. */
  readonly readEndsMax: number;
  /** Number of reads of records that may use the disk, and hold buffers, at the same time. At least 1. */
  readonly diskReadsMax: number;
  /**
   * A record batch larger than two blocks is divided into blocks of this many bytes for reading. The block positions are
   * cached for `dividedChunksMax` batches.
   */
  readonly chunkBlockBytes: number;
  /** Number of large and of small buffers for disk reads of records that are kept for reuse. */
  readonly readBuffersKept: number;
  readonly sparseBuffersKept: number;
  readonly dividedChunksMax: number;
  /** Memory for the records of whole batches that reads have opened, and the most such batches. */
  readonly openedBytesMax: number;
  readonly openedBatchesMax: number;
  /** Their records are kept in blocks of this size. Those that were read to their end may use this share of the memory. */
  readonly openedBlockBytes: number;
  readonly openedSpentShare: number;
  /** Transactional ids that a restore fences in one entry. So many of the longest fit the smallest segment. */
  readonly fencesPerEntry: number;
  /** Maximum number of segment and archive files that stay open while no read uses them. */
  readonly idleFilesMax: number;
  /** A retention pass charges at least this many bytes to its read budget for each range that it reads, because finding the range takes time too. */
  readonly walkedStretchBytesMin: number;
  /** Bytes that a read of log entries requests from the disk at a time, and the number of such buffers that are kept for reuse. */
  readonly entryPieceBytes: number;
  readonly entryPiecesKept: number;
  /** Maximum number of file positions of log entries in the cache that all readers share. Each follower also has one cached position of its own. */
  readonly entryPlacesMax: number;
}

/** The log's limits in production. */
export const LOG_TUNING: LogTuning = Object.freeze({
  mergeBytesMin: 1 << 20,
  mergeDeltasMax: 64,
  deltaKeyBytes: 16 << 20,
  segmentsKept: 2,
  holdBytesMax: 1 << 30,
  underivedMax: 2,
  prepareJobBytes: 1 << 20,
  largeWriteBytes: 128 << 10,
  largeWritesMax: 256,
  smallWritesMax: 4096,
  scrubPassMs: 7 * 24 * 3600 * 1000,
  reclaimBytesPerSecond: 32 << 20,
  reclaimHasteMax: 8,
  reclaimPieceBytes: 1 << 20,
  smallArchivesMin: 4,
  reclaimSourcesMax: 4,
  reclaimAgainMs: 5000,
  shortDeadShareMin: 1 / 8,
  fullDeadShareMin: 1 / 128,
  rewriteMemoryBytes: 128 << 20,
  rewriteWindowBytes: 32 << 20,
  archiveEntryBytes: 4 << 10,
  scatteredChunkBytes: 8 << 10,
  sortCheckMs: 250,
  sortKeysAgeMs: 24 * 3600 * 1000,
  sortGrowthMax: 1.2,
  rangesPerStepMax: 2000,
  listsSweptPerList: 3,
  compressAgeMs: 30_000,
  compressCheckMs: 500,
  compressBytesPerSecond: 64 << 20,
  compressYieldFactor: 2,
  compressBusyShare: 1 / 16,
  compressBlockBytes: 64 << 10,
  compressPieceBytes: 1 << 20,
  compressShareMax: 0.8,
  blockCacheBytes: 4 << 20,
  indexCacheBytes: 8 << 20,
  keyMapBytes: 16 << 20,
  keyPieceBytes: 256 << 10,
  keyCheckMs: 250,
  keyPrepareMs: 60_000,
  keyRestFactor: 4,
  keyWorkPerNewByte: 16,
  // A segment of 64 MiB is paid for in under nine minutes.
  keyDebtBytesPerSecond: 128 << 10,
  keyDebtBytesMax: 512 << 20,
  keyStrictMs: 600_000,
  keyCreditMs: 10_000,
  keyOverdueMs: 24 * 3600 * 1000,
  pointSpacingBytes: 256 << 10,
  readPieceBytes: 256 << 10,
  sparsePieceBytes: 16 << 10,
  sparseShare: 16,
  readBudgetBytes: 1 << 20,
  readEndsMax: 16_384,
  diskReadsMax: 8,
  chunkBlockBytes: 64 << 10,
  readBuffersKept: 24,
  sparseBuffersKept: 256,
  // A record batch has at most 16 MiB, or 256 blocks. Caching their positions takes 6 KiB of memory.
  dividedChunksMax: 1000,
  openedBytesMax: 16 << 20,
  openedBatchesMax: 4096,
  openedBlockBytes: 8 << 10,
  openedSpentShare: 1 / 8,
  fencesPerEntry: 64,
  idleFilesMax: 64,
  walkedStretchBytesMin: 4096,
  // A read buffer has room for 1 MiB of log entries, plus the write headers (frames) between them.
  entryPieceBytes: (1 << 20) + (64 << 10),
  entryPiecesKept: 4,
  entryPlacesMax: 16,
});

/** The tuning of one log. Its buffers shrink to `bufferBytes`, which falls as the node's memory fills. */
export function logTuningOf(limits: Partial<LogTuning> & { bufferBytes?(): number }): LogTuning {
  const tuning = { ...LOG_TUNING, bufferBytes: () => Infinity, ...limits };
  return {
    ...tuning,
    get rewriteMemoryBytes() {
      return Math.min(tuning.rewriteMemoryBytes, tuning.bufferBytes());
    },
    get indexCacheBytes() {
      return Math.min(tuning.indexCacheBytes, tuning.bufferBytes());
    },
    get openedBytesMax() {
      return Math.min(tuning.openedBytesMax, tuning.bufferBytes());
    },
  };
}
