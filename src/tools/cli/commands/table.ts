// Defines the client commands of the CLI, which use the HTTP API of a running node.

import { limits } from "../../../base/config/mod.ts";
import type { CommandSpec, Option } from "../option.ts";
import { CLIENT_OPTIONS, CONTEXT_OPTION, DECODE_OPTION, SKIP_DELETED_OPTION } from "./options.ts";
import { QUEUE_COMMAND } from "./queue-table.ts";
import { TASK_COMMAND } from "./task-table.ts";

const PARTITION = {
  summary: "Only this partition.",
  value: "N",
  range: [0, 255],
} as const satisfies Option;
const SINCE = {
  summary:
    "Start at a time like 2025-06-01T12:00Z (UTC without a zone), or a time before now like 15m.",
  value: "TIME",
} as const satisfies Option;
const RAW = {
  summary: "Print only the values, one per line: as they are stored, or as --decode gives them.",
} as const satisfies Option;
const B64 = {
  summary: "Print all values and keys as base64, not only those that are not UTF-8.",
  yieldsTo: "raw",
} as const satisfies Option;
const TOPIC = { name: "topic", summary: "The topic." } as const;
const CHANGES = ["add", "promote", "remove", "transfer"] as const;

/** The definitions of the CLI's client commands, by name. */
export const CLIENT_COMMANDS = {
  topics: {
    summary: "List, show, create, change and delete topics.",
    details:
      "set changes what its options name in a topic that exists, and prints the result. A lower limit deletes records at once. create adds partitions to a topic that exists. It changes nothing else, and says which options it has not applied.",
    arguments: [
      {
        name: "action",
        summary: "What to do. Default: list.",
        isOptional: true,
        choices: ["list", "show", "create", "set", "delete"],
      },
      { ...TOPIC, isOptional: true, actions: ["show", "create", "set", "delete"] },
    ],
    options: {
      partitions: {
        summary: "The number of partitions, which can only grow.",
        actions: ["create", "set"],
        value: "N",
        range: [1, 256],
      },
      ttl: {
        summary:
          "How long records are kept, like 7d. none: no limit. default or 0: the limit for all topics, if there is one.",
        actions: ["create", "set"],
        value: "TIME",
      },
      "max-bytes": {
        summary: "How much each partition keeps, like 10GiB; or none or default, as for --ttl.",
        actions: ["create", "set"],
        value: "SIZE",
      },
      cleanup: {
        summary:
          "With compact, only the last record of each key is kept. Without delete, the limits do not apply.",
        actions: ["create", "set"],
        value: "POLICY",
        choices: ["delete", "compact", "compact,delete"],
      },
      setting: {
        summary:
          "A setting under Kafka's name, like max.message.bytes=65536. An empty value restores its default.",
        actions: ["create", "set"],
        value: "NAME=VALUE",
        repeats: "list",
      },
      force: {
        summary:
          "Add partitions although the topic is compacted, or has a work queue that is ordered by key.",
        actions: ["set"],
      },
      partitioner: {
        summary: "The hash of keys, xxhash32, murmur2 or crc32. It cannot change.",
        actions: ["create", "set"],
        value: "HASH",
      },
      ...CLIENT_OPTIONS,
    },
    examples: [
      "ayder topics create clicks --partitions 4 --ttl 7d",
      "ayder topics set clicks --ttl 30d --max-bytes 10GiB",
      "ayder topics",
      "ayder topics show clicks",
    ],
  },
  produce: {
    summary: "Write records to a topic: one per line of standard input.",
    details:
      "A topic that does not exist is created. The records of one partition keep their order. The command retries a request that gets no reply, and no record is stored twice. A line that is a JSON string is stored as its text. The input may be compressed, in UTF-16 with a byte order mark, or pretty-printed JSON; an array on several lines gives a record per item. For CSV and large arrays use `ayder import`.",
    arguments: [TOPIC],
    options: {
      key: { summary: "The key of all records.", value: "KEY" },
      headers: {
        summary: "The headers of all records, as a JSON object of strings.",
        value: "JSON",
      },
      b64: { summary: "The lines and the key are base64, so they can have any bytes." },
      partition: PARTITION,
      ...CLIENT_OPTIONS,
    },
    examples: [
      `echo '{"page":"/docs"}' | ayder produce clicks`,
      `seq -f '{"page":"/%g"}' 3 | ayder produce clicks --key u17`,
    ],
  },
  import: {
    summary: "Load CSV, TSV and JSON files into a topic: one JSON object per row.",
    details:
      "The command checks all rows before it stores one. Run again, it stores only the rows that are missing. It detects the format, the separator, the header, gzip and zstd. If a file can be read in two ways, it stores nothing, and names the option that decides. A column becomes numbers only if none of its values changes by that.",
    arguments: [
      TOPIC,
      { name: "file", summary: "The files; - is standard input.", isList: true, completes: "file" },
    ],
    options: {
      key: { summary: "The column or field with the key of each record.", value: "FIELD" },
      partition: PARTITION,
      "dry-run": {
        summary:
          "Check the files, print their first records, and store nothing. Only with --url or AYDER_URL does it ask a node for its limits.",
      },
      items: {
        summary:
          "The list in a JSON document whose items are the rows, like features or data.rows.",
        value: "PATH",
      },
      again: {
        summary: "Store all rows, even if the file or an earlier version of it has been imported.",
      },
      format: {
        summary: "The format of the files. In ndjson, even a single object with a list is one row.",
        value: "FORMAT",
        choices: ["csv", "tsv", "json", "ndjson"],
      },
      encoding: {
        summary:
          "The encoding of files that have no byte order mark and are not UTF-8, like windows-1250.",
        value: "NAME",
      },
      separator: { summary: "The character between cells, or tab.", value: "CHAR" },
      "header-line": {
        summary: "The line with the names of the columns. The lines above it are left out.",
        value: "N",
        range: [1, 1000],
      },
      columns: { summary: "The names for a table without a header, like id,name.", value: "NAMES" },
      decimal: {
        summary: "The decimal sign. With it, thousands separators are read too.",
        value: "SIGN",
        choices: ["point", "comma"],
      },
      text: {
        summary: "The columns that stay strings, like zip,version.",
        value: "NAMES",
        repeats: "commas",
      },
      number: {
        summary: "The columns that must become numbers, in any spelling, like 9.5E9, +1, .5 or $7.",
        value: "NAMES",
        repeats: "commas",
      },
      boolean: {
        summary:
          "The columns that must become booleans, from true, yes, t, y or 1 and their opposites.",
        value: "NAMES",
        repeats: "commas",
      },
      null: {
        summary: "A cell that stands for null: in one column, like gdp=NA, or in all, like NA.",
        value: "[COLUMN=]TEXT",
        repeats: "list",
      },
      "short-rows": { summary: "Fill rows that have too few cells with null." },
      "keep-headers": { summary: "Store rows that repeat the header." },
      "keep-total": { summary: "Store totals as rows." },
      "no-trim": { summary: "Keep the spaces around cells, even if the header has such." },
      quotes: { summary: "Read a quoted cell as one, even if it looks like several rows." },
      "no-quotes": { summary: "Read quotes in a table as ordinary characters." },
      ...CLIENT_OPTIONS,
    },
    examples: [
      "ayder import orders orders.csv --dry-run",
      "ayder import orders 2025.csv.gz 2026.csv.gz --key customer",
    ],
  },
  reload: {
    summary:
      "Store the records and keys that ayder repair has saved, or an export of a data directory.",
    details:
      "The command checks all lines before it stores one. Run again, it stores only the lines that are missing: the namespace ayder-reload has the progress of each file. Records keep their topic, partition, key, headers and value, and get new offsets. Their event time, or else their old timestamp, becomes the event time, unless the topic refuses it. Missing topics and partitions are created, with the partitioner of their source, and the max.message.bytes of a topic that refuses a large record is lifted. Keys overwrite their current values, and those that have expired are deleted.",
    arguments: [
      { name: "file", summary: "The file of JSON lines; - is standard input.", completes: "file" },
    ],
    options: CLIENT_OPTIONS,
    examples: ["ayder reload records.jsonl"],
  },
  consume: {
    summary: "Print the records of a topic, and end after the last one.",
    details:
      "With a group, the command starts after the records that the group has committed, and commits each page of up to 1,000 records that it has printed. Into a pipe on Linux, it first waits until the reader has taken the whole page, so a reader that ends early leaves that page to the next run. It stops with check_failed if the topic is deleted or the log is restored meanwhile.",
    arguments: [TOPIC, { name: "group", summary: "The consumer group.", isOptional: true }],
    options: {
      limit: {
        summary: "End after this many records.",
        value: "N",
        range: [1, Number.MAX_SAFE_INTEGER],
      },
      partition: PARTITION,
      since: SINCE,
      "skip-deleted": SKIP_DELETED_OPTION,
      raw: RAW,
      b64: B64,
      decode: DECODE_OPTION,
      context: CONTEXT_OPTION,
      ...CLIENT_OPTIONS,
    },
    examples: [
      "ayder consume clicks --since 15m",
      "ayder consume clicks billing --limit 10",
      "ayder consume clicks --raw > values.jsonl",
    ],
  },
  tail: {
    summary: "Print new records of a topic as they arrive.",
    details:
      "The command waits for a leader, and continues after a restart of the node without a gap.",
    arguments: [TOPIC],
    options: {
      partition: PARTITION,
      since: SINCE,
      "skip-deleted": SKIP_DELETED_OPTION,
      raw: RAW,
      b64: B64,
      decode: DECODE_OPTION,
      context: CONTEXT_OPTION,
      ...CLIENT_OPTIONS,
    },
    examples: ["ayder tail clicks --since 1h"],
  },
  groups: {
    summary: "List, show, reset and delete consumer groups, and see how far they are behind.",
    details:
      "A reset sets the record with which a group continues. Stop the consumers of the group first: their next commit would move it forward again.",
    arguments: [
      {
        name: "action",
        summary: "What to do. Default: list.",
        isOptional: true,
        choices: ["list", "show", "reset", "delete"],
      },
      { ...TOPIC, isOptional: true },
      {
        name: "group",
        summary: "The consumer group.",
        isOptional: true,
        actions: ["show", "reset", "delete"],
      },
    ],
    options: {
      to: {
        summary:
          "Earliest, latest, an offset, a time like 2025-06-01T12:00Z (UTC without a zone), or a time before now like 15m.",
        actions: ["reset"],
        value: "WHERE",
      },
      partition: { ...PARTITION, actions: ["reset"] },
      "dry-run": { summary: "Only show what would change.", actions: ["reset", "delete"] },
      ...CLIENT_OPTIONS,
    },
    examples: [
      "ayder groups",
      "ayder groups show clicks billing",
      "ayder groups reset clicks billing --to 15m --dry-run",
    ],
  },
  transactions: {
    summary: "List the open transactions of Kafka producers, and abort one.",
    details:
      "Readers of a partition wait for its oldest open transaction. An abort discards the records of the transaction for good, and fences its producer.",
    arguments: [
      {
        name: "action",
        summary: "What to do. Default: list.",
        isOptional: true,
        choices: ["list", "abort"],
      },
      {
        name: "id",
        summary: "The producer's transactional.id.",
        isOptional: true,
        actions: ["abort"],
      },
    ],
    options: CLIENT_OPTIONS,
    examples: ["ayder transactions", "ayder transactions abort billing-1 --curl"],
  },
  claim: {
    summary:
      "Name a cluster as the owner of a folder in its bucket, so that it uploads and deletes there again.",
    details:
      "Use it when the cluster reports that it is fenced, or that the owner of a folder is unclear (ayder docs backup). If that would harm another cluster or discard a backup, the command says how and changes nothing.",
    arguments: [
      {
        name: "folder",
        summary: "The id of the cluster that wrote the folder. Default: this cluster's own.",
        isOptional: true,
      },
    ],
    options: { force: { summary: "Confirm what the command has described." }, ...CLIENT_OPTIONS },
    examples: ["ayder claim --curl"],
  },
  task: TASK_COMMAND,
  queue: QUEUE_COMMAND,
  schedules: {
    summary: "List, set, run, pause and delete the schedules and timers of a topic.",
    details:
      "A schedule writes a record to its topic at each due time (ayder docs webhooks). The same put again changes nothing. run writes the record now, and leaves the due times as they are. A pause lasts until resume, also across a put.",
    arguments: [
      {
        name: "action",
        summary: "What to do.",
        choices: ["list", "put", "get", "delete", "run", "pause", "resume"],
      },
      TOPIC,
      { name: "name", summary: "The schedule. For list: the prefix.", isOptional: true },
      {
        name: "value",
        summary: "The record's value. Default: empty.",
        actions: ["put"],
        isOptional: true,
      },
    ],
    options: {
      cron: { summary: "Fire by this cron expression.", actions: ["put"], value: "EXPRESSION" },
      "time-zone": {
        summary:
          "The zone of --cron, and of --at and --until if they name none, like Europe/Berlin. Default: UTC.",
        actions: ["put"],
        value: "ZONE",
      },
      every: { summary: "Fire at this interval, like 5m.", actions: ["put"], value: "TIME" },
      at: {
        summary: "Fire once, at a time like 2030-06-01T12:00Z.",
        actions: ["put"],
        value: "TIME",
      },
      until: {
        summary: "The end of --cron or --every, a time like --at.",
        actions: ["put"],
        value: "TIME",
      },
      missed: {
        summary: "Which due times fire after an outage or a pause. Default: last.",
        actions: ["put"],
        value: "WHICH",
        choices: ["last", "all"],
      },
      "skip-missed": {
        summary: "Fire none of the due times that have passed.",
        actions: ["resume"],
      },
      key: { summary: "The record's key.", actions: ["put"], value: "KEY" },
      headers: {
        summary: "The record's headers, as a JSON object of strings.",
        actions: ["put"],
        value: "JSON",
      },
      partition: { ...PARTITION, summary: "The record's partition.", actions: ["put"] },
      ...CLIENT_OPTIONS,
    },
    examples: [
      `ayder schedules put clicks nightly '{"report":"day"}' --cron '0 2 * * *' --time-zone Europe/Berlin`,
      "ayder schedules list clicks",
      "ayder schedules run clicks nightly",
      "ayder schedules delete clicks nightly",
    ],
  },
  kv: {
    summary: "Read, write, list and watch keys.",
    arguments: [
      {
        name: "action",
        summary: "What to do.",
        choices: ["get", "put", "delete", "list", "watch"],
      },
      { name: "namespace", summary: "The namespace." },
      { name: "key", summary: "The key. For list and watch: the prefix.", isOptional: true },
      {
        name: "value",
        summary: "The value. Default: standard input.",
        actions: ["put"],
        isOptional: true,
      },
    ],
    options: {
      ttl: {
        summary: "The key expires after this time, like 30s.",
        actions: ["put"],
        value: "TIME",
      },
      cas: {
        summary: "Change the key only if it has this cas; 0: if it has no value.",
        actions: ["put", "delete"],
        value: "N",
        range: [0, Number.MAX_SAFE_INTEGER],
      },
      raw: { summary: "Print only the value as it is stored.", actions: ["get"] },
      b64: { summary: "The key or prefix is base64, so it can contain NUL." },
      ...CLIENT_OPTIONS,
    },
    examples: [
      "ayder kv put jobs 17 waiting",
      "ayder kv get jobs 17 --raw",
      "ayder kv list jobs",
      "ayder kv watch jobs",
    ],
  },
  sql: {
    summary: "Run an SQL statement that reads: every topic is a table.",
    details:
      "The fields of the records are columns, besides partition, offset, time_ms, key, value and headers. On a terminal the command prints a table.",
    arguments: [{ name: "statement", summary: "The statement: select, with or values." }],
    options: {
      since: {
        summary:
          "Only read records since a time like 2025-06-01T12:00Z, or a time before now like 15m.",
        value: "TIME",
      },
      decode: DECODE_OPTION,
      context: CONTEXT_OPTION,
      "skip-undecodable": {
        summary: "With --decode, leave out the records that cannot be decoded.",
      },
      consistency: {
        summary:
          "With local, also a node that has lost its cluster answers. With linearizable, the answer has every acknowledged write.",
        value: "WHICH",
        choices: ["linearizable", "local"],
      },
      ...CLIENT_OPTIONS,
    },
    examples: [
      `ayder sql "select key, count(*) as n from clicks group by key order by n desc"`,
      `ayder sql "select page from clicks" --since 15m`,
    ],
  },
  status: {
    summary: "Show the nodes of the cluster: which one leads, and which are behind.",
    arguments: [],
    options: CLIENT_OPTIONS,
    examples: ["ayder status"],
  },
  cluster: {
    summary: "List, add, promote and remove the members of a cluster, and transfer its leadership.",
    details:
      "add makes a node a learner, waits while it copies the data, and promotes it to a voter. remove first transfers the leadership of a leader; for an id that is no member it only prints a note. A command that was interrupted continues when you repeat it (ayder docs cluster).",
    arguments: [
      {
        name: "action",
        summary: "What to do. Default: list.",
        isOptional: true,
        choices: ["list", "add", "promote", "remove", "transfer"],
      },
      {
        name: "id",
        summary: "The node's id. Without it, transfer chooses a voter that has caught up.",
        isOptional: true,
        actions: CHANGES,
      },
      {
        name: "address",
        summary: "Where the other nodes reach it: HOST:PORT, as in its RF_HA_NODES.",
        isOptional: true,
        actions: ["add"],
      },
    ],
    options: {
      learner: { summary: "Do not promote the node.", actions: ["add"] },
      priority: {
        summary: "The voter with the highest priority leads. Default: 100.",
        actions: ["add"],
        value: "N",
        range: [0, limits.NODE_PRIORITY_MAX],
      },
      force: {
        summary: "Remove a voter even if no reachable majority is left.",
        actions: ["remove"],
      },
      timeout: {
        summary: "How long to wait for a leader, or for a silent node. A copy may take longer.",
        actions: CHANGES,
        value: "TIME",
        fallback: "30s",
      },
      ...CLIENT_OPTIONS,
    },
    examples: [
      "ayder cluster",
      "ayder cluster add node4 10.0.0.4:7000 --curl",
      "ayder cluster transfer node1",
    ],
  },
  erase: {
    summary: "Erase deleted data from the files of every member, and wait until that is done.",
    details:
      "It deletes nothing itself: it rewrites the files that still have what was deleted or overwritten before. It fails, and names the member, if one is down or held up. The members go on if you interrupt it (ayder docs security).",
    arguments: [],
    options: {
      timeout: {
        summary: "How long to wait for a member that is down or held up. Erasing may take longer.",
        value: "TIME",
        fallback: "1m",
      },
      ...CLIENT_OPTIONS,
    },
    examples: ["ayder erase", "ayder erase --timeout 15m"],
  },
} as const satisfies Readonly<Record<string, CommandSpec>>;
