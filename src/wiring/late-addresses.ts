// Waits for the addresses on which a node listens. After a boot, a private network or its DNS may come later than the service.

import { isIP } from "node:net";
import type { Config } from "../base/config/mod.ts";
import { FatalError } from "../base/lib/fatal.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import { canListenOn } from "./surroundings.ts";

const WAIT_S = 30;
const RETRY_MS = 250;
const HOST_NAME = /^(?![\d.]+$)[\w-]+(?:\.[\w-]+)*\.?$/;

/** Resolves when this machine has all of them. A malformed host is left to its listener. Throws `FatalError` after `WAIT_S`. */
export async function awaitAddresses(
  { cluster, httpHost, kafka }: Config,
  logger: Logger,
): Promise<void> {
  const endMs = performance.now() + 1000 * WAIT_S;
  const kafkaHosts = kafka?.listeners.map(({ host }) => host) ?? [];
  for (const host of new Set([httpHost, cluster?.bindHost ?? httpHost, ...kafkaHosts])) {
    const isWellFormed = isIP(host) !== 0 || HOST_NAME.test(host);
    if (!isWellFormed || canListenOn(host)) continue;
    logger.warn("address_awaited", { host, wait_s: WAIT_S });
    do {
      if (performance.now() > endMs)
        throw new FatalError(
          "address_unavailable",
          `Cannot listen on ${host}: after ${WAIT_S} s it is still no address of this machine`,
        );
      await Bun.sleep(RETRY_MS);
    } while (!canListenOn(host));
  }
}
