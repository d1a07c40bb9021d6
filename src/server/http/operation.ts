// Routes in two steps: a check of the JSON request, which any thread can make, and an operation on the thread that owns the log.
// Without HTTP threads the steps follow each other. An HTTP thread sends the checked operation to the main thread as JSON.

import type { GenericSchema } from "valibot";
import { type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { ClientSignal } from "../serving/mod.ts";
import { guarded } from "./guarded.ts";
import { bytesReply, JSON_HEADERS } from "./reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "./route.ts";
import type { HttpServices, RouteServices } from "./services.ts";
import { withJson } from "./with-json.ts";

/**
 * The result of an operation: a JSON body as text or bytes, with its final newline. It is a `Response` only if the body is
 * streamed, because the main thread counts the memory of such a body.
 */
export type Answer = Result<string | Uint8Array | Response, Refusal>;

/** The client that waits for an operation. */
export interface Client {
  readonly signal: ClientSignal;
}

/** A write route in two steps. `Checked` must not change when it is sent as JSON. */
export interface Operation<Body = unknown, Checked = unknown> {
  readonly doc: RouteDoc;
  readonly schema: GenericSchema<unknown, Body>;
  /** Checks everything that does not depend on the state of the node. */
  check(call: Call, body: Body): Result<Checked, Refusal>;
  /** Runs on the main thread, while the node accepts writes. */
  run(services: HttpServices, checked: Checked, client: Client): Promise<Answer>;
}

/** Creates the route of an operation. @param run Has the main thread run the checked operation. */
export const checkingRoute = (
  services: RouteServices,
  operation: Operation,
  run: (checked: unknown, request: Request) => Promise<Outcome>,
): Route =>
  guarded(services, operation.doc, (call) =>
    withJson(services, call, operation.schema, (body) => {
      const checked = operation.check(call, body);
      return checked.ok ? run(checked.value, call.request) : checked;
    }),
  );

/** Creates the route of an operation on the main thread. */
export const operationRoute = (services: HttpServices, operation: Operation): Route =>
  checkingRoute(services, operation, (checked, request) =>
    operation.run(services, checked, request).then(outcomeOf),
  );

function outcomeOf(answer: Answer): Outcome {
  if (!answer.ok) return answer;
  const { value } = answer;
  if (typeof value === "string") return succeed(new Response(value, JSON_HEADERS));
  return succeed(value instanceof Uint8Array ? bytesReply(value) : value);
}
