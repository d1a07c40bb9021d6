// The state of topics, partitions, consumer groups, idempotency keys and retention rules, as the log defines it. Pure:
// commands in, state out. It uses no clock and no randomness, depends only on the log, and verifies what the leader decided.
// It guarantees: offsets of a partition have no gaps; a committed offset decreases only when its group is reset or positioned; a topic id is never used again.
// Called by `replica/`, at start for saved state and then for every committed entry.

export { newestFirst } from "./dead-jobs.ts";
export { noteBytesOf } from "./group-notes.ts";
export { type EventLocation, eventKept, HOOK_KEY_FIXED_BYTES } from "./hook-events.ts";
export type { IdRing } from "./id-table.ts";
export { JobTable } from "./job-table.ts";
export { type KeyCursor, KeyWindow } from "./key-window.ts";
export {
  choosePartition,
  isKafkaGroupName,
  isKafkasOwn,
  isLabel,
  isName,
  LABEL_RULE,
  NAME_RULE,
  PARTITIONERS,
  type Partitioner,
  UNNAMED_PARTITIONER,
} from "./names.ts";
export type { Budget } from "./offset-buckets.ts";
export { type ProducerSearch, ProducerTable } from "./producers.ts";
export type { Queue } from "./queues.ts";
export type { Ranges } from "./ranges.ts";
export { NO_RULE, type RetentionRule } from "./retention.ts";
export { type StoredSchedule, scheduleBytes } from "./schedules.ts";
export {
  type Compression,
  changeNotes,
  changeSettings,
  compactedTopic,
  EXPIRY,
  EXPIRY_MS_MAX,
  givenSettings,
  isCompacting,
  type NamedSettings,
  NO_SETTINGS,
  namedRule,
  parseSettings,
  type SettingChanges,
  settingsTextOf,
  TOPIC_SETTINGS,
  type TopicSettings,
  UNLIMITED,
} from "./settings.ts";
export { TopicsState } from "./state.ts";
export { TopicsHash } from "./state-hash.ts";
export {
  modeNumber,
  quietSinceOf,
  removedBytesOf,
  storedBytesOf,
  sumOf,
  type Topic,
} from "./topic.ts";
export {
  NO_ROCKET_KEY,
  noSuchPartition,
  noSuchTopic,
  offsetMismatch,
  openPartitionRefusal,
  topicClosed,
  wrongMode,
} from "./topic-refusals.ts";
export {
  type CreatedTopic,
  differencesOf,
  type TopicDefaults,
  type TopicRequest,
  topicExists,
} from "./topic-request.ts";
export { TrackedJobs } from "./tracked-jobs.ts";
export {
  abortedCountOf,
  nameOfPlace,
  rangeCountOf,
  recordCountOf,
  recordTotalOf,
  releasedEndOf,
} from "./transactions.ts";
export type { TopicsTuning } from "./tuning.ts";
