// The schemas of the search for jobs in several work queues, and of a queue's last hour.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { atMost, bytes, flag, nameInQuery, parsed, searchWords, word } from "./parameters.ts";
import { JobsQuery, JobsReply } from "./queues.ts";
import { count, yes } from "./replies.ts";

const TEXT = { schema: { type: "string" } };
const counted = (description: string) => v.pipe(count, v.description(description));

/** URL parameters of a search. */
export const JobSearchQuery = v.object({
  also: parsed(
    (text) => (/^[\w.-]+(?:,[\w.-]+){0,6}$/.test(text) ? text.split(",") : undefined),
    "must be up to 7 topics, with commas",
    "Further topics, with commas. Their queues of the same name are searched too.",
    TEXT,
  ),
  state: word(["ready", "leased", "delayed", "dead", "settled"], "Which jobs. Default `ready`."),
  header: nameInQuery("A header whose value each job shows as `header_value`."),
  header_value: searchWords("Only jobs in which `header` has this value."),
  key_suffix: bytes(1, limits.JOB_SHOWN_BYTES_MAX, "Only jobs whose key ends with this."),
  cause: searchWords("Only dead jobs with this `cause`."),
  by_cause: flag("`1`: the reply has `causes` in place of the dead `jobs`."),
  limit: atMost(limits.LEASED_MESSAGES_MAX, "Maximum number of jobs, up to 1000. Default 100."),
  after: parsed(
    (text) => (/^\d{1,15}(?:\.\d{1,15})*$/.test(text) ? text.split(".").map(Number) : undefined),
    "must be the next_after of a reply",
    "The `next_after` of the page before.",
    TEXT,
  ),
  encoding: JobsQuery.entries.encoding,
});

const job = v.strictObject({
  topic: v.string(),
  ...JobsReply.entries.jobs.item.entries,
  header_value: v.optional(v.string()),
  cause: v.optional(
    v.pipe(v.string(), v.description("The first line of `reason`, with `*` for ids and numbers.")),
  ),
});

const cause = v.strictObject({
  ...v.pick(job, [
    "topic",
    "partition",
    "offset",
    "header_value",
    "cause",
    "letter",
    "timestamp_ms",
    "reason",
  ]).entries,
  count: counted(
    "Such jobs in this page and the letter's partition. The other fields describe the newest.",
  ),
  first_letter_offset: counted("The offset of the oldest of their letters."),
});

/** Reply with a page of a search. */
export const JobSearchReply = v.strictObject({
  ok: yes,
  jobs: v.optional(v.array(job)),
  causes: v.optional(v.array(cause)),
  searched: counted("Number of offsets that this page covers."),
  searched_to_ms: v.optional(counted("The time that the search has reached.")),
  left: counted("Number of offsets after it."),
  next_after: JobsReply.entries.next_after,
});

/** Reply with the counters of a queue in the last hour. */
export const QueueHistoryReply = v.strictObject({
  ok: yes,
  now_ms: count,
  readings: v.array(
    v.strictObject({ time_ms: count, done: count, retried: count, runs: count, run_ms: count }),
  ),
});
