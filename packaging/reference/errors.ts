// The lists of errors and exit statuses. Codes, statuses and messages are those of the source. The advice is here, because no
// reply has it.

import { EXIT_CODES, type FatalReason } from "../../src/base/lib/fatal.ts";
import type { ErrorCode } from "../../src/base/model/errors.ts";
import { ERRORS } from "../../src/server/http/errors.ts";
import { paragraphs, table } from "./markdown.ts";

/** What follows the message of each error. */
const ERROR_ADVICE: Readonly<Record<ErrorCode, string>> = {
  invalid_json: "It may be nested 200 levels deep.",
  missing_fields: "`missing` lists them.",
  missing_topic: "",
  missing_source: "A query needs `source`.",
  missing_join_keys: "A join needs them in `on`.",
  invalid_parameter:
    "The `parameter` of the path, the query or the body is unknown, repeated, out of range or of the wrong type, or is a time in another unit than milliseconds. Fractions and numbers beyond 2^53 are refused, not rounded.",
  invalid_schema: "The message has the position of the mistake in the Avro or Protobuf schema.",
  invalid_sql: "It has a mistake, or is not a single read-only [statement](../guides/sql.md).",
  invalid_otlp:
    "It is damaged, nested too deeply, or of another [signal](http.md#opentelemetry). Nothing of it was stored.",
  invalid_cursor:
    'That of a [join](../guides/queries.md#pages-of-a-join) is damaged, belongs to another request, or its topic was deleted or compacted since. Begin again with `"cursor":"start"`.',
  unknown_field:
    "A query or join has read a whole topic without finding `field`. Correct the name, or give the format of the records in `decode`.",
  no_valid_messages: "",
  unauthorized:
    'An expired one gets `"expired":true`. This is checked first, also for unknown paths.',
  invalid_signature:
    "Check the [hook's](../guides/webhooks.md#receiving-webhooks) secret and scheme, the clocks, and that no proxy changes the body.",
  forbidden:
    "It lacks a [right](../operating/security.md#permissions) for the request, its topic or its group. For a user, `right` names it.",
  not_found: '`"expired":true` means that a key existed and has recently expired.',
  topic_not_found:
    "A consume treats a missing topic as empty, and a tail without `until=end` waits for it. A produce creates it, except with `RF_AUTO_CREATE_TOPICS=0` or an `expected_offset` above 0. With `existing=1`, all three get this error. The topic may have expired.",
  partition_not_found: "The topic has only `partitions` partitions.",
  schedule_not_found:
    "For a run or a pause, a timer that has fired and a schedule that has ended count as missing.",
  route_not_found: "",
  method_not_allowed: "The header `Allow` lists those that it supports.",
  cas_mismatch:
    "`expected` and `current` have both versions of the key. For a schedule with `if_absent`, another schedule has its name.",
  not_a_counter: "`add` has changed nothing.",
  topic_exists:
    "The request has `strict=1`, or is a produce with `partitions` or `expire_after_ms`, and `differs` lists those settings. With `if_absent=1`, any existing topic is refused.",
  topic_closed:
    "A closed topic takes no record, schedule, work queue or dead letter, and cannot be opened again. A repeat under an idempotency key still gets its first reply. Kafka's producers get `POLICY_VIOLATION`.",
  topic_in_use:
    "The message names the work queue, the schedules, the dead letters or the open transaction. Delete or end that first. Nothing of the request was stored.",
  node_exists:
    "`node_id`, `advertise_addr` and `priority` describe the member that conflicts with the request.",
  offset_mismatch:
    "It would get `next_offset`. In a transaction, a condition on a group is not met, or a commit would not advance.",
  out_of_sequence: "Only Kafka's producers get this, as `OUT_OF_ORDER_SEQUENCE_NUMBER`.",
  stale_epoch: "Only Kafka's producers get this, as `INVALID_PRODUCER_EPOCH`.",
  wrong_group_mode:
    "A group either commits offsets or is a [work queue](../guides/queues.md), so use another name. While it has [members](http.md#members), a reset, a deletion and a commit without `member` get this error too.",
  lease_expired:
    "The transaction settles a job whose lease is over, and has changed nothing. Drop its result.",
  partition_reassigned:
    "The [member](http.md#members) has not held it since the `generation` of its page. Nothing was changed. Drop the result of this page, and consume again.",
  change_in_progress: "Check `/ha/membership`, then try again.",
  confirmation_needed:
    'A [claim to a folder](../operating/backup.md#two-clusters-one-bucket) would harm another cluster or discard a backup. If you mean it, repeat the request with `"force":true`.',
  redirect_to_leader:
    "Nothing was stored. [Send the request to `Location`](http.md#redirects), with its token.",
  offset_out_of_range:
    "The [reader](../guides/topics.md#readers-that-retention-has-passed) has lost the offsets from `lost_from` to `lost_to` in `partition`, and `first_offset` is the first readable one. With `strict=1`, any deleted offset is refused.",
  payload_too_large:
    "The reply has the [limit](limits.md) as `max_bytes`, `max_records`, `max_parts` or `max_items`. With `memory_limit_bytes`, the node lacks the memory to parse the body: send fewer items at once. Nothing was stored.",
  unsupported_encoding: "It must be one of `gzip`, `deflate` and `zstd`, applied once.",
  unsupported_media_type:
    "[Ingest](http.md#ingest-events) cannot find the events in such a body. Let the sender write JSON.",
  nothing_stored:
    "The topic's settings exclude them all. The message has the reason for the first. Over OTLP the status is 400.",
  idempotency_key_reused:
    'This one is not stored. Only with `idempotency_key` in the URL of a produce, or in a single record of a batch, a reused key gives `"duplicate":true` and `"differs":true` instead. A hook of the scheme `hmac` gives this error for [another body under a known id](../guides/webhooks.md#duplicate-webhooks).',
  limit_exceeded:
    "`limit` names it, and `max` is its value. In a [query](limits.md#queries-and-joins), a join or SQL, that is `groups`, `state_bytes`, `pairs`, `items`, `records`, `reply_bytes`, `cursor_bytes`, `time_ms`, `memory_bytes` or `spill_bytes`: read fewer records, or use fewer groups or a smaller window. If the message says that the query has only waited, try again later. If the node cannot create another topic, namespace, group or queue, delete unused ones.",
  event_time_ahead:
    "The topic's `message.timestamp.after.max.ms` is an hour by default. Check the clock of the client, and that the time is in milliseconds. Kafka's clients get `INVALID_TIMESTAMP`.",
  event_time_behind:
    "The bound is the topic's `message.timestamp.before.max.ms`. Kafka's clients get `INVALID_TIMESTAMP`.",
  undecodable_record:
    '`partition` and `offset` identify it. `"on_error":"skip"` in `decode` leaves such records out.',
  rate_limited: "",
  not_leader:
    "The node has found none [in time](../operating/cluster.md#writes-while-the-leader-changes). Nothing was stored. Try again, on any node.",
  no_quorum: "Writes and linearizable reads fail, and nothing was stored. Try again, on any node.",
  not_ready:
    "`/ready` has the [reason](../operating/recovery.md#the-node-runs-and-is-not-ready). A read also gets this while a peer repairs its records, and ingest for a missing topic that it cannot create. Try again later, or on another node.",
  overloaded:
    "This is backpressure, and nothing was stored. Try again later. For a [shared limit](limits.md#tables-and-budgets), the reply has `limit`, `max`, `scope` and any `setting`. With `memory_limit_bytes`, here and in `limit_exceeded`, the node's [memory](../operating/memory.md) is full before that limit.",
  bucket_unavailable:
    "The message has the [reason](../operating/backup.md#when-the-bucket-fails). Nothing is lost, so try again later. Kafka's clients get `KAFKA_STORAGE_ERROR`, and do so by themselves.",
  timeout:
    'With `"outcome":"unknown"` it may still be stored. Repeat it with the same `idempotency_key`; commits, topic creations, retention rules and `delete-before` need none. With `"outcome":"not_written"`, nothing was stored.',
  disk_full:
    "Reads and deletions still work. Writes resume once you [free space](../operating/sizing.md#disk-full). A retry with an idempotency key still gets its original answer, unless its batch has a new record.",
  records_damaged:
    "No peer has a copy of them, or they are [missing from the log](../operating/recovery.md#records-are-missing-from-the-log): see [recovery](../operating/recovery.md#corruption-on-a-single-node), or continue from `next_offset`. With a `key`, that object in the bucket is damaged: put back an earlier version.",
  records_missing:
    "The object `key` is gone, usually by an expiry rule of the bucket. Put it back, or continue to read `partition` from `next_offset`.",
  sql_unavailable:
    "It cannot load DuckDB or [confine it](../operating/security.md#the-sandbox-of-sql), and everything else works. The message says what is missing: usually glibc 2.25, the packages `libstdc++6` and `libgcc-s1` (on Alpine, `libstdc++`), or the npm package's optional dependencies.",
  internal_error: "Its log has the reason.",
};

const EXIT_ADVICE: Readonly<Record<FatalReason, string>> = {
  ok: "nothing: the node has stopped as asked, or the command has succeeded",
  unexpected: "this is a bug: report it with the log line, which contains the stack trace",
  node_unavailable:
    "a command could not use the node: no node answers at the address, or it refused the request or is not ready. The message contains the node's reply",
  bucket_unavailable:
    "`ayder restore` or `ayder verify` could not use the bucket: it does not answer, or refuses the credentials",
  check_failed:
    "a command ran, but did not succeed: `prove` or `bench` found a problem, a task failed or timed out, or an import, export or other action stopped. See its message",
  sync_failed: "check the disk and the kernel log, then start the node again",
  log_corrupt: "see [recovery](../operating/recovery.md)",
  broken_invariant: "this is a bug: keep the data directory and report it",
  disk_full: "free disk space, then start the node again",
  state_over_budget: "not used",
  insecure_cluster:
    "the peers are on a network but do not authenticate each other: set `RF_HA_SECRET` or use [TLS](../operating/tls.md)",
  data_locked: "another process uses the data directory; the message names it",
  data_format: "another version wrote the data directory: see [upgrading](../../UPGRADING.md)",
  data_unusable:
    "a file or directory is missing, damaged or of the wrong kind, its permissions do not allow access, or the directory cannot be locked",
  data_foreign: "the data directory belongs to a node with another id",
  backup_damaged:
    "`ayder backup` or `ayder restore`: the file is truncated, damaged or not a backup",
  event_loop_stalled:
    "a bug, or a device that does not respond: the node was blocked for `RF_STALL_MS_MAX` and exited. Start it again, and report the log line, which names the last request and the last step of the work",
  http_thread_failed:
    "this is a bug: one of the `RF_HTTP_THREADS` has ended while it served. Start the node again, and report the log line",
  endpoint_gone:
    "`ayder queue push` got 410. The jobs stay: name another endpoint, or delete the queue",
  invalid_configuration: "the log and `ayder check-config` list every problem",
  invalid_arguments:
    "the arguments of a command are wrong: the message says which, and shows the usage",
  address_in_use: "use another port",
  address_unavailable:
    "the machine has lacked an address or name to listen on for 30 s: check the network and the setting. The Debian service tries again",
};

/** One section for each error, to which the `docs` of its replies lead. */
export const errors = (): string =>
  paragraphs(
    Object.entries(ERRORS).flatMap(([code, { status, message }]) => [
      `## ${code}`,
      `\`${status}\`. ${message}. ${ERROR_ADVICE[code as ErrorCode]}`.trimEnd(),
    ]),
  );

/** The table of exit statuses. */
export const exitStatuses = (): string =>
  table(
    ["status", "reason", "what to do"],
    Object.entries(EXIT_CODES).map(([reason, status]) => [
      status,
      `\`${reason}\``,
      EXIT_ADVICE[reason as FatalReason],
    ]),
  );
