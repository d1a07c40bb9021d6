// Limits that no setting can change. Each has a name with its unit, a value and the reason for the value.
// `schema.ts` defines the settings that an operator can change. `load.ts` checks how the settings and these limits fit
// together.

import { assert } from "../lib/assert.ts";

export { TOPIC_PARTITIONS_DEFAULT } from "../model/record.ts";

/** Maximum length of a topic's name in characters: that of Kafka, whose tools build long names. */
export const NAME_CHARS_MAX = 249;
/** Maximum length of a consumer group's or namespace's name in characters: room for a topic's name with a short prefix. */
export const LABEL_CHARS_MAX = 255;
/** Maximum number of topics of a node: the node keeps metadata of every topic in memory. */
export const TOPICS_MAX = 250_000;
/** Maximum number of partitions of all topics together: each takes a few hundred bytes of memory. */
export const PARTITIONS_MAX = 250_000;
/** Maximum number of topics whose ids an HTTP thread keeps. It passes writes to other topics to the main thread. */
export const THREAD_TOPICS_MAX = 10_000;
/** Maximum number of topics that one of Kafka's admin requests changes. */
export const KAFKA_CHANGED_TOPICS_MAX = 20_000;
/** Maximum number of consumer groups, counted once per partition that they read: each takes up to 200 bytes of memory. */
export const GROUPS_MAX = 1_000_000;
/** Maximum bytes of a record key: keys select a partition and are copied often. Content belongs in the value. */
export const KEY_BYTES_MAX = 65_536;
/** Maximum bytes of an idempotency key: the node keeps up to a million such keys in memory. */
export const IDEMPOTENCY_KEY_BYTES_MAX = 256;
/** Maximum bytes of the headers that are stored with a record: the server accepts 16 KiB of headers per request. */
export const RECORD_HEADERS_BYTES_MAX = 16_384;
/** Maximum number of records of one NDJSON request: they become one atomic log entry with one fsync. */
export const NDJSON_RECORDS_MAX = 100_000;
/** Maximum number of records of one consume reply. */
export const CONSUME_RECORDS_MAX = 1000;
/** Number of records of one consume reply when the request sets no limit. */
export const CONSUME_RECORDS_DEFAULT = 100;
/** Maximum bytes of keys, headers and values in one consume reply: without this limit, 1000 records of 1 MiB would be 1.3 GiB of base64. */
export const CONSUME_BYTES_MAX = 16_777_216;
/** Most bytes that the Kafka listener keeps in idle buffers for large requests and replies, and in records for further readers. */
export const KAFKA_BUFFER_BYTES = 25_165_824;
/** Bytes of records in one consume reply when the request sets no limit. */
export const CONSUME_BYTES_DEFAULT = 4_194_304;
/** The longest wait in milliseconds that a request may ask for in a long poll. */
export const WAIT_MS_MAX = 60_000;
/**
 * Milliseconds after which every long poll is answered: with its default settings nginx drops a request without a reply
 * after 60 s.
 */
export const LONG_POLL_MS_MAX = 55_000;
/** Milliseconds that a write may wait until it is committed: below the idle timeout of a connection. */
export const WRITE_TIMEOUT_MS_MAX = 120_000;
/** Milliseconds in which the body of a webhook must arrive. GitHub waits no longer for the reply. */
export const HOOK_BODY_DEADLINE_MS = 10_000;
/** What a webhook counts besides its body, for its headers and objects. */
export const HOOK_REQUEST_BYTES = 8192;
/** Most requests of webhooks that one thread holds before their signatures are verified. */
export const UNVERIFIED_REQUESTS_MAX = 512;
/** Most bytes of their bodies. */
export const unverifiedBytes = (recordBytesMax: number): number =>
  Math.max(16 << 20, 2 * recordBytesMax);
/** Milliseconds for which a half-sent request body may be silent: it keeps its memory. */
export const BODY_SILENCE_MS = 30_000;
/** Largest request body that is read in one piece, which costs far less than a stream. It fits the first window of HTTP/2. */
export const SMALL_BODY_BYTES_MAX = 65_535;
/** Milliseconds for which the server reads and discards a large request body before it refuses the request. */
export const READ_ON_MS = 10_000;
/** Milliseconds without new bytes after which the server stops draining a refused request's body and replies. */
export const READ_ON_IDLE_MS = 500;
/** Maximum number of non-empty namespaces in the key-value store. A token can be restricted to some namespaces. */
export const NAMESPACES_MAX = 10_000;
/** Minimum memory in bytes per key of the key-value store: its hash-table slot and its position in the sort order. */
export const KEY_BYTES_MIN = 64;
/** Number of keys in one listing of the key-value store when the request sets no limit. */
export const KEY_LIST_DEFAULT = 100;
/** Maximum number of keys in one listing of the key-value store. */
export const KEY_LIST_MAX = 1000;
/** Maximum number of writes that wait to be committed, over all connections: one HTTP/2 connection can carry many of them. */
export const WAITERS_MAX = 100_000;
/** Bounds of the default number of readers that may wait at the same time. Half of them may be tails and watches. */
export const WAITING_READERS_MIN = 20_000;
export const WAITING_READERS_MAX = 100_000;
/** Bytes of memory that a waiting reader takes, with its connection. */
export const WAITING_READER_BYTES = 10_240;
/** Milliseconds between two keep-alives of server-sent events: proxies close silent streams after 30 s or more. */
export const TAIL_KEEP_ALIVE_MS = 15_000;
/** Milliseconds between two keep-alives of an NDJSON or raw record stream: HTTP libraries often have read timeouts of 5 or 10 s. */
export const LINES_KEEP_ALIVE_MS = 4000;
/** Most partitions for which every server-sent event of a tail (streaming read) has an id. The id lists all offsets, about 8 bytes each. */
export const TAIL_ID_PARTITIONS_MAX = 32;
/** Bytes at which a chunk of a tail (streaming read) is sent: large enough for throughput, small enough for each reader's memory. */
export const TAIL_PIECE_BYTES = 131_072;
/** Most clients that get a shared chunk in one turn. Each costs a system call. */
export const FEED_TURN_CLIENTS = 32;
/** Milliseconds that building replies for all consumers together may take in one pass of the event loop. */
export const READ_PASS_MS = 1;
/** About the bytes that a socket takes in a millisecond. Sending counts towards the time of a pass. */
export const SENT_BYTES_PER_MS = 2_000_000;
/** Milliseconds for which consumers' reads pause between two passes of the event loop while writes are in flight. */
export const READ_REST_MS = 6;
/** Milliseconds that the turns of one class of readers may take in a pass of the event loop, and those of a class of idle ones. */
export const POLL_PASS_MS = 3;
export const IDLE_PASS_MS = 1;
/** The same for giving shared chunks to live streams. The next write takes several passes, and its readers wait for each. */
export const SHARED_PASS_MS = 1;
/** A class in which readers queue gets at least this share of the time that other work took in the last pass, up to so many milliseconds. */
export const POLL_PASS_SHARE = 1 / 4;
export const POLL_PASS_MS_MAX = 8;
/** A reader of more partitions takes its turns in the class of wide readers. */
export const NARROW_PARTITIONS_MAX = 32;
/** Maximum number of reply chunks for consumers that are read from disk at the same time. */
export const READS_ON_DISK_MAX = 4;
/** Maximum number of partitions that one page or stream reads from the bucket. Each needs a block in the cache. */
export const COLD_PARTITIONS_MAX = 32;
/** A read of the bucket ends within this time. */
export const COLD_READ_MS_MAX = 10_000;
/**
 * Bytes of values that are read in one step while a page of records is built, and the chunk size in which a large page is
 * sent.
 */
export const CONSUME_STEP_BYTES = 262_144;
/** A page of records that has one ends once its reads have passed this many bytes of the log in vain. */
export const PAGE_PASSED_BYTES = 16_777_216;
/** Up to this many partitions share a page, or a piece of a tail, equally. Of more, those with the oldest records come first. */
export const PAGE_SHARES_MAX = 8;
/** A page of a consume gives equal shares to any number of partitions until it has passed this many bytes in vain. */
export const PAGE_FAIR_BYTES = 131_072;
/** A Fetch gives a short read to so many of the partitions that it has passed over. */
export const PAGE_STRAGGLERS_MAX = 4;
/** Milliseconds in which the client of a tail (streaming read) must accept a chunk. After that it is disconnected and can resume by offset. */
export const TAIL_STALL_MS = 60_000;
/** Milliseconds after which a client that reads nothing is disconnected, if other requests need the memory of its reply. */
export const PRESSED_STALL_MS = 5000;
/** Milliseconds between two checks whether there is free memory for the next chunk of a waiting HTTP reply. */
export const REPLY_HEADROOM_CHECK_MS = 250;
/**
 * Bytes up to which a reply is handed to the socket at once. A larger reply is buffered, and its memory is counted until
 * the client has read it.
 */
export const SMALL_REPLY_BYTES = 65_536;
/**
 * Milliseconds in which the client of a backup must accept a chunk. After that it is disconnected, because a backup keeps
 * log files open.
 */
export const BACKUP_STALL_MS = 60_000;
/** Milliseconds between two chunks of a backup, so that other requests get the thread: 256 KiB each, at most 85 MB/s. */
export const BACKUP_PAUSE_MS = 3;
/** Maximum number of records that a tail (streaming read) fetches from the broker at a time. */
export const TAIL_RECORDS_MAX = 8192;
/** Most new records that a woken tail reads in the turn of its wake-up, ahead of the readers of backlogs. */
export const TAIL_LIVE_RECORDS_MAX = 32;
/** The largest `limit` of a query, or of one side of a join. */
export const STREAM_RECORDS_MAX = 100_000;
/** The most rows that a query or join can ask for by number. */
export const STREAM_LINES_MAX = 10_000_000;
/** Maximum length of a join's cursor, which must fit into the body of the next request. */
export const JOIN_CURSOR_BYTES_MAX = 524_288;
/** Milliseconds by which the timestamps of two joined records may differ when the request sets no window. */
export const JOIN_WINDOW_MS_DEFAULT = 60_000;
/** Maximum bytes of rows in the JSON reply to a query or join. */
export const STREAM_REPLY_BYTES_MAX = 16_777_216;
/** Maximum number of groups (`group by`) of one query, counted per time window. */
export const STREAM_GROUPS_MAX = 100_000;
/** Approximate bytes of state that one query may keep in memory. */
export const STREAM_STATE_BYTES_MAX = 268_435_456;
/** Maximum number of pairs of records with equal keys that one join may compare without returning them. */
export const STREAM_PAIRS_MAX = 10_000_000;
/** Milliseconds that one query or join may run. */
export const STREAM_TIME_MS_MAX = 120_000;
/** Milliseconds that one query or join may run when the request sets no limit. */
export const STREAM_TIME_MS_DEFAULT = 30_000;
/** Maximum number of queries and joins that may run at the same time: each may use the full state memory. */
export const STREAM_REQUESTS_MAX = 8;
/** Bytes of record values that a query reads at once from one partition: a few hundred records. */
export const STREAM_READ_BYTES = 65_536;
/** Bytes of values that a query reads at once from all partitions of a topic together. */
export const STREAM_SOURCE_BYTES = 1_048_576;
/** Milliseconds in which the client of a query must accept a chunk. After that it is disconnected. */
export const STREAM_STALL_MS = 60_000;
/** Maximum number of values for the parameters of an SQL statement. */
export const SQL_PARAMETERS_MAX = 1000;
/**
 * Maximum bytes of the body of a query, a join or an SQL statement. The node parses it between other requests, and a megabyte of
 * small values takes some 20 ms.
 */
export const QUERY_BODY_BYTES_MAX = 1_048_576;
/** Maximum number of characters of an SQL statement. */
export const SQL_CHARS_MAX = 1_000_000;
/** Bytes of record values that a query's child process gets at once: larger chunks do not fit into the buffer of a socket. */
export const QUERY_CHUNK_BYTES = 131_072;
/** A reply to a query process has records of all partitions that the query has room for, up to about this many bytes. */
export const QUERY_REPLY_BYTES = 524_288;
/** Most milliseconds between two checks of the memory usage of query processes. The checks get more frequent as memory runs out. */
export const QUERY_CHECK_MS = 100;
/** Milliseconds of running a query after which a query process gets a lower CPU priority than the node. */
export const QUERY_QUICK_MS = 400;

/** A query that runs out of time is told that it has waited, and not that it is too large, from this share of its time on. */
export const QUERY_WAITED_SHARE = 0.75;
/** Milliseconds after which an idle query process is stopped. */
export const QUERY_IDLE_MS = 30_000;
/** Maximum number of idle query processes that are kept for reuse. */
export const QUERY_IDLE_MAX = 2;
/** Maximum memory in bytes of an idle query process that is kept for reuse. */
export const QUERY_IDLE_BYTES_MAX = 134_217_728;
/** A page of messages ends once it has looked at so many records or bytes, or has taken so long. */
export const BROWSE_RECORDS_MAX = 100_000;
export const BROWSE_BYTES_MAX = 33_554_432;
export const BROWSE_MS_MAX = 1000;
/** The most framed records, and about the most of their bytes, that one page has decoded. */
export const BROWSE_DECODED_MAX = 5000;
export const BROWSE_DECODED_BYTES = 4_194_304;
/** One whole message shows so much of a decoded key or value. */
export const BROWSE_DECODED_CHARS_MAX = 2_097_152;
/** Number of records that a page of messages asks for in one turn to read. */
export const BROWSE_STEP_RECORDS = 512;
/** About the bytes that a read by key passes in one turn. Each turn also costs a look at every partition. */
export const KEY_STEP_BYTES = 1_048_576;
/** The same for `KEY_BUSY_MS` after it has met a write, which must wait for the turn to end. */
export const KEY_BUSY_STEP_BYTES = 131_072;
export const KEY_BUSY_MS = 250;
/** About what a page passes in search of a key. In a sorted file, a smaller part of each partition would not repay the way there. */
export const KEY_PAGE_BYTES = 67_108_864;
export const KEY_PAGE_RECORDS = 400_000;
/** Bytes of the value, the key and the headers that a page shows of each message. */
export const BROWSE_SHOWN_BYTES = 1024;
/** Maximum number of topics of one listing. */
export const TOPIC_LIST_MAX = 1000;
/** A topic listing ends once its JSON has this many characters. A topic of 256 partitions takes 20,000, and another 20,000 per consumer group. */
export const TOPIC_LIST_CHARS_MAX = 4_194_304;
/** Maximum number of consumer group offsets that are shown with a topic; a separate listing has all of them. */
export const TOPIC_GROUPS_SHOWN_MAX = 1000;
/** Number of consumer groups in one page of the listing over all topics when the request sets no limit. */
export const GROUPS_SHOWN_DEFAULT = 100;
/** Maximum number of committed offsets in one page of a consumer group listing. */
export const GROUP_LIST_MAX = 1000;
/** Maximum number of HTTP threads: the id of a waiting write has three bits for its thread. */
export const HTTP_THREADS_MAX = 7;
/** Maximum number of client connections to one node, unless more readers may wait. Each takes about 2 KiB of memory when idle, and a file descriptor. */
export const CONNECTIONS_MAX = 20_000;
/** Maximum number of messages of a work queue in one request. */
export const LEASED_MESSAGES_MAX = 1000;
/** Longest lease of a work queue message in milliseconds: 12 hours. */
export const LEASE_MS_MAX = 43_200_000;
/** Longest backoff between two delivery attempts of a work queue message in milliseconds: 30 days. */
export const QUEUE_PAUSE_MS_MAX = 2_592_000_000;
/** Longest time limit of an attempt in milliseconds: 7 days. The log has 30 bits for it. */
export const QUEUE_TIMEOUT_MS_MAX = 604_800_000;
export const QUEUE_RATE_MAX = 1_000_000_000;
export const QUEUE_ATTEMPTS_MAX = 1000;
export const QUEUE_LEASED_MAX = 1_000_000;
/** Most queues in one lease request, and the highest weight of one. */
export const LEASE_QUEUES_MAX = 100;
export const LEASE_WEIGHT_MAX = 1000;
/** Milliseconds for which the status of a work queue waits until the leader has counted its newest messages. */
export const QUEUE_COUNT_MS_MAX = 1000;
/** Milliseconds after which a page of a queue's jobs ends, even if it is not full. */
export const JOB_SEARCH_MS_MAX = 2000;
/** The same for a search in several queues, whose client shows its progress. */
export const JOB_SEARCH_STEP_MS = 100;
/** Bytes of a job's key, and of its value, that a list of jobs shows. */
export const JOB_SHOWN_BYTES_MAX = 1024;
/** A listed job shows so many headers, if their names and values are at most so long. */
export const JOB_SHOWN_HEADERS_MAX = 16;
export const JOB_SHOWN_HEADER_BYTES_MAX = 256;
/** Maximum number of dead letters that one redrive request returns to their original topics. */
export const REDRIVEN_MESSAGES_MAX = 10_000;
/** Share of the process's file descriptors that client connections may take: the log files need descriptors, too. */
export const CONNECTION_DESCRIPTORS_SHARE = 0.75;
/** No tail or watch opens while this share of the connections is in use. */
export const CROWDED_CONNECTIONS_SHARE = 7 / 8;
/** Milliseconds between two counts of the open client connections. Thousands may be opened or closed in between. */
export const CONNECTION_CHECK_MS = 100;

/** Milliseconds after a 503 at which a node that is not ready closes idle connections of HTTP/2. The reply has left by then. */
export const DISMISS_MS = 100;

/** Number of connections of which a thread remembers that it has told them to close. */
export const DISMISSED_MAX = 4096;
/**
 * Seconds without traffic after which a connection is closed: the longest that Bun supports, and longer than every wait.
 */
export const CONNECTION_IDLE_S = 255;
/** Milliseconds between two checks of all request deadlines. This is the precision of timeouts; no request needs a timer of its own. */
export const ALARM_TICK_MS = 50;
/** Milliseconds in which requests in flight may finish when the node stops. */
export const STOP_GRACE_MS = 10_000;
/** Maximum number of topics that have metrics of their own. The metrics sum up all others, which keeps the scrape small. */
export const METRIC_TOPICS_MAX = 200;
/** Maximum number of (consumer group, partition) pairs that have metrics of their own. Other groups have their sum. */
export const METRIC_GROUPS_MAX = 500;
/** Maximum number of nodes of a cluster: each additional node is one more to replicate to and to wait for. */
export const CLUSTER_NODES_MAX = 9;
/** The highest election priority of a node. Of the nodes that could lead, the node with the highest priority becomes leader. */
export const NODE_PRIORITY_MAX = 1000;
/** The most bytes of the newest log entries that stay in memory, so that consumers and followers that keep up need no disk read. */
export const TAIL_BUFFER_BYTES = 33_554_432;
/** Smallest size of a segment file in bytes: file names are numbered, and each file costs an open handle or a mapping. */
export const SEGMENT_BYTES_MIN = 1_048_576;
/** Largest size of a segment file in bytes: positions in a segment are 32-bit. */
export const SEGMENT_BYTES_MAX = 1_073_741_824;
/** Maximum bytes that a log entry adds to the request body in it: the headers of the entry, of each partition's batch, and of each record. */
export const ENTRY_OVERHEAD_BYTES_MAX = 131_072;
/** Most bytes that `max.message.bytes` can allow: a batch is stored in one log entry, which has at most 64 MiB. */
export const MESSAGE_BYTES_MAX = 67_108_864 - ENTRY_OVERHEAD_BYTES_MAX;

assert(CONSUME_BYTES_DEFAULT <= CONSUME_BYTES_MAX, "The default reply must fit the largest reply");
assert(
  CONSUME_RECORDS_DEFAULT <= CONSUME_RECORDS_MAX,
  "The default list must fit the largest list",
);
assert(
  WAIT_MS_MAX < CONNECTION_IDLE_S * 1000,
  "A long poll must end before its connection is idle",
);
assert(
  WRITE_TIMEOUT_MS_MAX < CONNECTION_IDLE_S * 1000,
  "A write must end before its connection is idle",
);
assert(
  TAIL_KEEP_ALIVE_MS < CONNECTION_IDLE_S * 1000,
  "A tail must send a keep-alive before its connection is idle",
);
assert(
  STREAM_TIME_MS_MAX < CONNECTION_IDLE_S * 1000,
  "A query must end before its connection is idle",
);
assert(BODY_SILENCE_MS % ALARM_TICK_MS === 0, "Deadlines must be whole ticks");
assert(
  RECORD_HEADERS_BYTES_MAX + KEY_BYTES_MAX < ENTRY_OVERHEAD_BYTES_MAX,
  "The overhead of an entry must cover one record's key and headers",
);

/** The session of a member of a consumer group: its limits and its default, in milliseconds. */
export const SESSION_MS_MIN = 100;
export const SESSION_MS_MAX = 3_600_000;
export const SESSION_MS_DEFAULT = 30_000;
/** The default session of a member of Kafka's consumer protocol, as in Kafka. */
export const CONSUMER_SESSION_MS_DEFAULT = 45_000;

/** Bytes that Kafka's clients have sent and that may wait for their turn, besides the requests in flight. */
export const kafkaInputBytes = (inflightBytesMax: number): number =>
  Math.max(4_194_304, Math.floor(inflightBytesMax / 2));

/** The default of `RF_RECORD_BYTES_MAX`. */
export const RECORD_BYTES_DEFAULT = 1_048_576;
