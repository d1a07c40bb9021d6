// The thresholds at which the work with a bucket changes. Production uses the defaults; the simulators use small random values.

/** The thresholds of the work with a bucket. */
export interface BucketTuning {
  /** The pause after a failed request doubles between these. */
  readonly backoffMsMin: number;
  readonly backoffMsMax: number;
  /** A leader that writes looks this often for signs of another writer. A follower holds its log this long without a report. */
  readonly checkIntervalMs: number;
  /** The pause before the next check of a bucket that did not answer. */
  readonly probeAgainMs: number;
  /** With more claims in the log, a leader drops those before its own. While the bucket is away, up to eight times as many gather. */
  readonly claimsKept: number;
  /** The pause between deletions of old objects, and between the checks of an idle node. */
  readonly sweepMs: number;
  /** Uncompressed bytes of entries at which a log object is uploaded early. */
  readonly logObjectBytes: number;
  /** The age of the newest checkpoint at which the next is taken, if anything has changed. Packs are listed as often. */
  readonly checkpointMs: number;
  /** A checkpoint is also taken when the log since the last exceeds both this and the last one's size. */
  readonly checkpointLogBytes: number;
  readonly checkpointPartBytes: number;
  /** A checkpoint is abandoned after this time without progress. */
  readonly checkpointStallMs: number;
  /** A checkpoint waits at least this long for the purge of deleted data, however short its period is. */
  readonly purgeWaitMsMin: number;
  /** GETs of packs that run at the same time. */
  readonly coldGetsMax: number;
  /** Reads that may wait for the bucket, and the time after which each fails. */
  readonly coldWaitsMax: number;
  readonly coldWaitMs: number;
  /** Plain bytes that are read ahead for one reader. */
  readonly coldAheadBytesMax: number;

  // -- writing and dropping packs
  /** Bytes of a block before compression, unless one record batch is larger. */
  readonly packBlockBytes: number;
  /** Number of blocks that are compressed, and of packs that are uploaded, at the same time. */
  readonly packBlocksAtOnce: number;
  readonly packsAtOnce: number;
  /** Bytes that a round may scan between two ticks without waiting for the disk. */
  readonly packStepBytes: number;
  /** A round chooses among this many bytes of the oldest records, before compression. */
  readonly roundBytesMax: number;
  /** Topics with fewer local bytes than this stay local, while together they have at most a share of `localBytes`. */
  readonly packBytesMin: number;
  readonly quietShare: number;
  /** Such topics stay local beyond that share if their expiry is at most this. */
  readonly fleetingMsMax: number;
  /** A round goes below `localBytes` by this share of it. */
  readonly roundExtraShare: number;
  /** The pause after a round that found nothing to do, unless the local files change. */
  readonly roundIdleMs: number;
  /** The pause between two checks for packs that have only deleted records. */
  readonly packDropMs: number;
}

/** The thresholds of production. */
export const BUCKET_TUNING: BucketTuning = {
  backoffMsMin: 250,
  backoffMsMax: 30_000,
  checkIntervalMs: 60_000,
  probeAgainMs: 5000,
  claimsKept: 8,
  sweepMs: 3_600_000,
  logObjectBytes: 16 << 20,
  checkpointMs: 86_400_000,
  checkpointLogBytes: 1 << 30,
  checkpointPartBytes: 8 << 20,
  checkpointStallMs: 600_000,
  purgeWaitMsMin: 5000,
  coldGetsMax: 16,
  coldWaitsMax: 1024,
  coldWaitMs: 8000,
  coldAheadBytesMax: 16 << 20,

  packBlockBytes: 256 << 10,
  packBlocksAtOnce: 4,
  packsAtOnce: 8,
  packStepBytes: 4 << 20,
  roundBytesMax: 1 << 30,
  packBytesMin: 4 << 20,
  quietShare: 1 / 8,
  fleetingMsMax: 7 * 86_400_000,
  roundExtraShare: 1 / 16,
  roundIdleMs: 5000,
  packDropMs: 5000,
};
