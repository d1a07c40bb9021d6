// The sizes and times at which the replica changes its behaviour. Production uses `REPLICA_TUNING`. The simulators choose small
// random values, so that what normally needs high load also happens with a few requests.

import type { KvTuning } from "../kv/mod.ts";
import type { RaftTuning } from "../raft/mod.ts";
import type { TopicsTuning } from "../topics/mod.ts";

/** Size and time thresholds of a replica. */
export interface ReplicaTuning {
  // -- thresholds of the replica's loop and its background work
  /** An iteration of the replica's loop that takes longer than this is logged, at most once per `slowTurnLogMs`. */
  readonly turnBudgetMs: number;
  readonly slowTurnLogMs: number;
  /** Maximum number of waiting readers that one iteration of the replica's loop wakes. */
  readonly wokenPerTurnMax: number;
  /** Milliseconds between two rounds of the replica's background work. */
  readonly maintenanceIntervalMs: number;
  /** Background work pauses for requests after `sliceMs`. It waits up to `sliceWaitMs` for the writes in flight to end. */
  readonly sliceMs: number;
  readonly sliceWaitMs: number;
  /** Milliseconds without a write after which the log gets a write without entries, which records that the last write is durable. */
  readonly idleFrameMs: number;
  /** Milliseconds without entries and jobs after which the maintenance of the log's files runs only with each check of the free space. */
  readonly restAfterMs: number;
  /** Milliseconds between two checks of the free disk space. */
  readonly freeSpaceIntervalMs: number;
  /** Milliseconds between two steps of the leader's work on the marks of compacted partitions. */
  readonly marksIntervalMs: number;
  /** Most marks that the leader writes or asks its members about, and most partitions that it measures, in one step. */
  readonly marksPerStepMax: number;
  /** With this many new aborted ranges in a compacted partition, all nodes must remove their records. */
  readonly rangesPerCycleMin: number;
  /** Most aborted ranges that the leader releases, and that a node forgets, in one step. */
  readonly rangesReleasedMax: number;
  /** Milliseconds after which work for compaction by key asks for a pass, unless the topic's settings say less. */
  readonly compactionWaitMsMax: number;
  /** Minimum milliseconds between the background verifications (scrubs) of two segments. */
  readonly scrubIntervalMsMin: number;

  // -- thresholds for batching and queueing writes
  /** Bytes of records after which a log entry is closed and the next one begins. A single request may be larger. */
  readonly entryDataBytesMax: number;
  /** Maximum milliseconds for which a disk write is delayed to batch requests that are still arriving. */
  readonly gatherMsMax: number;
  /** A disk write stops waiting for more requests to batch after this many event-loop iterations without a new request. */
  readonly emptyPassesMax: number;
  /** After a write of at least `crowdMin` requests, the commit index waits `newsTurnsMax` turns for the next write to carry it. */
  readonly crowdMin: number;
  readonly newsTurnsMax: number;
  /** Maximum bytes of log entries that are not applied yet. Above this, the leader refuses writes (backpressure). */
  readonly uncommittedBytesMax: number;
  /** Maximum number of committed writes that wait for acknowledgements from more than a majority of the voters. */
  readonly unconfirmedMax: number;
  /** Initial capacity of a ring buffer of waiting produce requests. A power of two. */
  readonly waitersCapacityMin: number;

  // -- limits and timeouts of linearizable reads
  readonly readsMax: number;
  /** Milliseconds after which an unconfirmed linearizable read repeats its ReadIndex request. */
  readonly readAgainMs: number;
  /**
   * Milliseconds that a leader waits for a quorum to confirm its leadership before it answers from its current state, for
   * example with a rejection. On timeout, the client gets a "not leader" or "not ready" error instead.
   */
  readonly confirmTimeoutMs: number;
  /** Milliseconds after which a starting node asks the leader for its commit index again. */
  readonly readyTimeoutMs: number;

  // -- thresholds for clocks, leadership transfers and membership
  /** Milliseconds in which a new leader may step the clock for log timestamps forward to its wall clock, if a majority agrees with it. */
  readonly clocksWaitMs: number;
  /** The wall clocks of two nodes count as agreeing if they differ by fewer milliseconds than this. */
  readonly clocksAgreeMs: number;
  /** When the log's clock is further than this from the wall clock, it is corrected fast, with a warning every `clockWarnMs`. */
  readonly clockFarMs: number;
  readonly clockWarnMs: number;
  /** Milliseconds between two leadership transfer attempts by a leader whose disk is full. */
  readonly fullIntervalMs: number;
  /** Milliseconds between two attempts to transfer leadership to a node of higher priority. */
  readonly transferIntervalMs: number;
  /** Milliseconds between two saves of how far the log is durable. Recovery compares that with the files that it finds. */
  readonly positionSaveMs: number;
  /** Milliseconds after which a node tells its peers again how far its log is committed and durable, if that is unchanged. */
  readonly positionTellMs: number;
  /** Milliseconds for which a former leader waits for the outcome of a write: the longest timeout that a client can ask for. */
  readonly orphanMs: number;
  /** Milliseconds for which a member's disk is assumed to be full after the member has reported that. */
  readonly fullMs: number;
  /** A learner that lacks at most this many log entries counts as caught up. */
  readonly caughtUpEntriesMax: number;
  /** The leader promotes a returning member by itself only when it lacks at most this many bytes, for which writes may then wait. */
  readonly caughtUpBytesMax: number;
  /** Milliseconds between two attempts of a node without a cluster to ask its peers for one, and between two log messages about that. */
  readonly formingAskMs: number;
  readonly formingSayMs: number;

  // -- thresholds for slow disks
  /** What a tick is late by beyond this counts for no timer: the process did not run. */
  readonly tickLateMsMax: number;
  /** A write is overdue only after the time that its bytes take at this rate. */
  readonly diskBytesPerSecondMin: number;
  /** A node remembers its longest wait for the disk for one to two times this long. */
  readonly diskMemoryMs: number;
  /** The period over which a node averages the time of its writes. */
  readonly diskMeanMs: number;
  /** A period with fewer writes has no mean, since one stall would decide it. */
  readonly diskMeanWritesMin: number;
  /** With a write overdue for so long, a node tells the others that its disk stalls. */
  readonly stallMs: number;
  /**
   * With a write overdue for so long, a leader hands over. A request can wait for two writes,
   * so this is below half of the default write timeout.
   */
  readonly yieldMs: number;
  /** The same for a write that waits for a new segment. */
  readonly hungMs: number;
  /**
   * What the fsyncs of a change of leader may take: each step of a hand-over lasts so long at most, and writes wait so long for an election.
   * It is below the default write timeout, so that the writes which a failed hand-over has held are still stored.
   */
  readonly changeMs: number;
  /** A member's priority does not count for so many times as long as its disk has stalled, up to `distrustMsMax`. */
  readonly distrustFactor: number;
  readonly distrustMsMax: number;
  /** A follower that its disk keeps so far behind the leader is not ready. */
  readonly behindMsMax: number;

  // -- thresholds for sending entries and snapshots to followers
  /** For this many milliseconds after a member was last connected, the log keeps the entries that it lacks. */
  readonly absenceMsMax: number;
  /** Maximum bytes of log entries in one AppendEntries message to a follower. */
  readonly appendBytes: number;
  /** Maximum number of AppendEntries messages to one follower per iteration of the replica's loop. */
  readonly appendsPerTurnMax: number;
  /** Maximum number of snapshot file pieces that a follower requests at a time during a re-sync. */
  readonly piecesUnderWayMax: number;
  /** Size of the pieces in which the list of a snapshot's files is sent. */
  readonly listPieceBytes: number;
  /** Milliseconds between two warnings about messages to one peer that its send queue has refused. */
  readonly refusedWarnMs: number;
  /** A larger control message is sent as bulk: the urgent queue refuses what exceeds its size, and heartbeats would wait for it. */
  readonly urgentBytesMax: number;
  /** Milliseconds without a piece of a snapshot file after which the missing ones are requested again. Doubles each time. */
  readonly pieceAgainMs: number;
  /** Milliseconds after which the leader repeats a snapshot offer to a follower that requests no files. */
  readonly offerAgainMs: number;
  /** A snapshot is sent only if it is at most this many times as large as the entries that the follower lacks. */
  readonly filesPerEntriesMax: number;
  /** Milliseconds between two checks whether a lagging follower should get a snapshot instead of log entries. */
  readonly filesCheckMs: number;
  /** Milliseconds without progress after which a snapshot transfer has failed. */
  readonly filesGiveUpMs: number;
  /** Milliseconds after a failed snapshot transfer in which the follower gets log entries instead, as long as the log has them. */
  readonly filesAgainMs: number;

  // -- thresholds for repairing damaged files from peers
  /** Bytes of log entries or records in one reply to a peer that repairs a segment. */
  readonly repairAnswerBytes: number;
  /** Milliseconds that a repair first waits for a peer's reply before it asks another peer. */
  readonly repairAnswerMs: number;
  /** How often that wait doubles while no peer replies. */
  readonly repairDoublingsMax: number;
  /** Milliseconds between a failed repair of a damaged file and the next attempt. */
  readonly repairAgainMs: number;
  /** Pairs of partition and file that one step of the search for gaps looks at. */
  readonly gapRangesPerStepMax: number;
  /** Milliseconds for which a leader with a gap withholds a snapshot from a member that does not say whether it has the records. */
  readonly gapOfferWaitMs: number;
  /** The same while the leader is not ready, and so cannot know its gaps. */
  readonly unreadyOfferWaitMs: number;
}

/** The replica's thresholds in production. */
export const REPLICA_TUNING: ReplicaTuning = Object.freeze({
  // A shorter pause causes no election and fails no request.
  turnBudgetMs: 250,
  slowTurnLogMs: 10_000,
  wokenPerTurnMax: 200,
  maintenanceIntervalMs: 50,
  sliceMs: 0.05,
  sliceWaitMs: 5,
  idleFrameMs: 50,
  marksIntervalMs: 250,
  marksPerStepMax: 256,
  rangesPerCycleMin: 64,
  rangesReleasedMax: 5000,
  compactionWaitMsMax: 600_000,
  restAfterMs: 2000,
  freeSpaceIntervalMs: 1000,
  scrubIntervalMsMin: 1000,

  entryDataBytesMax: 1 << 20,
  gatherMsMax: 1,
  emptyPassesMax: 8,
  crowdMin: 8,
  newsTurnsMax: 4,
  uncommittedBytesMax: 256 << 20,
  unconfirmedMax: 100_000,
  waitersCapacityMin: 1024,

  readsMax: 100_000,
  readAgainMs: 500,
  confirmTimeoutMs: 5000,
  readyTimeoutMs: 2000,

  clocksWaitMs: 5000,
  clocksAgreeMs: 10_000,
  clockFarMs: 10_000,
  clockWarnMs: 3_600_000,
  fullIntervalMs: 3000,
  transferIntervalMs: 10_000,
  positionSaveMs: 10_000,
  positionTellMs: 1000,
  orphanMs: 120_000,
  // A cluster member whose disk is full tells its peers so every second.
  fullMs: 5000,
  caughtUpEntriesMax: 1000,
  caughtUpBytesMax: 32 << 20,
  formingAskMs: 200,
  formingSayMs: 5000,

  tickLateMsMax: 100,
  diskBytesPerSecondMin: 4 << 20,
  diskMemoryMs: 30_000,
  diskMeanMs: 10_000,
  diskMeanWritesMin: 4,
  stallMs: 500,
  yieldMs: 2000,
  hungMs: 10_000,
  changeMs: 4500,
  distrustFactor: 100,
  distrustMsMax: 600_000,
  behindMsMax: 10_000,

  absenceMsMax: 600_000,
  appendBytes: 512 << 10,
  appendsPerTurnMax: 16,
  piecesUnderWayMax: 8,
  listPieceBytes: 256 << 10,
  refusedWarnMs: 10_000,
  urgentBytesMax: 64 << 10,
  pieceAgainMs: 2000,
  offerAgainMs: 3000,
  // Snapshot files cost a follower less than log entries: it only writes the files, but must also apply entries.
  filesPerEntriesMax: 2,
  filesCheckMs: 500,
  filesGiveUpMs: 30_000,
  filesAgainMs: 30_000,

  repairAnswerBytes: 512 << 10,
  repairAnswerMs: 3000,
  repairDoublingsMax: 3,
  repairAgainMs: 3000,
  gapRangesPerStepMax: 10_000,
  gapOfferWaitMs: 30_000,
  unreadyOfferWaitMs: 500,
});

/**
 * Overrides for the thresholds of a replica and of the modules that it uses. Production's values hold for the rest. Thresholds of
 * the log are in its limits.
 */
export interface Tuning {
  readonly replica?: Partial<ReplicaTuning>;
  readonly raft?: Partial<RaftTuning>;
  readonly topics?: Partial<TopicsTuning>;
  readonly kv?: Partial<KvTuning>;
}
