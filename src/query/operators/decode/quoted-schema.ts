// Accepts schemas that were quoted as JSON once too often. This happens in shell scripts that insert a schema, which is
// already JSON text, into a JSON body.

import { withLineFeeds } from "../../../base/lib/text/user-text.ts";

/**
 * Parses a schema as it is or, if that fails, after removing one level of JSON quoting.
 * @throws the error for the original text.
 */
export function readSchema<Schema>(text: string, read: (text: string) => Schema): Schema {
  try {
    return read(withLineFeeds(text));
  } catch (error) {
    const inner = unquoted(text);
    if (inner === undefined) throw error;
    try {
      return read(withLineFeeds(inner));
    } catch {
      throw error;
    }
  }
}

const ESCAPES: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Decodes a text as a JSON string, with or without its outer quotes; undefined when it is not one. */
function unquoted(text: string): string | undefined {
  const trimmed = text.trim();
  const isWhole = trimmed.length > 1 && trimmed.startsWith('"') && trimmed.endsWith('"');
  const inner = isWhole ? trimmed.slice(1, -1) : trimmed;
  try {
    // A quoted schema may contain raw line breaks that were added after the quoting: escape them, so that it is a valid JSON string.
    const escaped = inner.replace(/[\n\r\t]/g, (character) => ESCAPES[character] ?? "");
    const read: unknown = JSON.parse(`"${escaped}"`);
    return typeof read === "string" && read !== text ? read : undefined;
  } catch {
    return undefined;
  }
}
