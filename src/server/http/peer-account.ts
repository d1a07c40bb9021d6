// Finds the system account behind a request, for the check of the token `dev`: such a client is most likely a proxy.

import type { Config } from "../../base/config/mod.ts";
import { systemAccountOf } from "../../base/lib/runtime/socket-owners.ts";
import { asReceived } from "./exact-path.ts";

/** Carries an HTTP thread's finding to the main thread, which has no socket of the request. A client that sends it only shuts itself out. */
export const ACCOUNT_HEADER = "ayder-system-account";

/** Returns the user id of the system account that has sent a request; undefined for other clients, and if it does not matter. */
export type PeerAccount = (request: Request) => string | undefined;

/** Creates the look-up for one thread. @param serverOf Returns a server of this thread. */
export function peerAccounts(
  { hasKnownToken, isInsecure, httpHost }: Config,
  serverOf: () => Bun.Server<unknown> | undefined,
): PeerAccount {
  if (!hasKnownToken || isInsecure) return () => undefined;
  let port: number | undefined;
  return (request) => {
    const server = serverOf();
    const client = server?.requestIP(asReceived(request));
    if (!client) return request.headers.get(ACCOUNT_HEADER) ?? undefined;
    port ??= server?.port;
    return systemAccountOf(client, httpHost, port ?? 0)?.toString();
  };
}
