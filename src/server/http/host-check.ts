// Keeps web pages of other hosts from using the publicly known token.

import { isLoopbackAuthority } from "../../base/lib/loopback.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { refuse } from "../../base/model/errors.ts";

/**
 * Refuses a request whose `Host` is not a loopback name; undefined when the request may pass. This protects a node with the
 * publicly known token `dev` against DNS rebinding: a web page whose host name is changed to 127.0.0.1 after loading can send
 * requests with that token, but they still have the page's host name in `Host`. A request without `Host` may pass, because every
 * browser sends one.
 */
export function foreignHostRefusal({ headers }: Request): Refusal | undefined {
  const host = headers.get("host");
  if (host === null || host === "" || isLoopbackAuthority(host)) return undefined;
  return refuse(
    "forbidden",
    `The token dev works for requests to localhost only, not to ${host.slice(0, 200)}: set RF_BEARER_TOKENS to tokens of your own`,
  );
}
