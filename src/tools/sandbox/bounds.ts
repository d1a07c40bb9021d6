// The limits of the sandbox (the public web page with trial nodes), each with its reason. They cannot be configured.

/** Maximum number of sandbox visitors with their own node at the same time: each node takes about 90 MiB of memory. */
export const VISITORS_MAX = 8;
/** Maximum number of visitors from one IP address, so that one client cannot fill the sandbox. */
export const VISITORS_PER_CLIENT_MAX = VISITORS_MAX / 2;
/** Maximum number of concurrent crash tests in the sandbox: each starts up to three nodes and uses one core. */
export const PROOFS_MAX = 1;
/** Minimum milliseconds between two crash tests of one sandbox visitor, so that other visitors get a chance. */
export const PROOF_PAUSE_MS = 3000;
/** Milliseconds without a request after which a sandbox visit ends. A visible sandbox page sends a request every second. */
export const IDLE_MS_MAX = 10 * 60_000;
/** Maximum duration of a sandbox visit in milliseconds. */
export const VISIT_MS_MAX = 60 * 60_000;
/** Milliseconds between two checks for expired sandbox visits. */
export const SWEEP_MS = 5000;
/** Rate limit and burst of one sandbox visitor's requests per second. The page sends one request per second and one per click. */
export const CALLS_PER_SECOND = 20;
export const CALLS_BURST = 40;
/** Rate limit and burst of new sandbox visits per minute, for all visitors together: each visit starts a node process. */
export const VISITS_PER_MINUTE = 60;
export const VISITS_BURST = 2 * VISITORS_MAX;
/** Maximum size of one request to the sandbox in bytes: enough for a JSON-escaped record value and the other fields. */
export const REQUEST_BYTES_MAX = 65_536;
/** Maximum size in bytes of a record value that a sandbox visitor writes. */
export const VALUE_BYTES_MAX = 8192;
/** Bytes that one sandbox visitor may write in total. The node needs a few times as much disk space, including preallocated files. */
export const VISITOR_BYTES_MAX = 4 << 20;
/** Maximum number of topics of one sandbox visitor: the list of topics must fit on the page. */
export const TOPICS_MAX = 8;
/** Maximum number of partitions of one topic in the sandbox. */
export const PARTITIONS_MAX = 8;
/** Retention limit in bytes of each partition in the sandbox. */
export const PARTITION_BYTES_MAX = 1 << 18;
/** Maximum number of records in one consume reply of the sandbox. */
export const CONSUME_RECORDS_MAX = 20;
/** Timeout of the sandbox's requests to a visitor's node, in milliseconds. */
export const CALL_MS_MAX = 10_000;

/** The settings of the node that the sandbox starts for each visitor. */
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
