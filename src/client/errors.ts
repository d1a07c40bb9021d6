// The one error that calls of the client throw.

import type { ErrorCode } from "../base/model/errors.ts";

/**
 * Why a call failed: a code of the HTTP API, or one of the client's own. `unreachable`: no node answered in time.
 * `bad_reply`: something answered that is not a node, such as a proxy. `handler_timeout`, `stopped`, `cancelled`: a
 * handler was aborted.
 * `task_failed`, `result_unavailable`, `timed_out`: a task has no result.
 * `stream_failed`: the writer of a stream has failed, so its chunks are only a part.
 * `webhook_failed`, `address_refused`: `deliver` got no 2xx, or did not connect to an address that is not public.
 */
export type AyderErrorCode =
  | ErrorCode
  | "unreachable"
  | "bad_reply"
  | "handler_timeout"
  | "stopped"
  | "cancelled"
  | "task_failed"
  | "result_unavailable"
  | "timed_out"
  | "stream_failed"
  | "webhook_failed"
  | "address_refused";

/** A call has failed. */
export class AyderError extends Error {
  override readonly name = "AyderError";
  readonly code: AyderErrorCode;
  /** The HTTP status; 0 when there was no reply. */
  readonly status: number;
  /** The node's error reply, with members such as `current`, `failed` and `outcome`. */
  readonly reply: Readonly<Record<string, unknown>>;

  constructor(
    code: AyderErrorCode,
    message: string,
    { status = 0, reply = {}, cause }: Partial<Pick<AyderError, "status" | "reply" | "cause">> = {},
  ) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
    this.status = status;
    this.reply = reply;
  }

  /** Whether the write may be stored, now or later. After any other error it is not. */
  get isOutcomeUnknown(): boolean {
    return this.reply["outcome"] === "unknown";
  }

  /** Whether the same call may soon succeed. */
  get isRetriable(): boolean {
    return this.isPassing;
  }

  /** The same as `isRetriable`. */
  get isPassing(): boolean {
    if (this.code === "unreachable") return !isUntrusted(this.cause);
    return [307, 308, 429, 502, 503, 504].includes(this.status);
  }
}

/** Whether a loop should go on after this error. An operator can mend a full disk or damaged records while it waits. */
export const isTransient = (error: unknown): boolean =>
  error instanceof AyderError && (error.isPassing || error.status >= 500);

/** Whether the node has no room for more keys. */
export const isKeysFull = ({ reply }: AyderError): boolean =>
  reply["setting"] === "RF_SHARED_ENTRIES" || reply["setting"] === "RF_KV_BYTES";

/** A `catch` that lets errors with these codes pass as undefined. */
export const unless =
  (...codes: readonly AyderErrorCode[]) =>
  (error: unknown): undefined => {
    if (!(error instanceof AyderError && codes.includes(error.code))) throw error;
  };

/** Why a handler is aborted at its time limit. */
export const timedOut = (limitMs: number): AyderError =>
  new AyderError("handler_timeout", `The handler has not ended within its limit of ${limitMs} ms`);

/** Why a handler is aborted by `stop`. */
export const stopped = (): AyderError => new AyderError("stopped", "The time of stop() is over");

/** Why a handler is aborted by a cancellation of its job. */
export const cancelled = (): AyderError => new AyderError("cancelled", "The job was cancelled");

/** An error and its causes, the innermost last. */
export function chainOf(error: unknown): Partial<Record<"code" | "message" | "stack", unknown>>[] {
  const chain = [];
  // The causes may form a circle.
  for (
    let next = error;
    next !== undefined && next !== null && chain.length < 8;
    next = Object(next).cause
  )
    chain.push(typeof next === "object" ? next : { message: String(next) });
  return chain;
}

/** The code that Node or Bun has given an error or one of its causes, such as `ECONNREFUSED`; empty without one. */
export const codeOf = (error: unknown): string =>
  String(chainOf(error).find(({ code }) => typeof code === "string")?.code ?? "");

/** The innermost message of an error, with its code. Node's `fetch` itself says only "fetch failed". */
export function causeOf(error: unknown): string {
  const text = String(chainOf(error).findLast(({ message }) => message)?.message ?? error);
  return text.includes(codeOf(error)) ? text : `${text} (${codeOf(error)})`;
}

/** Whether TLS has failed in a way that another attempt does not mend. */
export const isUntrusted = (error: unknown): boolean =>
  /CERT|SELF_SIGNED|UNABLE_TO_VERIFY|WRONG_VERSION_NUMBER/.test(codeOf(error));
