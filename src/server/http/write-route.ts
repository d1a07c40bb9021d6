// The common part of write routes with a request body: checks the token, reserves memory for the
// body, and allocates a slot in the table of waiting writes. Each route's handler then processes
// the body. This is part of the hot path: it reads a few headers, the URL and the body, and
// allocates little besides the promise of the reply.
//
// 1. `serve` checks the token, the leader and the declared length and the room for it, all
//    before it asks for the body. The reply's promise belongs to the slot in `Waiters`.
// 2. When the body has arrived and is decompressed, a large one waits for the memory gate.
// 3. `#handle` checks the leader again, which may have changed meanwhile, and calls the handler.
//    The broker later reports the outcome under the slot's number, which resolves the reply.
// 4. If the topic or the partition seems to be missing, the node confirms that it leads, and calls
//    the handler once more. Only then does it report that.
//
// A request whose slot has timed out is never submitted, because its client has been answered.

import { limits } from "../../base/config/mod.ts";
import { isForLeader, type Refusal, refuse } from "../../base/model/errors.ts";
import { type Grant, LARGE_BYTES, tooLarge } from "../serving/mod.ts";
import { accessRefusal, verifying } from "./access.ts";
import { type Packing, packingIn, packingOf } from "./body/packed-body.ts";
import {
  admitBody,
  askForBody,
  bodyCutOff,
  declaredLength,
  isSmall,
  readPieces,
  unpackBody,
} from "./body/read-body.ts";
import { afterBody } from "./body/read-on.ts";
import { failed, revealsState } from "./failures.ts";
import { conditionRefusal } from "./guards.ts";
import type { Params, Route, RouteDoc } from "./route.ts";
import { checkJson, NoBody } from "./schemas/check.ts";
import { type UrlCheck, urlCheckOf } from "./schemas/unknown-parameters.ts";
import type { WriteServices } from "./services.ts";
import type { RouteStats } from "./stats.ts";
import type { Refused } from "./waiters.ts";

/** An HTTP write request with its complete body. */
export interface WriteCall {
  readonly request: Request;
  readonly params: Params;
  /** In a cluster, a handler must not change its meaning: after a change of leader it is used again. */
  readonly body: Uint8Array;
  /** The permissions of the request's token. */
  readonly grant: Grant;
  /**
   * Runs the route's handler on this request again, after the handler had to wait for another operation.
   * @param workBytes The memory that its next step needs, if that may be more than the size of the body.
   */
  readonly again: (workBytes?: number) => void;
}

/** The route-specific part of handling a write request. */
export interface WriteHandler {
  readonly bodyBytesMax: number;
  /** The limit in its place, if that depends on the path. */
  bodyBytesMaxOf?(params: Params): number;
  /** The name for the request body in the error message that says that the body is too large. */
  readonly bodyName: string;
  /** Set if the body is a text file, which is decompressed also without `Content-Encoding`. */
  readonly isForFiles?: boolean;
  /** Set if the handler refuses unknown URL parameters itself, because it reads the usual ones in one pass. */
  readonly checksUrl?: boolean;
  /** Set if the handler checks a body that the route's description does not have. */
  readonly checksBody?: boolean;
  /**
   * Submits a write request to the broker. Returns undefined if the broker accepted the write and will report its outcome.
   * Returns `later` if the handler will itself answer the request, or retry it by calling `again`.
   */
  take(slot: number, call: WriteCall): Refusal | "later" | undefined;
}

/** Creates a write route from its OpenAPI description and its handler. */
export function writeRoute(services: WriteServices, doc: RouteDoc, handler: WriteHandler): Route {
  const writes = new Writes(services, doc, handler);
  return { ...doc, serve: (request, params) => writes.serve(request, params) };
}

/** Handles the requests of one write route. */
class Writes {
  readonly #services: WriteServices;
  readonly #doc: RouteDoc;
  readonly #stats: RouteStats;
  readonly #handler: WriteHandler;
  readonly #checkUrl: UrlCheck | undefined;
  readonly #takesBody: boolean;

  constructor(services: WriteServices, doc: RouteDoc, handler: WriteHandler) {
    this.#services = services;
    this.#doc = doc;
    this.#stats = services.stats.route(doc.method, doc.path);
    this.#handler = handler;
    this.#checkUrl = handler.checksUrl === true ? undefined : urlCheckOf(doc);
    this.#takesBody = doc.body !== undefined || handler.checksBody === true;
  }

  /** @param heldSinceNs Set if the request has waited for this node to lead: when it first came. */
  serve(request: Request, params: Params, heldSinceNs?: number): Response | Promise<Response> {
    const { admission, authority, waiters, writeGate } = this.#services;
    const { bodyName } = this.#handler;
    const startedNs = heldSinceNs ?? this.#stats.begin();
    const headers = request.headers;
    const grant = authority.grant(headers.get("authorization"));
    if (grant === undefined) return this.#logIn(request, params, startedNs);
    const refusal =
      accessRefusal(this.#doc, grant, params, heldSinceNs !== undefined) ??
      writeGate() ??
      conditionRefusal(headers);
    if (refusal !== undefined)
      return (
        this.reroute(refusal, { request, params }, startedNs) ??
        this.#refuse(refusal, request, startedNs)
      );

    const length = declaredLength(headers.get("content-length"));
    const bodyBytesMax = this.#bodyBytesMax(params);
    if (length > bodyBytesMax)
      return this.#refuse(tooLarge(bodyName, length, bodyBytesMax), request, startedNs);
    const encoding = headers.get("content-encoding");
    const packing = encoding === null ? undefined : packingOf(encoding);
    if (packing?.ok === false) return this.#refuse(packing.error, request, startedNs);
    const isWhole = isSmall(length, packing?.value);
    const account = admission.of(grant.scope);
    const crowded = waiters.refusalOf(account.scope);
    if (crowded !== undefined) return this.#refuse(crowded, request, startedNs);
    const tight = admitBody(account, length, isWhole);
    if (tight !== undefined) return this.#refuse(tight, request, startedNs);
    askForBody(this.#services, request);
    const slot = waiters.open(
      request,
      this.#stats,
      startedNs,
      account,
      isWhole ? length : 0,
      limits.BODY_SILENCE_MS,
    );
    const reply = waiters.reply(slot);
    const gone = (error: unknown): void => this.#gone(slot, error);
    if (!isWhole) this.#readPieces(slot, request, params, grant, packing?.value);
    else request.bytes().then((body) => this.#arrived(slot, request, params, grant, body), gone);
    return reply;
  }

  /** Refuses a request whose token is not known, unless it turns out to be a valid one of OpenID Connect. */
  #logIn(request: Request, params: Params, startedNs: number): Response | Promise<Response> {
    const login = verifying(this.#services, request);
    if (login === undefined) return this.#refuse(refuse("unauthorized"), request, startedNs);
    return login.then((verified) =>
      verified.ok ? this.serve(request, params) : this.#refuse(verified.error, request, startedNs),
    );
  }

  /** Lets a refused write wait for the next leader, or forwards it. Undefined: the refusal is its answer. */
  reroute(
    refusal: Refusal,
    { request, params, body }: Refused,
    startedNs: number,
    leftMs?: number,
  ): Promise<Response> | undefined {
    const { rerouter } = this.#services;
    if (body !== undefined && isForLeader(refusal)) rerouter?.keep(request, body);
    return rerouter?.send(refusal, request, "write", leftMs)?.then((next) => {
      if (next instanceof Request) return this.serve(next, params, startedNs);
      this.#stats.count(next.status, startedNs);
      return next;
    });
  }

  #refuse(refusal: Refusal, request: Request, startedNs: number): Response | Promise<Response> {
    const reply = this.#services.errors.reply(refusal, request);
    this.#stats.count(reply.status, startedNs);
    return afterBody(this.#services.alarms, request, reply, refusal.code === "overloaded");
  }

  #bodyBytesMax(params: Params): number {
    return this.#handler.bodyBytesMaxOf?.(params) ?? this.#handler.bodyBytesMax;
  }

  #readPieces(
    slot: number,
    request: Request,
    params: Params,
    grant: Grant,
    packing: Packing | undefined,
  ): void {
    const { waiters } = this.#services;
    waiters.suspend(slot);
    readPieces(
      this.#services,
      request,
      waiters.accountOf(slot),
      this.#bodyBytesMax(params),
      packing,
    ).then(
      (held) => {
        if (!held.ok) {
          waiters.refuse(slot, held.error);
          return;
        }
        waiters.hold(slot, held.value.reserved);
        waiters.extend(slot, limits.BODY_SILENCE_MS);
        this.#arrived(slot, request, params, grant, held.value.bytes);
      },
      (error: unknown) => this.#gone(slot, error),
    );
  }

  #arrived(slot: number, request: Request, params: Params, grant: Grant, body: Uint8Array): void {
    const { waiters } = this.#services;
    const packing = this.#handler.isForFiles === true ? packingIn(body) : undefined;
    if (packing === undefined) {
      this.#take(slot, request, params, grant, body);
      return;
    }
    unpackBody(
      this.#services,
      body,
      waiters.accountOf(slot),
      this.#handler.bodyBytesMax,
      packing,
    ).then(
      (held) => {
        if (held.ok) waiters.hold(slot, held.value.reserved);
        if (held.ok) this.#take(slot, request, params, grant, held.value.bytes);
        else waiters.refuse(slot, held.error);
      },
      (error: unknown) => waiters.refuse(slot, failed(this.#services, this.#stats.route, error)),
    );
  }

  /** Handles a client that disconnected before it had sent the whole request body. No reply is possible. */
  #gone(slot: number, error: unknown): void {
    this.#services.logger.debug("body_not_received", { error: String(error) });
    this.#services.waiters.refuse(slot, bodyCutOff());
  }

  /** Passes a body to the handler: a large one as a step at the memory gate. */
  #take(
    slot: number,
    request: Request,
    params: Params,
    grant: Grant,
    body: Uint8Array,
    workBytes = 0,
    isSettled = false,
  ): void {
    if (body.length <= LARGE_BYTES && workBytes === 0) {
      this.#handle(slot, request, params, grant, body, isSettled);
      return;
    }
    const { memoryGate, waiters } = this.#services;
    const onTurn = (refusal?: Refusal): void => {
      if (refusal === undefined) this.#handle(slot, request, params, grant, body, isSettled);
      else waiters.refuse(slot, refusal);
      step.end();
    };
    const bytes = Math.max(body.length, workBytes);
    const step = memoryGate.ask(this.#doc.id, grant.scope, bytes, onTurn);
    if (!step.isWaiting) onTurn();
  }

  /**
   * Handles a write request whose body has arrived, without yielding to the event loop.
   * @param isSettled This node is known to have applied everything that was committed when the request arrived.
   */
  #handle(
    slot: number,
    request: Request,
    params: Params,
    grant: Grant,
    body: Uint8Array,
    isSettled: boolean,
  ): void {
    const { rerouter, waiters, writeGate } = this.#services;
    try {
      // If reading the body took too long, the client has already been answered, and nothing may be stored.
      // Check again whether this node accepts writes: the leader may have changed, and a node that lags does not know all
      // topics.
      const gate = waiters.isWaiting(slot) ? writeGate() : refuse("timeout");
      const again = (bytes?: number): void => this.#take(slot, request, params, grant, body, bytes);
      const call = { request, params, body, grant, again, route: this };
      if (rerouter !== undefined) waiters.keep(slot, call);
      const refusal = gate ?? this.#unknownIn(call) ?? this.#handler.take(slot, call);
      if (refusal === "later") return;
      if (refusal === undefined) waiters.copied(slot);
      else if (revealsState(refusal) && !isSettled)
        this.#settle(slot, () => this.#take(slot, request, params, grant, body, 0, true));
      else waiters.refuse(slot, refusal);
    } catch (error) {
      waiters.refuse(slot, failed(this.#services, this.#stats.route, error));
    }
  }

  /** Refuses a URL parameter or a body that the route does not know. */
  #unknownIn({ request, body }: WriteCall): Refusal | undefined {
    const refusal = this.#checkUrl?.(request.url);
    if (refusal !== undefined || this.#takesBody || body.length === 0) return refusal;
    const checked = checkJson(NoBody, body);
    return checked.ok ? undefined : checked.error;
  }

  /**
   * Handles a write whose topic or partition seems to be missing. A node that lags or is no longer the leader must not
   * report that, so it confirms its leadership and looks again.
   */
  #settle(slot: number, again: () => void): void {
    const { broker, config, waiters } = this.#services;
    waiters.suspend(slot);
    broker.readBarrier(config.writeTimeoutMs).then(
      (settled) => {
        if (settled.ok) again();
        else waiters.refuse(slot, settled.error);
      },
      (error: unknown) => waiters.refuse(slot, failed(this.#services, this.#stats.route, error)),
    );
  }
}
