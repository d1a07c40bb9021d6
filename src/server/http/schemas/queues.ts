// The schemas of the HTTP request bodies and replies of work queues.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import {
  anyCase,
  atMost,
  bytes,
  integerInBody,
  labelInBody,
  nameInBody,
  nameInQuery,
  pageMark,
  parsed,
  word,
} from "./parameters.ts";
import { count, RecordReply, yes } from "./replies.ts";

const LEASE_MS_MIN = 100;
const leaseMs = (description: string) =>
  v.optional(integerInBody(LEASE_MS_MIN, limits.LEASE_MS_MAX, description));

const textInBody = (description: string) =>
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
        "Topic that gets copies of the messages that are given up. It is created if necessary. `null`, the default: they are dropped.",
      ),
    ),
  ),
  retain: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description(
        "`true`: retention keeps every record that the queue has not settled, and all after it in its partition. Default `false`.",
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
  from: v.optional(
    v.pipe(
      anyCase(v.picklist(["earliest", "latest"], "must be one of earliest, latest")),
      v.description(
        "Where a new queue begins: with the first record of the topic, or with the next one that is written. Default `earliest`.",
      ),
    ),
  ),
});

const place = {
  topic: nameInBody("Name of the topic."),
  group: labelInBody("Name of the group."),
};

/** Body of a worker's request to lease messages from a work queue. */
export const LeaseBody = v.object({
  ...place,
  limit: v.optional(
    integerInBody(1, limits.LEASED_MESSAGES_MAX, "Maximum number of messages. Default 1."),
  ),
  wait_ms: v.optional(
    integerInBody(
      0,
      Number.MAX_SAFE_INTEGER,
      "Milliseconds to wait for a message when there is none, up to 55000. Default 0.",
    ),
  ),
  lease_ms: leaseMs(
    "Milliseconds until other workers can get the messages. Default: the setting of the queue.",
  ),
  encoding: v.optional(
    v.pipe(
      anyCase(v.picklist(["text", "b64"], "must be one of text, b64")),
      v.description("`b64`: keys and values come as `key_b64` and `value_b64`, with any bytes."),
    ),
  ),
  ack: v.optional(
    v.pipe(
      v.array(v.string("must be a text")),
      v.maxLength(
        limits.LEASED_MESSAGES_MAX,
        `must have at most ${limits.LEASED_MESSAGES_MAX} items`,
      ),
      v.description(
        "Leases of messages that are done. They are settled by the same log entry, which saves a request per message.",
      ),
    ),
  ),
});

/** URL parameters of a lease request. */
export const LeaseQuery = v.object({
  encoding: word(["text", "b64"], "The same as `encoding` in the body."),
});

const lease = textInBody("The `lease` of the message, as it was handed out.");

/** Body of a request that settles leased messages (ack, retry, release, reject or extend). */
export const SettleBody = v.object({
  ...place,
  ack: v.optional(v.pipe(v.array(lease), v.description("Leases of messages that are done."))),
  retry: v.optional(
    v.array(
      v.object({
        lease,
        delay_ms: v.optional(
          integerInBody(
            0,
            limits.QUEUE_PAUSE_MS_MAX,
            "Milliseconds until the next attempt. Default: as `backoff_ms` of the queue says.",
          ),
        ),
        reason: v.optional(textInBody("Why the attempt failed, for the dead-letter topic.")),
      }),
    ),
  ),
  release: v.optional(
    v.pipe(
      v.array(lease),
      v.description(
        "Leases of messages that other workers should get now. This does not count as an attempt.",
      ),
    ),
  ),
  reject: v.optional(
    v.array(
      v.object({
        lease,
        reason: v.optional(textInBody("Why it can never be processed, for the dead-letter topic.")),
      }),
    ),
  ),
  extend: v.optional(
    v.array(
      v.object({ lease, lease_ms: leaseMs("Milliseconds from now. Default: as the queue says.") }),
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

/** Body of a request that discards jobs. */
export const DiscardBody = v.object({
  state: v.optional(
    v.pipe(
      anyCase(v.picklist(["waiting", "dead"], "must be one of waiting, dead")),
      v.description("`waiting`, the default: ready and delayed jobs."),
    ),
  ),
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
    v.description("Messages that were given up, and that no redrive has brought back."),
  ),
  lost: v.pipe(count, v.description("Messages that were deleted before they were settled.")),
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
  limit: atMost(limits.GROUP_LIST_MAX, "Maximum number of queues, up to 1000. Default 100."),
  after: pageMark("Start after this queue: the `next_after` of the page before."),
});

/** Reply that lists work queues. */
export const QueuesReply = v.strictObject({
  ok: yes,
  queues: v.array(v.strictObject(queueEntries)),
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

/** Reply that lists the jobs of a work queue. */
export const JobsReply = v.strictObject({
  ok: yes,
  jobs: v.array(
    v.strictObject({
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
      attempts: described(count, "How often it was handed out."),
      reason: v.optional(
        described(
          v.string(),
          "Why a job is delayed: `delay`, `backoff` or `key`. Why a dead job was given up.",
        ),
      ),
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
    }),
  ),
  next_after: nextAfter,
});

const results = v.array(
  v.strictObject({
    lease: v.string(),
    outcome: v.pipe(
      v.picklist(["acked", "retried", "released", "rejected", "extended", "expired"]),
      v.description(
        "`expired`: the worker did not have the message any more, and nothing was changed.",
      ),
    ),
  }),
);

/** Reply with the messages that a work queue has leased to a worker. */
export const LeaseReply = v.strictObject({
  ok: yes,
  results: v.optional(v.pipe(results, v.description("The outcomes of `ack`."))),
  messages: v.array(
    v.looseObject({
      ...RecordReply.entries,
      attempt: v.pipe(count, v.description("How often the message was handed out, now included.")),
      lease: v.pipe(v.string(), v.description("Names the message when it is settled.")),
      leased_until_ms: count,
      timeout_ms: v.optional(
        v.pipe(count, v.description("The queue's time limit for this attempt, if it has one.")),
      ),
    }),
  ),
  count,
  rate_left: v.optional(
    v.pipe(
      count,
      v.description(
        "How many more messages the queue's rate allows now. Absent without a rate, and in a pause.",
      ),
    ),
  ),
});

/** Reply to a request that settles leased messages (ack, retry, release, reject or extend). */
export const SettleReply = v.strictObject({
  ok: yes,
  results,
  synced: yes,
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
      "Records that are damaged, are no letters of a queue that names this dead-letter topic, or belong to a topic that the token does not cover.",
    ),
  ),
  more: v.pipe(v.boolean(), v.description("Whether `limit` was reached before the last letter.")),
});
