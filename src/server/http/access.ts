// Finds the token of an HTTP request, and checks its rights against a route.

import type { Refusal } from "../../base/model/errors.ts";
import { ALL_TOPICS } from "../../base/model/scopes.ts";
import {
  type Account,
  type Claim,
  type Grant,
  groupRefusal,
  namespaceRefusal,
  nodeRefusal,
  refusalOf,
  topicRefusal,
  type Use,
  type Verified,
} from "../serving/mod.ts";
import type { Call, Params, RouteDoc } from "./route.ts";
import type { RouteServices } from "./services.ts";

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
export function grantInUrl(
  { authority }: RouteServices,
  doc: RouteDoc,
  { url }: Request,
): Grant | undefined {
  const token = isStream(doc, url) ? tokenInUrl(url) : undefined;
  return token === undefined ? undefined : authority.signedGrant(token);
}

/** Whether a request to a route asks for a stream of events. */
export const isStream = (doc: RouteDoc, url: string): boolean =>
  doc.isStream === true ||
  (doc.isStream === "watch" && /[?&]watch=(?:1|true|yes)(?:&|$)/i.test(url));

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
