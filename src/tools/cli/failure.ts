// Reports failures of all commands in the same form.

import { EXIT_CODES } from "../../base/lib/fatal.ts";
import { placeOf, reasonOf } from "../program/mod.ts";
import { escaped } from "./escape.ts";
import { escapingOutput, type Output } from "./terminal.ts";

/**
 * Prints why a command failed on standard error, and with `--json` also on standard output. Returns the exit status.
 * @param details Additional fields of the JSON output.
 */
export function reportFailure(
  error: unknown,
  asJson: boolean,
  output: Output,
  details: object = {},
): number {
  const reason = reasonOf(error);
  const message = error instanceof Error ? error.message : String(error);
  // Clear the progress line of the failed command.
  output.progress("");
  // A failed request has a message of one line, so a line feed in it comes from a name or from the node.
  const isOneLine = reason === "node_unavailable" && process.stderr.isTTY;
  output.complain(placeOf(error) ?? (isOneLine ? escaped(message) : message));
  if (asJson)
    escapingOutput(output).print(JSON.stringify({ ok: false, error: reason, message, ...details }));
  return EXIT_CODES[reason];
}
