// Takes the requests that this node has refused because it is not the leader.
//
// Nothing of such a write is stored, so it is safe to repeat. Instead of failing during an
// election, it can wait for the next leader. `send` returns undefined if the refusal itself is the
// answer, such as a redirect. Otherwise it reads the body, and `#write` repeats these steps:
//
// 1. Pause the write while the leader changes. It counts against the memory for requests meanwhile.
// 2. If this node leads now, return an equal request, which the caller serves.
// 3. If no leader is known, or the client takes redirects, return the refusal.
// 4. Forward the write. If that node has not taken it, wait up to `NEWS_MS` to learn of another
//    leader, and begin again. The same leader is not tried twice in a row.
//
// All attempts share one deadline, and a repeated request carries only the time that is left.
// Reads, and writes of several entries (`steps`), are forwarded at most once and never paused.

import type { Config } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { isForLeader, type Refusal } from "../../../base/model/errors.ts";
import type { Broker } from "../../../engine/broker/mod.ts";
import type { Account, ServingDependencies } from "../../serving/mod.ts";
import { plainHeaders } from "../body/packed-body.ts";
import { type BodyServices, type BufferedBody, readBody } from "../body/read-body.ts";
import { afterBody } from "../body/read-on.ts";
import { type ErrorReplies, LEADER_CHANGED } from "../errors.ts";
import { targetOf } from "../target.ts";
import { askedMs, type Forwarder, leaderUrlOf } from "./forwarder.ts";
import { PausedWrites } from "./paused-writes.ts";

/** What a paused write counts besides its body, for its headers and objects. */
const PAUSED_BYTES = 4096;
/** After the leader has not taken a forwarded write, this node may need so long to learn that there is another. */
const NEWS_MS = 500;
/** Matches a positive `timeout_ms`. The value 0 selects a write concern, so it must stay. */
const TIMEOUT = /(?<=[?&]timeout_ms=)[1-9]\d*(?=&|$)/;

/** `steps`: a write of several entries, some of which may be stored. It is not paused. */
export type RequestKind = "read" | "write" | "steps";

/** The reply; or, if this node leads now, an equal request with an unread body, for the caller to serve. */
export type Rerouted = Response | Request;

interface RerouteServices
  extends BodyServices,
    Pick<ServingDependencies, "lifecycle" | "writeGate"> {
  readonly errors: ErrorReplies;
  readonly forwarder: Forwarder;
  readonly accountOf: (request: Request) => Account;
  /** Returns the current broker: a re-sync replaces it. */
  readonly broker: () => Pick<Broker, "leaderChange"> | undefined;
}

/** Brings the refused requests of a cluster member to the leader. */
export class Rerouter {
  readonly #config: Config;
  readonly #services: RerouteServices;
  readonly #paused: PausedWrites;
  readonly #bodies = new WeakMap<Request, Uint8Array>();
  /** The deadlines of repeated requests, so that a second change of leader does not extend them. */
  readonly #deadlines = new WeakMap<Request, number>();

  constructor(config: Config, services: RerouteServices) {
    this.#config = config;
    this.#services = services;
    this.#paused = new PausedWrites(services.alarms, services.broker);
  }

  /** Keeps the decompressed body of a request that has been read, for as long as the request exists. */
  keep(request: Request, body: Uint8Array): void {
    this.#bodies.set(request, body);
  }

  /** Returns undefined if the refusal is the answer. @param leftMs What is left of the timeout of a write that was in the log. */
  send(
    refusal: Refusal,
    request: Request,
    kind: RequestKind,
    leftMs?: number,
  ): Promise<Rerouted> | undefined {
    if (!isForLeader(refusal) || (request.bodyUsed && !this.#bodies.has(request))) return undefined;
    const { forwarder, writeGate } = this.#services;
    const isRedirect = leaderUrlOf(refusal) !== undefined;
    // A refusal that has crossed threads may be older than the new leader.
    const isStale = !isRedirect && leaderUrlOf(writeGate()) !== undefined;
    const isPaused = kind === "write" && (isStale || this.#isChanging);
    if (!isPaused && !(isRedirect && forwarder.takes(request))) return undefined;
    return this.#send(refusal, request, kind, leftMs);
  }

  /** Whether a refused write should wait for the next leader. */
  get #isChanging(): boolean {
    return this.#services.broker()?.leaderChange.isUnderWay === true;
  }

  async #send(
    refusal: Refusal,
    request: Request,
    kind: RequestKind,
    leftMs: number | undefined,
  ): Promise<Rerouted> {
    const { accountOf, alarms, errors, forwarder, writeGate } = this.#services;
    const account = accountOf(request);
    const body = await this.#bodyOf(request, account);
    if (!body.ok) return afterBody(alarms, request, errors.reply(body.error, request));
    const bytes = body.value?.bytes;
    try {
      if (kind === "write") return await this.#write(request, bytes, account, leftMs);
      // The leader may have changed while the body arrived.
      const leaderUrl = leaderUrlOf(writeGate()) ?? leaderUrlOf(refusal) ?? "";
      const sent = await forwarder.forward(leaderUrl, request, bytes, kind === "steps");
      return sent.ok ? sent.value : errors.reply(sent.error);
    } finally {
      account.release(body.value?.reserved ?? 0);
    }
  }

  async #write(
    request: Request,
    body: Uint8Array | undefined,
    account: Account,
    leftMs: number | undefined,
  ): Promise<Rerouted> {
    const { errors, forwarder, lifecycle, writeGate } = this.#services;
    const timeoutMs = askedMs(request.url, "timeout_ms") || this.#config.writeTimeoutMs;
    const deadlineMs = this.#deadlines.get(request) ?? performance.now() + (leftMs ?? timeoutMs);
    /** The last node that was taken for the leader, and has stored nothing. */
    let tried: { readonly url: string; readonly atMs: number; readonly why: Refusal } | undefined;
    const mustWait = (): boolean => {
      const nowMs = performance.now();
      if (nowMs >= deadlineMs || request.signal.aborted || lifecycle.isStopping) return false;
      if (this.#isChanging) return true;
      if (tried === undefined || nowMs >= tried.atMs + NEWS_MS) return false;
      return leaderUrlOf(writeGate()) === tried.url;
    };
    let isLate = false;
    for (;;) {
      while (mustWait()) {
        if (!account.reserve(PAUSED_BYTES)) return errors.reply(LEADER_CHANGED, request);
        await this.#paused.hold(mustWait);
        account.release(PAUSED_BYTES);
        isLate = true;
        if (request.signal.aborted) return errors.reply(LEADER_CHANGED, request);
      }
      const refusal = writeGate();
      if (refusal === undefined) {
        // A route that kept refusing on a leader would otherwise never return to the event loop.
        if (this.#deadlines.has(request) && !isLate) return errors.reply(LEADER_CHANGED, request);
        return this.#again(request, deadlineMs, body);
      }
      const url = leaderUrlOf(refusal);
      if (url === undefined) return errors.reply(refusal, request);
      // Its time has run out, and the leader that this node knows is gone or silent.
      if (this.#isChanging) return errors.reply(LEADER_CHANGED, request);
      if (!forwarder.takes(request)) return errors.reply(refusal, request);
      if (tried !== undefined && (url === tried.url || performance.now() >= deadlineMs))
        return errors.reply(tried.why, request);
      const asked = isLate || tried !== undefined ? this.#again(request, deadlineMs) : request;
      const sent = await forwarder.forward(url, asked, body, true);
      if (sent.ok) return sent.value;
      tried = { url, atMs: performance.now(), why: sent.error };
    }
  }

  /** An equal request, whose `timeout_ms` is what it has left. */
  #again(request: Request, deadlineMs: number, body: Uint8Array = new Uint8Array(0)): Request {
    const { method, signal, url } = request;
    const headers = plainHeaders(request.headers, body.length);
    headers.delete("expect");
    const leftMs = Math.max(1, Math.round(deadlineMs - performance.now()));
    const target = targetOf(url).replace(TIMEOUT, String(leftMs));
    const again = new Request(`http://node${target}`, { method, headers, signal, body });
    this.#deadlines.set(again, deadlineMs);
    return again;
  }

  /** The whole decompressed body with its reserved memory; undefined for a request that has none. */
  async #bodyOf(
    request: Request,
    account: Account,
  ): Promise<Result<BufferedBody | undefined, Refusal>> {
    if (request.method === "GET" || request.method === "HEAD") return succeed(undefined);
    const bytes = this.#bodies.get(request);
    if (bytes === undefined)
      return readBody(this.#services, request, account, this.#config.bodyBytesMax);
    if (!account.reserve(bytes.length)) return fail(account.overloaded());
    return succeed({ bytes, reserved: bytes.length });
  }
}
