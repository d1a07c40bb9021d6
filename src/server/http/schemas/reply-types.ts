// The types of the node's replies, derived from their schemas, so that a renamed member fails the type check of every reader.
// The client library, the commands and the console import this file with `import type`, so no code of the node reaches them.

import type { GenericSchema, InferOutput } from "valibot";
import type { BatchReply } from "./batch.ts";
import type { DecodeRecordsReply } from "./decode.ts";
import type { ErasureReply } from "./erasure.ts";
import type { HooksReply } from "./hooks.ts";
import type { JobSearchReply, QueueHistoryReply } from "./job-search.ts";
import type { OpenTransactionsReply } from "./kafka-transactions.ts";
import type { LeaseReply, SettleReply } from "./leases.ts";
import type { MembersReply } from "./members.ts";
import type { MembershipReply } from "./membership.ts";
import type * as messages from "./messages.ts";
import type { ProblemsReply } from "./monitor.ts";
import type * as queues from "./queues.ts";
import type * as replies from "./replies.ts";
import type * as schedules from "./schedules.ts";
import type * as sql from "./sql.ts";

/** A value as JSON carries it: a member may be missing, but is never undefined. */
type Parsed<T> = T extends object
  ? { readonly [Name in keyof T]: Parsed<Exclude<T[Name], undefined>> }
  : T;
type Reply<Schema extends GenericSchema> = Parsed<InferOutput<Schema>>;
/** `T` with optional members that the request has asked for. */
type With<T, Name extends keyof T> = T & Required<Pick<T, Name>>;
/** A page whose list has a narrower type of item. */
type PageOf<Page, List extends keyof Page, Item> = Omit<Page, List> &
  Readonly<Record<List, readonly Item[]>>;

/** A page of topics. */
export type TopicPage = Reply<typeof replies.TopicListReply>;
/** A topic with its partitions and groups. */
export type Topic = Reply<typeof replies.TopicInfo>;
/** A partition of a topic. */
export type Partition = Topic["partition_details"][number];
/** The reply to the creation of a topic. */
export type TopicCreated = Reply<typeof replies.CreateTopicReply>;
/** The reply to the deletion of a topic. */
export type TopicDeleted = Reply<typeof replies.DeleteTopicReply>;

/** The reply to records for one partition. */
export type Produced = Reply<typeof replies.ProduceBatchReply>;
/** The reply to a batch, with a result for each record. */
export type BatchResults = Reply<typeof BatchReply>;
/** The reply to a transaction. */
export type TransactionResult = Reply<typeof replies.TransactionReply>;
/** The open transactions of Kafka producers. */
export type OpenTransactions = Reply<typeof OpenTransactionsReply>;

/** A record. */
export type Message = Reply<typeof replies.RecordReply>;
/** A record, asked for with `encoding=b64`. */
export type Base64Message = With<Message, "value_b64">;
/** A page of the records of one partition. */
export type PartitionRecords = Reply<typeof replies.ConsumeReply>;
/** A page of the records of all partitions. */
export type TopicRecords = Reply<typeof replies.ConsumeTopicReply>;
/** A page of either kind, asked for with `encoding=b64`. */
export type InBase64<Page extends PartitionRecords | TopicRecords> = PageOf<
  Page,
  "messages",
  Base64Message
>;
/** A page for a member of a group. */
export type MemberRecords = InBase64<With<TopicRecords, "generation" | "partitions">>;
/** The decoded keys and values of some records. */
export type DecodedRecords = Reply<typeof DecodeRecordsReply>;
/** A page of messages. */
export type MessagesReply = Reply<typeof messages.MessagesReply>;
/** One whole message. */
export type MessageReply = Reply<typeof messages.MessageReply>;
/** The result of a statement. */
export type SqlReply = Reply<typeof sql.SqlReply>;

/** A page of groups and queues. */
export type AllGroups = Reply<typeof replies.AllGroupsReply>;
/** A group as a request with `members=1` shows it. */
export type GroupLag = With<Reply<typeof replies.GroupInfo>, "members">;
/** A page of groups, asked for with `members=1` and `queues=0`. */
export type GroupPage = PageOf<AllGroups, "groups", GroupLag>;
/** What the address of a group shows. Only with `members=1` does a group have `members`. */
export type GroupOrQueue =
  (GroupLag & { readonly mode?: never }) | (QueueInfo & { readonly partitions?: never });
/** A page of the commits of a topic's groups. */
export type CommitPage = Reply<typeof replies.GroupListReply>;
/** The reply to the reset of a group. */
export type GroupReset = Reply<typeof replies.ResetGroupReply>;
/** The members of a group. */
export type MemberList = Reply<typeof MembersReply>;

/** A page of queues. */
export type QueuePage = Reply<typeof queues.QueuesReply>;
/** A queue in a page, which can also have its activity. */
export type ListedQueue = QueuePage["queues"][number];
/** A queue with its settings and counts. */
export type QueueInfo = Omit<Reply<typeof queues.QueueReply>, "ok">;
/** The reply to the creation or change of a queue. */
export type QueueSet = Reply<typeof queues.SetQueueReply>;
/** What is paused in a queue. */
export type Pauses = Omit<Reply<typeof queues.PauseReply>, "ok">;
/** The counters of a queue in the last hour. */
export type QueueHistory = Reply<typeof QueueHistoryReply>;

/** A page of jobs. */
export type JobPage = Reply<typeof queues.JobsReply>;
/** A job in a page. */
export type Job = JobPage["jobs"][number];
/** A job at its own address, with its state. */
export type JobStatus = Reply<typeof queues.JobReply>;
/** One step of a search for jobs. */
export type JobSearch = Reply<typeof JobSearchReply>;
/** A job that a search has found. */
export type FoundJob = NonNullable<JobSearch["jobs"]>[number];
/** The dead jobs with one cause that a search has counted. */
export type FoundCause = With<NonNullable<JobSearch["causes"]>[number], "cause" | "letter">;
/** The reply to a discard of jobs. */
export type Discarded = Reply<typeof queues.DiscardReply>;
/** The reply to a discard of dead letters. */
export type DeadDiscarded = Reply<typeof queues.DiscardDeadReply>;
/** The reply to a redrive. */
export type Redriven = Reply<typeof queues.RedriveReply>;

/** A leased job, asked for with the encoding `b64`. */
export type LeasedJob = With<Reply<typeof LeaseReply>["messages"][number], "value_b64">;
/** The reply to a request for such jobs. */
export type Leased = PageOf<Reply<typeof LeaseReply>, "messages", LeasedJob>;
/** The reply to settlements and extensions. */
export type Settled = Reply<typeof SettleReply>;
/** What has become of one lease. Only a request over several queues gets the name of its queue. */
export type LeaseResult = Settled["results"][number];

/** A page of schedules without their records. */
export type SchedulePage = Reply<typeof schedules.AllSchedulesReply>;
/** A schedule without its record. */
export type Schedule = SchedulePage["schedules"][number];
/** A page of the schedules of one topic, with their records. */
export type WholeSchedulePage = Reply<typeof schedules.SchedulesReply>;
/** A schedule with its record. */
export type WholeSchedule = Omit<Reply<typeof schedules.ScheduleReply>, "ok">;
/** The reply to the creation or change of a schedule. */
export type ScheduleSet = Reply<typeof schedules.SetScheduleReply>;
/** The reply to the deletion of a schedule. */
export type ScheduleDeleted = Reply<typeof schedules.DeleteScheduleReply>;
/** The place of the record that a schedule has written on request. */
export type ScheduleRun = Reply<typeof schedules.RunScheduleReply>;

/** A page of namespaces. */
export type NamespacePage = Reply<typeof replies.ListNamespacesReply>;
/** A page of keys. */
export type KeyPage = Reply<typeof replies.ListKeysReply>;
/** A key in a page that was asked for with `values=1`. Its value is base64. */
export type KeyEntry = With<KeyPage["keys"][number], "value">;
/** Such a page. */
export type KeyEntryPage = PageOf<KeyPage, "keys", KeyEntry>;
/** The version of a key, and its value: base64, or text with `encoding=text`. */
export type KeyValue = With<Reply<typeof replies.GetKeyReply>, "value">;
/** The reply to the write of a key. */
export type KeyPut = Reply<typeof replies.PutKeyReply>;
/** The reply to the deletion of a key. */
export type KeyDeleted = Reply<typeof replies.DeleteKeyReply>;
/** The reply to the deletion of the keys with a prefix. */
export type KeysDeleted = Reply<typeof replies.DeleteKeysReply>;

/** A page of hooks. */
export type HookPage = Reply<typeof HooksReply>;
/** A hook with its last event and its counts. */
export type Hook = HookPage["hooks"][number];

/** The reply to the claim of a folder in the bucket. */
export type Claimed = Reply<typeof replies.ClaimReply>;
/** A new token. */
export type Token = Reply<typeof replies.TokenReply>;
/** Whether a node is ready, and why not. */
export type Readiness = Reply<typeof replies.ReadyReply>;
/** The reply to the request for the members of the cluster. */
export type ClusterReply = Reply<typeof MembershipReply>;
/** The members of a cluster, as one node knows them. */
export type Membership = ClusterReply["membership"];
/** A member of a cluster. */
export type ClusterMember = Membership["nodes"][number];
/** How far the erasure of a node is. */
export type Erasure = Reply<typeof ErasureReply>;
/** The problems of the cluster. */
export type ProblemList = Reply<typeof ProblemsReply>;
/** One problem. */
export type Problem = ProblemList["problems"][number];
