// Reads and checks the JSON body of a request inside a route's handler.

import type { GenericSchema } from "valibot";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { LARGE_BYTES, SLIGHT_BYTES } from "../serving/mod.ts";
import { declaredLength, readBody } from "./body/read-body.ts";
import { withWarnings } from "./reply/warnings.ts";
import type { Call, Handler, Outcome } from "./route.ts";
import { checkJson, NoBody } from "./schemas/check.ts";
import { checkingBytes, handOverBytes, jsonLimitsOf } from "./schemas/json-limits.ts";
import type { RouteServices } from "./services.ts";

/** Adds warnings to the reply of a handler that has succeeded. */
export async function warned(
  handled: Outcome | Promise<Outcome>,
  warnings: readonly string[],
): Promise<Outcome> {
  const outcome = await handled;
  return outcome.ok ? succeed(await withWarnings(outcome.value, warnings)) : outcome;
}

/** Runs the handler of a change that takes no body, unless the request has one with a field. */
export function withoutBody(
  services: RouteServices,
  call: Call,
  handle: Handler,
): Outcome | Promise<Outcome> {
  const { request } = call;
  const length = declaredLength(request.headers.get("content-length"));
  if (length === 0 || (length < 0 && request.body === null)) return handle(call);
  const parse = (text: string): unknown => JSON.parse(text || "{}");
  return withJson(services, call, NoBody, () => handle(call), { parse });
}

/** Options for reading the JSON body of a request. */
interface JsonOptions {
  /** Parses the text of the request body. Throws when the text is not JSON. */
  readonly parse?: (text: string) => unknown;
}

/**
 * Reads and checks a JSON body, then passes it to `handle`. Before that it checks again whether this node accepts writes:
 * the leader may have changed while the body arrived, and a node that lags must not look up topics for a write.
 */
export async function withJson<Body>(
  services: RouteServices,
  call: Call,
  schema: GenericSchema<unknown, Body>,
  handle: (body: Body) => Outcome | Promise<Outcome>,
  { parse }: JsonOptions = {},
): Promise<Outcome> {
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
  const type = call.request.headers.get("content-type");
  const check = () => checkJson(schema, bytes, parse, url, type);
  const checking = checkingBytes(schema, bytes);
  const workBytes = checking + handOverBytes(schema, bytes, checking);
  const tooMuch = memoryGate.tooLarge(checking);
  let body: Result<Body, Refusal>;
  // Only the check is a step: a handler may wait for a client.
  if (tooMuch !== undefined) body = fail(tooMuch);
  else if (bytes.length <= LARGE_BYTES && workBytes <= SLIGHT_BYTES) body = check();
  else body = await memoryGate.run(call.doc.id, call.grant.scope, workBytes, check);
  const answer = async (): Promise<Outcome> => {
    const refusal = call.gate();
    if (refusal !== undefined) return fail(refusal);
    if (!body.ok) return body;
    call.body = body.value;
    return await handle(body.value);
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
