// Reads PEM files as people save and paste them.

import { bareValue, readTextFile, withLineFeeds } from "../lib/text/user-text.ts";

/** A PEM text as OpenSSL needs it: without byte order marks, quotes and indentation, and with line feeds. */
export function cleanPem(text: string): string {
  const lines = withLineFeeds(bareValue(text)).split("\n");
  return `${lines.map((line) => line.trim()).join("\n")}\n`;
}

/** Reads a PEM file in UTF-8 or UTF-16. Throws when the file cannot be read. */
export const readPem = (path: string): string => cleanPem(readTextFile(path));
