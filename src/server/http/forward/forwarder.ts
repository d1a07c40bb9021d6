// Sends requests that only the leader can answer to the leader, and returns its replies (`RF_HA_WRITES=forward`). So clients
// need to know only one node, or a load balancer in front of all nodes.
//
//   What fails                                 the outcome
//   the leader cannot be reached               not_leader: nothing is stored, so the request can be repeated
//   the receiver does not lead any more        the same: a forwarded request is not forwarded further
//   the connection ends, the time is over,     504 timeout with an unknown outcome; a read gets 503
//   or a former leader falls silent

import { type Config, limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { Complaints } from "../../../base/lib/runtime/complaints.ts";
import type { Logger } from "../../../base/lib/runtime/logger.ts";
import type { HttpWay } from "../../../base/model/cluster.ts";
import { type ErrorCode, type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Broker } from "../../../engine/broker/mod.ts";
import { type Alarms, notConfirmed } from "../../serving/mod.ts";
import { type ErrorReplies, LEADER_CHANGED } from "../errors.ts";
import { streamedReply } from "../reply/streamed-reply.ts";
import { isIngest, targetOf } from "../target.ts";
import { FORWARDED_BY, replyHeaders, requestHead } from "./heads.ts";
import { LeaderConnections } from "./leader-connections.ts";
import type { LeaderExchange, LeaderReply, NoReply } from "./leader-exchange.ts";

/** With this header set to `1`, a node that would redirect forwards. A web page cannot follow a redirect to another node. */
const WANTS_FORWARD = "ayder-forward";
/** Requests that have their time limit in the body or one of their own, or that are carried out as several writes. */
const LONG_REQUEST =
  /^(POST \/(broker\/(lease|sql|query|join|redrive)|ha\/transfer)|DELETE \/kv\/[^/?]+)\/?(\?|$)/;
/** Milliseconds added to the timeout of a forwarded request, to allow for the connection to the leader. */
const GRACE_MS = 5000;
/** Milliseconds that a former leader gets in any case, for replies that are on their way. */
const FORMER_LEADER_MS = 1000;
/** Longest wait in milliseconds until this node has applied a forwarded write. The write is stored, so the reply follows anyway. */
const APPLY_MS_MAX = 2000;

const COMMITTED = /^(?=.*,"synced":true[,}]).*?,"batch_id":([1-9]\d*)[,}]/;

const NOT_REACHED = refuse("not_leader", "The leader cannot be reached at the moment");
const READ_FAILED = refuse("not_ready", "The leader did not answer");

/** What a `Forwarder` uses of its node. */
interface ForwardServices {
  readonly alarms: Alarms;
  readonly errors: ErrorReplies;
  readonly logger: Logger;
  readonly wayTo: ((httpUrl: string) => HttpWay) | undefined;
  readonly writeGate: () => Refusal | undefined;
  /** Returns the current broker: a re-sync replaces it. */
  readonly broker: () => Pick<Broker, "readBarrier" | "status" | "leaderChange"> | undefined;
}

/** A forwarded request whose reply has not ended. */
interface Flight {
  readonly leaderUrl: string;
  readonly exchange: LeaderExchange;
  readonly isWrite: boolean;
  /** When the reply must have begun. */
  deadlineMs: number;
  /** The last moment at which this node had a reason to expect the reply. */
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
  takes({ headers, url }: Request): boolean {
    // After a redirect to another node, a browser sends the origin `null`, which no node allows.
    const cannotFollow = isIngest(url) || headers.has("origin");
    const isWanted =
      this.#config.cluster?.isForwarding || headers.get(WANTS_FORWARD) === "1" || cannotFollow;
    return isWanted && !headers.has(FORWARDED_BY);
  }

  /** Forwards a refused write with its body whatever `RF_HA_WRITES` says, for a client that follows no redirect. */
  async insist(
    refusal: Refusal,
    request: Request,
    body: Uint8Array,
  ): Promise<Response | undefined> {
    const leaderUrl = leaderUrlOf(refusal);
    if (leaderUrl === undefined || request.headers.has(FORWARDED_BY)) return undefined;
    const sent = await this.forward(leaderUrl, request, body, true);
    return sent.ok ? sent.value : this.#services.errors.reply(sent.error);
  }

  /**
   * Sends a request to the leader, once. Fails only if no leader has taken it.
   * @param isWrite The reply then waits until this node has applied the write, so that the client's next read here sees it.
   */
  async forward(
    leaderUrl: string,
    request: Request,
    bytes: Uint8Array | undefined,
    isWrite: boolean,
  ): Promise<Result<Response, Refusal>> {
    const flight = this.#ask(leaderUrl, request, bytes, isWrite);
    const answer = await flight.exchange.reply;
    flight.deadlineMs = Infinity;
    if (!answer.ok) {
      // A client that has left is no fault of the cluster.
      if (!request.signal.aborted) this.#complain(leaderUrl, answer.error);
      this.counts[answer.error.isUnsent ? "unreachable" : "unknown"] += 1;
      if (answer.error.isUnsent) return fail(NOT_REACHED);
      return succeed(this.#services.errors.reply(isWrite ? notConfirmed() : READ_FAILED, request));
    }
    this.counts.answered += 1;
    if (isOfFormerLeader(answer.value)) return fail(LEADER_CHANGED);
    const { status, head, body } = answer.value;
    // A conflict waits too: its client reads the current value next.
    if (isWrite && status < 500) await this.#applied(committedIndexIn(body));
    const init = { status, headers: replyHeaders(head) };
    return succeed(
      body instanceof ReadableStream ? streamedReply(body, init) : new Response(body, init),
    );
  }

  #ask(
    leaderUrl: string,
    request: Request,
    body: Uint8Array | undefined,
    isWrite: boolean,
  ): Flight {
    const { cluster, writeTimeoutMs } = this.#config;
    const { method, signal } = request;
    const target = targetOf(request.url);
    const head = requestHead(request, target, body?.length ?? 0, cluster?.nodeId ?? "");
    const exchange = this.#connections.exchange(leaderUrl, { head, body });
    const ledAtMs = performance.now();
    const deadlineMs = ledAtMs + forwardTimeoutMs(method, target, writeTimeoutMs);
    const flight = { leaderUrl, exchange, isWrite, deadlineMs, ledAtMs };
    if (!exchange.hasEnded) this.#flights.add(flight);
    exchange.onEnd = () => this.#flights.delete(flight);
    this.#services.alarms.everyTick(this.#watch);
    if (signal.aborted) exchange.abort(signal.reason);
    else signal.addEventListener("abort", () => exchange.abort(signal.reason));
    return flight;
  }

  /** Ends late requests, and those of a former leader: if it is frozen or cut off, its connections stay open and silent. */
  readonly #watch = (): boolean => {
    const leaderUrl = leaderUrlOf(this.#services.writeGate());
    const change = this.#services.broker()?.leaderChange;
    const nowMs = performance.now();
    for (const flight of this.#flights) {
      // A former leader holds a write until it knows its outcome, or the next leader.
      const isHeld = change?.isUnderWay || (flight.isWrite && change?.hears(flight.leaderUrl));
      const isAwaited = flight.leaderUrl === leaderUrl || isHeld;
      if (isAwaited) flight.ledAtMs = nowMs;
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
      // A node that is not ready should get no reads.
      return broker?.status().reason === "" ? broker.readBarrier(APPLY_MS_MAX, index) : undefined;
    });
    this.#barriers.set(index, barrier);
    return barrier;
  }

  #complain(leader: string, { cause }: NoReply): void {
    const about = `${leader} ${cause}`;
    this.#complaints.log("warn", "not_forwarded", about, { leader, cause }, performance.now());
  }
}

/** Milliseconds in which the leader's reply must begin. The leader enforces the request's own time limit, so this one is longer. */
export function forwardTimeoutMs(method: string, target: string, writeTimeoutMs: number): number {
  if (LONG_REQUEST.test(`${method} ${target}`) || isIngest(target))
    return limits.STREAM_TIME_MS_MAX + GRACE_MS;
  const waitMs = askedMs(target, "wait_ms") + askedMs(target, "linger_ms");
  return (askedMs(target, "timeout_ms") || writeTimeoutMs) + waitMs + GRACE_MS;
}

/** A duration among the parameters of a URL; 0 if there is none. The route checks it. */
export function askedMs(url: string, name: string): number {
  if (!/_ms|%/.test(url)) return 0;
  const query = new URLSearchParams(url.slice(url.indexOf("?") + 1));
  return Math.min(Math.max(0, Number(query.get(name)) || 0), limits.WRITE_TIMEOUT_MS_MAX);
}

function isOfFormerLeader({ status, body }: LeaderReply): boolean {
  return status === 307 || status === 308 || (status === 503 && isError(body, "not_leader"));
}

const isError = (body: LeaderReply["body"], code: ErrorCode): boolean =>
  !(body instanceof ReadableStream) &&
  body.toString("latin1").startsWith(`{"ok":false,"error":"${code}"`);

/** The log index of a write, if its reply says that it is committed. Quotes in a user's text are escaped, so they never match. */
function committedIndexIn(body: LeaderReply["body"]): number | undefined {
  const index =
    body instanceof ReadableStream ? undefined : COMMITTED.exec(body.toString("latin1"))?.[1];
  return index === undefined ? undefined : Number(index);
}

/** The address to which a refusal sends the client; undefined when it is no redirect. */
export function leaderUrlOf(refusal: Refusal | undefined): string | undefined {
  const { leader_url: url } = refusal?.fields ?? {};
  const isRedirect = refusal?.code === "redirect_to_leader";
  return isRedirect && typeof url === "string" && url !== "" ? url : undefined;
}
