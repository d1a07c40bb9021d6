// Escapes the characters with which users' text could control a terminal: clear it, set its title, or reverse a line.

/** C0, DEL and C1, and the bidirectional embeddings, overrides and isolates. */
const CONTROLS = /[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;
const SHORT: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Replaces control characters by the escapes of JSON, so that a line of JSON keeps its meaning. */
export const escaped = (text: string): string =>
  text.replaceAll(
    CONTROLS,
    (one) => SHORT[one] ?? `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

/** Like `escaped`, but keeps line feeds. */
export const escapedLines = (text: string): string => text.split("\n").map(escaped).join("\n");

/** Quotes a word for a shell. For a terminal, control characters are written as escapes within `$'…'`. */
export function shellWord(text: string, isTerminal: boolean): string {
  if (!isTerminal || escaped(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;
  const inner = text
    .replaceAll(/['\\]/g, "\\$&")
    .replaceAll(
      CONTROLS,
      (one) => SHORT[one] ?? Buffer.from(one).toHex().replaceAll(/../g, "\\x$&"),
    );
  return `$'${inner}'`;
}

/** A word for a command line that a message suggests: in quotes only if a shell needs them. */
export const typedWord = (text: string): string =>
  /^[\w=./-]+$/.test(text) ? text : shellWord(text, true);
