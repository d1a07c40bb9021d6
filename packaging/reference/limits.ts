// The tables of limits that the source exports as constants.

import { limits } from "../../src/base/config/mod.ts";
import { BATCH_RECORDS_MAX } from "../../src/base/model/batch.ts";
import { RECORD_HEADERS_MAX } from "../../src/base/model/header-list.ts";
import { KV_KEY_BYTES_MAX } from "../../src/base/model/kv.ts";
import { REASON_CHARS_MAX } from "../../src/base/model/queue.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../src/base/model/record.ts";
import { RUN_RECORDS_MAX, TRANSACTION_PARTS_MAX } from "../../src/base/model/transaction.ts";
import { table } from "./markdown.ts";

const count = (number: number): string => number.toLocaleString("en-US");

/** Spells a number in the first unit of which it is a multiple. */
const inUnits =
  (units: Readonly<Record<string, number>>) =>
  (number: number): string => {
    const [name, size] = Object.entries(units).find(([, size]) => number % size === 0) ?? ["", 1];
    return `${count(number / size)} ${name}`;
  };
const bytes = inUnits({ MiB: 1 << 20, KiB: 1 << 10, bytes: 1 });
const time = inUnits({ days: 86_400_000, hours: 3_600_000, s: 1000, ms: 1 });

const tableOf = (rows: Readonly<Record<string, string>>): string =>
  table(["what", "limit"], Object.entries(rows));

/** The tables by the names of their parts. */
export const LIMITS: Readonly<Record<string, string>> = {
  "limits of records": tableOf({
    "a record's value over HTTP, by default": bytes(limits.RECORD_BYTES_DEFAULT),
    "its key": bytes(limits.KEY_BYTES_MAX),
    "its headers": `${bytes(limits.RECORD_HEADERS_BYTES_MAX)}, and ${count(RECORD_HEADERS_MAX)} in number`,
  }),
  "limits of topics": tableOf({
    topics: count(limits.TOPICS_MAX),
    "partitions of a topic": count(PARTITIONS_PER_TOPIC_MAX),
    "partitions of all topics": count(limits.PARTITIONS_MAX),
    "consumer groups, counted once for each partition that they read": count(limits.GROUPS_MAX),
    "namespaces with keys": count(limits.NAMESPACES_MAX),
    "nodes in `RF_HA_NODES`": count(limits.CLUSTER_NODES_MAX),
  }),
  "limits of names": tableOf({
    "a topic": `${limits.NAME_CHARS_MAX} of \`A-Z a-z 0-9 . _ -\``,
    "a group or a namespace, over HTTP": `${limits.LABEL_CHARS_MAX} characters`,
    "a key of the key-value store": bytes(KV_KEY_BYTES_MAX),
    "an idempotency key": bytes(limits.IDEMPOTENCY_KEY_BYTES_MAX),
  }),
  "limits of requests": tableOf({
    "records of an NDJSON request": count(limits.NDJSON_RECORDS_MAX),
    "records of a batch": count(BATCH_RECORDS_MAX),
    "a consume's reply": `${count(limits.CONSUME_RECORDS_MAX)} records and ${bytes(limits.CONSUME_BYTES_MAX)}`,
    "parts of a transaction": `${count(TRANSACTION_PARTS_MAX)}, and ${count(RUN_RECORDS_MAX)} records in its runs`,
    "one page of a search for messages": `about ${count(limits.BROWSE_RECORDS_MAX)} records, ${bytes(limits.BROWSE_BYTES_MAX)}, ${count(limits.BROWSE_DECODED_MAX)} decoded records or ${time(limits.BROWSE_MS_MAX)}`,
    "a long poll": time(limits.LONG_POLL_MS_MAX),
    "a write's `timeout_ms`": time(limits.WRITE_TIMEOUT_MS_MAX),
    "an idle connection": time(limits.CONNECTION_IDLE_S * 1000),
  }),
  "limits of jobs": tableOf({
    "attempts of a job": count(limits.QUEUE_ATTEMPTS_MAX),
    "one lease, which a worker can extend": time(limits.LEASE_MS_MAX),
    "`timeout_ms` of an attempt": time(limits.QUEUE_TIMEOUT_MS_MAX),
    "one backoff, or `delay_ms`": time(limits.QUEUE_PAUSE_MS_MAX),
    "queues in one lease request": count(limits.LEASE_QUEUES_MAX),
    "jobs in one lease or settle request": count(limits.LEASED_MESSAGES_MAX),
    "a dead job's reason and stack trace": `${count(REASON_CHARS_MAX)} characters each`,
  }),
  "limits of queries": tableOf({
    "`limit`, without which all records are read": count(limits.STREAM_RECORDS_MAX),
    "rows in a JSON reply; NDJSON has no limit": bytes(limits.STREAM_REPLY_BYTES_MAX),
    "the cursor of a join": bytes(limits.JOIN_CURSOR_BYTES_MAX),
    "groups, counted per window": count(limits.STREAM_GROUPS_MAX),
    "pairs with one key that a join compares and does not return": count(limits.STREAM_PAIRS_MAX),
    "memory for groups, windows and ordered rows": `about ${bytes(limits.STREAM_STATE_BYTES_MAX)}`,
    "`timeout_ms`": `${time(limits.STREAM_TIME_MS_MAX)}, by default ${time(limits.STREAM_TIME_MS_DEFAULT)}`,
    "concurrent queries, joins and SQL statements": count(limits.STREAM_REQUESTS_MAX),
  }),
};
