// The limits of Kafka's connections. `docs/reference/configuration.md` has those that settings change.

/** A request of up to this many bytes needs no memory from the budget, so heartbeats pass while it is used up. It is also the limit before authentication. */
export const SMALL_REQUEST_BYTES = 16_384;
/** A request above this many bytes waits in line for its memory. The default requests of most clients are below it. */
export const LARGE_REQUEST_BYTES = 2_097_152;
/** The share of the memory for requests that several large ones may take together. */
export const LARGE_REQUESTS_SHARE = 0.75;
/** A Produce request lets others go first after this many bytes of records. */
export const TURN_BYTES = 2_097_152;
/** Most bytes of one read of records. It has room for a full batch of a producer, which would otherwise be read in parts. */
export const SCAN_STEP_BYTES = 1_179_648;
/** Such a read plans for this many times the partitions that the one before it has reached, and at least for so many. */
export const SCAN_PLAN_FACTOR = 2;
export const SCAN_PLAN_MIN = 16;
/** Bytes of the first read of a search by time in one partition. */
export const SEARCH_FIRST_BYTES = 4096;
/** A batch that has shrunk by more than this factor is converted, which bounds how far opening can enlarge a file. */
export const WHOLE_RATIO_MAX = 64;
/** Partitions whose chunks are smaller on average are read together, at most so many, if the reply has at least so much room. */
export const SET_CHUNK_BYTES = 32_768;
export const SET_PARTITIONS_MAX = 2048;
export const SET_ROOM_BYTES = 262_144;
/** They get at most this much of a reply, because their small buffers are not reused. */
export const SET_BYTES_MAX = 4_194_304;
/** The bytes that a short read of one partition asks for. It gets at least one chunk. */
export const SHORT_READ_BYTES = 8192;
/** A partition's part of a reply ends with a stored batch if less than this share of its room is left. */
export const FETCH_SLACK_SHARE = 1 / 8;
/** Bytes that a waiting Fetch keeps: for itself, for each topic besides its name, and for each partition. */
export const FETCH_KEPT_BYTES = { request: 2048, topic: 512, partition: 112 } as const;
/** Longest pause in milliseconds of a connection whose Fetch has found no room to wait. Its client would ask again at once. */
export const REST_MS = 250;
/** Requests besides Produce and Fetch that a new connection may make above its token's rate limit. */
export const FIRST_REQUESTS = 8;
/** Requests per second that the connection of a group's member may make above the rate limit, and how many it can save up. */
export const MEMBER_REQUESTS_PER_S = 100;
export const MEMBER_REQUESTS_MAX = 1000;
/** Longest wait in milliseconds of a member's Produce or Fetch for the rate limit. */
export const MEMBER_WAIT_MS = 1000;
/** Decoded lists take about this many times the bytes of their request. */
export const DECODED_FACTOR = 8;
/** A socket is not read while this many of its bytes wait for their turn. */
export const PARKED_BYTES_MAX = 65_536;
/** Most batches of one connection that wait for the log before its next request begins. */
export const IN_FLIGHT_MAX = 1024;
/** Milliseconds in which a client must authenticate. */
export const AUTHENTICATION_MS = 10_000;
/** Milliseconds without a request after which a connection is closed, as Kafka's brokers do. */
export const IDLE_MS = 600_000;
/** Milliseconds in which a client must take some of its reply. */
export const STALL_MS = 60_000;
/** Milliseconds for which the requests of a client that has left, or of a node that stops, are still worked on. */
export const LAST_REQUESTS_MS = 2000;
/** Milliseconds between two checks of all connections for deadlines and tokens. */
export const CHECK_MS = 250;
/** The buffer in which replies are encoded is kept up to this size. */
export const KEPT_REPLY_BYTES = 4_194_304;
/** Buffers from this size on are reused, and sent without a copy. */
export const POOLED_BYTES_MIN = 32_768;
/** Converted records that are kept for other readers: most bytes, which count against `KAFKA_BUFFER_BYTES`, and most milliseconds. */
export const SHARED_RANGES_BYTES = 16_777_216;
export const SHARED_RANGES_MS = 2000;
/** Most bytes of those that were read ahead, and that nobody has asked for yet. */
export const READ_AHEAD_BYTES = 10_485_760;
/** Minimum milliseconds between two log lines about connections that were closed for the same reason. */
export const SAY_INTERVAL_MS = 10_000;
/** Up to this many waiting connections try again after every reply. More do so only at the node's ticks. */
export const EAGER_WAITERS_MAX = 256;
/** When waiting input exceeds its memory, connections are closed until this share of it is used. */
export const PARKED_SHARE_LEFT = 0.9;
/** Milliseconds after which a request with a long list lets others go first. */
export const STEP_MS = 5;
/** Bytes of requests other than Produce and Fetch that begin in one pass of the event loop. */
export const PASS_LIST_BYTES = 131_072;
/** A request of up to this many bytes does not count towards them, so heartbeats and logins never wait. */
export const SHORT_LIST_BYTES = 1024;
/** About the bytes of one partition in a Fetch, by which its size tells its width before it is decoded. */
export const FETCH_PARTITION_BYTES = 32;
/** Most topics that one step of a request creates or changes. Each step has a log entry of its own. */
export const STEP_TOPICS = 1000;
/** Such a step also ends after about this many characters of names and settings. */
export const STEP_CHARS = 262_144;
/** Most positions that a request stores or deletes in one step, which is one log entry. A Fetch with more rests before it reads. */
export const STEP_POSITIONS = 10_000;
/** Each batch of a Produce request counts so many bytes towards its turn, besides its own. */
export const BATCH_TURN_BYTES = 2048;
/** Most records that one reply to Produce names as the causes of errors. */
export const REPLY_CULPRITS_MAX = 10_000;
/** Most partitions in a reply to DescribeTopicPartitions, as in Kafka. */
export const PAGE_PARTITIONS_MAX = 2000;
