// Writes the log of the program to standard error. An error that the node cannot survive ends here, with one log line and a
// named exit status.

import type { Config } from "../base/config/mod.ts";
import { EXIT_CODES } from "../base/lib/fatal.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import { createLogger, inFormat } from "../base/lib/runtime/logger.ts";
import { placeOf, reasonOf } from "../tools/program/mod.ts";

/** Writes to standard error. */
export const say = (line: string): void => {
  process.stderr.write(line);
};

/** Creates the logger of the program. */
export const loggerOf = ({ logLevel, logFormat }: Pick<Config, "logLevel" | "logFormat">): Logger =>
  createLogger({
    level: logLevel,
    component: "main",
    write: (line) => say(inFormat(logFormat, line)),
    now: Date.now,
  });

/** Logs a fatal error in one line, and ends the process with the exit status that belongs to the error. */
export function die(logger: Logger, error: unknown): never {
  const reason = reasonOf(error);
  const message = error instanceof Error ? error.message : String(error);
  const stack = placeOf(error);
  logger.error("fatal", { reason, message, ...(stack !== undefined && { stack }) });
  process.exit(EXIT_CODES[reason]);
}
