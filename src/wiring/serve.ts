// The command `serve`: loads the configuration, and starts a node or says why it cannot.

import { loadConfig } from "../base/config/mod.ts";
import { EXIT_CODES } from "../base/lib/fatal.ts";
import { bareValue } from "../base/lib/text/user-text.ts";
import { problemLines } from "../tools/program/mod.ts";
import { die, loggerOf, say } from "./logging.ts";
import { startNode } from "./start.ts";
import { input } from "./surroundings.ts";

/** Runs a node with the settings of a command line, until a signal or a fatal error ends the process. */
export async function serve(argv: readonly string[]): Promise<void> {
  const loaded = loadConfig({ ...input, argv });
  if (!loaded.ok) {
    const { problems } = loaded.error;
    const format = bareValue(input.env["RF_LOG_FORMAT"] ?? "").toLowerCase();
    if (format !== "json" && (format === "text" || input.isTerminal))
      say(`${problemLines(problems)}\nFor all settings: ayder docs configuration\n`);
    else {
      const logger = loggerOf({ logLevel: "error", logFormat: "json" });
      for (const problem of problems) logger.error("invalid_configuration", { ...problem });
    }
    process.exit(EXIT_CODES.invalid_configuration);
  }
  const { config, notices } = loaded.value;
  const logger = loggerOf(config);
  process.on("uncaughtException", (error) => die(logger, error));
  process.on("unhandledRejection", (error) => die(logger, error));
  try {
    await startNode(config, logger, notices, argv);
  } catch (error) {
    die(logger, error);
  }
}
