// Maps errors to the exit statuses of the program, and reports failures of all commands in the same form.

import type { ConfigProblem } from "../../base/config/mod.ts";
import { InvariantError } from "../../base/lib/assert.ts";
import { EXIT_CODES, FatalError, type FatalReason } from "../../base/lib/fatal.ts";
import { FileError } from "../../engine/log/mod.ts";
import { escaped } from "./escape.ts";
import { listOf } from "./lookup.ts";
import { guardedVoice, type Voice } from "./terminal.ts";

/** Classifies an error as a `FatalReason`, which determines the program's exit status. */
export function reasonOf(error: unknown): FatalReason {
  if (error instanceof FatalError) return error.reason;
  if (error instanceof InvariantError) return "broken_invariant";
  if (error instanceof FileError) return error.kind === "no_space" ? "disk_full" : "data_unusable";
  return "unexpected";
}

/**
 * The stack trace of an error that is a bug of this program. Undefined for errors that the operator can fix, where a stack
 * trace would only distract.
 */
export function placeOf(error: unknown): string | undefined {
  const reason = reasonOf(error);
  const isOurs = reason === "broken_invariant" || reason === "unexpected";
  return isOurs && error instanceof Error ? error.stack : undefined;
}

/** Formats the problems found in a configuration, one per line. */
export const problemLines = (problems: readonly ConfigProblem[]): string =>
  problems.map(problemLine).join("\n");

/** The range of a setting that is one of several words. */
const WORDS = /^[\w-]+(?:, [\w-]+)+$/;

function problemLine({ variable, value, range }: ConfigProblem): string {
  // The configuration loader has replaced values that may be secrets by a note in parentheses. Do not print that note as the value.
  const isShown = value !== "" && !value.startsWith("(");
  const allowed = WORDS.test(range) ? listOf(range.split(", ")) : range;
  const rule = range.startsWith("not set") ? range : `must be ${allowed}`;
  return `${variable}${isShown ? `=${value}` : ""}: ${rule}`;
}

/**
 * Prints why a command failed on standard error, and with `--json` also on standard output. Returns the exit status.
 * @param facts Additional fields of the JSON output.
 */
export function reportFailure(
  error: unknown,
  asJson: boolean,
  voice: Voice,
  facts: object = {},
): number {
  const reason = reasonOf(error);
  const message = error instanceof Error ? error.message : String(error);
  // Clear the progress line of the failed command.
  voice.progress("");
  // A failed request has a message of one line, so a line feed in it comes from a name or from the node.
  const isOneLine = reason === "node_unavailable" && process.stderr.isTTY;
  voice.complain(placeOf(error) ?? (isOneLine ? escaped(message) : message));
  if (asJson)
    guardedVoice(voice).print(JSON.stringify({ ok: false, error: reason, message, ...facts }));
  return EXIT_CODES[reason];
}
