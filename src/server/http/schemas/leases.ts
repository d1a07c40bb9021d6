// The schemas of the requests by which workers lease and settle jobs, and of their replies.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { anyCase, integerInBody, labelInBody, nameInBody, word } from "./parameters.ts";
import { leaseMs, textInBody } from "./queues.ts";
import { count, RecordReply, yes } from "./replies.ts";

const place = {
  topic: nameInBody("Name of the topic."),
  group: labelInBody("Name of the group."),
};

/** Names one queue. */
export const NamedQueue = v.object(place);

const lease = textInBody("The `lease` of the message, as it was handed out.");

/** Body of a worker's request to lease messages from a work queue. */
export const LeaseBody = v.object({
  topic: v.optional(place.topic),
  group: v.optional(place.group),
  queues: v.optional(
    v.pipe(
      v.array(
        v.object({
          topic: place.topic,
          group: v.optional(place.group),
          weight: v.optional(
            integerInBody(
              1,
              limits.LEASE_WEIGHT_MAX,
              "How often the queue comes first, in proportion. Default 1.",
            ),
          ),
        }),
      ),
      v.minLength(1, "must have at least one queue"),
      v.maxLength(limits.LEASE_QUEUES_MAX, `must have at most ${limits.LEASE_QUEUES_MAX} queues`),
      v.description(
        "In place of `topic`: queues that fill the reply in this order, or in one that is drawn if any has a `weight`. `group` is the default of their groups.",
      ),
    ),
  ),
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
      v.array(
        v.union(
          [v.string(), v.object({ ...place, lease })],
          "must be a text, or an object with topic, group and lease",
        ),
      ),
      v.maxLength(
        limits.LEASED_MESSAGES_MAX,
        `must have at most ${limits.LEASED_MESSAGES_MAX} items`,
      ),
      v.description(
        "Leases of messages that are done. They are settled by the same log entry, which saves a request per message. With `queues`, each names its queue.",
      ),
    ),
  ),
});

/** URL parameters of a lease request. */
export const LeaseQuery = v.object({
  encoding: word(["text", "b64"], "The same as `encoding` in the body."),
});

const stackTrace = v.optional(textInBody("Where it failed. A dead job keeps 4000 characters."));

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
        reason: v.optional(textInBody("Why the attempt failed. A dead job keeps 4000 characters.")),
        stack_trace: stackTrace,
      }),
    ),
  ),
  release: v.optional(
    v.pipe(
      v.array(
        v.union(
          [
            lease,
            v.object({
              lease,
              delay_ms: v.optional(
                integerInBody(0, limits.QUEUE_PAUSE_MS_MAX, "Milliseconds until a worker gets it."),
              ),
            }),
          ],
          "must be a text, or an object with lease and delay_ms",
        ),
      ),
      v.description(
        "Leases of messages that other workers should get now, or after a delay. This does not count as an attempt.",
      ),
    ),
  ),
  reject: v.optional(
    v.array(
      v.object({
        lease,
        reason: v.optional(
          textInBody("Why it can never be processed. A dead job keeps 4000 characters."),
        ),
        stack_trace: stackTrace,
      }),
    ),
  ),
  extend: v.optional(
    v.array(
      v.object({ lease, lease_ms: leaseMs("Milliseconds from now. Default: as the queue says.") }),
    ),
  ),
});

/** Present if the request has `queues`. */
const named = { topic: v.optional(v.string()), group: v.optional(v.string()) };

const results = v.array(
  v.strictObject({
    lease: v.string(),
    ...named,
    cancelled: v.optional(
      v.pipe(yes, v.description("The job was discarded while the worker had it.")),
    ),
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
      replaces_failed: v.optional(
        v.pipe(
          v.literal(true),
          v.description("Set if this lease has merged a job that had used an attempt."),
        ),
      ),
      redriven: v.optional(
        v.pipe(yes, v.description("It was dead, and has come back at its own offset.")),
      ),
      expired: v.optional(
        v.pipe(
          yes,
          v.description("Its last attempt has ended by expiry, so it may crash workers."),
        ),
      ),
      ...named,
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
