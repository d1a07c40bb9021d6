// Every reason for which a request can be refused: a closed list, shared by the code that decides and the HTTP API.

/** The error codes that a client can see in a response's `error` field. `http/errors.ts` gives each a status, a message and a docs heading. */
export const ERROR_CODES = [
  "invalid_json",
  "missing_fields",
  "missing_topic",
  "missing_source",
  "missing_join_keys",
  "invalid_parameter",
  "invalid_schema",
  "invalid_sql",
  "invalid_otlp",
  "invalid_cursor",
  "unknown_field",
  "no_valid_messages",
  "unauthorized",
  "invalid_signature",
  "forbidden",
  "not_found",
  "topic_not_found",
  "partition_not_found",
  "schedule_not_found",
  "route_not_found",
  "method_not_allowed",
  "cas_mismatch",
  "not_a_counter",
  "topic_exists",
  "topic_closed",
  "topic_in_use",
  "node_exists",
  "offset_mismatch",
  "out_of_sequence",
  "stale_epoch",
  "wrong_group_mode",
  "lease_expired",
  "partition_reassigned",
  "change_in_progress",
  "confirmation_needed",
  "redirect_to_leader",
  "offset_out_of_range",
  "payload_too_large",
  "unsupported_encoding",
  "unsupported_media_type",
  "nothing_stored",
  "idempotency_key_reused",
  "limit_exceeded",
  "event_time_ahead",
  "event_time_behind",
  "undecodable_record",
  "rate_limited",
  "not_leader",
  "no_quorum",
  "not_ready",
  "overloaded",
  "bucket_unavailable",
  "timeout",
  "disk_full",
  "records_damaged",
  "records_missing",
  "sql_unavailable",
  "internal_error",
] as const;

/** An error code that a client can receive. */
export type ErrorCode = (typeof ERROR_CODES)[number];

/**
 * Why a request was refused: an error code, a message if the code's default message is not enough, and extra fields under
 * their names in the JSON response.
 */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message?: string;
  readonly fields?: Readonly<
    Record<
      string,
      string | number | boolean | null | readonly string[] | Readonly<Record<string, number>>
    >
  >;
}

/** Creates the error value for a refused request. The message should name the object, its value, and the limit with its unit. */
export const refuse = (code: ErrorCode, message?: string, fields?: Refusal["fields"]): Refusal => ({
  code,
  ...(message !== undefined && { message }),
  ...(fields !== undefined && { fields }),
});

/** Whether a refusal is one of a node that does not lead, or not yet. A write with an unknown outcome gets `timeout`. */
export const isForLeader = ({ code }: Refusal): boolean =>
  code === "redirect_to_leader" || code === "not_leader" || code === "not_ready";
