// The feature level, for code that reads a log without applying it.

import { FatalError } from "../../../base/lib/fatal.ts";
import { COMMAND, type CommandCursor } from "../../../base/model/command-codec.ts";
import { FEATURE_LEVEL } from "../../../base/model/features.ts";

/** The feature level that a command sets; 0 for any other command. */
export function levelIn(item: CommandCursor): number {
  const command = item.kind === COMMAND.featureLevel ? item.control() : undefined;
  return command?.kind === "featureLevel" ? command.level : 0;
}

/** Throws `FatalError` for a feature level that this program does not know: it would misread what follows. */
export function checkLevel(level: number): void {
  if (level > FEATURE_LEVEL)
    throw new FatalError(
      "data_format",
      `Cannot read this log: it has feature level ${level}, and this version of the program knows levels up to ${FEATURE_LEVEL}. Use the newer version that wrote it`,
    );
}
