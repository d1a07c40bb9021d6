// The types of an HTTP route: its description for the OpenAPI document, and its handler.
// `guarded.ts` makes a route of the two.

import type { GenericSchema } from "valibot";
import type { Result } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Need } from "../../base/model/rights.ts";
import type { Grant } from "../serving/mod.ts";
import type { ParameterSchema } from "./schemas/check.ts";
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
  /** The schema of the route's JSON request body, `bytes` for any content, `lines` or `binary` for one that is no JSON value, or `otlp`. */
  readonly body?: GenericSchema | "bytes" | "lines" | "binary" | "otlp";
  /** Set if the route ignores unknown URL parameters although it writes, because its senders add their own. */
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

/** Whether a route refuses a URL parameter or a body that it does not know. Those of a hook belong to its sender. */
export const isExacting = ({ method, access, isLenient }: RouteDoc): boolean =>
  method !== "GET" && access !== "read" && access !== "open" && isLenient !== true;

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
