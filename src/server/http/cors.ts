// Lets web pages of the configured origins read replies (CORS). Without `RF_CORS_ORIGINS`, browsers show replies to no page of
// another origin.

const EXPOSED =
  "ayder-covers, ayder-log-id, ayder-repairs-damage, ayder-skipped, ayder-topic-id, ayder-warning, location, retry-after";
/** Seconds for which a browser caches the result of a CORS preflight request. */
const REMEMBERED_S = 600;

/** Adds CORS headers to a reply if the request's origin is configured, so that the requesting web page may read the reply. */
export function withCors<Reply extends Response | Promise<Response>>(
  origins: readonly string[],
  request: Request,
  reply: Reply,
): Reply {
  if (origins.length === 0) return reply;
  const origin = request.headers.get("origin");
  if (origin === null || !(origins.includes(origin) || origins.includes("*"))) return reply;
  const allow = (response: Response): Response => {
    const { headers } = response;
    headers.set("access-control-allow-origin", origin);
    headers.set("access-control-expose-headers", EXPOSED);
    headers.append("vary", "origin");
    const method = request.headers.get("access-control-request-method");
    if (request.method !== "OPTIONS" || method === null) return response;
    headers.set("access-control-allow-methods", headers.get("allow") ?? method);
    const asked = request.headers.get("access-control-request-headers");
    if (asked !== null) headers.set("access-control-allow-headers", asked);
    headers.set("access-control-max-age", String(REMEMBERED_S));
    return response;
  };
  return (reply instanceof Promise ? reply.then(allow) : allow(reply as Response)) as Reply;
}
