// The schema of the configuration: every variable with its description, default and range.
// `load.ts` parses settings with it, and `describe.ts` generates `docs/reference/configuration.md` from it.

import * as v from "valibot";
import { FEATURE_LEVEL, FEATURE_LEVEL_MIN } from "../model/features.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../model/record.ts";
import { BUCKET_FIELDS } from "./bucket.ts";
import { advertised, nodeId, nodeList, secret, writeConcern } from "./cluster-fields.ts";
import {
  address,
  countOrAuto,
  directory,
  duration,
  type Field,
  type FieldSpec,
  field,
  LOG_LEVELS,
  oneOf,
  onOff,
  onOffAlways,
  optionalAddress,
  optionalPath,
  optionalWord,
  originList,
  size,
  sizeOrOff,
  tokenList,
  topicName,
  webAddress,
  wholeNumber,
} from "./fields.ts";
import {
  CONSUMER_SESSION_MS_DEFAULT,
  HTTP_THREADS_MAX,
  RECORD_BYTES_DEFAULT,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  WRITE_TIMEOUT_MS_MAX,
} from "./limits.ts";
import { OIDC_FIELDS } from "./oidc.ts";

const MIB = 1_048_576;

/** The schema of every setting, by environment variable. Flags, environment and file all supply values as text. */
export const ConfigSchema = v.object({
  RF_HTTP_ADDR: address(
    "The address to listen on for HTTP. The default host is 127.0.0.1, and all addresses of IPv4 and IPv6 when you have tokens or users of your own; the default port is 1109. The host `*` also means all addresses, but only those of IPv4 with the token `dev`.",
    "--http",
  ),
  RF_HTTP_PORT: wholeNumber(
    undefined,
    0,
    65_535,
    "The port to listen on for HTTP. It overrides the port in RF_HTTP_ADDR. 0 selects a free port. The flag is also `-p`.",
    "--port",
  ),
  PORT: wholeNumber(
    undefined,
    0,
    65_535,
    "The same as RF_HTTP_PORT, which overrides it. Many hosting platforms set PORT for the programs they run.",
  ),
  RF_KAFKA_ADDR: optionalAddress(
    "The address to listen on for Kafka clients. Without it and RF_LISTENERS, the node does not speak Kafka's protocol. The default host is that of RF_HTTP_ADDR, and the default port is 9092. With RF_TLS_CERT, clients must use TLS. A Produce request may have 100 MiB if it fits RF_INFLIGHT_BYTES, and any other request RF_BODY_BYTES_MAX; each may have 100,000 list items. Before authentication the limit is 16 KiB, within 10 s. Kafka clients get half of the node's connections, and input that waits for its turn may take half of RF_INFLIGHT_BYTES in addition.",
    "--kafka",
  ),
  RF_KAFKA_ADVERTISE: optionalAddress(
    "The address at which Kafka clients reach this node. They dial it after their first request, so it must be right from where they are. Default: the host and port of RF_KAFKA_ADDR. If that host is `0.0.0.0`, a member of a cluster uses the host of RF_HTTP_ADVERTISE or of its entry in RF_HA_NODES, and a single node the machine's name, or 127.0.0.1 while the token `dev` is valid.",
  ),
  RF_LISTENERS: field(
    v.string(),
    'Up to 16 [named listeners](../integrations/kafka.md#several-listeners) for Kafka clients, beside RF_KAFKA_ADDR or without it. In the file, each is a table `[listeners.NAME]` after all other settings. The variable takes the same as JSON: `{"outside":{"addr":"9094","advertise":"kafka1.example.com:9094","tls":true}}`. All nodes of a cluster need the same names. A change needs a restart.',
    { range: "a table or JSON object of listeners by name" },
  ) as Field<string | undefined>,
  RF_KAFKA_PARTITIONS: wholeNumber(
    1,
    1,
    PARTITIONS_PER_TOPIC_MAX,
    "Partitions of a topic that a Kafka client creates without naming a number, for example by producing to it. The default is that of Kafka's `num.partitions`.",
  ),
  RF_KAFKA_COMPRESSION: oneOf(
    "uncompressed",
    ["uncompressed", "producer"],
    "How Kafka consumers get the records of topics that set no `compression.type`. With `producer`, records that arrive in a compressed batch are [served in its codec](../integrations/kafka.md#compression), as Kafka does. Every consumer must then have that codec: kafkajs by itself reads only gzip. In a cluster, the leader's value applies.",
  ),
  RF_GROUP_INITIAL_DELAY_MS: duration(
    3000,
    0,
    1_800_000,
    "How long a new or empty Kafka group of the classic protocol waits for another member before it assigns partitions, like Kafka's `group.initial.rebalance.delay.ms`. Use 0 in tests. In a cluster, the leader's value applies.",
  ),
  RF_KAFKA_CONSUMER_SESSION_MS: duration(
    CONSUMER_SESSION_MS_DEFAULT,
    1000,
    1_800_000,
    "The time without a heartbeat after which a Kafka consumer with `group.protocol=consumer` loses its partitions, like Kafka's `group.consumer.session.timeout.ms`. A static member has that long to restart. In a cluster, the leader's value applies.",
  ),
  RF_KAFKA_TRANSACTION_TIMEOUT_MAX_MS: duration(
    900_000,
    1,
    2 ** 31 - 1,
    "The longest `transaction.timeout.ms` that a Kafka producer may choose, like Kafka's `transaction.max.timeout.ms`. An open transaction holds back the readers of its partitions for up to that long. Flink's default needs one hour. In a cluster, the leader's value applies.",
  ),
  RF_DATA_DIR: directory(
    "./data",
    "The data directory, which holds the log. Only one process at a time can use it.",
    "--data",
  ),
  RF_BEARER_TOKENS: tokenList(
    "The bearer tokens that clients may use. A token can have a scope: `scope` or `admin` (everything), `write` or `read`. A scope can be restricted to topics, several of them joined by `+`: `write=orders.*+payments`. A token that follows such topics needs a scope too, and so does one of fewer than 16 characters beside a longer one, except `dev`. The name of a scope, such as `read`, and a placeholder, such as `$TOKEN` or `none`, cannot be used as a token. A token can have a rate limit: requests per second, burst, requests per day, as in `token@100`, `token@100:200` or `token@100:200:50000`; 0 means no limit. Scope and rate limit together: `token@read=orders.*@10:20:1000`. Without RF_BEARER_TOKENS and RF_USERS, the only token is `dev`, or that of RF_GENERATE_TOKEN. While `dev` is valid, the node listens on 127.0.0.1 and refuses requests whose `Host` header is not a loopback name.",
  ),
  RF_USERS: field(
    v.string(),
    'The [users](../operating/security.md#users), with their secrets and rights. In the file, each is a table `[users.NAME]` after all other settings. The variable takes the same as JSON: `{"billing":{"secret_file":"/run/secrets/billing","consume":["orders"]}}`. The node reloads users when the configuration file or a `secret_file` changes. All nodes of a cluster need the same users.',
    { range: "a table or JSON object of users by name", isSecret: true },
  ) as Field<string | undefined>,
  ...OIDC_FIELDS,
  RF_HOOKS: field(
    v.string(),
    'The [webhooks](../guides/webhooks.md#receiving-webhooks) that the node receives at `POST /hooks/NAME`. In the file, each is a table `[hooks.NAME]` after all other settings. The variable takes the same as JSON: `{"payments":{"topic":"payments","scheme":"stripe","secret_file":"/run/secrets/stripe"}}`. The node reloads hooks when the configuration file or a `secret_file` changes. All nodes of a cluster need the same hooks.',
    { range: "a table or JSON object of hooks by name", isSecret: true },
  ) as Field<string | undefined>,
  RF_HOOK_EVENTS_MAX: wholeNumber(
    1_000_000,
    1,
    50_000_000,
    "How many events of webhooks the cluster remembers for deduplication, at up to 128 bytes each. Beyond that, new events get `overloaded` until old ones expire. In a cluster, the leader's value applies.",
  ),
  RF_HTTP_INSECURE: onOff(
    false,
    "`1` allows a node to listen on a network address, and to serve system accounts and the clients of a proxy, although the publicly known token `dev` is valid. This is meant for containers: publish the port on 127.0.0.1 only.",
  ),
  RF_GENERATE_TOKEN: onOffAlways(
    "`1`: a single node on a network address, without tokens, users or RF_HTTP_INSECURE, [generates a token](../operating/deploy.md#the-generated-token) instead of refusing to start. The container images set this. `always`: so does a node on loopback, as after a new install of the Debian package.",
  ),
  RF_CORS_ORIGINS: originList(
    "The origins of web pages that may use this node, separated by commas: `https://shop.example`. `*`: every page; this needs tokens of your own.",
  ),
  RF_LOG_LEVEL: oneOf(
    "info",
    LOG_LEVELS,
    "The lowest level of log messages that the node writes to standard error.",
    "--log-level",
  ),
  RF_LOG_FORMAT: oneOf(
    "auto",
    ["auto", "json", "text"],
    "`json`: one JSON object per line. `text`, for people: a summary after the start, then warnings and errors; `info` messages are left out. `auto`: `text` when standard error is a terminal, else `json`.",
  ),
  RF_SEGMENT_BYTES: size(
    64 * MIB,
    SEGMENT_BYTES_MIN,
    SEGMENT_BYTES_MAX,
    "Size of one log segment in bytes. A segment must hold the largest request and 128 KiB more.",
  ),
  RF_SEGMENTS_KEPT: wholeNumber(
    2,
    0,
    1000,
    "How many of the newest full log segments stay, even if all their records are deleted. They are still rewritten on a full disk, by the daily erasure of deleted data, and by a timed or requested compaction of a compacted topic.",
  ),
  RF_HOLD_BYTES: size(
    1024 * MIB,
    0,
    1024 * 1024 * MIB,
    "How many bytes of the log stay for a follower, a re-sync, the backup to a bucket or a watch that has not read them yet. A member of the cluster may hold more, as long as that is less than the rest of the log. 0 turns holds off.",
  ),
  RF_COMPRESS_FILES: onOff(
    true,
    "Whether the node compresses full log segments and archives in the background. Files that are already compressed stay so, and stay readable.",
  ),
  RF_COMPRESS_AFTER_MS: duration(
    30_000,
    0,
    30 * 24 * 3_600_000,
    "How many milliseconds a full log segment stays uncompressed, so that readers that are a little behind need not decompress it. The time begins again at each start.",
  ),
  RF_SORT_SEGMENTS: onOff(
    true,
    "Whether the node sorts full log segments with many small batches into archives, so that reading a partition's old records does not scan those of other partitions. Archives have no log entries, so a watch of keys can resume only within a day.",
  ),
  RF_DISK: oneOf(
    "auto",
    ["auto", "uring", "worker"],
    "How the node writes the log: `uring` uses io_uring, `worker` uses a thread, `auto` uses io_uring if the kernel allows it and a thread otherwise.",
  ),
  RF_MMAP_READS: onOff(
    true,
    "Whether the node reads full log files through mmap, as far as they are in the page cache of a local file system. Other reads are asynchronous.",
  ),
  RF_WRITE_TIMEOUT_MS: duration(
    5000,
    1,
    WRITE_TIMEOUT_MS_MAX,
    "Milliseconds that a write waits to be committed when the request has no `timeout_ms`.",
  ),
  RF_HTTP_THREADS: countOrAuto(
    HTTP_THREADS_MAX,
    "Threads that accept connections, read requests and write replies, besides the thread that owns the log. With 0, that thread does everything. `auto`: one less than the processors, at most 7, and 0 with fewer than 4 or in at most 512 MiB. Only as many start as the memory has room for. Where several sockets cannot share a port, none is used.",
  ),
  RF_HTTP_THREADS_FROM: wholeNumber(
    8,
    0,
    10_000,
    "The HTTP threads start when this many writes wait at the same time. Before that, the thread that owns the log does everything, which is faster for a few clients. 0: they start with the node. If one cannot start, the node logs `http_thread_not_started` and serves without it.",
  ),
  RF_INFLIGHT_BYTES: size(
    undefined,
    MIB,
    64 * 1024 * MIB,
    "Memory in bytes for the request bodies in flight. Beyond it, the node applies backpressure: it refuses requests with `overloaded` before it reads their body. Kafka's requests wait instead, and one that is larger than this limit closes its connection. Replies that clients have not read yet may take as much again. Default: 1/16 of the memory of the machine or container, at most 256 MiB and at least RF_BODY_BYTES_MAX.",
  ),
  RF_WAITING_READERS_MAX: wholeNumber(
    undefined,
    2,
    1_000_000,
    "How many long polls, leases, Kafka fetches, tails and watches may wait for records at the same time. Tails and watches get at most half. A request that need not wait does not count. The node takes as many connections, and at least 20,000. Default: as many as fit into 1/20 of the memory of the machine or container at 10 KiB each, from 20,000 to 100,000.",
  ),
  RF_QUERY_PROCESSES: wholeNumber(
    4,
    1,
    64,
    "How many processes may run queries, joins and SQL statements at the same time. The node starts them when they are needed. Further requests wait.",
  ),
  RF_QUERY_BYTES: size(
    undefined,
    128 * MIB,
    1024 * 1024 * MIB,
    "Memory in bytes that one query process may take. Beyond it, the node ends the process, and the request fails with `limit_exceeded`. Default: a quarter of the memory of the machine or container, at most 1 GiB and at least 256 MiB. All query processes together get only the memory that the node leaves.",
  ),
  RF_SCHEMAS_TOPIC: topicName(
    "_schemas",
    "The topic in which your schema registry keeps its schemas. The decoder `registry`, `--decode` and the console read them from there.",
  ),
  RF_BODY_BYTES_MAX: size(
    16 * MIB,
    1024,
    256 * MIB,
    "Largest request body in bytes. One write can store less than 64 MiB, even if this limit is higher. It also limits each Kafka batch, before and after decompression. If it is set, it replaces the 100 MiB of a Kafka Produce request.",
  ),
  RF_RECORD_BYTES_MAX: size(
    RECORD_BYTES_DEFAULT,
    1,
    64 * MIB,
    "Largest value of a record or key in bytes. If it is not set, a topic's `max.message.bytes` can allow larger records, and the records of Kafka and of `ingest` are limited only by their batch. If it is set, it caps all topics, and counts the key and headers of Kafka's records too.",
  ),
  RF_IDEMPOTENCY_TTL_MS: duration(
    86_400_000,
    1000,
    31_536_000_000,
    "Milliseconds after which an idempotency key expires.",
  ),
  RF_IDEMPOTENCY_KEYS_MAX: wholeNumber(
    1_000_000,
    1,
    100_000_000,
    "How many idempotency keys the node stores. Beyond that it evicts the oldest keys, but spares topics that have less than a quarter of their fair share.",
  ),
  RF_GROUP_IDLE_MS: duration(
    undefined,
    0,
    31_536_000_000,
    "Milliseconds after which the node deletes any consumer group that has neither committed nor read, accurate to the hour. Only reads from the leader count. `0`: never. Default: after 30 days, and only if its partitions are empty and it has committed their ends.",
  ),
  RF_AUTO_CREATE_TOPICS: onOff(
    true,
    "`1`: producing to a topic that does not exist creates it with 8 partitions, or through Kafka's port with RF_KAFKA_PARTITIONS, unless the request is invalid for another reason. Setting a retention rule for such a topic creates it, too. `0`: the node refuses both with `topic_not_found`.",
  ),
  RF_TLS_CERT: optionalPath("Certificate chain for HTTPS, PEM. Needs RF_TLS_KEY."),
  RF_TLS_KEY: optionalPath(
    "Private key of the HTTPS certificate, PEM, without a passphrase. Needs RF_TLS_CERT.",
  ),
  RF_METRICS_OPEN: onOff(
    undefined,
    "`1`: no metrics need a token, although they name topics, groups and queues. `0`: all need one. Default: `/metrics_ha` needs none, and `/metrics` and `/metrics_all` need one unless the client may use the token `dev`.",
  ),
  RF_DOCS_OPEN: onOff(
    true,
    "`1`: `/swagger`, `/openapi.json` and `/docs` need no token. The console's page never does.",
  ),
  RF_DOCS_URL: webAddress(
    "https://ayder.dev/docs",
    "The base URL of the `docs` links in error replies. `/docs` is the node's own manual. The images and the Debian and npm packages make that the default, with the variable AYDER_DOCS_URL_DEFAULT.",
  ),
  RF_STOP_WITH_STDIN: onOff(
    false,
    "`1` stops the node when its standard input is closed. A program that starts nodes can use this so that no node outlives it, even if the program crashes.",
  ),
  RF_STALL_MS_MAX: duration(
    30_000,
    0,
    3_600_000,
    "Milliseconds for which the event loop may be blocked. After that the process exits with status 13, `event_loop_stalled`, so that a supervisor can restart it. Time in which the process was stopped or the machine was suspended does not count. `0`: a blocked event loop never ends the process.",
  ),
  RF_ROCKET: onOff(
    false,
    "`1` makes `rocket` the default mode of new topics, including topics that a produce request creates.",
  ),
  RF_ROCKET_BYTES: size(
    256 * MIB,
    2 * MIB,
    64 * 1024 * MIB,
    "Memory in bytes for the records of all in-memory (`rocket`) topics. Beyond it, the node evicts the oldest records.",
  ),
  RF_ROCKET_PARTITION_BYTES: size(
    64 * MIB,
    2 * MIB,
    64 * 1024 * MIB,
    "Memory in bytes for one partition of an in-memory topic. Beyond it, the node evicts the oldest records of the partition. One request may write at most half of it.",
  ),
  RF_SHARED_ENTRIES: wholeNumber(
    undefined,
    1,
    4_000_000_000,
    "How many keys the key-value store can hold. Default: one for each 256 bytes of RF_KV_BYTES. Set the same value on all nodes of a cluster.",
  ),
  RF_MEMORY_BYTES: sizeOrOff(
    64 * MIB,
    "The memory of the node, where it cannot read its container's limit. Default: that limit, or the machine's memory. With `off`, the node neither refuses writes nor evicts data when its memory is full, and the kernel may kill it.",
  ),
  RF_KV_BYTES: size(
    undefined,
    MIB,
    1024 * 1024 * MIB,
    "Memory in bytes for the keys and values of the key-value store. Default: half of the node's memory. Set the same value on all nodes of a cluster.",
  ),
  RF_SCHEDULE_BYTES: size(
    256 * MIB,
    MIB,
    64 * 1024 * MIB,
    "Memory in bytes for schedules and timers. The default holds a million timers of 140 bytes of name and record. Set the same value on all nodes of a cluster.",
  ),
  RF_FEATURE_LEVEL_MAX: wholeNumber(
    undefined,
    FEATURE_LEVEL_MIN,
    FEATURE_LEVEL,
    "The highest feature level to which this node lets the log be upgraded. Default: the highest level of this version. To be able to downgrade later, set it to the current level before an upgrade, and remove it once you keep the new version. A log below level 8 always rises, and only a backup leads back.",
  ),
  ...BUCKET_FIELDS,
  RF_HA_ENABLED: onOff(
    false,
    "`1` makes this node a member of a cluster. `RF_HA_NODE_ID` and `RF_HA_NODES` are then required. With either of them, this must be set: `0` runs a single node.",
  ),
  RF_HA_NODE_ID: nodeId("The id of this node. It must be one of the ids in `RF_HA_NODES`."),
  RF_HA_NODES: nodeList(
    "All nodes of the cluster, with the same text on each node: `node1:host1:7000:100,node2:host2:7000,…`. A host is a name or an IP address, IPv6 in brackets. A node listens on the host and port of its own entry, unless `RF_HA_BIND` is set. The last number is the priority: of the nodes that could lead, the one with the highest priority becomes leader. Its default is 100. Once the cluster is formed, the list only supplies addresses: the log stores the membership.",
  ),
  RF_HA_BIND: optionalAddress(
    "The address to listen on for other nodes, if it differs from the address at which they reach this node: behind NAT, or in a container with a published port. `0.0.0.0` listens on every address. A missing host or port is taken from the node's own entry in `RF_HA_NODES`.",
  ),
  RF_HA_BOOTSTRAP_LEADER: onOff(
    false,
    "Set `1` on one node of a new cluster: this node forms the cluster once all nodes of the list are reachable and empty. The setting has no effect on a node that already belongs to a cluster. If no node has it, the node with the highest priority forms the cluster.",
  ),
  RF_HA_WRITE_CONCERN: writeConcern(
    'How many nodes must have a write on disk before the client gets a reply. `1` is the leader alone: a write can be lost if the leader fails, and the reply says `"synced":false`. A number from 2 up to a majority means `majority`. Default: `majority`.',
  ),
  RF_HA_SYNC_MODE: optionalWord(
    ["async", "sync-majority", "sync-all", "0", "1", "2"],
    "Another way to set RF_HA_WRITE_CONCERN: `async` or `0` means `1` there, `sync-majority` or `1` means `majority`, and `sync-all` or `2` means `all`. Set only one of the two variables, or both to the same meaning.",
  ),
  RF_HA_DEDICATED_WORKER: onOff(
    false,
    "Has no effect in this version. `1` requests a separate thread for consensus, but consensus and replication always run on the main thread. `RF_HTTP_THREADS` can move HTTP to other threads. With `1` the node logs a warning at start.",
  ),
  RF_HA_TLS: onOff(
    false,
    "`1` turns on mutual TLS between nodes. It requires `RF_HA_TLS_CA`, `RF_HA_TLS_CERT` and `RF_HA_TLS_KEY`, and a cluster with any of them must set it, if only to `0`. Without TLS, nodes authenticate each other with `RF_HA_SECRET`, and their traffic is not encrypted.",
  ),
  RF_HA_TLS_CA: optionalPath(
    "Certificate of the authority (CA) that signed the certificates of all nodes, PEM.",
  ),
  RF_HA_TLS_CERT: optionalPath(
    "This node's certificate, PEM. Its common name or one of its DNS names must be the node id.",
  ),
  RF_HA_TLS_KEY: optionalPath("Private key for `RF_HA_TLS_CERT`, PEM, without a passphrase."),
  RF_HA_HEARTBEAT_MS: duration(
    50,
    10,
    10_000,
    "Milliseconds between two heartbeats of the leader.",
  ),
  RF_HA_ELECTION_TIMEOUT_MS: duration(
    undefined,
    50,
    100_000,
    "Milliseconds without a heartbeat from a leader after which a node starts an election. Once the leader's connection has closed, a node waits no longer than 300 ms or 6 heartbeats, whichever is more. Each node adds a random time of up to that shorter wait. The value must be at least 4 times `RF_HA_HEARTBEAT_MS`. Default: 6 times `RF_HA_HEARTBEAT_MS`, and at least 1500.",
  ),
  RF_HA_SECRET: secret(
    "The shared secret with which nodes without TLS authenticate each other. It must be the same on all nodes. Default: a secret derived from `RF_BEARER_TOKENS`, which must then be the same on all nodes. No secret is derived from RF_USERS.",
  ),
  RF_HA_SECRET_ALSO: secret(
    "A second secret that this node accepts from other nodes while you change the secret of a cluster. `tokens` stands for the secret that is derived from `RF_BEARER_TOKENS`.",
  ),
  RF_HA_INSECURE: onOff(
    false,
    "`1` allows a cluster node to start on a network address without TLS, a secret or tokens of your own. Anyone who can connect to its cluster port can then write to the log.",
  ),
  RF_HA_WRITES: oneOf(
    "redirect",
    ["redirect", "forward"],
    "What a follower does with a request that only the leader can answer. `redirect` tells the client the leader's address. `forward` sends the request to the leader and returns its reply, so that clients need to know only one node or a load balancer.",
  ),
  RF_HA_REDIRECT_STATUS: oneOf(
    "307",
    ["307", "308"],
    "The HTTP status with which a follower redirects a write to the leader.",
  ),
  RF_HA_CATCH_UP_BYTES: size(
    1024 * MIB,
    MIB,
    1024 * 1024 * MIB,
    "How many bytes of the log a follower may be behind. Beyond that, the leader sends it whole files (a snapshot) instead of log entries.",
  ),
  RF_HA_ABSENCE_MS: duration(
    600_000,
    0,
    7 * 86_400_000,
    "How many milliseconds the other nodes keep the log entries that a disconnected member lacks, within `RF_HOLD_BYTES`. A member that stays away longer may need a copy of all files.",
  ),
  RF_HTTP_ADVERTISE: advertised(
    "The HTTP address at which clients reach this node. Other nodes redirect clients to it while this node is the leader, or send it the writes of their clients themselves (`RF_HA_WRITES`). Default: the host of its entry in `RF_HA_NODES` with the HTTP port.",
  ),
});

/** The parsed value of every setting. */
export type Settings = v.InferOutput<typeof ConfigSchema>;

/** The name of a setting's environment variable. */
export type Variable = keyof typeof ConfigSchema.entries;

/** The names of all settings, in the order of the configuration reference. */
export const VARIABLES = Object.keys(ConfigSchema.entries) as readonly Variable[];

/** Returns the metadata of a setting, such as its accepted values and its command-line flag. */
export function specOf(variable: Variable): FieldSpec {
  return v.getMetadata(innermost(variable)) as unknown as FieldSpec;
}

/** Returns the description of a setting, as the configuration reference shows it. */
export function descriptionOf(variable: Variable): string {
  return v.getDescription(innermost(variable)) ?? "";
}

/** The default value of a setting, as text; undefined when it has none. */
export function defaultOf(variable: Variable): string | undefined {
  const fallback = (ConfigSchema.entries[variable] as { readonly default?: unknown }).default;
  return typeof fallback === "string" ? fallback : undefined;
}

function innermost(variable: Variable): v.GenericSchema {
  let schema = ConfigSchema.entries[variable] as v.GenericSchema & { wrapped?: v.GenericSchema };
  while (schema.wrapped !== undefined) schema = schema.wrapped;
  return schema;
}
