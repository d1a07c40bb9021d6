// Sends requests that only the leader can answer to the leader, and returns its replies (`RF_HA_WRITES=forward`). So clients
// need to know only one node, or a load balancer in front of all nodes.
//
//   What fails                                 what the client gets
//   the leader cannot be reached               503 not_leader: nothing is stored, so the client can repeat the request
//   the receiver does not lead any more        503 not_leader: a request is forwarded only once
//   the connection ends, the time is over,     504 timeout with an unknown outcome; a read gets 503
//   or the leader changes before it replies
//
// A request is never repeated: a repeated write could be stored twice.

import { type Config, limits } from "../../../base/config/mod.ts";
import { Complaints } from "../../../base/lib/complaints.ts";
import type { Logger } from "../../../base/lib/logger.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { HttpWay } from "../../../base/model/cluster.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { BrokerApi } from "../../../engine/broker/mod.ts";
import type { Account } from "../../serving/mod.ts";
import { notConfirmed } from "../../serving/mod.ts";
import type { BodyServices } from "../body/read-body.ts";
import { type HeldBody, readBody } from "../body/read-body.ts";
import { afterBody } from "../body/read-on.ts";
import { type ErrorReplies, LEADER_CHANGED } from "../errors.ts";
import { streamedReply } from "../reply/streamed-reply.ts";
import { targetOf } from "../target.ts";
import { FORWARDED_BY, replyHeaders, requestHead } from "./heads.ts";
import { LeaderConnections } from "./leader-connections.ts";
import type { LeaderExchange, LeaderReply, NoReply } from "./leader-exchange.ts";

/** With this header set to `1`, a node that would redirect forwards. A web page cannot follow a redirect to another node. */
const WANTS_FORWARD = "ayder-forward";
/** Requests that have their time limit in the body, or that are carried out as several writes. */
const LONG_REQUEST =
  /^(POST \/broker\/(lease|sql|query|join|redrive)|DELETE \/kv\/[^/?]+)\/?(\?|$)/;
/** Milliseconds added to the timeout of a forwarded request, to allow for the connection to the leader. */
const GRACE_MS = 5000;
/** Milliseconds for which a former leader may still reply. It answers a transfer of its leadership only afterwards. */
const FORMER_LEADER_MS = 1000;
/** Longest wait in milliseconds until this node has applied a forwarded write. The write is stored, so the reply follows anyway. */
const APPLY_MS_MAX = 2000;

const COMMITTED = /^(?=.*,"synced":true[,}]).*?,"batch_id":([1-9]\d*)[,}]/;

const NOT_REACHED = refuse("not_leader", "The leader cannot be reached at the moment");
const READ_FAILED = refuse("not_ready", "The leader did not answer");

/** What a `Forwarder` uses of its node. */
interface ForwardServices extends BodyServices {
  readonly errors: ErrorReplies;
  readonly logger: Logger;
  readonly accountOf: (request: Request) => Account;
  readonly wayTo: ((httpUrl: string) => HttpWay) | undefined;
  /** Returns the current broker: a re-sync replaces it. */
  readonly broker: () => Pick<BrokerApi, "writeGate" | "readBarrier" | "status">;
}

/** A forwarded request whose reply has not ended. */
interface Flight {
  readonly leaderUrl: string;
  readonly exchange: LeaderExchange;
  /** When the reply must have begun. */
  deadlineMs: number;
  /** The last moment at which this node took the receiver for the leader. */
  ledAtMs: number;
}

/** Forwards HTTP requests from a follower to the leader, and relays the replies. */
export class Forwarder {
  /** Number of requests forwarded to the leader, by outcome. */
  readonly counts = { answered: 0, unreachable: 0, unknown: 0 };
  readonly #config: Config;
  readonly #services: ForwardServices;
  readonly #connections: LeaderConnections;
  readonly #complaints: Complaints;
  /** Request bodies that were already read, kept in case the request must be forwarded to the leader. */
  readonly #bodies = new WeakMap<Request, Uint8Array>();
  readonly #flights = new Set<Flight>();
  /** The read barriers that the replies of this pass of the event loop share, by their index. */
  readonly #barriers = new Map<number | undefined, Promise<unknown>>();

  constructor(config: Config, services: ForwardServices) {
    this.#config = config;
    this.#services = services;
    this.#connections = new LeaderConnections(config.cluster?.tls?.caPath, services.wayTo);
    this.#complaints = new Complaints(services.logger);
  }

  /** Whether this request is forwarded, not redirected, if only the leader can answer it. */
  takes({ headers }: Request): boolean {
    const isWanted = this.#config.cluster?.isForwarding || headers.get(WANTS_FORWARD) === "1";
    return isWanted && !headers.has(FORWARDED_BY);
  }

  /** Keeps a decompressed request body for as long as the request exists, so that it can still be forwarded to the leader. */
  keep(request: Request, body: Uint8Array): void {
    this.#bodies.set(request, body);
  }

  /**
   * Forwards a request that this node has refused to the leader, if the leader can answer it.
   * @param isWrite The reply then waits until this node has applied the write, so that the client's next read here sees it.
   * @returns undefined if the refusal has another reason, or if the request body is no longer available.
   */
  send(refusal: Refusal, request: Request, isWrite: boolean): Promise<Response> | undefined {
    const leaderUrl = leaderUrlOf(refusal);
    if (leaderUrl === undefined || !this.takes(request)) return undefined;
    if (request.bodyUsed && !this.#bodies.has(request)) return undefined;
    return this.#send(leaderUrl, request, isWrite);
  }

  /** Forwards a refused write with its body whatever `RF_HA_WRITES` says, for a client that follows no redirect. */
  insist(refusal: Refusal, request: Request, body: Uint8Array): Promise<Response> | undefined {
    const leaderUrl = leaderUrlOf(refusal);
    if (leaderUrl === undefined || request.headers.has(FORWARDED_BY)) return undefined;
    this.keep(request, body);
    return this.#send(leaderUrl, request, true);
  }

  async #send(knownUrl: string, request: Request, isWrite: boolean): Promise<Response> {
    const { alarms, broker, errors } = this.#services;
    const account = this.#services.accountOf(request);
    const held = await this.#bodyOf(request, account);
    if (!held.ok) return afterBody(alarms, request, errors.reply(held.error));
    // The leader may have changed while the body arrived.
    const leaderUrl = leaderUrlOf(broker().writeGate()) ?? knownUrl;
    let answer: Result<LeaderReply, NoReply>;
    try {
      const flight = this.#ask(leaderUrl, request, held.value?.bytes);
      answer = await flight.exchange.reply;
      flight.deadlineMs = Infinity;
    } finally {
      account.release(held.value?.reserved ?? 0);
    }
    if (!answer.ok) {
      // A client that has left is no fault of the cluster.
      if (!request.signal.aborted) this.#complain(leaderUrl, answer.error);
      return errors.reply(this.#refusalFor(answer.error, isWrite));
    }
    this.counts.answered += 1;
    const { status, head, body } = answer.value;
    if (status === 307 || status === 308) return errors.reply(LEADER_CHANGED);
    // A conflict waits too: its client reads the current value next.
    if (isWrite && status < 500) await this.#applied(committedIndexIn(body));
    const headers = replyHeaders(head);
    return body instanceof ReadableStream
      ? streamedReply(body, { status, headers })
      : new Response(body, { status, headers });
  }

  /** The whole decompressed body with its reserved memory; undefined for a request that has none. */
  async #bodyOf(
    request: Request,
    account: Account,
  ): Promise<Result<HeldBody | undefined, Refusal>> {
    if (request.method === "GET" || request.method === "HEAD") return succeed(undefined);
    const bytes = this.#bodies.get(request);
    if (bytes === undefined)
      return readBody(this.#services, request, account, this.#config.bodyBytesMax);
    if (!account.reserve(bytes.length)) return fail(account.overloaded());
    return succeed({ bytes, reserved: bytes.length });
  }

  #ask(leaderUrl: string, request: Request, body: Uint8Array | undefined): Flight {
    const { cluster, writeTimeoutMs } = this.#config;
    const { method, signal } = request;
    const target = targetOf(request.url);
    const head = requestHead(request, target, body?.length ?? 0, cluster?.nodeId ?? "");
    const exchange = this.#connections.exchange(leaderUrl, { head, body });
    const ledAtMs = performance.now();
    const deadlineMs = ledAtMs + forwardTimeoutMs(method, target, writeTimeoutMs);
    const flight = { leaderUrl, exchange, deadlineMs, ledAtMs };
    if (!exchange.hasEnded) this.#flights.add(flight);
    exchange.onEnd = () => this.#flights.delete(flight);
    this.#services.alarms.everyTick(this.#watch);
    if (signal.aborted) exchange.abort(signal.reason);
    else signal.addEventListener("abort", () => exchange.abort(signal.reason));
    return flight;
  }

  /** Ends late requests, and those of a former leader: if it is frozen or cut off, its connections stay open and silent. */
  readonly #watch = (): boolean => {
    const leaderUrl = leaderUrlOf(this.#services.broker().writeGate());
    const nowMs = performance.now();
    for (const flight of this.#flights) {
      if (flight.leaderUrl === leaderUrl) flight.ledAtMs = nowMs;
      if (nowMs - flight.ledAtMs > FORMER_LEADER_MS)
        flight.exchange.abort(new Error("The leader has changed"));
      else if (nowMs > flight.deadlineMs) {
        const what = flight.exchange.isWaiting ? "accepted a connection" : "replied";
        flight.exchange.abort(new Error(`The leader has not ${what} in time`));
      }
    }
    return this.#connections.sweep(nowMs) || this.#flights.size > 0;
  };

  /**
   * Waits, for a limited time, until this node has applied a write.
   * @param index Its log index. If that is unknown, the node asks the leader what it has committed by now.
   */
  #applied(index: number | undefined): Promise<unknown> {
    let barrier = this.#barriers.get(index);
    if (barrier !== undefined) return barrier;
    barrier = new Promise((resolve) => setImmediate(resolve)).then(() => {
      this.#barriers.delete(index);
      const broker = this.#services.broker();
      // A node that is not ready answers no reads.
      return broker.status().ready ? broker.readBarrier(APPLY_MS_MAX, index) : undefined;
    });
    this.#barriers.set(index, barrier);
    return barrier;
  }

  #complain(leader: string, { cause }: NoReply): void {
    const about = `${leader} ${cause}`;
    this.#complaints.log("warn", "not_forwarded", about, { leader, cause }, performance.now());
  }

  #refusalFor({ isUnsent }: NoReply, isWrite: boolean): Refusal {
    this.counts[isUnsent ? "unreachable" : "unknown"] += 1;
    if (isUnsent) return NOT_REACHED;
    return isWrite ? notConfirmed() : READ_FAILED;
  }
}

/** Milliseconds in which the leader's reply must begin. The leader enforces the request's own time limit, so this one is longer. */
export function forwardTimeoutMs(method: string, target: string, writeTimeoutMs: number): number {
  if (LONG_REQUEST.test(`${method} ${target}`)) return limits.STREAM_TIME_MS_MAX + GRACE_MS;
  if (!/_ms|%/.test(target)) return writeTimeoutMs + GRACE_MS;
  const query = new URLSearchParams(target.slice(target.indexOf("?") + 1));
  const asked = (name: string): number =>
    Math.min(Math.max(0, Number(query.get(name)) || 0), limits.WRITE_TIMEOUT_MS_MAX);
  const waitMs = asked("wait_ms") + asked("linger_ms");
  return (asked("timeout_ms") || writeTimeoutMs) + waitMs + GRACE_MS;
}

/** The log index of a write, if its reply says that it is committed. Quotes in a user's text are escaped, so they never match. */
function committedIndexIn(body: LeaderReply["body"]): number | undefined {
  const index =
    body instanceof ReadableStream ? undefined : COMMITTED.exec(body.toString("latin1"))?.[1];
  return index === undefined ? undefined : Number(index);
}

/** The address to which a refusal sends the client; undefined when it is no redirect. */
function leaderUrlOf(refusal: Refusal | undefined): string | undefined {
  const { leader_url: url } = refusal?.fields ?? {};
  const isRedirect = refusal?.code === "redirect_to_leader";
  return isRedirect && typeof url === "string" && url !== "" ? url : undefined;
}
