// Checks of every reply during a fuzzing run: it has a documented format and belongs to its request.

import { ERROR_CODES, type ErrorCode } from "../../../src/base/model/errors.ts";
import { ERRORS } from "../../../src/server/http/errors.ts";
import { type FuzzRequest, MARKER } from "./requests.ts";
import type { WireReply } from "./wire.ts";

/** Status codes that Bun's HTTP server itself sends, without a body. The server then closes the connection. */
const BARE = new Set([400, 413, 414, 417, 431, 501, 505]);
/** 5xx errors that a healthy but busy single node may return. */
const MAY_FAIL: ReadonlySet<string> = new Set([
  "overloaded",
  "not_ready",
  "no_quorum",
  "timeout",
  "disk_full",
]);
/** Errors whose message may quote stored records, and therefore data from other requests. */
const SHOWS_STORED: ReadonlySet<string> = new Set(["undecodable_record"]);

/** OTLP prescribes a `Status` for its errors. Its message begins with our code. */
function asOurs(fields: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  if (typeof fields["code"] !== "number") return fields;
  const [, error, message] = /^(\w+): (.*)/s.exec(String(fields["message"])) ?? [];
  return { ok: false, error, message, docs: "" };
}

/** Counts the replies to fuzzed requests by HTTP status, and collects the faults found in them. */
export class FuzzOracle {
  readonly faults: string[] = [];
  readonly statuses = new Map<string, number>();
  replies = 0;

  /** Records a fault that the fuzzer found. Only the first 50 are kept. */
  fault(text: string): void {
    if (this.faults.length < 50) this.faults.push(text.slice(0, 2000));
  }

  /**
   * Checks that a reply to a fuzzed request has a documented format and belongs to its request.
   * @param request The request of this reply; undefined if it is unknown, for example after damaged bytes.
   */
  judge(reply: WireReply, request: FuzzRequest | undefined, context: string): void {
    this.replies += 1;
    const { status, body, headers } = reply;
    const complain = (what: string): void =>
      this.fault(`${context}: ${what}: ${status} ${body.slice(0, 300)} to ${text(request)}`);
    if (status < 400) {
      this.#count(String(status));
      return;
    }
    if (body === "" && (BARE.has(status) || request?.method === "HEAD")) {
      this.#count(`${status} bare`);
      return;
    }
    if (headers.get("content-type") !== "application/json") {
      complain("an error that is no JSON");
      return;
    }
    let fields: Readonly<Record<string, unknown>>;
    try {
      fields = JSON.parse(body) as Readonly<Record<string, unknown>>;
    } catch {
      complain("an error that does not parse");
      return;
    }
    // Replies of `/ready` have their own format, not the common format of errors.
    if (fields["ready"] === false) return;
    const { ok, error, message, docs } = asOurs(fields);
    this.#count(`${status} ${String(error)}`);
    if (ok !== false || typeof message !== "string" || message === "" || typeof docs !== "string")
      complain("not the form of errors");
    if (!ERROR_CODES.includes(error as ErrorCode)) {
      complain("an unknown code");
      return;
    }
    if (ERRORS[error as ErrorCode].status !== status) complain("a status that is not the code's");
    if (status >= 500 && !MAY_FAIL.has(String(error))) complain("a failure of the node");
    if (request === undefined || SHOWS_STORED.has(String(error))) return;
    const shown: readonly string[] = body.match(MARKER) ?? [];
    if (shown.some((marker) => marker !== request.marker)) complain("another request's marker");
    if (request.echoes.includes(String(error)) && !shown.includes(request.marker))
      complain("an error without the request's marker");
  }

  #count(key: string): void {
    this.statuses.set(key, (this.statuses.get(key) ?? 0) + 1);
  }
}

const text = (request: FuzzRequest | undefined): string =>
  request === undefined ? "spoiled bytes" : Buffer.from(request.bytes).toString("latin1", 0, 600);
