// The simulations' random values for every tuning threshold of the modules, most of them small: an effect that needs a thousand deleted keys in
// production needs one here. A new field in a module's tuning must get its values here, which `sim.test.ts`
// checks.

import type { BrokerTuning } from "../../src/engine/broker/tuning.ts";
import type { BucketTuning } from "../../src/engine/bucket/tuning.ts";
import type { NodeTuning } from "../../src/engine/lifecycle/mod.ts";
import type { LogTuning } from "../../src/engine/log/tuning.ts";
import type { ReplicaTuning } from "../../src/engine/replica/tuning.ts";
import type { Prng } from "../support/prng.ts";

/** Small values to try for each tuning threshold. Empty: the value is chosen elsewhere, or a small one would refuse all requests. */
type Choices<Fields> = { readonly [Name in keyof Fields]-?: readonly number[] };

const REPLICA: Choices<ReplicaTuning> = {
  // Time budgets get no random values: simulated time stands still during an event loop pass, so work is counted instead.
  marksIntervalMs: [],
  marksPerStepMax: [1, 2],
  rangesPerCycleMin: [],
  rangesReleasedMax: [],
  compactionWaitMsMax: [50],
  absenceMsMax: [0, 2000],
  turnBudgetMs: [],
  slowTurnLogMs: [],
  wokenPerTurnMax: [1, 3],
  // Keep the interval short enough for at least one round of background work per timer tick.
  maintenanceIntervalMs: [0, 200],
  sliceMs: [0, 1],
  sliceWaitMs: [0, 50],
  idleFrameMs: [0, 500],
  restAfterMs: [0, 100],
  freeSpaceIntervalMs: [0, 100],
  scrubIntervalMsMin: [200],

  entryDataBytesMax: [0, 1, 500],
  gatherMsMax: [0, 20],
  emptyPassesMax: [0, 1, 10],
  crowdMin: [1, 2],
  newsTurnsMax: [0, 20],
  uncommittedBytesMax: [],
  unconfirmedMax: [0, 1],
  waitersCapacityMin: [1, 2],

  readsMax: [],
  readAgainMs: [50, 200],
  confirmTimeoutMs: [],
  readyTimeoutMs: [],

  clocksWaitMs: [0, 500],
  clocksAgreeMs: [1, 1000],
  clockFarMs: [0, 1000],
  clockWarnMs: [0, 1000],
  fullIntervalMs: [500],
  tickLateMsMax: [0],
  diskBytesPerSecondMin: [16_384],
  diskMemoryMs: [500],
  diskMeanMs: [500],
  diskMeanWritesMin: [],
  stallMs: [100],
  yieldMs: [400],
  changeMs: [500],
  hungMs: [2000],
  distrustFactor: [0, 1],
  distrustMsMax: [1000],
  behindMsMax: [500],
  transferIntervalMs: [500, 2000],
  orphanMs: [100, 2000],
  positionSaveMs: [100, 1000],
  positionTellMs: [0, 200],
  fullMs: [1000],
  caughtUpEntriesMax: [1, 20],
  caughtUpBytesMax: [100_000],
  formingAskMs: [20],
  formingSayMs: [0],

  appendBytes: [1, 2000],
  appendsPerTurnMax: [1, 2],
  piecesUnderWayMax: [1, 2],
  listPieceBytes: [300, 2000],
  refusedWarnMs: [0],
  urgentBytesMax: [100],
  pieceAgainMs: [500],
  offerAgainMs: [700],
  filesPerEntriesMax: [0.5, 100],
  filesCheckMs: [0],
  filesGiveUpMs: [5000],
  filesAgainMs: [0, 3000],

  repairAnswerBytes: [1000],
  repairAnswerMs: [700],
  // With fewer, slow disks would not be heard.
  repairDoublingsMax: [],
  repairAgainMs: [0, 500],
  gapRangesPerStepMax: [20],
  gapOfferWaitMs: [2000],
  unreadyOfferWaitMs: [0],
};

const BROKER: Choices<BrokerTuning> = {
  expiryIntervalMs: [0, 1000],
  expiredPerCheckMax: [1, 3],
  tombstonesMin: [0, 0, 1, 5],
  tombstonesShare: [1, 10],
  tombstoneBytesShare: [1e6],
  floorsPerCheckMax: [1, 3],
  sweptPerTickMax: [2, 3, 5],
  listedPerStepMax: [1, 3],
  keyEntryBytesMax: [],
  keyChangesBytes: [1, 2000],
  changeRangesMax: [4, 8],
  removalSearchesMax: [1, 4],
  watchHoldMs: [0, 200],
  watchHoldsMax: [1],

  leavingKeysShare: [4],
  youngKeysMs: [0, 1000],
  leavingKeysPerCheckMax: [1, 5],
  checksPerRenewal: [1, 3],

  groupIdleMs: [3_600_000, 86_400_000],
  idleGroupsNamed: [0, 1],
  groupRoundMs: [0, 1000],
  groupsPerCheckMax: [1, 3],

  expiriesPerStepMax: [1, 3, 1000],
  quietMarkMs: [0, 100, 60_000],
  expiryGraceMs: [0, 300],
  expiryRetryMs: [50, 500],
  retentionPassMs: [0],
  partitionsPerStepMax: [1, 3],
  retentionStepBytes: [1, 1000],
  floorsPerEntryMax: [1, 2],
  packedSearchAgainMs: [0, 100],
  packedSearchPauseMs: [0],
  packedSearchesMax: [1, 2],

  rocketBlockOffsets: [2, 10],
  rocketWaitingMax: [],
  rocketPageBytesMin: [64, 256],
  rocketPageBytesMax: [4096],

  goneMembersMax: [],
  membersMax: [],
  groupMembersMax: [],
  memberBytesMax: [],
  membersBytesMax: [],
  memberProtocolsMax: [],
  groupStepBytes: [1, 500],
  memberSessionMsMin: [],
  memberSessionMsMax: [],
  consumerBeatMs: [],
  consumerHurriedBeatMs: [],
  assignedItemsPerMs: [],
  assignStepsMax: [],
  patternSizeMax: [],
  patternStepsMax: [],
  patternPauseMs: [],
  pausedKeysMax: [1],
  pausedKeyCharsMax: [],
  sessionScanMs: [],
  firstRebalanceMs: [],
  emptyGroupMs: [],
  emptyGroupsMax: [],
  emptyGroupsPerScan: [],
  groupNotesBytesMax: [],
  queuesMax: [],
  queueOwnJobs: [1, 3],
  queueMessagesMax: [5, 50],
  cancelMarksMax: [1, 5],
  queueFreshPerRound: [2, 8],
  queueRunsMax: [2],
  queueStepJobsMax: [1, 3],
  queueTrackedAheadMax: [1, 4],
  queueSkippedMax: [1, 32],
  queueReadAheadMax: [1, 3],
  queueReadAheadBytes: [1],
  queueChainMax: [1, 1, 2],
  queueBlockedKeysMax: [2],
  queueReadsMax: [0, 1],
  queueCountedPerStep: [1, 10],
  queueIndexedMax: [0, 5],
  queueRetryMs: [1, 100],
  // Every simulated node audits its leases.
  queueAuditedMax: [],
  queueOutageMs: [200, 1000],
  queueOutagesInRowMax: [1, 3],
  queueMergeWindow: [1, 8],
  queueStartsMax: [1],
  deadJobsMax: [1, 4],
  deadJobsWarnedPart: [0.1, 1],
  deadReasonCharsMax: [8],
  deadReasonCharsMin: [2],
  oldestLetterShare: [0, 1],
  stallMarkMs: [],
  stallMarksMax: [],
  stallStepJobsMax: [],
  stallAttemptsMin: [],
  stallNamedMs: [],
  stallKeyBytesMax: [],
  newReaderMs: [],
  newReadersBytesMax: [],
  newReadersToldBytes: [],
  givenPagesBytesMax: [0, 2000],

  firingWorkMax: [],
  cronWork: [],
  firingWorkBytes: [],
  firingAgainMs: [],
  lateFiringsMax: [],
  firedTimerKeptMs: [],
  timersShrunkMax: [],

  backupsMax: [],
  backupPieceBytes: [],
  hashStepItems: [1, 3],
  // Only Kafka's listener reads it. Simulated producers keep batches of any size whole.
  wholeBytesMin: [],
  // The repeated batch of a forgotten producer is stored twice, so the producers of the simulation must stay known.
  producerIdleMsMax: [],
  producerGraceMs: [],
  producersMax: [],
  forgottenPerTickMax: [1],
  backlogBytes: [0, 1000],
  advertiseAgainMs: [0, 1000],
  withdrawAfterMs: [0],
  // The simulated queues name their dead-letter topic, so they have no default one.
  unusedLettersMs: [],
  lettersRestFactor: [],
  heardMs: [],
  timeMarkBytesMin: [],
  timeMarksMax: [],
  transactionMsMax: [],
  transactionBytesMax: [3000],
  transactionalIdsMax: [],
  idTopicsMax: [1, 2],
  transactionalIdBytesMax: [],
  transactionalIdIdleMsMax: [],
  transactionGraceMs: [0, 500],
  transactionRangesMax: [],
  topicRangesReserved: [],
  packedRangesKept: [0],
  rangesSweptMax: [1, 3],
  hookEventsMax: [],
  hookEventsSweptMax: [],
  hookCopiesMax: [],
  hookCopiesMs: [],
  hookBodiesMax: [],
  transactionalIdsBytesMax: [],
  listedIdsMax: [],
};

const RAFT: Choices<NonNullable<NodeTuning["raft"]>> = {
  inflightBytesMax: [1, 1000],
  inflightMessagesMax: [1, 2],
  // The limit on messages that wait for a disk write must hold a candidate's vote requests, of which there are at most eleven.
  heldMessagesMax: [12],
  backoffsMax: [0, 1],
};

const TOPICS: Choices<NonNullable<NodeTuning["topics"]>> = {
  groupPageBytes: [256],
  groupBlockAddressesMax: [2, 3],
  groupsSweptPerChange: [20],
  keyPageBytes: [1024],
  queuePageBytes: [96, 480],
  queueHeapMin: [1],
  queueMovedMax: [1, 3],
  settlementsKept: [1, 10],
  queueMergesKept: [],
  schedulePageBytes: [],
  schedulesFreedMax: [],
  sharedValuesMax: [],
};

const KV: Choices<NonNullable<NodeTuning["kv"]>> = {
  pageBytes: [1 << 10, 1 << 12],
  sharedSlotBytesMax: [64, 256],
  blockAddressesMax: [2, 3],
  deadlinesCapacityMin: [1],
  movedPerChange: [20],
  sweptPerChange: [20],
};

const LOG: Choices<LogTuning> = {
  // These tuning thresholds get no values here, because the simulation's plan (plan.ts) chooses them.
  compressAgeMs: [],
  compressCheckMs: [],
  compressBytesPerSecond: [],
  compressYieldFactor: [],
  compressBusyShare: [],
  compressBlockBytes: [],
  compressPieceBytes: [],
  compressShareMax: [],
  shortDeadShareMin: [],
  fullDeadShareMin: [],
  rewriteMemoryBytes: [0, 20_000],
  rewriteWindowBytes: [1, 3000],
  archiveEntryBytes: [1, 100, 1000],
  // `drawSorting` draws these.
  scatteredChunkBytes: [],
  sortCheckMs: [],
  sortKeysAgeMs: [],
  sortGrowthMax: [],
  blockCacheBytes: [0, 5000],
  indexCacheBytes: [0, 8192],
  keyMapBytes: [],
  keyPieceBytes: [],
  keyCheckMs: [],
  keyPrepareMs: [],
  keyRestFactor: [0, 1],
  keyWorkPerNewByte: [1, 1000],
  keyDebtBytesPerSecond: [1 << 30],
  keyDebtBytesMax: [0],
  keyStrictMs: [0, 1000],
  keyCreditMs: [],
  keyOverdueMs: [0, 1000],
  holdBytesMax: [0, 50_000],
  mergeBytesMin: [],
  segmentsKept: [],
  reclaimBytesPerSecond: [],
  mergeDeltasMax: [0, 2],
  deltaKeyBytes: [1],
  underivedMax: [1],
  prepareJobBytes: [4096],
  // `drawTuning` draws these two together.
  largeWriteBytes: [],
  largeWritesMax: [],
  smallWritesMax: [],
  scrubPassMs: [5000],
  reclaimHasteMax: [1],
  reclaimPieceBytes: [500, 4000],
  smallArchivesMin: [2],
  reclaimSourcesMax: [1, 2],
  reclaimAgainMs: [0, 500],
  listsSweptPerList: [],
  rangesPerStepMax: [1, 3],
  // One read from a segment file must be large enough for the header of a disk write and the header of its first log entry.
  readPieceBytes: [500, 4000],
  sparsePieceBytes: [120, 500],
  sparseShare: [0, 1],
  pointSpacingBytes: [1, 300, 5000],
  readBudgetBytes: [1, 3000],
  readEndsMax: [0, 2],
  diskReadsMax: [1, 2],
  sparseBuffersKept: [0, 1],
  chunkBlockBytes: [1, 100],
  readBuffersKept: [0, 1],
  dividedChunksMax: [1, 3],
  openedBytesMax: [0, 500, 5000],
  openedBatchesMax: [0, 1, 5],
  openedBlockBytes: [1, 300],
  openedSpentShare: [0, 1],
  fencesPerEntry: [],
  idleFilesMax: [0, 1],
  walkedStretchBytesMin: [1],
  entryPieceBytes: [500, 4000],
  entryPiecesKept: [0, 1],
  entryPlacesMax: [1, 2],
};

/** The randomly chosen tuning thresholds for the nodes of a simulation. */
export interface DrawnTuning {
  readonly tuning: NodeTuning;
  readonly log: Partial<LogTuning>;
}

const BUCKET: Choices<BucketTuning> = {
  backoffMsMin: [1, 50],
  backoffMsMax: [100],
  checkIntervalMs: [50, 1000],
  probeAgainMs: [100],
  sweepMs: [100, 1000],
  logObjectBytes: [500, 5000],
  checkpointMs: [200, 2000],
  checkpointLogBytes: [1, 20_000],
  checkpointPartBytes: [3000, 20_000],
  checkpointStallMs: [1, 500],
  coldGetsMax: [1, 3],
  coldWaitsMax: [16],
  coldWaitMs: [500],
  coldAheadBytesMax: [0, 4096],

  packBlockBytes: [1, 300, 2000],
  packBlocksAtOnce: [1, 2],
  packsAtOnce: [1, 2],
  packStepBytes: [2000],
  roundBytesMax: [1000, 8000],
  roundExtraShare: [0, 1],
  roundIdleMs: [20],
  packDropMs: [0, 100],
  claimsKept: [1],
  purgeWaitMsMin: [0, 500],
  packBytesMin: [0, 3000],
  quietShare: [0, 0.5],
};

/** A renamed threshold is drawn by its first name, or the recorded seeds of the planted bugs would change. */
const FIRST_NAMES: Readonly<Record<string, string>> = {
  maintenanceIntervalMs: "upkeepIntervalMs",
  freeSpaceIntervalMs: "roomIntervalMs",
  filesCheckMs: "filesLookMs",
  expiredPerCheckMax: "expiredPerLookMax",
  floorsPerCheckMax: "floorsPerLookMax",
  leavingKeysPerCheckMax: "leavingKeysPerLookMax",
  checksPerRenewal: "looksPerRenewal",
  groupsPerCheckMax: "groupsPerLookMax",
  checkIntervalMs: "lookMs",
};

/** Returns a function that chooses thresholds. Some seeds keep most defaults, because many small values can hide each other's effects. */
function drawing(prng: Prng) {
  const share = [0, 0.2, 0.5, 0.9][prng.below(4)] as number;
  return <Fields extends object>(choices: Choices<Fields>): Partial<Fields> => {
    const drawn: Record<string, number> = {};
    for (const [name, values] of Object.entries<readonly number[]>(choices)) {
      // Each tuning threshold has its own random number generator, so that adding a threshold does not change the others' values.
      const own = prng.fork(FIRST_NAMES[name] ?? name);
      if (values.length > 0 && own.chance(share))
        drawn[name] = values[own.below(values.length)] as number;
    }
    return drawn as Partial<Fields>;
  };
}

/** Chooses the thresholds of a simulation's work with its bucket. */
export const drawBucketTuning = (prng: Prng): Partial<BucketTuning> => drawing(prng)(BUCKET);

/** Chooses a simulation's tuning thresholds. */
export function drawTuning(prng: Prng): DrawnTuning {
  const [draw, sizes] = [drawing(prng), prng.fork("write sizes")];
  return {
    tuning: {
      replica: draw(REPLICA),
      raft: draw(RAFT),
      topics: draw(TOPICS),
      kv: draw(KV),
      broker: draw(BROKER),
    },
    // Use small log buffers: the large buffers of production would take most of a simulation's time.
    log: {
      pointSpacingBytes: 16 << 10,
      readPieceBytes: 16 << 10,
      sparsePieceBytes: 1 << 10,
      chunkBlockBytes: 4 << 10,
      ...draw(LOG),
      ...(sizes.below(4) === 0 && {
        largeWriteBytes: 150 + sizes.below(600),
        largeWritesMax: 2 + sizes.below(20),
        smallWritesMax: 2 + sizes.below(20),
      }),
    },
  };
}

/** The small values of all thresholds, by module. */
export const CHOICES = { REPLICA, BROKER, RAFT, TOPICS, KV, LOG };
