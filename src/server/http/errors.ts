// The table of errors: every code with its status, its message and the page in the docs that explains it.
// Only this file creates replies with `"ok": false`.

import { generatedTokenHint } from "../../base/config/mod.ts";
import type { ErrorCode, Refusal } from "../../base/model/errors.ts";
import { looksExpired, tokenOf } from "../serving/mod.ts";
import { FORWARDED_BY } from "./forward/heads.ts";
import { statusReply } from "./ingest/otlp/replies.ts";
import { isIngest, isOtlp, targetOf } from "./target.ts";

/** The HTTP status, default message and documentation link of an error code. */
export interface ErrorSpec {
  readonly status: number;
  /** The default error message, used when a refusal has no message of its own. */
  readonly message: string;
  /** The documentation page and heading that explain the error, relative to the base URL of the docs. */
  readonly docs: string;
}

const spec = (status: number, message: string, docs?: string) => ({ status, message, docs });

const TABLE: Readonly<
  Record<ErrorCode, { status: number; message: string; docs: string | undefined }>
> = {
  invalid_json: spec(400, "Request body must be a JSON object"),
  missing_fields: spec(400, "Required fields are missing"),
  // The published API example of `missing_topic` links to the produce documentation, so this link must not point to the list of errors.
  missing_topic: spec(400, "Topic name is required", "api/produce"),
  missing_source: spec(400, "Source is required"),
  missing_join_keys: spec(400, "Join keys are required"),
  invalid_parameter: spec(400, "Parameter is invalid"),
  invalid_schema: spec(400, "Schema is invalid"),
  invalid_sql: spec(400, "SQL statement is invalid"),
  invalid_otlp: spec(400, "Request body is no export of OTLP"),
  invalid_cursor: spec(400, "Cursor is invalid"),
  unknown_field: spec(400, "Field is in no record"),
  no_valid_messages: spec(400, "Request body has no messages: every line is empty"),
  unauthorized: spec(401, "Authorization header must carry a known bearer token"),
  invalid_signature: spec(401, "Signature of the webhook is not valid"),
  forbidden: spec(403, "Token does not allow this request"),
  not_found: spec(404, "Nothing is stored under this name"),
  topic_not_found: spec(404, "Topic does not exist"),
  partition_not_found: spec(404, "Partition does not exist"),
  schedule_not_found: spec(404, "Schedule does not exist"),
  route_not_found: spec(404, "No route has this path"),
  method_not_allowed: spec(405, "Route does not support this method"),
  cas_mismatch: spec(409, "Current value is not the expected one"),
  not_a_counter: spec(409, "Value of the key is not a whole number"),
  topic_exists: spec(409, "Topic exists with other settings"),
  topic_closed: spec(409, "Topic is closed"),
  topic_in_use: spec(409, "Closing the topic would strand something"),
  node_exists: spec(409, "Node or address belongs to the cluster already"),
  offset_mismatch: spec(409, "Record would not get the expected offset"),
  out_of_sequence: spec(409, "Batch does not continue the sequence of its producer"),
  stale_epoch: spec(409, "Producer has a newer epoch"),
  wrong_group_mode: spec(409, "Group is not of the mode that this needs"),
  lease_expired: spec(409, "Another worker may have the message"),
  partition_reassigned: spec(409, "Another member of the group may have the partition"),
  change_in_progress: spec(409, "Another change is in progress"),
  confirmation_needed: spec(409, "Request would do harm unless it is meant"),
  redirect_to_leader: spec(307, "Writes go to the leader"),
  offset_out_of_range: spec(410, "Offset was removed by retention"),
  payload_too_large: spec(413, "Request is too large"),
  unsupported_encoding: spec(415, "Content-Encoding is not known"),
  unsupported_media_type: spec(415, "Content-Type is not supported"),
  nothing_stored: spec(422, "No event of the request can be stored"),
  idempotency_key_reused: spec(422, "Idempotency key was used for another request"),
  limit_exceeded: spec(422, "Request exceeds a limit"),
  event_time_ahead: spec(422, "Event time is too far ahead"),
  event_time_behind: spec(422, "Event time is too far in the past"),
  undecodable_record: spec(422, "Record cannot be decoded"),
  rate_limited: spec(429, "Token is over its rate limit"),
  not_leader: spec(503, "No leader is known"),
  no_quorum: spec(503, "Leader cannot reach a majority"),
  not_ready: spec(503, "Node is not ready"),
  overloaded: spec(503, "Node has too much work in flight"),
  bucket_unavailable: spec(503, "Bucket with the records cannot be read"),
  timeout: spec(504, "Write was not committed in time"),
  disk_full: spec(507, "Disk is full: the node takes no new records"),
  records_damaged: spec(500, "Records are damaged on the disk"),
  records_missing: spec(500, "Records are missing from the bucket"),
  sql_unavailable: spec(501, "Node cannot run SQL"),
  internal_error: spec(500, "Node failed to handle the request"),
};

/** The HTTP status, default message and documentation link of every error code. Frozen. */
export const ERRORS: Readonly<Record<ErrorCode, ErrorSpec>> = Object.freeze(
  Object.fromEntries(
    Object.entries(TABLE).map(([code, { docs, ...rest }]) => [
      code,
      Object.freeze({ ...rest, docs: docs ?? `reference/errors#${code}` }),
    ]),
  ) as Record<ErrorCode, ErrorSpec>,
);

/** Creates the HTTP error replies for refused requests. */
export class ErrorReplies {
  /** Told of each refusal whose request is known. */
  onRefused: (request: Request, refusal: Refusal) => void = () => undefined;
  /** Told of each 503. Returns whether the reply ends its connection. */
  dismiss: (request: Request | undefined) => boolean = () => false;
  readonly #docsUrl: string;
  readonly #redirectStatus: 307 | 308 | "never";
  readonly #onFailedLogin: ((request: Request, why: string) => void) | undefined;
  readonly #loginHint: string;

  /**
   * @param docsUrl Base URL of the `docs` links, without a slash at the end.
   * @param redirectStatus Status of redirects to the leader. `never`: clients are asked to repeat the request instead.
   * @param onFailedLogin Told of each request whose token is refused, unless it has only expired: that is how clients learn to renew it.
   * @param tokenPath The file of the generated token, which each refusal of a token then names.
   */
  constructor(
    docsUrl: string,
    redirectStatus: 307 | 308 | "never" = 307,
    onFailedLogin?: (request: Request, why: string) => void,
    tokenPath?: string,
  ) {
    this.#loginHint = tokenPath === undefined ? "" : `. ${generatedTokenHint(tokenPath)}`;
    this.#onFailedLogin = onFailedLogin;
    this.#docsUrl = docsUrl;
    this.#redirectStatus = redirectStatus;
  }

  /**
   * Creates the reply to a refused request. Every error has the same first four fields, followed by the extra fields of the
   * refusal.
   * @param request The refused request: a redirect points to the same path on the leader.
   */
  reply(refusal: Refusal, request?: Request, headers?: Readonly<Record<string, string>>): Response {
    const { docs } = ERRORS[refusal.code];
    const status = statusOf(refusal, request);
    if (request !== undefined) this.onRefused(request, refusal);
    const isExpired =
      refusal.code === "unauthorized" &&
      (refusal.fields?.["expired"] === true || hasExpiredToken(request));
    const body = {
      ok: false,
      error: refusal.code,
      message: shortened(refusal.message ?? defaultMessage(refusal.code, request)),
      docs: `${this.#docsUrl}/${docs}`,
      ...refusal.fields,
      ...(isExpired && { expired: true }),
    };
    if (refusal.code === "unauthorized" && !isExpired && request?.headers.has("authorization"))
      this.#onFailedLogin?.(request, body.message);
    if (refusal.code === "unauthorized") body.message += this.#loginHint;
    if (refusal.code === "redirect_to_leader") {
      const { leader_url: leaderUrl } = refusal.fields ?? {};
      // Do not redirect when the leader's address is unknown: the client would be sent to this node again and again.
      if (typeof leaderUrl !== "string" || leaderUrl === "") return this.reply(LEADER_UNKNOWN);
      if (this.#redirectStatus === "never") return this.reply(LEADER_CHANGED);
      return this.#redirect(
        this.#redirectStatus,
        body,
        `${leaderUrl}${request === undefined ? "/" : targetOf(request.url)}`,
      );
    }
    const all = { ...headersOf(status, refusal), ...headers };
    if (status === 503 && this.dismiss(request)) all["connection"] = "close";
    // A follower must recognise that its leader is none.
    const isForFollower = refusal.code === "not_leader" && request?.headers.has(FORWARDED_BY);
    // OTLP has only 400 for data that can never be accepted.
    if (request !== undefined && isOtlp(request.url) && !isForFollower)
      return statusReply(
        request,
        status === 422 ? 400 : status,
        `${refusal.code}: ${body.message}`,
        all,
      );
    return new Response(`${JSON.stringify(body)}\n`, {
      status,
      headers: { "content-type": "application/json", ...all },
    });
  }

  #redirect(status: 307 | 308, body: object, location: string): Response {
    const fields = { ...body, retry_after: RETRY_AFTER_S, redirect: { status, location } };
    return new Response(`${JSON.stringify(fields)}\n`, {
      status,
      headers: {
        "content-type": "application/json",
        "retry-after": String(RETRY_AFTER_S),
        location,
      },
    });
  }
}

/** The statuses after which every sender at ingest tries again: OTLP allows no other. */
const RETRIED = [502, 503, 504];

function statusOf({ code }: Refusal, request: Request | undefined): number {
  const { status } = ERRORS[code];
  return status >= 500 && !RETRIED.includes(status) && isIngest(request?.url ?? "") ? 503 : status;
}

const LEADER_UNKNOWN: Refusal = {
  code: "not_leader",
  message: "The address of the leader is not known yet",
};

/** The refusal of a request that reached a former leader, for a client that is not redirected. */
export const LEADER_CHANGED: Refusal = {
  code: "not_leader",
  message: "The leader changed while the request arrived, and nothing of it is stored",
};

/** Maximum length of an error message in characters. A message can quote a very long name from the request. */
const MESSAGE_CHARS_MAX = 1000;

/** Cuts the middle out of an error message that is too long: the reason is usually at its start, and the position at its end. */
function shortened(message: string): string {
  if (message.length <= MESSAGE_CHARS_MAX) return message;
  const half = MESSAGE_CHARS_MAX / 2;
  return `${message.slice(0, half).toWellFormed()}…${message.slice(-half).toWellFormed()}`;
}

/** Whether a request's header has a short-lived token whose time is over. */
const hasExpiredToken = (request: Request | undefined): boolean =>
  looksExpired(tokenOf(request?.headers.get("authorization") ?? "") ?? "");

/** Returns the default error message for a refusal that has no message of its own. */
function defaultMessage(code: ErrorCode, request: Request | undefined): string {
  if (code !== "unauthorized" || request === undefined) return ERRORS[code].message;
  if (!request.headers.has("authorization") && /[?&]access_token=/.test(request.url))
    return "The access_token has expired or is not valid here: only tails and watches take one, from POST /auth/token";
  if (hasExpiredToken(request))
    return "The token in the Authorization header has expired. POST /auth/token makes a new one";
  if (request.headers.has("authorization"))
    return "The token in the Authorization header is not known. The header has the form: Bearer TOKEN. With Basic, the password is the token";
  return /\/swagger(\?|$)/.test(request.headers.get("referer") ?? "")
    ? "The Authorization header is missing: press Authorize at the top of the page, and enter a token"
    : "The Authorization header is missing. Many clients drop it when a redirect leads to another host or port";
}

/** Seconds after which a client should retry, when no better value is known. */
const RETRY_AFTER_S = 1;

function headersOf(status: number, { fields }: Refusal): Record<string, string> {
  if (status === 401) return { "www-authenticate": "Bearer" };
  if (status !== 503 && status !== 429) return {};
  const { retry_after: retryAfter = RETRY_AFTER_S, limit } = fields ?? {};
  // The connections of refused streams would take the room that their limit keeps for others.
  return { "retry-after": String(retryAfter), ...(limit === "streams" && { connection: "close" }) };
}
