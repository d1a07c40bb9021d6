// Feature levels: how nodes of different versions agree on which commands the log may contain. Each version of the program
// knows all levels up to its own. The leader writes a level into the log once every member knows it, and no command of a
// higher level is written before. So a cluster can be upgraded node by node, and downgraded again until the last node is
// upgraded.

/** The feature level that each feature needs. A feature may be used once the level in the log is at least its number. */
export const FEATURE = {
  /** Feature: adding partitions to a topic, by a `topicCreated` command for a topic that exists. */
  topicGrowth: 1,
  /** Feature: consumer groups can be deleted, and can expire (the `groupDeleted` command). */
  groupDeletion: 1,
  /** Feature: the committed offset of a consumer group can move backwards (the `groupReset` command). */
  groupReset: 2,
  /** Feature: consumer groups can be work queues (`queueSet` and the command kinds after it). */
  queues: 2,
  /** Feature: a record can have a null value, an event time and headers with null values (record flags 8, 16 and 32). */
  exactRecords: 3,
  /**
   * Feature: a work queue can track a job that it has passed (for a redrive, and for the backlog of a key), settle
   * the messages of a key in any order, count lost messages, and keep its messages from retention.
   */
  queueReturns: 3,
  /** Feature: the Kafka listener, with topic settings, idempotent producers and the other keyed commands. */
  kafka: 3,
  /** Feature: nodes report their condition to each other (the control message `vitals`). */
  vitals: 3,
  /** Feature: old records can move to packs in a bucket (`pack-commands.ts`). */
  packs: 3,
  /** Feature: archives can have holes, partitions have marks (`compaction-marks.ts`), and members answer `askClean`. */
  keyCompaction: 3,
  /** Feature: empty namespaces are removed (`namespaceRemoved`), and idempotency keys of changes of keys name their namespace. */
  namespaceRemoval: 4,
  /** Feature: the list of a snapshot's files is sent in pieces (the control message `listPiece`). The levels of the two nodes decide. */
  listPieces: 4,
  /** Feature: the records of Kafka's transactions get their offsets when they are produced (`transaction-commands.ts`). */
  loggedTransactions: 4,
  /** Feature: the members of groups are stored, so that they outlast their leader (`group-rows.ts`). */
  storedGroups: 4,
  /** Feature: a partition has marks with the highest times of its records. */
  timeMarks: 4,
  /** Feature: a topic's settings have notes, its bounds of timestamps and its compression hold, and an event time can lie before 1970. */
  exactSettings: 4,
  /** Feature: followers pass Kafka's admin requests on to the leader (the control messages of `relayed.ts`). */
  kafkaRelay: 4,
  /** Feature: Kafka's clients see the Raft term as the leader epoch. Every node must show it, and answer questions about it. */
  leaderEpochs: 4,
  /** Feature: the name of a group of Kafka can be empty, or have more than 255 characters. */
  wideGroupNames: 4,
  /** Feature: a transactional id stores the exact scope of its token, and scopes that do not overlap can use the same id. */
  scopedIds: 4,
  /** Feature: work queues have time limits, rates and pauses, and their jobs can be discarded. */
  queueAdmin: 4,
  /** Feature: the log keeps the cluster's claims to its folder in the bucket, and its fence. */
  bucketClaims: 4,
  /** Feature: the leader tells its followers how far the backup is (the control message `uploaded`). */
  uploadReports: 4,
  /** Feature: the log remembers the events of webhooks. */
  hooks: 4,
  /** Feature: the event of a webhook is remembered with its delivery id and a checksum of its body. */
  hookDeliveries: 5,
  /** Feature: a pack can be replaced by a successor without its deleted records, which readers find by listing. */
  packSuccessors: 4,
  /** Feature: topics have schedules and timers (`schedule.ts`). */
  schedules: 4,
  /** Feature: a schedule can be paused and have an end, and a firing names the due time of the one before. */
  scheduleAdmin: 5,
  /** Feature: a timer says whether a short-lived token has set it. */
  guestTimers: 6,
  /** Feature: a fired timer can have a short form (`fired-timers.ts`). */
  shortTimers: 5,
  /** Feature: a record can name the codec of its producer's batch (record flag 128). */
  recordCodecs: 4,
  /** Feature: sealed segments and archives can be compressed. A node that does so cannot return to an older version. */
  compressedFiles: 4,
  /** Feature: a snapshot's files travel as they are stored. The levels of the two nodes decide. */
  storedTransfers: 5,
  /** Feature: neighbouring aborted ranges are joined, and compaction by key releases them (`compaction-marks.ts`). */
  freedRanges: 5,
  /** Feature: the removal of a committed transaction says that it was one, for a repair. */
  notedCommits: 5,
  /** Feature: every leader records its backup window in the bucket, so the records of other windows can go. */
  bucketWindows: 5,
  /** Feature: a transactional id names the log that gave it its epoch, and marks the first transaction of an epoch. */
  taggedIds: 5,
  /** Feature: a transactional id names its user, who keeps it when its rights change. */
  userIds: 5,
  /** Feature: the fingerprint that is stored with an idempotency key leaves out the headers of a trace. */
  untracedPrints: 5,
  /** Feature: a chunk can be a producer's whole batch (`batches/whole.ts`). */
  wholeBatches: 5,
  /** A follower passes `OffsetFetch`, `AddOffsetsToTxn`, `TxnOffsetCommit` and `EndTxn` to the leader. */
  coordinatorRelay: 5,
  /** Feature: the log has the addresses of named Kafka listeners. A node without peers serves them at any level. */
  namedListeners: 5,
  /** Feature: the entries of archives have many chunks, and scattered segments become archives (ADR 27). */
  sortedArchives: 6,
  /** Feature: a repair can give the log a new id, and state the bytes that a partition has lost (`repair-commands.ts`). */
  repairs: 6,
  /** Feature: a transactional id names its topics and its rank among the ids of its name (ADR 24). */
  idClaims: 6,
  /** Feature: work queues keep dead jobs (`dead-job.ts`), merge and cancel jobs, limit their leases, and mark messages. */
  queueVerbs: 6,
  /** Feature: a job that its queue does not track can be cancelled by a mark (`cancel-mark.ts`). */
  cancelMarks: 7,
  /** Feature: an archive can be in the order of time (ADR 27). */
  timeArchives: 8,
  /** Feature: a partition has marks that tell whether retention has deleted records there (`deletion-marks.ts`). */
  deletionMarks: 9,
  /** Feature: the settings of a queue say that its owner has chosen to let it lose jobs. */
  lossyQueues: 9,
} as const;

/** The highest feature level that this program supports. Version 0.1.0 knows no feature levels, which counts as level 0. */
export const FEATURE_LEVEL = 9;
