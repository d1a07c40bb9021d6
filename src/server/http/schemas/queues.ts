// The schemas of the HTTP request bodies and replies of work queues.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import {
  anyCase,
  atMost,
  bytes,
  flag,
  integerInBody,
  labelInBody,
  labelInQuery,
  nameInBody,
  nameInQuery,
  offsetInPath,
  pageMark,
  parsed,
  partitionInPath,
  word,
} from "./parameters.ts";
import { count, RecordReply, yes } from "./replies.ts";
import { GroupPath } from "./requests.ts";

const LEASE_MS_MIN = 100;
/** The schema of the duration of a lease. */
export const leaseMs = (description: string) =>
  v.optional(integerInBody(LEASE_MS_MIN, limits.LEASE_MS_MAX, description));

/** The schema of a string in a body. */
export const textInBody = (description: string) =>
  v.pipe(v.string("must be a text"), v.description(description));

/** Body of a request that turns a consumer group into a work queue. */
export const QueueBody = v.object({
  mode: v.pipe(
    anyCase(v.literal("queue", "must be queue")),
    v.description("`queue`: the group hands out messages one by one."),
  ),
  lease_ms: leaseMs("Milliseconds that a worker has for a message. Default 30000."),
  max_attempts: v.optional(
    integerInBody(
      1,
      limits.QUEUE_ATTEMPTS_MAX,
      "A message that was handed out this many times without success is given up. Default 5.",
    ),
  ),
  backoff_ms: v.optional(
    v.pipe(
      v.array(
        integerInBody(0, limits.QUEUE_PAUSE_MS_MAX, "Milliseconds until the next attempt."),
        "must be a list of milliseconds",
      ),
      v.maxLength(20, "must have at most 20 numbers"),
      v.description(
        "Milliseconds from a failed attempt to the next, one for each attempt. The last one holds for all further attempts. Default `[1000, 10000, 60000]`.",
      ),
    ),
  ),
  order: v.optional(
    v.pipe(
      anyCase(v.picklist(["none", "key"], "must be one of none, key")),
      v.description(
        "`key`: a message is not handed out while an earlier one with the same key is unsettled. Default `none`. It cannot be changed later.",
      ),
    ),
  ),
  dead_letter: v.optional(
    v.nullable(
      nameInBody(
        "Topic that gets copies of the messages that are given up. It is created if necessary, and exempt from the retention rule for all topics. Default: the queue's topic with `.dead`. `null`: the queue keeps them only while their records exist.",
      ),
    ),
  ),
  retain: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description(
        "`true`: retention keeps every record that the queue has not settled, and all after it in its partition. Default `true`.",
      ),
    ),
  ),
  timeout_ms: v.optional(
    v.nullable(
      integerInBody(
        LEASE_MS_MIN,
        limits.QUEUE_TIMEOUT_MS_MAX,
        "An attempt ends after this time, however often it is extended. `null`, the default: no limit.",
      ),
    ),
  ),
  rate: v.optional(
    v.nullable(
      v.pipe(
        v.object(
          {
            max: integerInBody(1, limits.QUEUE_RATE_MAX, "Number of messages."),
            per_ms: integerInBody(LEASE_MS_MIN, limits.QUEUE_PAUSE_MS_MAX, "The period."),
          },
          "must be an object with max and per_ms",
        ),
        v.description(
          "All workers together get at most `max` messages in any `per_ms`, retries included. `null`, the default: no limit.",
        ),
      ),
    ),
  ),
  coalesce: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description(
        "`true`: when a key has its turn, only its newest due job is handed out, and the older ones are settled as merged. Needs `order` `key`. Default `false`.",
      ),
    ),
  ),
  coalesce_header: v.optional(
    v.nullable(
      nameInBody(
        "Only jobs whose key begins with this header's value and a slash are merged, so that different kinds of jobs can share the queue. `null`, the default: all with one key.",
      ),
    ),
  ),
  max_leased: v.optional(
    v.nullable(
      integerInBody(
        1,
        limits.QUEUE_LEASED_MAX,
        "All workers together have at most so many jobs at one time. `null`, the default: no limit.",
      ),
    ),
  ),
  from: v.optional(
    v.pipe(
      anyCase(v.picklist(["earliest", "latest"], "must be one of earliest, latest")),
      v.description(
        "Where a new queue begins: with the first record of the topic, or with the next one that is written. Default `earliest`.",
      ),
    ),
  ),
});

const jobKey = {
  key: v.optional(textInBody("Only jobs with this key.")),
  key_b64: v.optional(
    v.pipe(
      v.string("must be a text"),
      v.base64("must be base64"),
      v.description("Only jobs with this key, in base64."),
    ),
  ),
};

/** Body of a request that pauses or resumes a queue, or one key. */
export const PauseBody = v.object(jobKey);

const someJobs = {
  ...jobKey,
  partition: v.optional(
    integerInBody(0, PARTITIONS_PER_TOPIC_MAX - 1, "The partition of one job."),
  ),
  offset: v.optional(
    integerInBody(
      0,
      Number.MAX_SAFE_INTEGER,
      "Its offset in the queue's topic, also if it is dead.",
    ),
  ),
  limit: v.optional(
    integerInBody(1, limits.REDRIVEN_MESSAGES_MAX, "Maximum number of jobs. Default 1000."),
  ),
};

/** Body of a request that discards jobs. */
export const DiscardBody = v.object({
  state: v.optional(
    v.pipe(
      anyCase(
        v.picklist(
          ["waiting", "dead", "leased", "unsettled"],
          "must be one of waiting, dead, leased, unsettled",
        ),
      ),
      v.description(
        "`waiting`, the default: ready and delayed jobs. `leased` cancels running jobs, and `unsettled` does both.",
      ),
    ),
  ),
  all: v.optional(
    v.pipe(v.boolean("must be true or false"), v.description("`true`: every job in that state.")),
  ),
  end_offsets: v.optional(
    v.pipe(
      v.array(integerInBody(0, Number.MAX_SAFE_INTEGER, "An offset."), "must be a list of offsets"),
      v.description(
        "For each partition, the offset from which jobs stay. Further partitions keep all. Not for dead jobs.",
      ),
    ),
  ),
  ...someJobs,
});

/** Body of a request that gives one queue its dead jobs back. */
export const ReviveBody = v.object(someJobs);

/** The path of one job. */
export const JobPath = v.object({
  ...GroupPath.entries,
  partition: partitionInPath(),
  offset: offsetInPath(),
});

/** Body of a redrive request, which gives dead letters back to their queues. */
export const RedriveBody = v.object({
  from: nameInBody("The dead-letter topic."),
  limit: v.optional(
    integerInBody(1, limits.REDRIVEN_MESSAGES_MAX, "Maximum number of messages. Default 1000."),
  ),
  topic: v.optional(nameInBody("Only jobs that died in a queue of this topic.")),
  group: v.optional(labelInBody("Only jobs that died in a queue with this name.")),
  ...jobKey,
  partition: v.optional(
    integerInBody(0, PARTITIONS_PER_TOPIC_MAX - 1, "Only this partition of the dead-letter topic."),
  ),
  offset: v.optional(
    integerInBody(
      0,
      Number.MAX_SAFE_INTEGER,
      "Only the letter at this offset of the dead-letter topic. Needs `partition`.",
    ),
  ),
  last_offset: v.optional(
    integerInBody(
      0,
      Number.MAX_SAFE_INTEGER,
      "Only the letters from `offset`, or the first, up to this one. Needs `partition`.",
    ),
  ),
  header: v.optional(nameInBody("Only jobs in which this header has `header_value`.")),
  header_value: v.optional(textInBody("As a search shows it.")),
  cause: v.optional(textInBody("Only jobs with this cause, as a search shows it.")),
});

/** URL parameters of the request that lists a work queue's unsettled messages. */
export const LeasesQuery = v.object({
  state: word(
    ["leased", "delayed"],
    "Which messages: those that workers have, or those that wait.",
  ),
  limit: atMost(limits.LEASED_MESSAGES_MAX, "Maximum number of messages. Default 100."),
});

const pause = {
  paused: v.boolean(),
  paused_keys: v.array(
    v.strictObject({ key: v.optional(v.string()), key_b64: v.optional(v.string()) }),
  ),
};

/** Reply to a request that pauses or resumes. */
export const PauseReply = v.strictObject({ ok: yes, ...pause });

/** Reply to a request that discards jobs. */
export const DiscardReply = v.strictObject({
  ok: yes,
  discarded: count,
  leased: v.pipe(count, v.description("Such jobs that stay, because a worker has them.")),
  cancelled: v.pipe(count, v.description("Leased jobs that are discarded when their lease ends.")),
  more: v.pipe(v.boolean(), v.description("Whether `limit` was reached before the last job.")),
});

const settings = {
  mode: v.literal("queue"),
  lease_ms: count,
  max_attempts: count,
  backoff_ms: v.array(count),
  order: v.picklist(["none", "key"]),
  dead_letter: v.nullable(v.string()),
  retain: v.boolean(),
  timeout_ms: v.nullable(count),
  rate: v.nullable(v.strictObject({ max: count, per_ms: count })),
  ...pause,
  coalesce: v.boolean(),
  coalesce_header: v.optional(v.string()),
  max_leased: v.nullable(count),
};

/** Reply to a request that creates or changes a work queue. */
export const SetQueueReply = v.strictObject({ ok: yes, created: v.boolean(), ...settings });

const queueEntries = {
  topic: v.string(),
  group: v.string(),
  ...settings,
  ready: v.pipe(count, v.description("Messages that a worker can get now.")),
  leased: v.pipe(count, v.description("Messages that workers have.")),
  delayed: v.pipe(
    count,
    v.description(
      "Messages that wait for their time, for the next attempt, or for an earlier message of their key.",
    ),
  ),
  uncounted: v.pipe(
    count,
    v.description(
      "Messages that the leader has not read yet. They count as `ready`, though some may be delayed. 0: all counts are exact.",
    ),
  ),
  dead: v.pipe(
    count,
    v.description(
      "Messages that were given up, and not redriven, discarded, forgotten or deleted. Without a dead-letter topic it equals `dead_kept`.",
    ),
  ),
  lost: v.pipe(count, v.description("Messages that were deleted before they were settled.")),
  dead_kept: v.pipe(count, v.description("Dead jobs that the queue keeps itself.")),
  done: v.pipe(count, v.description("Counts from the start of this node, like the next five.")),
  retried: count,
  merged: count,
  forgotten: v.pipe(count, v.description("Dead jobs that are kept nowhere.")),
  runs: v.pipe(count, v.description("Attempts that a worker has ended with a result.")),
  run_ms: v.pipe(count, v.description("The time of those attempts.")),
  waiting_workers: count,
  done_ago_ms: v.optional(
    v.pipe(
      count,
      v.description(
        "How long ago a worker last finished a job. Absent if this leader has seen none.",
      ),
    ),
  ),
  trouble: v.pipe(
    v.nullable(v.string()),
    v.description("Why the queue cannot hand out or give up messages; `null`: it can."),
  ),
  retained_bytes: v.pipe(
    count,
    v.description("Estimated bytes that `retain` keeps on the leader's disk beyond the retention."),
  ),
  retaining_job: v.optional(
    v.pipe(
      v.strictObject({
        partition: count,
        offset: count,
        bytes: count,
        state: v.picklist(["leased", "paused", "delayed", "ready", "unread"]),
        until_ms: v.optional(count),
      }),
      v.description("The job that keeps most of them, with the bytes of its partition."),
    ),
  ),
};

/** Reply that describes one work queue. */
export const QueueReply = v.strictObject({ ok: yes, ...queueEntries });

const nextAfter = v.pipe(
  v.nullable(v.string()),
  v.description("The `after` of the next page; `null`: this is the last page."),
);

/** URL parameters of the list of work queues. */
export const QueuesQuery = v.object({
  topic: nameInQuery("Only the queues of this topic."),
  prefix: nameInQuery("Only the queues of topics whose name begins with this."),
  group: labelInQuery("Only the queues with this name."),
  activity: flag("`1`: each queue also has `done_per_second`, `oldest_ready_ms` and `schedules`."),
  limit: atMost(limits.GROUP_LIST_MAX, "Maximum number of queues, up to 1000. Default 100."),
  after: pageMark("Start after this queue: the `next_after` of the page before."),
});

const activity = {
  done_per_second: v.optional(v.pipe(v.number(), v.description("In the last 10 to 15 seconds."))),
  oldest_ready_ms: v.optional(
    v.pipe(count, v.description("The age of the oldest ready job, if a short search finds one.")),
  ),
  schedules: v.optional(v.pipe(count, v.description("Those of its topic, without fired timers."))),
};

/** Reply that lists work queues. */
export const QueuesReply = v.strictObject({
  ok: yes,
  queues: v.array(v.strictObject({ ...queueEntries, ...activity })),
  next_after: nextAfter,
});

/** URL parameters of the list of a queue's jobs. */
export const JobsQuery = v.object({
  state: word(["ready", "leased", "delayed", "dead"], "Which jobs. Default `ready`."),
  key: bytes(1, limits.JOB_SHOWN_BYTES_MAX, "Only jobs with this key."),
  limit: atMost(limits.LEASED_MESSAGES_MAX, "Maximum number of jobs, up to 1000. Default 100."),
  order: word(
    ["offset", "newest"],
    "`newest`: dead jobs by the time of their death, the last first. Default `offset`.",
  ),
  after: parsed(
    (text) => {
      const kept = /^k(\d{1,16})\.(\d{1,3})\.(\d{1,15})$/.exec(text)?.map(Number);
      if (kept)
        return { kept: { timeMs: kept[1] ?? 0, partition: kept[2] ?? 0, offset: kept[3] ?? 0 } };
      // A page by time ends at an offset in each partition.
      if (/^n\d{1,15}(?:\.\d{1,15}){0,999}$/.test(text))
        return text.slice(1).split(".").map(Number);
      const found = /^(\d{1,3})\/(\d{1,15})$/.exec(text);
      return found ? { partition: Number(found[1]), offset: Number(found[2]) } : undefined;
    },
    "must be the next_after of a reply",
    "The `next_after` of the page before, in the same `order`.",
    "0/41",
  ),
  encoding: word(["text", "b64"], "`b64`: keys and values come as `key_b64` and `value_b64`."),
});

const described = <Schema extends v.GenericSchema>(schema: Schema, description: string) =>
  v.pipe(schema, v.description<v.InferOutput<Schema>, string>(description));
const jobPart = v.optional(described(v.nullable(v.string()), "The first 1024 bytes."));

const job = {
  partition: count,
  offset: count,
  timestamp_ms: described(
    v.nullable(count),
    "When the job was written, or when a dead one was given up. `null`: its record cannot be read.",
  ),
  key: jobPart,
  key_b64: jobPart,
  key_bytes: count,
  value: jobPart,
  value_b64: jobPart,
  value_bytes: count,
  headers: v.optional(
    described(v.record(v.string(), v.string()), "The first small ones that are UTF-8."),
  ),
  header_list: RecordReply.entries.header_list,
  attempts: described(count, "How often it was handed out."),
  cancelled: v.optional(described(yes, "A leased job that is discarded when its lease ends.")),
  merged_from: v.optional(
    described(
      count,
      "The lowest offset that was merged into it. A node may forget that, as at a restart.",
    ),
  ),
  reason: v.optional(
    described(
      v.string(),
      "Why a job is delayed: `delay`, `backoff` or `key`. Why a dead job was given up.",
    ),
  ),
  stack_trace: v.optional(described(v.string(), "Of a dead job, if its worker sent one.")),
  until_ms: v.optional(described(count, "When its lease, delay or backoff ends.")),
  followers: v.optional(
    described(count, "Later jobs of its key that wait too, and are not listed."),
  ),
  letter: v.optional(
    described(
      v.strictObject({ partition: count, offset: count }),
      "Where a dead job is in the dead-letter topic. A redrive takes these numbers.",
    ),
  ),
};

/** Reply that lists the jobs of a work queue. */
export const JobsReply = v.strictObject({
  ok: yes,
  jobs: v.array(v.strictObject(job)),
  next_after: nextAfter,
});

/** URL parameters of the request for one job. */
export const JobQuery = v.pick(JobsQuery, ["encoding"]);

/** Reply that describes one job. */
export const JobReply = v.strictObject({
  ok: yes,
  state: described(
    v.picklist(["ready", "leased", "delayed", "dead", "settled"]),
    "`settled`: done, merged, discarded, lost, or moved to the dead-letter topic.",
  ),
  ...job,
  successor: v.optional(
    described(
      v.strictObject({
        offset: count,
        state: v.picklist(["ready", "leased", "delayed"]),
        attempts: count,
      }),
      "Of a settled job: the next unsettled one with the hash of its key, such as the one into which it was merged.",
    ),
  ),
});

/** Reply that lists the leased and waiting messages of a work queue. */
export const LeasesReply = v.strictObject({
  ok: yes,
  messages: v.array(
    v.strictObject({
      partition: count,
      offset: count,
      attempts: count,
      lease: v.nullable(v.string()),
      leased_until_ms: v.nullable(count),
      ready_ms: v.pipe(count, v.description("From this time on, a worker can get the message.")),
    }),
  ),
});

/** Reply to a request that discards dead letters. */
export const DiscardDeadReply = v.strictObject({
  ok: yes,
  discarded: count,
  skipped: v.pipe(count, v.description("As in a redrive.")),
  more: v.pipe(v.boolean(), v.description("Whether `limit` was reached before the last letter.")),
});

/** Reply to a redrive, which gives dead letters back to their queues. */
export const RedriveReply = v.strictObject({
  ok: yes,
  redriven: v.pipe(count, v.description("Jobs that their queues hand out again.")),
  copied: v.pipe(
    count,
    v.description("How many of these were appended to their topic again: their records were gone."),
  ),
  skipped: v.pipe(
    count,
    v.description(
      "Letters that stay, because they are damaged, have no queue, or have one that the token does not cover. Also records that are no letters, and letters whose jobs the queue has got by itself.",
    ),
  ),
  more: v.pipe(v.boolean(), v.description("Whether `limit` was reached before the last letter.")),
});
