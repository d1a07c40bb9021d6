// Sends requests to a cluster: finds and follows its leader, and repeats what may be repeated until
// the deadline of the call.
//
// `#repeat` is the loop of every call:
//
// 1. It sends the request to the current node. The attempt ends at the deadline, or earlier if the
//    node answers not even a health check (`SilenceWatch`).
// 2. It throws if the error is permanent. If the token comes from a function, it renews a refused
//    token before it gives up.
// 3. `#turnAway` chooses the next node: the leader that a redirect names, or else the next of the
//    list. If redirects cannot be followed, later requests ask the nodes to forward them.
// 4. It pauses, with a growing and random delay, and tries again.
//
// Once an attempt of a write has an unknown outcome, `mayBeStored` stays set. The call is then
// repeated only if it `isRepeatable`, and its error says `outcome: "unknown"`, whatever later
// attempts answer.

import {
  AyderError,
  type AyderErrorCode,
  causeOf,
  codeOf,
  isKeysFull,
  isUntrusted,
} from "./errors.ts";
import { isControlFlow, noStore } from "./hosts.ts";
import type { LateReplies } from "./late-replies.ts";
import { bodyOf } from "./messages.ts";
import { fragilePathOf } from "./paths.ts";
import { roundedIn } from "./rounding.ts";
import { ownConnection, SilenceWatch } from "./silence.ts";
import { untraced } from "./untraced.ts";
import { after, onAbort, orAbort, pause } from "./waiting.ts";

/** How a client reaches a cluster. */
export interface ClusterOptions {
  /** The HTTP addresses of some or all nodes. Default: `http://localhost:1109`. */
  readonly nodes?: readonly string[] | undefined;
  /**
   * The bearer token. Default: `dev`. A function is called for the first request, and again when a node refuses its token.
   * While it returns an expired one, a call waits for up to `timeoutMs`.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  /** Gets each warning of the nodes or the client once. Default: `console.warn`. */
  readonly onWarning?: ((text: string) => void) | undefined;
  /** The deadline of each call, with all its attempts. Default: 30,000. */
  readonly timeoutMs?: number | undefined;
  /** A node that sends nothing for twice this long, not even its health, counts as lost. Default: 1,000. */
  readonly silenceMs?: number | undefined;
  /** Replaces the global `fetch`, for example to trust another certificate authority. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

/** What any call can be given. */
export interface CallOptions {
  /** Ends the call, which then rejects with the signal's reason. A write may still be stored. */
  readonly signal?: AbortSignal | undefined;
  /** The deadline of this call. */
  readonly timeoutMs?: number | undefined;
}

/** The limits of a call that has begun. */
export type Limits = CallOptions & { readonly timeoutMs: number };

/** One call of the HTTP API. */
export interface Call extends CallOptions {
  /** Default: `POST` with a body, `GET` without. */
  readonly method?: string | undefined;
  /** The path with its query. */
  readonly path: string;
  /** A plain object or an array is sent as JSON. */
  readonly body?: string | Uint8Array | object | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Whether a second execution does no harm, as under an idempotency key. Default: only for `GET`. */
  readonly isRepeatable?: boolean | undefined;
  /** Ends the call before its deadline after so many requests: redirects count, and those with an expired token do not. */
  readonly attemptsMax?: number | undefined;
  /** How long the node may hold the request on purpose. The deadline is later by as much, and the request is not traced. */
  readonly waitMs?: number | undefined;
  /** An earlier deadline between attempts, which holds only while none of them can have been stored. */
  readonly unsentMs?: number | undefined;
  /** Whether the call does not wait for room for its keys. */
  readonly isOptional?: boolean | undefined;
  /** Called after an attempt whose outcome is unknown. */
  readonly onUnknownOutcome?: (() => void) | undefined;
  /** Gets the headers of the reply that `text` or `json` returns. */
  readonly onHeaders?: ((headers: Headers) => void) | undefined;
  /** Takes over the requests that `text` or `json` gives up. */
  readonly late?: LateReplies | undefined;
}

/** A reply whose body arrives in pieces. Reading fails with `unreachable` when the node is lost. */
export interface OpenReply {
  readonly status: number;
  readonly headers: Headers;
  /** Leaving the loop closes the connection. */
  readonly pieces: AsyncGenerator<Uint8Array, void>;
  /** Sends the next requests to another node, because the body has ended with this error. */
  readonly turnAway: (error: AyderError) => void;
}

const TIMEOUT_MS = 30_000;
const SILENCE_MS = 1000;
/** The pause after each failed attempt doubles between these. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 250;
/** The errors of Node and Bun for a request that never left this machine. */
const NOT_SENT = /^(ECONNREFUSED|ConnectionRefused|ENOTFOUND|EAI_AGAIN|FailedToOpenSocket)$/;
/** An attempt that its deadline cuts off has an unknown outcome, so none begins with less time than this, or than its pause. */
const ATTEMPT_MS_MIN = 100;
/** How often a token function is asked while its token has expired. */
const RENEWAL_MS = 500;
const WARNINGS_KEPT = 1000;

/** One request to one node. */
interface Attempt {
  readonly node: string;
  readonly watch: SilenceWatch;
  readonly control: AbortController;
  /** Ends the watch over the node and over the caller's signal. */
  readonly end: () => void;
  /** The answer of the token function that the request uses. */
  token?: Promise<string>;
  isSent?: true;
}

/** The connection of a client to its cluster. */
export class Cluster {
  readonly timeoutMs: number;
  readonly #nodes: readonly string[];
  readonly #token: NonNullable<ClusterOptions["token"]>;
  /** The last answer of the token function, which all calls share. */
  #given: Promise<string> | undefined;
  readonly #onWarning: (text: string) => void;
  readonly #warned = new Set<string>();
  readonly #silenceMs: number;
  readonly #fetch: NonNullable<ClusterOptions["fetch"]>;
  readonly #watches = new Map<string, SilenceWatch>();
  /** The node that gets the next request. */
  #node: string;
  #turn = 0;
  /** Set when redirects are of no use: a browser hides them, or they name an address that only the nodes can reach. */
  #wantsForward = false;

  constructor(options: ClusterOptions = {}) {
    const { nodes = ["http://localhost:1109"], token = "dev" } = options;
    this.#nodes = nodes.map(addressOf);
    const [first] = this.#nodes;
    if (first === undefined) throw new TypeError("nodes must name at least one node");
    this.#node = first;
    this.#token = token;
    // biome-ignore lint/suspicious/noConsole: a library has no other place for a warning.
    this.#onWarning = options.onWarning ?? ((text) => console.warn(`Ayder: ${text}`));
    this.timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    this.#silenceMs = options.silenceMs ?? SILENCE_MS;
    const send = options.fetch ?? ((url, init) => fetch(url, init));
    this.#fetch = (url, init) => send(url, Object.assign(init, noStore()));
  }

  /** Passes a warning to `onWarning`, unless it was passed before. */
  readonly warn = (text: string): void => {
    if (this.#warned.has(text)) return;
    if (this.#warned.size === WARNINGS_KEPT) this.#warned.clear();
    this.#warned.add(text);
    try {
      this.#onWarning(text);
    } catch {
      // The call that caused the warning may be stored, so it must not fail.
    }
  };

  /** The limits for several requests that form one call: each reading of `timeoutMs` gives the time that is left. */
  limits(options?: CallOptions): Limits {
    const endMs = performance.now() + (options?.timeoutMs ?? this.timeoutMs);
    return {
      signal: options?.signal,
      get timeoutMs() {
        return Math.max(0, endMs - performance.now());
      },
    };
  }

  /** Like `json`, and passes the `warnings` of the reply to `onWarning`. */
  async heeding<T>(call: Call): Promise<T> {
    const reply = await this.json<T & { readonly warnings?: readonly string[] }>(call);
    reply.warnings?.forEach(this.warn);
    return reply;
  }

  /**
   * Makes a call and parses its JSON reply.
   * @param remedy For a reply with users' numbers: what to do about an integer that would be rounded, and is refused.
   */
  async json<T>(call: Call, remedy?: string): Promise<T> {
    const text = await this.text(call);
    const digits = remedy && roundedIn(text);
    if (digits)
      throw new RangeError(`A number cannot hold the integer ${digits.slice(0, 40)}: ${remedy}`);
    try {
      return JSON.parse(text) as T;
    } catch (cause) {
      const message = `The reply is not JSON: ${text.slice(0, 100)}`;
      throw withOutcome(new AyderError("bad_reply", message, { cause }), methodOf(call) !== "GET");
    }
  }

  /** Makes a call and returns its whole reply. */
  text(call: Call): Promise<string> {
    return this.#repeat(call, async (reply, { end }) => {
      const text = await reply.text();
      end();
      call.onHeaders?.(reply.headers);
      return text;
    });
  }

  /** Makes a call whose deadline ends when the reply begins. */
  open(call: Call): Promise<OpenReply> {
    return this.#repeat(call, (reply, attempt) => ({
      status: reply.status,
      headers: reply.headers,
      pieces: this.#piecesOf(reply, attempt, call),
      turnAway: (error) => void this.#turnAway(attempt.node, error, 0),
    }));
  }

  async #repeat<T>(given: Call, read: (reply: Response, attempt: Attempt) => T | Promise<T>) {
    const call = typeof given.body === "object" ? { ...given, body: bodyOf(given.body) } : given;
    const { signal, isRepeatable = methodOf(call) === "GET" } = call;
    const endMs = performance.now() + (call.timeoutMs ?? this.timeoutMs) + (call.waitMs ?? 0);
    const unsentEndMs = Math.min(endMs, performance.now() + (call.unsentMs ?? Infinity));
    let [mayBeStored, wasRefused, untrusted] = [false, false, 0];
    let [failures, freshEndMs] = [0, Infinity];
    for (;;) {
      signal?.throwIfAborted();
      const attempt = this.#begin(signal);
      const late = after(endMs - performance.now(), () => attempt.control.abort(LATE));
      let error: AyderError;
      try {
        const reply = await this.#send(call, attempt);
        if (reply.ok) return await read(reply, attempt);
        error = await errorOf(reply);
      } catch (cause) {
        if (!attempt.isSent && attempt.token === this.#given) this.#given = undefined;
        error = failureOf(attempt, cause);
      } finally {
        clearTimeout(late);
      }
      attempt.end();
      const isRefused = error.code === "unauthorized" && attempt.token !== undefined;
      if (isRefused && attempt.token === this.#given) this.#given = undefined;
      signal?.throwIfAborted();
      // No later refusal ends the doubt: the earlier request can still arrive, when its condition holds again.
      mayBeStored ||= error.isOutcomeUnknown && methodOf(call) !== "GET";
      if (mayBeStored) call.onUnknownOutcome?.();
      // A cache or a file may have its fresh token only a little after the old one has expired.
      const isExpired = isRefused && error.reply["expired"] === true;
      if (isExpired) freshEndMs = Math.min(freshEndMs, performance.now() + this.timeoutMs);
      const mayPass =
        error.isPassing ||
        (isRefused && !wasRefused) ||
        (isExpired && performance.now() < freshEndMs) ||
        (isUntrusted(error.cause) && ++untrusted < this.#nodes.length);
      if (!mayPass || (call.isOptional && isKeysFull(error)))
        throw mayBeStored ? withOutcome(error, true) : error;
      const renewalMs = wasRefused ? renewalPauseMs() : 0;
      wasRefused = isRefused;
      const pauseMs = isRefused ? renewalMs : this.#turnAway(attempt.node, error, failures);
      if (!isExpired) failures++;
      const leftMs = (mayBeStored ? endMs : unsentEndMs) - performance.now() - pauseMs;
      const isLast = failures === call.attemptsMax || leftMs <= Math.min(pauseMs, ATTEMPT_MS_MIN);
      if (isLast || (mayBeStored && !isRepeatable)) throw withOutcome(error, mayBeStored);
      if (pauseMs > 0) await pause(pauseMs, signal);
    }
  }

  #begin(signal: AbortSignal | undefined): Attempt {
    const node = this.#node;
    const watch = this.#watches.get(node) ?? this.#watch(node);
    const control = new AbortController();
    const forgetNode = watch.add(() => control.abort(SILENT));
    const forgetCaller = onAbort(signal, () => control.abort(signal?.reason));
    const end = (): void => {
      forgetNode();
      forgetCaller();
    };
    return { node, watch, control, end };
  }

  #watch(node: string): SilenceWatch {
    const probe = (signal: AbortSignal) =>
      untraced(() => this.#fetch(`${node}/health`, { ...ownConnection(node), signal })).then(
        (reply) => reply.text(),
      );
    const watch = new SilenceWatch(probe, this.#silenceMs);
    this.#watches.set(node, watch);
    return watch;
  }

  /** Calls the token function, unless its last answer is still good. */
  #tokenFor(attempt: Attempt, ask: () => string | Promise<string>): Promise<string> {
    this.#given ??= (async () => {
      const token = await ask();
      if (typeof token !== "string") throw new TypeError("It has returned no string");
      return token;
    })();
    attempt.token = this.#given;
    return orAbort(attempt.token, attempt.control.signal);
  }

  async #send(call: Call, attempt: Attempt): Promise<Response> {
    const { node, watch, control } = attempt;
    const token =
      typeof this.#token === "function" ? await this.#tokenFor(attempt, this.#token) : this.#token;
    attempt.isSent = true;
    const headers: Record<string, string> = { ...call.headers, authorization: `Bearer ${token}` };
    if (this.#wantsForward) headers["ayder-forward"] = "1";
    const exact = fragilePathOf(call.path);
    if (exact !== undefined) headers["ayder-path"] = exact;
    const request = (signal: AbortSignal): Promise<Response> =>
      this.#fetch(node + call.path, {
        method: methodOf(call),
        headers,
        body: (call.body ?? null) as string | null,
        // `fetch` would not send the token to another node.
        redirect: "manual",
        signal,
      });
    const send = () => call.late?.read(request, control.signal) ?? request(control.signal);
    const reply = await (call.waitMs ? untraced(send) : send());
    watch.heard();
    return reply;
  }

  /** Chooses the node for the next attempt, and returns the pause before it. */
  #turnAway(node: string, error: AyderError, failures: number): number {
    const { code, reply } = error;
    const pauseMs =
      Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** failures) * (0.5 + Math.random() / 2);
    if (isLimited(error)) return retryAfterMs(error);
    // Other calls may have moved on already.
    if (code === "overloaded" || node !== this.#node) return pauseMs;
    const leader = code === "redirect_to_leader" ? String(reply["leader_url"] ?? "") : undefined;
    // The token must not leave TLS.
    if (leader?.startsWith(node.startsWith("https:") ? "https://" : "http") === true) {
      this.#node = addressOf(leader);
      return failures < this.#nodes.length ? 0 : pauseMs;
    }
    const isUnlisted = code === "unreachable" && !this.#nodes.includes(node);
    this.#wantsForward ||= leader !== undefined || isUnlisted;
    do this.#node = this.#nodes[++this.#turn % this.#nodes.length] as string;
    while (this.#node === node && this.#nodes.some((other) => other !== node));
    return pauseMs;
  }

  async *#piecesOf(reply: Response, attempt: Attempt, { signal }: Call): OpenReply["pieces"] {
    const reader = reply.body?.getReader();
    try {
      for (let next = await reader?.read(); next?.done === false; next = await reader?.read()) {
        attempt.watch.heard();
        yield next.value;
      }
    } catch (cause) {
      signal?.throwIfAborted();
      const error = withOutcome(lostAt(attempt, cause), false);
      this.#turnAway(attempt.node, error, 0);
      throw error;
    } finally {
      attempt.end();
      attempt.control.abort();
    }
  }
}

const LATE = new Error("The deadline of the call has passed");
const SILENT = new Error("The node has gone silent");

/** Whether a node or a proxy asks for a pause. */
export const isLimited = ({ code, reply }: AyderError): boolean =>
  code === "rate_limited" || (code === "bad_reply" && "retry_after" in reply);

/** The pause that a node asks of a token that is over its rate limit. */
export const retryAfterMs = ({ reply }: AyderError): number =>
  Number(reply["retry_after"] ?? 1) * 1000;

/** Ends at the same moment for all calls, so that they share one answer of the token function. */
const renewalPauseMs = (): number => 1.5 * RENEWAL_MS - (performance.now() % RENEWAL_MS);

const methodOf = ({ method, body }: Call): string =>
  method ?? (body === undefined ? "GET" : "POST");

/** An address without a slash at its end. Its path is kept, because a proxy may serve the node there. */
function addressOf(node: string): string {
  const { origin, pathname } = new URL(
    node.includes("://") ? node.trim() : `http://${node.trim()}`,
  );
  return origin + pathname.replace(/\/+$/, "");
}

function failureOf(attempt: Attempt, thrown: unknown): AyderError {
  if (!isControlFlow(thrown)) return lostAt(attempt, thrown);
  attempt.end();
  throw thrown;
}

function lostAt({ node, control, isSent }: Attempt, thrown: unknown): AyderError {
  const cause: unknown = control.signal.aborted ? control.signal.reason : thrown;
  const mayHaveArrived = isSent && !NOT_SENT.test(codeOf(cause)) && !isUntrusted(cause);
  const what = isSent ? `No reply from ${node}` : "No token from the token function";
  return new AyderError("unreachable", `${what}: ${causeOf(cause)}`, {
    reply: { outcome: mayHaveArrived ? "unknown" : "not_written" },
    cause,
  });
}

async function errorOf(response: Response): Promise<AyderError> {
  // A browser does not show where a redirect leads.
  if (response.type === "opaqueredirect")
    return new AyderError("redirect_to_leader", "Writes go to the leader", { status: 307 });
  const { status } = response;
  const text = await response.text();
  try {
    const reply = JSON.parse(text) as { readonly error: AyderErrorCode; readonly message: string };
    // A gateway's own JSON can have an `error` too, and says nothing about the outcome.
    if (typeof reply.error === "string" && ("ok" in reply || (status < 500 && status !== 429)))
      return new AyderError(reply.error, reply.message, { status, reply });
  } catch {
    // Not a node's reply.
  }
  const seconds = status === 429 ? Number(response.headers.get("retry-after")) : 0;
  const outcome = status >= 500 ? "unknown" : "not_written";
  const reply = { outcome, ...(seconds > 0 && { retry_after: seconds }) };
  return new AyderError("bad_reply", `Status ${status}: ${text.slice(0, 100)}`, { status, reply });
}

/** The last error of a call, with what is known about all its attempts together. */
export function withOutcome(error: AyderError, mayBeStored: boolean): AyderError {
  const reply = { ...error.reply, outcome: mayBeStored ? "unknown" : "not_written" };
  return new AyderError(error.code, error.message, { ...error, reply, cause: error.cause });
}
