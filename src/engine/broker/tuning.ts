// All thresholds of the broker: the sizes and times at which its behaviour changes. Production uses `BROKER_TUNING`. The
// simulators choose small random values, so that what normally needs high load also happens with a few requests.

/** The broker's tunable thresholds: batch sizes, intervals and limits. */
export interface BrokerTuning {
  // -- thresholds of the key-value store
  /** Milliseconds between two scans for expired keys of the key-value store, and the most keys that one scan deletes, or namespaces that it removes. */
  readonly expiryIntervalMs: number;
  readonly expiredPerCheckMax: number;
  /** Number of key-value tombstones that are always kept, and of empty namespaces. Beyond that, at most one tombstone is kept per `tombstonesShare` live keys. */
  readonly tombstonesMin: number;
  readonly tombstonesShare: number;
  /** Tombstones and empty namespaces may take 1 / `tombstoneBytesShare` of the key-value store's memory limit (`RF_KV_BYTES`). */
  readonly tombstoneBytesShare: number;
  /** Maximum number of key-value namespaces whose tombstones are dropped in one expiry scan. */
  readonly floorsPerCheckMax: number;
  /** Maximum number of tombstones that one background tick checks, to free the memory of expired ones. */
  readonly sweptPerTickMax: number;
  /** Maximum number of keys that one step of a key-value listing examines, tombstones included. */
  readonly listedPerStepMax: number;
  /** Maximum bytes that one key-value put or deletion may take in a log entry. */
  readonly keyEntryBytesMax: number;

  /** Approximate bytes of log entries that one read of key-value changes covers. */
  readonly keyChangesBytes: number;
  /** Maximum number of ranges of log entries in which the changes of one namespace are known to lie. At least 4. */
  readonly changeRangesMax: number;
  /** Number of watched namespaces for which a node remembers how far it has searched the log for their removal. */
  readonly removalSearchesMax: number;
  /** The log keeps the changes that a watch has asked for, or would get, for one to two times this many milliseconds. */
  readonly watchHoldMs: number;
  /** Most namespaces whose watches hold the log. */
  readonly watchHoldsMax: number;

  // -- thresholds for protecting idempotency keys from eviction
  /** When the idempotency key table is full, its oldest 1 / `leavingKeysShare` counts as close to eviction. At least 4. */
  readonly leavingKeysShare: number;
  /** Maximum number of idempotency keys that the leader checks per timer tick for early eviction. Checking that many takes a millisecond. */
  readonly leavingKeysPerCheckMax: number;
  /** Idempotency keys of less than this age never give way to other state. */
  readonly youngKeysMs: number;
  /** How many key checks one rewrite of an idempotency key to the log counts as, in the work limit per timer tick. At least 1. */
  readonly checksPerRenewal: number;

  // -- thresholds of the periodic scan that deletes idle consumer groups and picks the busiest groups for metrics
  /** Milliseconds without a commit or a read after which a group is idle, unless the operator has chosen a time. */
  readonly groupIdleMs: number;
  /** How many of a topic's idle groups a problem names. */
  readonly idleGroupsNamed: number;
  /** Milliseconds between the starts of two scans for idle consumer groups, and the number of groups scanned per step. */
  readonly groupRoundMs: number;
  readonly groupsPerCheckMax: number;

  // -- thresholds of the expiry of whole topics
  /** Maximum number of topics that one tick visits, and that one log entry deletes. */
  readonly expiriesPerStepMax: number;
  /** Milliseconds without a write after which the leader logs the time of a topic's last record. */
  readonly quietMarkMs: number;
  /** The longest time for which a new leader lets no topic expire. */
  readonly expiryGraceMs: number;
  /** Milliseconds between the visits of a topic that is due, but cannot expire yet. */
  readonly expiryRetryMs: number;

  // -- thresholds of the periodic pass that deletes records by age and size (retention)
  /** Milliseconds between the starts of two retention passes. */
  readonly retentionPassMs: number;
  /** Maximum number of partitions that one step of a retention pass checks, and of log bytes that the step reads. */
  readonly partitionsPerStepMax: number;
  readonly retentionStepBytes: number;
  /** Maximum number of partition start offsets that one log entry raises. */
  readonly floorsPerEntryMax: number;
  /** How long an unused dead-letter topic outlives its last queue. */
  readonly unusedLettersMs: number;
  /** After the leader has read a dead-letter topic in the background, it rests this many times as long. */
  readonly lettersRestFactor: number;
  /** Milliseconds between two searches for a start offset in packs: of one partition, and of any two. */
  readonly packedSearchAgainMs: number;
  readonly packedSearchPauseMs: number;
  /** Partitions whose packs one search by time reads at once. */
  readonly packedSearchesMax: number;

  // -- thresholds of rocket (in-memory) topics
  /** Number of offsets that the leader reserves at a time for a partition of a rocket (in-memory) topic. */
  readonly rocketBlockOffsets: number;
  /** Maximum number of produce requests that may wait for a block of offsets to be reserved. */
  readonly rocketWaitingMax: number;
  /** Minimum and maximum size of a memory page of a rocket (in-memory) partition, in bytes. Powers of two. */
  readonly rocketPageBytesMin: number;
  readonly rocketPageBytesMax: number;

  /** Number of members that have left for good whose names the leader remembers. */
  readonly goneMembersMax: number;
  /** Maximum number of members in all consumer groups together, and in one. */
  readonly membersMax: number;
  readonly groupMembersMax: number;

  // -- limits of Kafka's groups
  /** Maximum bytes of one member's subscription and of its assignment, and of those of all members together. */
  readonly memberBytesMax: number;
  readonly membersBytesMax: number;
  /** Maximum number of protocols that a member offers. */
  readonly memberProtocolsMax: number;
  /** A change of a group goes into the log in steps of about this many bytes, each once the one before is applied. */
  readonly groupStepBytes: number;
  /** The shortest and the longest session that a member may ask for, and the milliseconds between two scans of all sessions. */
  readonly memberSessionMsMin: number;
  readonly memberSessionMsMax: number;
  readonly sessionScanMs: number;
  /** Milliseconds for which the first rebalance of a group waits after each new member, so that one rebalance serves them all. */
  readonly firstRebalanceMs: number;
  /** Milliseconds between the heartbeats of a member of the consumer protocol: usually, and for Java until it has reached its target. */
  readonly consumerBeatMs: number;
  readonly consumerHurriedBeatMs: number;
  /** Such a group pauses for a millisecond per this many subscriptions and partitions before it computes targets again. */
  readonly assignedItemsPerMs: number;
  /** Maximum steps in which the uniform assignor evens out different subscriptions. A step sets one quota of one member. */
  readonly assignStepsMax: number;
  /** Maximum characters of a subscription's pattern with its repetitions written out. */
  readonly patternSizeMax: number;
  /** The work after which one step of a search stops testing topics: instructions of the pattern times characters of names. */
  readonly patternStepsMax: number;
  /** Milliseconds between two such steps that the leader takes without a heartbeat, for all groups together. */
  readonly patternPauseMs: number;
  /** Milliseconds for which a group is remembered after its last member, and the most such groups. */
  readonly emptyGroupMs: number;
  readonly emptyGroupsMax: number;
  /** Number of such groups whose positions one scan looks for in all topics. A group with positions is remembered for longer. */
  readonly emptyGroupsPerScan: number;
  /** Maximum bytes of memory for the metadata of all committed offsets. */
  readonly groupNotesBytesMax: number;

  // -- limits of work queues
  readonly queuesMax: number;
  /** Maximum number of tracked jobs in all work queues together, and of their cancel marks. */
  readonly queueMessagesMax: number;
  readonly cancelMarksMax: number;
  /** In full memory, each queue can still track so many more delayed jobs, and as many leased ones. At least 1. */
  readonly queueOwnJobs: number;
  /** Most fresh jobs that a queue starts while it serves each of its due jobs once. At least 1. */
  readonly queueFreshPerRound: number;
  /** Most discards that run at one time, and most redrives. */
  readonly queueRunsMax: number;
  /** Most jobs that a work queue handles in one step, besides those that it leases. At least 1, like the next two. */
  readonly queueStepJobsMax: number;
  /** Most jobs that one step tracks ahead for a merge or a discard. */
  readonly queueTrackedAheadMax: number;
  /** Most unread records that one step skips without a command for each. */
  readonly queueSkippedMax: number;
  /** Maximum number of records that a work queue reads ahead from one partition, and their maximum bytes. At least 1. */
  readonly queueReadAheadMax: number;
  readonly queueReadAheadBytes: number;
  /** Number of waiting jobs of one key that a work queue tracks. It only counts the later ones. At least 1. */
  readonly queueChainMax: number;
  /** Number of keys whose waiting messages the leader counts, to find those with a long backlog. */
  readonly queueBlockedKeysMax: number;
  /** Number of disk reads, one after the other, for which a lease request waits to get as many messages as it asks for. */
  readonly queueReadsMax: number;
  /** Number of records, messages and partitions that the leader examines per tick to keep the counts of work queues. At least 1. */
  readonly queueCountedPerStep: number;
  /** Maximum number of delayed or keyed records ahead of all work queues that the leader remembers for their counts. */
  readonly queueIndexedMax: number;
  /** Milliseconds for which a work queue skips a message whose change is not applied yet, or waits for something outside itself. */
  readonly queueRetryMs: number;
  /** Number of the leases of each request whose costly invariants are checked. Only simulated nodes check any. */
  readonly queueAuditedMax: number;
  /** Milliseconds without a working write from which leases get that time back. It must span several ticks. */
  readonly queueOutageMs: number;
  /** After so many outages without a break, further ones of a similar length count as a slow machine. At least 1. */
  readonly queueOutagesInRowMax: number;
  /** Number of offsets, over all partitions, that a queue looks ahead for newer jobs of a key. It tracks them. At least 1. */
  readonly queueMergeWindow: number;
  /** Number of entries with running leases whose time the leader remembers, for the metrics. */
  readonly queueStartsMax: number;
  /** Most dead jobs that all queues keep, and the part of that from which a problem announces the limit. */
  readonly deadJobsMax: number;
  readonly deadJobsWarnedPart: number;
  /** Once all their reasons have so many characters, further ones are cut to the second number. */
  readonly deadReasonCharsMax: number;
  readonly deadReasonCharsMin: number;
  /** On a full disk, so much room stays for the letters of the oldest jobs, as a share of the largest write. */
  readonly oldestLetterShare: number;
  /** Milliseconds between two notes of the log's index, which tell the age of leases, and the number of notes. */
  readonly stallMarkMs: number;
  readonly stallMarksMax: number;
  /** Number of leases, and of offsets, that one search for a queue's stuck job examines. */
  readonly stallStepJobsMax: number;
  /** Attempts from which a job counts as failing: more than a queue allows by default. */
  readonly stallAttemptsMin: number;
  /** Milliseconds after which the key of a job that does not move is read, and the most bytes of it that are kept. */
  readonly stallNamedMs: number;
  readonly stallKeyBytesMax: number;
  /** Milliseconds for which a group without a commit is remembered. Kubernetes restarts a crashing consumer in half of it. */
  readonly newReaderMs: number;
  /** The memory for such groups, beyond which no further one is noted, and the part that one report to the peers names. */
  readonly newReadersBytesMax: number;
  readonly newReadersToldBytes: number;
  /** The memory in which the leader notes the pages of groups. Beyond it, the leader forgets them all. */
  readonly givenPagesBytesMax: number;
  /** Most paused keys of a work queue, and their most characters in base64. They are part of its settings. */
  readonly pausedKeysMax: number;
  readonly pausedKeyCharsMax: number;

  // -- thresholds for Kafka clients
  /** The leader forgets an idempotent producer in a partition after this time without a batch. */
  readonly producerIdleMsMax: number;
  /** It judges that by the log's time of at least this long ago, which is longer than clients repeat a batch. */
  readonly producerGraceMs: number;
  /** Number of pairs of idempotent producer and partition beyond which the leader forgets the oldest. */
  readonly producersMax: number;
  /** Maximum number of such pairs that one tick forgets. */
  readonly forgottenPerTickMax: number;
  /** With more bytes than these in unapplied entries, the listener stops reading produce requests. */
  readonly backlogBytes: number;
  /** Milliseconds after which a node tells the leader its Kafka address again, until it is applied. */
  readonly advertiseAgainMs: number;
  /** Milliseconds after which a ready node without a listener withdraws the address that it had before. */
  readonly withdrawAfterMs: number;
  /** A node that runs sends each other node a report within this time. */
  readonly heardMs: number;
  /** A partition gets a time mark after this many bytes at the earliest, and keeps so many marks. */
  readonly timeMarkBytesMin: number;
  readonly timeMarksMax: number;
  /** The longest timeout that a producer may choose for its transactions. */
  readonly transactionMsMax: number;
  /** A new leader gives each open transaction at least this many more milliseconds. */
  readonly transactionGraceMs: number;
  /** Maximum memory of all open transactions with their positions. */
  readonly transactionBytesMax: number;
  /** Maximum number of ranges of offsets that belong to open and aborted transactions. */
  readonly transactionRangesMax: number;
  /** The ranges that a topic may have although others have reached that limit. */
  readonly topicRangesReserved: number;
  /** While there are no more ranges than this, those of packed records stay, so that counts leave their offsets out. */
  readonly packedRangesKept: number;
  /** Most ranges that the leader removes or compares with their neighbours in one step. */
  readonly rangesSweptMax: number;
  /** Most events of webhooks that are remembered (`RF_HOOK_EVENTS_MAX`). */
  readonly hookEventsMax: number;
  /** Events of webhooks whose expiry the leader checks in one tick. At least 1. */
  readonly hookEventsSweptMax: number;
  /** Most delivery ids under which one signed webhook is stored in `hookCopiesMs`. */
  readonly hookCopiesMax: number;
  /** The period of `hookCopiesMax`. */
  readonly hookCopiesMs: number;
  /** Most signed webhooks whose copies are counted at a time. */
  readonly hookBodiesMax: number;
  /** Number of transactional ids, and their bytes, beyond which the leader forgets the oldest ended ones. */
  readonly transactionalIdsMax: number;
  readonly transactionalIdsBytesMax: number;
  /** Most ended transactional ids in a list. */
  readonly listedIdsMax: number;
  readonly transactionalIdBytesMax: number;
  /** Number of topics that a transactional id remembers, if they take at most a sixteenth of a log entry. At least 1. */
  readonly idTopicsMax: number;
  /** The leader forgets a transactional id after this time without a transaction. */
  readonly transactionalIdIdleMsMax: number;

  // -- schedules
  /** The work of one tick, in firings of small records: about 5 ms. */
  readonly firingWorkMax: number;
  /** The work of finding one time of a cron expression, and the bytes of records that count as one more firing. */
  readonly cronWork: number;
  readonly firingWorkBytes: number;
  /** Milliseconds after which a firing that was not applied is tried again. */
  readonly firingAgainMs: number;
  /** With `missed: "all"`, a schedule that has not caught up after so many firings goes on with its last due time. */
  readonly lateFiringsMax: number;
  /** Milliseconds for which a timer is remembered after it has fired. Setting it again renews at least half of that. */
  readonly firedTimerKeptMs: number;
  /** Most fired timers that one transaction looks at, and shrinks, to make room. Each blocks the leader for about 20 µs. */
  readonly timersShrunkMax: number;

  // -- limits of backups
  readonly backupsMax: number;
  /** Size in bytes of the buffer that one backup reads files into. */
  readonly backupPieceBytes: number;
  /** Number of keys, consumer groups and partitions that one step of the state hash covers. A step takes half a millisecond. */
  readonly hashStepItems: number;
  /**
   * A Kafka batch whose records have fewer bytes after decompression is converted: it would take more of the disk than its
   * records in a compressed file. A full batch of Java's producer, which ends a record short of 16 KiB, stays whole.
   */
  readonly wholeBytesMin: number;
}

/** The broker's thresholds in production. */
export const BROKER_TUNING: BrokerTuning = Object.freeze({
  expiryIntervalMs: 100,
  expiredPerCheckMax: 1000,
  tombstonesMin: 1024,
  tombstonesShare: 2,
  tombstoneBytesShare: 8,
  floorsPerCheckMax: 100,
  sweptPerTickMax: 512,
  listedPerStepMax: 2000,
  keyEntryBytesMax: 4 << 20,
  keyChangesBytes: 1 << 20,
  changeRangesMax: 128,
  removalSearchesMax: 4096,
  // Longer than the time between two keep-alives, and less than half of the time that a pass of compaction waits.
  watchHoldMs: 20_000,
  watchHoldsMax: 10_000,

  leavingKeysShare: 16,
  leavingKeysPerCheckMax: 20_000,
  youngKeysMs: 3_600_000,
  checksPerRenewal: 20,

  groupIdleMs: 2_592_000_000,
  idleGroupsNamed: 5,
  groupRoundMs: 60_000,
  groupsPerCheckMax: 1000,

  expiriesPerStepMax: 1000,
  quietMarkMs: 60_000,
  expiryGraceMs: 60_000,
  expiryRetryMs: 5000,
  retentionPassMs: 1000,
  partitionsPerStepMax: 2000,
  retentionStepBytes: 512 << 10,
  floorsPerEntryMax: 1000,
  unusedLettersMs: 60_000,
  lettersRestFactor: 20,
  packedSearchAgainMs: 60_000,
  packedSearchPauseMs: 300,
  packedSearchesMax: 16,

  // At 300,000 records a second, the leader reserves one block of offsets for an in-memory partition every 0.2 s.
  rocketBlockOffsets: 65_536,
  rocketWaitingMax: 10_000,
  rocketPageBytesMin: 4 << 10,
  rocketPageBytesMax: 256 << 10,

  goneMembersMax: 2000,
  membersMax: 10_000,
  groupMembersMax: 1000,
  memberBytesMax: 1 << 20,
  membersBytesMax: 64 << 20,
  memberProtocolsMax: 16,
  groupStepBytes: 2 << 20,
  memberSessionMsMin: 1000,
  memberSessionMsMax: 1_800_000,
  sessionScanMs: 50,
  firstRebalanceMs: 3000,
  consumerBeatMs: 3000,
  consumerHurriedBeatMs: 250,
  assignedItemsPerMs: 100,
  assignStepsMax: 200_000,
  patternSizeMax: 2000,
  patternStepsMax: 250_000,
  patternPauseMs: 150,
  emptyGroupMs: 600_000,
  emptyGroupsMax: 10_000,
  emptyGroupsPerScan: 16,
  groupNotesBytesMax: 64 << 20,
  queuesMax: 1000,
  queueMessagesMax: 2_000_000,
  cancelMarksMax: 500_000,
  queueOwnJobs: 100,
  queueFreshPerRound: 250,
  queueRunsMax: 10_000,
  queueStepJobsMax: 250,
  queueTrackedAheadMax: 1000,
  queueSkippedMax: 8000,
  queueReadAheadMax: 1000,
  queueReadAheadBytes: 256 << 10,
  queueChainMax: 1000,
  queueBlockedKeysMax: 10_000,
  queueReadsMax: 16,
  queueCountedPerStep: 4000,
  queueIndexedMax: 1_000_000,
  queueRetryMs: 1000,
  queueAuditedMax: 0,
  queueOutageMs: 2000,
  queueOutagesInRowMax: 3,
  queueMergeWindow: 50_000,
  queueStartsMax: 20_000,
  deadJobsMax: 100_000,
  deadJobsWarnedPart: 0.5,
  deadReasonCharsMax: 16_000_000,
  deadReasonCharsMin: 200,
  oldestLetterShare: 0.25,
  stallMarkMs: 5000,
  stallMarksMax: 720,
  stallStepJobsMax: 1000,
  stallAttemptsMin: 6,
  stallNamedMs: 60_000,
  stallKeyBytesMax: 100,
  newReaderMs: 600_000,
  newReadersBytesMax: 3_000_000,
  newReadersToldBytes: 50_000,
  givenPagesBytesMax: 4_000_000,
  pausedKeysMax: 200,
  pausedKeyCharsMax: 16_000,

  producerIdleMsMax: 86_400_000,
  producerGraceMs: 600_000,
  producersMax: 200_000,
  forgottenPerTickMax: 500,
  backlogBytes: 4 << 20,
  advertiseAgainMs: 250,
  withdrawAfterMs: 2000,
  heardMs: 2000,
  timeMarkBytesMin: 1 << 20,
  timeMarksMax: 256,
  transactionMsMax: 900_000,
  transactionBytesMax: 64 << 20,
  transactionGraceMs: 60_000,
  transactionRangesMax: 2_000_000,
  topicRangesReserved: 10_000,
  packedRangesKept: 500_000,
  rangesSweptMax: 5000,
  hookEventsMax: 1_000_000,
  hookEventsSweptMax: 1000,
  hookCopiesMax: 100,
  hookCopiesMs: 60_000,
  hookBodiesMax: 10_000,
  transactionalIdsMax: 1_000_000,
  transactionalIdsBytesMax: 112 << 20,
  listedIdsMax: 20_000,
  transactionalIdBytesMax: 512,
  idTopicsMax: 4096,
  transactionalIdIdleMsMax: 7 * 86_400_000,

  firingWorkMax: 1000,
  cronWork: 4,
  firingWorkBytes: 1024,
  firingAgainMs: 1000,
  lateFiringsMax: 100_000,
  timersShrunkMax: 2500,
  firedTimerKeptMs: 14 * 86_400_000,

  backupsMax: 2,
  backupPieceBytes: 256 << 10,
  hashStepItems: 500,
  wholeBytesMin: 14 << 10,
});
