// The schemas of key-value requests and of transactions, in the format of the HTTP API.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { HEADER_LIST_RULE } from "../../../base/model/header-list.ts";
import { KV_KEY_BYTES_MAX, KV_TTL_MS_MAX } from "../../../base/model/kv.ts";
import { EVERY_MS_MIN } from "../../../base/model/schedule.ts";
import { RUN_RECORDS_MAX } from "../../../base/model/transaction.ts";
import { committer } from "./members.ts";
import {
  anyCase,
  atMost,
  batchOrStart,
  bytes,
  consistency,
  flag,
  integer,
  integerInBody,
  keyInPath,
  labelInBody,
  labelInPath,
  labelInQuery,
  lastEventId,
  nameInBody,
  parsed,
  partitionInBody,
  tokenInUrl,
  word,
} from "./parameters.ts";
import { CommitBody, CommitOffsetsBody } from "./requests.ts";
import { eventTimeInBody, timeInBody } from "./times.ts";

const SAFE_MAX = Number.MAX_SAFE_INTEGER;

/** Path parameters of routes for a key-value namespace. */
export const NamespacePath = v.object({
  namespace: labelInPath("Name of the namespace.", "jobs"),
});

/** Path parameters of routes for one key of the key-value store: namespace and key. */
export const KeyPath = v.object({
  namespace: labelInPath("Name of the namespace.", "jobs"),
  key: keyInPath("The key: 1 to 1024 bytes of UTF-8, percent-encoded. It may contain `/`.", "17"),
});

/** URL parameters of a put in the key-value store. */
export const PutKeyQuery = v.object({
  cas: integer(
    0,
    SAFE_MAX,
    "Put only if the key has this `cas`; 0: only if the key does not exist.",
  ),
  ttl_ms: integer(
    0,
    KV_TTL_MS_MAX,
    "Milliseconds until the key expires. 0 or no value: the key never expires, even if it had a time to live before.",
  ),
  add: integer(
    -SAFE_MAX,
    SAFE_MAX,
    "Add this to the whole number in the key, instead of storing a body. A missing key counts as 0. The key keeps its expiry: `ttl_ms` applies only if this creates it.",
  ),
  renew: flag(
    "`1`: only set when the key expires, `ttl_ms` from now. The key keeps its value and its `cas`.",
  ),
  idempotency_key: bytes(
    1,
    limits.IDEMPOTENCY_KEY_BYTES_MAX,
    "Makes retries safe: a repeated request with the same idempotency key gets the reply of the first one. URL-encoded, up to 256 bytes, unique per namespace.",
  ),
  timeout_ms: integer(
    0,
    limits.WRITE_TIMEOUT_MS_MAX,
    "Milliseconds to wait until the change is committed. After that the reply is `timeout`, and the change may still be committed later. 0: reply as soon as the leader has synced the change, like `ack=leader`.",
  ),
  timing: flag("`1` adds timing information to the reply, in microseconds."),
  ack: word(
    ["leader", "majority", "all"],
    "Which nodes must have synced the change before the reply. Default: the node's `RF_HA_WRITE_CONCERN`.",
  ),
});

const { ttl_ms: _, renew: __, add: ___, ...deleteEntries } = PutKeyQuery.entries;

/** URL parameters of the deletion of one key from the key-value store. */
export const DeleteKeyQuery = v.object({
  ...deleteEntries,
  cas: integer(0, SAFE_MAX, "Delete only if the key has this `cas`."),
});

/** URL parameters of a bulk deletion from the key-value store. */
export const DeleteKeysQuery = v.object({
  prefix: bytes(1, KV_KEY_BYTES_MAX, "Delete only keys with this prefix."),
  all: flag("`1`: delete all keys of the namespace."),
  timeout_ms: PutKeyQuery.entries.timeout_ms,
  timing: PutKeyQuery.entries.timing,
  ack: PutKeyQuery.entries.ack,
});

const encoding = word(
  ["b64", "text"],
  "`text`: `value` is text, and a value that is not UTF-8 comes as `value_b64`. Default: `value` is base64.",
);

/** URL parameters of a read of one key from the key-value store. */
export const GetKeyQuery = v.object({ encoding, ...consistency });

/** URL parameters of a read of a key's metadata. */
export const KeyMetaQuery = v.object(consistency);

/** URL parameters of the request that lists namespaces. */
export const ListNamespacesQuery = v.object({
  after: labelInQuery("Only namespaces after this one: the `next_after` of the previous page."),
  limit: atMost(
    limits.KEY_LIST_MAX,
    "Maximum number of namespaces in the reply, up to 1000. Default 100.",
  ),
  ...consistency,
});

/** URL parameters of a request that lists or watches the keys of a key-value namespace. */
export const ListKeysQuery = v.object({
  prefix: bytes(0, KV_KEY_BYTES_MAX, "Only keys with this prefix."),
  after: bytes(
    0,
    KV_KEY_BYTES_MAX,
    "Only keys after this one: the `next_after` of the previous page.",
  ),
  limit: atMost(
    limits.KEY_LIST_MAX,
    "Maximum number of keys in the reply, up to 1000. Default 100.",
  ),
  values: flag("`1` adds the values, up to 4 MiB of them."),
  value_bytes: integer(
    0,
    limits.CONSUME_BYTES_DEFAULT,
    "With `values`: only so many bytes of each value, and its whole `size`.",
  ),
  // `keysInQuery` reads this parameter, because it may be repeated.
  key: parsed(
    (text) => text,
    "must be a key",
    "Read exactly these keys with their values, up to 1000: `key=a&key=b`. Keys without a value are left out.",
    { schema: { type: "array", items: { type: "string" } } },
  ),
  encoding,
  position: flag("`1` adds `last_event_id`, with which a watch continues this listing."),
  watch: flag("`1` streams changes as Server-Sent Events instead."),
  access_token: tokenInUrl(),
  last_event_id: lastEventId(),
  from: batchOrStart(
    "Only for a watch: the first `batch_id`; `start`: first all keys, then `event: ready`, then changes. Default: only future changes. `Last-Event-ID` overrides it.",
  ),
  ...consistency,
});

const base64InBody = (description: string) =>
  v.pipe(v.string("must be base64"), v.description(description));
const textInBody = (description: string) =>
  v.pipe(v.string("must be a text"), v.description(description));
const shortTextInBody = (bytesMin: number, bytesMax: number, description: string) => {
  const message = `must have ${bytesMin} to ${bytesMax} bytes`;
  const fits = (text: string): boolean => {
    const length = Buffer.byteLength(text);
    return length >= bytesMin && length <= bytesMax;
  };
  return v.pipe(v.string(message), v.check(fits, message), v.description(description));
};
const keyNameInBody = () =>
  textInBody("`namespace/key`. `%` and `/` in the name of the namespace are percent-encoded.");
const value = {
  value: v.optional(
    v.pipe(
      v.unknown(),
      v.description("The value: a text as it is, or any other JSON, stored as compact text."),
    ),
  ),
  value_b64: v.optional(base64InBody("The value as base64.")),
};

/** The members of a record in a JSON body. */
export const recordMembers = {
  partition: partitionInBody(
    "Target partition. -1 or no value: selected by the record key, or evenly distributed without a key.",
  ),
  key: v.optional(shortTextInBody(0, limits.KEY_BYTES_MAX, "The record's key as text.")),
  key_b64: v.optional(base64InBody("The record's key as base64.")),
  headers: v.optional(
    v.pipe(
      v.record(v.string(), textInBody("The value of the header.")),
      v.check(
        (headers) => JSON.stringify(headers).length <= limits.RECORD_HEADERS_BYTES_MAX,
        `must have at most ${limits.RECORD_HEADERS_BYTES_MAX} bytes`,
      ),
      v.description("Headers that are stored with the record."),
    ),
  ),
  delay_ms: v.optional(
    integerInBody(
      0,
      limits.QUEUE_PAUSE_MS_MAX,
      "Milliseconds after which work queues hand out the record.",
    ),
  ),
  not_before_ms: v.optional(
    timeInBody(
      "Time, in milliseconds since 1970, before which work queues do not hand out the record.",
    ),
  ),
  event_time_ms: v.optional(
    eventTimeInBody(
      "Time, in milliseconds since 1970, at which the event happened; negative before 1970, but not -1.",
    ),
  ),
  header_list: v.optional(
    v.pipe(
      v.array(v.unknown(), HEADER_LIST_RULE),
      v.description(
        "The exact headers, in the place of `headers`: objects with `name` or `name_b64`, and `value` or `value_b64`, which may be `null`.",
      ),
    ),
  ),
  value: v.optional(
    v.pipe(
      v.unknown(),
      v.description(
        "The value: a text as it is, `null` for a tombstone, or any other JSON, stored as compact text.",
      ),
    ),
  ),
  value_b64: v.optional(v.nullable(base64InBody("The value as base64; `null`: a tombstone."))),
};

const { partition, key, key_b64, headers, header_list, value_b64 } = recordMembers;

/** Schema of the JSON body that sets a schedule. */
export const ScheduleBody = v.object({
  cron: v.optional(
    shortTextInBody(1, 500, "A cron expression of five fields, or of six with seconds first."),
  ),
  time_zone: v.optional(shortTextInBody(1, 100, "The IANA time zone of `cron`; UTC by default.")),
  every_ms: v.optional(
    integerInBody(EVERY_MS_MIN, KV_TTL_MS_MAX, "The period in milliseconds, counted from now."),
  ),
  at_ms: v.optional(timeInBody("The time of a timer, in milliseconds since 1970. It fires once.")),
  until_ms: v.optional(
    timeInBody(
      "The end of `cron` or `every_ms`, in milliseconds since 1970. No later time is due.",
    ),
  ),
  missed: v.optional(
    v.pipe(
      anyCase(v.picklist(["last", "all"], "must be last or all")),
      v.description("Which due times fire after an outage or a pause; `last` by default."),
    ),
  ),
  if_absent: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description(
        "`true`: a schedule that has this name is not changed; the answer is `cas_mismatch`.",
      ),
    ),
  ),
  ...{ partition, key, key_b64, headers, header_list, value: recordMembers.value, value_b64 },
});

const scheduleName = {
  topic: nameInBody("Name of the topic."),
  name: labelInBody("Name of the schedule."),
};

/** URL parameters of a transaction. */
export const TransactionQuery = v.object({
  timeout_ms: PutKeyQuery.entries.timeout_ms,
  timing: PutKeyQuery.entries.timing,
  ack: PutKeyQuery.entries.ack,
  wide_headers: flag(
    "`1`: count the limit of `headers` in characters, and let `key_b64` and `header_list` be as large as a Kafka client may make them. For copying stored records.",
  ),
});

/** Schema of the JSON body of a transaction request. */
export const TransactionBody = v.object({
  idempotency_key: v.optional(
    shortTextInBody(
      1,
      limits.IDEMPOTENCY_KEY_BYTES_MAX,
      "Makes retries safe: a repeated transaction with the same idempotency key gets the reply of the first one.",
    ),
  ),
  expect: v.optional(
    v.array(
      v.union(
        [
          v.object({
            kv: keyNameInBody(),
            cas: integerInBody(0, SAFE_MAX, "The expected `cas`; 0: the key must not exist."),
          }),
          v.object({
            topic: nameInBody("Name of the topic."),
            group: labelInBody("Name of the consumer group."),
            partition: integerInBody(0, SAFE_MAX, "Number of the partition, from 0."),
            committed_offset: v.nullable(
              integerInBody(
                0,
                SAFE_MAX,
                "The expected committed offset; `null`: the group must not have one.",
              ),
            ),
          }),
        ],
        "must be {kv, cas} or {topic, group, partition, committed_offset}",
      ),
    ),
  ),
  produce: v.optional(
    v.array(
      v.object({
        topic: nameInBody("Name of the topic."),
        ...recordMembers,
        records_b64: v.optional(
          base64InBody(
            `In the place of one record: consecutive records for \`partition\` as base64, each encoded as for \`produce-encoded\`. They count as one part, and \`produced\` has the offset of the first. A transaction takes ${RUN_RECORDS_MAX} such records.`,
          ),
        ),
        expected_offset: v.optional(
          integerInBody(
            0,
            SAFE_MAX,
            "Only with `records_b64`: the offset that the first record must get.",
          ),
        ),
      }),
    ),
  ),
  ...committer,
  commit: v.optional(
    v.array(
      v.union(
        [CommitBody, CommitOffsetsBody],
        "must be {topic, group, partition, offset} or {topic, group, offsets}",
      ),
    ),
  ),
  settle: v.optional(
    v.pipe(
      v.array(
        v.object({
          topic: nameInBody("Name of the topic."),
          group: labelInBody("Name of the work queue."),
          ack: v.pipe(
            v.array(v.string("must be a text")),
            v.description("Leases of the messages, as they were handed out."),
          ),
        }),
      ),
      v.description(
        "Messages of work queues that this transaction completes. It is refused when a lease is over.",
      ),
    ),
  ),
  schedule: v.optional(v.array(v.object({ ...scheduleName, ...ScheduleBody.entries }))),
  unschedule: v.optional(v.array(v.object(scheduleName))),
  close: v.optional(
    v.pipe(
      v.array(nameInBody("Name of a topic.")),
      v.description("Topics that are closed, after the records that this transaction gives them."),
    ),
  ),
  kv: v.optional(
    v.array(
      v.union(
        [
          v.object({
            op: anyCase(v.literal("put")),
            key: keyNameInBody(),
            ...value,
            ttl_ms: v.optional(
              integerInBody(0, KV_TTL_MS_MAX, "Milliseconds until the key expires; 0: never."),
            ),
          }),
          v.object({ op: anyCase(v.literal("delete")), key: keyNameInBody() }),
          v.object({
            op: anyCase(v.literal("add")),
            key: keyNameInBody(),
            by: integerInBody(-SAFE_MAX, SAFE_MAX, "What to add to the counter; may be negative."),
            ttl_ms: v.optional(
              integerInBody(
                0,
                KV_TTL_MS_MAX,
                "Milliseconds until the key expires, if this creates it.",
              ),
            ),
          }),
        ],
        "must be {op: put, key, value or value_b64}, {op: delete, key} or {op: add, key, by}",
      ),
    ),
  ),
});
