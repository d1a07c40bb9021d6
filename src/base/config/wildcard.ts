// What "all addresses" means on this machine.

import type { ConfigInput } from "./sources.ts";

/** The host that stands for all addresses that the node may serve. */
export const ANY_HOST = "*";

/** The host to listen on. `::` takes both families, or IPv4 without IPv6. So does `*`, except that the token `dev` gets only IPv4. */
export function boundHost(
  host: string,
  input: Pick<ConfigInput, "hasIpv6">,
  hasKnownToken = false,
): string {
  const wide = host === ANY_HOST ? (hasKnownToken ? "0.0.0.0" : "::") : host;
  return wide === "::" && input.hasIpv6?.() === false ? "0.0.0.0" : wide;
}
