// The broker decides on the leader whether a request may change topics, records, keys, consumer groups or transactions,
// and which commands to log for it. It answers reads from applied state. Every refusal is based on committed data. The
// `replica` module handles everything that concerns the log, consensus and time.
//
// queues/DESIGN.md explains work queues, and kafka/DESIGN.md Kafka's groups and transactions.

export type { KeyEntry } from "../kv/mod.ts";
export type { EarlierFiles, ReadLimits } from "../log/mod.ts";
export type { BackupStream, BucketClaim, BucketClaimed } from "./backups.ts";
export { Broker, type TopicView } from "./broker.ts";
export type { PackedFloors } from "./controls.ts";
export { isAssignor } from "./groups/assignors.ts";
export type { Caller, GroupError } from "./groups/classic-protocol.ts";
export { EPOCH } from "./groups/consumer-member.ts";
export { CONSUMER_TYPE } from "./groups/consumer-protocol.ts";
export type { Joining, MemberAssignment, Seat } from "./groups/coordinator.ts";
export type { FoundGroup, GroupUser, Hints } from "./groups/group-finder.ts";
export type { GroupView, Position } from "./groups/kafka-groups.ts";
export { byTopic, type PartitionSet, type TopicPartitions } from "./groups/partition-sets.ts";
export type { HookEvent, Received } from "./hooks.ts";
export type { KafkaBrokers } from "./kafka/broker-numbers.ts";
export type { IdUser } from "./kafka/id-owners.ts";
export type { TransactionError, Transactor } from "./kafka/transaction-protocol.ts";
export type { TransactionView } from "./kafka/transaction-views.ts";
export type { KeyChange, KeyChangesFound } from "./kv/key-changes.ts";
export { type GroupLag, NodeProbe } from "./probe.ts";
export { lettersTopicOf } from "./queues/dead-letter-topic.ts";
export type {
  Job,
  JobLens,
  JobState,
  KeptMark,
  Letters,
  SearchedState,
} from "./queues/job-search.ts";
export type { Totals as QueueTotals } from "./queues/job-totals.ts";
export { type QueueRequest, safeSettingsOf } from "./queues/queue-setup.ts";
export type { NamedQueueStatus, QueueStatus } from "./queues/queue-status.ts";
export type { Stall } from "./queues/stalls.ts";
export type { Portion, QueueName } from "./queues/waiting-workers.ts";
export type { RecordBatch, RecordSet } from "./record-batch.ts";
export type { ColdRead, ColdRecords, RecordRead } from "./record-reads.ts";
export { settingsRefusal } from "./record-rules.ts";
export { hashState } from "./state-hash.ts";
export {
  type GroupFinding,
  type QueueFinding,
  Survey,
  type TopicFinding,
} from "./survey.ts";
export { onlyOutcome, type SettingsRequest } from "./topic-changes.ts";
export type { BrokerTuning } from "./tuning.ts";
