// Wraps the handler of an HTTP route in the checks that all routes share. The writes of the hot
// path use `write-route.ts` instead.
//
// `guarded` takes each request through these steps:
//
// 1. It checks the token, its rights and its rate, and for a write whether this node accepts
//    writes. It refuses URL parameters and conditions that the route would ignore.
// 2. It runs the handler. A GET runs as a step at the memory gate unless its route opts out, and a
//    request that needs `admin` is written to the audit log.
// 3. Before it tells a writer that a topic is missing, it confirms that this node still leads,
//    because a deposed leader may lack a new topic.
// 4. It offers each refusal to the `Rerouter`, which may forward the request, or return it to step
//    1.

import { assert } from "../../base/lib/assert.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { type Grant, Overtaken, PUBLIC_GRANT, SLIGHT_BYTES } from "../serving/mod.ts";
import { accessRefusal, grantInUrl, grantOf, isStream, verifying } from "./access.ts";
import { afterBody } from "./body/read-on.ts";
import { confirmedRefusal, failed, revealsState } from "./failures.ts";
import { conditionRefusal } from "./guards.ts";
import { retryLater } from "./reply/event-stream.ts";
import {
  type Call,
  type Handler,
  isExacting,
  isWrite,
  type Outcome,
  type Params,
  type Route,
  type RouteDoc,
} from "./route.ts";
import { urlCheckOf, urlWarnings } from "./schemas/unknown-parameters.ts";
import type { RouteServices } from "./services.ts";
import { warned, withoutBody } from "./with-json.ts";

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
  const mayWait = doc.query !== undefined && "timeout_ms" in doc.query.entries;
  assert(!mayWait, `${doc.id} must confirm its read before it calls asStep`);
  return (call) => asStep(services, call, () => handler(call));
}

const LINEARIZABLE = /[?&]consistency=linearizable(?:&|$)/i;
const LOCAL = /[?&]consistency=local(?:&|$)/i;

/** Whether a read names `consistency=local`, and so accepts stale data. */
export const asksLocal = ({ request }: Call): boolean => LOCAL.test(request.url);

/** Lets a read without a parameter `consistency` of its own first catch up with the leader, if it asks for that. */
function caughtUp(services: RouteServices, doc: RouteDoc, handler: Handler): Handler {
  if (doc.access === "open" || isChange(doc) || "consistency" in (doc.query?.entries ?? {}))
    return handler;
  return (call) =>
    LINEARIZABLE.test(call.request.url)
      ? services.broker
          .readBarrier(services.config.writeTimeoutMs)
          .then((done) => (done.ok ? handler(call) : retryLater(call.request, done)))
      : handler(call);
}

const isChange = ({ method, access }: RouteDoc): boolean => method !== "GET" && access !== "read";

const noGate = (): undefined => undefined;

/**
 * Wraps a route handler in the common checks: token, scope and rate limit, and for a write whether this node accepts
 * writes. The wrapper also counts the reply for metrics, and turns errors into `internal_error`.
 */
export function guarded(services: RouteServices, doc: RouteDoc, own: Handler): Route {
  const isChecked = doc.access !== "open" && doc.isLenient !== true;
  const checkUrl = isChecked ? urlCheckOf(doc, !isExacting(doc)) : undefined;
  const handler: Handler =
    isExacting(doc) && doc.body === undefined
      ? (call) => withoutBody(services, call, own)
      : caughtUp(services, doc, atMemoryGate(services, doc, own));
  const stats = services.stats.route(doc.method, doc.path);
  const name = `${doc.method} ${doc.path}`;
  const isGated = isWrite(doc);
  const writeKind = doc.hasSteps === true ? "steps" : "write";
  const kind = isGated ? writeKind : "read";
  const gate = isGated ? services.writeGate : noGate;
  const confirmed = (outcome: Outcome | Promise<Outcome>): Outcome | Promise<Outcome> => {
    if (outcome instanceof Promise) return outcome.then(confirmed);
    if (outcome.ok || !revealsState(outcome.error)) return outcome;
    return confirmedRefusal(services, outcome.error).then(fail);
  };
  const admit = (request: Request, params: Params, isCounted: boolean): Result<Grant, Refusal> => {
    if (doc.access === "open") return succeed(PUBLIC_GRANT);
    const grant = grantOf(services, request) ?? grantInUrl(services, doc, request);
    if (grant === undefined) return fail(refuse("unauthorized"));
    const refusal =
      accessRefusal(doc, grant, params, isCounted) ??
      gate() ??
      checkUrl?.(request.url) ??
      (isChange(doc) ? conditionRefusal(request.headers) : undefined);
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
        if (error.code === "rate_limited" && isStream(doc, request.url))
          return finish(retryLater(request, admitted), request, startedNs);
        const login = error.code === "unauthorized" ? verifying(services, request) : undefined;
        if (login === undefined) return refused(error);
        return login.then((verified) =>
          verified.ok ? serve(request, params) : refused(verified.error),
        );
      }
      const warnings = checkUrl === undefined ? urlWarnings(request.url, doc.query) : [];
      const { authority } = services;
      const call = { doc, request, params, grant: admitted.value, authority, gate };
      const handled = doc.access === "full" ? audited(services, call, handler) : handler(call);
      const outcome = warnings.length === 0 ? handled : warned(handled, warnings);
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
