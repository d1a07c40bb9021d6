// Defines HTTP routes. A route has a description for the OpenAPI document, and a handler behind
// common checks such as authentication.
//
// `guarded` takes each request through these steps:
//
// 1. It checks the token, its rights and its rate, and for a write whether this node accepts
//    writes.
// 2. It runs the handler. A GET runs as a step at the memory gate unless its route opts out, and a
//    request that needs `admin` is written to the audit log.
// 3. Before it tells a writer that a topic is missing, it confirms that this node still leads,
//    because a deposed leader may lack a new topic.
// 4. It offers each refusal to the `Rerouter`, which may forward the request, or return it to step
//    1.
//
// `withJson` reads and checks a body inside a handler. The writes of the hot path do not use
// `guarded`, but `write-route.ts`.

import type { GenericSchema } from "valibot";
import { assert, InvariantError } from "../../base/lib/assert.ts";
import { DamagedRecords, DiskFailure, LogReplaced, MissingOffsets } from "../../base/lib/fatal.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { ColdFailure } from "../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Need } from "../../base/model/rights.ts";
import { ALL_TOPICS } from "../../base/model/scopes.ts";
import {
  type Account,
  type Claim,
  type Grant,
  groupRefusal,
  LARGE_BYTES,
  namespaceRefusal,
  nodeRefusal,
  Overtaken,
  PUBLIC_GRANT,
  refusalOf,
  SLIGHT_BYTES,
  topicRefusal,
  type Use,
  type Verified,
} from "../serving/mod.ts";
import { readBody } from "./body/read-body.ts";
import { afterBody } from "./body/read-on.ts";
import { urlWarnings } from "./guards.ts";
import { warningsFor, withWarnings } from "./reply/warnings.ts";
import { repeatedMembers } from "./schemas/body-text.ts";
import { checkJson, type ParameterSchema } from "./schemas/check.ts";
import { checkingBytes, handOverBytes, jsonLimitsOf } from "./schemas/json-limits.ts";
import type { RouteServices } from "./services.ts";

/** A request header, as the OpenAPI document describes it. */
export interface HeaderDoc {
  readonly name: string;
  readonly description: string;
  readonly schema: Readonly<Record<string, unknown>>;
}

/** The description of an HTTP route, from which the OpenAPI document is generated. */
export interface RouteDoc {
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** The route's URL path, with `:name` for parameters. */
  readonly path: string;
  readonly id: string;
  readonly summary: string;
  readonly description?: string;
  readonly tag:
    | "topics"
    | "records"
    | "groups"
    | "queues"
    | "schedules"
    | "retention"
    | "streams"
    | "keys"
    | "cluster"
    | "node"
    | "docs";
  /** The right that the route requires, on the topic or namespace in its path if it has one; `open`: no token is needed. */
  readonly access: Need | "open";
  /** Set if the route affects all topics, so that a token restricted to some topics is not sufficient. */
  readonly isForWholeNode?: boolean;
  /**
   * Set if the receiving node handles the route itself although its method is not GET. All other non-GET routes are
   * writes, which the leader handles.
   */
  readonly isLocal?: boolean;
  /** Set if a write takes several entries, so that a change of leader can leave it half done. */
  readonly hasSteps?: boolean;
  /** Set if the route streams events, so that a token is also accepted in the URL. `watch`: only with the parameter `watch=1`. */
  readonly isStream?: true | "watch";
  /**
   * How a GET route passes the memory gate. By default its handler is a step of the usual size. `slight`: a step that always has
   * room. `own`: the route is small, or it waits or streams, and asks the gate or the budget of replies itself.
   */
  readonly memory?: "slight" | "own";
  /** Set if some requests are redirected to the leader although the route is not a write. */
  readonly mayRedirect?: boolean;
  /** Set if a follower never redirects this write. `Forwarder` knows such a request by its URL. */
  readonly isAlwaysForwarded?: boolean;
  readonly params?: ParameterSchema;
  readonly query?: ParameterSchema;
  /**
   * The request headers that the route reads besides `Authorization`. `Accept` is not listed: the OpenAPI document shows
   * it as the content types of the reply.
   */
  readonly headers?: readonly HeaderDoc[];
  /** The schema of the route's JSON request body, or `bytes` if the body is arbitrary bytes. */
  readonly body?: GenericSchema | "bytes";
  /** Set if unknown members of the JSON body are named in `warnings`, not refused: programs written for 0.1.0 send them. */
  readonly isLenient?: boolean;
  /** Whether a URL parameter counts as the body's field of its name. */
  readonly hasUrlFields?: boolean;
  /** The schema of a JSON reply, or the content type of any other reply. */
  readonly reply: GenericSchema | string;
  /** Other content types of the reply that a client can request with `Accept`. */
  readonly otherForms?: readonly string[];
  /** Schemas of replies that differ from the route's usual reply, by HTTP status. */
  readonly otherReplies?: Readonly<Record<number, GenericSchema>>;
}

/** Whether only the leader handles requests to a route. */
export const isWrite = (doc: RouteDoc): boolean => doc.method !== "GET" && doc.isLocal !== true;

/** Path parameters, as Elysia decodes them. */
export type Params = Readonly<Record<string, string>>;

/** An HTTP route: its OpenAPI description and the function that serves its requests. */
export interface Route extends RouteDoc {
  serve(request: Request, params: Params): Response | Promise<Response>;
}

/** The context that a handler gets for one HTTP request, on routes that are not on the hot path. */
export interface Call {
  readonly doc: RouteDoc;
  readonly request: Request;
  readonly params: Params;
  /** The permissions of the request's token; `PUBLIC_GRANT` on a route that needs no token. */
  readonly grant: Grant;
  /** The tokens and users at the time when the request was admitted. */
  readonly authority: RouteServices["authority"];
  /** Returns why this node cannot accept the write; undefined when it can, and always for a route that is not a write. */
  readonly gate: () => Refusal | undefined;
  /** The checked JSON body, once it has arrived. */
  body?: unknown;
}

/** The result of a route handler: an HTTP response, or the reason why the request is refused. */
export type Outcome = Result<Response, Refusal>;

/** Handles one HTTP request. Returns a reply or a refusal, and never rejects for a reason that a client can cause. */
export type Handler = (call: Call) => Outcome | Promise<Outcome>;

/** The permissions of the token in a request; undefined when the token is missing or unknown. */
export const grantOf = (
  { authority }: Pick<RouteServices, "authority">,
  { headers }: Request,
): Grant | undefined => authority.grant(headers.get("authorization"));

/**
 * For a request without a known token: verifies its token of OpenID Connect, after which `grantOf` knows it.
 * Undefined if it has none. Only refused requests come here, so that other tokens pay nothing.
 */
export const verifying = (
  { authority }: Pick<RouteServices, "authority">,
  { headers }: Request,
): Promise<Verified> | undefined => authority.verify(headers.get("authorization"));

/** The account for the body of a request that no route has admitted. Without a token it is the account of `ALL_TOPICS`. */
export const accountOf = (
  services: Pick<RouteServices, "authority" | "admission">,
  request: Request,
): Account => services.admission.of(grantOf(services, request)?.scope ?? ALL_TOPICS);

/**
 * The permissions of a short-lived token in the URL of a stream. Browsers cannot send headers with `EventSource`. Other tokens
 * are not accepted there: URLs end up in the logs of proxies.
 */
function grantInUrl(
  { authority }: RouteServices,
  doc: RouteDoc,
  { url }: Request,
): Grant | undefined {
  const isStream =
    doc.isStream === true ||
    (doc.isStream === "watch" && /[?&]watch=(?:1|true|yes)(?:&|$)/i.test(url));
  const token = isStream ? tokenInUrl(url) : undefined;
  return token === undefined ? undefined : authority.signedGrant(token);
}

const tokenInUrl = (url: string): string | undefined => /[?&]access_token=([^&]+)/.exec(url)?.[1];

/** What an admitted request relies on while it waits or streams. */
export function claimOf({ authority, doc, request, grant }: Call, use: Use): Claim {
  const isInHeader =
    request.headers.has("authorization") &&
    (doc.isStream === undefined || authority.grant(request.headers.get("authorization")));
  const credential = isInHeader
    ? authority.credentialOf(request.headers.get("authorization") ?? "")
    : authority.credentialOf(`Bearer ${tokenInUrl(request.url)}`);
  const expiresMs = grant.expiresMs === Infinity ? undefined : grant.expiresMs;
  return { credential, use, expiresMs };
}

/**
 * Checks a token against a route and the names in its path; undefined when the request may pass. Names in the body are the route's.
 * @param isCounted Whether the token's rate has counted this request before.
 */
export function accessRefusal(
  { access, isForWholeNode, method }: RouteDoc,
  grant: Grant,
  { topic, namespace, group }: Params,
  isCounted = false,
): Refusal | undefined {
  if (access === "open") return undefined;
  const refusal = refusalOf(grant, access, isCounted);
  if (refusal !== undefined) return refusal;
  if (isForWholeNode === true) return nodeRefusal(grant, access);
  if (namespace !== undefined) return namespaceRefusal(grant, access, namespace);
  if (topic === undefined) return undefined;
  return group === undefined || method === "GET"
    ? topicRefusal(grant, access, topic)
    : groupRefusal(grant, { topic, group }, access === "consume" ? undefined : access);
}

/**
 * The refusal for a read of damaged records. It tells the client to retry if the records are being repaired from other
 * nodes, and otherwise to continue at the next readable offset.
 */
export function damageRefusal(error: DamagedRecords, partition?: number): Refusal {
  if (error instanceof ColdFailure) return error.refusal;
  if (error instanceof LogReplaced) return refuse("not_ready", "The node has just been re-synced");
  const { isRepairing, nextOffset } = error;
  const where = partition === undefined ? "" : ` of partition ${partition}`;
  const gap =
    error instanceof MissingOffsets &&
    `Offsets ${error.offset} to ${(nextOffset ?? 0) - 1}${where} are missing from the log`;
  if (isRepairing)
    return refuse(
      "not_ready",
      gap
        ? `${gap} of this node, which is asking the other members for them`
        : "The requested records are damaged on this node and are being repaired",
    );
  if (nextOffset === undefined) return refuse("records_damaged");
  const advice = `continue reading at offset ${nextOffset}`;
  const message = gap
    ? `${gap}: ${advice}. Restore a backup, or accept the loss with ayder repair --accept-loss (see ayder docs recovery)`
    : `Records${where} are damaged on the disk: ${advice}`;
  return refuse("records_damaged", message, {
    next_offset: nextOffset,
    ...(partition !== undefined && { partition }),
  });
}

/** The refusal after an internal error of the node. The details are logged, and are not sent to the client. */
export function failed(
  services: Pick<RouteServices, "logger">,
  route: string,
  error: unknown,
): Refusal {
  if (error instanceof Overtaken) return error.refusal;
  // Damaged records are not logged here: the code that detected the damage has logged it.
  if (error instanceof DamagedRecords) return damageRefusal(error);
  services.logger.error("request_failed", {
    route,
    error: error instanceof Error ? (error.stack ?? error.message) : String(error),
  });
  if (error instanceof DiskFailure)
    return refuse("not_ready", "The disk failed to read the requested records");
  if (error instanceof InvariantError) {
    // A broken invariant must stop the node: rethrow the error, so that the process's handler for uncaught errors gets it.
    queueMicrotask(() => {
      throw error;
    });
  }
  return refuse("internal_error");
}

/** Whether a refusal reports a missing topic or partition. Only an up-to-date leader can be sure that one is missing. */
export const revealsState = ({ code }: Refusal): boolean =>
  code === "topic_not_found" || code === "partition_not_found";

/**
 * Confirms that this node is still the leader before it reports something as missing to a writer: a deposed leader may lack
 * data that the new leader has. Nothing of the write has entered the log, so the client may send it to another node.
 */
export async function confirmedRefusal(
  services: RouteServices,
  refusal: Refusal,
): Promise<Refusal> {
  const confirmed = await services.broker.readBarrier(services.config.writeTimeoutMs);
  if (!confirmed.ok) return confirmed.error;
  return services.broker.writeGate() ?? refusal;
}

async function warned(
  handled: Outcome | Promise<Outcome>,
  warnings: readonly string[],
): Promise<Outcome> {
  const outcome = await handled;
  return outcome.ok ? succeed(await withWarnings(outcome.value, warnings)) : outcome;
}

/** Runs a route that needs the right `admin`, and logs the request if it has taken effect, or may still do so. */
async function audited({ audit }: RouteServices, call: Call, handler: Handler): Promise<Outcome> {
  const outcome = await handler(call);
  const { doc, grant, params, body } = call;
  const isUnknown = !outcome.ok && outcome.error.fields?.["outcome"] === "unknown";
  // Of all that administrators read, only a backup is worth a line.
  const isList = doc.method === "GET" && typeof doc.reply !== "string";
  if ((outcome.ok || isUnknown) && !isList)
    audit.changed(grant, doc.id, {
      ...params,
      request: body === undefined ? undefined : JSON.stringify(body),
      outcome: isUnknown ? "unknown" : undefined,
    });
  return outcome;
}

/** Builds the reply to a read as a step at the memory gate. It must not wait for a majority, which may be gone for long. */
export const asStep = (
  { memoryGate }: Pick<RouteServices, "memoryGate">,
  { doc, grant }: Call,
  build: () => Outcome | Promise<Outcome>,
): Outcome | Promise<Outcome> => {
  const bytes = doc.memory === "slight" ? SLIGHT_BYTES : memoryGate.usualBytes;
  return memoryGate.run(doc.id, grant.scope, bytes, build);
};

/** Any read can have a large reply, so each is a step unless its route says otherwise. */
function atMemoryGate(services: RouteServices, doc: RouteDoc, handler: Handler): Handler {
  if (doc.method !== "GET" || doc.memory === "own") return handler;
  const mayWait = doc.query !== undefined && "consistency" in doc.query.entries;
  assert(!mayWait, `${doc.id} must confirm its read before it calls asStep`);
  return (call) => asStep(services, call, () => handler(call));
}

const noGate = (): undefined => undefined;

/**
 * Wraps a route handler in the common checks: token, scope and rate limit, and for a write whether this node accepts
 * writes. The wrapper also counts the reply for metrics, and turns errors into `internal_error`.
 */
export function guarded(services: RouteServices, doc: RouteDoc, own: Handler): Route {
  const handler = atMemoryGate(services, doc, own);
  const stats = services.stats.route(doc.method, doc.path);
  const name = `${doc.method} ${doc.path}`;
  const isGated = isWrite(doc);
  const writeKind = doc.hasSteps === true ? "steps" : "write";
  const kind = isGated ? writeKind : "read";
  const gate = isGated ? () => services.broker.writeGate() : noGate;
  const confirmed = (outcome: Outcome | Promise<Outcome>): Outcome | Promise<Outcome> => {
    if (outcome instanceof Promise) return outcome.then(confirmed);
    if (outcome.ok || !revealsState(outcome.error)) return outcome;
    return confirmedRefusal(services, outcome.error).then(fail);
  };
  const admit = (request: Request, params: Params, isCounted: boolean): Result<Grant, Refusal> => {
    if (doc.access === "open") return succeed(PUBLIC_GRANT);
    const grant = grantOf(services, request) ?? grantInUrl(services, doc, request);
    if (grant === undefined) return fail(refuse("unauthorized"));
    const refusal = accessRefusal(doc, grant, params, isCounted) ?? gate();
    return refusal === undefined ? succeed(grant) : fail(refusal);
  };
  const finish = (outcome: Outcome, request: Request, startedNs: number): Response => {
    const reply = outcome.ok ? outcome.value : services.errors.reply(outcome.error, request);
    stats.count(reply.status, startedNs);
    return reply;
  };
  /** @param heldSinceNs Set if the request has waited for this node to lead: when it first came. */
  const serve = (
    request: Request,
    params: Params,
    heldSinceNs?: number,
  ): Response | Promise<Response> => {
    const startedNs = heldSinceNs ?? stats.begin();
    const refused = (refusal: Refusal): Response | Promise<Response> => {
      const rerouted = services.rerouter?.send(refusal, request, kind);
      if (rerouted === undefined)
        return afterBody(services.alarms, request, finish(fail(refusal), request, startedNs));
      return rerouted.then((next) =>
        next instanceof Request
          ? serve(next, params, startedNs)
          : finish(succeed(next), request, startedNs),
      );
    };
    try {
      const admitted = admit(request, params, heldSinceNs !== undefined);
      if (!admitted.ok) {
        const { error } = admitted;
        const login = error.code === "unauthorized" ? verifying(services, request) : undefined;
        if (login === undefined) return refused(error);
        return login.then((verified) =>
          verified.ok ? serve(request, params) : refused(verified.error),
        );
      }
      const warnings = urlWarnings(request.url, doc.query, isGated);
      if (!warnings.ok) return refused(warnings.error);
      const { authority } = services;
      const call = { doc, request, params, grant: admitted.value, authority, gate };
      const handled = doc.access === "full" ? audited(services, call, handler) : handler(call);
      const outcome = warnings.value.length === 0 ? handled : warned(handled, warnings.value);
      const answer = isGated ? confirmed(outcome) : outcome;
      const end = (settled: Outcome): Response | Promise<Response> =>
        settled.ok ? finish(settled, request, startedNs) : refused(settled.error);
      if (!(answer instanceof Promise)) return end(answer);
      return answer.then(end, (error: unknown) =>
        error instanceof Overtaken
          ? end(fail(error.refusal))
          : finish(fail(failed(services, name, error)), request, startedNs),
      );
    } catch (error) {
      return finish(fail(failed(services, name, error)), request, startedNs);
    }
  };
  return { ...doc, serve };
}

/** Options for reading the JSON body of a request. */
interface JsonOptions {
  /** Parses the text of the request body. Throws when the text is not JSON. */
  readonly parse?: (text: string) => unknown;
  /** Set if the handler puts the warnings into its reply itself. */
  readonly isWarnedByHandler?: boolean;
}

/**
 * Reads and checks a JSON body, then passes it to `handle`. Before that it checks again whether this node accepts writes:
 * the leader may have changed while the body arrived, and a node that lags must not look up topics for a write.
 */
export async function withJson<Body>(
  services: RouteServices,
  call: Call,
  schema: GenericSchema<unknown, Body>,
  handle: (body: Body, warnings: readonly string[]) => Outcome | Promise<Outcome>,
  { parse, isWarnedByHandler = false }: JsonOptions = {},
): Promise<Outcome> {
  const collected = call.doc.isLenient === true ? warningsFor(call.request) : succeed(undefined);
  if (!collected.ok) return collected;
  const account = services.admission.of(call.grant.scope);
  const held = await readBody(
    services,
    call.request,
    account,
    Math.min(jsonLimitsOf(schema).bytes, services.config.bodyBytesMax),
  );
  if (!held.ok) return held;
  const { bytes, reserved } = held.value;
  const { rerouter, memoryGate } = services;
  const url = call.doc.hasUrlFields === true ? call.request.url : undefined;
  const check = () => checkJson(schema, bytes, parse, collected.value, url);
  const checking = checkingBytes(schema, bytes);
  const workBytes = checking + handOverBytes(schema, bytes, checking);
  const tooMuch = memoryGate.tooLarge(checking);
  let body: Result<Body, Refusal>;
  // Only the check is a step: a handler may wait for a client.
  if (tooMuch !== undefined) body = fail(tooMuch);
  else if (bytes.length <= LARGE_BYTES && workBytes <= SLIGHT_BYTES) body = check();
  else body = await memoryGate.run(call.doc.id, call.grant.scope, workBytes, check);
  const warnings = [...(collected.value ?? []), ...(body.ok ? repeatedMembers(bytes) : [])];
  const answer = async (): Promise<Outcome> => {
    const refusal = call.gate();
    if (refusal !== undefined) return fail(refusal);
    if (body.ok) call.body = body.value;
    const outcome = body.ok ? await handle(body.value, warnings) : body;
    return warnings.length === 0 || isWarnedByHandler ? outcome : warned(outcome, warnings);
  };
  if (rerouter === undefined) {
    account.release(reserved);
    return await answer();
  }
  // Keep the body in case the request must go to another leader. Its memory stays reserved until then.
  rerouter.keep(call.request, bytes);
  try {
    return await answer();
  } finally {
    account.release(reserved);
  }
}
