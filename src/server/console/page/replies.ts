// The types of the node's replies, taken from their schemas. Only types are imported, so nothing of the node reaches the page.

import type { InferOutput } from "valibot";
import type { HooksReply } from "../../http/schemas/hooks.ts";
import type { QueueHistoryReply } from "../../http/schemas/job-search.ts";
import type { MembersReply } from "../../http/schemas/members.ts";
import type { MessagesReply as Many, MessageReply as One } from "../../http/schemas/messages.ts";
import type { ProblemsReply } from "../../http/schemas/monitor.ts";
import type { JobsReply, QueueReply, QueuesReply } from "../../http/schemas/queues.ts";
import type { AllGroupsReply, GroupInfo } from "../../http/schemas/replies.ts";
import type { AllSchedulesReply, ScheduleReply } from "../../http/schemas/schedules.ts";
import type { SqlReply as Rows } from "../../http/schemas/sql.ts";

/** A page of hooks. */
export type HookPage = InferOutput<typeof HooksReply>;
/** A hook with its last event and its counts. */
export type Hook = HookPage["hooks"][number];

/** A page of schedules, of one topic or of all. */
export type SchedulePage = InferOutput<typeof AllSchedulesReply>;
/** A schedule without its record. */
export type Schedule = SchedulePage["schedules"][number];
/** A schedule with its record. */
export type WholeSchedule = InferOutput<typeof ScheduleReply>;

/** The problems of the cluster. */
export type ProblemList = InferOutput<typeof ProblemsReply>;
/** One problem. */
export type Problem = ProblemList["problems"][number];

/** A page of queues. */
export type QueuePage = InferOutput<typeof QueuesReply>;
/** A queue with its settings and counts. */
export type QueueInfo = Omit<InferOutput<typeof QueueReply>, "ok">;
/** The counters of a queue in the last hour. */
export type QueueHistory = InferOutput<typeof QueueHistoryReply>;
/** A page of jobs. */
export type JobPage = InferOutput<typeof JobsReply>;
/** One job. */
export type Job = JobPage["jobs"][number];

type Group = InferOutput<typeof GroupInfo>;
/** A group as a request with `members=1` shows it. */
export type GroupLag = Group & { members: number };
/** A page of groups, asked for with `members=1` and `queues=0`. */
export type GroupPage = Omit<InferOutput<typeof AllGroupsReply>, "groups"> & { groups: GroupLag[] };
/** The members of a group. */
export type MemberList = InferOutput<typeof MembersReply>;

/** A page of messages. */
export type MessagesReply = InferOutput<typeof Many>;
/** One whole message. */
export type MessageReply = InferOutput<typeof One>;
/** The result of a statement. */
export type SqlReply = InferOutput<typeof Rows>;
