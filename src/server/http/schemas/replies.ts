// The schemas of replies, in the format of the HTTP API. The OpenAPI document uses them, and tests check real replies
// against them.

import * as v from "valibot";
import { ERROR_CODES } from "../../../base/model/errors.ts";
import { PARTITIONERS } from "../../../engine/topics/mod.ts";
import { transactionFields } from "./kafka-transactions.ts";

/** Schema of a non-negative integer. */
export const count = v.pipe(v.number(), v.integer(), v.minValue(0));
/** Schema of the field `ok: true`, which every successful reply has. */
export const yes = v.literal(true);
/** The member of a reply that names what may be wrong with the request. */
export const warnings = v.optional(
  v.pipe(v.array(v.string()), v.description("What may be wrong with the request.")),
);

/** The current rates of a topic, or of several. */
export const rates = {
  writes_per_second: v.pipe(
    v.number(),
    v.description("Records written in the last seconds, in the whole cluster."),
  ),
  reads_per_second: v.pipe(v.number(), v.description("Records sent to readers and workers.")),
};

/** Schema of every error reply of the HTTP API. Specific errors may add more fields. */
export const ErrorReply = v.looseObject({
  ok: v.literal(false),
  error: v.pipe(v.picklist(ERROR_CODES), v.description("What is wrong.")),
  message: v.string(),
  docs: v.pipe(v.string(), v.description("The page that explains the error code.")),
  parameter: v.optional(v.pipe(v.string(), v.description("The parameter that is not valid."))),
  missing: v.optional(v.pipe(v.array(v.string()), v.description("The fields that are missing."))),
  topic: v.optional(v.string()),
  partition: v.optional(count),
  next_offset: v.optional(v.pipe(count, v.description("The offset at which to continue."))),
  first_offset: v.optional(v.pipe(count, v.description("The first readable offset."))),
  expected: v.optional(v.nullable(count)),
  current: v.optional(
    v.pipe(v.nullable(v.number()), v.description("The present `cas` or committed offset.")),
  ),
  outcome: v.optional(
    v.pipe(
      v.picklist(["unknown", "not_written"]),
      v.description("`unknown`: the write may be stored, now or later."),
    ),
  ),
  retry_after: v.optional(v.pipe(count, v.description("Seconds until a retry makes sense."))),
  leader_url: v.optional(v.pipe(v.string(), v.description("Base URL of the leader."))),
});

/** The reply that redirects a write to the leader. */
export const RedirectReply = v.looseObject({
  ok: v.literal(false),
  error: v.literal("redirect_to_leader"),
  message: v.string(),
  docs: v.string(),
  leader_url: v.pipe(v.string(), v.description("Base URL of the leader's HTTP address.")),
  retry_after: v.pipe(count, v.description("Seconds until a retry makes sense.")),
  redirect: v.strictObject({
    status: v.picklist([307, 308]),
    location: v.pipe(v.string(), v.description("The same path and query on the leader.")),
  }),
});

const fate = {
  batch_id: v.optional(count),
  sealed: v.boolean(),
  durable: v.optional(v.boolean()),
  mode: v.optional(v.picklist(["sealed", "rocket"])),
  synced: v.pipe(
    v.nullable(v.boolean()),
    v.description(
      "`true`: committed and synced on as many nodes as requested. `false`: synced only by the leader, or committed but not yet synced on as many nodes as requested. `null`: a duplicate, or stored in memory only.",
    ),
  ),
  duplicate: v.optional(v.boolean()),
  differs: v.optional(
    v.pipe(
      yes,
      v.description(
        "The first request with this idempotency key had a different body, key or headers.",
      ),
    ),
  ),
  created: v.optional(v.pipe(yes, v.description("This request created the topic."))),
  warnings,
  queue_us: v.optional(count),
  recv_parse_us: v.optional(count),
  server_us: v.optional(count),
  produce_us: v.optional(count),
  sync_wait_us: v.optional(count),
};

/** Reply to a produce request for one record. */
export const ProduceReply = v.strictObject({ ok: yes, offset: count, partition: count, ...fate });

const keyFate = {
  sealed: v.boolean(),
  durable: v.boolean(),
  mode: v.literal("sealed"),
  synced: fate.synced,
  batch_id: v.optional(count),
  duplicate: v.optional(v.boolean()),
  queue_us: v.optional(count),
  recv_parse_us: v.optional(count),
  server_us: v.optional(count),
  produce_us: v.optional(count),
  sync_wait_us: v.optional(count),
};

const keyValue = {
  value: v.optional(
    v.pipe(v.string(), v.description("The value as base64, or as text with `encoding=text`.")),
  ),
  value_b64: v.optional(
    v.pipe(v.string(), v.description("Only with `encoding=text`: a value that is not UTF-8.")),
  ),
};

const sum = v.optional(
  v.pipe(v.number(), v.integer(), v.description("Only for `add`: the new value of the counter.")),
);

/** Reply to a put in the key-value store. */
export const PutKeyReply = v.strictObject({ ok: yes, value: sum, cas: count, ...keyFate });

/** Reply to the deletion of one key from the key-value store. */
export const DeleteKeyReply = v.strictObject({
  ...v.partial(v.object(keyFate)).entries,
  ok: yes,
  deleted: v.pipe(
    v.boolean(),
    v.description("`false`: the key did not exist, and nothing changed."),
  ),
});

/** Reply to a bulk deletion from the key-value store. */
export const DeleteKeysReply = v.strictObject({
  ...v.omit(v.object(keyFate), ["sealed", "durable", "mode", "duplicate"]).entries,
  ok: yes,
  deleted: v.pipe(count, v.description("Number of deleted keys.")),
  truncated: v.pipe(v.boolean(), v.description("`true`: more keys remain. Repeat the request.")),
});

/** Reply to a read of one key from the key-value store. */
export const GetKeyReply = v.strictObject({
  ...keyValue,
  cas: count,
});

/** Reply with the metadata of a key in the key-value store. */
export const KeyMetaReply = v.strictObject({
  cas: count,
  ttl_ms: v.pipe(count, v.description("Milliseconds until the key expires; 0: never.")),
});

/** Schema of the HTTP reply to a transaction. */
export const TransactionReply = v.strictObject({
  ok: yes,
  batch_id: count,
  produced: v.array(v.strictObject({ topic: v.string(), partition: count, offset: count })),
  kv: v.array(
    v.strictObject({
      key: v.string(),
      cas: v.pipe(count, v.description("0: the key to delete did not exist.")),
      deleted: v.optional(v.boolean()),
      value: sum,
    }),
  ),
  synced: fate.synced,
  duplicate: v.boolean(),
  queue_us: v.optional(count),
  recv_parse_us: v.optional(count),
  server_us: v.optional(count),
  produce_us: v.optional(count),
  sync_wait_us: v.optional(count),
  warnings,
});

/** Reply that lists the namespaces of the key-value store. */
export const ListNamespacesReply = v.strictObject({
  ok: yes,
  namespaces: v.array(v.strictObject({ name: v.string(), keys: count })),
  count,
  next_after: v.nullable(v.string()),
});

/** Reply that lists keys of a key-value namespace. */
export const ListKeysReply = v.strictObject({
  ok: yes,
  keys: v.array(
    v.strictObject({
      key: v.string(),
      cas: count,
      ttl_ms: count,
      ...keyValue,
      size: v.optional(count),
    }),
  ),
  count,
  batch_id: v.pipe(
    count,
    v.description(
      "The last batch in this listing. A watch with this number as `from` continues it without a gap.",
    ),
  ),
  last_event_id: v.pipe(
    v.optional(v.string()),
    v.description(
      "With `position`, and not with `key`. The same position with its log, for the `last_event_id` of a watch. After a restore, the watch refuses it.",
    ),
  ),
  next_after: v.pipe(
    v.nullable(v.string()),
    v.description("The `after` of the next page; `null`: this is the last page."),
  ),
});

/** Reply to a produce request for NDJSON records. */
export const ProduceBatchReply = v.strictObject({
  ok: yes,
  first_offset: count,
  count,
  partition: count,
  ...fate,
});

/** Schema of one record in the reply to a consume request. */
export const RecordReply = v.strictObject({
  offset: count,
  partition: count,
  timestamp_ms: count,
  value: v.optional(v.nullable(v.string())),
  value_b64: v.optional(v.nullable(v.string())),
  event_time_ms: v.optional(
    v.pipe(v.number(), v.integer(), v.description("The time that the producer gave, if any.")),
  ),
  key: v.optional(v.string()),
  key_b64: v.optional(v.string()),
  headers: v.optional(v.record(v.string(), v.string())),
  header_list: v.optional(
    v.pipe(
      v.array(
        v.strictObject({
          name: v.optional(v.string()),
          name_b64: v.optional(v.string()),
          value_b64: v.nullable(v.string()),
        }),
      ),
      v.description(
        "The headers as they are stored. Only where `headers` cannot show them exactly.",
      ),
    ),
  ),
});

const closedRead = v.optional(
  v.pipe(yes, v.description("The topic is closed, and no record follows this page.")),
);

/** Reply to a consume request for one partition. */
export const ConsumeReply = v.strictObject({
  messages: v.array(RecordReply),
  count,
  next_offset: count,
  committed_offset: v.nullable(count),
  closed: closedRead,
  truncated: v.boolean(),
  warnings,
});

const offsetsByPartition = (description: string) =>
  v.pipe(v.record(v.string(), count), v.description(description));

/** Reply to a consume request for all partitions. */
export const ConsumeTopicReply = v.strictObject({
  messages: v.array(RecordReply),
  count,
  next_offsets: offsetsByPartition(
    "The read positions, by partition, that do not follow from the group's committed offsets. Pass them as `offsets` to continue without a commit.",
  ),
  commit: offsetsByPartition("The `offsets` to commit once the records are processed."),
  generation: v.optional(v.pipe(count, v.description("For a member: send it with the commit."))),
  partitions: v.optional(v.pipe(v.array(count), v.description("For a member: what it holds."))),
  closed: closedRead,
  truncated: v.boolean(),
  warnings,
});

/** Reply to the creation of a topic. */
export const CreateTopicReply = v.strictObject({
  ok: yes,
  topic: v.string(),
  partitions: count,
  differs: v.optional(
    v.pipe(
      v.array(v.string()),
      v.description("Settings of the existing topic that differ from the request."),
    ),
  ),
  warnings,
});

const committedOffset = v.pipe(
  v.nullable(count),
  v.description("`null`: the group has committed none, and reads from the first record on."),
);

const GroupPlaces = v.array(
  v.strictObject({
    group: v.string(),
    partition: count,
    committed_offset: committedOffset,
    lag: count,
  }),
);

const topicEntries = {
  topic: v.string(),
  topic_id: count,
  mode: v.picklist(["sealed", "rocket"]),
  partitions: count,
  retention: v.strictObject({ ttl_ms: count, max_bytes: count }),
  partitioner: v.optional(v.pipe(v.picklist(PARTITIONERS), v.description("Missing: `xxhash32`."))),
  settings: v.optional(
    v.pipe(v.record(v.string(), v.string()), v.description("The settings that were set, if any.")),
  ),
  default_retention: v.optional(
    v.pipe(
      v.strictObject({ ttl_ms: count, max_bytes: count }),
      v.description(
        "The rule for all topics, if there is one. It applies where `retention` has 0.",
      ),
    ),
  ),
  records: v.optional(
    v.pipe(count, v.description("Only with `brief`: readable offsets of all partitions.")),
  ),
  bytes: v.optional(v.pipe(count, v.description("Only with `brief`: bytes of all partitions."))),
  ...rates,
  partition_details: v.array(
    v.strictObject({
      partition: count,
      start_offset: count,
      next_offset: count,
      bytes: count,
      ...transactionFields,
    }),
  ),
  closed: v.optional(v.pipe(yes, v.description("The topic takes no more records."))),
  expire_after_ms: v.optional(
    v.pipe(count, v.description("The time without a write after which the topic is deleted.")),
  ),
  expires_ms: v.optional(
    v.pipe(count, v.description("The earliest time of that deletion, in milliseconds since 1970.")),
  ),
  groups: GroupPlaces,
  groups_truncated: v.optional(
    v.pipe(
      yes,
      v.description("There are more groups: `GET /broker/groups/{topic}` lists all of them."),
    ),
  ),
};

/** Reply that lists the consumer groups of a topic. */
export const GroupListReply = v.strictObject({
  ok: yes,
  groups: GroupPlaces,
  next_after: v.pipe(
    v.nullable(v.string()),
    v.description("The `after` of the next page; `null`: this is the last page."),
  ),
});

const lag = v.pipe(count, v.description("Number of records that the group has not committed."));
const lagMs = v.pipe(
  count,
  v.description("Age of the oldest of these records in milliseconds; 0 without one."),
);

const groupEntries = {
  topic: v.string(),
  group: v.string(),
  members: v.optional(v.pipe(count, v.description("Only with `members=1`, like `protocol`."))),
  protocol: v.optional(v.nullable(v.picklist(["http", "kafka"]))),
  lag,
  lag_ms: lagMs,
  partitions: v.array(
    v.strictObject({
      partition: count,
      committed_offset: committedOffset,
      next_offset: v.pipe(count, v.description("The end of the partition.")),
      lag,
      lag_ms: lagMs,
    }),
  ),
};

/** Schema of a consumer group in a reply. */
export const GroupInfo = v.strictObject(groupEntries);

/** Reply that describes one consumer group. */
export const GroupReply = v.strictObject({ ok: yes, ...groupEntries });

/** Schema of a work queue in the listing of consumer groups. */
const QueueInfo = v.strictObject({
  topic: v.string(),
  group: v.string(),
  mode: v.literal("queue"),
  lag: v.pipe(count, v.description("Number of messages that are not settled.")),
});

/** Reply that lists the consumer groups of all topics. */
export const AllGroupsReply = v.strictObject({
  ok: yes,
  groups: v.array(v.union([GroupInfo, QueueInfo])),
  next_after: v.pipe(
    v.nullable(v.string()),
    v.description("The `after` of the next page; `null`: this is the last page."),
  ),
});

/** Reply to the offset reset of a consumer group. */
export const ResetGroupReply = v.strictObject({
  ok: yes,
  warnings,
  dry_run: v.optional(v.pipe(yes, v.description("Nothing was changed."))),
  partitions: v.array(
    v.strictObject({
      partition: count,
      committed_offset: committedOffset,
      previous_offset: v.pipe(
        v.nullable(count),
        v.description("The committed offset before; `null`: there was none."),
      ),
    }),
  ),
});

/** Reply to the deletion of a consumer group. */
export const DeleteGroupReply = v.strictObject({ ok: yes, deleted: yes });

/** Schema of a topic in a reply. */
export const TopicInfo = v.strictObject(topicEntries);

/** Reply that describes one topic. */
export const TopicReply = v.strictObject({ ok: yes, ...topicEntries });

/** Reply with a list of topics. */
export const TopicListReply = v.strictObject({
  ok: yes,
  topics: v.array(TopicInfo),
  truncated: v.boolean(),
  total: v.pipe(count, v.description("Number of matching topics on all pages.")),
});

/** Reply to the closing of a topic. */
export const CloseTopicReply = v.strictObject({ ok: yes, closed: yes });

/** Reply to the deletion of a topic. */
export const DeleteTopicReply = v.strictObject({ ok: yes, deleted: yes, deleted_count: count });

/** Reply of the health check. */
export const OkReply = v.strictObject({ ok: yes });

/** Reply to a consumer group's offset commit. */
export const CommitReply = v.strictObject({
  ok: yes,
  ignored: v.optional(
    v.pipe(
      yes,
      v.description("The group had already committed a higher offset, which did not change."),
    ),
  ),
  committed_offset: v.optional(
    v.pipe(
      v.nullable(count),
      v.description("The committed offset of the group; `null`: there was no record to commit."),
    ),
  ),
  committed_offsets: v.optional(
    v.pipe(
      v.record(v.string(), v.nullable(count)),
      v.description("The same by partition, for a commit with `offsets`."),
    ),
  ),
  warnings,
});

/** Reply to the deletion of records below an offset. */
export const DeleteBeforeReply = v.strictObject({
  ok: yes,
  deleted_count: count,
  freed_bytes: count,
  warnings,
});

/** Reply to a change of retention rules. */
export const RetentionReply = v.strictObject({
  ok: yes,
  ttl_applied: v.boolean(),
  size_applied: v.boolean(),
  sealed_bytes_after: count,
  created: v.optional(v.pipe(yes, v.description("This request created the topic."))),
  warnings,
});

/** Reply with a short-lived token. */
export const TokenReply = v.strictObject({
  ok: yes,
  token: v.string(),
  expires_ms: v.pipe(count, v.description("When it ends, in milliseconds since 1970.")),
});

/** Reply of the readiness check. */
export const ReadyReply = v.strictObject({
  ready: v.boolean(),
  reason: v.optional(v.string()),
  message: v.optional(v.string()),
  see: v.optional(v.string()),
  empty: v.optional(v.literal(true)),
  stale: v.optional(
    v.pipe(yes, v.description("The node has lost the cluster, and answers only local reads.")),
  ),
});

/** Reply of `/admin/sealed/status`, with the id of the last batch that was synced to disk. */
export const SealedStatusReply = v.strictObject({ ok: yes, last_synced_batch_id: count });

/** Reply to a manual run of retention. */
export const CollectReply = v.strictObject({ ok: yes, sealed_bytes_after: count, warnings });

/** Reply with the hash of a node's applied state, by which nodes can be compared. */
export const StateHashReply = v.strictObject({
  ok: yes,
  applied_index: count,
  hash: v.pipe(v.string(), v.regex(/^[0-9a-f]{16,}$/)),
  log_checksum: v.pipe(v.string(), v.regex(/^[0-9a-f]{8}$/)),
});

const changed = { ok: yes, index: count, node_id: v.string() };

/** Reply to adding a node to the cluster, or to promoting a learner to a voter. */
export const AddedReply = v.strictObject({
  ...changed,
  role: v.picklist(["learner", "voter"]),
  warnings,
});

/** Reply to the removal of a node from the cluster. */
export const RemovedReply = v.strictObject({ ...changed, removed: yes, warnings });

/** Reply to a leadership transfer. */
export const NodeReply = v.strictObject({ ok: yes, node_id: v.string(), warnings });

/** Reply to the start of a compaction. */
export const CompactReply = v.strictObject({ result: v.literal("compaction_started"), async: yes });

/** Reply to the claim of a folder in the bucket. */
export const ClaimReply = v.object({ ok: yes, folder: v.string(), deleted_objects: v.number() });
