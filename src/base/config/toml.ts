// Parses the text of a configuration file. A refusal names the line and never shows a value, which may be a secret.

import { TOML } from "bun";
import { fail, type Result, succeed } from "../lib/result.ts";

/** The top-level keys of a TOML text with their values, or why the text is not TOML. */
export function parseToml(content: string): Result<Record<string, unknown>, string> {
  // A CRLF stays, because it may be part of a secret.
  const text = content.replace(/\r(?!\n)/g, "\n");
  const parsed = attempt(text);
  if (parsed.ok) return parsed;
  const reason = parsed.error.replace(/^TOML Parse error: /, "").replace(/: ".*/s, "");
  return fail(`line ${lineOf(text, parsed.error)}: ${reason}${hintFor(reason)}`);
}

function attempt(text: string): Result<Record<string, unknown>, string> {
  try {
    return succeed(TOML.parse(text) as Record<string, unknown>);
  } catch (error) {
    return fail(error instanceof Error ? error.message : String(error));
  }
}

/** Bun's parser gives no position, so this searches for the fewest lines that fail with the same message. */
function lineOf(text: string, message: string): number {
  const lines = text.split(/(?<=\n)/);
  let [low, high] = [1, lines.length];
  while (low < high) {
    const half = (low + high) >>> 1;
    const parsed = attempt(lines.slice(0, half).join(""));
    if (!parsed.ok && parsed.error === message) high = half;
    else low = half + 1;
  }
  return low;
}

function hintFor(reason: string): string {
  if (/escape/i.test(reason)) return "; put a text with backslashes in single quotes";
  return /quoted|after a value|Expected a value/.test(reason)
    ? '; put a text, a size or a duration in straight quotes, like "64MB"'
    : "";
}
