// The limits of a sandbox, each with its reason. They cannot be configured.

/** Maximum number of visitors with a node at the same time: each node takes about 90 MiB of memory. */
export const VISITORS_MAX = 8;
/** Maximum number of visitors from one IP address, so that one client cannot fill the sandbox. */
export const VISITORS_PER_CLIENT_MAX = VISITORS_MAX / 2;
/** Maximum number of crash tests at the same time: each starts up to three nodes and uses one core. */
export const PROOFS_MAX = 1;
/** Milliseconds between two crash tests of one visitor, so that others get a turn. */
export const PROOF_PAUSE_MS = 3000;
/** Milliseconds without a request after which a visit ends. While it is visible, the page sends one every second. */
export const IDLE_MS_MAX = 10 * 60_000;
/** Maximum duration of a visit in milliseconds. */
export const VISIT_MS_MAX = 60 * 60_000;
/** Milliseconds between two checks for ended visits. */
export const SWEEP_MS = 5000;
/** Requests per second of one visitor, and the burst: the page sends one per second, and one per click. */
export const CALLS_PER_SECOND = 20;
export const CALLS_BURST = 40;
/** New visits per minute by all visitors together, and the burst: each starts a process. */
export const VISITS_PER_MINUTE = 60;
export const VISITS_BURST = 2 * VISITORS_MAX;
/** Size of one request to the sandbox in bytes: an escaped value and its other fields. */
export const REQUEST_BYTES_MAX = 65_536;
/** Size of a record's value in bytes. */
export const VALUE_BYTES_MAX = 8192;
/**
 * Bytes that one visitor may write in total: the node needs a few times as much disk space, including preallocated files.
 */
export const VISITOR_BYTES_MAX = 4 << 20;
/** Maximum number of topics of one visitor: the list must fit on the page. */
export const TOPICS_MAX = 8;
/** Maximum number of partitions of one topic. */
export const PARTITIONS_MAX = 8;
/** Maximum bytes that are retained per partition. */
export const PARTITION_BYTES_MAX = 1 << 18;
/** Maximum number of records in one consume reply. */
export const CONSUME_RECORDS_MAX = 20;
/** Timeout of a request to a visitor's node in milliseconds. */
export const CALL_MS_MAX = 10_000;

/** The settings of each visitor's node. */
export const NODE_SETTINGS: Readonly<Record<string, string>> = {
  RF_HTTP_ADDR: "127.0.0.1:0",
  // Topics are created only by the sandbox, which limits their number and size.
  RF_AUTO_CREATE_TOPICS: "0",
  RF_LOG_LEVEL: "info",
  RF_SEGMENT_BYTES: "1048576",
  RF_BODY_BYTES_MAX: "65536",
  RF_RECORD_BYTES_MAX: String(VALUE_BYTES_MAX),
  RF_INFLIGHT_BYTES: "1048576",
  RF_IDEMPOTENCY_KEYS_MAX: "1000",
  RF_KV_BYTES: "1048576",
  RF_SHARED_ENTRIES: "1000",
  RF_ROCKET_BYTES: "2097152",
  RF_ROCKET_PARTITION_BYTES: "2097152",
};
