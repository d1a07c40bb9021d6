// The schemas of the requests and replies of schedules. `keys.ts` has the body, which is also a part of a transaction.

import * as v from "valibot";
import {
  consistency,
  integer,
  labelInPath,
  labelInQuery,
  nameInPath,
  pageMark,
  parsed,
  word,
} from "./parameters.ts";
import { count, warnings, yes } from "./replies.ts";

/** Path parameters of the list of a topic's schedules. */
export const SchedulesPath = v.object({ topic: nameInPath("Name of the topic.", "orders") });

/** Path parameters of one schedule. */
export const SchedulePath = v.object({
  ...SchedulesPath.entries,
  name: labelInPath("Name of the schedule, percent-encoded.", "nightly"),
});

/** URL parameters of a read of one schedule. */
export const ScheduleQuery = v.object(consistency);

/** URL parameters of the list of a topic's schedules. */
export const SchedulesQuery = v.object({
  prefix: parsed((text) => text, "must be a string", "Only names that begin with this.", "trial/"),
  after: labelInQuery("The `next_after` of the previous page."),
  limit: integer(1, 200, "The most schedules in the page; 100 by default."),
  ...consistency,
});

/** URL parameters of the list of the schedules of all topics. */
export const AllSchedulesQuery = v.object({
  ...SchedulesQuery.entries,
  after: pageMark("The `next_after` of the previous page."),
});

/** URL parameters of a resume. */
export const ResumeScheduleQuery = v.object({
  skip_missed: word(["true", "false"], "Fire none of the due times that have passed."),
});

/** The same in a body, which a node without this option refuses instead of firing. */
export const ResumeScheduleBody = v.object({
  skip_missed: v.optional(v.boolean("must be true or false")),
});

const described = <Schema extends v.GenericSchema>(schema: Schema, description: string) =>
  v.pipe(schema, v.description<v.InferOutput<Schema>, string>(description));
const text = v.optional(v.string());
const lastMs = described(v.nullable(count), "The due time of the last firing.");

const timing = {
  topic: v.string(),
  name: v.string(),
  cron: text,
  time_zone: text,
  every_ms: v.optional(count),
  at_ms: v.optional(count),
  until_ms: v.optional(count),
  paused: v.optional(described(v.boolean(), "True during a pause, and absent otherwise.")),
  missed: v.picklist(["last", "all"]),
  partition: v.optional(count),
  next_ms: described(
    v.array(count),
    "Up to three next due times; none once a timer has fired or a schedule has ended.",
  ),
  last_ms: lastMs,
  refused: v.optional(described(v.string(), "The error code for which a due firing waits.")),
  refused_message: text,
};

const shown = {
  ...timing,
  key: text,
  key_b64: text,
  headers: v.optional(v.record(v.string(), v.string())),
  header_list: v.optional(v.array(v.record(v.string(), v.nullable(v.string())))),
  value: text,
  value_b64: v.optional(v.nullable(v.string())),
};

/** Reply with one schedule and its record. */
export const ScheduleReply = v.strictObject({ ok: yes, ...shown, warnings });

/** Reply with a page of schedules. */
export const SchedulesReply = v.strictObject({
  ok: yes,
  schedules: v.array(v.strictObject(shown)),
  total: described(count, "Number of schedules in all pages of a list without a prefix."),
  next_after: v.nullable(v.string()),
  warnings,
});

/** Reply with a page of the schedules of all topics, without their records. */
export const AllSchedulesReply = v.strictObject({
  ...SchedulesReply.entries,
  schedules: v.array(v.strictObject(timing)),
});

/** Reply to the request that sets, pauses or resumes a schedule. */
export const SetScheduleReply = v.strictObject({
  ok: yes,
  ...timing,
  changed: described(v.boolean(), "False if the schedule was the same, or the timer has fired."),
  warnings,
});

/** Reply to the request that deletes a schedule. */
export const DeleteScheduleReply = v.strictObject({
  ok: yes,
  deleted: described(v.boolean(), "False if there was no such schedule."),
  fired: described(
    v.boolean(),
    "Whether this timer had fired. For a recurring schedule, whether its name had.",
  ),
  last_ms: lastMs,
  warnings,
});

/** Reply to the request that writes a schedule's record now. */
export const RunScheduleReply = v.strictObject({
  ok: yes,
  partition: count,
  offset: count,
  duplicate: v.boolean(),
  warnings,
});
