// Keeps other machines from using the publicly known token: through a web page, or through a proxy.

import { isLoopback, isLoopbackAuthority, plainAddress } from "../../base/lib/text/loopback.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { refuse } from "../../base/model/errors.ts";
import type { WriteServices } from "./services.ts";

/** The headers in which proxies list the addresses of their clients, besides `Forwarded` (RFC 7239). */
const CLIENT_HEADERS = [
  "x-forwarded-for",
  "x-real-ip",
  "x-client-ip",
  "true-client-ip",
  "cf-connecting-ip",
  "x-envoy-external-address",
];
const CURE = "set RF_BEARER_TOKENS to tokens of your own";

/**
 * While the token `dev` is valid, refuses a request that comes from elsewhere; undefined when it may pass.
 * @param isOpenByToken Whether the route needs no token only because `dev` is valid.
 */
export function foreignRefusal(
  { config, authority, peerAccount }: Pick<WriteServices, "config" | "authority" | "peerAccount">,
  request: Request,
  isOpenByToken = false,
): Refusal | undefined {
  if (!config.hasKnownToken) return undefined;
  const { headers } = request;
  // DNS rebinding lets a web page reach 127.0.0.1, but under its own name. Every browser sends `Host`.
  const host = headers.get("host");
  if (host && !isLoopbackAuthority(host))
    return refuse(
      "forbidden",
      `The token dev works for requests to localhost only, not to ${host.slice(0, 200)}: ${CURE}`,
    );
  if (config.isInsecure) return undefined;
  const client = remoteClientIn(headers);
  const account = client === undefined ? peerAccount(request) : undefined;
  if (client === undefined && account === undefined) return undefined;
  const isSent =
    authority.mayBeKnown(headers.get("authorization")) || request.url.includes("access_token=");
  const isImplied = isOpenByToken && authority.grant(headers.get("authorization")) === undefined;
  if (!isSent && !isImplied) return undefined;
  const who =
    client === undefined
      ? `the system account ${account?.slice(0, 20)}, which may be a proxy`
      : `a proxy's client ${client.slice(0, 200)}`;
  const cure = account === undefined ? CURE : `${CURE}, or RF_HTTP_INSECURE=1 if it is none`;
  return refuse(
    "forbidden",
    isSent
      ? `The token dev works on this machine only, not for ${who}: ${cure}`
      : `Metrics need a token other than dev for ${who}: ${CURE}, or RF_METRICS_OPEN=1`,
  );
}

/** Any of the listed clients counts, because the first ones may be the client's own invention. */
function remoteClientIn(headers: Headers): string | undefined {
  for (const name of CLIENT_HEADERS) {
    const client = headers
      .get(name)
      ?.match(/[^\s,]+/g)
      ?.find(isRemote);
    if (client !== undefined) return client;
  }
  return headers
    .get("forwarded")
    ?.match(/(?<=\bfor="?)[^\s",;]+/gi)
    ?.find(isRemote);
}

function isRemote(client: string): boolean {
  const host = /^\[(.*)\](?::\w+)?$/.exec(client)?.[1] ?? client.replace(/(?<=\.\d+):\w+$/, "");
  return !isLoopback(plainAddress(host));
}
