// The schemas of requests: the parameters and bodies of all routes, in the format of the HTTP API.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import {
  EXPIRY_MS_MAX,
  isKafkaGroupName,
  isName,
  PARTITIONERS,
} from "../../../engine/topics/mod.ts";
import { keyFilter, keyPartition } from "./key-filter.ts";
import { committer, joining, memberInPath } from "./members.ts";
import {
  anyCase,
  atMost,
  baseUrlInBody,
  bytes,
  consistency,
  flag,
  hostPortInBody,
  integer,
  integerInBody,
  labelInBody,
  labelInPath,
  lastEventId,
  localByDefault,
  nameInBody,
  nameInPath,
  nameInQuery,
  nodeIdInBody,
  offsetsByPartition,
  pageMark,
  parsed,
  partitionInBody,
  partitionInPath,
  partitionInQuery,
  readTimeout,
  tokenInUrl,
  word,
} from "./parameters.ts";
import { eventTimeInQuery, pastTimeInQuery, timeInBody, timeInQuery } from "./times.ts";

const SAFE_MAX = Number.MAX_SAFE_INTEGER;

const partOfName = (description: string) =>
  parsed((text) => text, "must be percent-encoded UTF-8", description, {
    schema: { type: "string" },
  });

/** Path parameters of routes for one topic. */
export const TopicPath = v.object({ topic: nameInPath("Name of the topic.", "orders") });

/** Path parameters of routes for one partition of a topic. */
export const PartitionPath = v.object({
  topic: nameInPath("Name of the topic.", "orders"),
  partition: partitionInPath(),
});

/** Path parameters of a consume request: topic, consumer group and partition. */
export const ConsumePath = v.object({
  topic: nameInPath("Name of the topic.", "orders"),
  group: labelInPath("Name of the consumer group.", "billing"),
  partition: partitionInPath(),
});

/** Path parameters of routes for one consumer group of a topic. */
export const GroupPath = v.object({
  topic: nameInPath("Name of the topic.", "orders"),
  group: labelInPath("Name of the consumer group.", "billing"),
});

/** URL parameters for the consistency of a read that is local by default. */
const localConsistency = {
  consistency: localByDefault,
  timeout_ms: readTimeout(
    limits.WRITE_TIMEOUT_MS_MAX,
    "Milliseconds that a `linearizable` read waits for a majority.",
  ),
};

/** URL parameters of a read of one topic. The manual promises that an invalid value counts as none. */
export const TopicQuery = v.object({
  consistency: v.fallback(localConsistency.consistency, undefined),
  timeout_ms: v.fallback(localConsistency.timeout_ms, undefined),
});

/** URL parameters of a backup. */
export const BackupQuery = v.object({
  ...consistency,
  skip_damaged: flag(
    "`1`: back up a node even if it has damaged records. They are missing from the backup, and `ayder verify` lists them.",
  ),
});

/** URL parameters of the health check. */
export const HealthQuery = v.object({
  connected: flag(
    "`1`: for a startup probe. For up to a minute after it has read its log, a follower answers 503 until it has heard from every voter and reaches it.",
  ),
});

/** URL parameters of both produce routes. A property test checks that the faster parser in `routes/produce-query.ts` agrees. */
export const ProduceQuerySchema = v.object({
  partition: partitionInQuery(
    "Target partition. -1 or no value: selected by the record key, or evenly distributed without a key.",
  ),
  key: bytes(
    1,
    limits.KEY_BYTES_MAX,
    "Record key, URL-encoded, up to 64 KiB. A URL can have 16 KiB; a transaction takes longer keys.",
  ),
  idempotency_key: bytes(
    1,
    limits.IDEMPOTENCY_KEY_BYTES_MAX,
    "Makes retries safe: a repeated request with the same idempotency key stores nothing and returns the first offset. URL-encoded, up to 256 bytes, unique per topic.",
  ),
  timeout_ms: integer(
    0,
    limits.WRITE_TIMEOUT_MS_MAX,
    "Milliseconds to wait until the write is committed. After that the reply is `timeout`, and the write may still be committed later. 0: reply as soon as the leader has synced the write, like `ack=leader`.",
  ),
  timing: flag("`1` adds timing information to the reply, in microseconds."),
  durable: flag("Has no effect: the topic's `mode` decides whether a record is durable."),
  expected_offset: integer(0, SAFE_MAX, "Append only if the record would get this offset."),
  delay_ms: integer(
    0,
    limits.QUEUE_PAUSE_MS_MAX,
    "Milliseconds after which work queues hand out the record. Other consumers get it at once.",
  ),
  not_before_ms: timeInQuery(
    "Time, in milliseconds since 1970, before which work queues do not hand out the record.",
  ),
  event_time_ms: eventTimeInQuery(
    "Time, in milliseconds since 1970, at which the event happened; negative before 1970, but not -1. At most an hour in the future, unless the topic has other bounds.",
  ),
  tombstone: flag("`1`: the value of the record is null. The body must be empty."),
  headers: bytes(
    1,
    limits.RECORD_HEADERS_BYTES_MAX,
    "Record headers as a JSON object of texts, URL-encoded: for names and values that HTTP headers cannot carry.",
  ),
  ack: word(
    ["leader", "majority", "all"],
    "Which nodes must have synced the write before the reply. Default: the node's `RF_HA_WRITE_CONCERN`. `synced` in the reply tells whether that was reached.",
  ),
  existing: flag("`1`: a missing topic is not created, and the reply is `topic_not_found`."),
  partitions: integer(
    1,
    PARTITIONS_PER_TOPIC_MAX,
    "The partitions of the topic, if this request creates it. A topic with another number refuses the request. Default 8, or 1 with `expire_after_ms`.",
  ),
  expire_after_ms: integer(
    1,
    EXPIRY_MS_MAX,
    "The expiry of the topic, if this request creates it. A topic with another one refuses the request.",
  ),
  close: flag("`1` closes the topic in one step with these records. It needs the right `write`."),
});

/** URL parameters of a produce request with an encoded record. */
export const ProduceEncodedQuery = v.pick(ProduceQuerySchema, [
  "partition",
  "idempotency_key",
  "expected_offset",
  "ack",
  "timeout_ms",
  "timing",
  "durable",
]);

/** URL parameters of a produce request with one record per line. */
export const ProduceLinesQuerySchema = v.object({
  ...v.omit(ProduceQuerySchema, ["tombstone"]).entries,
  encoding: word(["b64"], '`b64`: each line is a value as base64, and `""` is an empty value.'),
});

const since = {
  since: pastTimeInQuery(
    "Start at the first record since a time, like `2025-06-01T12:00Z`, or of a duration until now, like `15m`.",
  ),
  since_ms: timeInQuery(
    "Start at the first record that was appended at or after this time, in milliseconds since 1970.",
  ),
};

const strictRead = flag(
  "By default, a read from a commit or from an offset above 0 is refused if retention has deleted a record that it would have got. `0`: go on at the first readable offset. `1`: refuse every deleted offset.",
);

const existingRead = flag(
  "`1`: a missing topic is the error `topic_not_found`, and is not waited for.",
);

const consumed = {
  existing: existingRead,
  ...since,
  limit: atMost(
    limits.CONSUME_RECORDS_MAX,
    "Maximum number of records in the reply, up to 1000. Default 100.",
  ),
  encoding: word(["b64"], "`b64`: values and keys as base64. Default: as text."),
  only: word(["keys"], "`keys`: records without their values, headers and event times."),
  wait_ms: integer(
    0,
    limits.WAIT_MS_MAX,
    "Long poll: milliseconds to wait if there are no records yet.",
  ),
  min_count: integer(
    1,
    limits.CONSUME_RECORDS_MAX,
    "Within `wait_ms`, wait until there are so many records. Default 1, or `limit` with `linger_ms`.",
  ),
  linger_ms: integer(
    0,
    limits.WAIT_MS_MAX,
    "Within `wait_ms`, wait at most so long after the first record for `min_count` records.",
  ),
  max_bytes: atMost(
    limits.CONSUME_BYTES_MAX,
    "Maximum bytes of keys, headers and values in the reply, up to 16 MiB. The first record is always returned. Default 4 MiB.",
  ),
  ...localConsistency,
  strict: strictRead,
};

/** URL parameters of a consume request for one partition. */
export const ConsumeQuery = v.object({
  offset: integer(
    -SAFE_MAX,
    SAFE_MAX,
    "First offset. 0 or negative: the first readable offset. Default: the offset after the committed offset of the group.",
  ),
  ...consumed,
  key: keyFilter(" Needs `offset`."),
});

/** URL parameters of a consume request for all partitions. */
export const ConsumeTopicQuery = v.object({
  offsets: offsetsByPartition(
    "First offsets by partition. Default: the offset after the committed offset of the group.",
  ),
  offset: integer(
    -SAFE_MAX,
    0,
    "0 or negative: start at the first readable record of every partition.",
  ),
  ...consumed,
  key: keyFilter(
    " Needs `offset` or `offsets`. Partitions that `offsets` lacks start at their first record.",
  ),
  key_partition: keyPartition,
  ...joining,
});

const tailed = {
  existing: existingRead,
  strict: strictRead,
  ...since,
  key: keyFilter(),
  access_token: tokenInUrl(),
  last_event_id: lastEventId(),
  encoding: word(
    ["b64", "raw"],
    "`b64`: values and keys as base64. `raw`: only the values, one per line, with `Accept: application/x-ndjson` or `until` only.",
  ),
  until: word(
    ["end"],
    "`end`: the stream ends with the records that were last when it began. It then starts at the first record and is NDJSON by default, and a missing topic is an error. A reply that cannot be completed is cut off.",
  ),
};

/** URL parameters of a tail (streaming read) of one partition. */
export const TailQuery = v.object({
  offset: integer(
    -SAFE_MAX,
    SAFE_MAX,
    "First offset. Negative: the first readable offset. Default: only future records. `Last-Event-ID` overrides it.",
  ),
  ...tailed,
});

/** URL parameters of a tail (streaming read) of all partitions of a topic. */
export const TailTopicQuery = v.object({
  offsets: offsetsByPartition(
    "First offsets by partition. Default: only future records. `Last-Event-ID` overrides it.",
  ),
  offset: integer(
    -SAFE_MAX,
    0,
    "0 or negative: start at the first readable record of every partition.",
  ),
  ...tailed,
  key_partition: keyPartition,
});

/** URL parameters of the request that lists topics. */
export const TopicListQuery = v.object({
  limit: atMost(
    limits.TOPIC_LIST_MAX,
    "Maximum number of topics in the reply, up to 1000. Default 1000.",
  ),
  after: nameInQuery("Start after this name."),
  prefix: partOfName("Only topics whose names begin with this text."),
  contains: partOfName("Only topics whose names contain this text, in any letter case."),
  brief: flag(
    "`1`: `partition_details` and `groups` are empty, and each topic has the sums `records` and `bytes`.",
  ),
});

/** URL parameters of the request that lists a topic's consumer groups. */
export const GroupListQuery = v.object({
  limit: atMost(
    limits.GROUP_LIST_MAX,
    "Maximum number of committed offsets in the reply, up to 1000. The last group is always shown with all its partitions. Default 1000.",
  ),
  after: parsed(
    (text) => (isKafkaGroupName(text) ? text : undefined),
    "must be the name of a group",
    "Start after this group.",
    { schema: { type: "string" } },
  ),
});

const RetentionRules = v.object({
  ttl_ms: v.optional(
    integerInBody(
      0,
      SAFE_MAX,
      "Milliseconds for which a record is kept; 0 removes this limit, and a topic then follows the rule for all topics.",
    ),
  ),
  max_bytes: v.optional(
    integerInBody(
      0,
      SAFE_MAX,
      "Bytes that are kept per partition; 0 removes this limit, and a topic then follows the rule for all topics.",
    ),
  ),
});

const TopicSettings = v.pipe(
  v.record(
    v.string(),
    v.nullable(v.union([v.string(), v.number(), v.boolean()], "must be a text, a number or null")),
    "must be an object",
  ),
  v.description("Settings under Kafka's names, such as `cleanup.policy`. `null`: the default."),
);

/** Body of a request that changes settings of a topic. */
export const TopicSettingsBody = v.object({ settings: TopicSettings });

/** URL parameters of a request that creates a topic. */
export const CreateTopicQuery = v.object({
  strict: flag("`1` refuses the request when the topic exists with other settings."),
  existing: flag("`1` only adds partitions: a missing topic is not created."),
  force: flag(
    "`1` adds partitions even to a topic that is compacted, or has a work queue that is ordered by key.",
  ),
  if_absent: flag("`1` refuses the request when the topic exists."),
});

/** URL parameters of a request that closes a topic. */
export const CloseTopicQuery = v.object({
  expected_offset: integer(
    0,
    SAFE_MAX,
    "Close only if the next record would get this offset. With several partitions, give the sum of their next offsets.",
  ),
});

/** Body of a request that creates a topic. */
export const CreateTopicBody = v.object({
  name: nameInBody("Name of the topic."),
  partitions: v.optional(
    integerInBody(1, PARTITIONS_PER_TOPIC_MAX, "Number of partitions. Default 8."),
  ),
  mode: v.optional(
    v.pipe(
      anyCase(v.picklist(["sealed", "rocket"], "must be one of sealed, rocket")),
      v.description(
        "`sealed` is durable. `rocket` keeps records only in the memory of the leader: writes do not wait for a disk, and the records are lost when the leader stops or changes. Default `sealed`, or `rocket` with RF_ROCKET=1.",
      ),
    ),
  ),
  retention: v.optional(RetentionRules),
  expire_after_ms: v.optional(
    integerInBody(
      0,
      EXPIRY_MS_MAX,
      "Milliseconds without a write after which the whole topic is deleted: the setting `expire.after.ms`. Default 0: never.",
    ),
  ),
  partitioner: v.optional(
    v.pipe(
      anyCase(v.picklist(PARTITIONERS, `must be one of ${PARTITIONERS.join(", ")}`)),
      v.description(
        "The hash by which a key chooses its partition: `murmur2` as in Kafka's Java client, `crc32` as in librdkafka. It cannot change later. Default `murmur2`.",
      ),
    ),
  ),
  replication_factor: v.optional(
    integerInBody(
      1,
      32_767,
      "The number of replicas that Kafka's clients are shown for a new topic. Every node keeps a copy all the same.",
    ),
  ),
  settings: v.optional(TopicSettings),
});

const group = {
  topic: nameInBody("Name of the topic."),
  group: labelInBody("Name of the consumer group."),
};
const committed = {
  partition: integerInBody(0, SAFE_MAX, "Number of the partition, from 0."),
  offset: integerInBody(0, SAFE_MAX, "Offset of the last processed record."),
};

/** Body of a request that commits an offset in one partition. */
export const CommitBody = v.object({ ...group, ...committed, ...committer });

/** Body of a request that commits offsets in several partitions. */
export const CommitOffsetsBody = v.object({
  ...group,
  offsets: v.pipe(
    v.record(v.string(), committed.offset, "must be an object"),
    v.check(
      (offsets) => Object.keys(offsets).every((name) => /^(0|[1-9]\d{0,2})$/.test(name)),
      'must have partitions as names, like {"0":11,"3":3}',
    ),
    v.description(
      "Offsets by partition: the `commit` of a consume of all partitions. They are committed together or not at all.",
    ),
  ),
  ...committer,
});

/** Body of an offset commit for one or several partitions, as the OpenAPI document shows it. */
export const AnyCommitBody = v.union([CommitBody, CommitOffsetsBody]);

/** The fields of both forms of an offset commit (one or several partitions), all optional: parses a body before its form is known. */
export const CommitParts = v.partial(
  v.object({
    ...CommitBody.entries,
    ...CommitOffsetsBody.entries,
    group: v.string("must be a text"),
  }),
);

/** Body of a request for a short-lived token. */
export const TokenBody = v.object({
  access: v.optional(
    v.pipe(
      anyCase(
        v.picklist(
          ["read", "consume", "produce", "write"],
          "must be read, consume, produce or write",
        ),
      ),
      v.description("What the token permits. Default `read`."),
    ),
  ),
  topics: v.optional(
    v.pipe(
      v.string("must be a text"),
      v.regex(/^[A-Za-z0-9._-]*\*?$/, "must be a name or a prefix like orders.*"),
      v.nonEmpty("must not be empty"),
      v.description(
        "The topics and namespaces that it covers: a name, or a prefix like `orders.*`. Default: those of the token that creates it.",
      ),
    ),
  ),
  ttl_s: v.optional(integerInBody(1, 86_400, "Seconds for which the token is valid. Default 600.")),
});

const withMembers = flag(
  "`1`: count the members too, and show a group that reads or has members, but has no commit yet. Only the leader answers.",
);

/** URL parameters of the request that lists the consumer groups of all topics. */
export const AllGroupsQuery = v.object({
  topic: nameInQuery("Only the groups of this topic."),
  limit: atMost(
    limits.GROUP_LIST_MAX,
    "Maximum number of groups in the reply, up to 1000. The reply also ends after 1000 partitions. Default 100.",
  ),
  after: pageMark("Start after this group: the `next_after` of the page before."),
  members: withMembers,
  queues: flag("`0`: leave out the work queues."),
});

/** URL parameters of the request that shows a group. */
export const GroupQuery = v.object({ members: withMembers });

/** URL parameters of the reset of a group. */
export const ResetGroupQuery = v.object({ dry_run: flag("`1`: only show what would change.") });

/** Body of a request that resets the offsets of a consumer group. */
export const ResetGroupBody = v.object({
  to: v.pipe(
    v.union(
      [
        anyCase(v.picklist(["earliest", "latest"])),
        v.object({ offset: integerInBody(0, SAFE_MAX, "The next offset to read.") }),
        v.object({
          time_ms: timeInBody(
            "The next record to read is the first that was appended at or after this time, in milliseconds since 1970.",
          ),
        }),
      ],
      'must be "earliest", "latest", {"offset":5} or {"time_ms":1700000000000}',
    ),
    v.description("Where the group continues."),
  ),
  partition: partitionInBody("Only this partition. -1 or no value: all partitions."),
  if_new: v.optional(
    v.pipe(
      v.boolean(),
      v.description(
        "`true`: a group that has offsets stays where it is, and `partitions` is empty.",
      ),
    ),
  ),
  ...committer,
  dry_run: v.optional(v.pipe(v.boolean(), v.description("`true`: only show what would change."))),
});

/** Body of a request that deletes the records below an offset. */
export const DeleteBeforeBody = v.object({
  topic: nameInBody("Name of the topic."),
  partition: integerInBody(0, SAFE_MAX, "Number of the partition, from 0."),
  before_offset: integerInBody(0, SAFE_MAX, "The first offset that is kept."),
});

/** Body of a request that sets a retention rule. */
export const RetentionBody = v.object({
  topic: v.optional(
    v.pipe(
      v.string("must be a name or *"),
      v.check((name) => name === "*" || isName(name), "must be a name or *"),
      v.description("Name of the topic. `*` or no value: all present and future topics."),
    ),
    "*",
  ),
  partition: partitionInBody("Only this partition. -1 or no value: all partitions."),
  ...RetentionRules.entries,
});

/** Body of a request that runs retention once over all topics. */
export const CollectBody = v.object({
  max_age_ms: v.optional(
    integerInBody(0, SAFE_MAX, "Delete records that are older than this; 0: no such limit."),
  ),
  max_bytes: v.optional(
    integerInBody(0, SAFE_MAX, "Keep this many bytes per partition; 0: no such limit."),
  ),
});

/** Body of every membership change that names one node. */
export const NodeBody = v.object({ node_id: nodeIdInBody() });

const textsInBody = (description: string) =>
  v.pipe(
    v.array(v.string("must be a list of texts"), "must be a list of texts"),
    v.description(description),
  );

/** Body of the request for an incremental backup. */
export const HeldFilesBody = v.object({
  incarnation: v.pipe(
    v.string("must be a text"),
    v.description("The incarnation of the data directory, from the earlier backups."),
  ),
  backups: v.pipe(
    v.array(
      v.object({
        created_ms: integerInBody(0, SAFE_MAX, "Time at which the backup was started."),
        checksum: integerInBody(0, 0xff_ff_ff_ff, "The checksum in its end mark."),
        bytes: integerInBody(0, SAFE_MAX, "The bytes of data in its end mark."),
        files: textsInBody(
          "The complete files in the backup, each with its number, size and last entry.",
        ),
      }),
      "must be a list",
    ),
    v.description("The earlier backups and the files in each."),
  ),
});

/** Body of a request that adds a node to the cluster. */
export const AddNodeBody = v.object({
  node_id: nodeIdInBody(),
  advertise_addr: hostPortInBody(
    "The address at which its peers reach it: `host:port`, IPv6 in brackets.",
  ),
  http_addr: v.optional(
    baseUrlInBody(
      "Base URL of its HTTP address: `http://host:port`. Default: the host of `advertise_addr` with the next higher port, until the node reports its own address.",
    ),
  ),
  priority: v.optional(
    integerInBody(
      0,
      limits.NODE_PRIORITY_MAX,
      "The node with the highest priority is preferred as leader. Default 100.",
    ),
  ),
});

/** Path parameters that name a member of a group. */
export const MemberPath = v.object({ ...GroupPath.entries, member: memberInPath });
