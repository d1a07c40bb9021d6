// Tells why the program fails: the reason of an error, which sets the exit status, and the problems of a configuration.

import type { ConfigProblem } from "../../base/config/mod.ts";
import { InvariantError } from "../../base/lib/assert.ts";
import { FatalError, type FatalReason } from "../../base/lib/fatal.ts";
import { listOf } from "../../base/lib/text/words.ts";
import { FileError } from "../../engine/log/mod.ts";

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
