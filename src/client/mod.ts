// The client library, `ayder/client`. It runs on Node 20, Bun and in browsers, so it uses only what all of them have, and
// imports nothing of the server but types. Only `deliver` needs sockets, which it asks the runtime for when it is called.
//
// tasks/DESIGN.md explains how tasks are built from queues, keys and schedules.

export { Ayder, type AyderOptions } from "./ayder.ts";
export type {
  TaskAddress,
  TaskChoice,
  TaskInfo,
  TaskListOptions,
  TaskPage,
  TaskRetryOptions,
  TaskSummary,
  TasksRetried,
} from "./board/api.ts";
export type { ByKeyOptions } from "./by-key.ts";
export { type Call, type CallOptions, Cluster, type ClusterOptions } from "./cluster.ts";
export type { BadRecord, ConsumeOptions, Consumer, PageHandler } from "./consumer.ts";
export { AyderError, type AyderErrorCode } from "./errors.ts";
export type { StreamOptions } from "./events.ts";
export { followEvents } from "./events.ts";
export type { GroupStatus, Groups, Position } from "./groups.ts";
export type { Job } from "./job.ts";
export type { JoinOptions, JoinPage, JoinRow } from "./join.ts";
export type { Entry, KeyEvent, Keys, KeyWriteOptions, WatchOptions } from "./keys.ts";
export type { JobListOptions, JobState, ListedJob } from "./listed-jobs.ts";
export { Content, type Header, Message, type Value, type WireMessage } from "./messages.ts";
export type { StopOptions } from "./options.ts";
export type {
  Outbox,
  OutboxConnection,
  OutboxOptions,
  OutboxPool,
  Relay,
  RelayOptions,
} from "./outbox.ts";
export type { Produced, ProduceOptions } from "./producer.ts";
export type { JobOutcome, QueueSettings } from "./queue.ts";
export type { WorkSource, WorkTopics } from "./queue-set.ts";
export type {
  CancelOptions,
  DiscardOptions,
  EmptyOptions,
  KeyOptions,
  QueueListOptions,
  QueueStatus,
  Queues,
  RedriveOptions,
  RetainingJob,
} from "./queues.ts";
export type { Schedule, ScheduleListOptions, Schedules } from "./schedules.ts";
export type { SqlOptions, SqlResult } from "./sql.ts";
export type { Chunk, StreamCreateOptions, StreamReadOptions, Streams } from "./streams.ts";
export type { TailOptions } from "./tail.ts";
export type { Death, TaskHandler, TaskJob, TaskOptions } from "./tasks/definition.ts";
export type { TaskHandle, TaskState } from "./tasks/handle.ts";
export type { TaskHook, TaskRun, TaskSend } from "./tasks/hooks.ts";
export type { InlineHandle } from "./tasks/inline.ts";
export type { Priority, TaskId } from "./tasks/record.ts";
export type { TaskCounts } from "./tasks/set-state.ts";
export type {
  SendOptions,
  SendWithin,
  Task,
  Tasks,
  TasksOptions,
  TaskWorker,
  TaskWorkOptions,
} from "./tasks/tasks.ts";
export type { TokenOptions, Tokens } from "./tokens.ts";
export type { Topic, TopicOptions, Topics } from "./topics.ts";
export type { OpenTelemetryApi } from "./tracing.ts";
export type {
  Commit,
  Expiry,
  RecordOptions,
  ScheduleSettings,
  Transaction,
  TransactionResult,
  WriteOptions,
} from "./transaction.ts";
export { checkEndpoint, type DeliverOptions, deliver } from "./webhooks/deliver.ts";
export type { JobHandler, Worker, WorkOptions } from "./worker.ts";
