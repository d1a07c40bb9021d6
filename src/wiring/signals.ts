// Turns signals into a stop or a reload.

import { isatty } from "node:tty";
import type { Config } from "../base/config/mod.ts";
import { EXIT_CODES } from "../base/lib/fatal.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";

/**
 * Installs the signal handlers. The caller replaces the returned `leave` and `renew` once the node has something to shut down or
 * to reload.
 */
export function handleSignals(
  config: Config,
  logger: Logger,
): { leave: (signal: string) => void; renew: () => void } {
  const signals = {
    /** Ends the process on a signal. Until the node serves, nothing is in flight, so it exits at once. */
    leave: (signal: string): void => {
      logger.info("stopped", { signal });
      process.exit(EXIT_CODES.ok);
    },
    /** Reloads the node's TLS certificates and bearer tokens. */
    renew: (): void => undefined,
  };
  for (const signal of ["SIGTERM", "SIGINT"] as const)
    process.on(signal, () => signals.leave(signal));
  // With a terminal on stdin, SIGHUP means that the terminal was closed. Otherwise it asks to reload certificates and tokens.
  process.on("SIGHUP", isatty(0) ? () => signals.leave("SIGHUP") : () => signals.renew());
  if (config.stopsWithInput)
    process.stdin.on("close", () => signals.leave("end of input")).resume();
  return signals;
}
