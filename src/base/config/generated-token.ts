// The random token of a single node without tokens or users, where `dev` must stay shut.

import { resolve } from "node:path";
import { isLoopback } from "../lib/text/loopback.ts";
import { listenersOf } from "./listeners.ts";
import type { Settings } from "./schema.ts";

/** The token's file in the data directory. Backups hold only the files of the log. */
export const GENERATED_TOKEN_FILE = "generated-token";

/** The path of that file, for a node without tokens or users. Undefined: it keeps `dev`, or refuses to start. */
export function generatedTokenPathOf(settings: Settings): string | undefined {
  if (!settings.RF_GENERATE_TOKEN || settings.RF_HTTP_INSECURE || settings.RF_HA_ENABLED)
    return undefined;
  const httpHost = settings.RF_HTTP_ADDR.host ?? "127.0.0.1";
  const node = { httpHost, httpPort: 0, hasKnownToken: true, cluster: undefined };
  const kafka = listenersOf(settings, node, () => httpHost, { problems: [], notices: [] });
  const isLocal = isLoopback(httpHost) && kafka.every(({ host }) => isLoopback(host));
  return isLocal && settings.RF_GENERATE_TOKEN !== "always"
    ? undefined
    : resolve(settings.RF_DATA_DIR, GENERATED_TOKEN_FILE);
}

/** Says how to print the token. It stays true after a reload has brought other tokens. */
export const generatedTokenHint = (path: string): string =>
  `Until you set tokens or users, the node uses a random token. Print it with: sudo cat ${path}, or in a container: docker exec CONTAINER cat ${path}`;
