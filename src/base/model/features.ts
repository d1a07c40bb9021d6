// Feature levels: how nodes of different versions agree on which commands the log may contain. Each version of the program
// reads all levels up to its own. The leader writes a level into the log once every member knows it, and no command of a
// higher level is written before. So a cluster can be upgraded node by node, and downgraded again until the last node is
// upgraded.

/** The lowest level at which a node writes. A log of a lower level is only replayed, and rises at its first election. */
export const FEATURE_LEVEL_MIN = 8;

/** The level that each newer feature needs. Its entry and its gate go when `FEATURE_LEVEL_MIN` reaches that level. */
export const FEATURE = {
  /** A partition has marks that tell whether retention has deleted records there (`deletion-marks.ts`). */
  deletionMarks: 9,
  /** The end of a partition's packs has a bound for their last record (`PackedEnd.recordsBound`). */
  packedRecordsBound: 9,
  /** The settings of a queue say that its owner has chosen to let it lose jobs. */
  lossyQueues: 9,
  /** The ids of events and the cursors of lists name their log and their topic (`event-ids.ts`). Older nodes would refuse them. */
  positionOrigins: 10,
  /** A group has a position in the partitions where it has no commit (`group-starts.ts`). */
  groupStarts: 10,
  /** A cluster has more than 10,000 topics, and a checkpoint names those without packs only by ranges of ids. */
  manyTopics: 10,
  /** A topic can be closed, and can expire (`topic-end.ts`). */
  topicEnds: 10,
  /** The settings of a queue say that it may read the jobs of old letters by itself (`rereading.ts`). */
  rereadingQueues: 10,
} as const;

/** The limits below `FEATURE.manyTopics`: an older member needs more memory for each topic, and pauses for long with many. */
export const EARLIER_TOPICS_MAX = 10_000;
export const EARLIER_PARTITIONS_MAX = 100_000;

/** The highest feature level that this program supports. */
export const FEATURE_LEVEL = 10;
